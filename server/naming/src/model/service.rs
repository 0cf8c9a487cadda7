//! A service: its clusters, its two instance lists and its own settings.

use std::borrow::Cow;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use indexmap::IndexMap;
use parking_lot::{Mutex, RwLock, RwLockReadGuard, RwLockWriteGuard};
use serde::Serialize;
use smol_str::SmolStr;
use tandem_common::tasks;

use super::removals::Removals;
use super::{Instance, InstanceKey, Instances, Metadata, Overrides, ServiceId};
use crate::clients::connected::Connected;
use crate::expiry::beat_grace::BeatGrace;
use crate::read::host::{Hosts, WrittenHost};
use crate::read::service_checksum;
use crate::read::view::{ServiceView, shown_in_order};

/// A service. Its lock is held for a few assignments and never across an await.
#[derive(Debug)]
pub struct Service {
    id: ServiceId,
    state: RwLock<ServiceState>,
    /// Set under the lock when the registry removes the service, so that a waiting writer does not write into a removed
    /// service.
    removed: AtomicBool,
    /// Whether it has an instance. Set under the lock.
    filled: AtomicBool,
    /// Its part of the registry's count of bytes. Set under the lock.
    counted_bytes: AtomicUsize,
    /// The forms for readers, built on demand after a change. Cleared and filled under the lock.
    forms: Mutex<Forms>,
    /// The checksum that lists show while it is older than the state. Official Nacos computes it when lists or settings
    /// change and in its reports, but not when only the health of an instance changes.
    shown_checksum: Mutex<Option<String>>,
}

#[derive(Debug, Default)]
struct Forms {
    view: Option<Arc<ServiceView>>,
    hosts: Option<Arc<Hosts>>,
    counts: Option<Arc<Counts>>,
    ordered: Option<Arc<Ordered>>,
}

/// The instances that readers see by cluster, in the order of official nodes.
pub(crate) type Ordered = HashMap<String, Vec<Instance>>;

/// The numbers that lists of services show.
#[derive(Debug)]
pub struct Counts {
    /// Clusters with instances.
    pub clusters: usize,
    /// Instances.
    pub all: usize,
    /// Healthy instances.
    pub healthy: usize,
}

impl Service {
    pub(crate) fn new(id: ServiceId, state: ServiceState) -> Self {
        Service {
            id,
            filled: AtomicBool::new(state.is_filled()),
            counted_bytes: AtomicUsize::new(0),
            state: RwLock::new(state),
            removed: AtomicBool::new(false),
            forms: Mutex::default(),
            shown_checksum: Mutex::default(),
        }
    }

    /// The identity of the service.
    pub fn id(&self) -> &ServiceId {
        &self.id
    }

    /// Locks the current state for reading. Keep the guard short.
    pub fn read(&self) -> RwLockReadGuard<'_, ServiceState> {
        self.state.try_read().unwrap_or_else(|| tasks::wait(|| self.state.read()))
    }

    /// Locks the state for writing. Only the registry may call this, because it announces changes. A change without
    /// announcement would not be replicated.
    pub(crate) fn write(&self) -> RwLockWriteGuard<'_, ServiceState> {
        self.state.try_write().unwrap_or_else(|| tasks::wait(|| self.state.write()))
    }

    pub(crate) fn is_removed(&self) -> bool {
        self.removed.load(Ordering::Acquire)
    }

    pub(crate) fn mark_removed(&self) {
        self.removed.store(true, Ordering::Release);
    }

    /// Whether it has an instance.
    pub(crate) fn is_filled(&self) -> bool {
        self.filled.load(Ordering::SeqCst)
    }

    /// Notes after a change whether it has an instance. Returns whether that is new.
    pub(crate) fn note_filling(&self, state: &ServiceState) -> bool {
        let is_filled = state.is_filled();
        is_filled != self.is_filled() && is_filled != self.filled.swap(is_filled, Ordering::SeqCst)
    }

    /// Makes `bytes` the part of this service in a `total`. Call this under the lock of the state.
    pub(crate) fn count_bytes(&self, bytes: usize, total: &AtomicUsize) {
        let former = self.counted_bytes.load(Ordering::Relaxed);
        // Most changes are heartbeats, which must not contend for the total.
        if former == bytes {
            return;
        }
        self.counted_bytes.store(bytes, Ordering::Relaxed);
        if bytes > former {
            total.fetch_add(bytes - former, Ordering::Relaxed);
        } else {
            total.fetch_sub(former - bytes, Ordering::Relaxed);
        }
    }

    /// Drops the view after a change. The shown checksum stays if only the health of an instance changed.
    pub(crate) fn forget_view(&self, only_health: bool) {
        *self.forms.lock() = Forms::default();
        if !only_health {
            self.refresh_checksum();
        }
    }

    /// Keeps the checksum of `state` for lists. Call this under the lock of the state, before the health of an instance
    /// changes.
    pub fn keep_checksum(&self, state: &ServiceState) {
        let mut shown = self.shown_checksum.lock();
        if shown.is_none() {
            let view = self.forms.lock().view.clone();
            *shown =
                Some(view.as_ref().map_or_else(|| service_checksum::of(&self.id, state), |view| view.checksum.clone()));
        }
    }

    /// Lets lists show the checksum of the present state again.
    pub fn refresh_checksum(&self) {
        *self.shown_checksum.lock() = None;
    }

    /// The checksum that lists show. `view` must be the view of this service.
    pub(crate) fn shown_checksum(&self, view: &ServiceView) -> String {
        self.shown_checksum.lock().clone().unwrap_or_else(|| view.checksum.clone())
    }

    /// The view for readers: the serialised instances in Nacos' order, and the checksum.
    pub fn view(&self) -> Arc<ServiceView> {
        self.form(|forms| &mut forms.view, |state| ServiceView::new(&self.id, state))
    }

    /// The instances for `/v2` and `/v3`.
    pub(crate) fn hosts(&self) -> Arc<Hosts> {
        let write = |state: &ServiceState| {
            let all = state.all_shown().map(|instance| WrittenHost::of(&instance)).collect();
            Hosts { all, is_enabled: state.enabled, protection: state.protection() }
        };
        self.form(|forms| &mut forms.hosts, write)
    }

    /// Counts what readers see.
    pub fn counts(&self) -> Arc<Counts> {
        let count = |state: &ServiceState| Counts {
            clusters: state.used_clusters().len(),
            all: state.all_shown().count(),
            healthy: state.all_shown().filter(|instance| instance.healthy).count(),
        };
        self.form(|forms| &mut forms.counts, count)
    }

    /// Copies of the instances for pages. A heartbeat is no change, so they lack later ones.
    pub(crate) fn ordered(&self) -> Arc<Ordered> {
        let copy = |state: &ServiceState| {
            let clusters = shown_in_order(state).into_iter();
            clusters.map(|(name, all)| (name.to_owned(), all.into_iter().map(Cow::into_owned).collect())).collect()
        };
        self.form(|forms| &mut forms.ordered, copy)
    }

    fn form<T>(&self, place: fn(&mut Forms) -> &mut Option<Arc<T>>, build: impl FnOnce(&ServiceState) -> T) -> Arc<T> {
        if let Some(form) = place(&mut self.forms.lock()) {
            return Arc::clone(form);
        }
        // Locked before the forms, as writers do. While it is locked, no writer can drop them.
        let state = self.read();
        let form = Arc::new(build(&state));
        *place(&mut self.forms.lock()) = Some(Arc::clone(&form));
        form
    }
}

/// The state of a service.
#[derive(Debug, Clone)]
pub struct ServiceState {
    /// Group at the time of creation. Details of the service show it.
    pub group_name: String,
    /// Share of healthy instances at or below which all are shown as healthy.
    pub protect_threshold: f32,
    /// Service metadata.
    pub metadata: Metadata,
    /// The selector.
    pub selector: Selector,
    /// Whether the service may be listed. Only a replicated record can set it to false.
    pub enabled: bool,
    /// Clusters in order of creation. Nacos shows them in Java hash order, unless `linked_clusters` is set.
    pub clusters: IndexMap<String, Cluster>,
    /// Whether the service was created through the service API. Nacos then reads it from its record into a table that
    /// keeps the order of creation.
    pub linked_clusters: bool,
    /// How many clusters existed when the record of the service was last written. Their default port stays as it was
    /// then, even if the checked port changes later.
    pub recorded_clusters: usize,
    /// Ephemeral instances that beats keep alive. [`Self::all`] has those of connected clients as well.
    pub ephemeral: Instances,
    /// Removals from the ephemeral list, for lists of other nodes that do not contain them yet.
    pub removals: Removals,
    /// Since when missing beats of the ephemeral instances count on this node.
    pub beat_grace: BeatGrace,
    /// Persistent instances, which the consensus group keeps.
    pub persistent: Instances,
    /// How many persistent and ephemeral instances the last write on this node handled, including a removed one. The
    /// order of official lists depends on these numbers.
    pub held: [usize; 2],
    /// Whether an ephemeral list was ever written, even an empty one. Only then a Distro datum exists.
    pub has_datum: bool,
    /// Whether the service was created through the service API or by consensus, and not by a registration.
    pub declared: bool,
    /// Last change, ms since the epoch.
    pub last_modified: i64,
    /// Whether the service is for ephemeral instances, if an operator has said so by the API of Nacos 2.x.
    pub declared_ephemeral: Option<bool>,
    /// The operator's changes to instances. The registry keeps them, also while the service does not exist.
    pub overrides: Option<Arc<Overrides>>,
    /// When each of several connections last registered one address at this node, ms since the epoch.
    pub renewals: HashMap<(InstanceKey, SmolStr), i64>,
    /// Whether an instance was registered at this node by the rules of Nacos 2.x.
    pub had_later_client: bool,
}

impl ServiceState {
    /// An empty service with Nacos' defaults.
    pub fn new(group_name: impl Into<String>) -> Self {
        ServiceState {
            group_name: group_name.into(),
            protect_threshold: 0.0,
            metadata: Metadata::default(),
            selector: Selector::None,
            enabled: true,
            clusters: IndexMap::new(),
            linked_clusters: false,
            recorded_clusters: 0,
            ephemeral: Instances::default(),
            removals: Removals::default(),
            beat_grace: BeatGrace::default(),
            persistent: Instances::default(),
            held: [0; 2],
            has_datum: false,
            declared: false,
            last_modified: 0,
            declared_ephemeral: None,
            overrides: None,
            renewals: HashMap::new(),
            had_later_client: false,
        }
    }

    /// The instances of one kind.
    pub fn instances(&self, ephemeral: bool) -> &Instances {
        if ephemeral { &self.ephemeral } else { &self.persistent }
    }

    /// The instances of one kind, for changes.
    pub fn instances_mut(&mut self, ephemeral: bool) -> &mut Instances {
        if ephemeral { &mut self.ephemeral } else { &mut self.persistent }
    }

    /// All instances: first the persistent ones, as in official lists.
    pub fn all(&self) -> impl Iterator<Item = &Instance> {
        self.persistent
            .values()
            .chain(self.ephemeral.values().filter(|one| self.is_listed(one)))
            .chain(self.connected())
    }

    /// The records of connected clients. One is left out where only its duplicate in the ephemeral list is healthy.
    pub fn connected(&self) -> impl Iterator<Item = &Instance> {
        let is_listed = |held: &&Instance| {
            self.ephemeral.is_empty()
                || self.ephemeral.get(&held.key()).is_none_or(|one| !repeats(one, held) || !self.is_listed(one))
        };
        self.ephemeral.connected().into_iter().flat_map(Connected::records).filter(is_listed)
    }

    /// Whether readers see a record of the ephemeral list. They do not if it repeats that of a connected client.
    pub(crate) fn is_listed(&self, one: &Instance) -> bool {
        let held = self.ephemeral.connected().and_then(|connected| connected.get(&one.key()));
        held.is_none_or(|held| !repeats(one, held) || one.healthy && !held.healthy)
    }

    /// Whether the service has an instance of this kind, in its list or of a connected client.
    pub fn has_instances(&self, ephemeral: bool) -> bool {
        let list = self.instances(ephemeral);
        !list.is_empty() || list.connected().is_some_and(|connected| !connected.is_empty())
    }

    fn is_filled(&self) -> bool {
        self.has_instances(true) || self.has_instances(false)
    }

    /// Whether an ephemeral instance has left this address lately.
    pub fn has_lost(&self, key: &InstanceKey) -> bool {
        self.removals.since(0).any(|(removed, _)| removed == key)
            || self.ephemeral.connected().is_some_and(|connected| connected.latest(key).is_some())
    }

    /// Whether the service has no instance at all.
    pub fn is_empty(&self) -> bool {
        self.count() == 0
    }

    /// The number of [`Self::all`] records.
    pub fn count(&self) -> usize {
        match self.ephemeral.connected().map_or(0, Connected::len) {
            connected if connected == 0 || self.ephemeral.is_empty() => {
                self.persistent.len() + self.ephemeral.len() + connected
            }
            _ => self.all().count(),
        }
    }

    /// Whether Nacos 2.x, which has one kind of instances in a service, would call this an ephemeral service.
    pub fn is_ephemeral(&self) -> bool {
        let had_ephemeral = self.has_datum || self.ephemeral.connected().is_some();
        self.declared_ephemeral.unwrap_or(self.persistent.is_empty() && (had_ephemeral || !self.declared))
    }

    /// The protect threshold by the rules of Nacos 2.x, which protects only services that an operator has set up.
    pub(crate) fn protection(&self) -> Option<f32> {
        (self.declared_ephemeral.is_some() || self.protect_threshold > 0.0).then(|| self.protect_threshold.max(0.0))
    }

    /// Whether clients get unhealthy instances as healthy ones, because too few are healthy.
    pub fn is_protected(&self) -> bool {
        let health: Vec<_> = self.all_shown().filter(|it| it.enabled).map(|it| it.healthy).collect();
        health.contains(&false) && crate::read::service_info::is_protected(self.protection(), health.into_iter())
    }

    /// Names of the clusters that have instances.
    pub fn used_clusters(&self) -> HashSet<&str> {
        self.all().map(|instance| instance.cluster_name.as_str()).collect()
    }

    /// Whether the cluster of an address exists and has no health check, so that an operator sets the health there.
    pub fn is_unchecked(&self, key: &InstanceKey) -> bool {
        self.clusters.get(&*key.cluster).is_some_and(|cluster| cluster.health_checker == super::HealthChecker::None)
    }

    /// Creates the cluster with default settings if it does not exist.
    pub fn ensure_cluster(&mut self, name: &str) {
        if !self.clusters.contains_key(name) {
            // Most services have one cluster.
            self.clusters.reserve_exact(1);
            self.clusters.insert(name.to_owned(), Cluster::default());
        }
    }
}

/// Whether a record of the ephemeral list stands for the same client as the record that a connection holds at its address.
fn repeats(one: &Instance, held: &Instance) -> bool {
    one.connection().is_some() || held.registrations().any(|registered| registered.has_data_of(one))
}

/// The settings of a cluster. Its instances are in the lists of the service.
#[derive(Debug, Clone, PartialEq)]
pub struct Cluster {
    /// How persistent instances are checked.
    pub health_checker: HealthChecker,
    /// The port for checks if `use_instance_port` is false.
    pub check_port: i32,
    /// Default port of the cluster's instances.
    pub default_port: i32,
    /// Whether each instance is checked at its own port.
    pub use_instance_port: bool,
    /// Cluster metadata.
    pub metadata: Metadata,
}

impl Default for Cluster {
    fn default() -> Self {
        Cluster {
            health_checker: HealthChecker::Tcp,
            check_port: 80,
            default_port: 80,
            use_instance_port: true,
            metadata: Metadata::default(),
        }
    }
}

/// How persistent instances of a cluster are checked.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(tag = "type", rename_all = "UPPERCASE", rename_all_fields = "camelCase")]
#[allow(missing_docs, reason = "the fields are the official JSON keys")]
pub enum HealthChecker {
    /// Connects.
    Tcp,
    /// Sends a GET request. Status 200 means healthy.
    Http { path: String, headers: String, expected_response_code: i32 },
    /// Runs a query.
    Mysql { user: Option<String>, pwd: Option<String>, cmd: Option<String> },
    /// Never checks. Health is set by hand.
    None,
}

/// Which instances a consumer sees.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(tag = "type", rename_all = "lowercase")]
pub enum Selector {
    /// All instances.
    None,
    /// Instances whose CMDB labels equal those of the consumer; all instances without a CMDB.
    Label {
        /// The expression in the request.
        expression: String,
        /// The labels in the expression, in order.
        labels: Vec<String>,
    },
}
