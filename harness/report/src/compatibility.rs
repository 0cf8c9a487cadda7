//! Compatibility with one version of Nacos at a glance: a row for each API, and the differences that nothing explains.

use std::collections::BTreeMap;

use serde::Serialize;
use tandem_results::cases::{is_known, is_open};
use tandem_results::client_calls::GRPC;
use tandem_results::{CaseResult, Conformance, Level, Outcome, Results, Tally};

use super::html::headline::subjects;
use super::score::Score;
use super::{format, levels};

/// The headings of [`Compatibility::rows`].
const COLUMNS: [&str; 5] = ["API", "equivalent", "differ on purpose", "known differences", "unexplained"];

/// The responses of one server, compared in what a client notices.
#[derive(Debug, Serialize)]
pub(super) struct Compatibility {
    /// `Compatibility of tandem with Nacos 2.3.2`.
    pub(super) title: String,
    /// The share among the requests of official clients, as a sentence.
    pub(super) clients: Option<String>,
    pub(super) columns: [&'static str; 5],
    pub(super) rows: Vec<[String; 5]>,
}

/// The version of the reference: `1.4.1` for `nacos@1.4.1`, `3xnacos@1.4.1` or `recordings/1.4.1`.
pub(super) fn version(conformance: &Conformance) -> &str {
    conformance.reference.rsplit(['@', '/', ':']).next().unwrap_or_default()
}

/// Whether a response differs, neither on purpose nor in a known way. Beside 1.x every byte counts, and beside later
/// versions the meaning (`compat/DIFFERENCES.md`).
pub(super) fn is_unexplained(conformance: &Conformance, case: &CaseResult) -> bool {
    let level = if version(conformance).starts_with(['2', '3']) { Level::Meaning } else { Level::Wire };
    is_open(case, level)
}

/// The judged servers with their cases, without those that were skipped.
fn tried(results: &Results) -> Vec<(String, Vec<&CaseResult>)> {
    let cases = || results.conformance.iter().flat_map(|it| &it.cases).filter(|it| it.outcome != Outcome::Skip);
    let targets = Score::of(results).map(|it| subjects(results, &it)).unwrap_or_default();
    targets
        .into_iter()
        .map(|(_, target)| (target.clone(), cases().filter(|it| it.target == target).collect()))
        .collect()
}

/// The unexplained differences of all judged servers.
pub fn unexplained(results: &Results) -> Vec<&CaseResult> {
    let cases = tried(results).into_iter().flat_map(|it| it.1);
    cases.filter(|case| results.conformance.iter().any(|it| is_unexplained(it, case))).collect()
}

/// A table for each judged server.
pub(super) fn tables(results: &Results) -> Vec<Compatibility> {
    let Some(conformance) = &results.conformance else { return Vec::new() };
    let table = |(target, cases): (String, Vec<&CaseResult>)| {
        let mut by_api: BTreeMap<&str, Vec<&CaseResult>> = BTreeMap::new();
        cases.into_iter().for_each(|it| by_api.entry(api(it)).or_default().push(it));
        let share = levels::levels_of(&target, conformance).and_then(|it| it.meaning());
        Compatibility {
            title: format::one_line(&format!("Compatibility of {target} with Nacos {}", version(conformance)), 200),
            clients: share.map(|it| format!("{it} requests of official clients get an equivalent response.")),
            columns: COLUMNS,
            rows: by_api.into_iter().rev().map(|(api, cases)| row(api, &cases)).collect(),
        }
    };
    tried(results).into_iter().map(table).collect()
}

fn api(case: &CaseResult) -> &'static str {
    match case.area.split('-').next() {
        _ if case.endpoint.starts_with(GRPC) => "gRPC",
        Some("grpc") => "gRPC",
        Some("v2") => "/v2",
        Some("v3") => "/v3",
        _ => "/v1",
    }
}

fn row(api: &str, cases: &[&CaseResult]) -> [String; 5] {
    let differing = || cases.iter().filter(|it| !it.is_alike(Level::Meaning));
    let (all, differ) = (cases.len() as u64, differing().count() as u64);
    let kept = differing().filter(|it| it.outcome == Outcome::Kept).count() as u64;
    let known = differing().filter(|it| is_known(it)).count() as u64;
    let open = cases.iter().filter(|it| is_open(it, Level::Meaning)).count() as u64;
    let share = levels::share(&Tally { alike: all - differ, kept, judged: all });
    [api.to_owned(), share, format::count(kept), format::count(known), format::count(open)]
}
