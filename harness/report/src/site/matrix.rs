//! The page of a site with the runs of `tandem fault`: each scenario at each target.
//!
//! A cell is the newest run of its scenario at its target. A violation is a *finding* only if two runs of that commit have
//! violated the same check, each on a machine that was not overloaded.

use std::collections::BTreeSet;

use indexmap::IndexMap;
use tandem_results::{Fault, FaultCheck, NOT_SUPPORTED, Outcome, Results, quoted};

use super::pages::{page, report_of};
use crate::conditions;
use crate::page::{Block, Cell, Page, Section, Table, Tone, anchor};
use crate::sections::faults::{self, Felt};
use crate::sections::findings::{self, Observation};
use crate::sections::language::Language;
use crate::sections::setup;

const FIGURES: &str = "Times are measured from the first fault on, and each time is the longest in its run. Publishes \
    count as paused while any node without a fault acknowledges no publish. If all nodes have a fault, they count as \
    paused while no node acknowledges a publish. An instance is dead once its client has deregistered it or has \
    stopped. Dead and missing instances refer to the lists that gRPC subscribers hold. A configuration is stale if a \
    node lacks it, or serves old content, after its publish was acknowledged. A request that fails on the first node \
    counts as failed, although official clients then try the next node.";

/// A scenario at a target in one run.
#[derive(Clone, Copy)]
pub(crate) struct Played<'a> {
    pub(crate) results: &'a Results,
    pub(crate) fault: &'a Fault,
}

impl<'a> Played<'a> {
    fn link(self) -> String {
        format!("{}{}", report_of(self.results), faults::link(self.fault))
    }
}

/// The runs of `tandem fault` in a site.
pub(crate) struct Matrix<'a> {
    runs: Vec<&'a Results>,
    pub(crate) scenarios: BTreeSet<&'a str>,
    pub(crate) targets: BTreeSet<&'a str>,
    /// By scenario and target, the newest first.
    played: IndexMap<[&'a str; 2], Vec<Played<'a>>>,
}

impl<'a> Matrix<'a> {
    /// `runs` begin with the newest.
    pub(crate) fn of(runs: &'a [Results]) -> Self {
        let runs = Vec::from_iter(runs.iter().filter(|results| results.run.profile == "fault"));
        let mut played = IndexMap::<_, Vec<_>>::new();
        for results in &runs {
            for fault in &results.faults {
                played.entry([&*fault.scenario, &*fault.target]).or_default().push(Played { results, fault });
            }
        }
        let scenarios = played.keys().map(|[scenario, _]| *scenario).collect();
        let targets = played.keys().map(|[_, target]| *target).collect();
        Self { runs, scenarios, targets, played }
    }

    fn all(&self, scenario: &'a str, target: &'a str) -> &[Played<'a>] {
        self.played.get(&[scenario, target]).map_or(&[], Vec::as_slice)
    }

    pub(crate) fn newest(&self, scenario: &'a str, target: &'a str) -> Option<Played<'a>> {
        self.all(scenario, target).first().copied()
    }

    /// The runs of a cell at the commit of the newest one.
    fn repetitions(&self, scenario: &'a str, target: &'a str) -> Vec<Played<'a>> {
        let all = self.all(scenario, target);
        let commit = all.first().map(|newest| &newest.results.run.git_commit);
        all.iter().filter(|played| Some(&played.results.run.git_commit) == commit).copied().collect()
    }

    /// The checks that two undisturbed runs have violated, each with the newer run.
    fn findings(&self, scenario: &'a str, target: &'a str) -> Vec<(Played<'a>, &'a FaultCheck)> {
        let mut by_check = IndexMap::<&str, Vec<_>>::new();
        for played in self.repetitions(scenario, target) {
            for check in findings::violated(played.fault)
                .filter(|_| conditions::disturbances(played.results, Language::English).is_empty())
            {
                by_check.entry(&check.check).or_default().push((played, check));
            }
        }
        by_check.values().filter(|runs| runs.len() > 1).filter_map(|runs| runs.first().copied()).collect()
    }

    /// The verdict with a link to its timeline, or the reason why there is none.
    pub(crate) fn verdict(&self, scenario: &'a str, target: &'a str) -> Cell {
        let runs = self.repetitions(scenario, target);
        let failures = Vec::from_iter(runs.iter().filter(|played| played.fault.outcome == Outcome::Fail));
        let Some(shown) = failures.first().copied().or(runs.first()) else {
            let what = format!("{scenario} on {target}");
            let skipped = self.runs.iter().flat_map(|results| &results.skipped).find(|skipped| skipped.what == what);
            let reason = skipped.map_or("", |skipped| &skipped.reason);
            return match reason.strip_prefix(NOT_SUPPORTED) {
                Some(lack) => faults::verdict_cell(Outcome::Skip).note(lack),
                None => Cell::new("not run").tone(Tone::Faint).note(reason),
            };
        };
        let verdict = match shown.fault.outcome {
            Outcome::Fail if self.findings(scenario, target).is_empty() => Cell::new("not confirmed")
                .tone(Tone::Unsure)
                .note(format!("{} of {} runs failed", failures.len(), runs.len())),
            Outcome::Fail => {
                let checks = Vec::from_iter(findings::violated(shown.fault).map(|check| check.check.as_str()));
                Cell::verdict(Outcome::Fail).note(checks.join(", "))
            }
            Outcome::Error => Cell::verdict(Outcome::Error).note(shown.fault.violations.first().map_or("", |it| it)),
            Outcome::Skip => faults::verdict_cell(Outcome::Skip).note(&shown.fault.unsupported),
            outcome => Cell::verdict(outcome).note(Felt::of(shown.fault).recovery().unwrap_or_default()),
        };
        verdict.link(shown.link())
    }

    fn verdicts(&self) -> Table {
        let titles = Vec::from_iter(["Scenario"].into_iter().chain(self.targets.iter().copied()));
        let mut table = Table::new(&titles, &[]);
        for scenario in &self.scenarios {
            let name = Cell::new(scenario).link(format!("#{}", anchor("figures", scenario)));
            let verdicts = self.targets.iter().map(|target| self.verdict(scenario, target));
            table.rows.push([name].into_iter().chain(verdicts).collect());
        }
        table
    }

    /// What held at a target, and each finding with its evidence and its command.
    fn analysis(&self, target: &'a str) -> Vec<Block> {
        let has_held = |scenario: &&'a str| {
            let runs = self.repetitions(scenario, target);
            !runs.is_empty() && runs.iter().all(|played| played.fault.outcome == Outcome::Pass)
        };
        let held = Vec::from_iter(self.scenarios.iter().copied().filter(has_held));
        let mut blocks = vec![Block::heading(target)];
        blocks.extend(
            (!held.is_empty())
                .then(|| Block::text(&format!("All checks passed in these scenarios: {}.", held.join(", ")))),
        );
        let mut observations = Vec::new();
        let mut with_findings = Vec::new();
        for scenario in &self.scenarios {
            let count = observations.len();
            for (played, check) in self.findings(scenario, target) {
                observations.push(Observation::of_violation(played.results, played.fault, check, played.link()));
            }
            let newest = self.newest(scenario, target);
            observations.extend(newest.and_then(|it| Observation::of_recovery(it.results, it.fault, it.link())));
            if observations.len() > count {
                with_findings.push(quoted(scenario));
            }
        }
        blocks.extend(findings::blocks(&observations));
        if !with_findings.is_empty() {
            blocks.push(Block::Code(format!("tandem fault {} {}", with_findings.join(" "), quoted(target))));
        }
        blocks
    }

    fn figures(&self, scenario: &'a str) -> Section {
        let newest = self.targets.iter().filter_map(|target| self.newest(scenario, target));
        let (runs, links): (Vec<_>, IndexMap<_, _>) =
            newest.map(|played| (played.fault, (&played.fault.target, played.link()))).unzip();
        let texts = |fault: &Fault| {
            let link = links.get(&fault.target).cloned().unwrap_or_default();
            vec![Cell::new(&fault.target).link(link), faults::verdict_cell(fault.outcome)]
        };
        let table = faults::table(&runs, &["Target", "Newest run"], texts, &faults::FELT);
        let title = runs.iter().find(|fault| !fault.title.is_empty()).map(|fault| Block::text(&fault.title));
        Section::new(&anchor("figures", scenario), scenario, title.into_iter().chain(table).collect())
    }

    pub(super) fn page(&self) -> Page {
        let rule = "Each verdict links to its timeline. A verdict is \"fail\" only if a second run violated the same check. \
             Every product gets the same time to recover, so a slow recovery is a pass, and is shown with its \
             duration.";
        let verdicts = match self.verdicts().block() {
            Some(table) => {
                let unrecorded = self.runs.iter().find_map(|results| setup::unrecorded_settings(results));
                [table, Block::note(rule)].into_iter().chain(unrecorded).collect()
            }
            None => vec![Block::text("This site has no run of tandem fault yet.")],
        };
        let analysis = self.targets.iter().flat_map(|target| self.analysis(target));
        let mut sections = vec![
            Section::new("verdicts", "Verdicts", verdicts),
            Section::new("findings", "Findings for each product", analysis.collect()),
        ];
        if !self.scenarios.is_empty() {
            sections.push(Section::new("figures", "Impact on clients", vec![Block::text(FIGURES)]));
        }
        sections.extend(self.scenarios.iter().map(|scenario| self.figures(scenario)));
        page("Faults", "Each product gets the same faults under the same load.", sections)
    }
}
