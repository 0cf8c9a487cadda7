//! The HTTP endpoints through which the commands of `tandem-server` talk to a running node, and their responses. Official nodes
//! have no such endpoints.

use serde::{Deserialize, Serialize};
use tandem_cluster::member::MemberState;

/// The `User-Agent` of the commands of this program.
pub const OWN_AGENT: &str = "tandem-server";

/// The path of a backup.
pub const BACKUP: &str = "/v1/core/ops/backup";
/// The path of the namespaces that contain data. Clients can use a namespace that nobody has created, and no route of Nacos lists it.
pub const NAMESPACES_IN_USE: &str = "/v1/core/ops/tandem/namespaces";
/// The path of the [`Report`].
pub const STATUS: &str = "/v1/core/ops/status";
/// The path of the list of [`Client`]s.
pub const CLIENTS: &str = "/v1/core/ops/clients";
/// The path of the [`Identity`].
pub const IDENTITY: &str = "/v1/core/ops/tandem/identity";

/// Tells a node from all others. It needs no login, so that a command can check it before it sends a secret.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Identity {
    /// A random id of the process.
    pub run_id: String,
    /// A hash of the id of its cluster.
    pub data_id: Option<String>,
}

/// The state of a node.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[allow(missing_docs, reason = "`tandem-server status` prints the fields under these names")]
pub struct Report {
    pub address: String,
    pub release: String,
    pub responds_as: String,
    pub is_ready: bool,
    pub authentication: String,
    /// Whether the administrator has a password of its own.
    pub has_password: bool,
    pub storage: String,
    /// Its Raft address.
    pub leader: Option<String>,
    pub members: Vec<ListedMember>,
    /// Name and sentence of each.
    pub alarms: Vec<(String, String)>,
}

/// A member, as the reporting node sees it.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[allow(missing_docs, reason = "`tandem-server status` prints the fields under these names")]
pub struct ListedMember {
    pub address: String,
    pub state: MemberState,
    pub is_tandem: bool,
    pub responds_as: Option<String>,
}

/// An application at one address.
#[derive(Serialize, Deserialize, PartialEq, Eq, PartialOrd, Ord)]
pub struct Client {
    /// Its IP address.
    pub address: String,
    /// Its name and SDK, or what it does by HTTP.
    pub about: String,
    /// The user that it has logged in as. That of an HTTP client is not known.
    pub user: Option<String>,
}
