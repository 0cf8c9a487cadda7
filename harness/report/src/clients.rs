//! Describes runs of official clients in words, for all report formats.

use tandem_results::{ClientRun, Counts, Outcome};

use super::format;
use super::score;
use super::table::{Row, Table};

/// A row per run: the steps passed of those tried, and how the subscriber was told of changes.
pub(super) fn table(runs: &[ClientRun]) -> Table {
    let columns = &[("Client", false), ("Target", false), ("Passed", true), ("Told", false)];
    Table { columns, rows: runs.iter().map(row).collect() }
}

fn row(run: &ClientRun) -> Row {
    let mut counts = Counts::default();
    run.steps.iter().for_each(|step| counts.add(step.outcome));
    let told = run.steps.iter().filter_map(|step| {
        let after = format::value(step.after_ms?, "ms");
        let way = step.way.as_ref().map(|way| format!(" by {way}")).unwrap_or_default();
        Some(format!("{}{way} after {after}", step.step))
    });
    let rest = run.steps.iter().filter(|step| step.outcome != Outcome::Pass);
    let client = format!("{} ({})", run.client, run.package);
    let target = [&run.target].into_iter().chain(&run.direction).cloned().collect::<Vec<_>>().join(", ");
    let passed = format!("{}/{}", counts.pass, score::tried(&counts));
    Row {
        name: format!("{client} at {target}"),
        cells: vec![client, target, passed, told.collect::<Vec<_>>().join(", ")],
        wrong: rest.map(|it| format!("{} ({}): {}", it.step, score::word(it.outcome), it.reason)).collect(),
        ..Row::default()
    }
}

/// The runs for a terminal, a line each.
pub fn clients_text(runs: &[ClientRun]) -> Vec<String> {
    let line = |it: Row| format!("{}: {}", it.name, it.cells.get(2..).unwrap_or_default().join(" passed; "));
    table(runs).rows.into_iter().map(line).collect()
}
