//! Fault scenarios: the verdict and the figures at each target, and a panel for each run.

use indexmap::IndexSet;
use tandem_results::{Fault, FaultCheck, FaultFigure, Outcome, Results, unseen_bugs};

use super::findings::{self, Observation};
use super::language::Language;
use super::{target_cell, timeline};
use crate::format;
use crate::page::{Block, Cell, Section, Table, Tone, anchor};
use crate::precision::{self, has_enough_samples};

/// With so few runs, all panels are open. Otherwise only those without a pass are.
const OPEN_MAX: usize = 6;

/// What clients felt in a scenario.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Felt {
    pub(super) requests: u64,
    /// The requests that the first server did not serve. Official clients then try the next one.
    pub(super) unanswered: u64,
    /// The most live instances that a node lacked at one time.
    pub(super) missing: u64,
    pub(super) lost: u64,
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

    fn words(self) -> String {
        let Self { missing, lost, .. } = self;
        let unanswered = format::count(self.unanswered);
        let requests = format::count(self.requests);
        let mut parts = vec![
            format!("{unanswered} of {requests} requests failed on the first node tried"),
            format!("up to {} missing", format::plural(missing, "instance", "instances")),
        ];
        parts.extend((lost > 0).then(|| format!("{lost} acknowledged writes lost")));
        parts.extend(self.recovery());
        parts.join(", ")
    }

    /// How long the nodes took to agree after the fault, in words.
    pub(crate) fn recovery(self) -> Option<String> {
        match (self.recovery_ms, self.unrecovered_ms) {
            (Some(ms), _) if ms > 0.0 => Some(format!("recovered after {}", format::value(ms, "ms"))),
            (Some(_), _) => Some("recovered immediately".to_owned()),
            (None, watched) => watched.map(|ms| format!("not recovered after {}", format::value(ms, "ms"))),
        }
    }
}

pub(crate) fn verdict(outcome: Outcome, language: Language) -> &'static str {
    match outcome {
        Outcome::Pass => language.pick("pass", "通过"),
        Outcome::Fail => language.pick("fail", "未通过"),
        Outcome::Skip => language.pick("not supported", "不支持"),
        Outcome::Kept | Outcome::Error => language.pick("unknown", "无法判定"),
    }
}

/// The verdict on a scenario with its colour.
pub(crate) fn verdict_cell(outcome: Outcome) -> Cell {
    Cell { text: verdict(outcome, Language::English).to_owned(), ..Cell::verdict(outcome) }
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
    for target in &results.targets {
        let findings = findings_of(results, &target.target);
        if !findings.is_empty() {
            blocks.push(Block::heading(&format!("Findings on {}", target.target)));
            blocks.extend(findings);
        }
    }
    for fault in &results.faults {
        let is_open = results.faults.len() <= OPEN_MAX || fault.outcome != Outcome::Pass;
        blocks.push(Block::Panel { section: panel(fault), is_open });
    }
    Section::new("faults", "Faults", blocks)
}

fn findings_of(results: &Results, target: &str) -> Vec<Block> {
    let mut observations = Vec::new();
    for fault in results.faults.iter().filter(|fault| fault.target == target) {
        let violations = findings::violated(fault);
        observations.extend(violations.map(|check| Observation::of_violation(results, fault, check, link(fault))));
        observations.extend(Observation::of_recovery(results, fault, link(fault)));
    }
    findings::blocks(&observations)
}

/// A figure of a run in a table: the title of its column, and its text if the run has measured it.
pub(crate) type Column = (&'static str, fn(&Fault) -> Option<String>);

const FAILED: Column = ("Failed on first try", |fault| {
    let Felt { unanswered, requests, .. } = Felt::of(fault);
    Some(format!("{} of {}", format::count(unanswered), format::count(requests)))
});
const MISSING: Column = ("Missing instances", |fault| Some(format::count(Felt::of(fault).missing)));
const LOST: Column = ("Lost", |fault| Some(format::count(fault.lost_acked)));
const RESURRECTED: Column = ("Resurrected", |fault| Some(format::count(fault.resurrected)));
pub(crate) const AGREED: Column = ("Converged after", |fault| {
    let never = fault.unrecovered_ms.map(|ms| format!("more than {}", format::value(ms, "ms")));
    fault.recovery_ms.map(precision::polled).or(never)
});
pub(crate) const PAUSED: Column = ("Publishes paused", |fault| longest(fault, FaultFigure::PUBLISH_PAUSE));
pub(crate) const KEPT: Column = ("Dead instance listed", |fault| longest(fault, FaultFigure::KEPT_DEAD));
pub(crate) const LACKED: Column = ("Live instance missing", |fault| longest(fault, FaultFigure::LACKED_LIVE));
const STALE: Column = ("Stale configurations", |fault| {
    fault.checks.iter().find(|check| check.check == "no-lost-config").map(|check| format::count(check.count))
});

/// The columns by which products are compared.
pub(crate) const FELT: [Column; 6] = [FAILED, PAUSED, KEPT, LACKED, STALE, AGREED];

fn longest(fault: &Fault, what: &str) -> Option<String> {
    fault.figure(what).map(|figure| format::value(figure.max, "ms"))
}

/// The verdicts, and what subscribers and publishers felt. Both tables have a row for each scenario at each target.
pub(crate) fn tables(results: &Results) -> impl Iterator<Item = Block> {
    let names = |fault: &Fault| vec![Cell::new(&fault.scenario).link(link(fault)), target_cell(results, &fault.target)];
    let with_verdict = |fault: &Fault| [names(fault), vec![verdict_cell(fault.outcome)]].concat();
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
    let mut blocks = vec![Block::Text(verdict_cell(fault.outcome).note(Felt::of(fault).words()))];
    let terms = terms(fault);
    if !terms.is_empty() {
        blocks.push(Block::note(&terms.join(" ")));
    }
    if !fault.violations.is_empty() {
        blocks.push(Block::lines(&fault.violations));
    }
    blocks.extend(timeline::blocks(fault));
    let mut checks = Table::new(&["Check", "Verdict", "First finding"], &["Examined", "Violations"]);
    checks.rows = fault.checks.iter().map(check_row).collect();
    blocks.extend(checks.block().map(|table| Block::folded("All checks", vec![table])));
    let mut figures = Table::new(&["Figure", "Phase"], &["Samples", "p50", "p99", "max"]);
    figures.rows = fault.figures.iter().map(figure_row).collect();
    blocks.extend(figures.block().map(|table| Block::folded("All figures", vec![table])));
    if !fault.history.is_empty() {
        blocks
            .push(Block::note(&format!("The history is in the file {}, in the directory of the run.", fault.history)));
    }
    Section::new(&id(fault), &format!("{} on {}", fault.scenario, fault.target), blocks)
}

/// What the scenario does, and by which rules the run was judged.
fn terms(fault: &Fault) -> Vec<String> {
    let mut sentences = Vec::new();
    for text in [&fault.title, &fault.unsupported].into_iter().filter(|text| !text.is_empty()) {
        sentences.push(format!("{text}."));
    }
    if let Some(ms) = fault.deadline_ms {
        sentences.push(format!("The nodes were allowed {} to converge after the fault.", format::value(ms, "ms")));
    }
    if !fault.exemption.is_empty() {
        sentences.push(format!("The verdict does not affect the exit code, because {}.", fault.exemption));
    }
    sentences
}

/// A check that is not demanded is only a measurement, so it cannot fail.
fn check_row(check: &FaultCheck) -> Vec<Cell> {
    let verdict = Cell::verdict(check.outcome);
    let finding = check.violations.first().map(|violation| &violation.says).or(check.unknown.first());
    vec![
        Cell::new(&check.check),
        if check.is_demanded { verdict } else { verdict.tone(Tone::Faint).note("not required") },
        finding.map(Cell::new).unwrap_or_default(),
        check.examined.map_or_else(|| Cell::new(format::NONE), Cell::count),
        Cell::count(check.count),
    ]
}

/// The label of a figure whose name in `results.json` does not explain itself.
fn figure_label(name: &str) -> &str {
    match name {
        "a probe's change → another node" => "sync latency of the probe",
        "a service shown empty" => "time for which a service was listed as empty",
        "back from a starting official node" => "time until a starting Nacos node brought a removed instance back",
        "between two looks" => "interval between two polls",
        "gone again" => "time for which a listed instance disappeared",
        "heal → agreement" => "time from the end of the fault to convergence",
        "heal → end, without agreement" => {
            "time without convergence, from the end of the fault to the end of the run"
        }
        "how stale" => "age of stale reads",
        "looks with a gap that an official node caused" => "polls in which a Nacos node caused a missing instance",
        "not there yet" => "time until a new instance was listed",
        "owed instances shown unhealthy" => "live instances listed as unhealthy",
        "pushes older than one before" => "pushes that were older than a previous push",
        "shown after deregistration" => "time for which an instance was listed after its deregistration",
        "shown after its client" => "time for which an instance was listed after its client stopped",
        _ => name,
    }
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
        format!("{}{node}", figure_label(&figure.what)),
        phase,
        format::count(figure.samples),
        value(figure.p50),
        p99,
        value(figure.max),
    ];
    texts.map(Cell::new).into()
}
