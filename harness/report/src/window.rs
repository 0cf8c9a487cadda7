//! Describes in words whether changes of health came at the same time as on official nodes, for all report formats.

use tandem_results::{Results, WindowCheck};

use super::format;
use super::score;
use super::table::{Row, Table};

/// A row per verdict.
pub(super) fn table(results: &Results) -> Table {
    let row = |it: &WindowCheck| {
        let cells = cells(it);
        let [target, _, change, seen, ..] = &cells;
        Row {
            name: format!("{target}: {change}, {seen}"),
            wrong: Some(format::one_line(&it.reasons.join("; "), 400))
                .filter(|it| !it.is_empty())
                .into_iter()
                .collect(),
            cells: cells.to_vec(),
            ..Row::default()
        }
    };
    Table {
        columns: &[
            ("Target", false),
            ("Verdict", false),
            ("Change", false),
            ("Seen", false),
            ("Instances", true),
            ("Came after", true),
            ("Official nodes", true),
            ("Real in this run", true),
            ("Apart", true),
        ],
        rows: results.windows.iter().map(row).collect(),
    }
}

pub(super) fn cells(it: &WindowCheck) -> [String; 9] {
    let direction = it.direction.as_ref().map(|it| format!(", {it}")).unwrap_or_default();
    let range = |least: Option<f64>, most: Option<f64>| match least.zip(most) {
        Some((least, most)) => format!("{} to {}", format::value(least, "ms"), format::value(most, "ms")),
        None => format::NONE.to_owned(),
    };
    let samples = match it.missing {
        0 => format::count(it.samples),
        missing => format!("{} of {}", format::count(it.samples), format::count(it.samples + missing)),
    };
    [
        format::one_line(&it.target, 80),
        score::word(it.outcome).to_owned(),
        format::one_line(&format!("{}, {}", it.change, it.instances), 120),
        format::one_line(&format!("{} at {}{direction}", it.by, it.at), 120),
        samples,
        range(it.min_ms, it.max_ms),
        range(Some(it.above_ms), Some(it.at_most_ms)),
        range(it.real_min_ms, it.real_max_ms),
        it.difference.map_or_else(|| format::NONE.to_owned(), |it| format!("{it:.2}")),
    ]
}
