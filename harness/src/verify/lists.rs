//! Finds the namespaces and configurations of a node: those that it lists, and those that it may serve without a row.

use std::collections::BTreeSet;

use anyhow::Result;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use percent_encoding::percent_decode_str;
use serde_json::Value;

use super::AT_ONCE;
use super::item::{self, Key, Kind, Reading, shown_namespace};
use super::reader::{Dialect, Reader, entries, text};
use crate::client::text::md5;
use crate::cluster::guest::NAMESPACES_IN_USE;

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
            let in_use = self.find(NAMESPACES_IN_USE, &[]).await?;
            ids.extend(entries(&in_use).filter_map(Value::as_str).map(item::namespace));
            return Ok(ids);
        }
        let known: u64 = entries(&list).filter_map(|it| it["configCount"].as_u64()).sum();
        let (path, query) = self.search("*", "blur");
        let first = self.send(self.call(path, &[&query[..], &[("pageNo", "1"), ("pageSize", "1")]].concat())?).await?;
        // A server that takes no pattern for a namespace refuses the search.
        let page = first.json().unwrap_or_default();
        if [&page, &page["data"]].iter().any(|it| it["totalCount"].as_u64() > Some(known)) {
            let keys = self.config_list("*", "blur", |it| key_of(&text(it, &["tenant", "namespaceId"]), it)).await?;
            ids.extend(keys.iter().map(|it| item::namespace(&it.namespace)));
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
        let pick = |entry: &Value| {
            let key = key_of(namespace, entry);
            let hash = entry["content"].as_str().map_or_else(|| text(entry, &["md5"]), |it| md5(it.as_bytes()));
            self.listed.lock().insert(key.clone(), hash);
            key
        };
        // Tandem pages an accurate search by walking all rows before the page, and a blur search in the index of names.
        // Official nodes would take the namespace of a blur search for a pattern.
        let mut keys = self.config_list(namespace, if self.is_tandem { "blur" } else { "accurate" }, pick).await?;
        if namespace.is_empty() && !self.is_tandem && self.dialect != Dialect::V3 && self.dialect != Dialect::Basic {
            let apart = self.config_list("public", "accurate", |it| key_of(namespace, it)).await?;
            let apart: Vec<_> = apart.into_iter().filter(|key| keys.binary_search(key).is_err()).collect();
            self.under_public.lock().extend(apart.iter().cloned());
            keys.extend(apart);
        }
        Ok(keys)
    }

    /// The configurations in the memory of a Tandem node, with their tags.
    pub(super) async fn held_keys(&self, namespace: &str) -> Result<Vec<(Key, Vec<String>)>> {
        if !self.is_tandem {
            return Ok(Vec::new());
        }
        let held = self.find("/v1/core/ops/tandem/configs", &[("tenant", namespace)]).await?;
        let tags = |entry: &Value| entries(&entry["tags"]).filter_map(Value::as_str).map(str::to_owned).collect();
        Ok(entries(&held).map(|entry| (key_of(namespace, entry), tags(entry))).collect())
    }

    /// The configurations that the gRPC clients of an official node listen to. No other API tells what such a node serves
    /// after a row is gone.
    pub(super) async fn listened_keys(&self) -> Result<Vec<Key>> {
        if self.is_tandem || !self.is_from(2, 0) {
            return Ok(Vec::new());
        }
        let connections = self.get(self.path("/v2/core/loader/current", "/v3/admin/core/loader/current"), &[]).await?;
        let of_clients = entries(&connections).map(|it| &it["metaInfo"]).filter(|it| it["labels"]["source"] == "sdk");
        let hosts = BTreeSet::from_iter(of_clients.map(|it| text(it, &["clientIp"])));
        let path = self.path("/v1/cs/communication/watcherConfigs", "/v3/admin/cs/listener");
        let listened = async |host: String| {
            let found = self.get(path, &[("ip", &host), ("all", "true"), ("aggregation", "false")]).await?;
            let states = ["lisentersGroupkeyStatus", "listenersStatus"].iter().find_map(|it| found[it].as_object());
            anyhow::Ok(Vec::from_iter(states.into_iter().flat_map(|it| it.keys()).map(|it| of_group_key(it))))
        };
        stream::iter(hosts).map(listened).buffer_unordered(AT_ONCE).try_concat().await
    }
}

fn key_of(namespace: &str, entry: &Value) -> Key {
    Key { namespace: namespace.to_owned(), group: text(entry, &["group", "groupName"]), name: text(entry, &["dataId"]) }
}

/// Reads `dataId+group+tenant`.
fn of_group_key(text: &str) -> Key {
    let mut parts = text.split('+').map(|it| percent_decode_str(it).decode_utf8_lossy().into_owned());
    let [name, group, tenant] = [(); 3].map(|()| parts.next().unwrap_or_default());
    Key { namespace: item::namespace(&tenant), group, name }
}
