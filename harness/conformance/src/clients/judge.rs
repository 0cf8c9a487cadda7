//! Turns the reports of client programs into verdicts. This module does no I/O.
//!
//! A step passes when the program reports success and, if real Nacos is among the targets, the same program saw the
//! same there. A step that fails in the same way as on real Nacos proves nothing, and counts as skipped.

use serde_json::Value;
use tandem_results::{CaseResult, ClientRun, ClientStep, Outcome};

use super::pairs::Pair;
use super::script::{ACKS, BEATS, CHANGES, Line, NOTHING_LEFT, PUSH, STEPS, Step, Way};
use super::sdk::Sdk;

/// Maximum length of a value in a reason, in characters.
const VALUE_CHARS: usize = 120;

/// The step that registers large metadata.
const LARGE: &str = "large";

/// The words with which Nacos rejects large metadata by default, from version 2.3 on.
const METADATA_LIMIT: &str = "the param length should not exceed 1024";

/// A run of a program.
#[derive(Debug, Clone, Default)]
pub(crate) struct Ran {
    /// Reports of the program.
    pub lines: Vec<Line>,
    /// Why the program ended, when it did not exit by itself.
    pub end: Option<String>,
    /// Last lines of its standard error.
    pub said: String,
}

/// Number of pushes that the subscribed node sent during the run, and number of acknowledged ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Acks {
    /// Pushes sent.
    pub sent: i64,
    /// Pushes acknowledged.
    pub acknowledged: i64,
}

/// Why a program did not run.
#[derive(Debug, Clone)]
pub(crate) struct Unable {
    /// `skip` for a missing toolchain, otherwise `error`.
    pub outcome: Outcome,
    /// The reason as a sentence.
    pub reason: String,
}

/// A run of a program with one pair of nodes, and the harness' own observations. An `Err` there says why the
/// observation failed.
#[derive(Debug, Clone)]
pub(crate) struct Visit {
    /// The client.
    pub sdk: Sdk,
    /// Version of the runtime.
    pub runtime: String,
    /// The target as on the command line.
    pub target: String,
    /// Whether all nodes of the target are real Nacos.
    pub is_reference: bool,
    /// The nodes.
    pub pair: Pair,
    /// Reports of the program, or why it did not run.
    pub ran: Result<Ran, Unable>,
    /// Whether the servers wanted logins. The harness then has no observations of its own.
    pub with_logins: bool,
    /// Whether the server removed an instance without heartbeats during the run.
    pub control: Result<(), String>,
    /// Push counters of all programs that ran at the same time.
    pub acks: Result<Acks, String>,
    /// Nodes that still list instances after the end.
    pub left: Result<Vec<String>, String>,
}

impl Visit {
    fn line(&self, step: &str) -> Option<&Line> {
        self.ran.as_ref().ok()?.lines.iter().find(|line| line.step == step)
    }
}

/// Judges every step of every visit. Returns cases (a row per client and step) and runs with times.
pub(crate) fn judge(visits: &[Visit]) -> (Vec<CaseResult>, Vec<ClientRun>) {
    let mut cases = Vec::new();
    let mut runs = Vec::new();
    for visit in visits {
        let reference = visits.iter().find(|it| it.is_reference && it.sdk == visit.sdk && it.ran.is_ok());
        let reference = reference.filter(|it| !std::ptr::eq(*it, visit));
        let mut steps = Vec::new();
        for step in STEPS.iter().chain([&PUSH, &ACKS, &NOTHING_LEFT]) {
            let (outcome, reason) = verdict(visit, reference, step);
            let line = visit.line(step.name);
            steps.push(ClientStep {
                step: step.name.to_owned(),
                outcome,
                // Clients that speak gRPC are told over their connection.
                way: line.and_then(|it| it.way).filter(|_| !visit.sdk.speaks_grpc()).map(|way| way.name().to_owned()),
                at_ms: line.and_then(|it| it.at_ms),
                after_ms: line.and_then(|it| it.after_ms),
                reason: reason.clone(),
            });
            cases.push(case(visit, step, outcome, reason));
        }
        runs.push(ClientRun {
            client: visit.sdk.name().to_owned(),
            package: visit.sdk.package().to_owned(),
            runtime: visit.runtime.clone(),
            target: visit.target.clone(),
            direction: visit.pair.direction.clone(),
            steps,
        });
    }
    (cases, runs)
}

fn case(visit: &Visit, step: &Step, outcome: Outcome, reason: String) -> CaseResult {
    let Visit { sdk, pair, .. } = visit;
    let nodes = match (&pair.direction, pair.write == pair.subscribe) {
        (Some(direction), _) => format!(", node written to and node subscribed to: {direction}"),
        (None, false) => ", subscribed on a different node than the one written to".to_owned(),
        (None, true) => String::new(),
    };
    CaseResult {
        id: format!("{sdk}.{}{}", step.name, pair.suffix),
        area: sdk.area(),
        endpoint: format!("{sdk} {}", step.name),
        target: visit.target.clone(),
        outcome,
        reason,
        request: format!("{}: {}{nodes}", sdk.package(), step.what),
        ..CaseResult::default()
    }
}

fn verdict(visit: &Visit, reference: Option<&Visit>, step: &Step) -> (Outcome, String) {
    let ran = match &visit.ran {
        Ok(ran) => ran,
        Err(unable) => return (unable.outcome, unable.reason.clone()),
    };
    if visit.with_logins && [BEATS, ACKS.name, NOTHING_LEFT.name].contains(&step.name) {
        return (Outcome::Skip, "the harness cannot check this on servers with authentication enabled".to_owned());
    }
    match step.name {
        name if name == PUSH.name => push(visit),
        name if name == ACKS.name => acks(visit),
        name if name == NOTHING_LEFT.name => left(visit),
        name => match visit.line(name) {
            Some(line) => reported(visit, reference.and_then(|it| it.line(name)), line),
            None => not_reached(ran),
        },
    }
}

fn pass() -> (Outcome, String) {
    (Outcome::Pass, String::new())
}

/// Explains a missing step. The reason is in an earlier report of the program or in its exit.
fn not_reached(ran: &Ran) -> (Outcome, String) {
    let after = ran.lines.last().map_or_else(|| "its start".to_owned(), |line| format!("`{}`", line.step));
    let how = ran.end.as_deref().unwrap_or("by itself");
    let said = if ran.said.is_empty() { String::new() } else { format!(": {}", cut(&ran.said.replace('\n', " / "))) };
    (Outcome::Error, format!("not reached: the program ended after {after} ({how}){said}"))
}

fn reported(visit: &Visit, reference: Option<&Line>, line: &Line) -> (Outcome, String) {
    if let Some(reason) = &line.skip {
        return (Outcome::Skip, reason.clone());
    }
    if line.step == BEATS
        && line.ok
        && let Err(why) = &visit.control
    {
        let reason =
            format!("the result proves nothing, because an instance without heartbeats was not removed either ({why})");
        return (Outcome::Error, reason);
    }
    let differs = reference.filter(|it| it.skip.is_none()).and_then(|it| difference("", &it.saw, &line.saw));
    match (line.ok, reference.map(|it| it.ok), differs) {
        (true, Some(true), Some(difference)) => (Outcome::Fail, format!("on Nacos {difference}")),
        (true, _, _) => pass(),
        (false, Some(false), None) if !visit.is_reference => {
            (Outcome::Skip, format!("fails on Nacos too: {}", cut(&line.detail)))
        }
        (false, None, _) if !visit.is_reference && line.step == LARGE && line.detail.contains(METADATA_LIMIT) => {
            (Outcome::Skip, "the server rejects metadata above 1,024 characters, as Nacos does from 2.3 on".to_owned())
        }
        (false, _, _) => {
            let saw = if line.saw.is_null() { String::new() } else { format!("; saw {}", cut(&line.saw.to_string())) };
            let detail =
                if line.detail.is_empty() { "the result is not what the script expects" } else { &line.detail };
            (Outcome::Fail, format!("{}{saw}", cut(detail)))
        }
    }
}

fn push(visit: &Visit) -> (Outcome, String) {
    if let Some(why) = visit.sdk.without_push() {
        return (Outcome::Skip, why.to_owned());
    }
    let ways: Vec<Way> = CHANGES.iter().filter_map(|step| visit.line(step)?.way).collect();
    if ways.is_empty() {
        return (Outcome::Error, "the subscriber was not notified of any change".to_owned());
    }
    if ways.contains(&Way::Push) { pass() } else { (Outcome::Fail, "every change was seen by polling".to_owned()) }
}

fn acks(visit: &Visit) -> (Outcome, String) {
    if let Some(why) = visit.sdk.without_push() {
        return (Outcome::Skip, why.to_owned());
    }
    match &visit.acks {
        Err(why) => (Outcome::Error, why.clone()),
        Ok(Acks { sent, .. }) if *sent <= 0 => (Outcome::Fail, "the server reports that it sent no push".to_owned()),
        Ok(Acks { sent, acknowledged }) if acknowledged < sent => {
            let missing = sent - acknowledged;
            let reason =
                format!("{missing} of {sent} pushes to the concurrently running programs were not acknowledged");
            (Outcome::Fail, reason)
        }
        Ok(_) => pass(),
    }
}

fn left(visit: &Visit) -> (Outcome, String) {
    match &visit.left {
        Err(why) => (Outcome::Error, why.clone()),
        Ok(left) if left.is_empty() => pass(),
        Ok(left) => (Outcome::Fail, format!("instances remain: {}", left.join(", "))),
    }
}

/// Describes the first difference between two values: its path, the expected and the observed value.
fn difference(at: &str, expected: &Value, observed: &Value) -> Option<String> {
    let place = if at.is_empty() { "the whole value" } else { at };
    match (expected, observed) {
        (Value::Object(left), Value::Object(right)) => {
            let names = left.keys().chain(right.keys().filter(|name| !left.contains_key(*name)));
            names
                .filter_map(|name| {
                    let value = |map: &serde_json::Map<String, Value>| map.get(name).cloned().unwrap_or(Value::Null);
                    difference(&format!("{at}.{name}"), &value(left), &value(right))
                })
                .next()
        }
        (Value::Array(left), Value::Array(right)) if left.len() == right.len() => {
            let both = left.iter().zip(right).enumerate();
            both.filter_map(|(index, (left, right))| difference(&format!("{at}[{index}]"), left, right)).next()
        }
        _ if expected == observed => None,
        _ => {
            let (expected, observed) = (cut(&expected.to_string()), cut(&observed.to_string()));
            Some(format!("{place} is {expected}, but here it is {observed}"))
        }
    }
}

fn cut(text: &str) -> String {
    let mut out: String = text.chars().take(VALUE_CHARS).collect();
    if out.len() < text.len() {
        out.push('…');
    }
    out
}
