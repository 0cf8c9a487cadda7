//! Describes attacks and their effect on a normal client in words, for all report formats.

use indexmap::IndexSet;
use tandem_results::{Hostile, Results};

use super::format;
use super::score;
use super::table::{Row, Table};
use super::terminal::aligned;

/// Description of the method.
pub(super) const METHOD: &str = "One host attacks a node while a client from another one goes on with heartbeats, lists and \
                                 changes at 50 calls per second. The figures are what that client saw, from the beginning \
                                 of the attack until the node was normal again; a failed call counts with 3 s. Real Nacos \
                                 is shown and not judged.";

/// A row per attack and target, grouped by attack.
pub(super) fn table(results: &Results) -> Table {
    let attacks: IndexSet<&str> = results.hostile.iter().map(|it| it.attack.as_str()).collect();
    let of = |name| results.hostile.iter().filter(move |it| it.attack == name);
    Table {
        columns: &[
            ("Attack", false),
            ("Target", false),
            ("Verdict", false),
            ("p99", true),
            ("Longest", true),
            ("Errors", true),
            ("Lost", true),
            ("Disturbed", true),
            ("Memory", true),
        ],
        rows: attacks.into_iter().flat_map(of).map(row).collect(),
    }
}

fn row(it: &Hostile) -> Row {
    let verdict = match it.outcome {
        Some(outcome) => score::word(outcome),
        // A target that is not judged.
        None if it.survived => "shown",
        None => "died",
    };
    let (attack, target) = (format::one_line(&it.attack, 80), format::one_line(&it.target, 80));
    let cells = vec![
        attack.clone(),
        target.clone(),
        verdict.to_owned(),
        format::value(it.p99_ms, "ms"),
        format::value(it.max_ms, "ms"),
        format::count(it.errors),
        format::count(it.lost),
        if it.disturbed_ms > 0.0 { format::value(it.disturbed_ms, "ms") } else { format::NONE.to_owned() },
        format::value(it.memory_bytes as f64, "bytes"),
    ];
    Row {
        name: format!("{attack} at {target}"),
        cells,
        wrong: Some(format::one_line(&it.reason, 300)).filter(|it| !it.is_empty()).into_iter().collect(),
        hint: format::one_line(&format!("{}: {}", it.does, it.why), 400),
    }
}

/// The table for a terminal.
pub fn hostile_text(results: &Results) -> String {
    let Table { columns, rows } = table(results);
    let head = columns.iter().map(|(name, _)| name.to_lowercase()).collect();
    let lines: Vec<Vec<String>> = std::iter::once(head).chain(rows.iter().map(|it| it.cells.clone())).collect();
    let reasons = std::iter::once(String::new()).chain(rows.iter().map(|it| it.wrong.concat()));
    let with_reason = |(row, reason): (String, String)| match reason.as_str() {
        "" => format!("{row}\n"),
        _ => format!("{row}\n    {reason}\n"),
    };
    aligned(&lines, 3).into_iter().zip(reasons).map(with_reason).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::fixture::sample;

    #[test]
    fn targets_of_an_attack_stand_below_each_other() {
        let mut results = sample();
        let of = |attack: &str, target: &str| Hostile {
            attack: attack.to_owned(),
            target: target.to_owned(),
            ..Hostile::default()
        };
        results.hostile = vec![of("a", "tandem"), of("b", "tandem"), of("a", "nacos"), of("b", "nacos")];
        let seen: Vec<String> = table(&results).rows.into_iter().map(|it| it.name).collect();
        assert_eq!(seen, ["a at tandem", "a at nacos", "b at tandem", "b at nacos"]);
        assert_eq!(hostile_text(&results).lines().count(), 5);
    }
}
