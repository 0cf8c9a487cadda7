//! Decides when each cluster is checked, and acts on the results (the official `HealthCheckTask` and
//! `HealthCheckReactor`; compat/spec/health-and-push.md §4).
//!
//! Every node keeps all clusters of services with persistent instances in its heap, but only the owner of a service
//! checks them. As in official nodes, the next check is scheduled before the results of the current one arrive.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap, HashSet, VecDeque};
use std::sync::Arc;

use tandem_common::clock::now_ms;
use tandem_common::telemetry::metrics;
use tokio::sync::Semaphore;
use tokio::task::{JoinError, JoinSet};
use tokio::time::{Instant, sleep_until};

use super::check_rt::CheckRt;
use super::probe::{self, Feedback, Finished, Kept, Kind, Target};
use super::status::{HealthCheckStatus, Verdict};
use crate::changes::Change;
use crate::expiry::Responsible;
use crate::model::{Cluster, HealthChecker, InstanceKey, ServiceId};
use crate::registry::Registry;
use crate::switches::{SwitchDomain, Switches};

/// Maximum number of running checks. Further checks wait, and an instance with a waiting check gets no second one.
const CHECKS_MAX: u64 = 512;
/// Maximum number of connections kept open between checks.
const KEPT_MAX: u64 = 4_096;

/// Checks as in a cluster of Nacos 2.x: the owner of an address checks it, and the Raft log has the result.
pub trait ByAddress: Send + Sync {
    /// Whether this node owns the address of an instance.
    fn is_owner(&self, key: &InstanceKey) -> bool;

    /// Has a changed health stored and shown, without waiting for that.
    fn found(self: Arc<Self>, id: ServiceId, key: InstanceKey, healthy: bool);
}

/// Checks persistent instances.
pub struct HealthCheck {
    by_address: Option<Arc<dyn ByAddress>>,
    registry: Arc<Registry>,
    responsible: Responsible,
    switches: Arc<Switches>,
}

impl std::fmt::Debug for HealthCheck {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("HealthCheck").finish_non_exhaustive()
    }
}

/// A cluster of a service.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
struct ClusterId {
    service: ServiceId,
    cluster: Arc<str>,
}

/// The state of a cluster between two checks.
#[derive(Debug)]
struct Watched {
    rt: CheckRt,
    /// When the cluster was last checked.
    scheduled: Instant,
    /// When the cluster is checked next. An entry of the heap with another time belongs to an earlier cluster of that
    /// name.
    next: Instant,
    /// The checker of the cluster. Kept connections cannot be used after it changed.
    checker: Arc<HealthChecker>,
    instances: HashMap<InstanceKey, Checked>,
}

/// The state of an instance between two checks.
#[derive(Debug)]
struct Checked {
    /// Number of the check that is waiting or under way.
    pending: Option<u64>,
    status: HealthCheckStatus,
    kept: Option<Kept>,
}

/// A check that waits until another one ends.
#[derive(Debug, Clone)]
struct PendingCheck {
    number: u64,
    cluster: ClusterId,
    key: InstanceKey,
    kind: Kind,
    target: Target,
}

impl PendingCheck {
    /// Whether the settings of a cluster still ask for this check.
    fn is_asked_for(&self, cluster: &Cluster) -> bool {
        cluster.health_checker == *self.target.checker
            && checked_port(cluster, self.kind, &self.key) == self.target.port
    }
}

fn checked_port(cluster: &Cluster, kind: Kind, key: &InstanceKey) -> i32 {
    if cluster.use_instance_port || kind == Kind::Mysql { key.port } else { cluster.check_port }
}

/// The state of [`HealthCheck::run`].
struct State {
    watched: HashMap<ClusterId, Watched>,
    /// The clusters of `watched` by service.
    clusters: HashMap<ServiceId, HashSet<Arc<str>>>,
    due: BinaryHeap<Reverse<(Instant, ClusterId)>>,
    waiting: VecDeque<PendingCheck>,
    running: JoinSet<(PendingCheck, Finished)>,
    last_number: u64,
    checks_max: usize,
    places: Arc<Semaphore>,
}

impl State {
    fn new() -> Self {
        // At most three eighths of the files that the process may open, because clients come first.
        let descriptors = rustix::process::getrlimit(rustix::process::Resource::Nofile).current.unwrap_or(u64::MAX);
        let bounded = |most: u64, share: u64| usize::try_from((descriptors / share).clamp(1, most)).unwrap_or(1);
        State {
            watched: HashMap::new(),
            clusters: HashMap::new(),
            due: BinaryHeap::new(),
            waiting: VecDeque::new(),
            running: JoinSet::new(),
            last_number: 0,
            checks_max: bounded(CHECKS_MAX, 8),
            places: Arc::new(Semaphore::new(bounded(KEPT_MAX, 4))),
        }
    }

    fn forget_service(&mut self, id: &ServiceId) {
        for cluster in self.clusters.remove(id).unwrap_or_default() {
            self.watched.remove(&ClusterId { service: id.clone(), cluster });
        }
    }

    fn forget_cluster(&mut self, id: &ClusterId) {
        self.watched.remove(id);
        if let Some(clusters) = self.clusters.get_mut(&id.service) {
            clusters.remove(&id.cluster);
            if clusters.is_empty() {
                self.clusters.remove(&id.service);
            }
        }
    }

    fn checked(&mut self, check: &PendingCheck) -> Option<&mut Checked> {
        let checked = self.watched.get_mut(&check.cluster)?.instances.get_mut(&check.key)?;
        (checked.pending == Some(check.number)).then_some(checked)
    }

    /// Starts waiting checks as long as fewer than the maximum are running.
    fn start_waiting(&mut self) {
        while self.running.len() < self.checks_max {
            let Some(check) = self.waiting.pop_front() else { return };
            // The instance was removed meanwhile.
            let Some(checked) = self.checked(&check) else { continue };
            let kept = checked.kept.take();
            metrics::monitor(check.kind.monitor()).increment(1.0);
            let (target, places) = (check.target.clone(), Arc::clone(&self.places));
            self.running.spawn(async move { (check, probe::run(target, kept, places).await) });
        }
    }
}

impl HealthCheck {
    /// The switches are read before every check and after it.
    pub fn new(registry: Arc<Registry>, responsible: Responsible, switches: Arc<Switches>) -> Self {
        HealthCheck { by_address: None, registry, responsible, switches }
    }

    /// The same, where members share the work by addresses and not by services.
    #[must_use]
    pub fn by_address(self, by_address: Arc<dyn ByAddress>) -> Self {
        HealthCheck { by_address: Some(by_address), responsible: Box::new(|_| true), ..self }
    }

    /// Runs until dropped. Checks in progress end with it.
    pub async fn run(self) {
        let mut changes = self.registry.subscribe_to(|_, change| change.persistent || change.removed);
        let mut state = State::new();
        for service in self.registry.services() {
            self.watch(&mut state, service.id());
        }
        loop {
            state.start_waiting();
            let next = state.due.peek().map(|Reverse((instant, _))| *instant);
            tokio::select! {
                changed = changes.next() => {
                    for (id, change) in changed {
                        if change.removed {
                            state.forget_service(&id);
                        }
                        if change.persistent {
                            self.watch(&mut state, &id);
                        }
                    }
                }
                Some(finished) = state.running.join_next() => {
                    self.finished(&mut state, finished);
                    while let Some(finished) = state.running.try_join_next() {
                        self.finished(&mut state, finished);
                    }
                }
                () = until(next) => self.look_at_due(&mut state),
            }
        }
    }

    /// Schedules every cluster that has persistent instances.
    fn watch(&self, state: &mut State, id: &ServiceId) {
        let Some(service) = self.registry.get(id) else { return };
        let service = service.read();
        let known = state.clusters.get(id);
        let is_new = |name: &&str| !known.is_some_and(|known| known.contains(*name));
        if !service.clusters.keys().any(|name| is_new(&name.as_str())) {
            return;
        }
        // Clusters without persistent instances are not scheduled: a caller can create any number of them.
        let used: HashSet<&str> = service.persistent.values().map(|one| one.cluster_name.as_str()).collect();
        let new: Vec<Arc<str>> = used.into_iter().filter(is_new).map(Arc::from).collect();
        for cluster in new {
            let now = Instant::now();
            let rt = CheckRt::first(&self.switches.get().tcp_health_params);
            let next = now + rt.interval();
            let checker = Arc::new(HealthChecker::Tcp);
            let watched = Watched { rt, scheduled: now, next, checker, instances: HashMap::new() };
            let cluster_id = ClusterId { service: id.clone(), cluster: Arc::clone(&cluster) };
            state.clusters.entry(id.clone()).or_default().insert(cluster);
            state.due.push(Reverse((next, cluster_id.clone())));
            state.watched.insert(cluster_id, watched);
        }
    }

    fn look_at_due(&self, state: &mut State) {
        let now = Instant::now();
        let switches = self.switches.get();
        while state.due.peek().is_some_and(|Reverse((instant, _))| *instant <= now) {
            let Some(Reverse((instant, id))) = state.due.pop() else { break };
            if state.watched.get(&id).is_none_or(|watched| watched.next != instant) {
                continue;
            }
            if !self.look_at(state, &id, &switches) {
                state.forget_cluster(&id);
                continue;
            }
            if let Some(watched) = state.watched.get_mut(&id) {
                watched.scheduled = Instant::now();
                watched.next = watched.scheduled + watched.rt.interval();
                state.due.push(Reverse((watched.next, id)));
            }
        }
    }

    /// Queues the checks of a cluster. Returns false if the cluster no longer exists.
    fn look_at(&self, state: &mut State, id: &ClusterId, switches: &SwitchDomain) -> bool {
        let State { watched, waiting, last_number, .. } = state;
        let Some(watched) = watched.get_mut(id) else { return false };
        let Some(service) = self.registry.get(&id.service) else { return false };
        let service = service.read();
        let Some(cluster) = service.clusters.get(id.cluster.as_ref()) else { return false };
        watched.instances.retain(|key, _| service.persistent.contains_key(key));
        if *watched.checker != cluster.health_checker {
            watched.checker = Arc::new(cluster.health_checker.clone());
            watched.instances.values_mut().for_each(|checked| checked.kept = None);
        }
        let Some(kind) = Kind::of(&cluster.health_checker) else { return true };
        if !self.checks(&id.service, kind, switches) {
            return true;
        }
        for instance in service.persistent.values() {
            let is_of_other = || self.by_address.as_ref().is_some_and(|it| !it.is_owner(&instance.key()));
            if instance.cluster_name != *id.cluster || instance.marked || is_of_other() {
                continue;
            }
            let key = instance.key();
            let checked = watched.instances.entry(key.clone()).or_insert_with(|| Checked {
                pending: None,
                status: HealthCheckStatus::default(),
                kept: None,
            });
            if checked.pending.is_some() {
                watched.rt.feed(watched.rt.millis() * 2, kind.params(switches));
                continue;
            }
            *last_number += 1;
            checked.pending = Some(*last_number);
            waiting.push_back(PendingCheck {
                number: *last_number,
                cluster: id.clone(),
                key: key.clone(),
                kind,
                target: Target {
                    address: Arc::from(instance.ip.as_str()),
                    port: checked_port(cluster, kind, &key),
                    checker: Arc::clone(&watched.checker),
                },
            });
        }
        true
    }

    /// Whether this node checks a service now. The white list exempts a service from the switch, but the HTTP check
    /// looks at the switch again without the list.
    fn checks(&self, service: &ServiceId, kind: Kind, switches: &SwitchDomain) -> bool {
        self.judges(service, switches) && (kind != Kind::Http || switches.health_check_enabled)
    }

    /// Whether this node may change the health of the instances now.
    fn judges(&self, service: &ServiceId, switches: &SwitchDomain) -> bool {
        let listed = || switches.health_check_white_list.iter().any(|name| **name == *service.name);
        (switches.health_check_enabled || listed()) && (self.responsible)(&service.name)
    }

    fn finished(&self, state: &mut State, finished: Result<(PendingCheck, Finished), JoinError>) {
        // Checks do not panic, and are not cancelled while the set exists.
        let Ok((check, finished)) = finished else { return };
        let Some(checked) = state.checked(&check) else { return };
        checked.pending = None;
        let Some(service) = self.registry.get(&check.cluster.service) else { return };
        if !service.read().clusters.get(check.cluster.cluster.as_ref()).is_some_and(|it| check.is_asked_for(it)) {
            return;
        }
        let Some(healthy) = service.read().persistent.get(&check.key).map(|instance| instance.healthy) else { return };
        let switches = self.switches.get();
        let acting = self.judges(&check.cluster.service, &switches);
        let outcome = finished.outcome;
        let new_health = checked.status.count(outcome.verdict, healthy, switches.check_times, acting);
        if let Some(watched) = state.watched.get_mut(&check.cluster) {
            let params = check.kind.params(&switches);
            let rt = match outcome.feedback {
                Feedback::SinceScheduled => millis(watched.scheduled.elapsed()),
                Feedback::Measured => millis(finished.took),
                Feedback::Twice => watched.rt.millis() * 2,
                Feedback::Longest => i64::from(params.max),
                Feedback::LongestOfHttp => i64::from(switches.http_health_params.max),
            };
            watched.rt.feed(rt, params);
            // The checker may have been replaced while this check ran.
            if let Some(checked) = watched.instances.get_mut(&check.key)
                && Arc::ptr_eq(&watched.checker, &check.target.checker)
            {
                checked.kept = finished.kept;
            }
        }
        let Some(healthy) = new_health else { return };
        if let Some(by_address) = self.by_address.clone() {
            return by_address.found(check.cluster.service, check.key, healthy);
        }
        let is_changed = self.registry.update(&service, |state| {
            if state.persistent.get(&check.key).is_none_or(|one| one.healthy == healthy) {
                return (false, Change::default());
            }
            service.keep_checksum(state);
            state.persistent.change(&check.key, |instance| instance.healthy = healthy);
            state.last_modified = now_ms();
            (true, Change { health: true, ..Change::default() })
        });
        if is_changed {
            let InstanceKey { ip, port, cluster } = &check.key;
            let verdict = if outcome.verdict == Verdict::FailNow { "at once" } else { "by count" };
            tracing::info!(service = %service.id().name, %cluster, %ip, port, kind = ?check.kind,
                healthy, verdict, "a health check changed the health of an instance");
        }
    }
}

fn millis(duration: std::time::Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

async fn until(instant: Option<Instant>) {
    match instant {
        Some(instant) => sleep_until(instant).await,
        None => std::future::pending().await,
    }
}
