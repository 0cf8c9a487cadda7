//! Reads namespaces, and configurations as clients get them.

use std::net::IpAddr;

use anyhow::{Result, bail};
use serde_json::{Value, json};

use super::item::{self, Key, Kind, Reading, Stored, shown_namespace};
use super::reader::{CALL_LIMIT, Dialect, GRAY, Reader, entries, text};
use crate::client::grpc::Message;
use crate::client::text::{excerpt, md5};
use crate::client::{Call, Connection, Protocol, Reply};

/// Entries of a page. The lists of 1.x and 2.x have the contents, so large ones need the second size.
const PAGE_SIZES: [usize; 2] = [200, 2];

impl Reader {
    async fn namespace_list(&self) -> Result<Value> {
        self.get(self.path("/v1/console/namespaces", "/v3/admin/core/namespace/list"), &[]).await
    }

    pub(super) async fn namespaces(&self) -> Result<Reading> {
        let mut reading = Reading::default();
        for entry in entries(&self.namespace_list().await?) {
            let id = item::namespace(&text(entry, &["namespace"]));
            let name = if id.is_empty() { "public".to_owned() } else { text(entry, &["namespaceShowName"]) };
            reading.add(Kind::Namespace, shown_namespace(&id), format!("named {name:?}"));
        }
        Ok(reading)
    }

    /// The listed namespaces, and those with configurations that nobody has created, if the node can search all.
    pub(super) async fn namespace_ids(&self) -> Result<Vec<String>> {
        let list = self.namespace_list().await?;
        let mut ids = Vec::from_iter(entries(&list).map(|it| item::namespace(&text(it, &["namespace"]))));
        if self.is_tandem {
            // Only administrators get this list.
            let in_use = self.find("/v1/core/ops/tandem/namespaces", &[]).await.unwrap_or_default();
            ids.extend(entries(&in_use).filter_map(Value::as_str).map(item::namespace));
            return Ok(ids);
        }
        let known: u64 = entries(&list).filter_map(|it| it["configCount"].as_u64()).sum();
        let (path, query) = self.search("*", "blur");
        let first = self.get(path, &[&query[..], &[("pageNo", "1"), ("pageSize", "1")]].concat()).await;
        if first.is_ok_and(|page| page["totalCount"].as_u64() > Some(known)) {
            ids.extend(
                self.config_list("*", "blur", |it| item::namespace(&text(it, &["tenant", "namespaceId"]))).await?,
            );
        }
        Ok(ids)
    }

    fn search<'a>(&self, namespace: &'a str, how: &'a str) -> (&'static str, [(&'a str, &'a str); 4]) {
        let [namespace, group] = match self.dialect {
            Dialect::V3 => [("namespaceId", shown_namespace(namespace)), ("groupName", "")],
            _ => [("tenant", namespace), ("group", "")],
        };
        (self.path("/v1/cs/configs", "/v3/admin/cs/config/list"), [namespace, group, ("dataId", ""), ("search", how)])
    }

    async fn config_list<T: Ord>(&self, namespace: &str, how: &str, pick: impl Fn(&Value) -> T) -> Result<Vec<T>> {
        let (path, query) = self.search(namespace, how);
        match self.list((path, &query), PAGE_SIZES[0], &pick).await {
            Err(_) => self.list((path, &query), PAGE_SIZES[1], &pick).await,
            all => all,
        }
    }

    /// Lists the configurations of a namespace, and notes their hashes.
    pub(super) async fn config_keys(&self, namespace: &str) -> Result<Vec<Key>> {
        let key_of = |entry: &Value| {
            let (group, name) = (text(entry, &["group", "groupName"]), text(entry, &["dataId"]));
            Key { namespace: namespace.to_owned(), group, name }
        };
        let pick = |entry: &Value| {
            let key = key_of(entry);
            let hash = entry["content"].as_str().map_or_else(|| text(entry, &["md5"]), |it| md5(it.as_bytes()));
            self.listed.lock().insert(key.clone(), hash);
            key
        };
        // Tandem pages an accurate search by walking all rows before the page, and a blur search in the index of names.
        // Official nodes would take the namespace of a blur search for a pattern.
        let mut keys = self.config_list(namespace, if self.is_tandem { "blur" } else { "accurate" }, pick).await?;
        if namespace.is_empty() && !self.is_tandem && self.dialect != Dialect::V3 && self.dialect != Dialect::Basic {
            let apart = self.config_list("public", "accurate", key_of).await?;
            let apart: Vec<_> = apart.into_iter().filter(|key| keys.binary_search(key).is_err()).collect();
            self.under_public.lock().extend(apart.iter().cloned());
            keys.extend(apart);
        }
        Ok(keys)
    }

    /// The tenant of the row of a configuration.
    fn tenant<'a>(&self, key: &'a Key) -> &'a str {
        if self.under_public.lock().contains(key) { "public" } else { &key.namespace }
    }

    /// The request of an HTTP client, or of an operator with a further parameter.
    fn v1_call(&self, key: &Key, more: &[(&str, &str)]) -> Result<Call> {
        let names = [("tenant", &*key.namespace), ("group", &key.group), ("dataId", &key.name)];
        self.call("/v1/cs/configs", &[&names[..], more].concat())
    }

    /// Reads a row, by a parameter of `/v1` or a path of `/v3`.
    async fn row(&self, key: &Key, selector: (&str, &str), v3_path: &str) -> Result<Value> {
        if self.dialect == Dialect::V3 {
            return self.find(v3_path, &v3_names(key)).await;
        }
        self.find(
            "/v1/cs/configs",
            &[("tenant", self.tenant(key)), ("group", &key.group), ("dataId", &key.name), selector],
        )
        .await
    }

    async fn by_grpc(&self, key: &Key) -> Result<Reply> {
        let query = json!({"tenant": self.tenant(key), "group": key.group, "dataId": key.name});
        self.send(Call::grpc(Message::new("ConfigQueryRequest", query.to_string()))).await
    }

    /// The content that a client gets, if any.
    async fn served(&self, key: &Key) -> Result<Option<bytes::Bytes>> {
        // Only gRPC clients get a row under `public`.
        let is_grpc = self.node.access.api().protocol == Protocol::Grpc || self.tenant(key) != key.namespace;
        let reply = if is_grpc { self.by_grpc(key).await? } else { self.send(self.v1_call(key, &[])?).await? };
        match reply.status {
            200 if is_grpc => Ok(Some(text(&reply.json().unwrap_or_default(), &["content"]).into())),
            200 => Ok(Some(reply.body)),
            404 => Ok(None),
            status => bail!("{key} gets the status {status}: {}", excerpt(&String::from_utf8_lossy(&reply.body))),
        }
    }

    /// Compares a configuration with the hash in the node's list, or if `thorough` with its present row.
    pub(super) async fn config(&self, key: &Key, thorough: bool) -> Result<Reading> {
        let (served, mut reading) = (self.served(key).await?, Reading::default());
        let value = served.as_ref().map(|content| self.describe(content));
        if !thorough {
            let is_listed = |hash: &String| value.as_ref().is_some_and(|it| it.contains(hash));
            reading.stored = self.listed.lock().remove(key).filter(|it| !is_listed(it)).map(|_| Stored::default());
        } else if self.dialect != Dialect::Basic {
            let describe = |row: &Value| row["content"].as_str().map(|it| self.describe(it.as_bytes()));
            let row = self.row(key, ("show", "all"), "/v3/admin/cs/config").await?;
            // This host may be among the clients of a beta release.
            if describe(&row) != value && (value.is_none() || describe(&self.beta_row(key).await?) != value) {
                let copy = if self.node.version.starts_with("1.") { None } else { self.by_grpc(key).await.ok() };
                let copy_ms = copy.and_then(|it| it.json()?["lastModified"].as_i64());
                reading.stored =
                    Some(Stored { value: describe(&row), modified_ms: row["modifyTime"].as_i64(), copy_ms });
            }
        }
        value.into_iter().for_each(|value| reading.add(Kind::Configuration, key, value));
        Ok(reading)
    }

    async fn beta_row(&self, key: &Key) -> Result<Value> {
        self.row(key, ("beta", "true"), "/v3/admin/cs/config/beta").await
    }

    pub(super) async fn gray_releases(&self, key: &Key) -> Result<Reading> {
        let mut reading = Reading::default();
        let beta = if self.dialect == Dialect::Basic { Value::Null } else { self.beta_row(key).await? };
        if let Some(content) = beta["content"].as_str() {
            let rule: Value = serde_json::from_str(&text(&beta, &["grayRule"])).unwrap_or_default();
            let addresses = rule["expr"].as_str().map_or_else(|| text(&beta, &["betaIps"]), str::to_owned);
            let mut value = format!("for {addresses}, {}", self.describe(content.as_bytes()));
            if let Some(address) = addresses.split(',').find_map(|it| it.trim().parse::<IpAddr>().ok()) {
                let mut connection = Connection::to(&self.node.address, &self.node.access, 0)?.forwarding_for(address);
                let reply = connection.send(&self.v1_call(key, &[])?.with_any_status(), CALL_LIMIT).await?;
                if reply.body != content.as_bytes() {
                    value += &format!(", but they get status {} and {}", reply.status, self.describe(&reply.body));
                }
            }
            reading.add(Kind::GrayRelease, format_args!("beta of {key}"), value);
        }
        if self.is_tandem {
            for release in entries(&self.find(GRAY, &v3_names(key)).await?) {
                let [name, rule, content] = ["grayName", "grayRule", "content"].map(|it| text(release, &[it]));
                let value = format!("for {rule}, {}", self.describe(content.as_bytes()));
                reading.add(Kind::GrayRelease, format_args!("{name} of {key}"), value);
            }
        }
        Ok(reading)
    }
}

fn v3_names(key: &Key) -> [(&str, &str); 3] {
    [("namespaceId", shown_namespace(&key.namespace)), ("groupName", &key.group), ("dataId", &key.name)]
}
