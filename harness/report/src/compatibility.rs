//! Counts the API cases of a run. Every table, sentence, badge and exit code takes its numbers from here. They rest on
//! [`Likeness`], like the verdicts in `results.json` and `junit.xml`.

use std::cmp::Reverse;

use indexmap::IndexSet;
use tandem_results::cases::{EXPECTATIONS, FIELD, Likeness, PROGRAM, REFUSED, has_tag, is_open};
use tandem_results::client_calls::{ClientCall, GRPC};
use tandem_results::harm::{Effect, Harm};
use tandem_results::{CaseResult, Conformance, Level, Results};

use super::format;

/// A server with its cases.
#[derive(Debug)]
pub(crate) struct Server<'a> {
    pub(crate) target: &'a str,
    /// Whether it is another version of Nacos, whose differences are no faults.
    pub(crate) is_informative: bool,
    pub(crate) cases: Vec<&'a CaseResult>,
}

/// The API cases of a run beside a version of Nacos. The steps of programs are none.
pub(crate) fn beside_nacos(results: &Results) -> Option<&Conformance> {
    let conformance = results.conformance.as_ref()?;
    let has_api_cases = conformance.cases.iter().any(|case| !case.area.starts_with(PROGRAM));
    version(conformance).filter(|_| has_api_cases).map(|_| conformance)
}

/// The servers that were compared with the reference; the reference itself if there is no other.
pub(crate) fn servers(conformance: &Conformance) -> Vec<Server<'_>> {
    let mut targets: IndexSet<&str> = conformance.cases.iter().map(|case| case.target.as_str()).collect();
    if targets.len() > 1 {
        targets.shift_remove(conformance.reference.as_str());
    }
    let server = |target| Server {
        target,
        is_informative: conformance.informative.iter().any(|name| name == target),
        cases: conformance.cases.iter().filter(|case| case.target == target).collect(),
    };
    targets.into_iter().map(server).collect()
}

/// The cases that fail a run: they differ at its level, and no row of the list says so.
pub fn unexplained(results: &Results) -> Vec<&CaseResult> {
    let Some(conformance) = &results.conformance else { return Vec::new() };
    let held = servers(conformance).into_iter().filter(|server| !server.is_informative);
    held.flat_map(|server| server.cases).filter(|case| is_open(case, conformance.level)).collect()
}

/// The version of the reference: `1.4.1` for `nacos@1.4.1`, `3xnacos@1.4.1` or `recordings/1.4.1`.
pub(crate) fn version(conformance: &Conformance) -> Option<&str> {
    conformance
        .reference
        .rsplit(['@', '/', ':'])
        .next()
        .filter(|version| version.starts_with(|c: char| c.is_ascii_digit()))
}

/// `Nacos 2.3.2`, or whatever else the responses were held to.
pub(crate) fn reference_name(conformance: &Conformance) -> String {
    match version(conformance) {
        Some(version) => format!("Nacos {version}"),
        None if conformance.reference == EXPECTATIONS => "the file's expectation".to_owned(),
        None => conformance.reference.clone(),
    }
}

/// So many of all.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Share {
    pub(crate) same: u64,
    pub(crate) all: u64,
}

impl Share {
    /// The number of those that are not the same.
    pub(crate) fn differing(self) -> u64 {
        self.all - self.same
    }

    /// `690 of 857 (80.5 %)`.
    pub(crate) fn words(self) -> String {
        match self.all {
            0 => format::NONE.to_owned(),
            all => {
                format!("{} of {} ({})", format::count(self.same), format::count(all), format::percent(self.same, all))
            }
        }
    }
}

/// The counts of some cases at a level.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Sum {
    /// The requests that work at the reference.
    pub(crate) working: Share,
    /// Those that it refuses. A server that refuses everything is the same there too.
    pub(crate) refused: Share,
    /// The requests that work at the reference, and fail at the server.
    pub(crate) failing: u64,
    pub(crate) on_purpose: u64,
    pub(crate) known: u64,
    /// With those that got no response.
    pub(crate) unexplained: u64,
    /// The requests that were not sent, or whose responses are not judged.
    pub(crate) skipped: u64,
}

impl Sum {
    pub(crate) fn of<'a>(cases: impl IntoIterator<Item = &'a CaseResult>, level: Level) -> Self {
        let mut sum = Self::default();
        for case in cases {
            let likeness = Likeness::of(case, level);
            match likeness {
                Likeness::Unexplained | Likeness::Unknown => sum.unexplained += 1,
                Likeness::Known => sum.known += 1,
                Likeness::OnPurpose => sum.on_purpose += 1,
                Likeness::Same => {}
                Likeness::Skipped => sum.skipped += 1,
            }
            sum.failing += u64::from(Effect::of(case, level) == Some(Effect::Fails));
            let share = if has_tag(case, REFUSED) { &mut sum.refused } else { &mut sum.working };
            share.same += u64::from(likeness == Likeness::Same);
            share.all += u64::from(likeness != Likeness::Skipped);
        }
        sum
    }

    pub(crate) fn tried(&self) -> u64 {
        self.working.all + self.refused.all
    }

    pub(crate) fn differing(&self) -> u64 {
        self.on_purpose + self.known + self.unexplained
    }

    /// The number of differing requests with this effect. The three effects add up to [`Self::differing`].
    pub(crate) fn with_effect(&self, effect: Effect) -> u64 {
        match effect {
            Effect::Fails => self.failing,
            Effect::Changes => self.working.differing() - self.failing,
            Effect::Refused => self.refused.differing(),
        }
    }
}

impl Server<'_> {
    /// The counts of the cases that meet a condition.
    pub(crate) fn sum(&self, level: Level, is_counted: impl Fn(&CaseResult) -> bool) -> Sum {
        Sum::of(self.cases.iter().copied().filter(|case| is_counted(case)), level)
    }

    /// The requests that official clients send, and that work at the reference.
    pub(crate) fn of_clients(&self, level: Level) -> Share {
        self.sum(level, is_of_clients).working
    }
}

/// Whether official clients send such a request.
pub(crate) fn is_of_clients(case: &CaseResult) -> bool {
    case.area != FIELD && ClientCall::of(&case.endpoint).is_some()
}

/// The key that sorts the causes of differences: by their harm, then those that official clients notice, then the frequent ones.
pub(crate) fn urgency(harm: Harm, cases: &[&CaseResult]) -> (Harm, bool, Reverse<usize>) {
    let reaches_clients = cases.iter().any(|case| is_of_clients(case));
    (harm.rank(), !reaches_clients, Reverse(cases.len()))
}

/// The APIs in the order of reports.
pub(crate) const APIS: [&str; 4] = ["gRPC", "/v3", "/v2", "/v1"];

/// The one of [`APIS`] that a case uses. Paths without a version count as `/v1`.
pub(crate) fn api(case: &CaseResult) -> &'static str {
    match case.area.split('-').next() {
        _ if case.endpoint.starts_with(GRPC) => "gRPC",
        Some("grpc") => "gRPC",
        _ if case.endpoint.contains("/v3/") => "/v3",
        _ if case.endpoint.contains("/v2/") => "/v2",
        _ => "/v1",
    }
}
