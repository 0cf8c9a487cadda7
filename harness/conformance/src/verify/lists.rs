//! Finds the namespaces and configurations of a node: those that it lists, and those that it may serve without a row.

use std::collections::BTreeSet;

use anyhow::Result;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use percent_encoding::percent_decode_str;
use serde_json::Value;
use tandem_client::text::md5;
use tandem_targets::inventory::{Dialect, Key, Search, entries, namespace_id, shown_namespace, text};

use super::AT_ONCE;
use super::item::{Kind, Reading};
use super::reader::Reader;

impl Reader {
    pub(super) async fn namespaces(&self) -> Result<Reading> {
        let mut reading = Reading::default();
        for namespace in self.namespace_list().await? {
            let name = if namespace.id.is_empty() { "public" } else { &namespace.name };
            reading.add(Kind::Namespace, shown_namespace(&namespace.id), format!("named {name:?}"));
        }
        Ok(reading)
    }

    /// Lists the configurations of a namespace, and notes their hashes.
    pub(super) async fn config_keys(&self, namespace: &str) -> Result<Vec<Key>> {
        let pick = |entry: &Value| {
            let key = Key::of_config(namespace, entry);
            let hash = entry["content"].as_str().map_or_else(|| text(entry, &["md5"]), |it| md5(it.as_bytes()));
            self.listed.lock().insert(key.clone(), hash);
            key
        };
        let mut keys = self.config_list(Search::Namespace(namespace), pick).await?.whole()?;
        if namespace.is_empty() && !self.is_tandem && self.dialect != Dialect::V3 && self.dialect != Dialect::Basic {
            let apart =
                self.config_list(Search::Namespace("public"), |it| Key::of_config(namespace, it)).await?.whole()?;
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
        Ok(entries(&held).map(|entry| (Key::of_config(namespace, entry), tags(entry))).collect())
    }

    /// The configurations that the gRPC clients of an official node listen to. No other API tells what such a node serves
    /// after a row is gone.
    pub(super) async fn listened_keys(&self) -> Result<Vec<Key>> {
        if self.is_tandem || !self.is_from(2, 0) {
            return Ok(Vec::new());
        }
        let connections = self.client_connections().await?;
        let hosts = BTreeSet::from_iter(connections.iter().map(|connection| text(connection, &["clientIp"])));
        let path = self.path("/v1/cs/communication/watcherConfigs", "/v3/admin/cs/listener");
        let listened = async |host: String| {
            let found = self.get(path, &[("ip", &host), ("all", "true"), ("aggregation", "false")]).await?;
            let states = ["lisentersGroupkeyStatus", "listenersStatus"].iter().find_map(|it| found[it].as_object());
            anyhow::Ok(Vec::from_iter(states.into_iter().flat_map(|it| it.keys()).map(|it| of_group_key(it))))
        };
        stream::iter(hosts).map(listened).buffer_unordered(AT_ONCE).try_concat().await
    }
}

/// Reads `dataId+group+tenant`.
fn of_group_key(text: &str) -> Key {
    let mut parts = text.split('+').map(|it| percent_decode_str(it).decode_utf8_lossy().into_owned());
    let [name, group, tenant] = [(); 3].map(|()| parts.next().unwrap_or_default());
    Key { namespace: namespace_id(&tenant), group, name }
}
