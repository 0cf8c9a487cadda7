//! Compares the requests that members send on their own: their rate, form and answers.

use std::time::Duration;

use tandem_client::wire::{self, Limits, Request};
use tandem_conformance::case::{Case, Topology};
use tandem_conformance::members::case::WireFile;
use tandem_conformance::members::roles::{Assignment, Role};
use tandem_conformance::normal::Rules;
use tandem_results::CaseResult;
use tandem_targets::recorder::{Exchange, Sender};
use tokio::time::{Instant, sleep, sleep_until};

use super::play::{Stage, decide, differ, open_result, place};
use super::request::{Sent, answer};

/// Time until all traffic is regular. Real nodes send service statuses only from 60 s after their start
/// (`compat/spec/membership.md` §6.1).
const SETTLED: Duration = Duration::from_secs(65);

/// Length of the observation.
const WATCH: Duration = Duration::from_secs(30);

/// Heartbeat period of the test instances. The instances cause checksum reports of every member.
const BEAT: Duration = Duration::from_secs(4);

/// Observes a cluster that has been usable since `ready`. The first of `assignments` is the reference's.
pub(crate) async fn watch(
    stage: &Stage<'_>,
    file: &WireFile,
    assignments: &[Assignment],
    ready: Instant,
) -> Vec<CaseResult> {
    let Some((reference, subjects)) = assignments.split_first() else { return Vec::new() };
    beat(file, reference).await;
    sleep_until(ready + SETTLED).await;
    let mark = stage.recorder.mark();
    let until = Instant::now() + WATCH;
    while Instant::now() < until {
        beat(file, reference).await;
        sleep(BEAT.min(until.saturating_duration_since(Instant::now()))).await;
    }
    let seen = stage.recorder.since(mark);
    let judge = |case: &Case, assigned: &Assignment| judge(stage, &seen, case, reference, assigned);
    file.cases.iter().flat_map(|case| subjects.iter().map(move |assigned| judge(case, assigned))).collect()
}

/// Renews an instance of every service. The request goes to the owner, so members do not forward it.
async fn beat(file: &WireFile, assigned: &Assignment) {
    for (key, rule) in &file.services {
        let name = assigned.fill(&format!("{{{key}}}"));
        let target = format!("/nacos/v1/ns/instance?serviceName={name}&ip=10.3.0.1&port=80&groupName={}", rule.group);
        let request = Request { method: "POST".to_owned(), target: target.into_bytes(), ..Request::default() };
        // A failed request shows in the counted traffic.
        let _ = wire::exchange(assigned.address(rule.owner), &request, &Limits::default()).await;
    }
}

fn judge(
    stage: &Stage<'_>,
    seen: &[Exchange],
    case: &Case,
    reference: &Assignment,
    assigned: &Assignment,
) -> CaseResult {
    let mut result = open_result(case, assigned, &stage.cluster.target);
    let rules = Rules::of(case, Topology::Standalone);
    let (expected, observed) = (between(seen, case, reference), between(seen, case, assigned));
    let period = Duration::from_secs_f64(case.every.unwrap_or(1.0));
    let Some(first) = expected.first() else {
        result.reason = "the Nacos nodes sent each other none".to_owned();
        return result;
    };
    let mut found = Vec::new();
    // The number of requests depends on the phase of the period, so a difference of one is no difference in rate.
    if expected.len().abs_diff(observed.len()) > 1 {
        found.push(format!("in {} s {} ≠ {}", WATCH.as_secs(), expected.len(), observed.len()));
    }
    if let Some(gap) = longest_gap(&observed).filter(|gap| *gap > period * 2) {
        let (every, gap) = (period.as_secs_f64(), gap.as_secs_f64());
        found.push(format!("a pause of {gap:.1} s where one is sent every {every} s"));
    }
    let mut notes = Vec::new();
    if let Some(other) = observed.first() {
        let except = case.wire.as_ref().map(|rule| rule.except_headers.as_slice()).unwrap_or_default();
        let a = Sent::of(&first.request, reference, &rules, &place(reference), except);
        let b = Sent::of(&other.request, assigned, &rules, &place(assigned), except);
        found.extend(b.differences(&a));
        notes.extend(b.notes(&a));
        let answers =
            |exchanges: &[&Exchange]| exchanges.iter().find_map(|exchange| exchange.answer.as_ref().map(answer));
        match (answers(&expected), answers(&observed)) {
            (Some(a), Some(b)) => {
                let text = differ(&a, reference, &b, assigned, &rules);
                found.extend(text.map(|text| format!("the answer: {text}")));
            }
            (Some(_), None) => found.push("no answer".to_owned()),
            (None, _) => {}
        }
    }
    decide(result, &found, &notes, stage.differences)
}

/// Requests from the member in the role `asked` to its peer.
fn between<'a>(seen: &'a [Exchange], case: &Case, assigned: &Assignment) -> Vec<&'a Exchange> {
    let from = assigned.index(Role::Asked).map(Sender::Member);
    let to = assigned.index(Role::Peer);
    let contains = case.wire.as_ref().and_then(|rule| rule.contains.as_deref()).unwrap_or_default();
    let fits = |exchange: &&Exchange| {
        Some(exchange.sender()) == from
            && Some(exchange.receiver) == to
            && exchange.request.method() == case.method
            && exchange.path() == case.path
            && exchange.request.text().contains(contains)
    };
    seen.iter().filter(fits).collect()
}

fn longest_gap(exchanges: &[&Exchange]) -> Option<Duration> {
    exchanges.windows(2).filter_map(|pair| Some(pair.get(1)?.request.begun - pair.first()?.request.begun)).max()
}
