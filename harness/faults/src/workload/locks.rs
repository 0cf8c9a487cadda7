//! Clients that contend for locks: at every node, one for each of [`HOLDS`]. They record registers on [`LOCK`].
//!
//! At official nodes a lock has no owner, so a release without a response may free any later holder. The clients then change to a new lock.
//! The locks with owners take part only where every node has them.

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
const PLAIN: &str = "NACOS_LOCK";
const REENTRANT: &str = "REENTRANT";
/// The type of each lock, and how long its clients hold it. One lock is never released.
const HOLDS: [(&str, Option<Duration>); 5] = [
    (PLAIN, Some(Duration::from_millis(100))),
    (PLAIN, Some(Duration::from_secs(7))),
    (PLAIN, None),
    (REENTRANT, Some(Duration::from_millis(400))),
    ("NON_REENTRANT", Some(Duration::from_secs(7))),
];
/// Time between two attempts of a client.
const PAUSE: Duration = Duration::from_millis(150);
/// A part of the response of a node without locks.
const NOT_IMPLEMENTED: &str = r#""errorCode":501"#;
/// A part of the response of an official node to a type that it lacks.
const NO_CODE: &str = r#""errorCode":0"#;

/// One attempt at a lock, with its release.
#[derive(Clone, Copy)]
struct Attempt<'a> {
    tag: &'a str,
    register: u32,
    lock_type: &'a str,
    /// Each attempt has an owner of its own, so that it never enters a lock that an earlier one was granted unknowingly.
    owner: u32,
}

/// The lock clients of a run.
pub(crate) struct Locks {
    servers: Vec<Server>,
    tag: String,
    recorder: Arc<Recorder>,
    /// The present register for each of [`HOLDS`].
    registers: [AtomicU32; HOLDS.len()],
    has_owners: bool,
    /// Counts owners and operations, each of which is a process of its own.
    operations: AtomicU32,
}

impl Locks {
    /// # Errors
    /// If a node says that it has no locks.
    pub(crate) async fn new(servers: Vec<Server>, tag: &str, recorder: Arc<Recorder>) -> Result<Self> {
        let mut has_owners = true;
        for (node, client) in &servers {
            let refusal = async |lock_type| match client
                .send(&Attempt { tag, register: 0, lock_type, owner: 0 }.request("RELEASE"))
                .await
            {
                Err(ClientError::Refused { body, .. }) => body.to_string(),
                _ => String::new(),
            };
            ensure!(!refusal(PLAIN).await.contains(NOT_IMPLEMENTED), "node {node} does not support locks");
            let of_owners = refusal(REENTRANT).await;
            has_owners &= !of_owners.contains(NOT_IMPLEMENTED) && !of_owners.contains(NO_CODE);
        }
        let registers = std::array::from_fn(|place| AtomicU32::new(FIRST_REGISTER + place as u32));
        Ok(Locks { servers, tag: tag.to_owned(), recorder, registers, has_owners, operations: FIRST_PROCESS.into() })
    }

    /// Runs all clients until `over` is cancelled.
    pub(crate) async fn run(self: Arc<Self>, over: CancellationToken) {
        let mut clients = Vec::new();
        for place in (0..HOLDS.len()).filter(|place| self.has_owners || HOLDS[*place].0 == PLAIN) {
            clients.extend(self.servers.iter().map(|server| self.contend(server, place, &over)));
        }
        join_all(clients).await;
    }

    async fn contend(&self, server: &Server, place: usize, over: &CancellationToken) {
        let (present, (lock_type, hold)) = (&self.registers[place], HOLDS[place]);
        while over.run_until_cancelled(sleep(PAUSE)).await.is_some() {
            let register = present.load(Ordering::Relaxed);
            let owner = self.operations.fetch_add(1, Ordering::Relaxed);
            let attempt = Attempt { tag: &self.tag, register, lock_type, owner };
            let is_granted = self.act(server, attempt, Action::Set(LEASE.as_micros() as Us)).await == Outcome::Ok;
            let Some(hold) = hold.filter(|_| is_granted) else { continue };
            if lock_type == REENTRANT {
                attempt.enter_and_leave(server).await;
            }
            over.run_until_cancelled(sleep(hold)).await;
            if self.act(server, attempt, Action::Remove).await == Outcome::Indefinite {
                present.fetch_max(register + HOLDS.len() as u32, Ordering::Relaxed);
            }
        }
    }

    async fn act(&self, (node, client): &Server, attempt: Attempt<'_>, action: Action) -> Outcome {
        let sent = self.recorder.now();
        let request = attempt.request(if action == Action::Remove { "RELEASE" } else { "ACQUIRE" });
        let (status, outcome) = match client.send(&request).await {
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
            register: attempt.register,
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

impl Attempt<'_> {
    fn request(self, operation: &str) -> Call {
        let Attempt { tag, register, lock_type, owner } = self;
        let mut lock = json!({"key": format!("{tag}-lock-{register}"), "lockType": lock_type, "expiredTime": LEASE.as_millis() as u64});
        if lock_type != PLAIN {
            lock["owner"] = format!("{tag}:{owner}").into();
        }
        let fields = json!({"lockOperationEnum": operation, "lockInstance": lock, "module": "lock"});
        Call::grpc(Message::new("LockOperationRequest", fields.to_string()))
    }

    /// Acquires a held lock again, renews it, and releases it once. That must leave it held, so the history has none of it.
    async fn enter_and_leave(self, (_, client): &Server) {
        let entered = client.send(&self.request("ACQUIRE")).await.ok().and_then(|reply| reply.json());
        if entered.is_some_and(|it| it["lockResult"]["reentrantCount"] == 2) {
            for operation in ["RENEW", "RELEASE"] {
                // After a failure the lock is held for longer, which the check allows.
                let _ = client.send(&self.request(operation)).await;
            }
        }
    }
}
