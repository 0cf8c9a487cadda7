//! Counts equal answers at each level and the reasons for the others. The list of reasons tells the author of a server
//! what to fix first.

use std::collections::BTreeMap;

use serde::Serialize;
use tandem_results::cases::FIELD;
use tandem_results::cases::REFUSED;
use tandem_results::client_calls::ClientCall;
use tandem_results::{CaseResult, Conformance, Level, Outcome, Tally};

use super::format;

/// Description of the three levels for readers.
pub(super) const METHOD: &str = "Responses that equal those of the reference, at three levels. Meaning: a \
    client would notice nothing. Text: the same status and body, to the byte. Wire: headers, framing and reason phrase \
    as well.";

/// Description of the list of reasons.
pub(super) const ORDER: &str = "What official clients notice comes first. \"Wins\" is the number of responses that match \
    as soon as this difference alone is gone.";

/// Maximum number of example ids per reason.
const EXAMPLES_MAX: usize = 3;

/// Equal answers of a target by level.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Levels {
    /// The target as written on the command line.
    pub target: String,
    /// Calls of official clients that succeed at the reference: equal answers at each level of [`Level::ALL`].
    pub clients: [Tally; 3],
    /// Calls of official clients that the reference refuses.
    pub refused: [Tally; 3],
    /// All other recorded calls: those of consoles, operators and members.
    pub others: [Tally; 3],
    /// Reasons for differences, the most important first.
    pub reasons: Vec<Reason>,
}

/// A kind of difference.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Reason {
    /// The first level at which the difference counts.
    pub level: Level,
    /// Whether it is in a call that official clients make and that succeeds at the reference.
    pub is_for_clients: bool,
    /// Method and path of the call; empty for differences that are counted over all calls.
    pub call: String,
    /// Description without values.
    pub what: String,
    /// Number of cases that are alike at the level without this difference.
    pub wins: usize,
    /// Number of cases with the difference.
    pub cases: usize,
    /// Ids of some of the cases.
    pub examples: Vec<String>,
    /// Request of the first case.
    pub request: String,
}

/// The levels of all targets except the reference.
pub(super) fn levels(conformance: &Conformance) -> Vec<Levels> {
    let targets = conformance.summary.keys().filter(|it| **it != conformance.reference);
    targets.filter_map(|it| levels_of(it, conformance)).collect()
}

/// The levels of a target; `None` when the answers were not compared by level.
pub fn levels_of(target: &str, conformance: &Conformance) -> Option<Levels> {
    let cases: Vec<&CaseResult> = conformance.cases.iter().filter(|it| it.target == target).collect();
    if cases.iter().all(|it| it.differs.is_empty()) {
        return None;
    }
    let (of_clients, others): (Vec<&CaseResult>, Vec<_>) =
        cases.iter().copied().filter(|it| it.area != FIELD).partition(|it| ClientCall::of(&it.endpoint).is_some());
    let (refused, clients): (Vec<&CaseResult>, Vec<_>) = of_clients.into_iter().partition(|it| is_refused(it));
    Some(Levels {
        target: target.to_owned(),
        clients: tallies(&clients),
        refused: tallies(&refused),
        others: tallies(&others),
        reasons: reasons(&cases),
    })
}

fn is_refused(case: &CaseResult) -> bool {
    case.tags.iter().any(|it| it == REFUSED)
}

fn tallies(cases: &[&CaseResult]) -> [Tally; 3] {
    Level::ALL.map(|level| {
        let mut tally = Tally::default();
        for case in cases {
            tally.add(if case.is_alike(level) { Outcome::Pass } else { case.outcome });
        }
        tally
    })
}

fn reasons(cases: &[&CaseResult]) -> Vec<Reason> {
    let mut found: BTreeMap<(Level, &str, &str), Vec<&CaseResult>> = BTreeMap::new();
    // The reasons for deliberate differences are in `compat/DIFFERENCES.md`.
    for case in cases.iter().filter(|it| it.outcome != Outcome::Kept) {
        for differs in &case.differs {
            // What a client notices depends on the call. The rest has one cause for all calls.
            let call = if differs.level == Level::Meaning { case.endpoint.as_str() } else { "" };
            found.entry((differs.level, call, &differs.what)).or_default().push(case);
        }
    }
    let reason = |((level, call, what), cases): ((Level, &str, &str), Vec<&CaseResult>)| Reason {
        level,
        is_for_clients: ClientCall::of(call).is_some() && !cases.iter().all(|it| is_refused(it)),
        call: format::one_line(call, 100),
        what: format::one_line(what, 120),
        wins: cases.iter().filter(|it| it.differs.iter().filter(|it| it.level <= level).count() == 1).count(),
        cases: cases.len(),
        examples: cases.iter().take(EXAMPLES_MAX).map(|it| format::one_line(&it.id, 80)).collect(),
        request: cases.first().map(|it| format::one_line(&it.request, 160)).unwrap_or_default(),
    };
    let mut reasons: Vec<Reason> = found.into_iter().map(reason).collect();
    reasons.sort_by_key(|it| (it.level, !it.is_for_clients, std::cmp::Reverse((it.wins, it.cases))));
    reasons
}

impl Levels {
    /// Rows of a table: who makes the calls, and the equal answers at each level, e.g. `690 of 857 (81 %)`.
    pub(super) fn rows(&self) -> Vec<(&'static str, [String; 3])> {
        let rows = [
            ("official clients", &self.clients),
            ("official clients, to be rejected", &self.refused),
            ("consoles, operators, members", &self.others),
        ];
        rows.into_iter().filter(|(_, it)| it[0].judged > 0).map(|(who, it)| (who, it.each_ref().map(share))).collect()
    }

    /// `calls of official clients: meaning 690 of 857 (81 %), text …, wire …`.
    pub fn text(&self) -> Vec<String> {
        let line = |(who, cells): (&str, [String; 3])| {
            let cells: Vec<_> =
                Level::ALL.iter().zip(cells).map(|(it, cell)| format!("{} {cell}", it.name())).collect();
            format!("requests of {who}: {}", cells.join(", "))
        };
        self.rows().into_iter().map(line).collect()
    }

    /// The share of the calls of official clients in whose answers a client notices nothing.
    pub(super) fn meaning(&self) -> Option<String> {
        self.clients.first().filter(|it| it.judged > 0).map(share)
    }
}

pub(super) fn share(tally: &Tally) -> String {
    let percent = format::percent(tally.alike, tally.judged);
    format!("{} of {} ({percent})", format::count(tally.alike), format::count(tally.judged))
}

impl Reason {
    /// `GET /nacos/v1/ns/instance/list: no `hosts.port``.
    pub(super) fn place_and_what(&self) -> String {
        if self.call.is_empty() { self.what.clone() } else { format!("{}: {}", self.call, self.what) }
    }

    /// `meaning, wins 190: GET /nacos/v1/ns/instance/list: no `hosts.port` (in 212 calls, e.g. A012, A013)`.
    pub fn text(&self) -> String {
        let calls = format::plural(self.cases as u64, "request", "requests");
        let (level, wins, examples) = (self.level.name(), self.wins, self.examples.join(", "));
        format!("{level}, wins {wins}: {} (in {calls}, e.g. {examples})", self.place_and_what())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::fixture;
    use tandem_results::Differs;

    #[test]
    fn what_a_client_notices_comes_first() {
        let conformance = fixture::sample().conformance.unwrap();
        let like = conformance.cases[0].clone();
        let case = |id: &str, outcome, differs: &[(Level, &str)]| CaseResult {
            id: id.into(),
            target: "t".into(),
            endpoint: "GET /nacos/v1/ns/instance/list".into(),
            outcome,
            differs: differs.iter().map(|(level, what)| Differs { level: *level, what: (*what).into() }).collect(),
            ..like.clone()
        };
        let dressed = [(Level::Wire, "reason phrase")];
        let mut cases = vec![
            case("A1", Outcome::Pass, &[]),
            case("A2", Outcome::Fail, &dressed),
            case("A3", Outcome::Fail, &[(Level::Meaning, "no `hosts`"), (Level::Text, "body"), dressed[0]]),
            case("A4", Outcome::Kept, &[(Level::Text, "status 500 ≠ 400")]),
            case("A5", Outcome::Skip, &[]),
        ];
        let switches = CaseResult {
            endpoint: "GET /nacos/v1/ns/operator/switches".into(),
            ..case("S1", Outcome::Fail, &[(Level::Meaning, "fails with status 404")])
        };
        cases.push(switches);
        // Both refuse it.
        cases.push(CaseResult { tags: vec![REFUSED.into()], ..case("A6", Outcome::Pass, &[]) });
        let all = levels_of("t", &Conformance { cases, ..conformance.clone() }).unwrap();
        let counts = "meaning 3 of 4 (75 %), text 2 of 4 (50 %), wire 1 of 4 (25 %)";
        let others = "meaning 0 of 1 (0 %), text 0 of 1 (0 %), wire 0 of 1 (0 %)";
        let rows = [
            format!("requests of official clients: {counts}"),
            "requests of official clients, to be rejected: meaning 1 of 1 (100 %), text 1 of 1 (100 %), wire 1 of 1 (100 %)".into(),
            format!("requests of consoles, operators, members: {others}"),
        ];
        assert_eq!(all.text(), rows);
        let reasons: Vec<_> = all.reasons.iter().map(Reason::text).collect();
        let expected = [
            "meaning, wins 1: GET /nacos/v1/ns/instance/list: no `hosts` (in 1 request, e.g. A3)",
            "meaning, wins 1: GET /nacos/v1/ns/operator/switches: fails with status 404 (in 1 request, e.g. S1)",
            "text, wins 0: body (in 1 request, e.g. A3)",
            "wire, wins 1: reason phrase (in 2 requests, e.g. A2, A3)",
        ];
        assert_eq!(reasons, expected);
        assert_eq!(levels_of("nobody", &conformance), None);
    }
}
