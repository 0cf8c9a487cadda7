//! Expiry of ephemeral instances (compat/spec/health-and-push.md §2, the official `ClientBeatCheckTask`).
//!
//! | without a beat for | the instance | its metadata can set another time |
//! |---|---|---|
//! | 15 s | becomes unhealthy | `preserved.heart.beat.timeout` |
//! | 30 s | is removed | `preserved.ip.delete.timeout` |
//!
//! Each service is checked once per [`PERIOD`], counted from its creation on this node, as in official nodes. One task
//! keeps all services in a heap. It leaves out checks that cannot find anything: a check sees when the first instance can
//! be overdue, and any change of the service brings the next check forward.
//!
//! Only services that this node owns are checked, and only by beats that it received itself: a replicated `lastBeat` is as
//! old as the last change of the list. After a takeover, instances therefore get the full time again, unless the former
//! owner sent its last beats ([`beat_grace`]). Official nodes use the replicated beat and remove live instances
//! (compat/spec/distro.md §9.2).
//!
//! An instance that was already unhealthy at a takeover keeps its timer: Tandem nodes tell each other of changes of
//! health at once.
//!
//! A process that was suspended (a frozen virtual machine, a sleeping computer) received no beats meanwhile, so all
//! timers start again when it continues.
//!
//! # Layout
//! - [`beat_grace`]: since when missing beats count, across changes of owner
//! - [`empty_services`]: removes services without instances

pub mod beat_grace;
pub mod empty_services;

use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use tandem_common::clock::{jumped_at, now_ms};
use tandem_common::flaw::{Flaw, is_broken};
use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep_until};

use self::beat_grace::BeatGrace;
use super::changes::Change;
use super::model::{
    HEART_BEAT_INTERVAL, HEART_BEAT_TIMEOUT, IP_DELETE_TIMEOUT, Instance, InstanceKey, Service, ServiceId,
};
use super::registry::Registry;
use super::switches::Switches;

/// Time between two checks of a service.
pub const PERIOD: Duration = Duration::from_secs(5);
/// A period that ends later than this means that the process was suspended.
const STOPPED: Duration = PERIOD;
/// Instances of a service that are logged one by one when their beats stop at the same time.
const LOGGED_MAX: usize = 100;
/// The longest time between two checks of a service, in periods.
const PERIODS_MAX: u32 = 720;
/// The same for a service that remembers removals, which it forgets at a check.
const PERIODS_MAX_TO_FORGET: u32 = 6;
/// Services that are due within this time are checked together, so that a node with thousands of them can sleep.
const GRAIN: Duration = Duration::from_millis(250);
/// Time between two reads of the changes. A changed instance is not judged for seconds.
const CHANGES_REST: Duration = Duration::from_millis(100);
/// Time between two beats of a client, ms, unless the metadata of the instance says otherwise.
const HEART_BEAT_INTERVAL_DEFAULT_MS: i64 = 5_000;
/// Without a beat for this long an instance is unhealthy, ms, unless its metadata says otherwise.
const HEART_BEAT_TIMEOUT_DEFAULT_MS: i64 = 15_000;
/// Without a beat for this long an instance is removed, ms, unless its metadata says otherwise.
const IP_DELETE_TIMEOUT_DEFAULT_MS: i64 = 30_000;

/// Whether this node owns a grouped service name.
pub type Responsible = Box<dyn Fn(&str) -> bool + Send + Sync>;

/// Whether every other member reports changes of health at once.
pub type HealthIsReplicated = Box<dyn Fn() -> bool + Send + Sync>;

/// Marks and removes instances without beats.
pub struct Expiry {
    registry: Arc<Registry>,
    responsible: Responsible,
    health_is_replicated: HealthIsReplicated,
    /// Nothing becomes unhealthy or is removed while the switch `healthCheckEnabled` is off.
    switches: Arc<Switches>,
    /// The setting `nacos.naming.expireInstance`. If it is off, instances become unhealthy but are not removed.
    remove: bool,
    is_outvoted: Box<dyn Fn() -> bool + Send + Sync>,
}

impl std::fmt::Debug for Expiry {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Expiry").field("remove", &self.remove).finish_non_exhaustive()
    }
}

/// The state of a service between two checks.
#[derive(Debug)]
struct Watched {
    responsible: bool,
    /// Instances that this node itself has marked unhealthy since it took over.
    found_unhealthy: HashSet<InstanceKey>,
    /// Time of the next check. An entry of the heap with another time belongs to an earlier service of that name.
    next: Instant,
}

impl Watched {
    /// Makes the next check one at the next regular time.
    fn bring_forward(&mut self, id: &ServiceId, due: &mut BinaryHeap<Reverse<(Instant, ServiceId)>>) {
        let wait = self.next.saturating_duration_since(Instant::now());
        let skipped = u32::try_from(wait.as_millis() / PERIOD.as_millis()).unwrap_or(0);
        if skipped > 0 {
            self.next -= PERIOD * skipped;
            due.push(Reverse((self.next, id.clone())));
        }
    }
}

impl Expiry {
    /// The switches are read at every check. `remove` is the setting `nacos.naming.expireInstance`.
    pub fn new(
        registry: Arc<Registry>,
        responsible: Responsible,
        health_is_replicated: HealthIsReplicated,
        switches: Arc<Switches>,
        remove: bool,
    ) -> Self {
        Expiry { registry, responsible, health_is_replicated, switches, remove, is_outvoted: Box::new(|| false) }
    }

    /// While the node lacks a majority, instances expire only here. Their beats may go to the others, who must keep them.
    #[must_use]
    pub fn local_while(self, is_outvoted: impl Fn() -> bool + Send + Sync + 'static) -> Self {
        Expiry { is_outvoted: Box::new(is_outvoted), ..self }
    }

    /// Runs until dropped. `moved` changes whenever services may have a new owner.
    pub async fn run<T>(self, mut moved: watch::Receiver<T>) {
        let mut changes = self.registry.subscribe().with_rest(CHANGES_REST);
        let mut watched: HashMap<ServiceId, Watched> = HashMap::new();
        let mut due: BinaryHeap<Reverse<(Instant, ServiceId)>> = BinaryHeap::new();
        for service in self.registry.services() {
            // These services were loaded from a peer before this task began.
            self.watch(&mut watched, &mut due, service.id());
        }
        let mut periods = interval(PERIOD);
        periods.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut switches = self.switches.get();
        loop {
            let next = due.peek().map(|Reverse((instant, _))| *instant + GRAIN);
            tokio::select! {
                // The branches are polled in this order, so that no instance is judged by the time of a suspension, and a
                // stream of changes cannot delay checks.
                biased;
                end = periods.tick() => {
                    if end.elapsed() > STOPPED {
                        watched.keys().for_each(|id| self.take_over(id));
                    }
                    // Some switches change what a check does.
                    let known = std::mem::replace(&mut switches, self.switches.get());
                    if !Arc::ptr_eq(&known, &switches) {
                        self.look_at_all_soon(&mut watched, &mut due);
                    }
                }
                () = until(next) => self.look_at_due(&mut watched, &mut due),
                changed = changes.next() => {
                    for (id, change) in changed {
                        if change.removed && self.registry.get(&id).is_none() {
                            watched.remove(&id);
                        } else {
                            // Also for a service that is new on this node: a list of a peer with older copies of the
                            // beats may follow.
                            self.watch(&mut watched, &mut due, &id);
                        }
                    }
                }
                result = moved.changed() => {
                    if result.is_err() {
                        std::future::pending::<()>().await;
                    }
                    self.look_at_all_soon(&mut watched, &mut due);
                }
            }
        }
    }

    fn watch(
        &self,
        watched: &mut HashMap<ServiceId, Watched>,
        due: &mut BinaryHeap<Reverse<(Instant, ServiceId)>>,
        id: &ServiceId,
    ) {
        if let Some(known) = watched.get_mut(id) {
            known.bring_forward(id, due);
            return;
        }
        let next = Instant::now() + PERIOD;
        let responsible = (self.responsible)(&id.name);
        watched.insert(id.clone(), Watched { responsible, found_unhealthy: HashSet::new(), next });
        due.push(Reverse((next, id.clone())));
        self.take_over(id);
    }

    /// Makes the next check of every service one at the next regular time, by its present owner.
    fn look_at_all_soon(
        &self,
        watched: &mut HashMap<ServiceId, Watched>,
        due: &mut BinaryHeap<Reverse<(Instant, ServiceId)>>,
    ) {
        for (id, one) in watched {
            self.follow_responsibility(id, one);
            one.bring_forward(id, due);
        }
    }

    fn follow_responsibility(&self, id: &ServiceId, one: &mut Watched) {
        let responsible = (self.responsible)(&id.name);
        if responsible && !one.responsible {
            one.found_unhealthy.clear();
            self.take_over(id);
        }
        one.responsible = responsible;
    }

    fn take_over(&self, id: &ServiceId) {
        if let Some(service) = self.registry.get(id) {
            self.registry.update(&service, |state| (state.beat_grace.taken_over(now_ms()), Change::default()));
        }
    }

    fn look_at_due(
        &self,
        watched: &mut HashMap<ServiceId, Watched>,
        due: &mut BinaryHeap<Reverse<(Instant, ServiceId)>>,
    ) {
        let now = Instant::now();
        while due.peek().is_some_and(|Reverse((instant, _))| *instant <= now) {
            let Some(Reverse((instant, id))) = due.pop() else { break };
            let Some(one) = watched.get_mut(&id).filter(|one| one.next == instant) else { continue };
            let Some(service) = self.registry.get(&id) else {
                watched.remove(&id);
                continue;
            };
            let mut periods_max = PERIODS_MAX;
            if !service.read().removals.is_empty() {
                periods_max = PERIODS_MAX_TO_FORGET;
                self.registry.update(&service, |state| (state.removals.forget_old(now_ms()), Change::default()));
            }
            self.follow_responsibility(&id, one);
            let mut periods = 1;
            if !one.responsible && !is_broken(Flaw::JudgesOthers) {
                periods = PERIODS_MAX;
            } else if self.switches.get().health_check_enabled {
                periods = self.look_at(&service, &mut one.found_unhealthy, now_ms());
            }
            one.next = now + PERIOD * periods.min(periods_max);
            due.push(Reverse((one.next, id)));
        }
    }

    /// Marks and removes the instances whose beats are overdue at `now`, ms since the epoch. Returns after how many
    /// periods the next instance can be overdue.
    fn look_at(&self, service: &Service, found_unhealthy: &mut HashSet<InstanceKey>, now: i64) -> u32 {
        let health_is_replicated = (self.health_is_replicated)();
        let since = |grace: &BeatGrace, instance: &Instance, found: &HashSet<InstanceKey>| {
            if is_broken(Flaw::JudgesCopies) {
                0
            } else if health_is_replicated
                && !instance.healthy
                && !instance.stays_unhealthy()
                && !found.contains(&instance.key())
            {
                grace.since_if_silent(heart_beat_timeout(instance), now)
            } else {
                grace.since(now)
            }
        };
        let (first, is_settled) = {
            let state = service.read();
            let deadline = |one| {
                let deadlines = self.deadlines(one, since(&state.beat_grace, one, found_unhealthy));
                deadlines.unhealthy.min(deadlines.gone)
            };
            (state.ephemeral.values().map(deadline).min().unwrap_or(i64::MAX), state.beat_grace.is_settled(now))
        };
        if now <= first {
            let wait = Duration::from_millis(first.abs_diff(now));
            let periods = u32::try_from(wait.as_millis() / PERIOD.as_millis()).unwrap_or(u32::MAX);
            return if is_settled { periods.saturating_add(1) } else { 1 };
        }
        let (mut silent, is_local) = (0, (self.is_outvoted)());
        self.registry.update(service, |state| {
            service.keep_checksum(state);
            let mut change = Change::default();
            let (grace, removals) = (&state.beat_grace, &mut state.removals);
            let mut gone = HashSet::new();
            state.ephemeral.change_all(|instance| {
                let since = since(grace, instance, found_unhealthy);
                let verdict = self.verdict(instance, since, now);
                if verdict == Verdict::Alive {
                    return;
                }
                silent += 1;
                let log = |what: &str, instance: &Instance| {
                    if silent <= LOGGED_MAX {
                        tracing::info!(service = %service.id().name, ip = %instance.ip, port = instance.port,
                            last_beat_ms = now - instance.last_beat, "{what}: no beat");
                    }
                };
                if instance.healthy {
                    log("disabled", instance);
                    instance.healthy = false;
                    found_unhealthy.insert(instance.key());
                    change.health = true;
                }
                if verdict == Verdict::Gone {
                    log("removed", instance);
                    change.ephemeral_local = true;
                    // A node that received a later beat keeps the instance.
                    if !is_local {
                        removals.record(instance.key(), instance.last_beat.max(since), now);
                    }
                    gone.insert(instance.key());
                }
            });
            state.ephemeral.remove_all(&gone);
            found_unhealthy.retain(|key| state.ephemeral.get(key).is_some_and(|one| !one.healthy));
            state.last_modified = now;
            ((), change)
        });
        if silent > LOGGED_MAX {
            tracing::info!(service = %service.id().name, instances = silent - LOGGED_MAX, "others: no beat");
        }
        1
    }

    /// Until when an instance may stay as it is without a further beat.
    fn deadlines(&self, instance: &Instance, since: i64) -> Deadlines {
        let heard = instance.last_beat.max(since).max(jumped_at());
        let after = |timeout: i64, applies: bool| if applies { heard.saturating_add(timeout) } else { i64::MAX };
        Deadlines {
            unhealthy: after(heart_beat_timeout(instance), instance.healthy && !instance.marked),
            gone: after(ip_delete_timeout(instance), self.remove && !instance.marked),
        }
    }

    fn verdict(&self, instance: &Instance, since: i64, now: i64) -> Verdict {
        let deadlines = self.deadlines(instance, since);
        if now > deadlines.gone {
            Verdict::Gone
        } else if now > deadlines.unhealthy {
            Verdict::Unhealthy
        } else {
            Verdict::Alive
        }
    }
}

/// Times in ms since the epoch, after which an instance is marked as unhealthy or removed. `i64::MAX` means never.
struct Deadlines {
    unhealthy: i64,
    gone: i64,
}

/// The result of a check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Verdict {
    /// The instance is alive.
    Alive,
    /// The instance must be marked as unhealthy.
    Unhealthy,
    /// The instance must be removed.
    Gone,
}

/// Time between two beats of the client, ms.
pub fn heart_beat_interval(instance: &Instance) -> i64 {
    instance.meta_millis(HEART_BEAT_INTERVAL, HEART_BEAT_INTERVAL_DEFAULT_MS)
}

/// Time without a beat after which the instance is unhealthy, ms.
pub fn heart_beat_timeout(instance: &Instance) -> i64 {
    instance.meta_millis(HEART_BEAT_TIMEOUT, HEART_BEAT_TIMEOUT_DEFAULT_MS)
}

/// Time without a beat after which the instance is removed, ms.
pub fn ip_delete_timeout(instance: &Instance) -> i64 {
    instance.meta_millis(IP_DELETE_TIMEOUT, IP_DELETE_TIMEOUT_DEFAULT_MS)
}

async fn until(instant: Option<Instant>) {
    match instant {
        Some(instant) => sleep_until(instant).await,
        None => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests;
