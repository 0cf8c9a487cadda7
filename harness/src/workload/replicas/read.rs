//! Reads the data of a node with few requests.
//!
//! `GET distro/datums` returns all ephemeral lists of the store at once. Clients are served from the registry, which is
//! read with `GET catalog/services?withInstances=true`, one request per namespace and page. It is the only listing that
//! shows the true health for many services (`compat/spec/naming-api.md` §10.5). Both answers come from the memory of
//! the asked node.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::{join_all, try_join_all};
use serde::Deserialize;
use serde_json::value::RawValue;

use super::checksum;
use super::content::{Datum, InstanceKey, Metadata, NodeContent, Registered, Served, ServiceKey, Stored};
use super::members::{self, Member};
use crate::client::{Call, ClientError, NacosClient, Reply, wire};

/// Services per page.
const PAGE: usize = 500;

/// Maximum number of pages per namespace: half a million services.
const PAGES_MAX: usize = 1000;

/// Timeout of a request. A node with 10,000 services of ten instances sends some 50 MB of lists.
const LIMIT: Duration = Duration::from_secs(20);

/// Prefix of the keys of ephemeral lists (`compat/spec/distro.md` §2.1).
const KEY_PREFIX: &str = "com.alibaba.nacos.naming.iplist.ephemeral.";

/// The part of the data to read.
#[derive(Debug, Clone)]
pub enum Scope {
    /// Services of these namespaces whose grouped name contains a text.
    Named {
        /// Namespace ids.
        namespaces: Vec<String>,
        /// Part of the name; letters, digits and `-` only, because servers take it for a regular expression.
        part: String,
    },
    /// Everything.
    All,
}

impl Scope {
    fn holds(&self, key: &ServiceKey) -> bool {
        match self {
            Self::Named { namespaces, part } => namespaces.contains(&key.namespace) && key.name.contains(part),
            Self::All => true,
        }
    }
}

/// Why a node could not be read.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// No answer to a raw request.
    #[error(transparent)]
    Wire(#[from] wire::WireError),
    /// No answer, or a refusal.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// The server lacks the request, as Nacos 2.x and 3.x lack some.
    #[error("{address} does not serve {target}")]
    Absent {
        /// `host:port`.
        address: String,
        /// Path and query.
        target: String,
    },
    /// An invalid answer.
    #[error("{address} answered {target} with {what}")]
    Answer {
        /// `host:port`.
        address: String,
        /// Path and query.
        target: String,
        /// Description of the answer.
        what: String,
    },
}

/// The address of a node that is read without TLS and credentials.
#[derive(Debug, Clone)]
pub struct Source {
    /// `host:port`.
    pub address: String,
    /// Context path, normally `/nacos`.
    pub context: String,
}

impl Source {
    fn reader(&self) -> Reader {
        Reader(Arc::new(NacosClient::new(&self.address, &self.context)))
    }

    /// See `Reader::read_all`.
    pub async fn read_all(sources: &[Self], scope: &Scope) -> Result<Vec<NodeContent>, ReadError> {
        Reader::read_all(&sources.iter().map(Self::reader).collect::<Vec<_>>(), scope).await
    }

    /// See `Reader::registry`.
    pub async fn registry(&self, namespace: &str, part: &str) -> Result<BTreeMap<ServiceKey, Registered>, ReadError> {
        self.reader().registry(namespace, part).await
    }

    /// See `Reader::members`.
    pub async fn members(&self) -> Result<Vec<Member>, ReadError> {
        self.reader().members().await
    }
}

/// Reads the data of a node through its client.
#[derive(Debug, Clone)]
pub(crate) struct Reader(pub Arc<NacosClient>);

impl Reader {
    /// `host:port`.
    pub(crate) fn address(&self) -> &str {
        self.0.address()
    }

    /// Reads everything within `scope` from all nodes at the same time.
    ///
    /// # Errors
    /// When a node cannot be read.
    pub(crate) async fn read_all(sources: &[Self], scope: &Scope) -> Result<Vec<NodeContent>, ReadError> {
        let stores = try_join_all(sources.iter().map(|it| it.store(scope))).await?;
        let namespaces: Vec<String> = match scope {
            Scope::Named { namespaces, .. } => namespaces.clone(),
            Scope::All => {
                // An official node without quorum does not list its namespaces. Those with instances are in the stores.
                let known = join_all(sources.iter().map(Self::namespaces)).await.into_iter().filter_map(Result::ok);
                let stored = stores.iter().flat_map(|store| store.keys().map(|key| key.namespace.clone()));
                stored.chain(known.flatten()).collect::<BTreeSet<_>>().into_iter().collect()
            }
        };
        let part = match scope {
            Scope::Named { part, .. } => part.as_str(),
            Scope::All => "",
        };
        let rest = try_join_all(sources.iter().map(|it| it.registry_and_members(&namespaces, part))).await?;
        let all = sources.iter().zip(stores).zip(rest);
        Ok(all
            .map(|((it, store), (registry, members))| NodeContent {
                address: it.address().to_owned(),
                store,
                registry,
                members,
            })
            .collect())
    }

    async fn registry_and_members(
        &self,
        namespaces: &[String],
        part: &str,
    ) -> Result<(BTreeMap<ServiceKey, Registered>, Vec<Member>), ReadError> {
        let mut registry = BTreeMap::new();
        for namespace in namespaces {
            registry.extend(self.registry(namespace, part).await?);
        }
        Ok((registry, self.members().await?))
    }

    async fn store(&self, scope: &Scope) -> Result<BTreeMap<ServiceKey, Datum>, ReadError> {
        self.get("/v1/ns/distro/datums", &[], |body| parse_store(body, scope)).await
    }

    /// Reads the services of one namespace whose grouped name contains `part`.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub(crate) async fn registry(
        &self,
        namespace: &str,
        part: &str,
    ) -> Result<BTreeMap<ServiceKey, Registered>, ReadError> {
        let mut all = BTreeMap::new();
        for page in 0..PAGES_MAX {
            let (number, size) = (page.to_string(), PAGE.to_string());
            let query = [
                ("withInstances", "true"),
                ("pageNo", &number),
                ("pageSize", &size),
                ("namespaceId", namespace),
                ("serviceNameParam", part),
            ];
            let services = self.get("/v1/ns/catalog/services", &query, |body| parse_registry(body, namespace)).await?;
            let (count, known) = (services.len(), all.len());
            all.extend(services);
            // Avoid an endless loop at servers that ignore the page number. From Nacos 2.0 on, the pages 0 and 1 are the same.
            if count < PAGE || all.len() == known && page > 1 {
                break;
            }
        }
        Ok(all)
    }

    /// The members the node knows.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub(crate) async fn members(&self) -> Result<Vec<Member>, ReadError> {
        self.get("/v1/core/cluster/nodes", &[], members::parse).await
    }

    async fn namespaces(&self) -> Result<Vec<String>, ReadError> {
        #[derive(Deserialize)]
        struct Answer {
            data: Vec<Entry>,
        }
        #[derive(Deserialize)]
        struct Entry {
            #[serde(default)]
            namespace: String,
        }
        let answer: Answer = self.get("/v1/console/namespaces", &[], |body| serde_json::from_slice(body)).await?;
        // The console shows the namespace `public` with an empty id.
        let id = |it: Entry| if it.namespace.is_empty() { "public".to_owned() } else { it.namespace };
        Ok(answer.data.into_iter().map(id).collect())
    }

    /// A 403 is an error like any other status: these requests may need more permissions than the rest of a run.
    async fn get<T>(
        &self,
        path: &str,
        query: &[(&str, &str)],
        parse: impl Fn(&[u8]) -> serde_json::Result<T>,
    ) -> Result<T, ReadError> {
        let call = Call::get(self.0.context(), path, query)?.with_any_status();
        let Reply { status, body, .. } = self.0.send_within(&call, LIMIT).await?;
        let (address, target) = (self.address().to_owned(), call.name());
        let what = match status {
            200 => match parse(&body) {
                Ok(read) => return Ok(read),
                Err(error) => format!("something unreadable: {error}"),
            },
            404 | 410 | 501 => return Err(ReadError::Absent { address, target }),
            403 => "status 403: it requires an administrator; name one with --user".to_owned(),
            status => format!("status {status}"),
        };
        Err(ReadError::Answer { address, target, what })
    }
}

/// Values may be null, and a map as a whole too.
type WireMetadata = Option<BTreeMap<String, Option<String>>>;

fn metadata(wire: WireMetadata) -> Metadata {
    wire.unwrap_or_default().into_iter().map(|(key, value)| (key, value.unwrap_or_default())).collect()
}

/// The lists of `GET distro/datums` within `scope`; only those are read in full.
///
/// # Errors
/// When it is no map of lists.
pub(crate) fn parse_store(body: &[u8], scope: &Scope) -> Result<BTreeMap<ServiceKey, Datum>, serde_json::Error> {
    #[derive(Deserialize)]
    struct Entry {
        value: List,
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct List {
        instance_list: Vec<Item>,
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase", default)]
    struct Item {
        instance_id: Option<String>,
        ip: Option<String>,
        port: i64,
        weight: f64,
        healthy: bool,
        enabled: bool,
        ephemeral: bool,
        cluster_name: Option<String>,
        metadata: WireMetadata,
        app: Option<String>,
    }
    impl Default for Item {
        /// Default values of missing fields (`compat/spec/distro.md` §2.2).
        fn default() -> Self {
            let (instance_id, ip, cluster_name, metadata, app) = (None, None, None, None, None);
            let (port, weight, healthy, enabled, ephemeral) = (0, 1.0, true, true, true);
            Self { instance_id, ip, port, weight, healthy, enabled, ephemeral, cluster_name, metadata, app }
        }
    }
    let raw: BTreeMap<String, &RawValue> = serde_json::from_slice(body)?;
    let mut store = BTreeMap::new();
    for (key, value) in raw {
        let Some((namespace, name)) = key.strip_prefix(KEY_PREFIX).and_then(|it| it.split_once("##")) else { continue };
        let key = ServiceKey { namespace: namespace.to_owned(), name: name.to_owned() };
        if !scope.holds(&key) {
            continue;
        }
        let list = serde_json::from_str::<Entry>(value.get())?.value.instance_list;
        let mut whole = Vec::with_capacity(list.len());
        for it in list {
            let cluster = it.cluster_name.unwrap_or_else(|| "DEFAULT".to_owned());
            let key = InstanceKey { ip: it.ip.unwrap_or_default(), port: it.port, cluster };
            let stored = Stored {
                weight: it.weight,
                enabled: it.enabled,
                healthy: it.healthy,
                ephemeral: it.ephemeral,
                metadata: metadata(it.metadata),
                app: it.app,
                id: it.instance_id.unwrap_or_default(),
            };
            whole.push((key, stored));
        }
        let checksum = checksum::of_instances(whole.iter().map(|(key, it)| (key, it)));
        let entries = whole.len();
        let instances: BTreeMap<_, _> = whole.into_iter().collect();
        store.insert(key, Datum { repeated: entries - instances.len(), instances, checksum });
    }
    Ok(store)
}

/// Parses a page of `GET catalog/services?withInstances=true`.
///
/// # Errors
/// When the text is no list of services.
pub(crate) fn parse_registry(
    body: &[u8],
    namespace: &str,
) -> Result<BTreeMap<ServiceKey, Registered>, serde_json::Error> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Entry {
        service_name: String,
        group_name: String,
        #[serde(default)]
        cluster_map: BTreeMap<String, Hosts>,
        #[serde(default)]
        metadata: WireMetadata,
    }
    #[derive(Deserialize)]
    struct Hosts {
        #[serde(default)]
        hosts: Vec<Host>,
    }
    #[derive(Deserialize)]
    struct Host {
        #[serde(default)]
        ip: Option<String>,
        port: i64,
        weight: f64,
        valid: bool,
        enabled: bool,
        #[serde(default)]
        metadata: WireMetadata,
    }
    let entries: Vec<Entry> = serde_json::from_slice(body)?;
    let mut registry = BTreeMap::new();
    for entry in entries {
        let name = format!("{}@@{}", entry.group_name, entry.service_name);
        let mut service = Registered { metadata: metadata(entry.metadata), ..Registered::default() };
        for (cluster, hosts) in entry.cluster_map {
            for it in hosts.hosts {
                let key = InstanceKey { ip: it.ip.unwrap_or_default(), port: it.port, cluster: cluster.clone() };
                let (weight, enabled, healthy) = (it.weight, it.enabled, it.valid);
                service.instances.insert(key, Served { weight, enabled, healthy, metadata: metadata(it.metadata) });
            }
        }
        registry.insert(ServiceKey { namespace: namespace.to_owned(), name }, service);
    }
    Ok(registry)
}
