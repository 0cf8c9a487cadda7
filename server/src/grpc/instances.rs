//! Keeps the instances of connected clients registered. This node sends their heartbeats, so that every member, official or
//! not, treats them as any other ephemeral instance.
//!
//! | event | write to the owner of the service |
//! |---|---|
//! | a client registers an instance | registration |
//! | every 5 s, or sooner if the instance has shorter times | heartbeat, and a registration if the instance is unknown |
//! | somebody else removes the instance | the same, at once |
//! | the last client that holds the instance leaves | deregistration |
//! | a client deregisters the instance | the same, and again every second while the owner fails |
//!
//! A client that reconnects can be known twice for a while, here or at two nodes. The instance stays until the last
//! connection ends, or is registered again at once.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tandem_common::{clock, tasks};
use tandem_naming::expiry::{heart_beat_interval, heart_beat_timeout};
use tandem_naming::model::{Instance, InstanceKey, ServiceId};
use tokio::sync::Semaphore;
use tokio::time::Instant;
use tracing::debug;

use crate::node::Node;

/// Time between two looks for instances that are due.
const TICK: Duration = Duration::from_secs(1);
/// Shortest time between two beats, also when metadata asks for less, and between attempts at an owner that fails.
const PERIOD_MIN: Duration = Duration::from_secs(1);
/// Usual time between two beats.
const PERIOD_MAX: Duration = Duration::from_secs(5);
/// How long a deregistration is repeated, and how many at a time. Further instances expire.
const RETRIED_FOR: Duration = Duration::from_secs(30);
const RETRIES_MAX: usize = 10_000;

/// The instances of all connected clients.
pub(super) struct Instances {
    node: Arc<Node>,
    held: Mutex<HashMap<ServiceId, HashMap<InstanceKey, Held>>>,
    retries: Arc<Semaphore>,
}

/// An instance that clients hold.
#[derive(Debug)]
struct Held {
    instance: Arc<Instance>,
    /// The connections that registered it.
    holders: Vec<Box<str>>,
    next_beat: Instant,
    /// Whether this node has seen the instance in its registry since the last registration.
    is_listed: bool,
}

impl fmt::Debug for Instances {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Instances").field("held", &self.held).finish_non_exhaustive()
    }
}

impl Instances {
    pub(super) fn new(node: Arc<Node>) -> Arc<Self> {
        let retries = Arc::new(Semaphore::new(RETRIES_MAX));
        Arc::new(Instances { node, held: Mutex::default(), retries })
    }

    /// Sends beats, for ever.
    pub(super) async fn run(self: Arc<Self>) {
        let instances = Arc::downgrade(&self);
        let mut changes = self.node.registry.subscribe_to(move |id, _| {
            instances.upgrade().is_some_and(|instances| instances.held.lock().contains_key(id))
        });
        loop {
            let due: Vec<_> = tokio::select! {
                changed = changes.next() => changed.iter().flat_map(|(id, _)| self.removed(id)).collect(),
                () = clock::next_tick(TICK) => self.due(),
            };
            for (id, instance) in due {
                if self.node.naming.beat_at_once(&id, instance.key()) {
                    continue;
                }
                let instances = Arc::clone(&self);
                tasks::spawn(async move { instances.beat(&id, instance).await });
            }
        }
    }

    /// Notes that a connection holds an instance.
    pub(super) fn hold(&self, holder: &str, id: &ServiceId, instance: &Instance) {
        let mut held = self.held.lock();
        let known = held.entry(id.clone()).or_default().entry(instance.key()).or_insert_with(|| Held {
            instance: Arc::default(),
            holders: Vec::with_capacity(1),
            next_beat: Instant::now(),
            is_listed: false,
        });
        known.instance = Arc::new(instance.clone());
        known.next_beat = Instant::now() + period(instance);
        if !known.holders.iter().any(|one| **one == *holder) {
            known.holders.push(holder.into());
        }
    }

    /// Registers an instance that is held. If the owner does not answer, beats try again.
    pub(super) async fn register(&self, id: &ServiceId, instance: Instance) {
        if let Err(error) = self.node.naming.register(id, instance.clone()).await {
            debug!(service = %id.name, %error, "an instance cannot be registered yet");
            self.beat_soon(id, &instance.key());
        } else if self.held(id, &instance.key()).is_none() {
            // Its client left meanwhile.
            self.deregister(id, &instance).await;
        }
    }

    /// Deregisters an instance that was given up, unless a connection holds it again. Returns false if the owner failed.
    pub(super) async fn withdraw(&self, id: &ServiceId, instance: &Instance) -> bool {
        let key = instance.key();
        if self.held(id, &key).is_some() {
            return true;
        }
        let is_done = self.deregister(id, instance).await;
        if let Some(instance) = self.held(id, &key) {
            // Another connection registered it meanwhile.
            self.register(id, Instance::clone(&instance)).await;
        }
        is_done
    }

    /// Repeats a failed withdrawal in the background, until the instance would have expired anyway.
    pub(super) fn withdraw_later(self: &Arc<Self>, id: ServiceId, instance: Arc<Instance>) {
        let Ok(permit) = Arc::clone(&self.retries).try_acquire_owned() else { return };
        let (instances, end) = (Arc::clone(self), Instant::now() + RETRIED_FOR);
        tasks::spawn(async move {
            let _permit = permit;
            while Instant::now() < end {
                tokio::time::sleep(PERIOD_MIN).await;
                if instances.withdraw(&id, &instance).await {
                    return;
                }
            }
        });
    }

    /// A connection gives an instance up. Returns it if no other connection holds it: it gets no more beats then.
    pub(super) fn let_go(&self, holder: &str, id: &ServiceId, key: &InstanceKey) -> Option<Arc<Instance>> {
        let mut held = self.held.lock();
        let of_service = held.get_mut(id)?;
        let known = of_service.get_mut(key)?;
        known.holders.retain(|one| **one != *holder);
        if !known.holders.is_empty() {
            return None;
        }
        let gone = of_service.remove(key);
        if of_service.is_empty() {
            held.remove(id);
        }
        gone.map(|gone| gone.instance)
    }

    fn held(&self, id: &ServiceId, key: &InstanceKey) -> Option<Arc<Instance>> {
        self.held.lock().get(id)?.get(key).map(|held| Arc::clone(&held.instance))
    }

    async fn deregister(&self, id: &ServiceId, instance: &Instance) -> bool {
        let answer = self.node.naming.deregister(id, instance).await;
        answer.inspect_err(|error| debug!(service = %id.name, %error, "an instance cannot be deregistered")).is_ok()
    }

    async fn beat(&self, id: &ServiceId, instance: Arc<Instance>) {
        match self.node.naming.beat(id, &instance).await {
            Ok(false) if self.held(id, &instance.key()).is_some() => {
                self.register(id, Instance::clone(&instance)).await;
            }
            Ok(_) => {}
            Err(error) => {
                debug!(service = %id.name, %error, "a beat failed");
                self.beat_soon(id, &instance.key());
            }
        }
    }

    fn beat_soon(&self, id: &ServiceId, key: &InstanceKey) {
        if let Some(held) = self.held.lock().get_mut(id).and_then(|held| held.get_mut(key)) {
            held.next_beat = Instant::now() + PERIOD_MIN;
        }
    }

    /// Instances whose beat is due.
    fn due(&self) -> Vec<(ServiceId, Arc<Instance>)> {
        let now = Instant::now();
        let mut due = Vec::new();
        for (id, instances) in self.held.lock().iter_mut() {
            for held in instances.values_mut().filter(|held| held.next_beat <= now) {
                held.next_beat = now + period(&held.instance);
                due.push((id.clone(), Arc::clone(&held.instance)));
            }
        }
        due
    }

    /// Instances of a service that have disappeared from the registry.
    fn removed(&self, id: &ServiceId) -> Vec<(ServiceId, Arc<Instance>)> {
        let mut held = self.held.lock();
        let Some(instances) = held.get_mut(id) else { return Vec::new() };
        let service = self.node.registry.get(id);
        let state = service.as_ref().map(|service| service.read());
        let mut removed = Vec::new();
        for (key, held) in instances {
            let is_listed = state.as_ref().is_some_and(|state| state.ephemeral.contains_key(key));
            if held.is_listed && !is_listed {
                removed.push((id.clone(), Arc::clone(&held.instance)));
            }
            held.is_listed = is_listed;
        }
        removed
    }
}

/// Time between two beats: some of them may get lost before the instance counts as unhealthy.
fn period(instance: &Instance) -> Duration {
    let asked = heart_beat_interval(instance).min(heart_beat_timeout(instance) / 3);
    Duration::from_millis(u64::try_from(asked).unwrap_or(0)).clamp(PERIOD_MIN, PERIOD_MAX)
}
