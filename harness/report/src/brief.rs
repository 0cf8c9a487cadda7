//! The end of `tandem compare` in the terminal: compatibility, the headline figures, what failed, and the report.

use std::path::Path;

use indexmap::IndexMap;
use tandem_results::{NOT_PLANNED, Outcome, Results};

use super::score::Score;
use super::terminal::aligned;
use super::{compatibility, figures, format, headlines, verdict};

/// The result of a run with every failure and warning, without a final line break. `out` is the folder of the run.
pub fn brief(results: &Results, out: &Path) -> String {
    let mut lines = vec![headlines::title(results), String::new()];
    lines.extend(tables(results));
    lines.extend(compatibility(results));

    let failed = failures(results);
    let nothing = failed.is_empty().then(|| "Failed: nothing".to_owned());
    let warnings = verdict::warnings(results, Score::of(results).as_ref());
    let missed = results.skipped.iter().filter(|it| it.reason != NOT_PLANNED && !it.is_failure());
    let remarks = (failed.iter().map(|it| format!("Failed: {it}")).chain(nothing))
        .chain(warnings.iter().map(|it| format!("Warning: {it}")))
        .chain(missed.map(|it| format!("Not measured: {}: {}", it.what, it.reason)))
        .chain([format!("Report: {} (--verbose prints every figure)", out.join("report.html").display())]);
    lines.extend(remarks.map(|it| format::one_line(&it, usize::MAX)));
    lines.join("\n")
}

/// The headline figures of one target so far, below its name.
pub fn medians(results: &Results, target: &str) -> String {
    let groups = figures::groups(results);
    let measured = headlines::measured(&groups).into_iter().filter(|(_, group)| group.of(target).is_some());
    let rows: Vec<_> = measured.map(|(label, group)| vec![label, group.cell(target, "p50")]).collect();
    [vec![format!("{target}, medians:")], aligned(&rows, 1)].concat().join("\n  ")
}

/// A table for each judged server, and an empty line after each.
fn compatibility(results: &Results) -> Vec<String> {
    let mut lines = Vec::new();
    for table in compatibility::tables(results) {
        let rows = std::iter::once(table.columns.map(str::to_owned)).chain(table.rows).map(Vec::from);
        lines.push(table.title);
        lines.extend(aligned(&rows.collect::<Vec<_>>(), 1));
        lines.extend(table.clients.into_iter().chain([String::new()]));
    }
    if lines.is_empty() { vec!["Compatibility: not measured".to_owned()] } else { lines }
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
        for (label, group) in headlines::measured(&groups) {
            let cells = targets.iter().map(|target| group.cell(target, "p50"));
            let is_measured = targets.iter().any(|it| group.of(it).is_some());
            rows.extend(is_measured.then(|| std::iter::once(label).chain(cells).collect()));
        }
        rows.extend(
            headlines::faults(results, targets).into_iter().map(|(label, cells)| [vec![label], cells].concat()),
        );
        aligned(&rows, 1).into_iter().chain([String::new()])
    };
    by_protocol.iter().flat_map(table).collect()
}

/// Everything that failed or could not be judged.
pub(super) fn failures(results: &Results) -> Vec<String> {
    let is_bad = |outcome| matches!(outcome, Outcome::Fail | Outcome::Error);
    let how = |outcome| if outcome == Outcome::Error { " (no verdict)" } else { "" };
    let mut failed = Vec::new();
    let mut cases: IndexMap<&str, Vec<&str>> = IndexMap::new();
    compatibility::unexplained(results).into_iter().for_each(|it| cases.entry(&it.target).or_default().push(&it.id));
    for (target, ids) in cases {
        let count = format::plural(ids.len() as u64, "API case", "API cases");
        failed.push(format!("{count} at {target}: {}", ids.join(", ")));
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
    failed.extend(results.skipped.iter().filter(|it| it.is_failure()).map(|it| format!("{}: {}", it.what, it.reason)));
    failed.dedup();
    failed
}
