//! Describes in words whether the nodes of a target agreed, for all report formats.

use std::fmt::Write as _;

use tandem_results::{Agreement, Outcome, PairCheck, Results, VERIFY};

use super::format;
use super::score;
use super::table::{Row, Table};

/// Maximum number of differences and failures shown per target.
const LINES_MAX: usize = 10;

// Writing to a string cannot fail, so the results of `write!` below are ignored.

/// Maximum number of differences shown for `tandem verify`, whose whole result they are.
const VERIFIED_LINES_MAX: usize = 200;

/// Whether the nodes were only read.
pub(super) fn is_verification(results: &Results) -> bool {
    results.run.profile == VERIFY
}

/// How the verdicts came about.
pub(super) fn method(results: &Results) -> &'static str {
    match is_verification(results) {
        true => "Every item was read at all nodes. A difference counts only if it has lasted through further reads.",
        false => {
            "After random operations by many clients at every node: what each node replicates and serves, compared with the \
                  others and with what the clients were told."
        }
    }
}

pub(super) fn served_differently(it: &Agreement) -> Vec<String> {
    let more = (it.differing as usize).saturating_sub(VERIFIED_LINES_MAX);
    let more = (more > 0).then(|| format!("… and {} more", format::count(more as u64)));
    it.differences.iter().take(VERIFIED_LINES_MAX).map(|it| format::one_line(it, 8_000)).chain(more).collect()
}

/// The verdict of `tandem verify`, after the name of the target.
pub(super) fn verified(it: &Agreement) -> String {
    match it.outcome {
        Outcome::Pass => "serves the same at all nodes".to_owned(),
        Outcome::Fail => format!("has nodes that differ in {}", format::plural(it.differing, "item", "items")),
        _ => "could not be read completely".to_owned(),
    }
}

/// A row per verdict.
pub(super) fn table(results: &Results) -> Table {
    if is_verification(results) {
        let row = |it: &Agreement| Row {
            name: it.target.clone(),
            cells: vec![it.target.clone(), score::word(it.outcome).to_owned(), it.notes.join(". ")],
            wrong: served_differently(it),
            ..Row::default()
        };
        let columns = &[("Nodes", false), ("Verdict", false), ("What was read", false)];
        return Table { columns, rows: results.agreements.iter().map(row).collect() };
    }
    let row =
        |it: &Agreement| Row { name: it.target.clone(), cells: cells(it).to_vec(), wrong: wrong(it), ..Row::default() };
    Table {
        columns: &[
            ("Target", false),
            ("Verdict", false),
            ("Operations", false),
            ("Agreed after", true),
            ("It stayed", true),
            ("Changes along pairs", true),
        ],
        rows: results.agreements.iter().map(row).collect(),
    }
}

/// As [`table`], with the differences of `tandem verify` apart and line by line. They are too long for a cell.
pub(super) fn table_and_findings(results: &Results) -> (Table, Vec<Vec<String>>) {
    let mut table = table(results);
    let rows = table.rows.iter_mut().filter(|_| is_verification(results));
    let findings = rows.flat_map(|row| std::mem::take(&mut row.wrong));
    let findings = findings.map(|it| it.split(" – ").map(str::to_owned).collect()).collect();
    (table, findings)
}

fn cells(it: &Agreement) -> [String; 6] {
    let mut operations = format::count(it.acknowledged);
    let unclear = [(it.indefinite, "without a clear response"), (it.refused, "refused"), (it.left_out, "left out")];
    for (count, what) in unclear.into_iter().filter(|(count, _)| *count > 0) {
        let _ = write!(operations, ", {} {what}", format::count(count));
    }
    let after = it.agreed_after_ms.map_or_else(|| "never".to_owned(), |ms| format::value(ms, "ms"));
    let stayed = match (it.agreed_after_ms, it.breaks) {
        (None, _) => format::NONE.to_owned(),
        (_, 0) => format!("for {}", format::value(it.watched_ms, "ms")),
        (_, breaks) => format!("broke {}", format::plural(breaks, "time", "times")),
    };
    let held: u64 = it.pairs.iter().map(|it| it.held).sum();
    let failed: u64 = it.pairs.iter().map(|it| it.failed).sum();
    let pairs = if it.pairs.is_empty() { format::NONE.to_owned() } else { format!("{held}/{}", held + failed) };
    [it.target.clone(), score::word(it.outcome).to_owned(), operations, after, stayed, pairs]
}

/// Differences and failures.
fn wrong(it: &Agreement) -> Vec<String> {
    let failures = it.pairs.iter().flat_map(|pair| pair.failures.iter().map(move |it| (pair, it)));
    let failures = failures.map(|(pair, it)| format!("{} {}: {it}", pair.direction, pair.change));
    let all: Vec<String> = it.differences.iter().chain(&it.members).cloned().chain(failures).collect();
    format::first_lines(&all, LINES_MAX, it.differing as usize)
}

/// A row per target and direction, with the success rate of each kind of change.
pub(super) fn pairs(results: &Results) -> Vec<(String, String, String)> {
    let mut rows: Vec<(String, String, String)> = Vec::new();
    for it in &results.agreements {
        for PairCheck { change, direction, held, failed, .. } in &it.pairs {
            let text = format!("{change} {held}/{}", held + failed);
            match rows.iter_mut().find(|(target, known, _)| *target == it.target && known == direction) {
                Some((_, _, changes)) => {
                    let _ = write!(changes, ", {text}");
                }
                None => rows.push((it.target.clone(), direction.clone(), text)),
            }
        }
    }
    rows
}

/// The verdict for a terminal.
pub(super) fn agreement_text(it: &Agreement) -> String {
    let [_, outcome, operations, _, stayed, _] = cells(it);
    let mut out = match it.agreed_after_ms {
        Some(ms) => format!("{}: agreed {} after the last operation", it.target, format::value(ms, "ms")),
        None => format!("{}: did NOT agree, {} differences", it.target, format::count(it.differing)),
    };
    let limit = format::value(it.limit_ms, "ms");
    if it.agreed_after_ms.is_some_and(|ms| ms > it.limit_ms) {
        let _ = write!(out, " (TOO LATE: the limit is {limit})");
    }
    let (services, instances) = (format::count(it.services), format::count(it.instances));
    let _ = writeln!(out, "; stayed: {stayed}");
    if it.planned == 0 {
        let _ = writeln!(out, "  nothing was written");
    } else {
        let _ = writeln!(
            out,
            "  {operations} operations acknowledged on {services} services, {instances} instances in the end, {} requests \
             repeated, {} deletions of services refused",
            format::count(it.retried),
            format::count(it.deletions_refused)
        );
    }
    for pair in &it.pairs {
        let _ = writeln!(out, "  {:16} {:13} {}/{}", pair.direction, pair.change, pair.held, pair.held + pair.failed);
    }
    for it in wrong(it).iter().chain(&it.notes) {
        let _ = writeln!(out, "  {it}");
    }
    let _ = write!(out, "  verdict: {outcome}");
    out
}
