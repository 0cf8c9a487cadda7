//! The end of `tandem compare` in the terminal: compatibility, the headline figures, what failed, and the report.

use std::path::Path;

use indexmap::IndexMap;

use super::figures::{self, Group};
use super::html::headline::subjects;
use super::score::{self, Score};
use super::terminal::aligned;
use super::{format, verdict};
use crate::results::{NOT_PLANNED, Outcome, Results};

/// The most lines of the whole text.
const LINES_MAX: usize = 25;

/// The most characters of a line with text from the results.
const WIDTH_MAX: usize = 160;

/// The most servers whose compatibility has a line.
const SUBJECTS_MAX: usize = 2;

/// A headline figure: its label, the experiment, and the variant without the number of connections.
pub(super) type Headline = (&'static str, &'static str, Option<(&'static str, &'static str)>);

const SATURATION: Option<(&str, &str)> = Some(("mode", "saturation"));

/// The headline figures; each is a median.
pub(super) const HEADLINES: [Headline; 11] = [
    ("Sync latency", "sync-latency", None),
    ("Push latency", "push-latency", None),
    ("Burst of registrations", "burst-convergence", Some(("from", "first request"))),
    ("Registrations", "load-register", SATURATION),
    ("Heartbeats", "load-beat", SATURATION),
    ("Queries", "load-query", SATURATION),
    ("Persistent writes", "load-persistent", SATURATION),
    ("Publishes of configurations", "load-publish", SATURATION),
    ("Reads of configurations", "load-read", SATURATION),
    ("Memory per node, idle", "memory", Some(("state", "idle and empty"))),
    ("Start-up time", "startup", Some(("clock", "wall"))),
];

/// The group of a headline figure, if the run measured it.
pub(super) fn group_of<'a>(groups: &'a [Group], (_, experiment, variant): &Headline) -> Option<&'a Group> {
    groups.iter().find(|group| {
        let labels = group.variant.iter().map(|(key, value)| (key.as_str(), value.as_str()));
        group.name == *experiment && labels.filter(|it| it.0 != "connections").eq(*variant)
    })
}

/// The result of a run in at most 25 lines, without a final line break. `out` is the folder of the run.
pub fn brief(results: &Results, out: &Path) -> String {
    let score = Score::of(results);
    let mut lines = compatibility(results, score.as_ref());
    lines.push(String::new());
    lines.extend(tables(results));

    let failed = failures(results, score.as_ref());
    let nothing = failed.is_empty().then(|| "Failed: nothing".to_owned());
    let warnings = verdict::warnings(results, score.as_ref());
    let missed = results.skipped.iter().filter(|it| it.reason != NOT_PLANNED);
    let remarks: Vec<String> = (failed.iter().map(|it| format!("Failed: {it}")).chain(nothing))
        .chain(warnings.iter().map(|it| format!("Warning: {it}")))
        .chain(missed.map(|it| format!("Not measured: {}: {}", it.what, it.reason)))
        .map(|it| format::one_line(&it, WIDTH_MAX))
        .collect();
    // One line remains for the report, and one for the number of further remarks if there are any.
    let room = LINES_MAX.saturating_sub(lines.len() + 1).max(2);
    lines.extend(format::first_lines(&remarks, if remarks.len() > room { room - 1 } else { room }, 0));
    let report = format::one_line(&out.join("report.html").to_string_lossy(), usize::MAX);
    lines.push(format!("Report: {report} (--verbose prints every figure)"));
    lines.join("\n")
}

fn compatibility(results: &Results, score: Option<&Score<'_>>) -> Vec<String> {
    let Some((score, conformance)) = score.zip(results.conformance.as_ref()) else {
        return vec!["Compatibility: not measured".to_owned()];
    };
    let line = |(column, target): (usize, String)| {
        let counts = score.total(column);
        let others = Some(score::shortfall(&counts)).filter(|it| !it.is_empty()).map(|it| format!("; {it}"));
        let (share, reference, others) = (score::share(&counts), &conformance.reference, others.unwrap_or_default());
        format::one_line(
            &format!("Compatibility: {target} matches {reference} in {share} responses{others}"),
            WIDTH_MAX,
        )
    };
    subjects(results, score).into_iter().take(SUBJECTS_MAX).map(line).collect()
}

/// A table for each protocol, and an empty line after each.
fn tables(results: &Results) -> Vec<String> {
    let groups = figures::groups(results);
    let mut by_protocol: IndexMap<&str, Vec<&str>> = IndexMap::new();
    for it in results.targets.iter().filter(|it| groups.iter().any(|group| group.of(&it.target).is_some())) {
        by_protocol.entry(&it.protocol).or_default().push(&it.target);
    }
    let table = |(protocol, targets): (&&str, &Vec<&str>)| {
        let title = if by_protocol.len() > 1 {
            format!("Medians, {}", format::one_line(protocol, 20))
        } else {
            "Medians".into()
        };
        let mut rows = vec![std::iter::once(title).chain(targets.iter().map(|it| format::one_line(it, 60))).collect()];
        for headline in &HEADLINES {
            let Some(group) = group_of(&groups, headline) else { continue };
            let cells = targets.iter().map(|target| group.cell(target, "p50"));
            let is_measured = targets.iter().any(|it| group.of(it).is_some());
            rows.extend(is_measured.then(|| std::iter::once(headline.0.to_owned()).chain(cells).collect()));
        }
        aligned(&rows, 1).into_iter().chain([String::new()])
    };
    by_protocol.iter().flat_map(table).collect()
}

/// Everything that failed or could not be judged.
fn failures(results: &Results, score: Option<&Score<'_>>) -> Vec<String> {
    let is_bad = |outcome| matches!(outcome, Outcome::Fail | Outcome::Error);
    let how = |outcome| if outcome == Outcome::Error { " (no verdict)" } else { "" };
    let mut failed = Vec::new();
    for (_, target) in score.iter().flat_map(|it| subjects(results, it)) {
        let cases = results.conformance.iter().flat_map(|it| &it.cases);
        let ids: Vec<&str> = cases.filter(|it| it.target == target && is_bad(it.outcome)).map(|it| &*it.id).collect();
        if !ids.is_empty() {
            let count = format::plural(ids.len() as u64, "API case", "API cases");
            failed.push(format!("{count} at {target}: {}", format::first_lines(&ids, 5, 0).join(", ")));
        }
    }
    let agreements = results.agreements.iter().map(|it| ("agreement of the nodes", &it.target, it.outcome));
    let windows = results.windows.iter().map(|it| ("time of a health change", &it.target, it.outcome));
    let faults = results.faults.iter().map(|it| (it.scenario.as_str(), &it.target, it.outcome));
    let verdicts = agreements.chain(windows).chain(faults).filter(|it| is_bad(it.2));
    failed.extend(verdicts.map(|(what, target, outcome)| format!("{what} at {target}{}", how(outcome))));
    for group in figures::groups(results) {
        let with_errors = group.series.iter().filter(|it| it.errors > 0);
        failed.extend(with_errors.map(|it| format!("requests of \"{}\" at {}", group.name(), it.target)));
    }
    failed.dedup();
    failed
}
