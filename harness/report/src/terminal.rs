//! The parts of a report that a command prints, as plain text.

use std::path::Path;

use indexmap::IndexMap;
use tandem_results::cases::{self, Likeness};
use tandem_results::experiments::capacity;
use tandem_results::{CaseResult, Conformance, NOT_PLANNED, Outcome, Random, Results};

use super::figures::{self, Group};
use super::page::{Block, Cell, Table};
use super::scaling::{is_in, scalings};
use super::sections::language::Language;
use super::sections::{self, counts, measurements, requests, upgrade, verdicts};
use super::{compatibility, conditions, format, headlines};

/// The most differences of each kind of harm for a server, unless all are asked for.
const CAUSES_MAX: usize = 3;

/// The end of `tandem compare`: the headline figures, compatibility, every failure and warning. `out` is the folder of the run.
pub fn brief(results: &Results, out: &Path) -> String {
    let groups = figures::groups(results);
    let mut blocks = vec![Block::heading(&headlines::title(results))];
    blocks.extend(medians_of(&groups, &figures::target_names(results)).block());
    blocks.extend(sections::faults::tables(results));
    match &results.conformance {
        Some(conformance) => blocks.extend(sums(conformance)),
        None => blocks.push(Block::text("Compatibility: not measured")),
    }
    let mut lines: Vec<String> = failures(results).iter().map(|failure| format!("Failed: {failure}")).collect();
    if lines.is_empty() {
        lines.push("Failed: nothing".to_owned());
    }
    lines.extend(conditions::warnings(results, Language::English).iter().map(|warning| format!("Warning: {warning}")));
    let missed = results.skipped.iter().filter(|skipped| skipped.reason != NOT_PLANNED && !skipped.is_failure());
    lines.extend(missed.map(|skipped| format!("Not measured: {}: {}", skipped.what, skipped.reason)));
    lines.push(format!("Report: {} (--verbose prints every figure)", out.join("report.html").display()));
    let lines: Vec<String> = lines.iter().map(|line| format::one_line(line, usize::MAX)).collect();
    format!("{}\n\n{}", text(&blocks), lines.join("\n"))
}

/// The headline figures of one target so far; empty if it has none.
pub fn medians(results: &Results, target: &str) -> String {
    text(&Vec::from_iter(medians_of(&figures::groups(results), &[target.to_owned()]).block()))
}

fn medians_of(groups: &[Group], targets: &[String]) -> Table {
    let measured = headlines::measured(groups);
    let has_figure = |target: &&String| measured.iter().any(|(_, group)| group.of(target).is_some());
    let targets: Vec<&str> = targets.iter().filter(has_figure).map(String::as_str).collect();
    let mut table = Table::new(&["Medians"], &targets);
    for (label, group) in measured.iter().filter(|(_, group)| targets.iter().any(|target| group.of(target).is_some())) {
        let cells = targets.iter().map(|target| Cell::new(group.cell(target, "p50")));
        table.rows.push([Cell::new(label)].into_iter().chain(cells).collect());
    }
    table
}

/// Every figure of a run, with its warnings. Start-up and memory are left out of a run of scenarios alone.
pub fn summary(results: &Results) -> String {
    let mut blocks: Vec<Block> = conditions::warnings(results, Language::English)
        .iter()
        .map(|warning| Block::text(&format!("Warning: {warning}")))
        .collect();
    blocks.extend(conditions::protocol(results).map(|protocol| Block::text(&protocol)));
    let groups = figures::groups(results);
    let (scalings, scaled) = scalings(results, &groups);
    let single: Vec<&Group> = groups.iter().filter(|group| !is_in(&scaled, group) && !requests::has(group)).collect();
    blocks.extend(requests::section(results, &groups).blocks);
    if results.faults.is_empty() || !single.iter().all(|group| measurements::is_incidental(group)) {
        blocks.extend(measurements::table(results, &single).block());
    }
    blocks.extend(scalings.iter().flat_map(|scaling| measurements::growth_table(results, scaling)));
    for row in results.measurements.iter().filter(|row| row.experiment == capacity::NAME) {
        blocks.extend(row.notes.iter().map(|note| Block::text(&format!("{}: {note}", row.target))));
    }
    blocks.extend(sections::faults::tables(results));
    blocks.extend(results.conformance.iter().flat_map(sums));
    text(&blocks)
}

fn sums(conformance: &Conformance) -> Vec<Block> {
    let servers = compatibility::servers(conformance);
    servers.iter().flat_map(|server| counts::of_server(server, conformance, conformance.level, "")).collect()
}

/// The counts of each server, and its most harmful differences or all of them.
pub fn compatibility_text(results: &Results, is_verbose: bool) -> String {
    let Some(conformance) = &results.conformance else { return String::new() };
    let most = if is_verbose { usize::MAX } else { CAUSES_MAX };
    let mut blocks = Vec::new();
    for server in compatibility::servers(conformance) {
        blocks.extend(counts::of_server(&server, conformance, conformance.level, ""));
        let holes = cases::holes(server.target, &conformance.cases);
        blocks.extend(holes.map(|holes| Block::text(&format!("Known vulnerabilities: {holes}"))));
        if server.is_informative {
            blocks.extend(upgrade::blocks(&server, conformance, ""));
        } else {
            blocks.extend(counts::causes(&server, conformance.level, "", most));
        }
    }
    blocks.extend(verdicts::clients(results).blocks);
    text(&blocks)
}

/// The panel of each case that `is_shown` selects, as the report has it.
pub fn cases_text(conformance: &Conformance, is_shown: impl Fn(Likeness) -> bool) -> String {
    let mut by_id: IndexMap<&str, Vec<&CaseResult>> = IndexMap::new();
    for case in compatibility::servers(conformance).into_iter().flat_map(|server| server.cases) {
        if is_shown(Likeness::of(case, conformance.level)) {
            by_id.entry(&case.id).or_default().push(case);
        }
    }
    let panels = by_id.values().filter_map(|results| sections::cases::panel(results, conformance));
    text(&Vec::from_iter(panels.map(|section| Block::Panel { section, is_open: true })))
}

/// The table of attacks.
pub fn hostile_text(results: &Results) -> String {
    text(&verdicts::attacks(results).blocks)
}

/// The verdict on generated requests.
pub fn random_text(random: &Random) -> String {
    text(&Vec::from_iter(verdicts::random_table(std::slice::from_ref(random)).block()))
}

/// Everything that failed or could not be judged.
fn failures(results: &Results) -> Vec<String> {
    let mut failures = Vec::new();
    let mut ids: IndexMap<&str, Vec<&str>> = IndexMap::new();
    for case in compatibility::unexplained(results) {
        ids.entry(&case.target).or_default().push(&case.id);
    }
    for (target, ids) in ids {
        failures.push(format!(
            "{} on {target}: {}",
            format::plural(ids.len() as u64, "API case", "API cases"),
            ids.join(", ")
        ));
    }
    for fault in results.faults.iter().filter(|fault| matches!(fault.outcome, Outcome::Fail | Outcome::Error)) {
        failures.push(format!("{} on {}: {}", fault.scenario, fault.target, Cell::verdict(fault.outcome).text));
    }
    for group in figures::groups(results) {
        let with_errors = group.series.iter().filter(|series| series.errors > 0);
        failures.extend(with_errors.map(|series| format!("requests of \"{}\" on {}", group.name(), series.target)));
    }
    let unmeasured = results.skipped.iter().filter(|skipped| skipped.is_failure());
    failures.extend(unmeasured.map(|skipped| format!("{}: {}", skipped.what, skipped.reason)));
    failures.dedup();
    failures
}

/// Blocks as lines, without a final line break.
fn text(blocks: &[Block]) -> String {
    let block = |block: &Block| match block {
        Block::Heading(heading) => format!("\n{heading}\n"),
        Block::Text(cell) => with_note(cell) + "\n",
        Block::Note(note) => format!("{note}\n"),
        Block::List(cells) => cells.iter().map(|cell| format!("  {}\n", with_note(cell))).collect(),
        Block::Table(table) => format!("\n{}\n", aligned(table)),
        Block::Code(code) => format::visible(code).lines().map(|line| format!("    {line}\n")).collect(),
        Block::Folded { summary, blocks } => format!("\n{summary}:\n{}\n", text(blocks)),
        Block::Panel { section, .. } => format!("\n{}\n{}\n", section.title, text(&section.blocks)),
        Block::Drawing { .. } | Block::ByLevel(_) | Block::Cases(_) | Block::Timeline(_) => String::new(),
    };
    blocks.iter().map(block).collect::<String>().replace("\n\n\n", "\n\n").trim_matches('\n').to_owned()
}

fn with_note(cell: &Cell) -> String {
    if cell.note.is_empty() { cell.text.clone() } else { format!("{}  {}", cell.text, cell.note) }
}

/// A cell that is longer than this does not widen its column.
const COLUMN_CHARS_MAX: usize = 70;

fn aligned(table: &Table) -> String {
    let rows: Vec<Vec<String>> =
        std::iter::once(&table.head).chain(&table.rows).map(|row| row.iter().map(with_note).collect()).collect();
    let width = |column: usize| {
        let lengths = rows.iter().filter_map(|row| row.get(column)).map(|cell| cell.chars().count());
        lengths.filter(|length| *length <= COLUMN_CHARS_MAX).max().unwrap_or_default()
    };
    let widths: Vec<usize> = (0..table.head.len()).map(width).collect();
    let line = |row: &Vec<String>| {
        let cell = |(column, (text, &width)): (usize, (&String, &usize))| {
            if column < table.texts { format!("{text:<width$}") } else { format!("{text:>width$}") }
        };
        let cells: Vec<String> = row.iter().zip(&widths).enumerate().map(cell).collect();
        cells.join("  ").trim_end().to_owned() + "\n"
    };
    rows.iter().map(line).collect()
}
