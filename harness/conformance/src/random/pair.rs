//! Sends a call to both servers and compares the answers.

use std::time::Duration;

use tandem_client::Access;
use tandem_client::wire::Limits;
use tokio::time::{Instant, sleep};

use super::known::{self, Seen};
use super::operation::Operation;
use crate::answer::Answer;
use crate::case::Topology;
use crate::compare::{At, differences};
use crate::normal::Rules;
use crate::place::Place;
use crate::play::exchange;

/// Reference and subject.
#[derive(Debug)]
pub struct Pair {
    /// Addresses of the reference.
    pub reference: Place,
    /// Addresses of the subject.
    pub subject: Place,
}

/// How long reads may take to become equal. Real Nacos acknowledges every write some milliseconds before its own reads
/// show it.
#[derive(Debug, Clone, Copy)]
pub struct Patience {
    /// Pause after each write.
    pub settle: Duration,
    /// Time after which a difference between two reads counts.
    pub deadline: Duration,
    /// Time after which an accepted difference between two reads counts as accepted.
    pub excused: Duration,
}

impl Patience {
    /// For the first run of a sequence, which usually shows no difference.
    pub(crate) const USUAL: Self =
        Self { settle: Duration::ZERO, deadline: Duration::from_millis(2500), excused: Duration::from_millis(120) };
    /// For a sequence that has shown a difference. The pause after each write rules out timing as the cause.
    pub(crate) const CAREFUL: Self = Self {
        settle: Duration::from_millis(60),
        deadline: Duration::from_millis(1000),
        excused: Duration::from_millis(300),
    };
}

/// The result of a call.
#[derive(Debug)]
pub(crate) enum Shown {
    /// The answers are equal.
    Same,
    /// The answers differ in an accepted way. Contains the id of the row in `compat/DIFFERENCES.md`.
    Kept(&'static str),
    /// The answers differ.
    Differs(Box<Difference>),
    /// The reference gave no answer, so there is no verdict.
    Unknown(String),
}

/// A difference that is not an accepted one.
#[derive(Debug, Clone)]
pub struct Difference {
    /// The call with different answers: the last call of the sequence, or a read of the state after it.
    pub operation: Operation,
    /// Number of calls of the sequence so far, including this call unless it is a read by the harness.
    pub made: usize,
    /// Whether the call is a read by the harness, and not part of the sequence.
    pub is_look: bool,
    /// Description of the difference.
    pub text: String,
    /// The reference's answer.
    pub expected: Answer,
    /// The subject's answer, if there was one.
    pub observed: Option<Answer>,
}

impl Pair {
    /// Sends a call to both servers. Reads are repeated until the answers are equal or the time is over; writes are
    /// sent once. `made` counts the calls so far, including this one.
    pub(crate) async fn ask(
        &self,
        operation: &Operation,
        tag: &str,
        made: usize,
        is_look: bool,
        patience: &Patience,
    ) -> Shown {
        let case = operation.case("generated", tag);
        let rules = Rules::of(&case, Topology::Standalone);
        let access = Access::default();
        let limits = Limits::default();
        let started = Instant::now();
        let mut pause = Duration::from_millis(4);
        loop {
            let (expected, observed) = tokio::join!(
                exchange(&case, &self.reference, &access, &limits),
                exchange(&case, &self.subject, &access, &limits)
            );
            let expected = match expected {
                Ok(answer) => answer,
                Err(error) => return Shown::Unknown(format!("the reference did not respond: {error}")),
            };
            let differs = |text, expected, observed| {
                let operation = operation.clone();
                Shown::Differs(Box::new(Difference { operation, made, is_look, text, expected, observed }))
            };
            let observed = match observed {
                Ok(answer) => answer,
                Err(error) => return differs(format!("no answer: {error}"), expected, None),
            };
            let left = At { answer: &expected, place: &self.reference };
            let right = At { answer: &observed, place: &self.subject };
            let Some(text) = differences(left, right, &rules) else { return Shown::Same };
            let kept = known::known(&Seen { expected: left, observed: right }, &rules);
            let limit = if kept.is_some() { patience.excused } else { patience.deadline };
            if !case.may_repeat(Topology::Standalone) || started.elapsed() + pause >= limit {
                return kept.map_or_else(|| differs(text, expected, Some(observed)), Shown::Kept);
            }
            sleep(pause).await;
            pause = (pause * 2).min(Duration::from_millis(100));
        }
    }
}
