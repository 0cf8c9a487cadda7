//! Describes in words whether the nodes of a target agreed, for all report formats.

use std::fmt::Write as _;

use super::format;
use super::score;
use super::table::{Row, Table};
use crate::results::{Agreement, PairCheck, Results};

/// Maximum number of differences and failures shown per target.
const LINES_MAX: usize = 10;

// Writing to a string cannot fail, so the results of `write!` below are ignored.

/// A row per verdict.
pub(super) fn table(results: &Results) -> Table {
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
