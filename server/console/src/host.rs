//! What the console needs from the node. The console checks permissions before it calls any of this.

use std::sync::Arc;

use futures::future::BoxFuture;
use tandem_ai::NameIndex;
use tandem_auth::{Auth, User};
use tandem_cluster::members::Members;
use tandem_config::Configs;
use tandem_config::key::ConfigKey;
use tandem_config::labels::Listener;
use tandem_database::Database;
use tandem_naming::model::{InstanceKey, ServiceId};
use tandem_naming::read::Reader;
use tandem_naming::registry::Registry;
use tandem_naming_service::NamingService;

use crate::exchange::Failure;
use crate::trends::Trends;

/// The result of an operation that may involve other members.
pub type Pending<'a, T> = BoxFuture<'a, Result<T, Failure>>;

/// A gRPC client, or a subscriber of a service.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Client {
    /// Host and port.
    pub address: String,
    /// Language and version of its SDK.
    pub agent: String,
    /// The name of its application.
    pub app: String,
}

/// The new state of an instance.
#[derive(Debug, Clone)]
#[allow(missing_docs, reason = "the fields of an instance")]
pub struct InstanceChange {
    pub service: ServiceId,
    pub key: InstanceKey,
    pub weight: f64,
    pub enabled: bool,
}

/// The node, for one request. A service that is not available is an error that says why.
pub trait Host: Sync {
    /// The configuration service.
    fn configs(&self) -> Result<&Arc<Configs>, Failure>;
    /// Users and permissions.
    fn auth(&self) -> Result<&Arc<Auth>, Failure>;
    /// The database with the namespaces.
    fn database(&self) -> Result<&Arc<Database>, Failure>;
    /// Where [`Self::naming`] reads.
    fn registry(&self) -> &Registry;
    /// Services and instances.
    fn naming(&self) -> Reader<'_> {
        Reader::new(self.registry())
    }
    /// Takes writes to services and instances.
    fn naming_service(&self) -> Result<&NamingService, Failure> {
        Err(Failure::new(501, "this node takes no writes to services"))
    }
    /// The index of MCP servers and agents.
    fn ai_names(&self) -> Result<&NameIndex, Failure> {
        Err(Failure::new(501, "this node has no registries of MCP servers and agents"))
    }
    /// The members of the cluster.
    fn members(&self) -> &Members;
    /// The figures of the last minutes.
    fn trends(&self) -> &Trends;
    /// Whether this node is the Raft leader.
    fn is_leader(&self) -> bool;
    /// Why this node does not serve clients as it should.
    fn trouble(&self) -> Option<String>;
    /// The names in `tandem.auth.allow`.
    fn allowances(&self) -> Vec<&'static str> {
        Vec::new()
    }
    /// The gRPC clients of this node.
    fn clients(&self) -> Vec<Client>;
    /// Address and MD5 of the listeners of a configuration at all members.
    fn listeners<'a>(&'a self, key: &'a ConfigKey) -> Pending<'a, Vec<(String, String)>>;
    /// The same with their labels.
    fn labelled_listeners<'a>(&'a self, key: &'a ConfigKey) -> Pending<'a, Vec<Listener>> {
        Box::pin(async { Ok(self.listeners(key).await?.into_iter().map(Listener::from).collect()) })
    }
    /// The configurations that the clients at an address listen to at all members, each with their MD5.
    fn listened_by<'a>(&'a self, address: &'a str) -> Pending<'a, Vec<(ConfigKey, String)>> {
        Box::pin(async move { Err(Failure::new(501, format!("this node does not tell what {address} listens to"))) })
    }
    /// The subscribers of a service at all members.
    fn subscribers<'a>(&'a self, id: &'a ServiceId) -> BoxFuture<'a, Vec<Client>>;
    /// Changes an instance at the owner of its service.
    fn change_instance<'a>(&'a self, user: Option<&'a User>, change: InstanceChange) -> Pending<'a, ()>;
    /// Imports the uploaded archive into the namespace in the parameter `ns`. Returns the `data` of the API's response.
    fn import<'a>(&'a self, user: Option<&'a User>) -> Pending<'a, serde_json::Value>;
    /// Responds with the archive of the configurations with these ids, or without ids of the whole namespace.
    fn send_export<'a>(&'a self, user: Option<&'a User>, namespace: &'a str, ids: &'a [i64]) -> Pending<'a, ()>;
    /// Responds with a backup.
    fn send_backup<'a>(&'a self, user: Option<&'a User>) -> Pending<'a, ()>;
}
