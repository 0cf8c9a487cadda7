//! Describes generated sequences of API calls in words, for all report formats.

use tandem_results::{Random, Results};

use super::format;
use super::table::{Row, Table};

/// Maximum number of lines per target.
const LINES_MAX: usize = 20;

/// A row per target.
pub(super) fn table(results: &Results) -> Table {
    let row =
        |it: &Random| Row { name: it.target.clone(), cells: cells(it).to_vec(), wrong: wrong(it), ..Row::default() };
    Table {
        columns: &[
            ("Target", false),
            ("Verdict", false),
            ("Operations", false),
            ("Responses compared", true),
            ("Sequences that differ", true),
            ("Kept on purpose", false),
            ("Seed", true),
        ],
        rows: results.random.iter().map(row).collect(),
    }
}

fn cells(it: &Random) -> [String; 7] {
    let kept: Vec<_> = it.kept.iter().map(|(id, count)| format!("{id} {}", format::count(*count))).collect();
    let sequences = format::plural(it.sequences, "sequence", "sequences");
    [
        it.target.clone(),
        outcome(it).to_owned(),
        format!("{} requests in {sequences}", format::count(it.operations)),
        format::count(it.compared),
        format::count(it.differing),
        if kept.is_empty() { format::NONE.to_owned() } else { kept.join(", ") },
        it.seed.to_string(),
    ]
}

/// Differences in the order of the results, then sequences without a verdict.
fn wrong(it: &Random) -> Vec<String> {
    let differences = it.differences.iter().map(|it| format!("{}: {}", it.steps.join(" → "), it.reason));
    let unrepeated = it.unrepeated.iter().map(|it| format!("seen once, not again: {it}"));
    let mut wrong: Vec<_> = differences.chain(unrepeated).chain(it.errors.iter().cloned()).collect();
    if it.cut_short > 0 {
        let cut = format::plural(it.cut_short, "sequence", "sequences");
        wrong.push(format!("{cut} took too long and were cut short"));
    }
    format::first_lines(&wrong, LINES_MAX, 0)
}

fn outcome(it: &Random) -> &'static str {
    match (it.differing, it.errors.is_empty() && it.sequences > 0) {
        (0, true) => "pass",
        (0, false) => "error",
        _ => "fail",
    }
}

/// The verdict for a terminal.
pub fn random_text(it: &Random) -> String {
    let [target, outcome, operations, compared, _, kept, seed] = cells(it);
    format!(
        "{target} beside {}: {operations}, {compared} responses compared, {} differ without excuse; kept on \
         purpose: {kept}; seen once and not again: {}; cut short: {}; seed {seed}; {}\nverdict: {outcome}",
        it.reference,
        format::plural(it.differing, "sequence", "sequences"),
        it.unrepeated.len(),
        it.cut_short,
        format::seconds(it.duration_s),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_that_judged_nothing_or_differed_is_no_pass() {
        let run = Random { sequences: 2, operations: 80, ..Random::default() };
        assert_eq!(outcome(&run), "pass");
        assert_eq!(outcome(&Random::default()), "error");
        assert_eq!(outcome(&Random { errors: vec!["no response".to_owned()], ..run.clone() }), "error");
        assert_eq!(outcome(&Random { differing: 1, ..run.clone() }), "fail");
        assert!(random_text(&run).ends_with("verdict: pass"));
    }
}
