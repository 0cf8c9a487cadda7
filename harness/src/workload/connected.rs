//! Simulated clients that speak gRPC. Each has one connection with one instance and mostly one subscription, and behaves like
//! the official Java client from 2.0 on (`compat/spec/grpc.md` §3).
//!
//! A client that loses its connection goes to the next server of its list at once. It registers and subscribes there when
//! its next regular check is due. The history has these operations with the loss as their due time, so their latency is
//! the time for which the client was not served. A client that is due to leave meanwhile does so afterwards.
//!
//! A registration that has failed at every server of the list is a failed operation, as over HTTP. The client goes on
//! trying.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use serde::Deserialize;
use tokio::time::{Instant, sleep, sleep_until};

use super::load::Load;
use super::ring::Server;
use crate::client::grpc::{ASK_LIMIT, Message, Stream};
use crate::client::nacos::ListedHost;
use crate::client::{Api, Call, ClientError, Connection, Protocol};
use crate::history::{Ended, Event, Op, OpKind, Push, Try};

/// Interval at which clients check whether something must be registered again.
const CHECKED_EVERY: Duration = Duration::from_secs(3);

/// Interval of health checks. Official clients leave them out while they hear of the server otherwise. Here they are the
/// heartbeats of the history.
const HEALTH_EVERY: Duration = Duration::from_secs(5);

/// Number of failed health checks after which a client goes to another server.
const CHECKS_MAX: u32 = 3;

/// Pause after a failed connection. It grows by itself with each further one.
const PAUSE: Duration = Duration::from_millis(100);

/// The longest of these pauses, as a multiple.
const PAUSES_MAX: u32 = 50;

/// A client.
pub(super) struct Connected {
    load: Arc<Load>,
    index: u32,
    servers: Arc<[Server]>,
    /// Position in the list of the server to connect to.
    next: usize,
    /// When the client began. Its regular checks count from then on.
    began: Instant,
    api: Api,
}

/// A connection that serves the client.
struct Served {
    /// Position of the server in the list.
    at: usize,
    client: Connection,
    stream: Stream,
}

/// A `NotifySubscriberRequest`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Notification {
    service_info: ServiceInfo,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ServiceInfo {
    hosts: Vec<ListedHost>,
    #[serde(default)]
    last_ref_time: u64,
}

impl Connected {
    /// Creates the client of an instance, which connects to the server at position `first` of its list.
    pub(super) fn new(load: Arc<Load>, index: u32, servers: Arc<[Server]>, first: usize, due: Instant) -> Self {
        let api = Api { protocol: Protocol::Grpc, ..servers.first().map(|it| it.1.api().clone()).unwrap_or_default() };
        Self { load, index, servers, next: first, began: due, api }
    }

    /// Runs the client until the load is over.
    pub(super) async fn live(mut self, due: Instant) {
        let (over, mut lost) = (self.load.over.clone(), due);
        loop {
            let served = tokio::select! {
                served = self.serve(lost) => served,
                () = over.cancelled() => {
                    // The history must show a client that nobody served until the end. Its wait is no lag of the generator.
                    return self.record(OpKind::Register, lost, lost, Vec::new(), Ended::Failed);
                }
            };
            tokio::select! {
                has_left = self.stay(served) => match has_left {
                    true => return,
                    false => lost = Instant::now(),
                },
                () = over.cancelled() => return,
            }
        }
    }

    /// Connects to one server after the other until one has the instance and the subscription. `lost` is the time since
    /// when the client has none.
    async fn serve(&mut self, lost: Instant) -> Served {
        let sent = Instant::now();
        let (mut tries, mut failures) = (Vec::new(), 0);
        loop {
            let at = self.next % self.servers.len().max(1);
            self.next = at + 1;
            if let Some((node, server)) = self.servers.get(at) {
                let began = Instant::now();
                if let Ok((mut client, stream)) = server.connect().await {
                    self.await_check(lost).await;
                    if self.introduce(&mut client, *node, (lost, sent), &mut tries).await {
                        return Served { at, client, stream };
                    }
                } else {
                    tries.push(Try { node: *node, took: self.us(began), status: None, unreached: true });
                }
            }
            if tries.len() >= self.servers.len() {
                self.record(OpKind::Register, lost, sent, std::mem::take(&mut tries), Ended::Failed);
            }
            failures = (failures + 1).min(PAUSES_MAX);
            sleep(PAUSE * failures).await;
        }
    }

    /// Waits for the next regular check, except at the start of the client.
    async fn await_check(&self, lost: Instant) {
        if lost > self.began {
            let checks = self.began.elapsed().as_millis() / CHECKED_EVERY.as_millis() + 1;
            sleep_until(self.began + CHECKED_EVERY * u32::try_from(checks).unwrap_or(u32::MAX)).await;
        }
    }

    /// Registers the instance and subscribes to its service.
    async fn introduce(
        &self,
        client: &mut Connection,
        node: usize,
        (lost, sent): (Instant, Instant),
        tries: &mut Vec<Try>,
    ) -> bool {
        let instance = self.load.population.instance(self.index);
        let subscription = self.load.subscribes.then(|| (OpKind::Query, Ok(self.api.subscribe(&instance.service))));
        for (kind, request) in [(OpKind::Register, self.api.register(&instance, 1))].into_iter().chain(subscription) {
            let answered = self.ask(client, node, request).await;
            let is_done = answered.status == Some(200);
            tries.push(answered);
            if !is_done {
                return false;
            }
            self.record(kind, lost, sent, std::mem::take(tries), Ended::Acknowledged);
        }
        self.load.live.lock().insert(self.index);
        true
    }

    /// Receives what the server tells, and checks the connection. Returns true when the client has left, and false when
    /// the connection is lost.
    async fn stay(&self, served: Served) -> bool {
        let Served { at, mut client, mut stream } = served;
        let Some(node) = self.servers.get(at).map(|it| it.0) else { return false };
        let instance = self.load.population.instance(self.index);
        let (end, dies) = self.load.end_of(self.index, self.began);
        // In the final phase, no client stops any more.
        let end = || end.filter(|_| !self.load.calm.load(Ordering::Relaxed));
        let told = async {
            while let Some(message) = stream.next().await {
                self.record_push(node, &message);
            }
        };
        let checks = async {
            let mut failures = 0;
            while failures < CHECKS_MAX {
                let due = Instant::now() + HEALTH_EVERY;
                sleep_until(end().map_or(due, |end| end.min(due))).await;
                let due = Instant::now();
                if end().is_some_and(|it| it <= due) {
                    return true;
                }
                let answered = self.ask(&mut client, node, self.api.heartbeat(&instance)).await;
                if answered.status == Some(200) {
                    failures = 0;
                    self.record(OpKind::Beat, due, due, vec![answered], Ended::Acknowledged);
                } else {
                    failures += 1;
                }
            }
            false
        };
        let leaves = tokio::select! {
            () = told => false,
            leaves = checks => leaves,
        };
        if leaves {
            // The last request of a client that is killed is a health check.
            let (kind, call) = match dies {
                true => (OpKind::Beat, self.api.heartbeat(&instance)),
                false => (OpKind::Deregister, self.api.deregister(&instance)),
            };
            self.load.live.lock().remove(&self.index);
            let due = Instant::now();
            let answered = self.ask(&mut client, node, call).await;
            let ended = if answered.status == Some(200) { Ended::Acknowledged } else { Ended::Failed };
            self.load.recorder.add(Event::Op(Op { last: dies, ..self.op(kind, due, due, vec![answered], ended) }));
            if dies && self.load.stay.hangs {
                self.load.over.cancelled().await;
            }
        }
        leaves
    }

    async fn ask(&self, client: &mut Connection, node: usize, call: Result<Call, ClientError>) -> Try {
        let began = Instant::now();
        let status = match async { client.send(&call?, ASK_LIMIT).await }.await {
            Ok(reply) => Some(reply.status),
            Err(ClientError::Refused { status, .. }) => Some(status),
            Err(_) => None,
        };
        Try { node, took: self.us(began), status, unreached: false }
    }

    /// Records a pushed list. Every change is pushed to all clients of its service, so only the first of them record it:
    /// as many as there are servers.
    fn record_push(&self, node: usize, message: &Message) {
        let Load { population, recorder, .. } = &*self.load;
        let services = population.services().max(1);
        if (self.index / services) as usize >= self.servers.len() {
            return;
        }
        let Ok(Notification { service_info }) = serde_json::from_slice(&message.json) else { return };
        recorder.add(Event::Push(Push {
            at: recorder.now(),
            node: Some(node),
            subscriber: self.index,
            service: self.index % services,
            last_ref_time: service_info.last_ref_time,
            present: population.read_hosts(&service_info.hosts),
        }));
    }

    fn record(&self, kind: OpKind, due: Instant, sent: Instant, tries: Vec<Try>, ended: Ended) {
        self.load.recorder.add(Event::Op(self.op(kind, due, sent, tries, ended)));
    }

    fn op(&self, kind: OpKind, due: Instant, sent: Instant, tries: Vec<Try>, ended: Ended) -> Op {
        let recorder = &self.load.recorder;
        let (due, sent, done) = (recorder.at(due), recorder.at(sent), recorder.now());
        Op { kind, instance: self.index, due, sent, done, tries, ended, indefinite: false, last: false }
    }

    fn us(&self, since: Instant) -> u64 {
        self.load.recorder.now() - self.load.recorder.at(since)
    }
}
