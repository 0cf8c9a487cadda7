//! Removes the harness' data at a cluster that lives on after the run.
//!
//! A removal goes to the API of 1.x first, and to that of 3.x where that one is gone. A user who is no administrator can
//! list and remove less; what remains is counted.

use std::collections::BTreeSet;
use std::sync::LazyLock;
use std::time::Duration;

use anyhow::Result;
use futures::{StreamExt as _, TryStreamExt as _};
use http::Method;
use regex::Regex;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tandem_client::call::Expect;
use tandem_client::{Call, NacosClient};

use super::Node;
use super::inventory::{Forbidden, Inventory, Key, Search, shown_namespace, text};

/// Timeout of a request.
const LIMIT: Duration = Duration::from_secs(20);

/// Removals at the same time.
const AT_ONCE: usize = 8;

/// How often removals are tried. A service can go only after its instances have, which takes official nodes 2 s.
const PASSES: usize = 6;
const PAUSE: Duration = Duration::from_secs(1);

/// Statuses of a path that the server does not have.
const ABSENT: [u16; 4] = [404, 405, 410, 501];

/// The kinds of data, in the order of their removal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Sort {
    /// A service with its instances.
    Service,
    /// A configuration.
    Config,
    /// A namespace that was created by name.
    Namespace,
}

/// A service, a configuration or a namespace.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Item {
    /// Its kind.
    pub sort: Sort,
    /// Id of the namespace; empty for the default one.
    pub namespace: String,
    /// The group; empty for a namespace.
    pub group: String,
    /// Name of the service without its group, data id, or the name that a namespace is shown with.
    pub name: String,
}

impl Item {
    fn of(sort: Sort, Key { namespace, group, name }: Key) -> Self {
        Self { sort, namespace, group, name }
    }
}

/// The result of a removal.
#[derive(Debug, Default)]
pub struct Swept {
    /// Number of items that are gone.
    pub removed: usize,
    /// The items that remain.
    pub left: BTreeSet<Item>,
}

/// Whether a benchmark or a scenario gave this name: `t`, the 14 digits of its start, and a hyphen.
pub fn is_of_a_run(name: &str) -> bool {
    static TAG: LazyLock<Option<Regex>> = LazyLock::new(|| Regex::new(r"^t20[0-9]{12}-").ok());
    TAG.as_ref().is_some_and(|it| it.is_match(name))
}

/// Removes the services and configurations of a namespace whose names are chosen. They all begin with `t`. Every node is
/// asked, because Nacos 2.x and 3.x remove an empty service only from the asked one.
///
/// # Errors
/// When a node does not answer.
pub async fn sweep_runs(nodes: &[Node], namespace: &str, is_chosen: impl Fn(&str) -> bool) -> Result<Swept> {
    let mut all = Swept::default();
    for node in nodes {
        let guest = Guest::at(node).await;
        let list = async || {
            let mut items = guest.in_namespace(namespace, "t*").await?;
            items.retain(|it| is_chosen(&it.name));
            Ok(items)
        };
        let swept = guest.sweep(list).await?;
        all.removed = all.removed.max(swept.removed);
        all.left.extend(swept.left);
    }
    Ok(all)
}

/// The harness at one node of a running cluster.
#[derive(Debug)]
pub struct Guest {
    inventory: Inventory,
    client: NacosClient,
}

type Params<'a> = [(&'a str, &'a str)];

impl Guest {
    /// A guest with the node's credentials.
    pub async fn at(node: &Node) -> Self {
        Self { inventory: Inventory::connect(node.clone()).await, client: node.client() }
    }

    /// All named namespaces, and the services and configurations in every namespace that the node tells of, and in `further`.
    ///
    /// # Errors
    /// When the node does not answer, or lets this user list no services.
    pub async fn everything(&self, further: &BTreeSet<String>) -> Result<BTreeSet<Item>> {
        let inventory = &self.inventory;
        let mut items = BTreeSet::new();
        let mut ids = further.clone();
        ids.insert(String::new());
        ids.extend(inventory.or_nothing(inventory.namespace_ids().await)?);
        for namespace in inventory.or_nothing(inventory.namespace_list().await)? {
            if !namespace.id.is_empty() {
                ids.insert(namespace.id.clone());
                let key = Key { namespace: namespace.id, group: String::new(), name: namespace.name };
                items.insert(Item::of(Sort::Namespace, key));
            }
        }
        for id in &ids {
            items.extend(self.in_namespace(id, "").await?);
        }
        Ok(items)
    }

    /// The services of a namespace, and its configurations whose data id fits a pattern such as `t*`.
    async fn in_namespace(&self, namespace: &str, data_id: &str) -> Result<BTreeSet<Item>> {
        let inventory = &self.inventory;
        let services = match inventory.service_list(namespace).await {
            Ok(services) => services,
            Err(_) => match inventory.default_group(namespace).await {
                Err(error) if error.is::<Forbidden>() => return Err(error.context(inventory.node.address.clone())),
                services => inventory.or_nothing(services)?,
            },
        };
        let key = |entry: &Value| Key::of_config(namespace, entry);
        let configs = inventory.or_nothing(inventory.config_list(Search::Pattern { namespace, data_id }, key).await)?;
        let services = services.entries.into_iter().map(|key| Item::of(Sort::Service, key));
        Ok(services.chain(configs.entries.into_iter().map(|key| Item::of(Sort::Config, key))).collect())
    }

    /// Removes what `list` returns, until it returns nothing or the server allows no more.
    ///
    /// # Errors
    /// When the node does not answer.
    pub async fn sweep(&self, list: impl AsyncFn() -> Result<BTreeSet<Item>>) -> Result<Swept> {
        let mut left = list().await?;
        let found = left.len();
        for pass in 0..PASSES {
            if left.is_empty() {
                break;
            }
            if pass > 0 {
                tokio::time::sleep(PAUSE).await;
            }
            let removals = futures::stream::iter(&left).map(|it| self.remove(it)).buffered(AT_ONCE);
            let statuses: Vec<u16> = removals.try_collect().await?;
            left = list().await?;
            if statuses.iter().all(|it| *it == 403) {
                break;
            }
        }
        Ok(Swept { removed: found.saturating_sub(left.len()), left })
    }

    /// Returns the status of the last request.
    async fn remove(&self, item: &Item) -> Result<u16> {
        let Item { namespace, group, name, .. } = item;
        match item.sort {
            Sort::Namespace => {
                self.delete(&["/v1/console/namespaces", "/v3/admin/core/namespace"], &[("namespaceId", namespace)])
                    .await
            }
            Sort::Config => {
                let params = [("dataId", name.as_str()), ("group", group), ("tenant", namespace)];
                // A beta release outlives its configuration.
                self.delete(&["/v1/cs/configs"], &[&params[..], &[("beta", "true")]].concat()).await?;
                self.delete(&["/v1/cs/configs"], &params).await
            }
            Sort::Service => {
                let grouped = format!("{group}@@{name}");
                let service = [("serviceName", grouped.as_str()), ("namespaceId", shown_namespace(namespace))];
                let ungrouped = [("serviceName", name.as_str()), ("groupName", group), service[1]];
                for instance in self.instances(item).await? {
                    let (port, ephemeral) =
                        (instance["port"].to_string(), (instance["ephemeral"] != false).to_string());
                    let (ip, cluster) = (text(&instance, &["ip"]), text(&instance, &["clusterName"]));
                    let params = [("ip", &*ip), ("port", &port), ("clusterName", &cluster), ("ephemeral", &ephemeral)];
                    self.delete(&["/v1/ns/instance"], &[&service[..], &params].concat()).await?;
                    // The later APIs do not forward a write to the owner, so a node may hold the instance alone.
                    self.delete(&["/v2/ns/instance", "/v3/client/ns/instance"], &[&ungrouped[..], &params].concat())
                        .await?;
                }
                match self.delete(&["/v1/ns/service"], &service).await? {
                    status if ABSENT.contains(&status) => self.delete(&["/v3/admin/ns/service"], &ungrouped).await,
                    status => Ok(status),
                }
            }
        }
    }

    /// The instances of a service, as far as this user may read them.
    async fn instances(&self, service: &Item) -> Result<Vec<Value>> {
        let inventory = &self.inventory;
        let key =
            Key { namespace: service.namespace.clone(), group: service.group.clone(), name: service.name.clone() };
        let mut instances = inventory.or_nothing(inventory.served_instances(&key).await)?;
        instances.extend(inventory.or_nothing(inventory.service_detail(&key).await)?.offline);
        Ok(instances)
    }

    /// Deletes by the first of these paths that the server has, and returns the status.
    async fn delete(&self, paths: &[&str], params: &Params<'_>) -> Result<u16> {
        let mut status = 0;
        for path in paths {
            let call = Call::new(Method::DELETE, self.client.context(), path, params, Expect::Answer)?;
            status = self.client.send_within(&call, LIMIT).await?.status;
            if !ABSENT.contains(&status) {
                break;
            }
        }
        Ok(status)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_with_the_tag_of_a_run_are_the_harness_own() {
        assert!(is_of_a_run("t20261226080907-r0-load-7"));
        for name in ["t2026-orders", "orders-t20261226080907-r0", "t20261226080907", "t202612260809071-a", "tandem"] {
            assert!(!is_of_a_run(name), "{name}");
        }
    }
}
