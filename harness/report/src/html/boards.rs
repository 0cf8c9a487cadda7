//! The compatibility matrices of all published runs: one per version of Nacos and kind of cluster, with a column per
//! target.
//!
//! A column comes from the newest run of its target with a live reference, or else from the newest run with recordings.
//! Every verdict is the result of a comparison within a single run. The page only shows the columns side by side.

use serde::Serialize;
use tandem_results::named;
use tandem_results::{Results, Target};

use super::site::{RunView, live_first, run_view, version};
use super::template::{Frame, Site, VERSIONS};
use super::{Colours, matrix, reference_of};
use crate::coverage::{self, coverage};
use crate::format;
use crate::levels;
use crate::score::{self, Score};
use crate::upgrade::{Upgrade, upgrades};

#[derive(Debug, Serialize)]
pub(super) struct Page {
    #[serde(flatten)]
    frame: Frame,
    boards: Vec<BoardView>,
    /// The newest answer for each pair of versions.
    upgrades: Vec<Upgrade>,
}

#[derive(Debug, Serialize)]
struct BoardView {
    version: String,
    shape: &'static str,
    columns: Vec<ColumnView>,
    matrix: matrix::View,
}

#[derive(Debug, Serialize)]
struct ColumnView {
    target: String,
    colour: usize,
    /// Requests of official clients with an equivalent answer: `826 of 838 (98.5 %)`.
    equivalent: String,
    /// Equal answers to recorded calls: `1,172 of 1,213`.
    alike: String,
    /// Results for field cases and generated requests: `21 of 23 field cases, no generated requests`.
    beyond: String,
    kept: String,
    differ: String,
    unjudged: String,
    skipped: String,
    /// `compared with nacos@1.4.1`, `the reference itself`, `another version, held to nothing`.
    role: String,
    run: RunView,
}

named! {
    /// Kind of cluster that received the requests.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
    enum Shape {
        Single = "one server",
        Cluster = "a cluster of three",
        Mixed = "a mixed cluster, by what its members send each other",
    }
}

impl Shape {
    fn of(target: &str, results: &Results) -> Self {
        let mut cases = results.conformance.iter().flat_map(|it| &it.cases).filter(|it| it.target == target);
        match (target.contains('+'), cases.any(|it| it.id.ends_with("@cluster"))) {
            (true, _) => Shape::Mixed,
            (false, true) => Shape::Cluster,
            (false, false) => Shape::Single,
        }
    }
}

struct Board<'a> {
    version: String,
    shape: Shape,
    columns: Vec<(String, &'a Results)>,
}

/// The data of the page.
pub(super) fn page(runs: &[Results]) -> Page {
    let mut upgrades: Vec<Upgrade> = live_first(runs).flat_map(|it| &it.conformance).flat_map(upgrades).collect();
    upgrades.sort_by(|a, b| a.title.cmp(&b.title));
    upgrades.dedup_by(|a, b| a.title == b.title);
    Page {
        upgrades,
        frame: Frame::new(
            "Every API request, and whether its response equals that of real Nacos byte for byte.".to_owned(),
            Some(Site::page(VERSIONS)),
        ),
        boards: boards(runs).iter().map(board_view).collect(),
    }
}

fn boards(runs: &[Results]) -> Vec<Board<'_>> {
    let mut boards: Vec<Board<'_>> = Vec::new();
    for results in live_first(runs) {
        let (Some(version), Some(score)) = (version(results), Score::of(results)) else { continue };
        for target in score.targets {
            let shape = Shape::of(&target, results);
            let board = boards.iter_mut().find(|it| it.version == version && it.shape == shape);
            match board {
                Some(board) if board.columns.iter().any(|(known, _)| *known == target) => {}
                Some(board) => board.columns.push((target, results)),
                None => boards.push(Board { version: version.clone(), shape, columns: vec![(target, results)] }),
            }
        }
    }
    for board in &mut boards {
        // Judged servers come first, then real Nacos from the oldest version to the newest.
        board.columns.sort_by_key(|(target, results)| {
            let declared = results.targets.iter().find(|it| it.target == *target);
            (place(target, results) != 0, declared.and_then(Target::nacos_release), target.clone())
        });
    }
    boards.sort_by(|a, b| b.version.cmp(&a.version).then(a.shape.cmp(&b.shape)));
    boards
}

/// Role of a column: 0 for a judged server, 1 for the reference, 2 for another version of Nacos.
fn place(target: &str, results: &Results) -> u8 {
    let informative = results.conformance.iter().any(|it| it.informative.iter().any(|name| name == target));
    match (informative, reference_of(results) == target) {
        (true, _) => 2,
        (false, true) => 1,
        (false, false) => 0,
    }
}

fn board_view(board: &Board<'_>) -> BoardView {
    let names: Vec<String> = board.columns.iter().map(|(target, _)| target.clone()).collect();
    let colours = Colours(&names);
    let score = Score::over(&board.columns);
    let levels = board.columns.iter().filter_map(|(target, run)| levels::levels_of(target, run.conformance.as_ref()?));
    let levels: Vec<_> = levels.collect();
    let column = |(at, (target, results)): (usize, &(String, &Results))| {
        let counts = score.total(at);
        let levels = levels.iter().find(|it| it.target == *target);
        let number = |it: u32| if it == 0 { format::NONE.to_owned() } else { format::count(u64::from(it)) };
        ColumnView {
            target: format::one_line(target, 80),
            colour: colours.of(target),
            equivalent: levels.and_then(levels::Levels::meaning).unwrap_or_else(|| format::NONE.to_owned()),
            alike: score::share(&counts),
            beyond: coverage(results).iter().find(|it| it.target == *target).map_or_else(String::new, |it| {
                let [_, field, generated] = coverage::parts(it);
                format!("{field}, {generated}")
            }),
            kept: number(counts.kept),
            differ: number(counts.fail),
            unjudged: number(counts.error),
            skipped: number(counts.skip),
            role: match place(target, results) {
                2 => "another version, held to nothing".to_owned(),
                1 => "what the others are compared with".to_owned(),
                _ => format!("compared with {}", format::one_line(reference_of(results), 80)),
            },
            run: run_view(results),
        }
    };
    BoardView {
        shape: board.shape.name(),
        columns: board.columns.iter().enumerate().map(column).collect(),
        matrix: matrix::view(&levels, &format!("Nacos {}", board.version), &score, &colours),
        version: board.version.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::fixture::{NACOS, TANDEM, sample};

    #[test]
    fn runs_that_are_held_to_one_version_share_a_matrix() {
        let newer = sample();
        let mut older = sample();
        older.run.id = "older".into();
        let conformance = older.conformance.as_mut().unwrap();
        conformance.informative = vec!["3xnacos@1.1.4".into()];
        for case in &mut conformance.cases {
            if case.target == TANDEM {
                case.target = "3xnacos@1.1.4".into();
            }
        }
        for target in older.targets.iter_mut().filter(|it| it.target == NACOS) {
            target.target = "3xnacos@1.1.4".into();
            target.nodes.iter_mut().for_each(|node| node.version = "1.1.4".into());
        }
        let runs = [newer, older];
        let boards = boards(&runs);
        let columns = |at: usize| -> Vec<(&str, &str)> {
            boards[at].columns.iter().map(|(target, run)| (target.as_str(), run.run.id.as_str())).collect()
        };
        let newer = runs[0].run.id.as_str();
        assert_eq!(boards.len(), 2);
        assert_eq!(columns(0), [(TANDEM, newer), ("3xnacos@1.1.4", "older"), (NACOS, newer)]);
        assert_eq!(boards[1].shape, Shape::Mixed);
        let view = board_view(&boards[0]);
        assert_eq!(view.columns[1].role, "another version, held to nothing");
    }
}
