//! Lists the services of a node, and reads their settings and instances.

use anyhow::Result;
use serde_json::Value;
use tandem_client::api::GROUP;

use super::{Dialect, Inventory, Key, Listed, entries, shown_namespace, text};

/// Services and instances have no fixed order, so one page must hold them all.
const PAGE_SIZE: usize = 1_000_000;

/// What a node shows only to operators of a service.
#[derive(Debug, Default)]
pub struct ServiceDetail {
    /// Its threshold, metadata and selector.
    pub settings: Value,
    /// The settings of its clusters, by name.
    pub clusters: Vec<(String, Value)>,
    /// The instances that are offline.
    pub offline: Vec<Value>,
}

impl Inventory {
    /// The services of a namespace.
    pub async fn service_list(&self, namespace: &str) -> Result<Listed<Key>> {
        let path = self.path("/v1/ns/catalog/services", "/v3/admin/ns/service/list");
        let query = [("namespaceId", shown_namespace(namespace)), ("withInstances", "false"), ("hasIpCount", "false")];
        let key = |entry: &Value| Key {
            namespace: namespace.to_owned(),
            group: text(entry, &["groupName"]),
            name: text(entry, &["name"]),
        };
        self.list(path, &query, PAGE_SIZE, key).await
    }

    /// Those of the default group, which clients may list too.
    pub(crate) async fn default_group(&self, namespace: &str) -> Result<Listed<Key>> {
        let key = |name: &Value| Key {
            namespace: namespace.to_owned(),
            group: GROUP.to_owned(),
            name: name.as_str().unwrap_or_default().to_owned(),
        };
        self.list("/v1/ns/service/list", &[("namespaceId", shown_namespace(namespace))], PAGE_SIZE, key).await
    }

    /// The instances that clients get, healthy or not.
    pub async fn served_instances(&self, service: &Key) -> Result<Vec<Value>> {
        let namespace = ("namespaceId", shown_namespace(&service.namespace));
        let served = if self.has_v1() {
            // Without the last parameter, r-nacos lists only healthy instances.
            let query = [namespace, ("serviceName", &grouped(service)), ("healthyOnly", "false")];
            self.find("/v1/ns/instance/list", &query).await?["hosts"].clone()
        } else {
            let query = [namespace, ("groupName", &service.group), ("serviceName", &service.name)];
            self.get("/v3/client/ns/instance/list", &query).await?
        };
        Ok(entries(&served).cloned().collect())
    }

    /// The settings of a service and of its clusters, and the instances that clients do not get.
    pub async fn service_detail(&self, service: &Key) -> Result<ServiceDetail> {
        let (path, name) = match self.dialect {
            Dialect::V1 => ("/v1/ns/catalog/service", grouped(service)),
            Dialect::V3 => ("/v3/admin/ns/service", service.name.clone()),
            Dialect::Basic => ("/v1/ns/service", grouped(service)),
        };
        let names = [
            ("namespaceId", shown_namespace(&service.namespace)),
            ("groupName", &service.group),
            ("serviceName", &name),
        ];
        let found = self.find(path, &names).await?;
        if self.dialect == Dialect::Basic {
            let offline = self.offline_instances(&names, "").await?;
            return Ok(ServiceDetail { settings: found, clusters: Vec::new(), offline });
        }
        let mut detail = ServiceDetail::default();
        for cluster in entries(&found["clusterMap"]).chain(entries(&found["clusters"])) {
            let name = text(cluster, &["clusterName", "name"]);
            if detail.clusters.iter().all(|(known, _)| *known != name) {
                detail.offline.extend(self.offline_instances(&names, &name).await?);
            }
            detail.clusters.push((name, cluster.clone()));
        }
        detail.settings = if self.dialect == Dialect::V1 { found["service"].clone() } else { found };
        Ok(detail)
    }

    async fn offline_instances(&self, service: &[(&str, &str)], cluster: &str) -> Result<Vec<Value>> {
        let path = self.path("/v1/ns/catalog/instances", "/v3/admin/ns/instance/list");
        let page = [("clusterName", cluster), ("pageNo", "1"), ("pageSize", &PAGE_SIZE.to_string())];
        let listed = self.find(path, &[service, &page].concat()).await?;
        let instances = entries(if listed.is_object() { &listed["list"] } else { &listed });
        Ok(instances.filter(|instance| instance["enabled"] == false).cloned().collect())
    }
}

fn grouped(service: &Key) -> String {
    format!("{}@@{}", service.group, service.name)
}
