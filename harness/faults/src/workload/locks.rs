//! Clients that contend for locks: at every node, one for each of [`HOLDS`]. They record registers on [`LOCK`].
//!
//! At official nodes a lock has no owner, so a release without a response may free any later holder. The clients then change to a new lock.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use anyhow::{Result, ensure};
use futures::future::join_all;
use serde_json::json;
use tandem_client::grpc::Message;
use tandem_client::{Call, ClientError};
use tandem_results::history::{Action, Event, LOCK, Outcome, Persistent, Recorder, Us};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::ring::Server;

/// The first number of these registers and of their processes, above those of [`super::Settings`].
const FIRST_REGISTER: u32 = 1_000_000;
const FIRST_PROCESS: u32 = 1 << 31;
/// The time until a lock expires. It is longer than an election among official nodes.
const LEASE: Duration = Duration::from_secs(10);
/// How long the clients of each lock hold it. The last lock is never released.
const HOLDS: [Option<Duration>; 3] = [Some(Duration::from_millis(100)), Some(Duration::from_secs(7)), None];
/// Time between two attempts of a client.
const PAUSE: Duration = Duration::from_millis(150);
/// A part of the response of a node without locks.
const NOT_IMPLEMENTED: &str = r#""errorCode":501"#;

/// The lock clients of a run.
pub(crate) struct Locks {
    servers: Vec<Server>,
    tag: String,
    recorder: Arc<Recorder>,
    /// The present register for each of [`HOLDS`].
    registers: [AtomicU32; HOLDS.len()],
    /// Counts operations, each of which is a process of its own.
    operations: AtomicU32,
}

impl Locks {
    /// # Errors
    /// If a node says that it has no locks.
    pub(crate) async fn new(servers: Vec<Server>, tag: &str, recorder: Arc<Recorder>) -> Result<Self> {
        for (node, client) in &servers {
            let response = client.send(&request(tag, 0, Action::Remove)).await;
            let lacks = matches!(response, Err(ClientError::Refused { body, .. }) if body.contains(NOT_IMPLEMENTED));
            ensure!(!lacks, "node {node} offers no locks");
        }
        let registers = std::array::from_fn(|place| AtomicU32::new(FIRST_REGISTER + place as u32));
        Ok(Locks { servers, tag: tag.to_owned(), recorder, registers, operations: FIRST_PROCESS.into() })
    }

    /// Runs all clients until `over` is cancelled.
    pub(crate) async fn run(self: Arc<Self>, over: CancellationToken) {
        let clients = self.servers.iter().flat_map(|server| (0..HOLDS.len()).map(move |place| (server, place)));
        join_all(clients.map(|(server, place)| self.contend(server, place, &over))).await;
    }

    async fn contend(&self, server: &Server, place: usize, over: &CancellationToken) {
        let present = &self.registers[place];
        while over.run_until_cancelled(sleep(PAUSE)).await.is_some() {
            let register = present.load(Ordering::Relaxed);
            let is_granted = self.act(server, register, Action::Set(LEASE.as_micros() as Us)).await == Outcome::Ok;
            let Some(hold) = HOLDS[place].filter(|_| is_granted) else { continue };
            over.run_until_cancelled(sleep(hold)).await;
            if self.act(server, register, Action::Remove).await == Outcome::Indefinite {
                present.fetch_max(register + HOLDS.len() as u32, Ordering::Relaxed);
            }
        }
    }

    async fn act(&self, (node, client): &Server, register: u32, action: Action) -> Outcome {
        let sent = self.recorder.now();
        let (status, outcome) = match client.send(&request(&self.tag, register, action)).await {
            Ok(reply) => match reply.json().and_then(|it| it["result"].as_bool()) {
                Some(true) => (Some(reply.status), Outcome::Ok),
                Some(false) => (Some(reply.status), Outcome::Value(None)),
                None => (Some(reply.status), Outcome::Indefinite),
            },
            // Official nodes give no code that would tell a refusal from a timeout.
            Err(ClientError::Refused { status, .. }) => (Some(status), Outcome::Indefinite),
            Err(error) => (None, if error.is_indefinite() { Outcome::Indefinite } else { Outcome::Failed }),
        };
        self.recorder.add(Event::Persistent(Persistent {
            process: self.operations.fetch_add(1, Ordering::Relaxed),
            register,
            on: LOCK.to_owned(),
            action,
            sent,
            done: self.recorder.now(),
            node: *node,
            status,
            outcome,
        }));
        outcome
    }
}

fn request(tag: &str, register: u32, action: Action) -> Call {
    let operation = if action == Action::Remove { "RELEASE" } else { "ACQUIRE" };
    let lock = json!({"key": format!("{tag}-lock-{register}"), "lockType": "NACOS_LOCK", "expiredTime": LEASE.as_millis() as u64});
    let fields = json!({"lockOperationEnum": operation, "lockInstance": lock, "module": "lock"});
    Call::grpc(Message::new("LockOperationRequest", fields.to_string()))
}
