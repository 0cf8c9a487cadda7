//! Lists and removes data at a cluster that lives on after the run.
//!
//! Every request goes to the API of 1.x first, and to the administration API of 3.x where that one is gone. A user who
//! is no administrator can list and remove less; what remains is counted.

use std::collections::BTreeSet;
use std::sync::LazyLock;
use std::time::Duration;

use anyhow::{Result, ensure};
use futures::{StreamExt as _, TryStreamExt as _};
use http::Method;
use regex::Regex;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::Node;
use crate::client::api::GROUP;
use crate::client::call::Expect;
use crate::client::{Call, NacosClient};

/// Entries of a page. A page of configurations has their contents.
const PAGE: usize = 100;

/// Most pages of a list: 200,000 services or configurations in a namespace.
const PAGES_MAX: usize = 2000;

/// Timeout of a request.
const LIMIT: Duration = Duration::from_secs(20);

/// Removals at the same time.
const AT_ONCE: usize = 8;

/// How often removals are tried. A service can go only after its instances have, which takes official nodes 2 s.
const PASSES: usize = 6;
const PAUSE: Duration = Duration::from_secs(1);

/// Statuses of a path that the server does not have.
const ABSENT: [u16; 4] = [404, 405, 410, 501];

const NAMESPACES: [&str; 2] = ["/v1/console/namespaces", "/v3/admin/core/namespace/list"];
const CONFIGS: [&str; 2] = ["/v1/cs/configs", "/v3/admin/cs/config/list"];

/// Where Tandem lists the namespaces with data, also those that nobody has created.
pub(crate) const NAMESPACES_IN_USE: &str = "/v1/core/ops/tandem/namespaces";

/// The kinds of data, in the order of their removal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Sort {
    /// A service with its instances.
    Service,
    /// A configuration.
    Config,
    /// A namespace that was created by name.
    Namespace,
}

/// A service, a configuration or a namespace.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Item {
    /// Its kind.
    pub sort: Sort,
    /// Id of the namespace; empty for the default one.
    pub namespace: String,
    /// The group; empty for a namespace.
    pub group: String,
    /// Name of the service without its group, data id, or the name that a namespace is shown with.
    pub name: String,
}

/// The result of a removal.
#[derive(Debug, Default)]
pub(crate) struct Swept {
    /// Number of items that are gone.
    pub removed: usize,
    /// The items that remain.
    pub left: BTreeSet<Item>,
}

/// Whether a benchmark or a scenario gave this name: `t`, the 14 digits of its start, and a hyphen.
pub(crate) fn is_of_a_run(name: &str) -> bool {
    static TAG: LazyLock<Option<Regex>> = LazyLock::new(|| Regex::new(r"^t20[0-9]{12}-").ok());
    TAG.as_ref().is_some_and(|it| it.is_match(name))
}

/// Removes the services and configurations of a namespace whose names are chosen. They all begin with `t`. Every node is
/// asked, because Nacos 2.x and 3.x remove an empty service only from the asked one.
///
/// # Errors
/// When a node does not answer.
pub(crate) async fn sweep_runs(nodes: &[Node], namespace: &str, is_chosen: impl Fn(&str) -> bool) -> Result<Swept> {
    let mut all = Swept::default();
    for guest in nodes.iter().map(Guest::at) {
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
pub(crate) struct Guest(NacosClient);

type Params<'a> = [(&'a str, &'a str)];

impl Guest {
    /// A guest with the node's credentials.
    pub(crate) fn at(node: &Node) -> Self {
        Self(node.client())
    }

    /// All named namespaces, and the services and configurations in them and in `namespaces`.
    ///
    /// # Errors
    /// When the node does not answer, or lets this user list no services.
    pub(crate) async fn everything(&self, namespaces: &BTreeSet<String>) -> Result<BTreeSet<Item>> {
        let mut items = self.named_namespaces().await?;
        for namespace in self.namespaces().await?.union(namespaces) {
            items.extend(self.in_namespace(namespace, "").await?);
        }
        Ok(items)
    }

    async fn named_namespaces(&self) -> Result<BTreeSet<Item>> {
        let (_, listed) = self.read(NAMESPACES, &[]).await?;
        let item = |it: &Value| Item {
            sort: Sort::Namespace,
            namespace: text(it, &["namespace"]).to_owned(),
            group: String::new(),
            name: text(it, &["namespaceShowName"]).to_owned(),
        };
        let items = listed.as_array().into_iter().flatten().map(item);
        Ok(items.filter(|it| !matches!(it.namespace.as_str(), "" | "public")).collect())
    }

    /// The ids of all namespaces that the node tells of, with the default one.
    pub(super) async fn namespaces(&self) -> Result<BTreeSet<String>> {
        let named = self.named_namespaces().await?.into_iter().map(|it| it.namespace);
        let (_, in_use) = self.ask(Method::GET, NAMESPACES_IN_USE, &[]).await?;
        let in_use = in_use.as_array().into_iter().flatten().filter_map(Value::as_str).filter(|it| *it != "public");
        Ok(named.chain(in_use.map(str::to_owned)).chain([String::new()]).collect())
    }

    /// The status of a search for all configurations of a namespace, and their number.
    pub(super) async fn count_configs(&self, namespace: &str) -> Result<(u16, u64)> {
        let params = [&search(namespace, "")[..], &[("pageNo", "1"), ("pageSize", "1")]].concat();
        let (status, page) = self.read(CONFIGS, &params).await?;
        Ok((status, page["totalCount"].as_u64().unwrap_or_default()))
    }

    /// Reads the first of two paths that the server has.
    pub(super) async fn read(&self, paths: [&str; 2], params: &Params<'_>) -> Result<(u16, Value)> {
        self.either(Method::GET, paths, params).await
    }

    /// The services of a namespace, and its configurations whose data id fits a pattern such as `t*`.
    ///
    /// # Errors
    /// As for [`Self::everything`].
    pub(crate) async fn in_namespace(&self, namespace: &str, data_ids: &str) -> Result<BTreeSet<Item>> {
        let item = |sort, group: &str, name: &str| Item {
            sort,
            namespace: namespace.to_owned(),
            group: group.to_owned(),
            name: name.to_owned(),
        };
        let params = [("namespaceId", naming_id(namespace)), ("withInstances", "false"), ("hasIpCount", "false")];
        let (status, services) = self.pages(["/v1/ns/catalog/services", "/v3/admin/ns/service/list"], &params).await?;
        let service = |it: &Value| item(Sort::Service, text(it, &["groupName"]), text(it, &["name"]));
        let mut items: BTreeSet<Item> = services.iter().map(service).collect();
        if status != 200 {
            // Clients may read this list, which has only the default group.
            let (status, names) = self.pages(["/v1/ns/service/list"; 2], &params).await?;
            ensure!(status != 403, "{} answers 403 to a list of services: it requires credentials", self.0.address());
            items.extend(names.iter().filter_map(Value::as_str).map(|name| item(Sort::Service, GROUP, name)));
        }
        let (_, configs) = self.pages(CONFIGS, &search(namespace, data_ids)).await?;
        items.extend(
            configs.iter().map(|it| item(Sort::Config, text(it, &["group", "groupName"]), text(it, &["dataId"]))),
        );
        Ok(items)
    }

    /// Removes what `list` returns, until it returns nothing or the server allows no more.
    ///
    /// # Errors
    /// When the node does not answer.
    pub(crate) async fn sweep(&self, list: impl AsyncFn() -> Result<BTreeSet<Item>>) -> Result<Swept> {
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
        let delete = async |paths, params: &Params<'_>| Ok(self.either(Method::DELETE, paths, params).await?.0);
        match item.sort {
            Sort::Namespace => {
                delete(["/v1/console/namespaces", "/v3/admin/core/namespace"], &[("namespaceId", namespace)]).await
            }
            Sort::Config => {
                let params = [("dataId", name.as_str()), ("group", group), ("tenant", namespace)];
                // A beta release outlives its configuration.
                delete(["/v1/cs/configs"; 2], &[&params[..], &[("beta", "true")]].concat()).await?;
                delete(["/v1/cs/configs"; 2], &params).await
            }
            Sort::Service => {
                let grouped = format!("{group}@@{name}");
                let service = [("serviceName", grouped.as_str()), ("namespaceId", naming_id(namespace))];
                let ungrouped = [("serviceName", name.as_str()), ("groupName", group), service[1]];
                for instance in self.instances(&service).await? {
                    let (port, ephemeral) =
                        (instance["port"].to_string(), (instance["ephemeral"] != false).to_string());
                    let (ip, cluster) = (text(&instance, &["ip"]), text(&instance, &["clusterName"]));
                    let params = [("ip", ip), ("port", &port), ("clusterName", cluster), ("ephemeral", &ephemeral)];
                    delete(["/v1/ns/instance"; 2], &[&service[..], &params].concat()).await?;
                    // The later APIs do not forward a write to the owner, so a node may hold the instance alone.
                    delete(["/v2/ns/instance", "/v3/client/ns/instance"], &[&ungrouped[..], &params].concat()).await?;
                }
                match delete(["/v1/ns/service"; 2], &service).await? {
                    status if ABSENT.contains(&status) => delete(["/v3/admin/ns/service"; 2], &ungrouped).await,
                    status => Ok(status),
                }
            }
        }
    }

    /// The instances of a service. Clients see only the enabled ones, and the catalogue of each cluster has all.
    async fn instances(&self, service: &Params<'_>) -> Result<Vec<Value>> {
        let (_, mut listed) = self.ask(Method::GET, "/v1/ns/instance/list", service).await?;
        let mut instances = entries(&mut listed);
        let (_, detail) = self.ask(Method::GET, "/v1/ns/service", service).await?;
        for cluster in detail["clusters"].as_array().into_iter().flatten() {
            let params = [service, &[("clusterName", text(cluster, &["name"]))]].concat();
            let (_, all) = self.pages(["/v1/ns/catalog/instances"; 2], &params).await?;
            instances.extend(all.into_iter().filter(|it| it["enabled"] == false));
        }
        Ok(instances)
    }

    /// The entries of all pages of a list, and the status of the first page.
    async fn pages(&self, paths: [&str; 2], params: &Params<'_>) -> Result<(u16, Vec<Value>)> {
        let (mut all, size) = (Vec::new(), PAGE.to_string());
        for page in 1..=PAGES_MAX {
            let number = page.to_string();
            let params = [params, &[("pageNo", &number), ("pageSize", &size)]].concat();
            let (status, mut answer) = self.either(Method::GET, paths, &params).await?;
            let mut entries = entries(&mut answer);
            for entry in entries.iter_mut().filter_map(Value::as_object_mut) {
                entry.remove("content");
            }
            // Official nodes repeat the last page for any later one.
            let is_last = entries.len() != PAGE || all.ends_with(&entries);
            all.extend(entries);
            if is_last {
                return Ok((if page == 1 { status } else { 200 }, all));
            }
        }
        anyhow::bail!("{} lists more than {} entries at {}", self.0.address(), PAGE * PAGES_MAX, paths[0]);
    }

    /// Asks the first path, and the second where the server lacks the first.
    async fn either(&self, method: Method, [old, new]: [&str; 2], params: &Params<'_>) -> Result<(u16, Value)> {
        match self.ask(method.clone(), old, params).await? {
            (status, _) if ABSENT.contains(&status) && old != new => self.ask(method, new, params).await,
            answer => Ok(answer),
        }
    }

    /// The status, and the JSON of a success without its envelope.
    async fn ask(&self, method: Method, path: &str, params: &Params<'_>) -> Result<(u16, Value)> {
        let call = Call::new(method, self.0.context(), path, params, Expect::Answer)?;
        let reply = self.0.send_within(&call, LIMIT).await?;
        let mut answer: Value =
            serde_json::from_slice(&reply.body).ok().filter(|_| reply.status == 200).unwrap_or_default();
        Ok((reply.status, answer.get_mut("data").map(Value::take).unwrap_or(answer)))
    }
}

/// The parameters of a search for configurations, under the names of both APIs.
fn search<'a>(namespace: &'a str, data_ids: &'a str) -> [(&'static str, &'a str); 6] {
    [
        ("search", "blur"),
        ("dataId", data_ids),
        ("group", ""),
        ("groupName", ""),
        ("tenant", namespace),
        ("namespaceId", namespace),
    ]
}

/// The id of a namespace for the naming module.
fn naming_id(namespace: &str) -> &str {
    if namespace.is_empty() { "public" } else { namespace }
}

/// The entries of a list, under any of the names that the APIs give it.
fn entries(answer: &mut Value) -> Vec<Value> {
    let names = ["serviceList", "pageItems", "doms", "hosts", "list"];
    names.iter().find_map(|name| answer.get_mut(name)?.as_array_mut().map(std::mem::take)).unwrap_or_default()
}

/// The first of these fields that is a text.
fn text<'a>(entry: &'a Value, names: &[&str]) -> &'a str {
    names.iter().find_map(|name| entry[name].as_str()).unwrap_or_default()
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
