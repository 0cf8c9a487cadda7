//! What the console needs from the node. The console checks permissions before it calls any of this.

use std::sync::Arc;

use futures::future::BoxFuture;
use tandem_ai::AiState;
use tandem_auth::{Auth, User};
use tandem_cluster::members::Members;
use tandem_common::telemetry::alarm::Alarm;
use tandem_config::Configs;
use tandem_config::key::ConfigKey;
use tandem_config::labels::Listener;
use tandem_config::store::write::Formal;
use tandem_database::Database;
use tandem_naming::model::ServiceId;
use tandem_naming::read::Reader;
use tandem_naming_service::NamingService;

use crate::failure::Failure;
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

/// Says why a configuration of an archive cannot be written.
pub type Check<'a> = &'a (dyn Fn(&ConfigKey, &Formal) -> Result<(), String> + Sync);

/// The node, for one request. A service that is not available is an error that says why.
pub trait Host: Sync {
    /// The configuration service.
    fn configs(&self) -> Result<&Arc<Configs>, Failure>;
    /// Users and permissions.
    fn auth(&self) -> Result<&Arc<Auth>, Failure>;
    /// The database with the namespaces.
    fn database(&self) -> Result<&Arc<Database>, Failure>;
    /// Takes writes to services and instances.
    fn naming_service(&self) -> &NamingService;
    /// Services and instances.
    fn naming(&self) -> Reader<'_> {
        self.naming_service().read()
    }
    /// What the AI registries keep in memory.
    fn ai_state(&self) -> Result<&AiState, Failure>;
    /// The members of the cluster.
    fn members(&self) -> &Members;
    /// The figures of the last minutes.
    fn trends(&self) -> &Trends;
    /// Whether this node is the Raft leader.
    fn is_leader(&self) -> bool;
    /// The alarms of this node, each with its cause.
    fn alarms(&self) -> Vec<(Alarm, String)>;
    /// The status of this node, unless it is ready.
    fn unready_status(&self) -> Option<&'static str>;
    /// The names in `tandem.auth.allow`.
    fn allowances(&self) -> Vec<&'static str>;
    /// The gRPC clients of this node.
    fn clients(&self) -> Vec<Client>;
    /// The listeners of a configuration at all members.
    fn listeners<'a>(&'a self, key: &'a ConfigKey) -> Pending<'a, Vec<Listener>>;
    /// The configurations that the clients at an address listen to at all members, each with their MD5.
    fn listened_by<'a>(&'a self, address: &'a str) -> Pending<'a, Vec<(ConfigKey, String)>>;
    /// The subscribers of a service at all members.
    fn subscribers<'a>(&'a self, id: &'a ServiceId) -> BoxFuture<'a, Vec<Client>>;
    /// Imports the uploaded archive into the namespace in the parameter `ns`. Returns the `data` of the API's response.
    fn import<'a>(&'a self, user: Option<&'a User>, check: Check<'a>) -> Pending<'a, serde_json::Value>;
    /// Responds with the archive of the configurations with these ids, or without ids of the whole namespace.
    fn send_export<'a>(&'a self, user: Option<&'a User>, namespace: &'a str, ids: &'a [i64]) -> Pending<'a, ()>;
    /// Responds with a backup.
    fn send_backup<'a>(&'a self, user: Option<&'a User>) -> Pending<'a, ()>;
}
