//! Executes the plan: the operations of each instance run on schedule, many instances in parallel. The answers
//! determine which final states are correct.

use futures::future::join_all;
use parking_lot::Mutex;
use rand::RngExt as _;
use rand::rngs::StdRng;
use serde::Serialize;
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, sleep_until};

use super::plan::{Lifetime, Operation};
use super::request::{Action, Answer, Outcome, Subject, send};
use crate::experiment::{Session, keep_first};
use crate::workload::replicas::differ::{Expected, Wanted};

/// Concurrent requests. Official nodes on two cores would only queue more.
const AT_ONCE: usize = 12;

/// Attempts per request, each at another node, as official clients do.
const ATTEMPTS: usize = 3;

/// Pause before a retry, multiplied by the number of attempts so far. An official node applies a write to its registry
/// some milliseconds after the acknowledgement, and a change that depends on the write must wait that long.
const RETRY_PAUSE: Duration = Duration::from_millis(300);

/// A request with its answer, for the history.
#[derive(Debug, Serialize)]
pub(super) struct Entry {
    /// Number of the operation in the plan.
    operation: usize,
    /// When the request was sent, ms since the start.
    sent_ms: f64,
    /// When the answer came, ms since the start.
    answered_ms: f64,
    /// Address of the node that received the request.
    node: String,
    /// Name of the action.
    action: &'static str,
    /// Namespace of the service.
    namespace: String,
    /// Grouped name of the service.
    service: String,
    instance: String,
    /// The request line without the version.
    request: String,
    /// `ok`, `failed` or `indefinite`.
    outcome: &'static str,
    /// HTTP status; absent without an answer.
    status: Option<u32>,
    /// The start of the answer.
    answer: String,
}

/// The results of all operations.
#[derive(Debug, Default)]
pub(super) struct Driven {
    /// The accepted final states.
    pub(super) expected: Expected,
    /// All instances that may still be registered, for the clean-up.
    pub(super) subjects: Vec<Subject>,
    /// Operations that were acknowledged.
    pub(super) acknowledged: u64,
    /// Requests that were repeated.
    pub(super) retried: u64,
    /// Operations without a clear answer: they may or may not have been applied.
    pub(super) indefinite: u64,
    /// Operations that the servers certainly did not apply.
    pub(super) refused: u64,
    /// Operations skipped because an earlier operation of the same instance failed.
    pub(super) left_out: u64,
    /// Refused deletions of services. A server may refuse, and no instance is left either way.
    pub(super) deletions_refused: u64,
    /// Every request in the order of the answers.
    pub(super) history: Vec<Entry>,
    /// Time of the last acknowledgement.
    pub(super) last_ack: Option<Instant>,
    /// Time of the last acknowledged change whose effect follows some seconds later (unhealthy or expired).
    pub(super) last_timed: Option<Instant>,
    /// The first failures.
    pub(super) notes: Vec<String>,
}

/// Executes the plans of all instances.
pub(super) async fn drive(session: &Session<'_>, lifetimes: &[Lifetime]) -> Driven {
    let began = Instant::now();
    let places = Semaphore::new(AT_ONCE);
    let driver = Driver { session, history: Mutex::default(), places, began };
    let ends = join_all(lifetimes.iter().enumerate().map(|(number, lifetime)| {
        let random = session.random(&format!("agreement nodes {number}"));
        driver.live(lifetime, random)
    }));
    let ends = ends.await;
    let mut all = Driven { history: driver.history.into_inner(), ..Driven::default() };
    for (lifetime, end) in lifetimes.iter().zip(ends) {
        all.take(lifetime, end);
    }
    all
}

/// The result of the plan of one instance.
struct End {
    /// The accepted states of the instance, the latest last.
    accepted: Vec<Option<Wanted>>,
    done: Driven,
}

impl Driven {
    fn take(&mut self, lifetime: &Lifetime, end: End) {
        let service = self.expected.entry(lifetime.subject.service.clone()).or_default();
        service.insert(lifetime.subject.instance.clone(), end.accepted);
        self.subjects.push(lifetime.subject.clone());
        let Driven { acknowledged, retried, indefinite, refused, left_out, deletions_refused, .. } = end.done;
        self.acknowledged += acknowledged;
        self.retried += retried;
        self.indefinite += indefinite;
        self.refused += refused;
        self.left_out += left_out;
        self.deletions_refused += deletions_refused;
        self.last_ack = self.last_ack.max(end.done.last_ack);
        self.last_timed = self.last_timed.max(end.done.last_timed);
        end.done.notes.into_iter().for_each(|it| keep_first(&mut self.notes, it));
    }

    fn count(&mut self, answer: &Answer, what: &str) {
        match answer.outcome {
            Outcome::Done => self.acknowledged += 1,
            Outcome::Refused => self.refused += 1,
            Outcome::Indefinite => self.indefinite += 1,
        }
        if answer.outcome != Outcome::Done {
            let status = answer.status.map_or_else(|| "no answer".to_owned(), |it| it.to_string());
            keep_first(&mut self.notes, format!("{what}: {status}: {}", answer.said));
        }
    }
}

struct Driver<'a> {
    session: &'a Session<'a>,
    history: Mutex<Vec<Entry>>,
    places: Semaphore,
    began: Instant,
}

impl Driver<'_> {
    async fn live(&self, lifetime: &Lifetime, mut random: StdRng) -> End {
        let mut end = End { accepted: vec![None], done: Driven::default() };
        for (position, operation) in lifetime.operations.iter().enumerate() {
            // Drawn first, so that every target gets the same choices.
            let node = random.random_range(0..self.session.clients.len().max(1));
            self.session.stop.run_until_cancelled(sleep_until(self.began + operation.due)).await;
            if self.session.stop.is_cancelled() {
                return end;
            }
            let left = (lifetime.operations.len() - position - 1) as u64;
            match self.operate(lifetime, operation, node, &mut end.done).await {
                Outcome::Done => {
                    end.accepted = vec![operation.after.clone()];
                    end.done.last_timed = end.done.last_ack.filter(|_| operation.is_timed()).or(end.done.last_timed);
                }
                // The next operations assume that this operation was applied. Stopping here keeps the state of the
                // instance known.
                Outcome::Refused => {
                    end.done.left_out += left;
                    return end;
                }
                Outcome::Indefinite => {
                    end.accepted.push(operation.after.clone());
                    // The operation may have been applied in part: deregistered, but not registered again.
                    end.accepted.push(None);
                    end.done.left_out += left;
                    return end;
                }
            }
        }
        end
    }

    /// Sends all actions of an operation. The outcome is that of the first failed action.
    async fn operate(&self, lifetime: &Lifetime, operation: &Operation, node: usize, done: &mut Driven) -> Outcome {
        let mut acted = false;
        for action in &operation.actions {
            if let Action::Pause(time) = action {
                sleep(*time).await;
                continue;
            }
            let answer = self.request(&lifetime.subject, operation.number, action, node, done).await;
            if *action == Action::DeleteService {
                done.deletions_refused += u64::from(answer.outcome != Outcome::Done);
                done.acknowledged += u64::from(answer.outcome == Outcome::Done);
                return Outcome::Done;
            }
            if answer.outcome != Outcome::Done {
                done.count(&answer, &format!("{} of {}", action.name(), lifetime.subject.service));
                return if acted { Outcome::Indefinite } else { answer.outcome };
            }
            acted = true;
            done.last_ack = Some(Instant::now());
        }
        done.acknowledged += 1;
        Outcome::Done
    }

    async fn request(
        &self,
        subject: &Subject,
        operation: usize,
        action: &Action,
        node: usize,
        done: &mut Driven,
    ) -> Answer {
        let clients = self.session.clients;
        let mut worst = Outcome::Refused;
        let mut attempt = 0;
        loop {
            let Some(client) = clients.get((node + attempt) % clients.len().max(1)) else {
                return Answer { outcome: Outcome::Refused, status: None, said: "no node".to_owned() };
            };
            let place = self.places.acquire().await;
            let sent = self.began.elapsed();
            let answer = send(client, subject, action).await;
            drop(place);
            let (method, target) = action.request(client.context(), subject);
            self.history.lock().push(Entry {
                operation,
                sent_ms: sent.as_secs_f64() * 1000.0,
                answered_ms: self.began.elapsed().as_secs_f64() * 1000.0,
                node: client.address().to_owned(),
                action: action.name(),
                namespace: subject.service.namespace.clone(),
                service: subject.service.name.clone(),
                instance: subject.instance.to_string(),
                request: format!("{method} {target}"),
                outcome: answer.outcome.name(),
                status: answer.status,
                answer: answer.said.clone(),
            });
            attempt += 1;
            match answer.outcome {
                Outcome::Done => return answer,
                Outcome::Indefinite => worst = Outcome::Indefinite,
                Outcome::Refused => {}
            }
            // Deletions of services are not retried: after a lost answer, a retry would only fail because the service
            // is gone.
            if attempt == ATTEMPTS || *action == Action::DeleteService {
                return Answer { outcome: worst, ..answer };
            }
            done.retried += 1;
            sleep(RETRY_PAUSE * attempt as u32).await;
        }
    }
}
