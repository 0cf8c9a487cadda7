//! Stands in for connected clients while an official 1.4 node is a member. This node registers their
//! instances with the owner and sends their heartbeats, so that every member treats them as any other ephemeral instance.
//!
//! | event | write to the owner of the service |
//! |---|---|
//! | a client registers an instance | registration |
//! | every 5 s, or sooner if the instance has shorter times | heartbeat, or a registration if the record needs one |
//! | somebody else removes the instance | the same, at once |
//! | a client leaves | removal of its registrations |
//! | a client deregisters the instance | the same, and again every second while the owner fails |
//!
//! A client that reconnects can be known twice for a while, here or at two nodes. [`tandem_naming::write::registrations`]
//! says how the owner keeps the connections of one address apart.

use std::collections::HashSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt as _, stream};
use indexmap::IndexMap;
use parking_lot::Mutex;
use smol_str::SmolStr;
use tandem_common::{clock, tasks};
use tandem_naming::clients::Registrations;
use tandem_naming::expiry::{heart_beat_interval, heart_beat_timeout, ip_delete_timeout};
use tandem_naming::model::{Instance, InstanceKey, ServiceId};
use tokio::sync::Semaphore;
use tokio::task::coop::consume_budget;
use tokio::time::Instant;
use tracing::debug;

use crate::NamingService;

/// Addresses of a client that are registered or deregistered at a time.
const CONCURRENT_WRITES: usize = 16;
/// Time between two looks for instances that are due.
const TICK: Duration = Duration::from_secs(1);
/// Shortest time between two looks for removed instances. Every registration would wake that task otherwise.
const CHANGES_REST: Duration = Duration::from_millis(20);
/// Shortest time between two beats, also when metadata asks for less, and between attempts at an owner that fails.
const PERIOD_MIN: Duration = Duration::from_secs(1);
/// Usual time between two beats.
const PERIOD_MAX: Duration = Duration::from_secs(5);
/// How long a deregistration is repeated, and how many at a time. Further instances expire.
const RETRIED_FOR: Duration = Duration::from_secs(30);
const RETRIES_MAX: usize = 10_000;

/// The instances that this node stands in for.
pub(super) struct HeartbeatProxy {
    naming: Arc<NamingService>,
    held: Mutex<IndexMap<ServiceId, IndexMap<InstanceKey, ProxiedAddress>>>,
    retries: Arc<Semaphore>,
}

/// Registrations with their services.
pub(super) type ServiceRegistrations = Vec<(ServiceId, Registrations)>;

/// An address that clients hold.
#[derive(Debug)]
struct ProxiedAddress {
    /// One entry for each connection, the latest last.
    holders: Vec<Registrations>,
    next_beat: Instant,
    /// Whether this node had the instance in its registry at the last look.
    is_listed: bool,
}

impl fmt::Debug for HeartbeatProxy {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("StandIn").field("held", &self.held).finish_non_exhaustive()
    }
}

impl HeartbeatProxy {
    pub(super) fn new(naming: Arc<NamingService>) -> Arc<Self> {
        let retries = Arc::new(Semaphore::new(RETRIES_MAX));
        Arc::new(HeartbeatProxy { naming, held: Mutex::default(), retries })
    }

    /// Sends beats, for ever.
    pub(super) async fn run(self: Arc<Self>) {
        let instances = Arc::downgrade(&self);
        let mut changes = self
            .naming
            .parts
            .registry
            .subscribe_to(move |id, _| instances.upgrade().is_some_and(|instances| instances.has_service(id)))
            .with_rest(CHANGES_REST);
        loop {
            let due: Vec<_> = tokio::select! {
                biased;
                () = clock::next_tick(TICK) => self.due(),
                changed = changes.next() => changed.iter().flat_map(|(id, _)| self.removed(id)).collect(),
            };
            for (id, given) in due {
                let naming = &self.naming;
                let is_settled = naming.is_settled(&id, &given);
                if is_settled && naming.try_beat_locally(&id, given[0].key()) {
                    continue;
                }
                let instances = Arc::clone(&self);
                tasks::spawn(async move {
                    if is_settled { instances.beat(&id, &given).await } else { instances.repeat(&id, &given).await }
                });
            }
        }
    }

    /// Whether a connection holds an instance of this service.
    fn has_service(&self, id: &ServiceId) -> bool {
        self.held.lock().contains_key(id)
    }

    /// Notes what a connection holds in a service in place of `former`. Returns what it has given up. If the caller never
    /// gets to [`Self::send`], those instances expire.
    pub(super) fn replace(
        &self,
        id: &ServiceId,
        former: &[Registrations],
        held: &[Registrations],
    ) -> ServiceRegistrations {
        held.iter().for_each(|given| self.hold(id, given));
        let kept: HashSet<_> = held.iter().map(|given| given[0].key()).collect();
        let gone = former.iter().filter(|given| !kept.contains(&given[0].key()));
        gone.filter_map(|given| Some((id.clone(), self.release_address(given[0].connection()?, id, &given[0].key())?)))
            .collect()
    }

    /// Takes registrations and then removals to their owners. A failed removal is repeated only if the client `is_asking`
    /// for it. A client that lost its connection registers at another node, and a late removal would take its instance
    /// away there.
    pub(super) async fn send(
        self: &Arc<Self>,
        held: ServiceRegistrations,
        gone: ServiceRegistrations,
        is_asking: bool,
    ) {
        let register = |(id, given): (ServiceId, Registrations)| async move {
            consume_budget().await;
            self.register_after_others(&id, &given).await;
        };
        stream::iter(held).for_each_concurrent(CONCURRENT_WRITES, register).await;
        let withdraw = |(id, given): (ServiceId, Registrations)| async move {
            consume_budget().await;
            if !self.withdraw(&id, &given, is_asking).await && is_asking {
                self.withdraw_later(id, given);
            }
        };
        stream::iter(gone).for_each_concurrent(CONCURRENT_WRITES, withdraw).await;
    }

    /// Removes the records that a stand-in has left at these addresses. Its node may have stopped, and the record would
    /// then outlive a deregistration of the client.
    pub(super) fn clear(self: &Arc<Self>, id: &ServiceId, keys: impl Iterator<Item = InstanceKey>) {
        let Some(service) = self.naming.parts.registry.get(id) else { return };
        let state = service.read();
        if !state.ephemeral.is_empty() {
            let left = keys.filter_map(|key| state.ephemeral.get(&key)).filter(|record| record.connection().is_some());
            left.for_each(|record| self.withdraw_later(id.clone(), Arc::new([record.clone()])));
        }
    }

    fn hold(&self, id: &ServiceId, given: &Registrations) {
        let mut held = self.held.lock();
        let known = held.entry(id.clone()).or_default().entry(given[0].key()).or_insert_with(|| ProxiedAddress {
            holders: Vec::with_capacity(1),
            next_beat: Instant::now(),
            // The record of an earlier connection may be there, and then a registration changes nothing.
            is_listed: self.is_listed(id, &given[0].key()),
        });
        known.next_beat = Instant::now() + period(&given[0]);
        known.holders.retain(|other| other[0].connection() != given[0].connection());
        known.holders.push(Arc::clone(given));
    }

    /// Registers what a connection has just asked for. The owner may know another connection at the address only by the
    /// former registration of this one, which had the same data, so the others go first.
    async fn register_after_others(&self, id: &ServiceId, given: &[Instance]) {
        for other in self.holders(id, &given[0].key()) {
            if other[0].connection() != given[0].connection() {
                self.register(id, &other).await;
            }
        }
        self.register(id, given).await;
    }

    /// Registers what is held. If the owner does not answer, beats try again.
    async fn register(&self, id: &ServiceId, given: &[Instance]) {
        if let Err(error) = self.naming.register_all(id, given).await {
            debug!(service = %id.name, %error, "an instance cannot be registered yet");
            self.beat_soon(id, &given[0].key());
        } else if self.present(id, given).is_none() {
            // Its client left meanwhile.
            self.remove(id, given, false).await;
        } else if self.is_listed(id, &given[0].key()) {
            // It may be removed before the next look.
            self.change(id, &given[0].key(), |held| held.is_listed = true);
        }
    }

    fn is_listed(&self, id: &ServiceId, key: &InstanceKey) -> bool {
        self.naming.parts.registry.get(id).is_some_and(|service| service.read().ephemeral.contains_key(key))
    }

    /// Registers what the connection of `given` holds by now.
    async fn repeat(&self, id: &ServiceId, given: &[Instance]) {
        if let Some(present) = self.present(id, given) {
            self.register(id, &present).await;
        }
    }

    /// Removes registrations that were given up, unless their connection holds the address again. Returns false if the
    /// owner failed.
    async fn withdraw(&self, id: &ServiceId, given: &[Instance], is_asking: bool) -> bool {
        if self.present(id, given).is_some() {
            return true;
        }
        // The other connections go first, so that the address is never missing.
        let (key, follows_2x_rules) = (given[0].key(), || self.naming.follows_2x_rules());
        let others = self.holders(id, &key);
        for other in &others {
            self.register(id, other).await;
        }
        if !others.is_empty() {
            return !follows_2x_rules() || self.remove(id, given, false).await;
        }
        let is_done = self.remove(id, given, is_asking).await;
        // A connection may have registered the address meanwhile.
        for other in self.holders(id, &key) {
            self.register(id, &other).await;
        }
        is_done
    }

    /// Withdraws in the background, and repeats that until the instance would have expired anyway.
    fn withdraw_later(self: &Arc<Self>, id: ServiceId, given: Registrations) {
        let Ok(permit) = Arc::clone(&self.retries).try_acquire_owned() else { return };
        let (instances, end) = (Arc::clone(self), Instant::now() + RETRIED_FOR);
        tasks::spawn(async move {
            let _permit = permit;
            while Instant::now() < end {
                tokio::time::sleep(PERIOD_MIN).await;
                if instances.withdraw(&id, &given, true).await {
                    return;
                }
            }
        });
    }

    /// A connection gives an address up. Returns its registrations there, which get no more beats.
    fn release_address(&self, connection: &SmolStr, id: &ServiceId, key: &InstanceKey) -> Option<Registrations> {
        let mut held = self.held.lock();
        let of_service = held.get_mut(id)?;
        let holders = &mut of_service.get_mut(key)?.holders;
        let gone = holders.remove(holders.iter().position(|one| one[0].connection() == Some(connection))?);
        if holders.is_empty() {
            of_service.swap_remove(key);
        }
        if of_service.is_empty() {
            held.swap_remove(id);
        }
        Some(gone)
    }

    fn holders(&self, id: &ServiceId, key: &InstanceKey) -> Vec<Registrations> {
        self.held.lock().get(id).and_then(|held| held.get(key)).map(|held| held.holders.clone()).unwrap_or_default()
    }

    /// What the connection of `given` holds at that address now.
    fn present(&self, id: &ServiceId, given: &[Instance]) -> Option<Registrations> {
        let held = self.held.lock();
        let holders = &held.get(id)?.get(&given[0].key())?.holders;
        holders.iter().find(|one| one[0].connection() == given[0].connection()).cloned()
    }

    async fn remove(&self, id: &ServiceId, given: &[Instance], is_asking: bool) -> bool {
        let answer = self.naming.withdraw(id, &given[0], is_asking).await;
        answer.inspect_err(|error| debug!(service = %id.name, %error, "an instance cannot be deregistered")).is_ok()
    }

    async fn beat(&self, id: &ServiceId, given: &[Instance]) {
        match self.naming.beat(id, &given[0]).await {
            Ok(true) => {}
            Ok(false) => self.repeat(id, given).await,
            Err(error) => {
                debug!(service = %id.name, %error, "a beat failed");
                self.beat_soon(id, &given[0].key());
            }
        }
    }

    fn beat_soon(&self, id: &ServiceId, key: &InstanceKey) {
        self.change(id, key, |held| held.next_beat = Instant::now() + PERIOD_MIN);
    }

    fn change(&self, id: &ServiceId, key: &InstanceKey, change: impl FnOnce(&mut ProxiedAddress)) {
        self.held.lock().get_mut(id).and_then(|held| held.get_mut(key)).map(change);
    }

    /// Instances whose beat is due.
    fn due(&self) -> ServiceRegistrations {
        let now = Instant::now();
        let mut due = Vec::new();
        for (id, instances) in self.held.lock().iter_mut() {
            for held in instances.values_mut().filter(|held| held.next_beat <= now) {
                held.next_beat = now + held.holders.iter().map(|given| period(&given[0])).min().unwrap_or(PERIOD_MAX);
                due.extend(held.holders.iter().map(|given| (id.clone(), Arc::clone(given))));
            }
        }
        due
    }

    /// Instances of a service that have disappeared from the registry.
    fn removed(&self, id: &ServiceId) -> ServiceRegistrations {
        let mut held = self.held.lock();
        let Some(instances) = held.get_mut(id) else { return Vec::new() };
        let service = self.naming.parts.registry.get(id);
        let state = service.as_ref().map(|service| service.read());
        let mut removed = Vec::new();
        for (key, held) in instances {
            let is_listed = state.as_ref().is_some_and(|state| state.ephemeral.contains_key(key));
            if held.is_listed && !is_listed {
                removed.extend(held.holders.iter().map(|given| (id.clone(), Arc::clone(given))));
            }
            held.is_listed = is_listed;
        }
        removed
    }
}

/// Time between two beats: some of them may get lost before the instance counts as unhealthy.
fn period(instance: &Instance) -> Duration {
    let asked = heart_beat_interval(instance).min(heart_beat_timeout(instance).min(ip_delete_timeout(instance)) / 3);
    Duration::from_millis(u64::try_from(asked).unwrap_or(0)).clamp(PERIOD_MIN, PERIOD_MAX)
}
