//! Reads configurations and their releases as clients get them.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};

use anyhow::{Result, bail};
use bytes::Bytes;
use serde_json::{Value, json};
use tandem_client::grpc::Message;
use tandem_client::text::excerpt;
use tandem_client::{Call, Connection, Protocol, Reply};
use tandem_targets::inventory::{CALL_LIMIT, Dialect, GRAY, Key, entries, shown_namespace, text};

use super::item::{Kind, Reading, Stored};
use super::reader::Reader;

/// The address of a client that is in no beta release. It is reserved for documentation.
const OUTSIDER: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1));

/// The code of `/v3` for a configuration that does not exist.
const NOT_FOUND: u64 = 20004;

/// The type of a rule on labels.
const BY_LABELS: &str = "tagv2";

/// The largest page of the history.
const HISTORY_PAGE: usize = 500;

/// What a client gets.
struct Served {
    content: Bytes,
    kind: String,
    data_key: String,
    is_beta: bool,
}

impl Served {
    /// Reads a response of `/v1`.
    fn of_headers(reply: Reply) -> Self {
        let header = |name: &str| reply.headers.get(name).map(|it| String::from_utf8_lossy(it.as_bytes()).into_owned());
        Self {
            kind: header("config-type").unwrap_or_default(),
            data_key: header("encrypted-data-key").unwrap_or_default(),
            is_beta: header("isbeta").is_some_and(|it| it == "true"),
            content: reply.body,
        }
    }

    /// Reads a response of gRPC or `/v3`.
    fn of_fields(fields: &Value) -> Self {
        Self {
            content: text(fields, &["content"]).into(),
            kind: text(fields, &["contentType"]),
            data_key: text(fields, &["encryptedDataKey"]),
            is_beta: fields["beta"] == true,
        }
    }
}

impl Reader {
    /// The tenant of the row of a configuration.
    fn tenant<'a>(&self, key: &'a Key) -> &'a str {
        if self.under_public.lock().contains(key) { "public" } else { &key.namespace }
    }

    /// The request of an HTTP client.
    fn client_call(&self, key: &Key) -> Result<Call> {
        match self.has_v1() {
            true => self.call("/v1/cs/configs", &v1_names(key)),
            false => self.call("/v3/client/cs/config", &v3_names(key)),
        }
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

    async fn by_grpc(&self, key: &Key, tag: Option<&str>) -> Result<Reply> {
        let query = json!({"tenant": self.tenant(key), "group": key.group, "dataId": key.name, "tag": tag});
        self.send(Call::grpc(Message::new("ConfigQueryRequest", query.to_string()))).await
    }

    /// What a response gives to a client, if anything.
    fn understood(&self, key: &Key, reply: Reply, is_grpc: bool) -> Result<Option<Served>> {
        let is_of_v3 = !is_grpc && !self.has_v1();
        let json = if is_grpc || is_of_v3 { reply.json().unwrap_or_default() } else { Value::Null };
        match (reply.status, json["code"].as_u64()) {
            (_, Some(NOT_FOUND)) if is_of_v3 => Ok(None),
            (200, Some(0)) if is_of_v3 => Ok(Some(Served::of_fields(&json["data"]))),
            (200, _) if is_grpc => Ok(Some(Served::of_fields(&json))),
            (200, _) if !is_of_v3 => Ok(Some(Served::of_headers(reply))),
            (404, _) if !is_of_v3 => Ok(None),
            (status, _) => {
                bail!("reading {key} returns status {status}: {}", excerpt(&String::from_utf8_lossy(&reply.body)))
            }
        }
    }

    /// What an HTTP client at this address gets.
    async fn served_to(&self, key: &Key, address: IpAddr) -> Result<Option<Served>> {
        let mut connection = Connection::to(&self.node.address, &self.node.access, 0)?.forwarding_for(address);
        let call = self.client_call(key)?.with_any_status();
        let reply = self.unless_lost(async { Ok(connection.send(&call, CALL_LIMIT).await?) }).await?;
        self.understood(key, reply, false)
    }

    /// What a client outside all releases gets.
    async fn served(&self, key: &Key) -> Result<Option<Served>> {
        // Only gRPC clients get a row under `public`.
        let is_apart = self.tenant(key) != key.namespace;
        let is_grpc = self.node.access.api().protocol == Protocol::Grpc || is_apart;
        let reply = if is_grpc { self.by_grpc(key, None).await? } else { self.send(self.client_call(key)?).await? };
        match self.understood(key, reply, is_grpc)? {
            Some(served) if served.is_beta && is_apart => {
                bail!("{key} has a beta release for this host, so its regular content cannot be read")
            }
            Some(served) if served.is_beta => self.served_to(key, OUTSIDER).await,
            served => Ok(served),
        }
    }

    /// Compares a configuration with the hash in the node's list, or if `thorough` with its present row.
    pub(super) async fn config(&self, key: &Key, thorough: bool) -> Result<Reading> {
        let (served, mut reading) = (self.served(key).await?, Reading::default());
        let value = served.as_ref().map(|it| self.describe(&it.content));
        if !thorough {
            let is_as_listed = match (&value, self.listed.lock().remove(key)) {
                (Some(value), Some(hash)) => value.contains(&hash),
                (value, hash) => value.is_none() && hash.is_none(),
            };
            reading.stored = (!is_as_listed).then(Stored::default);
        } else if self.dialect != Dialect::Basic {
            let row = self.row(key, ("show", "all"), "/v3/admin/cs/config").await?;
            let stored = row["content"].as_str().map(|it| self.describe(it.as_bytes()));
            if stored != value {
                let copy = if self.is_from(2, 0) { self.by_grpc(key, None).await.ok() } else { None };
                let copy_ms = copy.and_then(|it| it.json()?["lastModified"].as_i64());
                reading.stored = Some(Stored { value: stored, modified_ms: row["modifyTime"].as_i64(), copy_ms });
            }
        }
        if let Some((Served { kind, data_key, .. }, value)) = served.zip(value) {
            reading.add(Kind::Configuration, key, value);
            reading.add(Kind::Attribute, format_args!("type of {key}"), if kind.is_empty() { "text" } else { &kind });
            let data_key = if data_key.is_empty() { "none".to_owned() } else { self.describe(data_key.as_bytes()) };
            reading.add(Kind::Attribute, format_args!("encryptedDataKey of {key}"), data_key);
        }
        Ok(reading)
    }

    pub(super) async fn tag_release(&self, key: &Key, tag: &str) -> Result<Reading> {
        let reply = match self.has_v1() {
            true => self.send(self.call("/v1/cs/configs", &[&v1_names(key)[..], &[("tag", tag)]].concat())?).await?,
            false => self.by_grpc(key, Some(tag)).await?,
        };
        let mut reading = Reading::default();
        if let Some(served) = self.understood(key, reply, !self.has_v1())? {
            reading.add(Kind::GrayRelease, format_args!("tag {tag} of {key}"), self.describe(&served.content));
        }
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
                let got = self.served_to(key, address).await?.map(|it| it.content);
                if got.as_deref() != Some(content.as_bytes()) {
                    value += &format!(
                        ", but these clients receive {}",
                        got.map_or("nothing".to_owned(), |it| self.describe(&it))
                    );
                }
            }
            reading.add(Kind::GrayRelease, format_args!("beta of {key}"), value);
        }
        for release in self.label_releases(key).await? {
            let [name, rule, content] = ["grayName", "grayRule", "content"].map(|it| text(&release, &[it]));
            let rule: Value = serde_json::from_str(&rule).unwrap_or_default();
            if rule["type"] == BY_LABELS {
                let [clients, priority] = ["expr", "priority"].map(|it| text(&rule, &[it]));
                let value =
                    format!("for {clients} with the priority {priority}, {}", self.describe(content.as_bytes()));
                reading.add(Kind::GrayRelease, format_args!("{name} of {key}"), value);
            }
        }
        Ok(reading)
    }

    /// The releases that may be by labels. Official Nacos has them from 3.2 on, and only its history tells their names.
    async fn label_releases(&self, key: &Key) -> Result<Vec<Value>> {
        let params = v3_names(key);
        if self.is_tandem {
            return Ok(entries(&self.find(GRAY, &params).await?).cloned().collect());
        }
        if !self.is_from(3, 2) {
            return Ok(Vec::new());
        }
        let pick = |entry: &Value| (text(entry, &["id"]), entry["publishType"] == "gray");
        let history = self.list("/v3/admin/cs/history/list", &params, HISTORY_PAGE, pick).await?.whole()?;
        let mut names = BTreeSet::new();
        for (id, _) in history.iter().filter(|(_, is_gray)| *is_gray) {
            let entry = self.find("/v3/admin/cs/history", &[&params[..], &[("nid", id)]].concat()).await?;
            names.extend(entry["grayName"].as_str().map(str::to_owned));
        }
        let mut releases = Vec::new();
        for name in &names {
            releases.push(self.find(GRAY, &[&params[..], &[("grayName", name)]].concat()).await?);
        }
        Ok(releases)
    }
}

fn v1_names(key: &Key) -> [(&str, &str); 3] {
    [("tenant", &key.namespace), ("group", &key.group), ("dataId", &key.name)]
}

fn v3_names(key: &Key) -> [(&str, &str); 3] {
    [("namespaceId", shown_namespace(&key.namespace)), ("groupName", &key.group), ("dataId", &key.name)]
}
