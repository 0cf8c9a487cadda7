//! Runs the cases of a file with every assignment of roles. Each request goes to the real nodes first.

use std::time::Duration;

use anyhow::Result;
use tandem_client::wire::{self, Limits};
use tandem_conformance::answer::{Answer, kept};
use tandem_conformance::case::{Case, Topology};
use tandem_conformance::compare::{At, differences};
use tandem_conformance::difference::Differences;
use tandem_conformance::members::case::{WireFile, WireRule};
use tandem_conformance::members::roles::{Assignment, Role};
use tandem_conformance::normal::Rules;
use tandem_conformance::place::Place;
use tandem_conformance::play::request;
use tandem_conformance::verdict;
use tandem_results::{CaseResult, Outcome};
use tandem_targets::Cluster;
use tandem_targets::recorder::{Exchange, Message, Recorder, Sender};
use tokio::time::{Instant, sleep};

use super::foreign::Foreign;
use super::request::{Sent, answer};

/// Time in which a read must show the expected answer.
const DEADLINE: Duration = Duration::from_secs(8);

/// Polling interval.
const INTERVAL: Duration = Duration::from_millis(25);

/// Additional time for the kernel to identify the process behind a connection.
const NAMING: Duration = Duration::from_millis(500);

/// The environment of all cases.
#[derive(Debug)]
pub(crate) struct Stage<'a> {
    /// The cluster with recorded traffic.
    pub cluster: &'a Cluster,
    /// Recorder of the traffic between members.
    pub recorder: &'a Recorder,
    /// The harness in the role of a member.
    pub foreign: &'a Foreign,
    /// Known differences of the subject; `None` when the subject is not a Tandem server.
    pub differences: Option<&'a Differences>,
    /// Version to which the cases must apply.
    pub version: &'a str,
}

/// Observations of a case with one assignment of roles.
struct Shown {
    answer: Result<Answer, String>,
    /// Requests between members with their answers.
    sent: Vec<(Message, Option<Message>)>,
}

impl Stage<'_> {
    /// Runs the cases of the file. The first of `assignments` is the reference's.
    pub(crate) async fn play(&self, file: &WireFile, assignments: &[Assignment]) -> Vec<CaseResult> {
        let mut out = Vec::new();
        let Some((reference, subjects)) = assignments.split_first() else { return out };
        for case in file.cases.iter().filter(|case| case.applies_to(self.version)) {
            let rules = Rules::of(case, Topology::Standalone);
            if case.wait > 0.0 {
                sleep(Duration::from_secs_f64(case.wait)).await;
            }
            let shows = case.shows.as_deref().map(|text| reference.fill(text));
            let expected = self
                .show(&reference.fill_case(case), reference, |answer| {
                    shows.as_deref().is_none_or(|text| answer.body.contains(text))
                })
                .await;
            for assigned in subjects {
                let kept = self.differences.and_then(|_| case.kept_at(assigned.name));
                let holds = |answer: &Answer| match (&expected.answer, kept) {
                    (Ok(expected), Some(kept)) => match kept.expected(expected, |text| reference.fill(text)) {
                        Ok(expected) => differ(&expected, reference, answer, assigned, &rules).is_none(),
                        Err(_) => true,
                    },
                    (Ok(expected), None) => differ(expected, reference, answer, assigned, &rules).is_none(),
                    (Err(_), _) => true,
                };
                let observed = self.show(&assigned.fill_case(case), assigned, holds).await;
                out.push(self.judge(case, reference, &expected, assigned, &observed, &rules));
            }
        }
        out
    }

    /// Sends the request of a case and collects the resulting requests between members. A read is repeated until
    /// `holds` returns true.
    async fn show(&self, case: &Case, assigned: &Assignment, holds: impl Fn(&Answer) -> bool) -> Shown {
        self.foreign.script(case.foreign.clone());
        let mark = self.recorder.mark();
        let request = request(case, &place(assigned));
        let begun = Instant::now();
        let deadline = case.deadline.map_or(DEADLINE, Duration::from_secs_f64);
        let answer = loop {
            let answer = match wire::exchange(assigned.address(Role::Asked), &request, &Limits::default()).await {
                Ok(response) => Answer::from(response),
                Err(error) => return Shown { answer: Err(error.to_string()), sent: Vec::new() },
            };
            if !case.may_repeat(Topology::Cluster3) || holds(&answer) || begun.elapsed() > deadline {
                break answer;
            }
            sleep(INTERVAL).await;
        };
        let sent = match &case.wire {
            Some(rule) => self.gather(case, rule, assigned, mark).await,
            None => Vec::new(),
        };
        Shown { answer: Ok(answer), sent }
    }

    async fn gather(
        &self,
        case: &Case,
        rule: &WireRule,
        assigned: &Assignment,
        mark: u64,
    ) -> Vec<(Message, Option<Message>)> {
        let path = rule.path.as_deref().unwrap_or(&case.path);
        let begun = Instant::now();
        let within = Duration::from_secs_f64(rule.within);
        loop {
            let (found, unnamed) = self.look(rule, assigned, path, mark);
            let enough =
                rule.count > 0 && found.len() >= rule.count && found.iter().all(|(_, answer)| answer.is_some());
            let waited = begun.elapsed();
            if enough || (waited >= within && !(unnamed && waited < within + NAMING)) {
                return found;
            }
            sleep(INTERVAL.min(Duration::from_millis(5))).await;
        }
    }

    /// Finds the recorded requests that match a rule. Also returns whether the sender of a possible match is still
    /// unknown.
    fn look(
        &self,
        rule: &WireRule,
        assigned: &Assignment,
        path: &str,
        mark: u64,
    ) -> (Vec<(Message, Option<Message>)>, bool) {
        let fits = |request: &Message| {
            request.target().split('?').next() == Some(path)
                && rule.method.as_deref().is_none_or(|method| request.method() == method)
                && rule
                    .contains
                    .as_deref()
                    .is_none_or(|text| request.target().contains(text) || request.text().contains(text))
        };
        if rule.to == Role::Foreign {
            let received = self.foreign.received().into_iter().filter(fits).map(|request| (request, None));
            return (received.collect(), false);
        }
        let to = assigned.index(rule.to);
        let candidates: Vec<Exchange> =
            self.recorder.since(mark).into_iter().filter(|it| Some(it.receiver) == to && fits(&it.request)).collect();
        let unnamed = candidates.iter().any(|it| it.sender() == Sender::Unknown);
        let from = assigned.index(rule.from).map(Sender::Member);
        let address = assigned.address(rule.from);
        // The kernel cannot identify the process behind a connection that is already closed. The sender's header helps
        // then.
        let named = |it: &Exchange| it.request.header_values("request-source").any(|source| source == address);
        let found = candidates.into_iter().filter(|it| match it.sender() {
            Sender::Unknown => named(it),
            sender => Some(sender) == from,
        });
        (found.map(|it| (it.request, it.answer)).collect(), unnamed)
    }

    fn judge(
        &self,
        case: &Case,
        reference: &Assignment,
        expected: &Shown,
        assigned: &Assignment,
        observed: &Shown,
        rules: &Rules,
    ) -> CaseResult {
        let mut result = open_result(case, assigned, &self.cluster.target);
        let (answer, other) = match both(&expected.answer, &observed.answer) {
            Ok(answers) => answers,
            Err(reason) => return CaseResult { reason, ..result },
        };
        if let Some(text) = case.shows.as_deref().map(|text| reference.fill(text))
            && !answer.body.contains(&text)
        {
            result.reason = format!("the reference did not show `{text}`: {}", answer.body);
            return result;
        }
        if let Some(rule) = &case.wire
            && expected.sent.len() != rule.count
        {
            let (count, status, body) = (expected.sent.len(), answer.status, kept(&answer.body));
            result.reason = format!(
                "the Nacos nodes sent each other {count} such requests, not {}; the answer was {status} `{body}`",
                rule.count
            );
            return result;
        }
        let own: Vec<String> = differ(answer, reference, other, assigned, rules).into_iter().collect();
        let (mut between, mut notes) = (Vec::new(), Vec::new());
        if expected.sent.len() != observed.sent.len() {
            between.push(format!("requests between members {} ≠ {}", expected.sent.len(), observed.sent.len()));
        }
        let except = case.wire.as_ref().map(|rule| rule.except_headers.as_slice()).unwrap_or_default();
        for ((a, a_answer), (b, b_answer)) in expected.sent.iter().zip(&observed.sent) {
            let a = Sent::of(a, reference, rules, &place(reference), except);
            let b = Sent::of(b, assigned, rules, &place(assigned), except);
            between.extend(b.differences(&a).into_iter().map(|text| format!("between members: {text}")));
            notes.extend(b.notes(&a));
            if let (Some(a), Some(b)) = (a_answer, b_answer) {
                let text = differ(&self::answer(a), reference, &self::answer(b), assigned, rules);
                between.extend(text.map(|text| format!("the other member's answer: {text}")));
            }
        }
        let found = [own, between.clone()].concat();
        if !found.is_empty() {
            (result.expected, result.observed) = (Some(answer.to_result()), Some(other.to_result()));
        }
        if let Some((kept, known)) = case.kept_at(assigned.name).zip(self.differences) {
            let said = kept.expected(answer, |text| reference.fill(text)).and_then(|expected| {
                let unlike = differ(&expected, reference, other, assigned, rules).or_else(|| kept.unlike(&between));
                unlike.map_or(Ok(()), Err)
            });
            let difference = Some(found.join("; ")).filter(|_| !found.is_empty());
            (result.outcome, result.reason) = kept.verdict(known.row(&kept.difference), difference.as_deref(), said);
            if result.outcome != Outcome::Pass {
                result.difference = Some(kept.difference.clone());
            }
            return result;
        }
        decide(result, &found, &notes, self.differences)
    }
}

/// Both answers, or why there is nothing to compare.
pub(super) fn both<'a>(
    expected: &'a Result<Answer, String>,
    observed: &'a Result<Answer, String>,
) -> Result<(&'a Answer, &'a Answer), String> {
    let expected = expected.as_ref().map_err(|error| format!("the reference gave no answer: {error}"))?;
    Ok((expected, observed.as_ref().map_err(String::clone)?))
}

/// A result without a verdict.
pub(super) fn open_result(case: &Case, assigned: &Assignment, target: &str) -> CaseResult {
    verdict::open_result(case, format!("{}@{}", case.id, assigned.name), target)
}

/// Observations of one node: id of the case and text.
pub(super) type Seen = Vec<(&'static str, String)>;

/// Compares what a real node and the subject showed. `open` gives a case's result without a verdict, and a text that the
/// real node must show: two nodes that show nothing would be equal.
pub(super) fn judge_seen(
    expected: &Seen,
    observed: &Seen,
    open: impl Fn(&'static str) -> (CaseResult, &'static str),
    known: Option<&Differences>,
) -> Vec<CaseResult> {
    let judge = |((id, expected), (_, observed)): (&(&'static str, String), &(&'static str, String))| {
        let (result, documented) = open(id);
        if !expected.contains(documented) {
            return CaseResult { reason: format!("the Nacos node did not do as documented: {expected}"), ..result };
        }
        let found: Vec<_> =
            (expected != observed).then(|| format!("`{expected}` ≠ `{observed}`")).into_iter().collect();
        decide(result, &found, std::slice::from_ref(observed), known)
    };
    expected.iter().zip(observed).map(judge).collect()
}

/// Sets the verdict according to the differences that were found.
pub(super) fn decide(
    mut result: CaseResult,
    found: &[String],
    notes: &[String],
    known: Option<&Differences>,
) -> CaseResult {
    let shortcoming = known.and_then(|known| known.known(&result.id));
    if found.is_empty() {
        (result.outcome, result.reason) = (Outcome::Pass, notes.join("; "));
        shortcoming.inspect(|it| it.miss(&mut result));
    } else {
        (result.outcome, result.reason) = (Outcome::Fail, found.join("; "));
        shortcoming.inspect(|it| it.explain(&mut result));
    }
    result
}

/// The members in the order of the roles, so that an address has the same name in every run.
pub(super) fn place(assigned: &Assignment) -> Place {
    // Cases between members do not use these ports. The values must not occur in answers.
    Place::of(assigned.addresses(), [65_535, 65_534, 65_533])
}

/// Compares two answers after replacing names and addresses by their roles.
pub(super) fn differ(
    expected: &Answer,
    at: &Assignment,
    observed: &Answer,
    here: &Assignment,
    rules: &Rules,
) -> Option<String> {
    let normal =
        |answer: &Answer, assigned: &Assignment| Answer { body: assigned.normal(&answer.body), ..answer.clone() };
    let (a, b) = (normal(expected, at), normal(observed, here));
    let (left, right) = (place(at), place(here));
    differences(At { answer: &a, place: &left }, At { answer: &b, place: &right }, rules)
}
