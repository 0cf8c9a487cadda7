//! The figures on faults in the documentation are those of the published runs.

use tandem_results::Outcome;

use super::figures::{RUNS, compare_parts, markdown_table};
use crate::format;
use crate::sections::faults::{AGREED, Column, KEPT, LACKED, PAUSED};
use crate::sections::language::Language;
use crate::site::matrix::Matrix;

pub(super) const PAGE: &str = "docs/under-faults.md";

/// The columns, with their headings.
const TARGETS: [(&str, &str); 5] = [
    ("3xtandem", "Tandem"),
    ("3xrnacos", "r-nacos"),
    ("3xnacos@2.3.2/database", "Nacos 2.3.2"),
    ("3xnacos@3.1.0/database", "Nacos 3.1.0"),
    ("2xnacos@2.3.2+tandem", "Nacos 2.3.2 + Tandem"),
];

/// A text for each column.
type Cells = [String; TARGETS.len()];

fn table<'a>(corner: &str, rows: impl IntoIterator<Item = (&'a str, Cells)>) -> String {
    let rows = rows.into_iter().map(|(label, cells)| [label.to_owned()].into_iter().chain(cells).collect());
    markdown_table(corner, &TARGETS.map(|(_, heading)| heading.to_owned()), rows)
}

/// These figures of a scenario at each target.
fn figures<'a>(matrix: &Matrix<'a>, scenario: &'a str, columns: &[Column]) -> Cells {
    TARGETS.map(|(target, _)| {
        let Some(played) = matrix.newest(scenario, target) else { return format::NONE.to_owned() };
        Vec::from_iter(columns.iter().map(|(_, text)| text(played.fault).unwrap())).join(" / ")
    })
}

/// The verdict on a scenario, with the time that the target took to recover if it has not failed.
fn verdict<'a>(matrix: &Matrix<'a>, scenario: &'a str, target: &'a str) -> String {
    let verdict = matrix.verdict(scenario, target).text;
    let is_timed = |outcome| matches!(outcome, Outcome::Pass | Outcome::Error);
    let timed = matrix.newest(scenario, target).filter(|played| is_timed(played.fault.outcome));
    match timed.and_then(|played| AGREED.1(played.fault)) {
        Some(time) => format!("{verdict} ({})", time.replace("< 1 poll", "immediately")),
        None => verdict,
    }
}

/// The table of the READMEs.
pub(super) fn headlines(language: Language) -> String {
    let matrix = Matrix::of(&RUNS);
    let rows = [
        (
            language.pick("Two nodes down: time without successful publishes", "两个节点宕机：配置发布中断的时间"),
            figures(&matrix, "majority-down", &[PAUSED]),
        ),
        (
            language.pick(
                "Rolling restart: time for which a subscriber lists a dead instance",
                "滚动重启：订阅者保留已下线实例的时间",
            ),
            figures(&matrix, "one-by-one-restart", &[KEPT]),
        ),
    ];
    table("", rows)
}

#[test]
fn the_analysis_has_the_verdicts_and_figures_of_the_published_runs() {
    let matrix = Matrix::of(&RUNS);
    let scenarios = || matrix.scenarios.iter().copied();
    let verdicts = scenarios().map(|scenario| (scenario, TARGETS.map(|it| verdict(&matrix, scenario, it.0))));
    let times = scenarios().map(|scenario| (scenario, figures(&matrix, scenario, &[PAUSED, KEPT, LACKED])));
    let runs = RUNS.iter().filter(|it| it.run.profile == "fault").map(|it| it.run.id.as_str());
    let runs = format!("\nRuns: {}.\n", Vec::from_iter(runs).join(", "));
    compare_parts(
        PAGE,
        &[
            table("scenario", verdicts),
            table("publishes paused / dead instance listed / live instance missing", times) + &runs,
        ],
    );
}

#[test]
fn tandem_has_passed_every_published_scenario_of_the_core() {
    let matrix = Matrix::of(&RUNS);
    let outcomes = matrix.scenarios.iter().map(|it| matrix.newest(it, "3xtandem").unwrap().fault.outcome);
    assert_eq!(Vec::from_iter(outcomes), [Outcome::Pass; 12]);
}
