//! Keeps the instances of connected clients registered. For the cluster this node is their HTTP client, so that every
//! member, official or not, treats them as any other ephemeral instance.
//!
//! | event | request to the owner of the service |
//! |---|---|
//! | a client registers an instance | `POST instance` |
//! | every 5 s, or sooner if the instance has shorter times | `PUT instance/beat`, and `POST instance` if it is unknown |
//! | somebody else removes the instance | the same, at once |
//! | the last client that holds the instance leaves | `DELETE instance` |
//! | a client deregisters the instance | the same, and again every second while the owner fails |
//!
//! A client that reconnects can be known twice for a while, here or at two nodes. The instance stays until the last
//! connection ends, or is registered again at once.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::Method;
use parking_lot::Mutex;
use tandem_common::clock::{self, now_ms};
use tandem_common::java;
use tandem_common::java::jackson::{self, bean};
use tandem_common::tasks;
use tandem_naming::expiry::{heart_beat_interval, heart_beat_timeout};
use tandem_naming::json::JsonBuffer;
use tandem_naming::model::{Instance, InstanceKey, ServiceId};
use tandem_naming::write::beat;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use tracing::debug;

use crate::http::pipeline;
use crate::http::request::{Params, Request};
use crate::http::response::ApiError;
use crate::http::routes::{self, Router};
use crate::node::Node;

const INSTANCE: &str = "/v1/ns/instance";
const BEAT: &str = "/v1/ns/instance/beat";
/// The code in the answer to a beat of an unknown instance.
const NOT_FOUND: i32 = 20_404;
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
    router: Router,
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

#[derive(Debug, Default)]
struct BeatAnswer {
    code: i32,
}

bean!(BeatAnswer = BeatAnswer::default(); "code" => code);

impl fmt::Debug for Instances {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Instances").field("held", &self.held).finish_non_exhaustive()
    }
}

impl Instances {
    pub(super) fn new(node: Arc<Node>) -> Arc<Self> {
        let retries = Arc::new(Semaphore::new(RETRIES_MAX));
        Arc::new(Instances { node, router: Router::new(routes::all()), held: Mutex::default(), retries })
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
                if self.beat_without_request(&id, &instance) {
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
        if let Err(error) = self.call(Method::POST, INSTANCE, registration(id, &instance)).await {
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
        let answer = self.call(Method::DELETE, INSTANCE, registration(id, instance)).await;
        answer.inspect_err(|error| debug!(service = %id.name, %error, "an instance cannot be deregistered")).is_ok()
    }

    /// Notes a beat if this node owns the service, or may answer in place of its owner. Returns false otherwise.
    fn beat_without_request(&self, id: &ServiceId, instance: &Instance) -> bool {
        let Node { distro, members, registry, .. } = &*self.node;
        if distro.responsible(&id.name) {
            return beat::refresh(registry, id, &instance.key(), now_ms()).is_some();
        }
        let Some(owner) = members.owner(&id.name).filter(|owner| distro.takes_batches(owner)) else { return false };
        let is_answered = distro.answer_beat(&owner, id.clone(), instance.key()).is_some();
        if !is_answered {
            // The request that follows must reach the owner.
            distro.doubt(id.clone(), instance.key());
        }
        is_answered
    }

    async fn beat(&self, id: &ServiceId, instance: Arc<Instance>) {
        let answer = self.call(Method::PUT, BEAT, address(id, &instance)).await;
        match answer.map(|body| jackson::read_bytes::<BeatAnswer>(&body).unwrap_or_default().code) {
            Ok(NOT_FOUND) if self.held(id, &instance.key()).is_some() => {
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

    /// Runs a request as if an HTTP client had sent it to this node.
    async fn call(&self, method: Method, path: &str, params: Params) -> Result<Bytes, ApiError> {
        let request = Request::internal(&self.node, method, path, params);
        // Boxed, because this future is large and many clients wait for one.
        Box::pin(pipeline::run(&self.node, &self.router, &request)).await
    }

    /// As [`Instances::call`], for a persistent instance, which no connection holds.
    pub(super) async fn write_persistent(
        &self,
        method: Method,
        id: &ServiceId,
        instance: &Instance,
    ) -> Result<(), ApiError> {
        self.call(method, INSTANCE, registration(id, instance)).await.map(drop)
    }

    /// The answer to `GET service/list`.
    pub(super) async fn service_names(&self, params: Params) -> Result<Bytes, ApiError> {
        self.call(Method::GET, "/v1/ns/service/list", params).await
    }
}

/// Time between two beats: some of them may get lost before the instance counts as unhealthy.
fn period(instance: &Instance) -> Duration {
    let asked = heart_beat_interval(instance).min(heart_beat_timeout(instance) / 3);
    Duration::from_millis(u64::try_from(asked).unwrap_or(0)).clamp(PERIOD_MIN, PERIOD_MAX)
}

/// The parameters that name an instance.
fn address(id: &ServiceId, instance: &Instance) -> Params {
    let mut params = Params::default();
    params.set("namespaceId", &*id.namespace);
    params.set("serviceName", &*id.name);
    params.set("ip", &*instance.ip);
    params.set("port", instance.port.to_string());
    params.set("clusterName", &*instance.cluster_name);
    params
}

/// The parameters that describe an instance.
fn registration(id: &ServiceId, instance: &Instance) -> Params {
    let mut params = address(id, instance);
    params.set("weight", java::double_text(instance.weight));
    params.set("enabled", instance.enabled.to_string());
    params.set("healthy", instance.healthy.to_string());
    params.set("ephemeral", instance.ephemeral.to_string());
    if let Some(metadata) = instance.metadata.as_ref().filter(|metadata| !metadata.is_empty()) {
        let mut json = JsonBuffer::new();
        json.metadata(metadata);
        params.set("metadata", String::from_utf8_lossy(&json.into_bytes()));
    }
    params
}
