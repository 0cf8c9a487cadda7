//! Fault scenarios: the verdict and the figures at each target, and a panel for each run.

use indexmap::IndexSet;
use tandem_results::{Fault, FaultCheck, FaultFigure, Outcome, Results, unseen_bugs};

use super::language::{Language, say};
use super::{target_cell, timeline};
use crate::format;
use crate::page::{Block, Cell, Section, Table, Tone, anchor};
use crate::precision::{self, has_enough_samples};

/// With so few runs, all panels are open. Otherwise only those without a pass are.
const OPEN_MAX: usize = 6;

/// What clients felt in a scenario.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Felt {
    requests: u64,
    /// The requests that the first server did not serve. Official clients then try the next one.
    unanswered: u64,
    /// The most live instances that a node lacked at one time.
    missing: u64,
    lost: u64,
    recovery_ms: Option<f64>,
    unrecovered_ms: Option<f64>,
}

impl Felt {
    pub(crate) fn of(fault: &Fault) -> Self {
        Self {
            requests: fault.samples.iter().map(|sample| sample.requests).sum(),
            unanswered: fault.samples.iter().map(|sample| sample.requests.saturating_sub(sample.answered)).sum(),
            missing: fault.samples.iter().filter_map(|sample| sample.missing).max().unwrap_or_default(),
            lost: fault.lost_acked,
            recovery_ms: fault.recovery_ms,
            unrecovered_ms: fault.unrecovered_ms,
        }
    }

    /// The figures of which less is better. Each has a floor, below which one run cannot tell two targets apart.
    pub(super) fn harms(self) -> [f64; 4] {
        let unanswered = self.unanswered as f64 / self.requests.max(1) as f64;
        let recovery_ms = self.recovery_ms.or(self.unrecovered_ms).unwrap_or_default();
        [self.lost as f64, unanswered.max(0.01), (self.missing as f64).max(1.0), recovery_ms.max(1000.0)]
    }

    pub(crate) fn words(self, language: Language) -> String {
        let Self { unanswered, missing, lost, .. } = self;
        let requests = format::count(self.requests);
        let mut parts = vec![
            say!(
                language,
                "{unanswered} of {requests} requests failed at their first node",
                "{requests} 个请求中有 {unanswered} 个在首选节点失败"
            ),
            say!(language, "at most {missing} instances missing", "最多缺少 {missing} 个实例"),
        ];
        parts.extend(
            (lost > 0).then(|| say!(language, "{lost} acknowledged writes lost", "丢失 {lost} 次已确认的写入")),
        );
        if let Some(ms) = self.recovery_ms {
            let time = format::value(ms, "ms");
            parts.push(match ms > 0.0 {
                true => say!(language, "all nodes agree {time} after its end", "故障结束 {time} 后所有节点一致"),
                false => say!(language, "all nodes agree at its end", "故障结束时所有节点已一致"),
            });
        }
        if let Some(time) = self.unrecovered_ms.map(|ms| format::value(ms, "ms")) {
            parts.push(say!(language, "no agreement within {time}", "{time} 内未达成一致"));
        }
        parts.join(language.pick(", ", "，"))
    }
}

pub(super) fn verdict(outcome: Outcome, language: Language) -> &'static str {
    match outcome {
        Outcome::Pass => language.pick("pass", "通过"),
        Outcome::Fail => language.pick("fail", "未通过"),
        _ => language.pick("unknown", "无法判定"),
    }
}

fn id(fault: &Fault) -> String {
    format!("{}-{}", anchor("fault", &fault.scenario), anchor("at", &fault.target))
}

/// The link to the panel of a run.
pub(crate) fn link(fault: &Fault) -> String {
    format!("#{}", id(fault))
}

pub(super) fn section(results: &Results) -> Section {
    let mut blocks = Vec::from_iter(tables(results));
    let scenarios: IndexSet<&str> = results.faults.iter().map(|fault| fault.scenario.as_str()).collect();
    for scenario in scenarios {
        blocks.extend(unseen_bugs(&results.faults, scenario).map(|says| Block::note(&format!("{scenario}: {says}."))));
    }
    for fault in &results.faults {
        let is_open = results.faults.len() <= OPEN_MAX || fault.outcome != Outcome::Pass;
        blocks.push(Block::Panel { section: panel(fault), is_open });
    }
    Section::new("faults", "Faults", blocks)
}

/// A figure of a run in a table: the title of its column, and its text if the run has measured it.
pub(crate) type Column = (&'static str, fn(&Fault) -> Option<String>);

const FAILED: Column = ("Failed at the first node", |fault| {
    let Felt { unanswered, requests, .. } = Felt::of(fault);
    Some(format!("{} of {}", format::count(unanswered), format::count(requests)))
});
const MISSING: Column = ("Missing at most", |fault| Some(format::count(Felt::of(fault).missing)));
const LOST: Column = ("Lost", |fault| Some(format::count(fault.lost_acked)));
const RESURRECTED: Column = ("Resurrected", |fault| Some(format::count(fault.resurrected)));
const AGREED: Column = ("All agree after", |fault| {
    let never = fault.unrecovered_ms.map(|ms| format!("more than {}", format::value(ms, "ms")));
    fault.recovery_ms.map(precision::polled).or(never)
});
pub(crate) const PAUSED: Column = ("Publishes paused", |fault| longest(fault, FaultFigure::PUBLISH_PAUSE));
pub(crate) const KEPT: Column = ("Dead instance kept", |fault| longest(fault, FaultFigure::KEPT_DEAD));
pub(crate) const LACKED: Column = ("Live instance lacking", |fault| longest(fault, FaultFigure::LACKED_LIVE));
const STALE: Column = ("Stale configurations", |fault| {
    fault.checks.iter().find(|check| check.check == "no-lost-config").map(|check| format::count(check.count))
});

/// The columns by which products are compared.
pub(crate) const FELT: [Column; 6] = [FAILED, PAUSED, KEPT, LACKED, STALE, AGREED];

fn longest(fault: &Fault, what: &str) -> Option<String> {
    fault.figures.iter().find(|figure| figure.what == what).map(|figure| format::value(figure.max, "ms"))
}

/// The verdicts, and what subscribers and publishers felt. Both tables have a row for each scenario at each target.
pub(crate) fn tables(results: &Results) -> impl Iterator<Item = Block> {
    let names = |fault: &Fault| vec![Cell::new(&fault.scenario).link(link(fault)), target_cell(results, &fault.target)];
    let with_verdict = |fault: &Fault| [names(fault), vec![Cell::verdict(fault.outcome)]].concat();
    let faults = Vec::from_iter(&results.faults);
    let counts = [FAILED, MISSING, LOST, RESURRECTED, AGREED];
    let verdicts = table(&faults, &["Scenario", "Target", "Verdict"], with_verdict, &counts);
    verdicts.into_iter().chain(table(&faults, &["Scenario", "Target"], names, &[PAUSED, KEPT, LACKED, STALE]))
}

/// A row for each run: its `texts` under these titles, and its figures. Only columns that a run has measured are there.
pub(crate) fn table(
    faults: &[&Fault],
    titles: &[&str],
    texts: impl Fn(&Fault) -> Vec<Cell>,
    columns: &[Column],
) -> Option<Block> {
    let columns = Vec::from_iter(columns.iter().filter(|(_, text)| faults.iter().any(|fault| text(fault).is_some())));
    let mut table = Table::new(titles, &Vec::from_iter(columns.iter().map(|(title, _)| *title)));
    for fault in faults {
        let figures = columns.iter().map(|(_, text)| Cell::new(text(fault).as_deref().unwrap_or(format::NONE)));
        table.rows.push(texts(fault).into_iter().chain(figures).collect());
    }
    table.block().filter(|_| !columns.is_empty())
}

fn panel(fault: &Fault) -> Section {
    let mut blocks = vec![Block::Text(Cell::verdict(fault.outcome).note(Felt::of(fault).words(Language::English)))];
    if !fault.violations.is_empty() {
        blocks.push(Block::lines(&fault.violations));
    }
    blocks.extend(timeline::blocks(fault));
    let mut checks = Table::new(&["Check", "Verdict", "First finding"], &["Examined", "Violations"]);
    checks.rows = fault.checks.iter().map(check_row).collect();
    blocks.extend(checks.block().map(|table| Block::folded("Every check", vec![table])));
    let mut figures = Table::new(&["Figure", "Phase"], &["Samples", "p50", "p99", "max"]);
    figures.rows = fault.figures.iter().map(figure_row).collect();
    blocks.extend(figures.block().map(|table| Block::folded("Every figure", vec![table])));
    if !fault.history.is_empty() {
        blocks.push(Block::note(&format!("The history is {}, in the folder of the run.", fault.history)));
    }
    Section::new(&id(fault), &format!("{} at {}", fault.scenario, fault.target), blocks)
}

/// A check that is not demanded is only a measurement, so it cannot fail.
fn check_row(check: &FaultCheck) -> Vec<Cell> {
    let verdict = Cell::verdict(check.outcome);
    let finding = check.violations.first().map(|violation| &violation.says).or(check.unknown.first());
    vec![
        Cell::new(&check.check),
        if check.is_demanded { verdict } else { verdict.tone(Tone::Faint).note("not demanded") },
        finding.map(Cell::new).unwrap_or_default(),
        check.examined.map_or_else(|| Cell::new(format::NONE), Cell::count),
        Cell::count(check.count),
    ]
}

fn figure_row(figure: &FaultFigure) -> Vec<Cell> {
    let value = |value: f64| match figure.unit.as_str() {
        "1" => format::count(value.max(0.0) as u64),
        "ms" => precision::polled(value),
        unit => format::value(value, unit),
    };
    let node = figure.node.map(|node| format!(", node {node}")).unwrap_or_default();
    let p99 = if has_enough_samples("p99", figure.samples) { value(figure.p99) } else { format::NONE.to_owned() };
    let phase = figure.phase.as_deref().unwrap_or(format::NONE).to_owned();
    let texts = [
        format!("{}{node}", figure.what),
        phase,
        format::count(figure.samples),
        value(figure.p50),
        p99,
        value(figure.max),
    ];
    texts.map(Cell::new).into()
}
