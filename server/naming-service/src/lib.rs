//! The naming service, which all protocols share. An adapter parses a request, calls this service, and renders the result.
//!
//! # Terms
//! - The **owner** of a service is the member that applies all writes to its ephemeral instances. Other members forward such writes
//!   to it (compat/spec/distro.md §5). In a cluster of Nacos 2.x or 3.x, each client address has an owner instead.
//! - A **record** is an instance as its client has registered it.
//! - An **override** is an operator's change to the weight, `enabled` or metadata at an address. It is stored apart from the record.
//! - A method whose name ends in `_here` applies a write on this node, without looking for the owner.
//!
//! # Layout
//! | subject | modules |
//! |---|---|
//! | validating requests | [`rules`], `validator`, `memory_limit`, [`permitted`] |
//! | finding the owner, and forwarding to it | `route`, [`forward`], [`v1`] |
//! | writing instances | [`write`](mod@write), `registrations`, `local_writes`, `http_client_identity` |
//! | the instances of gRPC connections | [`sessions`] |
//! | changes by operators | [`edits`], [`overrides`], `offline`, [`services`], [`audited`] |
//! | removing what has outlived its instances | `cleaner` |

pub mod audited;
mod cleaner;
pub mod edits;
pub mod forward;
mod http_client_identity;
mod local_writes;
mod memory_limit;
mod offline;
pub mod overrides;
pub mod permitted;
mod registrations;
mod route;
pub mod rules;
pub mod services;
pub mod sessions;
pub mod v1;
mod validator;
pub mod write;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tandem_cluster::members::Members;
use tandem_cluster::readiness::Status;
use tandem_common::compat::Compat;
use tandem_distro::Distro;
use tandem_naming::error::NamingError;
use tandem_naming::read::Reader;
use tandem_naming::registry::Registry;
use tandem_naming::write::consistency::{Consistency, Group, LocalReplica, Overriding};
use tandem_settings::{NamingSettings, Settings};

/// How long a write waits while this node loads the instances of the other members. A forwarding member gives up after 2 s.
///
/// The write cannot be applied earlier. The other members would keep only its instance, and the loading would undo a
/// deregistration. A Nacos node does not even listen during that time.
const LOADING_MAX: Duration = Duration::from_millis(1500);

/// The components of a node that the naming service uses.
#[derive(Debug)]
pub struct NamingDependencies {
    /// Services and instances.
    pub registry: Arc<Registry>,
    /// Passes writes to persistent data to the Raft group.
    pub consistency: Arc<Consistency>,
    /// The members of the cluster.
    pub members: Arc<Members>,
    /// Replication of ephemeral instances.
    pub distro: Arc<Distro>,
    /// Whether the node has loaded its data.
    pub status: Arc<Status>,
}

/// Validates, routes and applies the writes to services and instances.
#[derive(Debug)]
pub struct NamingService {
    parts: NamingDependencies,
    is_standalone: bool,
    context_path: String,
    settings: NamingSettings,
    compat: Compat,
    /// Maximum bytes by which one request lets the records of a service grow.
    growth_max: usize,
    /// Maximum bytes of all instances.
    instance_bytes_max: usize,
    /// This node's replica of the Raft log, once the node has opened it.
    group: OnceLock<Arc<dyn LocalReplica>>,
    /// Writes overrides through Raft, once the node has opened its log.
    overriding: OnceLock<Arc<dyn Overriding>>,
}

impl NamingService {
    /// Creates the service of a node with these settings.
    pub fn new(settings: &Settings, parts: NamingDependencies) -> Self {
        NamingService {
            parts,
            is_standalone: settings.standalone,
            context_path: settings.context_path.clone(),
            settings: settings.naming.clone(),
            compat: settings.compat.clone(),
            growth_max: settings.limits.client_body_bytes,
            instance_bytes_max: settings.limits.instance_bytes,
            group: OnceLock::new(),
            overriding: OnceLock::new(),
        }
    }

    /// Sets the local replica of the Raft log. A forwarded persistent write returns only when that replica has applied it. Only the
    /// first call has an effect.
    pub fn wait_for(&self, replica: Arc<dyn LocalReplica>) {
        self.group.get_or_init(|| replica);
    }

    /// Sets the Raft group that commits persistent writes. Only the first call has an effect.
    pub fn write_through(&self, group: Arc<impl Group + Overriding + 'static>) {
        self.parts.consistency.join(Arc::clone(&group) as _);
        self.overriding.get_or_init(|| group);
    }

    /// Returns the interface for reading services and instances.
    pub fn read(&self) -> Reader<'_> {
        Reader::new(&self.parts.registry)
    }

    /// Sets a switch on all members.
    ///
    /// # Errors
    /// When the value is invalid, or the Raft group does not commit it.
    pub async fn switch(&self, entry: &str, value: &str) -> Result<(), NamingError> {
        self.parts.consistency.switch(entry, value).await
    }

    /// Waits briefly until this node has loaded the instances of the other members. Returns false if it is still loading.
    pub async fn wait_started(&self) -> bool {
        self.parts.status.wait_started(LOADING_MAX).await
    }
}
