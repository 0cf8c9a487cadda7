//! Reads the items of a server, through the API of 1.x and 2.x or through that of 3.x.

use std::collections::{HashMap, HashSet};

use serde_json::Value;
use tandem_cluster::member::TANDEM;
use tandem_common::compat::Version;
use tandem_config::file_type;
use tandem_config::labels::LabelRule;
use tandem_config::releases::md5;
use tandem_database::layout::{GrayRule, PUBLIC};
use tandem_node::command_api::NAMESPACES_IN_USE;

use super::item::{GRAY, Item, Kind, Params, sorted, text};
use super::server::{Refused, Server};

const DECRYPTED: &str = "the source decrypts it for every reader: publish it again with its client";

const TWICE: &str = "the source has different versions of it under the empty tenant and under `public`, which are \
    the same namespace on Tandem: make both versions equal";

const OTHER_RULE: &str = "its rule uses a tag, or has an unknown type: publish it again on the target";

const NO_GRAYS: &str =
    "the source does not return the history or the releases of this configuration: check them on the source";

const NOT_FROM_RNACOS: &str =
    "If this server is r-nacos, this command cannot copy from it: export archives in its console, and import them";

/// Items that are read together.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Unit {
    Namespace(String),
    /// Namespace, group and data id: a configuration with its beta and gray releases.
    Config([String; 3]),
    /// Namespace, group and name: a service with its clusters, and its persistent and offline instances.
    Service([String; 3]),
}

/// The id of a namespace where the default one has a name.
pub(super) fn named(namespace: &str) -> &str {
    if namespace.is_empty() { "public" } else { namespace }
}

impl Server {
    fn path(&self, older: &'static str, v3: &'static str) -> &'static str {
        if self.is_v3 { v3 } else { older }
    }

    async fn namespace_list(&self) -> anyhow::Result<Vec<Value>> {
        let list = self.get(self.path("/v1/console/namespaces", "/v3/admin/core/namespace/list"), &[]).await?;
        Ok(list.as_array().cloned().unwrap_or_default())
    }

    /// The ids of all namespaces. The default one is empty. Clients can publish in one that nobody has created, which a search
    /// finds if the server takes a pattern for the namespace. Tandem lists them.
    pub(super) async fn namespaces(&self) -> anyhow::Result<Vec<String>> {
        let list = self.namespace_list().await?;
        let mut ids = Vec::from_iter(list.iter().map(|it| text(it, &["namespace"])));
        let path = self.path("/v1/cs/configs", "/v3/admin/cs/config/list");
        let names =
            if self.is_v3 { [("namespaceId", "*"), ("groupName", "")] } else { [("tenant", "*"), ("group", "")] };
        let params = [&names[..], &[("search", "blur"), ("dataId", "")]].concat();
        let first = self.get(path, &[&params[..], &[("pageNo", "1"), ("pageSize", "1")]].concat()).await;
        let counted = list.iter().filter_map(|it| it["configCount"].as_u64()).fold(0, u64::saturating_add);
        if first.is_ok_and(|page| page["totalCount"].as_u64() > Some(counted)) {
            let pick = |entry: &Value| (text(entry, &["tenant", "namespaceId"]), text(entry, &["id"]));
            ids.extend(self.list(path, &params, pick).await?.into_iter().map(|(namespace, _)| namespace));
        }
        let in_use = self.get(NAMESPACES_IN_USE, &[]).await.unwrap_or_default();
        ids.extend(in_use.as_array().into_iter().flatten().filter_map(Value::as_str).map(str::to_owned));
        Ok([String::new()].into_iter().chain(ids.into_iter().filter(|id| named(id) != "public")).collect())
    }

    /// Before 3.0, Nacos keeps what gRPC clients publish in the namespace `public` apart from the empty one.
    fn tenants<'a>(&self, namespace: &'a str) -> Vec<&'a str> {
        if namespace.is_empty() && !self.is_v3 && !self.is_tandem { vec!["", PUBLIC] } else { vec![namespace] }
    }

    /// The configurations and services of a namespace.
    pub(super) async fn units(&self, namespace: &str) -> anyhow::Result<Vec<Unit>> {
        let names =
            |entry: &Value, name| [namespace.to_owned(), text(entry, &["group", "groupName"]), text(entry, &[name])];
        let mut configs = Vec::new();
        for tenant in self.tenants(namespace) {
            let of_namespace = match self.is_v3 {
                true => [("namespaceId", named(tenant)), ("groupName", "")],
                false => [("tenant", tenant), ("group", "")],
            };
            let params = [&of_namespace[..], &[("search", "accurate"), ("dataId", "")]].concat();
            let path = self.path("/v1/cs/configs", "/v3/admin/cs/config/list");
            configs.extend(self.list(path, &params, |entry| Unit::Config(names(entry, "dataId"))).await?);
        }
        let path = self.path("/v1/ns/catalog/services", "/v3/admin/ns/service/list");
        let params = [("namespaceId", named(namespace)), ("withInstances", "false")];
        let services = self.list(path, &params, |entry| Unit::Service(names(entry, "name"))).await?;
        Ok([configs, services].concat())
    }

    /// The version of Nacos that the server responds as, and whether it is Tandem.
    pub(super) async fn read_version(&self) -> Option<(Version, bool)> {
        for path in tandem_nacos2::survey::STATE_PATHS {
            let state = self.get(path, &[]).await.unwrap_or_default();
            if let Some(version) = state["version"].as_str().and_then(Version::parse) {
                return Some((version, state.get(TANDEM).is_some()));
            }
        }
        None
    }

    /// The names of all users.
    pub(super) async fn users(&self) -> anyhow::Result<Vec<String>> {
        let path = self.path("/v1/auth/users", "/v3/auth/user/list");
        self.list(path, &[("search", "accurate")], |user| text(user, &["username"])).await
    }

    /// The items of a unit, in the order in which they are written. None if the server lacks it.
    pub(super) async fn items(&self, unit: &Unit) -> anyhow::Result<Vec<Item>> {
        match unit {
            Unit::Namespace(id) => Ok(self.namespace(id).await?.into_iter().collect()),
            Unit::Config(names) => self.config(names).await,
            Unit::Service(names) => self.service(names).await,
        }
    }

    /// The entry of a namespace in the list, which each pass reads once.
    async fn listed_namespace(&self, id: &str) -> anyhow::Result<Option<Value>> {
        let mut listed = self.listed_namespaces.lock().await;
        if listed.is_none() {
            let by_id = self.namespace_list().await?.into_iter().map(|entry| (text(&entry, &["namespace"]), entry));
            *listed = Some(HashMap::from_iter(by_id));
        }
        Ok(listed.as_ref().and_then(|listed| listed.get(id)).cloned())
    }

    async fn namespace(&self, id: &str) -> anyhow::Result<Option<Item>> {
        let Some(mut found) = self.listed_namespace(id).await? else { return Ok(None) };
        if !self.is_v3 {
            found = self.get("/v1/console/namespaces", &[("show", "all"), ("namespaceId", id)]).await?;
        }
        let fields = ["namespaceShowName", "namespaceDesc"].map(|name| (name, text(&found, &[name])));
        Ok(Some(Item::new(Kind::Namespace, vec![("namespace", id.to_owned())], fields.into())))
    }

    async fn config(&self, names: &[String; 3]) -> anyhow::Result<Vec<Item>> {
        let mut items: Vec<Item> = Vec::new();
        for tenant in self.tenants(&names[0]) {
            for item in self.releases(tenant, names).await? {
                match items.iter_mut().find(|known| (known.kind, &known.key) == (item.kind, &item.key)) {
                    Some(known) if known.field("content") != item.field("content") => known.obstacle = Some(TWICE),
                    Some(_) => {}
                    None => items.push(item),
                }
            }
        }
        Ok(items)
    }

    /// The releases of a configuration that are stored under one tenant.
    async fn releases(&self, tenant: &str, names: &[String; 3]) -> anyhow::Result<Vec<Item>> {
        let [namespace, group, data_id] = names;
        let key: Params = vec![("tenant", namespace.clone()), ("group", group.clone()), ("dataId", data_id.clone())];
        let v3_names = [("namespaceId", named(namespace)), ("groupName", group), ("dataId", data_id)];
        let read = async |v3_path, selector| match self.is_v3 {
            true => self.get(v3_path, &v3_names).await,
            false => {
                self.get("/v1/cs/configs", &[("tenant", tenant), ("group", group), ("dataId", data_id), selector]).await
            }
        };
        let formal = read("/v3/admin/cs/config", ("show", "all")).await.map_err(|error| match error.downcast() {
            Ok(Refused(why)) => self.without_details(&why).into(),
            Err(error) => error,
        })?;
        let beta = read("/v3/admin/cs/config/beta", ("beta", "true")).await?;
        let mut tags: Vec<_> = text(&formal, &["configTags"]).split(',').map(str::to_owned).collect();
        tags.sort();
        let kind = Some(text(&formal, &["type"])).filter(|it| !it.is_empty()).unwrap_or(file_type::DEFAULT.to_owned());
        let mut notes: Params = vec![("type", kind), ("config_tags", tags.join(","))];
        notes.extend(["desc", "use", "effect", "schema"].map(|name| (name, text(&formal, &[name]))));
        let addresses =
            GrayRule::parse(&text(&beta, &["grayRule"])).map_or(text(&beta, &["betaIps"]), |rule| rule.clients);
        let mut items = Vec::new();
        items.extend(self.release(Item::new(Kind::Config, key.clone(), notes), &formal)?);
        items.extend(self.release(Item::new(Kind::Beta, key, vec![("betaIps", addresses)]), &beta)?);

        let gray_key = |name: &str| {
            let parts = v3_names.into_iter().chain([("grayName", name)]);
            parts.map(|(parameter, value)| (parameter, value.to_owned())).collect()
        };
        let grays = match self.grays(names, &v3_names).await {
            Ok(grays) => grays,
            // The ordinary content can still be copied.
            Err(_) if !self.is_tandem => {
                items.push(Item { obstacle: Some(NO_GRAYS), ..Item::new(Kind::Gray, gray_key("*"), Vec::new()) });
                return Ok(items);
            }
            Err(error) => return Err(error),
        };
        for gray in &grays {
            items.extend(self.release(of_gray(gray, gray_key(&text(gray, &["grayName"]))), gray)?);
        }
        Ok(items)
    }

    /// The refusal for a configuration whose details cannot be read. Unlike Nacos, r-nacos reports no version.
    fn without_details(&self, why: &str) -> Refused {
        Refused(if self.version.is_some() { why.to_owned() } else { format!("{why}. {NOT_FROM_RNACOS}") })
    }

    /// Whether it is an official Nacos with releases by labels, which no API lists.
    pub(super) fn has_unlisted_grays(&self) -> bool {
        !self.is_tandem && self.version >= Some(Version::V3_2)
    }

    /// The gray releases of a configuration, apart from its beta release.
    async fn grays(&self, names: &[String; 3], params: &[(&str, &str)]) -> anyhow::Result<Vec<Value>> {
        if self.is_tandem {
            return Ok(self.get(GRAY, params).await?.as_array().cloned().unwrap_or_default());
        }
        let mut grays = Vec::new();
        if self.has_unlisted_grays() {
            for name in self.gray_names(names).await? {
                grays.push(self.get(GRAY, &[params, &[("grayName", &name)]].concat()).await?);
            }
        }
        Ok(grays)
    }

    /// Completes an item with the content of a release, as the server has shown it. `None` if the server has no such release.
    fn release(&self, mut item: Item, found: &Value) -> Result<Option<Item>, Refused> {
        if found.is_null() {
            return Ok(None);
        }
        // A server that returns the bare content may return any JSON.
        if !found["dataId"].is_string() || !found["content"].is_string() {
            let why = format!("{} does not return the details of a configuration", self.remote.base);
            return Err(self.without_details(&why));
        }
        let [content, data_key, sum] = ["content", "encryptedDataKey", "md5"].map(|name| text(found, &[name]));
        // A plugin at the server has replaced the stored content, of which the sum is.
        if !data_key.is_empty() && !sum.is_empty() && md5(content.as_bytes()) != sum {
            item.obstacle = Some(DECRYPTED);
        }
        let app_name = text(found, &["appName"]);
        item.fields.extend([("content", content), ("encryptedDataKey", data_key), ("appName", app_name)]);
        Ok(Some(item))
    }

    async fn service(&self, [namespace, group, name]: &[String; 3]) -> anyhow::Result<Vec<Item>> {
        let (namespace, grouped) = (named(namespace), format!("{group}@@{name}"));
        let key: Params = vec![("namespaceId", namespace.to_owned()), ("serviceName", grouped.clone())];
        let names = [
            ("namespaceId", namespace),
            ("groupName", group),
            ("serviceName", if self.is_v3 { name } else { &grouped }),
        ];
        let found = self.get(self.path("/v1/ns/catalog/service", "/v3/admin/ns/service"), &names).await?;
        if found.is_null() {
            return Ok(Vec::new());
        }
        let service = if self.is_v3 { &found } else { &found["service"] };
        let is_labelled = service["selector"]["type"] == "label";
        let fields = vec![
            ("protectThreshold", (service["protectThreshold"].as_f64().unwrap_or_default() as f32).to_string()),
            ("metadata", sorted(&service["metadata"], |_| true)),
            (
                "selector",
                if is_labelled {
                    sorted(&service["selector"], |it| ["type", "expression"].contains(&it))
                } else {
                    String::new()
                },
            ),
        ];
        let mut items = vec![Item::new(Kind::Service, key.clone(), fields)];
        let mut has_ephemeral = found["ephemeral"] == true;
        let of_map = found["clusterMap"].as_object().into_iter().flat_map(|map| map.values());
        for cluster in of_map.chain(found["clusters"].as_array().into_iter().flatten()) {
            let cluster_name = text(cluster, &["clusterName", "name"]);
            let params = [&names[..], &[("clusterName", &cluster_name)]].concat();
            let key = [key.clone(), vec![("clusterName", cluster_name.clone())]].concat();
            items.push(of_cluster(cluster, key.clone()));
            let instances = self.instances(&params).await?;
            has_ephemeral |= instances.iter().any(|it| it["ephemeral"] != false);
            items.extend(instances.iter().filter_map(|it| of_instance(it, &key)));
        }
        // Nacos 2.x takes a new service for a persistent one, and then refuses its ephemeral clients.
        if has_ephemeral && items.iter().all(|item| item.kind != Kind::Instance) {
            items[0].unchecked.push(("ephemeral", "true".to_owned()));
        }
        Ok(items)
    }

    async fn instances(&self, params: &[(&str, &str)]) -> anyhow::Result<Vec<Value>> {
        // One page, because the order of instances changes with every registration.
        let all = [params, &[("pageNo", "1"), ("pageSize", "10000000")]].concat();
        let mut found = self.get(self.path("/v1/ns/catalog/instances", "/v3/admin/ns/instance/list"), &all).await?;
        let list = if found.is_object() { found["list"].take() } else { found };
        Ok(if let Value::Array(instances) = list { instances } else { Vec::new() })
    }
}

/// A gray release with its rule, and without its content.
fn of_gray(gray: &Value, key: Params) -> Item {
    let rule = GrayRule::of_row(&text(gray, &["grayName"]), &text(gray, &["grayRule"]));
    let Some(rule) = rule.and_then(|rule| LabelRule::of_tag(&rule.clients)) else {
        return Item { obstacle: Some(OTHER_RULE), ..Item::new(Kind::Gray, key, Vec::new()) };
    };
    Item::new(Kind::Gray, key, vec![("grayPriority", rule.priority.to_string()), ("grayMatchRuleExp", rule.expression)])
}

fn of_cluster(cluster: &Value, key: Params) -> Item {
    let fields = vec![
        ("healthChecker", sorted(&cluster["healthChecker"], |_| true)),
        ("checkPort", text(cluster, &["defCkport", "defaultCheckPort", "healthyCheckPort"])),
        ("useInstancePort4Check", text(cluster, &["useIPPort4Check", "useInstancePortForCheck"])),
        ("metadata", sorted(&cluster["metadata"], |_| true)),
    ];
    Item::new(Kind::Cluster, key, fields)
}

/// `None` for an ephemeral instance that is in service: its client registers it again.
fn of_instance(instance: &Value, of_cluster: &Params) -> Option<Item> {
    let key = of_cluster.iter().cloned().chain(["ip", "port"].map(|name| (name, text(instance, &[name])))).collect();
    let weight = instance["weight"].as_f64().unwrap_or(1.0);
    let mut fields = vec![("weight", weight.to_string()), ("enabled", text(instance, &["enabled"]))];
    if instance["ephemeral"] != false {
        return (instance["enabled"] == false || weight <= 0.0).then(|| Item::new(Kind::Offline, key, fields));
    }
    fields.push(("metadata", sorted(&instance["metadata"], |_| true)));
    let unchecked = vec![("ephemeral", "false".to_owned()), ("healthy", text(instance, &["healthy"]))];
    Some(Item { unchecked, ..Item::new(Kind::Instance, key, fields) })
}

/// Drops the services and clusters without settings that a registration creates again.
pub(super) fn lasting(mut items: Vec<Item>) -> Vec<Item> {
    // From Nacos 2.0 on, a service whose settings were written has a protection threshold, even if it is 0. The target would
    // then list the instances as healthy whenever all of them are unhealthy, which the source does not do.
    if items.iter().all(|item| item.kind == Kind::Instance || item.is_pristine()) {
        items.retain(|item| item.kind == Kind::Instance);
        return items;
    }
    // The key of an item begins with the keys of its service and its cluster.
    const SERVICE_PARTS: usize = 2;
    const CLUSTER_PARTS: usize = 3;
    let mut needed = HashSet::new();
    for item in items.iter().filter(|item| item.has_settings()) {
        needed.extend(item.key.get(..SERVICE_PARTS).map(<[_]>::to_vec));
        // An offline instance needs its service, and no cluster.
        if item.kind != Kind::Offline {
            needed.extend(item.key.get(..CLUSTER_PARTS).map(<[_]>::to_vec));
        }
    }
    items.retain(|item| item.has_settings() || needed.contains(&item.key));
    items
}
