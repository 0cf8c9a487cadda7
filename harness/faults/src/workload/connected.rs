//! Records a simulated application that speaks gRPC into the history. It has one instance, and mostly one subscription.
//!
//! After a lost connection, the history has its registration and subscription with the loss as their due time. So their latency
//! is the time for which the client was not served. A client that is due to leave meanwhile does so afterwards. A registration
//! that has failed at every server of the list is a failed operation, as over HTTP. Health checks are its heartbeats.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use parking_lot::Mutex;
use tandem_client::ClientError;
use tandem_client::grpc::{ASK_LIMIT, Message};
use tandem_client::simulated::{Application, Attempt, PushedList, Request, Witness};
use tandem_results::history::{Ended, Event, Op, OpKind, Push, Try};
use tokio::time::Instant;

use super::load::Load;
use super::ring::Server;

/// Interval at which official clients check whether something must be registered again.
const REDO_PERIOD: Duration = Duration::from_secs(3);

/// The client of an instance.
pub(super) struct Connected {
    load: Arc<Load>,
    index: u32,
    servers: Arc<[Server]>,
    began: Instant,
    /// The registration and subscription; `None` while a server serves the client.
    operation: Mutex<Option<Operation>>,
    /// The healthy instances in its last list.
    held: Mutex<Option<Vec<u32>>>,
}

/// An operation under way.
struct Operation {
    /// For a registration, since when the client has no server.
    due: Instant,
    began: Instant,
    /// The attempts that no operation has yet.
    tries: Vec<Try>,
}

impl Operation {
    fn since(due: Instant) -> Self {
        Self { due, began: Instant::now(), tries: Vec::new() }
    }
}

impl Connected {
    /// Creates the client of an instance, which is due to register at `began`.
    pub(super) fn new(load: Arc<Load>, index: u32, servers: Arc<[Server]>, began: Instant) -> Self {
        Self { load, index, servers, began, operation: Mutex::default(), held: Mutex::default() }
    }

    /// Runs the client until it leaves, or the load is over. It connects to the server at this position of its list.
    pub(super) async fn live(self, first_server: usize) {
        let instance = self.load.population.instance(self.index);
        let application = Application {
            servers: self.servers.iter().map(|(_, client)| client.clone()).collect(),
            first_server,
            subscriptions: self.load.subscribes.then(|| instance.service.clone()).into_iter().collect(),
            instance,
            registers_at: self.began,
            redo_period: Some(REDO_PERIOD),
            obeys_resets: false,
            call_limit: ASK_LIMIT,
            connecting: None,
        };
        *self.operation.lock() = Some(Operation::since(self.began));
        tokio::select! {
            () = self.live_as(&application) => {}
            () = self.end_with_host() => {}
            () = self.load.over.cancelled() => {}
        }
        if let Some(operation) = self.operation.lock().take() {
            // The history must show a client that nobody served until the end. Its wait is no lag of the generator.
            self.record(
                OpKind::Register,
                &Operation { began: operation.due, tries: Vec::new(), ..operation },
                Ended::Failed,
            );
        }
    }

    async fn live_as(&self, application: &Application) {
        let mut served = application.run(self).await;
        self.load.live.lock().remove(&self.index);
        let (_, dies) = self.load.end_of(self.index, self.began);
        // The last request of a client that is killed is a health check.
        let (request, kind) =
            if dies { (Request::HealthCheck, OpKind::Beat) } else { (Request::Deregister, OpKind::Deregister) };
        let attempt = application.leave(&mut served, request).await;
        let ended = if attempt.answer.is_ok() { Ended::Acknowledged } else { Ended::Failed };
        let op = self.op(kind, &self.alone(&attempt), ended);
        self.load.recorder.add(Event::Op(Op { last: dies, ..op }));
        if dies && self.load.stay.hangs {
            std::future::pending::<()>().await;
        }
    }

    /// Returns when the host of the client has lost its network, so that no node learns of its end.
    async fn end_with_host(&self) {
        let Some(host) = self.load.second_host_of(self.index) else { return std::future::pending().await };
        host.is_cut.cancelled().await;
        self.load.live.lock().remove(&self.index);
        let op = self.op(OpKind::Beat, &Operation::since(Instant::now()), Ended::Failed);
        self.load.recorder.add(Event::Op(Op { last: true, ..op }));
    }

    /// The list in a message. Every change is pushed to all clients of its service, so only the first of them record lists: as many
    /// as there are servers.
    fn list_to_record(&self, json: &[u8]) -> Option<PushedList> {
        let column = self.index / self.load.population.services().max(1);
        ((column as usize) < self.servers.len()).then(|| PushedList::in_message(json))?
    }

    fn hold(&self, mut list: PushedList) {
        list.hosts.retain(|host| host.healthy);
        let healthy = self.load.population.read_hosts(&list.hosts);
        if self.held.lock().replace(healthy.clone()).as_ref() != Some(&healthy) {
            self.load.recorder.add(Event::Held { at: self.load.recorder.now(), subscriber: self.index, healthy });
        }
    }

    fn node(&self, server: usize) -> usize {
        self.servers.get(server).map_or(server, |(node, _)| *node)
    }

    fn try_of(&self, attempt: &Attempt<'_>) -> Try {
        let status = match &attempt.answer {
            Ok(reply) => Some(reply.status),
            Err(ClientError::Refused { status, .. }) => Some(*status),
            Err(_) => None,
        };
        let took = attempt.began.elapsed().as_micros() as u64;
        Try { node: self.node(attempt.server), took, status, unreached: attempt.request == Request::Connect }
    }

    /// An operation that consists of one attempt.
    fn alone(&self, attempt: &Attempt<'_>) -> Operation {
        Operation { due: attempt.began, began: attempt.began, tries: vec![self.try_of(attempt)] }
    }

    fn record(&self, kind: OpKind, operation: &Operation, ended: Ended) {
        self.load.recorder.add(Event::Op(self.op(kind, operation, ended)));
    }

    fn op(&self, kind: OpKind, operation: &Operation, ended: Ended) -> Op {
        let recorder = &self.load.recorder;
        Op {
            kind,
            instance: self.index,
            due: recorder.at(operation.due),
            sent: recorder.at(operation.began),
            done: recorder.now(),
            tries: operation.tries.clone(),
            ended,
            indefinite: false,
            last: false,
        }
    }
}

impl Witness for Connected {
    fn attempted(&self, attempt: Attempt<'_>) {
        if let (Request::Subscribe(_), Ok(reply)) = (attempt.request, &attempt.answer)
            && let Some(list) = self.list_to_record(&reply.body)
        {
            self.hold(list);
        }
        let mut operation = self.operation.lock();
        let Some(operation) = operation.as_mut() else {
            if attempt.answer.is_ok() {
                self.record(OpKind::Beat, &self.alone(&attempt), Ended::Acknowledged);
            }
            return;
        };
        operation.tries.push(self.try_of(&attempt));
        if attempt.answer.is_ok() {
            let kind = if attempt.request == Request::Register { OpKind::Register } else { OpKind::Query };
            self.record(kind, operation, Ended::Acknowledged);
            operation.tries.clear();
        } else if operation.tries.len() >= self.servers.len() {
            self.record(OpKind::Register, operation, Ended::Failed);
            operation.tries.clear();
        }
    }

    fn pushed(&self, server: usize, message: &Message) {
        let Load { population, recorder, .. } = &*self.load;
        let Some(list) = self.list_to_record(&message.json) else { return };
        recorder.add(Event::Push(Push {
            at: recorder.now(),
            node: Some(self.node(server)),
            subscriber: self.index,
            service: self.index % population.services().max(1),
            last_ref_time: list.last_ref_time,
            present: population.read_hosts(&list.hosts),
        }));
        self.hold(list);
    }

    fn lost(&self, _server: usize) {
        *self.operation.lock() = Some(Operation::since(Instant::now()));
    }

    fn served(&self) {
        *self.operation.lock() = None;
        self.load.live.lock().insert(self.index);
    }

    /// In the final phase, no client stops any more.
    fn leaves_at(&self) -> Option<Instant> {
        let (end, _) = self.load.end_of(self.index, self.began);
        end.filter(|_| !self.load.calm.load(Ordering::Relaxed))
    }
}
