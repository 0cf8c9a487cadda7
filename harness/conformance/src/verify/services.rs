//! Reads services. Default settings are no items: nodes create and remove empty services at their own times.

use std::collections::BTreeSet;

use anyhow::Result;
use serde_json::Value;
use tandem_targets::inventory::{Key, text};

use super::item::{Item, Kind, Reading};
use super::reader::Reader;

impl Reader {
    pub(super) async fn service(&self, key: &Key) -> Result<Reading> {
        let served = self.served_instances(key).await?;
        let detail = self.service_detail(key).await?;
        let mut reading = Reading::default();
        for instance in served.iter().chain(&detail.offline) {
            self.add_instance(&mut reading, key, instance);
        }
        self.add_settings(&mut reading, key, &detail.settings);
        for (name, cluster) in &detail.clusters {
            self.add_cluster(&mut reading, &format!("cluster {name} of {key}"), cluster);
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
                format!("{kind} on {port}, details with {}", self.describe(details.join(" ").trim().as_bytes()));
            reading.add(Kind::ServiceSetting, format_args!("health check of {name}"), value);
        }
        let metadata = self.describe_fields(&cluster["metadata"]);
        metadata.into_iter().for_each(|it| reading.add(Kind::ServiceSetting, format_args!("metadata of {name}"), it));
    }
}
