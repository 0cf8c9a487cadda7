//! The summary at the end of a run in the terminal: warnings, a sentence per target, the figures, and verdicts on them.

use tandem_results::Results;
use tandem_results::experiments::capacity;

use super::agreement::{agreement_text, is_verification, served_differently};
use super::figures;
use super::scaling::{is_in, scalings};
use super::score::Score;
use super::verdict;
use super::window;

/// The summary and figures of a run, without a final line break.
pub fn summary(results: &Results) -> String {
    let score = Score::of(results);
    let groups = figures::groups(results);
    let targets = figures::target_names(results);
    let mut lines: Vec<String> =
        verdict::warnings(results, score.as_ref()).iter().map(|it| format!("Warning: {it}")).collect();
    lines.extend(verdict::protocol(results));
    lines.extend(verdict::verdicts(results, &groups, score.as_ref()).iter().map(verdict::Verdict::sentence));
    let (scalings, scaled) = scalings(results, &groups);
    let rows = figures::table(groups.iter().filter(|it| !is_in(&scaled, it)), &targets);
    if !rows.is_empty() {
        let header = [String::new(), String::new()].into_iter().chain(targets).collect();
        let rows = rows.into_iter().map(|row| [row.title, row.stat.to_owned()].into_iter().chain(row.cells).collect());
        lines.push(String::new());
        lines.extend(aligned(&std::iter::once(header).chain(rows).collect::<Vec<Vec<String>>>(), 2));
    }
    for it in scalings {
        lines.extend([String::new(), it.heading()]);
        lines.extend(aligned(&it.table(), 1));
    }
    for it in results.measurements.iter().filter(|it| it.experiment == capacity::NAME) {
        lines.extend([String::new()]);
        lines.extend(it.notes.iter().map(|note| format!("{}: {note}", it.target)));
    }
    for it in &results.agreements {
        match is_verification(results) {
            true => lines.extend(served_differently(it).into_iter().chain(it.notes.iter().cloned())),
            false => lines.extend([String::new(), agreement_text(it)]),
        }
    }
    if !results.windows.is_empty() {
        let header = ["", "", "", "", "came after", "official nodes", "real in this run"].map(str::to_owned);
        let row = |it| {
            let [target, outcome, change, seen, _, range, official, real, _] = window::cells(it);
            [outcome, target, change, seen, range, official, real]
        };
        let rows = std::iter::once(header).chain(results.windows.iter().map(row)).map(Vec::from);
        lines.push(String::new());
        lines.extend(aligned(&rows.collect::<Vec<_>>(), 4));
        let rows = window::table(results).rows;
        lines.extend(
            rows.iter().filter(|it| !it.wrong.is_empty()).map(|it| format!("{}: {}", it.name, it.wrong.concat())),
        );
    }
    lines.join("\n")
}

/// Aligns the cells of each column. The first `texts` columns are left-aligned, the others right-aligned.
pub(super) fn aligned(rows: &[Vec<String>], texts: usize) -> Vec<String> {
    let columns = rows.first().map_or(0, Vec::len);
    let width = |column: usize| rows.iter().filter_map(|row| row.get(column)).map(|it| it.chars().count()).max();
    let widths: Vec<usize> = (0..columns).map(|column| width(column).unwrap_or_default()).collect();
    let line = |row: &Vec<String>| {
        let cells = row.iter().zip(&widths).enumerate().map(|(column, (cell, &width))| match column < texts {
            true => format!("{cell:<width$}"),
            false => format!("{cell:>width$}"),
        });
        cells.collect::<Vec<_>>().join("  ").trim_end().to_owned()
    };
    rows.iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_aligned() {
        let rows = [["", "", "3xtandem"], ["Sync latency", "p50", "1.3 ms"], ["·", "p99", "–"]];
        let rows = rows.map(|row| row.map(str::to_owned).to_vec());
        let lines = aligned(&rows, 2);
        assert_eq!(
            lines,
            ["                   3xtandem", "Sync latency  p50    1.3 ms", "·             p99         –"]
        );
    }
}
