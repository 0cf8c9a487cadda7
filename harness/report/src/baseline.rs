//! Compares a run with an earlier one.
//!
//! Latencies and rates of different runs are never compared, because the conditions on the machine differ. Ratios of
//! two targets within a run are compared, but only between runs with the same targets on the same machine. The processor
//! time per call is compared as well: other work on the machine changes it little. API cases do not depend on the
//! machine.

mod cases;

use std::collections::BTreeMap;

use tandem_results::experiments::load::{PROCESSOR_TIME_OF, SERVERS};
use tandem_results::{Measurement, Ratio, Results};

use super::figures::{self, Group, Standing, variant_words};
use super::page::{Block, Cell, Tone};
use super::render::Renderer;
use super::{catalogue, format};

/// Smallest relative growth of the processor time per call that counts as a regression. Runs of the same program differ
/// by less.
const PROCESSOR_TIME_TOLERANCE: f64 = 0.2;

/// The reason why two runs cannot be compared, as a sentence.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the runs are not comparable: {0}")]
pub struct Unaligned(String);

/// How a case or a ratio moved between two runs, in the order of the lists of a report.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Move {
    /// A case that passed or had a deliberate difference before fails now.
    NewlyFailing,
    /// A case that failed before has additional differences now.
    FurtherOff,
    /// A case that passed or had a deliberate difference before is skipped or without a verdict now.
    NoLongerJudged,
    /// A case of the baseline is missing now, whatever its outcome was.
    Vanished,
    /// A case that passed before has a deliberate difference now.
    NowKept,
    /// A case that did not pass before passes now.
    NewlyPassing,
    /// A case exists only in the new run.
    Appeared,
    /// A ratio became worse.
    Worse,
    /// A ratio of the baseline is missing in the new run.
    RatioVanished,
    /// A ratio became better.
    Better,
    /// The rounds of a figure disagree in one of the runs, and its ranges in both runs do not show a change.
    Inconclusive,
}

impl Move {
    /// The heading of its list, and the words after the number in the verdict.
    fn words(self) -> (&'static str, &'static str) {
        match self {
            Move::NewlyFailing => ("Newly failing", "newly failing"),
            Move::FurtherOff => ("Differing in more ways than before", "differing in more ways"),
            Move::NoLongerJudged => ("No longer tested", "no longer tested"),
            Move::Vanished => ("Missing cases", "missing"),
            Move::NowKept => ("New intentional differences", "with a new intentional difference"),
            Move::NewlyPassing => ("Newly passing", "newly passing"),
            Move::Appeared => ("New cases", "new"),
            Move::Worse => ("Worse", "with a worse ratio"),
            Move::RatioVanished => ("Missing ratios", "ratios missing"),
            Move::Better => ("Better", "with a better ratio"),
            Move::Inconclusive => ("Inconclusive, because the rounds disagree", "inconclusive"),
        }
    }

    fn is_regression(self) -> bool {
        !matches!(self, Move::NowKept | Move::NewlyPassing | Move::Appeared | Move::Better | Move::Inconclusive)
    }
}

/// Changes between a baseline and a new run of the same kind.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Comparison {
    /// Id and commit of the baseline run.
    baseline: String,
    /// A line for every case and ratio that moved.
    moved: BTreeMap<Move, Vec<String>>,
    /// The causes for which cases moved, each with its cases. They stand in a report in place of the lines of these cases.
    causes: BTreeMap<Move, Vec<String>>,
    /// Number of compared ratios.
    pub ratios_compared: u64,
    /// Why ratios were not compared.
    pub ratios_unjudged: Option<String>,
}

impl Comparison {
    /// Whether cases got worse or disappeared, or ratios became worse beyond the tolerance.
    pub fn regressed(&self) -> bool {
        self.moved.keys().any(|it| it.is_regression())
    }

    /// The result as a sentence.
    pub fn verdict(&self) -> String {
        let (regressions, others): (Vec<_>, Vec<_>) = self.moved.iter().partition(|(it, _)| it.is_regression());
        let moved = regressions.into_iter().chain(others);
        let words: Vec<String> =
            moved.map(|(it, lines)| format!("{} {}", format::count(lines.len() as u64), it.words().1)).collect();
        let moved = if words.is_empty() { "nothing changed".to_owned() } else { words.join(", ") };
        let verdict = if self.regressed() { "Regressed" } else { "No regression" };
        format!("{verdict} against {}: {moved}.", self.baseline)
    }

    /// The comparison as Markdown, for terminals and pull requests.
    ///
    /// # Errors
    /// When the template does not render.
    pub fn markdown(&self) -> anyhow::Result<String> {
        Renderer::new()?.markdown_of(&self.blocks())
    }

    pub(super) fn blocks(&self) -> Vec<Block> {
        let tone = if self.regressed() { Tone::Bad } else { Tone::Good };
        let mut blocks = vec![Block::Text(Cell::new(self.verdict()).tone(tone))];
        blocks.extend(
            self.ratios_unjudged.iter().map(|reason| Block::text(&format!("Ratios were not compared: {reason}"))),
        );
        for (kind, lines) in &self.moved {
            blocks.extend([Block::heading(kind.words().0), Block::lines(self.causes.get(kind).unwrap_or(lines))]);
        }
        blocks
    }

    /// The lines of one kind of change.
    pub fn of(&self, kind: Move) -> &[String] {
        self.moved.get(&kind).map_or(&[], Vec::as_slice)
    }

    fn add(&mut self, kind: Move, line: String) {
        self.moved.entry(kind).or_default().push(line);
    }
}

/// Compares `new` with the baseline `old`. `tolerance` is the relative change of a ratio that is accepted even with
/// separate intervals (0.1 for 10 %).
///
/// # Errors
/// [`Unaligned`], when the runs differ in targets or machine.
pub fn against(new: &Results, old: &Results, tolerance: f64) -> Result<Comparison, Unaligned> {
    aligned(new, old)?;
    let baseline = format!("{} ({})", old.run.id, old.run.git_commit);
    let mut comparison = Comparison { baseline, ..Comparison::default() };
    cases::compare(&mut comparison, new, old);
    compare_ratios(&mut comparison, new, old, tolerance);
    compare_processor_time(&mut comparison, new, old, tolerance);
    Ok(comparison)
}

fn aligned(new: &Results, old: &Results) -> Result<(), Unaligned> {
    let same = |what: &str, new: &str, old: &str| {
        if new == old {
            Ok(())
        } else {
            Err(Unaligned(format!("{what} was `{old}` in the baseline and is `{new}` in the new run")))
        }
    };
    same("the profile", &new.run.profile, &old.run.profile)?;
    let protocol = |it: &Results| {
        let named = it.targets.first().map(|it| it.protocol.clone()).filter(|it| !it.is_empty());
        // Results without a protocol are from before there was a choice.
        named.unwrap_or_else(|| "HTTP v1".to_owned())
    };
    same("the protocol (--protocol)", &protocol(new), &protocol(old))?;
    let judged = old.conformance.as_ref().is_some_and(|it| !it.cases.is_empty());
    if old.ratios.is_empty() && !judged && old.faults.is_empty() && processor_times(old).next().is_none() {
        let reason = "the baseline has no API cases, fault scenarios, ratios or CPU times. Latencies of \
                      different runs are never compared, so measure a second target in both runs";
        return Err(Unaligned(reason.to_owned()));
    }
    // Ratios depend on the machine, answers do not.
    if !old.ratios.is_empty() {
        same("the CPU", &new.run.host.cpu, &old.run.host.cpu)?;
        same("the number of cores", &new.run.host.cores.to_string(), &old.run.host.cores.to_string())?;
    }
    let targets = |it: &Results| {
        let mut names: Vec<&str> = it.targets.iter().map(|it| it.target.as_str()).collect();
        names.sort_unstable();
        names.join(" ")
    };
    // Old runs of API calls did not store their targets.
    if !old.targets.is_empty() {
        same("the list of targets", &targets(new), &targets(old))?;
    }
    if let (Some(new), Some(old)) = (&new.conformance, &old.conformance) {
        same("the reference of the API cases", &new.reference, &old.reference)?;
    }
    Ok(())
}

/// Value and interval of a figure in both runs.
struct Figure {
    /// Experiment, statistic and targets in words.
    what: String,
    before: Standing,
    /// `None` when the figure is missing in the new run.
    after: Option<Standing>,
    /// Relative change that is accepted even with separate intervals.
    tolerance: f64,
    larger_is_better: bool,
    /// Whether its rounds disagree in either run.
    is_inconclusive: bool,
}

impl Comparison {
    /// Compares a figure, whose values are written by `text`.
    fn compare(&mut self, figure: Figure, text: impl Fn(f64) -> String, unit: &str) {
        let Figure { what, before, after, tolerance, larger_is_better, is_inconclusive } = figure;
        let text = |it: &Standing| {
            let [value, low, high] = [it.value, it.low, it.high].map(&text);
            format!("{value}{unit} ({low}–{high})")
        };
        let line = |after: &str| format!("{what}: {} → {after}", text(&before));
        let Some(after) = after else { return self.add(Move::RatioVanished, line("absent")) };
        let is_apart = after.low > before.high || after.high < before.low;
        let grew = after.value > before.value;
        let factor = if grew { after.value / before.value } else { before.value / after.value };
        if is_apart && factor - 1.0 > tolerance {
            self.add(if grew == larger_is_better { Move::Better } else { Move::Worse }, line(&text(&after)));
        } else if is_inconclusive {
            self.add(Move::Inconclusive, line(&text(&after)));
        }
    }
}

fn compare_ratios(comparison: &mut Comparison, new: &Results, old: &Results, tolerance: f64) {
    for (which, results) in [("new run", new), ("baseline", old)] {
        if !results.run.load.generator_kept_up {
            comparison.ratios_unjudged = Some(format!(
                "the load generator fell behind in the {which}, so the figures of that run do not describe the \
                     targets"
            ));
            return;
        }
    }
    let reference = figures::reference(old);
    let groups = figures::groups(new);
    // Below the resolution, a ratio moves by chance.
    for ratio in old.ratios.iter().filter(|it| !groups.iter().any(|group| group.cannot_resolve(it))) {
        // Put the reference into the denominator. Without a reference, keep the order of the run.
        let turned = reference.as_deref() == Some(ratio.numerator.as_str());
        let (target, other) =
            if turned { (&ratio.denominator, &ratio.numerator) } else { (&ratio.numerator, &ratio.denominator) };
        let Some(before) = figures::standing(ratio, target, other) else { continue };
        let is_same =
            |it: &&Ratio| it.experiment == ratio.experiment && it.variant == ratio.variant && it.stat == ratio.stat;
        let new_ratio = new.ratios.iter().filter(is_same).find(|it| figures::standing(it, target, other).is_some());
        let after = new_ratio.and_then(|it| figures::standing(it, target, other));
        comparison.ratios_compared += u64::from(after.is_some());
        let mut what = format!("{} {}", ratio.experiment, ratio.stat);
        if !ratio.variant.is_empty() {
            what.push_str(&format!(" ({})", variant_words(&ratio.variant)));
        }
        let figure = Figure {
            what: format!("{what}, {target} relative to {other}"),
            before,
            after,
            tolerance,
            larger_is_better: catalogue::larger_is_better(unit_of(&groups, &ratio.experiment, &ratio.variant)),
            is_inconclusive: ratio.inconclusive || new_ratio.is_some_and(|it| it.inconclusive),
        };
        comparison.compare(figure, format::factor, "");
    }
}

/// The processor time per 1,000 calls of every target except the reference.
fn processor_times(results: &Results) -> impl Iterator<Item = &Measurement> {
    let reference = figures::reference(results);
    let of_servers = |it: &&Measurement| it.variant.get(PROCESSOR_TIME_OF).is_some_and(|it| it == SERVERS);
    results.measurements.iter().filter(of_servers).filter(move |it| Some(&it.target) != reference.as_ref())
}

/// Compares the medians of the rounds. A target is slower when every round takes longer than all rounds of the baseline.
fn compare_processor_time(comparison: &mut Comparison, new: &Results, old: &Results, tolerance: f64) {
    // Another processor needs another time.
    if (&new.run.host.cpu, new.run.host.cores) != (&old.run.host.cpu, old.run.host.cores) {
        return;
    }
    let range = |it: &Measurement| {
        let rounds = it.rounds.iter().filter(|it| it.samples > 0).map(|it| it.p50);
        let all = Standing { value: it.p50, low: it.p50, high: it.p50, is_range: true };
        rounds.fold(all, |all, it| Standing { low: all.low.min(it), high: all.high.max(it), ..all })
    };
    for row in processor_times(old) {
        let same = processor_times(new).find(|it| (&it.target, &it.experiment) == (&row.target, &row.experiment));
        let figure = Figure {
            what: format!("{} CPU time per 1,000 requests, {}", row.experiment, row.target),
            before: range(row),
            after: same.map(range),
            tolerance: PROCESSOR_TIME_TOLERANCE.max(tolerance),
            larger_is_better: false,
            is_inconclusive: [Some(row), same].into_iter().flatten().any(|it| it.inconclusive.contains_key("p50")),
        };
        comparison.compare(figure, |ms| format!("{ms:.3}"), " ms");
    }
}

fn unit_of<'a>(groups: &'a [Group], experiment: &str, variant: &BTreeMap<String, String>) -> &'a str {
    let mut undirected = variant.clone();
    undirected.remove(figures::DIRECTION);
    groups.iter().find(|it| it.name == experiment && it.variant == undirected).map_or("ms", |it| it.unit.as_str())
}
