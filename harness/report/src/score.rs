//! Arranges conformance cases for reading: counts by area, and by endpoint and group of parameters. The cases behind
//! every count stay available.
//!
//! The counts are computed from the cases, so every number matches its cases.

use std::collections::BTreeMap;

use tandem_results::cases::FIELD;
use tandem_results::{CaseResult, Conformance, Counts, Level, Outcome, Results};

use super::coverage;
use super::figures;
use super::format;

/// Arranged cases of a run, or of several runs with the same reference version.
#[derive(Debug)]
pub(super) struct Score<'a> {
    /// Targets in the order of the columns.
    pub(super) targets: Vec<String>,
    /// Whether each column is another version of Nacos, which is reported but not judged.
    pub(super) informative: Vec<bool>,
    /// Counts by area and column. Field cases do not belong to an area.
    pub(super) areas: Vec<(String, Vec<Counts>)>,
    /// Rows in the order of their first case. Rows of the same endpoint are together.
    pub(super) endpoints: Vec<Endpoint<'a>>,
    /// Whether the summary in the file contradicts its cases.
    pub(super) disagrees: bool,
}

/// An endpoint and group of parameters, with its cases.
#[derive(Debug)]
pub(super) struct Endpoint<'a> {
    /// Method and path, e.g. `POST /nacos/v1/ns/instance`.
    pub(super) name: String,
    /// Group of parameters, e.g. `metadata`; empty in old results.
    pub(super) group: String,
    /// Counts by column.
    pub(super) counts: Vec<Counts>,
    /// Cases in the order of the file.
    pub(super) cases: Vec<Case<'a>>,
}

/// A case with the results of all targets.
#[derive(Debug)]
pub(super) struct Case<'a> {
    /// Id of the case.
    pub(super) id: &'a str,
    /// Columns and results.
    pub(super) results: Vec<(usize, &'a CaseResult)>,
}

impl<'a> Score<'a> {
    /// Arranges the cases of a run; `None` when there are none.
    pub(super) fn of(results: &'a Results) -> Option<Self> {
        let conformance = results.conformance.as_ref()?;
        let mut targets = figures::target_names(results);
        targets.retain(|target| conformance.cases.iter().any(|case| case.target == *target));
        let columns: Vec<(String, &Results)> = targets.into_iter().map(|target| (target, results)).collect();
        Some(Self { disagrees: disagrees(conformance), ..Self::over(&columns) })
    }

    /// Arranges cases of several runs. Each column has a target and its run.
    pub(super) fn over(columns: &[(String, &'a Results)]) -> Self {
        let width = columns.len();
        let is_informative = |(target, results): &(String, &Results)| {
            results.conformance.iter().any(|it| it.informative.iter().any(|name| name == target))
        };
        let informative: Vec<bool> = columns.iter().map(is_informative).collect();
        let mut areas: BTreeMap<&str, Vec<Counts>> = BTreeMap::new();
        let mut endpoints: Vec<Endpoint<'a>> = Vec::new();
        let mut endpoint_at: BTreeMap<(&str, &str), usize> = BTreeMap::new();
        let mut case_at: BTreeMap<(&str, &str, &str), usize> = BTreeMap::new();
        // The order of cases follows their files, so that rows do not depend on the order of the runs.
        let judged = columns.iter().enumerate().flat_map(|(column, (target, results))| {
            let cases = results.conformance.iter().flat_map(|it| &it.cases).filter(move |it| it.target == *target);
            cases.map(move |case| (column, case))
        });
        // Old results have no groups. Their cases get the group from another run.
        let known: BTreeMap<&str, &str> = judged
            .clone()
            .filter(|(_, it)| !it.group.is_empty())
            .map(|(_, it)| (it.id.as_str(), it.group.as_str()))
            .collect();
        for (column, case) in judged {
            let outcome = outcome(case, informative.get(column) == Some(&true));
            let group = known.get(case.id.as_str()).copied().unwrap_or_default();
            // Every field case has a row of its own, whatever the endpoints of its steps.
            let (endpoint, group) = if case.area == FIELD {
                (FIELD, coverage::case_of(&case.id))
            } else {
                let area = areas.entry(&case.area).or_insert_with(|| vec![Counts::default(); width]);
                count(area, column, outcome);
                (case.endpoint.as_str(), group)
            };
            let at = *endpoint_at.entry((endpoint, group)).or_insert_with(|| {
                endpoints.push(Endpoint {
                    name: endpoint.to_owned(),
                    group: group.to_owned(),
                    counts: vec![Counts::default(); width],
                    cases: Vec::new(),
                });
                endpoints.len() - 1
            });
            let Some(row) = endpoints.get_mut(at) else { continue };
            count(&mut row.counts, column, outcome);
            let at = *case_at.entry((endpoint, group, &case.id)).or_insert_with(|| {
                row.cases.push(Case { id: &case.id, results: Vec::new() });
                row.cases.len() - 1
            });
            if let Some(row) = row.cases.get_mut(at) {
                row.results.push((column, case));
            }
        }
        let mut first: BTreeMap<String, usize> = BTreeMap::new();
        for (at, endpoint) in endpoints.iter().enumerate() {
            first.entry(endpoint.name.clone()).or_insert(at);
        }
        endpoints.sort_by_key(|it| first.get(&it.name).copied());
        Self {
            informative,
            targets: columns.iter().map(|(target, _)| target.clone()).collect(),
            areas: areas.into_iter().map(|(area, counts)| (area.to_owned(), counts)).collect(),
            endpoints,
            disagrees: false,
        }
    }

    /// Outcome of a case in a column.
    pub(super) fn outcome(&self, column: usize, case: &CaseResult) -> Outcome {
        outcome(case, self.informative.get(column) == Some(&true))
    }

    /// Counts of a column over all recorded calls.
    pub(super) fn total(&self, column: usize) -> Counts {
        let mut sum = Counts::default();
        self.areas.iter().filter_map(|(_, counts)| counts.get(column)).for_each(|it| sum.merge(it));
        sum
    }
}

/// Every answer of another version of Nacos has some header that 1.4.1 does not send. Such a case passes if a client
/// would notice no difference.
fn outcome(case: &CaseResult, is_informative: bool) -> Outcome {
    if is_informative && case.is_alike(Level::Meaning) { Outcome::Pass } else { case.outcome }
}

fn count(counts: &mut [Counts], column: usize, outcome: Outcome) {
    if let Some(counts) = counts.get_mut(column) {
        counts.add(outcome);
    }
}

fn disagrees(conformance: &Conformance) -> bool {
    let mut counted: BTreeMap<String, BTreeMap<String, Counts>> = BTreeMap::new();
    for case in &conformance.cases {
        counted.entry(case.target.clone()).or_default().entry(case.area.clone()).or_default().add(case.outcome);
    }
    counted != conformance.summary
}

/// Number of tried cases. Skipped cases never count as passed.
pub(super) fn tried(counts: &Counts) -> u64 {
    u64::from(counts.pass) + u64::from(counts.kept) + u64::from(counts.fail) + u64::from(counts.error)
}

/// Number of all cases, including skipped ones.
pub(super) fn all(counts: &Counts) -> u64 {
    tried(counts) + u64::from(counts.skip)
}

/// Passed and tried cases, e.g. `1,203 of 1,210`.
pub(super) fn share(counts: &Counts) -> String {
    format!("{} of {}", format::count(u64::from(counts.pass)), format::count(tried(counts)))
}

/// `4 differ, 3 could not be judged, 7 differ on purpose, 2 not tried`; empty when everything passed.
pub(super) fn shortfall(counts: &Counts) -> String {
    let parts = [
        (counts.fail, "differ", "differs"),
        (counts.error, "could not be judged", "could not be judged"),
        (counts.kept, "differ on purpose", "differs on purpose"),
        (counts.skip, "not tried", "not tried"),
    ];
    let words: Vec<String> = parts
        .iter()
        .filter(|(number, ..)| *number > 0)
        .map(|(number, many, one)| {
            format!("{} {}", format::count(u64::from(*number)), if *number == 1 { one } else { many })
        })
        .collect();
    words.join(", ")
}

/// Short form of [`shortfall`], e.g. `4 differ, 7 kept`.
pub(super) fn brief(counts: &Counts) -> String {
    let differ = if counts.fail == 1 { "differs" } else { "differ" };
    let parts =
        [(counts.fail, differ), (counts.error, "not judged"), (counts.kept, "kept"), (counts.skip, "not tried")];
    let said = parts.iter().filter(|(number, _)| *number > 0);
    said.map(|(number, what)| format!("{} {what}", format::count(u64::from(*number)))).collect::<Vec<_>>().join(", ")
}

/// The name of an outcome in `results.json`.
pub(super) fn word(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::Pass => "pass",
        Outcome::Fail => "fail",
        Outcome::Kept => "kept",
        Outcome::Skip => "skip",
        Outcome::Error => "error",
    }
}
