//! Registers the instances of gRPC clients like an HTTP client, while the cluster has a Nacos 1.4 member.
//!
//! Nacos 1.4 knows nothing of connections. So this node registers those instances at the member that owns their service, and sends
//! their heartbeats. Every member then treats them like any other ephemeral instance.
//!
//! | event | write to the owner of the service |
//! |---|---|
//! | a client registers an instance | registration |
//! | every 5 s, or sooner if the instance has shorter times | heartbeat, or a registration if the registry shows other data |
//! | somebody else removes the instance | registration, at once |
//! | a client leaves | removal of its registrations |
//! | a client deregisters the instance | removal, and again every second while the owner fails |
//!
//! A client that reconnects can be known twice for a while, here or at two nodes. [`tandem_naming::write::registrations`]
//! says how the owner keeps the connections of one address apart.
//!
//! A value of the type [`Registrations`] has the instances that one connection has registered at one address. It is never empty, so
//! its first element stands for the address and the connection.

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
/// The time between two checks for heartbeats that are due.
const TICK: Duration = Duration::from_secs(1);
/// Shortest time between two checks for removed instances. Every registration would wake that task otherwise.
const REMOVAL_CHECK_INTERVAL: Duration = Duration::from_millis(20);
/// Shortest time between two beats, also when metadata asks for less, and between attempts at an owner that fails.
const PERIOD_MIN: Duration = Duration::from_secs(1);
/// Usual time between two beats.
const PERIOD_MAX: Duration = Duration::from_secs(5);
/// How long a failed deregistration is retried. By then the instance has expired anyway.
const RETRIED_FOR: Duration = Duration::from_secs(30);
/// The maximum number of deregistrations that are retried at a time. Further instances are left to expire.
const RETRIES_MAX: usize = 10_000;

/// Keeps the instances of this node's gRPC clients registered by the protocol of Nacos 1.4.
pub(super) struct HeartbeatProxy {
    naming: Arc<NamingService>,
    by_service: Mutex<IndexMap<ServiceId, IndexMap<InstanceKey, ProxiedAddress>>>,
    retries: Arc<Semaphore>,
}

/// Registrations with their services.
pub(super) type ServiceRegistrations = Vec<(ServiceId, Registrations)>;

/// The writes that the proxy must send to the owners.
#[derive(Default)]
pub(super) struct InstanceChanges {
    pub(super) registered: ServiceRegistrations,
    pub(super) removed: ServiceRegistrations,
}

/// Why instances are removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RemovalCause {
    /// The client has deregistered them. The owner then also removes what an earlier connection of the client has left at the
    /// address. A failed removal is retried.
    ClientRequest,
    /// The connection has ended, or no longer needs the proxy. A failed removal is not retried, because the client may register at
    /// another node, and a late removal would take its instance away there.
    ConnectionLost,
}

/// An address at which at least one connection has instances.
#[derive(Debug)]
struct ProxiedAddress {
    /// One entry for each connection, the latest last.
    holders: Vec<Registrations>,
    next_beat: Instant,
    /// Whether this node had the instance in its registry at the last check.
    is_listed: bool,
}

impl fmt::Debug for HeartbeatProxy {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("HeartbeatProxy").field("by_service", &self.by_service).finish_non_exhaustive()
    }
}

impl HeartbeatProxy {
    pub(super) fn new(naming: Arc<NamingService>) -> Arc<Self> {
        let retries = Arc::new(Semaphore::new(RETRIES_MAX));
        Arc::new(HeartbeatProxy { naming, by_service: Mutex::default(), retries })
    }

    /// Sends the heartbeats, and registers again what somebody else has removed. Runs until the future is dropped.
    pub(super) async fn run(self: Arc<Self>) {
        let proxy = Arc::downgrade(&self);
        let mut changes = self
            .naming
            .parts
            .registry
            .subscribe_to(move |id, _| proxy.upgrade().is_some_and(|proxy| proxy.has_service(id)))
            .with_rest(REMOVAL_CHECK_INTERVAL);
        loop {
            let due: Vec<_> = tokio::select! {
                biased;
                () = clock::next_tick(TICK) => self.take_due_heartbeats(),
                changed = changes.next() => changed.iter().flat_map(|(id, _)| self.take_disappeared(id)).collect(),
            };
            for (id, registrations) in due {
                self.refresh(id, registrations);
            }
        }
    }

    /// Sends a heartbeat. If the registry does not show the registrations as they are, it registers them again instead.
    fn refresh(self: &Arc<Self>, id: ServiceId, registrations: Registrations) {
        let proxy = Arc::clone(self);
        if !self.naming.is_settled(&id, &registrations) {
            tasks::spawn(async move { proxy.register_current(&id, &registrations).await });
            return;
        }
        let is_done = self.naming.try_beat_locally(&id, registrations[0].key());
        if !is_done {
            tasks::spawn(async move { proxy.beat(&id, &registrations).await });
        }
    }

    /// Whether a connection holds an instance of this service.
    fn has_service(&self, id: &ServiceId) -> bool {
        self.by_service.lock().contains_key(id)
    }

    /// Records that a connection now has `current` in a service, instead of `former`. Returns the registrations that it has given up.
    ///
    /// This sends nothing. If the caller never passes the result to [`Self::send`], those instances expire.
    pub(super) fn replace(
        &self,
        id: &ServiceId,
        former: &[Registrations],
        current: &[Registrations],
    ) -> ServiceRegistrations {
        for registrations in current {
            self.add_holder(id, registrations);
        }
        let kept: HashSet<_> = current.iter().map(|registrations| registrations[0].key()).collect();
        let mut given_up = Vec::new();
        for registrations in former.iter().filter(|registrations| !kept.contains(&registrations[0].key())) {
            let Some(connection) = registrations[0].connection() else { continue };
            if let Some(released) = self.release_address(connection, id, &registrations[0].key()) {
                given_up.push((id.clone(), released));
            }
        }
        given_up
    }

    /// Sends the registrations to their owners, and then the removals.
    pub(super) async fn send(self: &Arc<Self>, changes: InstanceChanges, cause: RemovalCause) {
        let register = |(id, registrations): (ServiceId, Registrations)| async move {
            consume_budget().await;
            self.register_after_others(&id, &registrations).await;
        };
        stream::iter(changes.registered).for_each_concurrent(CONCURRENT_WRITES, register).await;
        let withdraw = |(id, registrations): (ServiceId, Registrations)| async move {
            consume_budget().await;
            let is_removed = self.withdraw(&id, &registrations, cause).await;
            if !is_removed && cause == RemovalCause::ClientRequest {
                self.withdraw_later(id, registrations);
            }
        };
        stream::iter(changes.removed).for_each_concurrent(CONCURRENT_WRITES, withdraw).await;
    }

    /// Removes the records that the proxy of any node has left at these addresses. That node may have stopped, and the record would
    /// then outlive the client's deregistration.
    pub(super) fn remove_leftovers(self: &Arc<Self>, id: &ServiceId, keys: impl Iterator<Item = InstanceKey>) {
        let Some(service) = self.naming.parts.registry.get(id) else { return };
        let state = service.read();
        if !state.ephemeral.is_empty() {
            let left = keys.filter_map(|key| state.ephemeral.get(&key)).filter(|record| record.connection().is_some());
            for record in left {
                self.withdraw_later(id.clone(), Arc::new([record.clone()]));
            }
        }
    }

    fn add_holder(&self, id: &ServiceId, registrations: &Registrations) {
        let mut by_service = self.by_service.lock();
        let known =
            by_service.entry(id.clone()).or_default().entry(registrations[0].key()).or_insert_with(|| ProxiedAddress {
                holders: Vec::with_capacity(1),
                next_beat: Instant::now(),
                // The record of an earlier connection may be there, and then a registration changes nothing.
                is_listed: self.is_listed(id, &registrations[0].key()),
            });
        known.next_beat = Instant::now() + period(&registrations[0]);
        known.holders.retain(|other| other[0].connection() != registrations[0].connection());
        known.holders.push(Arc::clone(registrations));
    }

    /// Registers what a connection has just requested, after the registrations of other connections at the same address.
    ///
    /// If connections A and B have registered equal instances, the owner stores only one record, in the name of one of them. When that
    /// connection changes its instance, the other's instance would be lost unless it is registered again.
    async fn register_after_others(&self, id: &ServiceId, registrations: &[Instance]) {
        for other in self.holders(id, &registrations[0].key()) {
            if other[0].connection() != registrations[0].connection() {
                self.register(id, &other).await;
            }
        }
        self.register(id, registrations).await;
    }

    /// Sends a registration. If the owner does not respond, the next heartbeat tries again. If the client has left during the call,
    /// the registration is removed again.
    async fn register(&self, id: &ServiceId, registrations: &[Instance]) {
        if let Err(error) = self.naming.register_all(id, registrations).await {
            debug!(service = %id.name, %error, "an instance cannot be registered yet");
            self.beat_soon(id, &registrations[0].key());
        } else if self.current_registrations(id, registrations).is_none() {
            // Its client left meanwhile.
            self.remove(id, registrations, RemovalCause::ConnectionLost).await;
        } else if self.is_listed(id, &registrations[0].key()) {
            // The address is marked as listed at once, so that a removal before the next check is noticed too.
            self.change(id, &registrations[0].key(), |address| address.is_listed = true);
        }
    }

    fn is_listed(&self, id: &ServiceId, key: &InstanceKey) -> bool {
        self.naming.parts.registry.get(id).is_some_and(|service| service.read().ephemeral.contains_key(key))
    }

    /// Registers what the connection of `registrations` holds by now.
    async fn register_current(&self, id: &ServiceId, registrations: &[Instance]) {
        if let Some(current) = self.current_registrations(id, registrations) {
            self.register(id, &current).await;
        }
    }

    /// Removes registrations that were given up, unless their connection holds the address again. Returns false if the
    /// owner failed.
    async fn withdraw(&self, id: &ServiceId, registrations: &[Instance], cause: RemovalCause) -> bool {
        if self.current_registrations(id, registrations).is_some() {
            return true;
        }
        // The instances of other connections at this address are registered again first, so that the address is never missing.
        let key = registrations[0].key();
        let others = self.holders(id, &key);
        for other in &others {
            self.register(id, other).await;
        }
        if !others.is_empty() {
            // By the rules of Nacos 1.4 an address has one record, which those registrations have just replaced. The rules of 2.x hold
            // while the proxy is being shut down. Then only this connection's registration is removed, whatever the cause.
            if !self.naming.follows_2x_rules() {
                return true;
            }
            return self.remove(id, registrations, RemovalCause::ConnectionLost).await;
        }
        let is_done = self.remove(id, registrations, cause).await;
        // A connection may have registered the address meanwhile.
        for other in self.holders(id, &key) {
            self.register(id, &other).await;
        }
        is_done
    }

    /// Withdraws in the background, and repeats that until the instance would have expired anyway.
    fn withdraw_later(self: &Arc<Self>, id: ServiceId, registrations: Registrations) {
        let Ok(permit) = Arc::clone(&self.retries).try_acquire_owned() else { return };
        let proxy = Arc::clone(self);
        let end = Instant::now() + RETRIED_FOR;
        tasks::spawn(async move {
            let _permit = permit;
            while Instant::now() < end {
                tokio::time::sleep(PERIOD_MIN).await;
                if proxy.withdraw(&id, &registrations, RemovalCause::ClientRequest).await {
                    return;
                }
            }
        });
    }

    /// Stops the heartbeats for a connection at an address. Returns the registrations that it had there.
    fn release_address(&self, connection: &SmolStr, id: &ServiceId, key: &InstanceKey) -> Option<Registrations> {
        let mut by_service = self.by_service.lock();
        let of_service = by_service.get_mut(id)?;
        let holders = &mut of_service.get_mut(key)?.holders;
        let gone = holders.remove(holders.iter().position(|one| one[0].connection() == Some(connection))?);
        if holders.is_empty() {
            of_service.swap_remove(key);
        }
        if of_service.is_empty() {
            by_service.swap_remove(id);
        }
        Some(gone)
    }

    fn holders(&self, id: &ServiceId, key: &InstanceKey) -> Vec<Registrations> {
        self.by_service
            .lock()
            .get(id)
            .and_then(|addresses| addresses.get(key))
            .map(|address| address.holders.clone())
            .unwrap_or_default()
    }

    /// Returns the registrations that the connection of `registrations` now has at that address.
    fn current_registrations(&self, id: &ServiceId, registrations: &[Instance]) -> Option<Registrations> {
        let by_service = self.by_service.lock();
        let holders = &by_service.get(id)?.get(&registrations[0].key())?.holders;
        holders.iter().find(|one| one[0].connection() == registrations[0].connection()).cloned()
    }

    /// Sends a removal to the owner. Returns whether that succeeded.
    async fn remove(&self, id: &ServiceId, registrations: &[Instance], cause: RemovalCause) -> bool {
        let answer = self.naming.withdraw(id, &registrations[0], cause == RemovalCause::ClientRequest).await;
        answer.inspect_err(|error| debug!(service = %id.name, %error, "an instance cannot be deregistered")).is_ok()
    }

    async fn beat(&self, id: &ServiceId, registrations: &[Instance]) {
        match self.naming.beat(id, &registrations[0]).await {
            Ok(true) => {}
            // The owner does not know the instance.
            Ok(false) => self.register_current(id, registrations).await,
            Err(error) => {
                debug!(service = %id.name, %error, "a beat failed");
                self.beat_soon(id, &registrations[0].key());
            }
        }
    }

    fn beat_soon(&self, id: &ServiceId, key: &InstanceKey) {
        self.change(id, key, |address| address.next_beat = Instant::now() + PERIOD_MIN);
    }

    fn change(&self, id: &ServiceId, key: &InstanceKey, change: impl FnOnce(&mut ProxiedAddress)) {
        if let Some(address) = self.by_service.lock().get_mut(id).and_then(|addresses| addresses.get_mut(key)) {
            change(address);
        }
    }

    /// Returns the registrations whose heartbeat is due, and schedules their next one.
    fn take_due_heartbeats(&self) -> ServiceRegistrations {
        let now = Instant::now();
        let mut due = Vec::new();
        for (id, addresses) in self.by_service.lock().iter_mut() {
            for address in addresses.values_mut().filter(|address| address.next_beat <= now) {
                address.next_beat = now
                    + address.holders.iter().map(|registrations| period(&registrations[0])).min().unwrap_or(PERIOD_MAX);
                due.extend(address.holders.iter().map(|registrations| (id.clone(), Arc::clone(registrations))));
            }
        }
        due
    }

    /// Returns the registrations of a service that have disappeared from the registry since the last call.
    fn take_disappeared(&self, id: &ServiceId) -> ServiceRegistrations {
        let mut by_service = self.by_service.lock();
        let Some(addresses) = by_service.get_mut(id) else { return Vec::new() };
        let service = self.naming.parts.registry.get(id);
        let state = service.as_ref().map(|service| service.read());
        let mut removed = Vec::new();
        for (key, address) in addresses {
            let is_listed = state.as_ref().is_some_and(|state| state.ephemeral.contains_key(key));
            if address.is_listed && !is_listed {
                removed.extend(address.holders.iter().map(|registrations| (id.clone(), Arc::clone(registrations))));
            }
            address.is_listed = is_listed;
        }
        removed
    }
}

/// Returns the time between two heartbeats: about a third of the instance's timeout, so that one heartbeat may get lost.
fn period(instance: &Instance) -> Duration {
    let asked = heart_beat_interval(instance).min(heart_beat_timeout(instance).min(ip_delete_timeout(instance)) / 3);
    Duration::from_millis(u64::try_from(asked).unwrap_or(0)).clamp(PERIOD_MIN, PERIOD_MAX)
}
