//! The naming service below every protocol. An adapter parses a request, calls the service, and renders the result.
//!
//! Every service has one owner among the members, which takes the writes to its instances (compat/spec/distro.md §5).
//!
//! # Layout
//! - `route`: where a write is applied; [`write`](mod@write): writes that go there, for adapters that have parsed their request
//! - [`rules`]: whether a request follows Nacos 1.4 or 2.x; `validator`: what it may then register
//! - `registrations`: the writes of gRPC, `/v2` and `/v3`
//! - `memory_limit`: refuses the instances of clients when their memory is used up
//! - `addresses`: which instance an HTTP client means
//! - [`sessions`]: connections of clients, with their instances
//! - [`overrides`]: an operator's changes to instances; `offline`: instances that stay offline until further notice
//! - [`edits`]: changes of single fields, in the record or as such a layer
//! - [`services`]: writes to services and their clusters
//! - `cleaner`: ends empty services, and the changes of instances that have gone
//! - [`permitted`]: what a user may read and change; [`audited`]: names in the audit log
//! - `here`: the same writes at the owner
//! - [`forward`]: what this node does after a write went to another member
//! - [`v1`]: how a write travels to another member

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

/// How long a write may wait while this node loads the lists of its peers. If it were applied to the empty list, the
/// other members would keep only that instance, and a deregistration would be undone. Official nodes do not listen yet at
/// that time. A forwarding member waits for two seconds.
const LOADING_MAX: Duration = Duration::from_millis(1500);

/// The parts of a node that the service works with.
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

/// Takes writes to instances.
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
    group: OnceLock<Arc<dyn LocalReplica>>,
    overriding: OnceLock<Arc<dyn Overriding>>,
}

impl NamingService {
    /// Creates the service of a node with these settings.
    pub fn new(settings: &Settings, parts: NamingDependencies) -> Self {
        let (is_standalone, context_path) = (settings.standalone, settings.context_path.clone());
        let compat = settings.compat.clone();
        let instance_bytes_max = settings.limits.instance_bytes;
        let (growth_max, settings) = (settings.limits.client_body_bytes, settings.naming.clone());
        NamingService {
            parts,
            is_standalone,
            context_path,
            settings,
            compat,
            growth_max,
            instance_bytes_max,
            group: OnceLock::new(),
            overriding: OnceLock::new(),
        }
    }

    /// Lets forwarded persistent writes wait for this replica from now on. Only the first call counts.
    pub fn wait_for(&self, replica: Arc<dyn LocalReplica>) {
        self.group.get_or_init(|| replica);
    }

    /// Passes persistent writes to this group from now on. Only the first call counts.
    pub fn write_through(&self, group: Arc<impl Group + Overriding + 'static>) {
        self.parts.consistency.join(Arc::clone(&group) as _);
        self.overriding.get_or_init(|| group);
    }

    /// Reads services and instances.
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

    /// Waits a moment until this node has the lists of its peers. Returns false if it still loads them.
    pub async fn wait_started(&self) -> bool {
        self.parts.status.wait_started(LOADING_MAX).await
    }
}
