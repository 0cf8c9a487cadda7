//! `report.html`: a single file that opens from disk, without network, on any screen.
//!
//! A published site uses the same page for each run; [`site`] has the other pages.

mod boards;
mod faults;
mod figure;
mod fleet;
mod glance;
pub(super) mod headline;
mod matrix;
mod scaling;
pub(super) mod site;
mod template;

use serde::Serialize;
use tandem_results::experiments::Shape;
use tandem_results::{Results, Target};

use super::Comparison;
use super::agreement;
use super::figures::{self, Group};
use super::format;
use super::headlines;
use super::hostile;
use super::levels;
use super::random;
use super::scaling::{is_in, scalings};
use super::score::Score;
use super::table::Table;
use super::upgrade::{Upgrade, upgrades};
use super::verdict;
use super::window;

/// Maximum number of lines in a list. The rest is in `results.json` only.
const LINES_MAX: usize = 200;

/// Data for the template.
#[derive(Debug, Serialize)]
struct Page {
    #[serde(flatten)]
    frame: template::Frame,
    tiles: Vec<headline::Tile>,
    glance: Option<glance::Glance>,
    title: String,
    subtitle: String,
    facts: Vec<(&'static str, String)>,
    warnings: Vec<String>,
    machine: String,
    /// What the ends beside each ratio are.
    interval: &'static str,
    verdicts: Vec<VerdictLine>,
    comparison: Option<ComparisonView>,
    cards: Vec<figure::Bars>,
    conformance: Option<matrix::View>,
    plots: Vec<figure::Plot>,
    scalings: Vec<scaling::View>,
    timelines: Vec<fleet::Timeline>,
    bars: Vec<figure::Bars>,
    directions: Vec<figure::Plot>,
    agreements: Table,
    agreement_method: &'static str,
    /// The differences that `tandem verify` has found, line by line.
    findings: Vec<Vec<String>>,
    random: Table,
    upgrades: Vec<Upgrade>,
    hostile: Table,
    hostile_method: &'static str,
    pairs: Vec<(String, String, String)>,
    windows: Table,
    faults: Option<faults::Faults>,
    skipped: Vec<(String, String)>,
    methods: Vec<(String, &'static str)>,
    rows: Vec<Vec<String>>,
    targets: Vec<TargetView>,
    command: String,
    commit: String,
}

/// A verdict, split so that the page can emphasize the target's name.
#[derive(Debug, Serialize)]
struct VerdictLine {
    target: String,
    colour: usize,
    /// The first clause.
    lead: String,
    /// The remaining clauses.
    rest: String,
}

#[derive(Debug, Serialize)]
struct ComparisonView {
    verdict: String,
    regressed: bool,
    unjudged: Option<String>,
    lists: Vec<(&'static str, usize, Vec<String>)>,
}

#[derive(Debug, Serialize)]
struct TargetView {
    name: String,
    colour: usize,
    nodes: Vec<[String; 5]>,
}

/// Renders the page.
///
/// # Errors
/// When the template or a drawing fails. Such an error is a bug in this module, whatever the results contain.
pub(super) fn html(results: &Results, comparison: Option<&Comparison>) -> anyhow::Result<String> {
    template::render("report.html", page(results, comparison, None)?)
}

fn page(results: &Results, comparison: Option<&Comparison>, site: Option<template::Site>) -> anyhow::Result<Page> {
    let groups = figures::groups(results);
    let score = Score::of(results);
    let names = figures::target_names(results);
    let colours = Colours(&names);
    let run = &results.run;
    let (curves, bars): (Vec<&Group>, Vec<&Group>) = groups.iter().partition(|it| it.shape() == Shape::Curve);
    let (scalings, scaled) = scalings(results, &groups);
    let is_scaled = |group: &&&Group| is_in(&scaled, group);
    let verdicts = verdict::verdicts(results, &groups, score.as_ref());
    let levels: Vec<_> = results.conformance.iter().flat_map(levels::levels).collect();
    let (agreements, findings) = agreement::table_and_findings(results);
    Ok(Page {
        frame: template::Frame::new(verdicts.first().map(|it| it.sentence()).unwrap_or_default(), site),
        tiles: headline::tiles(results, &groups, score.as_ref()),
        glance: glance::view(results, &groups, &colours)?,
        title: headlines::title(results),
        subtitle: format!(
            "{} profile, {}, {}",
            run.profile,
            format::moment(&run.started_at),
            format::seconds(run.duration_s)
        ),
        facts: facts(results),
        warnings: verdict::warnings(results, score.as_ref()),
        machine: verdict::machine(results),
        interval: figures::interval_words(results),
        verdicts: verdicts
            .into_iter()
            .map(|it| {
                let (lead, rest) = it.clauses();
                VerdictLine { colour: colours.of(&it.target), lead, rest, target: format::one_line(&it.target, 80) }
            })
            .collect(),
        comparison: comparison.map(compared),
        cards: figure::cards(results, &groups, &colours),
        conformance: score.as_ref().map(|score| matrix::view(&levels, reference_of(results), score, &colours)),
        plots: curves
            .iter()
            .filter(|it| !is_scaled(it))
            .map(|group| figure::plot(results, group, &colours))
            .collect::<anyhow::Result<_>>()?,
        scalings: scalings.iter().map(|it| scaling::view(it, &colours)).collect::<anyhow::Result<_>>()?,
        timelines: fleet::timelines(results, &colours)?,
        bars: bars.iter().filter(|it| !is_scaled(it)).map(|group| figure::bars(results, group, &colours)).collect(),
        directions: figure::directions(&groups)?,
        agreements,
        findings,
        agreement_method: agreement::method(results),
        random: random::table(results),
        upgrades: results.conformance.iter().flat_map(upgrades).collect(),
        hostile: hostile::table(results),
        hostile_method: hostile::METHOD,
        pairs: agreement::pairs(results),
        windows: window::table(results),
        faults: faults::view(results, &colours)?,
        skipped: results
            .skipped
            .iter()
            .take(LINES_MAX)
            .map(|it| (format::one_line(&it.what, 200), format::one_line(&it.reason, 600)))
            .collect(),
        methods: methods(&groups),
        rows: figure::rows(&groups),
        targets: results.targets.iter().map(|it| target(it, &colours)).collect(),
        command: format::visible(&format::cut(&run.command, 4000)),
        commit: format::one_line(&run.git_commit, 80),
    })
}

/// Names of the declared targets. Results without declared targets use all names that occur.
fn title(results: &Results, names: &[String]) -> String {
    let declared: Vec<&String> = results.targets.iter().map(|it| &it.target).collect();
    let shown = if declared.is_empty() { names.iter().collect() } else { declared };
    shown.iter().map(|it| format::one_line(it, 80)).collect::<Vec<_>>().join(" · ")
}

/// Assigns a colour to each target. The assignment is the same everywhere on the page.
pub(super) struct Colours<'a>(&'a [String]);

impl Colours<'_> {
    fn of(&self, target: &str) -> usize {
        self.0.iter().position(|it| it == target).unwrap_or(0) % super::plot::PALETTE.len()
    }
}

/// Name of the conformance reference.
fn reference_of(results: &Results) -> &str {
    results.conformance.as_ref().map(|it| it.reference.as_str()).unwrap_or_default()
}

fn facts(results: &Results) -> Vec<(&'static str, String)> {
    let run = &results.run;
    let host = format::host(&run.host);
    let facts = [
        ("Harness", format!("tandem {} at {}", run.version, run.git_commit)),
        ("Host", host),
        ("Seed", run.seed.to_string()),
        ("Run", run.id.clone()),
    ];
    facts.into_iter().map(|(name, value)| (name, format::one_line(&value, 300))).collect()
}

fn compared(comparison: &Comparison) -> ComparisonView {
    let shown = |lines: &[String]| lines.iter().take(LINES_MAX).map(|it| line(it)).collect();
    ComparisonView {
        verdict: line(&comparison.verdict()),
        regressed: comparison.regressed(),
        unjudged: comparison.ratios_unjudged.clone(),
        lists: comparison.lists().map(|(title, lines)| (title, lines.len(), shown(lines))).collect(),
    }
}

fn line(text: &str) -> String {
    format::one_line(text, 400)
}

fn target(target: &Target, colours: &Colours<'_>) -> TargetView {
    TargetView {
        name: line(&target.target),
        colour: colours.of(&target.target),
        nodes: target
            .nodes
            .iter()
            .take(LINES_MAX)
            .map(|it| [&it.kind, &it.version, &it.launch, &it.address, &it.artifact].map(|text| line(text)))
            .collect(),
    }
}

/// A description for each method. Experiments with the same method share an entry.
fn methods(groups: &[Group]) -> Vec<(String, &'static str)> {
    let mut methods: Vec<(String, &'static str)> = Vec::new();
    for group in groups {
        let (title, method) = (group.experiment.title, group.experiment.method);
        if method.is_empty() || methods.iter().any(|(titles, _)| titles.split(", ").any(|it| it == title)) {
            continue;
        }
        match methods.iter_mut().find(|(_, known)| *known == method) {
            Some((titles, _)) => {
                titles.push_str(", ");
                titles.push_str(title);
            }
            None => methods.push((title.to_owned(), method)),
        }
    }
    methods
}
