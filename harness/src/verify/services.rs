//! Reads services. Default settings are no items: nodes create and remove empty services at their own times.

use std::collections::BTreeSet;

use anyhow::Result;
use serde_json::Value;

use super::item::{Item, Key, Kind, Reading, shown_namespace};
use super::reader::{Dialect, Reader, entries, text};

/// Services and instances have no fixed order, so one page must hold them all.
const PAGE_SIZE: usize = 1_000_000;

impl Reader {
    pub(super) async fn service_keys(&self, namespace: &str) -> Result<Vec<Key>> {
        let path = self.path("/v1/ns/catalog/services", "/v3/admin/ns/service/list");
        let query = [("namespaceId", shown_namespace(namespace)), ("withInstances", "false")];
        let key = |it: &Value| Key {
            namespace: namespace.to_owned(),
            group: text(it, &["groupName"]),
            name: text(it, &["name"]),
        };
        self.list((path, &query), PAGE_SIZE, key).await
    }

    pub(super) async fn service(&self, key: &Key) -> Result<Reading> {
        let (grouped, mut reading) = (format!("{}@@{}", key.group, key.name), Reading::default());
        let namespace = ("namespaceId", shown_namespace(&key.namespace));
        let served = if self.has_v1() {
            // Without the last parameter, r-nacos lists only healthy instances.
            let query = [namespace, ("serviceName", &grouped), ("healthyOnly", "false")];
            self.find("/v1/ns/instance/list", &query).await?["hosts"].clone()
        } else {
            let query = [namespace, ("groupName", &key.group), ("serviceName", &key.name)];
            self.get("/v3/client/ns/instance/list", &query).await?
        };
        entries(&served).for_each(|it| self.add_instance(&mut reading, key, it));

        let (path, name) = match self.dialect {
            Dialect::V1 => ("/v1/ns/catalog/service", &grouped),
            Dialect::V3 => ("/v3/admin/ns/service", &key.name),
            Dialect::Basic => ("/v1/ns/service", &grouped),
        };
        let names = [namespace, ("groupName", &key.group), ("serviceName", name)];
        let found = self.find(path, &names).await?;
        self.add_settings(&mut reading, key, if self.dialect == Dialect::V1 { &found["service"] } else { &found });
        let mut clusters = BTreeSet::from_iter((self.dialect == Dialect::Basic).then(String::new));
        for cluster in
            entries(&found["clusterMap"]).chain(entries(&found["clusters"])).filter(|_| self.dialect != Dialect::Basic)
        {
            let name = text(cluster, &["clusterName", "name"]);
            self.add_cluster(&mut reading, &format!("cluster {name} of {key}"), cluster);
            clusters.insert(name);
        }
        // Only the catalog has the instances that are offline.
        for cluster in clusters {
            let page = [("clusterName", &*cluster), ("pageNo", "1"), ("pageSize", &PAGE_SIZE.to_string())];
            let path = self.path("/v1/ns/catalog/instances", "/v3/admin/ns/instance/list");
            let listed = self.find(path, &[&names[..], &page].concat()).await?;
            let offline =
                entries(if listed.is_object() { &listed["list"] } else { &listed }).filter(|it| it["enabled"] == false);
            offline.for_each(|it| self.add_instance(&mut reading, key, it));
        }
        Ok(reading)
    }

    fn add_instance(&self, reading: &mut Reading, key: &Key, instance: &Value) {
        let kind = if instance["ephemeral"] == false { Kind::PersistentInstance } else { Kind::EphemeralInstance };
        let [ip, port, cluster] = ["ip", "port", "clusterName"].map(|it| text(instance, &[it]));
        let value = format!(
            "weight {}, {}, {}, {}",
            instance["weight"].as_f64().unwrap_or(1.0) as f32,
            if instance["healthy"] == false { "unhealthy" } else { "healthy" },
            if instance["enabled"] == false { "offline" } else { "enabled" },
            self.describe_fields(&instance["metadata"])
                .map_or("no metadata".to_owned(), |it| format!("metadata with {it}")),
        );
        let name = format!("{ip}:{port}@{cluster} of {key}");
        if kind == Kind::EphemeralInstance {
            let availability = if instance["enabled"] == false { "offline" } else { "enabled" };
            reading.add(Kind::Availability, format_args!("of {name}"), availability);
        }
        // Several clients may register one address, and nodes list them in any order.
        let known = reading.values.entry(Item { kind, name }).or_default();
        let all = BTreeSet::from_iter(known.split_terminator("; ").chain([&*value]));
        *known = Vec::from_iter(all).join("; ");
    }

    fn add_settings(&self, reading: &mut Reading, key: &Key, service: &Value) {
        let threshold = service["protectThreshold"].as_f64().filter(|it| *it != 0.0).map(|it| (it as f32).to_string());
        let selector = (service["selector"]["type"] == "label").then(|| text(&service["selector"], &["expression"]));
        for (name, value) in
            [("threshold", threshold), ("metadata", self.describe_fields(&service["metadata"])), ("selector", selector)]
        {
            value
                .into_iter()
                .for_each(|value| reading.add(Kind::ServiceSetting, format_args!("{name} of {key}"), value));
        }
    }

    fn add_cluster(&self, reading: &mut Reading, name: &str, cluster: &Value) {
        let checker = &cluster["healthChecker"];
        let port = (text(cluster, &["useIPPort4Check", "useInstancePortForCheck"]) == "false")
            .then(|| text(cluster, &["defCkport", "defaultCheckPort", "healthyCheckPort"]));
        let kind = text(checker, &["type"]).to_uppercase();
        if !matches!(&*kind, "TCP" | "") || port.is_some() {
            let details =
                ["path", "headers", "expectedResponseCode", "user", "pwd", "cmd"].map(|it| text(checker, &[it]));
            let port = port.map_or("each instance's port".to_owned(), |it| format!("port {it}"));
            let value =
                format!("{kind} at {port}, details with {}", self.describe(details.join(" ").trim().as_bytes()));
            reading.add(Kind::ServiceSetting, format_args!("health check of {name}"), value);
        }
        let metadata = self.describe_fields(&cluster["metadata"]);
        metadata.into_iter().for_each(|it| reading.add(Kind::ServiceSetting, format_args!("metadata of {name}"), it));
    }
}
