//! The main results at the top of the page: compatibility, speed and failures.

use std::collections::BTreeMap;

use serde::Serialize;
use tandem_results::TUNED;
use tandem_results::cases::is_known;
use tandem_results::{Agreement, CaseResult, Fault, Level, Outcome, Results, TimelineSample};

use super::figure;
use crate::agreement;
use crate::compatibility::unexplained;
use crate::coverage::{self, coverage};
use crate::figures::{self, Group};
use crate::format;
use crate::levels;
use crate::precision;
use crate::score::{self, Score};
use crate::upgrade::upgrades;

/// Maximum number of additional figures below the main one.
const MORE_MAX: usize = 3;

/// A main result.
#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct Tile {
    label: &'static str,
    /// The main figure.
    figure: String,
    /// Judgement: `better`, `worse`, `even` or empty.
    kind: &'static str,
    words: String,
    more: Vec<String>,
    /// Link to the section with the details.
    link: &'static str,
}

/// The main results of a run. Each figure is the first in the fixed order of the catalogue, not the most favourable
/// one.
pub(super) fn tiles(results: &Results, groups: &[Group], score: Option<&Score<'_>>) -> Vec<Tile> {
    if agreement::is_verification(results) {
        return results.agreements.iter().map(verified).collect();
    }
    // Runs of faults alone have only start-up times, which say nothing about the speed of a running server.
    let is_measured = results.faults.is_empty() || !results.measurements.is_empty();
    let fast = if is_measured { fast(results, groups) } else { noticed(results) };
    let tiles = [score.and_then(|it| compatible(results, it)), fast, again(results), Some(breaks(results, score))];
    tiles.into_iter().flatten().collect()
}

fn verified(it: &Agreement) -> Tile {
    let (kind, words) = match it.outcome {
        Outcome::Pass => ("better", "all nodes serve the same"),
        Outcome::Fail => ("worse", "not all nodes serve the same"),
        _ => ("even", "not everything could be read"),
    };
    let figure = format::count(it.differing);
    Tile { label: "Items that differ", figure, kind, words: words.to_owned(), link: "#agreement", ..Tile::default() }
}

/// The judged targets with their columns. Other versions of Nacos are excluded, and so is the reference if there are
/// other targets.
pub(crate) fn subjects(results: &Results, score: &Score<'_>) -> Vec<(usize, String)> {
    let reference = results.conformance.as_ref().map(|it| it.reference.as_str());
    let held = score.targets.iter().cloned().enumerate().zip(&score.informative);
    let all: Vec<(usize, String)> = held.filter(|(_, is_informative)| !**is_informative).map(|(it, _)| it).collect();
    let judged: Vec<_> = all.iter().filter(|(_, it)| Some(it.as_str()) != reference).cloned().collect();
    if judged.is_empty() { all } else { judged }
}

fn compatible(results: &Results, score: &Score<'_>) -> Option<Tile> {
    let reference = results.conformance.as_ref().map(|it| format::one_line(&it.reference, 80))?;
    let subjects = subjects(results, score);
    let (first, others) = subjects.split_first()?;
    let counts = score.total(first.0);
    let all = coverage(results);
    let of = |target: &str| all.iter().find(|it| it.target == target).map(coverage::parts);
    let [_, field, generated] = of(&first.1)?;
    let mut more = vec![field, generated];
    if counts.skip > 0 {
        more.push(format!("{} not tried", format::count(u64::from(counts.skip))));
    }
    more.extend(others.iter().take(MORE_MAX).map(|(column, target)| {
        format!("{}: {} recorded requests", format::one_line(target, 80), score::share(&score.total(*column)))
    }));
    let name = format::one_line(&first.1, 80);
    let levels = results.conformance.as_ref().and_then(|it| levels::levels_of(&first.1, it));
    let (figure, words) = match levels.and_then(|it| it.meaning()) {
        Some(meaning) => {
            more.insert(0, format!("byte for byte: {} recorded requests", score::share(&counts)));
            (meaning, format!("requests of official clients get an equivalent response from {name} and {reference}"))
        }
        None => (score::share(&counts), format!("recorded requests get the same bytes from {name} and {reference}")),
    };
    Some(Tile { label: "How compatible", figure, kind: "", words, more, link: "#compatibility" })
}

/// The main figure of the first target, compared with the reference if there is one.
pub(super) fn fast(results: &Results, groups: &[Group]) -> Option<Tile> {
    let subject = measured(results, figures::reference(results).as_deref())?;
    let reference = figures::reference_for(results, subject);
    let mut standings = groups.iter().filter_map(|group| {
        let reference = reference.as_deref()?;
        let standing = group.standing(results, group.stat(), subject, reference)?;
        Some((group, figure::view(&standing, group)))
    });
    let Some((group, standing)) = standings.next() else { return alone(groups, subject) };
    let of = |target: &str| group.shown(target, group.stat());
    let (factor, word) = match standing.kind {
        "even" => ("even", "no clear difference"),
        _ => standing.words.split_once(' ')?,
    };
    let reference = reference.as_deref().unwrap_or_default();
    let tuned = format!("{reference}/{TUNED}");
    let beside_tuned = group.standing(results, group.stat(), subject, &tuned);
    let beside_tuned = beside_tuned.map(|it| format!("With tuned timers: {}", figure::view(&it, group).words));
    Some(Tile {
        label: "How fast",
        figure: factor.to_owned(),
        kind: standing.kind,
        words: format!(
            "{word} ({}): {} {}, {} at {}, {} at {}",
            standing.interval,
            group.name().to_lowercase(),
            group.stat(),
            of(subject),
            format::one_line(subject, 80),
            of(reference),
            format::one_line(reference, 80)
        ),
        more: beside_tuned.into_iter().chain(further(group, standings)).collect(),
        link: if group.unit == "ms" { "#latency" } else { "#resources" },
    })
}

/// The first target that is not the reference.
pub(super) fn measured<'a>(results: &'a Results, reference: Option<&str>) -> Option<&'a str> {
    results.targets.iter().map(|it| it.target.as_str()).find(|it| Some(*it) != reference)
}

/// Number of passed fault scenarios and of tried ones, at the target of [`measured`].
pub(super) fn faults(results: &Results) -> (u64, u64) {
    let subject = measured(results, figures::reference(results).as_deref());
    let of_subject = results.faults.iter().filter(|it| Some(it.target.as_str()) == subject);
    let tried: Vec<Outcome> = of_subject.map(|it| it.outcome).filter(|it| *it != Outcome::Skip).collect();
    (tried.iter().filter(|it| **it == Outcome::Pass).count() as u64, tried.len() as u64)
}

/// The effect of the faults on the clients at the target of [`measured`], in the scenario with the largest share of
/// unanswered requests.
fn noticed(results: &Results) -> Option<Tile> {
    let reference = figures::reference(results);
    let subject = measured(results, reference.as_deref())?;
    let unanswered = |it: &TimelineSample| {
        let lost = it.requests.saturating_sub(it.answered);
        lost.saturating_mul(100).checked_div(it.requests).unwrap_or(0)
    };
    let worst = |it: &&Fault| it.samples.iter().map(unanswered).max().unwrap_or(0);
    let fault = results.faults.iter().filter(|it| it.target == subject).max_by_key(worst)?;
    let [first, second, ..] = fault.samples.as_slice() else { return None };
    let affected = fault.samples.iter().filter(|it| unanswered(it) > 0).count() as f64;
    Some(Tile {
        label: "What clients notice",
        figure: format!("{} %", worst(&fault)),
        words: format!(
            "of requests got no response from the first server, at the worst moment of {}; some got none for {} in all",
            format::one_line(&fault.scenario, 80),
            format::value(affected * (second.at_ms - first.at_ms), "ms")
        ),
        link: "#faults",
        ..Tile::default()
    })
}

/// Recovery after faults at the target of [`measured`]: the longest time from the end of a fault until all nodes agree.
/// Most recoveries are instant, so an average would say little.
fn again(results: &Results) -> Option<Tile> {
    let subject = measured(results, figures::reference(results).as_deref())?;
    let reference = figures::reference_for(results, subject);
    let (times, never) = recoveries(results, subject);
    let value = |it: &f64| precision::polled(*it);
    let never_in = |never: usize| (never > 0).then(|| format!("no agreement in {}", format::count(never as u64)));
    let beside = reference.iter().filter_map(|reference| {
        let (times, never) = recoveries(results, reference);
        let longest = times.last().map(|it| format!("{} in {}", value(it), format::count(times.len() as u64)));
        let words: Vec<_> = longest.into_iter().chain(never_in(never)).collect();
        (!words.is_empty()).then(|| format!("{}: {}", format::one_line(reference, 80), words.join(", ")))
    });
    let name = format::one_line(subject, 80);
    let (figure, words, more) = match (times.last(), times.get(times.len() / 2)) {
        (Some(longest), Some(half)) => (
            value(longest),
            format!(
                "at most from the end of a fault until all nodes of {name} agree, in {}; median {}",
                format::plural(times.len() as u64, "scenario", "scenarios"),
                value(half)
            ),
            never_in(never),
        ),
        _ if never > 0 => (
            "never".to_owned(),
            format!(
                "after the heal of a fault all nodes of {name} agreed while they were watched, in {}",
                format::plural(never as u64, "scenario", "scenarios")
            ),
            None,
        ),
        _ => return None,
    };
    Some(Tile {
        label: "Recovery time",
        figure,
        kind: "",
        words,
        more: more.into_iter().chain(beside).collect(),
        link: "#faults",
    })
}

/// Recovery times of all scenarios at a target in ms, ascending, and the number of scenarios without a recovery.
fn recoveries(results: &Results, target: &str) -> (Vec<f64>, usize) {
    let of_target = || results.faults.iter().filter(|it| it.target == target);
    let mut times: Vec<f64> = of_target().filter_map(|it| it.recovery_ms).collect();
    times.sort_by(f64::total_cmp);
    (times, of_target().filter(|it| it.unrecovered_ms.is_some()).count())
}

/// One figure for each of the next experiments.
fn further<'a>(leading: &Group, standings: impl Iterator<Item = (&'a Group, figure::StandingView)>) -> Vec<String> {
    let mut seen = vec![leading.name()];
    let mut more = Vec::new();
    for (group, standing) in standings {
        let name = group.name();
        if more.len() < MORE_MAX && !seen.contains(&name) {
            more.push(format!("{name}: {}", standing.words));
            seen.push(name);
        }
    }
    more
}

/// The main figure without a comparison.
fn alone(groups: &[Group], subject: &str) -> Option<Tile> {
    let (group, value) = figures::leading(groups, subject)?;
    Some(Tile {
        label: "How fast",
        figure: value,
        words: format!(
            "{} {} of {}; this run has no ratio for it",
            group.title(),
            group.stat(),
            format::one_line(subject, 80)
        ),
        link: "#summary",
        ..Tile::default()
    })
}

fn breaks(results: &Results, score: Option<&Score<'_>>) -> Tile {
    let mut more = Vec::new();
    let (held, tried) = faults(results);
    if tried > 0 {
        more.push(format!("{} of {} fault scenarios passed", format::count(held), format::count(tried)));
    } else {
        more.push("no fault scenario in this run".to_owned());
    }
    let verdicts = results.agreements.iter().map(|it| it.outcome).chain(results.windows.iter().map(|it| it.outcome));
    let failed = verdicts.filter(|it| *it == Outcome::Fail).count() as u64;
    if failed > 0 {
        more.push(format!("{} of agreement or health timing failed", format::plural(failed, "check", "checks")));
    }
    if !results.skipped.is_empty() {
        more.push(format!(
            "{} skipped",
            format::plural(results.skipped.len() as u64, "part of the run", "parts of the run")
        ));
    }
    let Some(subject) = score.and_then(|it| subjects(results, it).into_iter().next()) else {
        if let Some(it) = results.conformance.iter().flat_map(upgrades).next() {
            let words = it.title.replace("What breaks", "endpoints change");
            return Tile { label: "What breaks", figure: it.share, words, link: "#summary", ..Tile::default() };
        }
        return Tile {
            label: "What breaks",
            figure: if tried > 0 { format::count(tried - held) } else { format::NONE.to_owned() },
            kind: if tried > held || failed > 0 { "worse" } else { "even" },
            words: if tried > 0 { "fault scenarios did not pass" } else { "no API request and no fault was tried" }
                .into(),
            more,
            link: if tried > 0 { "#faults" } else { "#skipped" },
        };
    };
    let cases = results.conformance.iter().flat_map(|it| &it.cases).filter(|it| it.target == subject.1);
    let kept = cases.clone().filter(|it| it.outcome == Outcome::Kept).count() as u64;
    let known = cases.filter(|it| is_known(it) && !it.is_alike(Level::Meaning)).count() as u64;
    let mut unexplained = unexplained(results);
    unexplained.retain(|it| it.target == subject.1);
    if known > 0 {
        more.insert(0, format::plural(known, "known difference", "known differences"));
    }
    if !unexplained.is_empty() {
        more.insert(0, format!("most in {}", worst_areas(&unexplained)));
    }
    let open = unexplained.len() as u64;
    let broken = failed + tried - held;
    let calls = if open == 1 { "API request differs unexplained" } else { "API requests differ unexplained" };
    let calls = match kept {
        0 => calls.to_owned(),
        kept => format!("{calls}; {} more on purpose", format::count(kept)),
    };
    let (words, link) = match broken {
        0 => (calls, "#compatibility"),
        _ => {
            let checks = format::plural(broken, "scenario or check", "scenarios or checks");
            (format!("in all: {checks} did not pass, and {} {calls}", format::count(open)), "#faults")
        }
    };
    // Green is for what was tried and held.
    let kind = match (open + broken, tried) {
        (0, 0) => "even",
        (0, _) if known > 0 => "even",
        (0, _) => "better",
        _ => "worse",
    };
    Tile { label: "What breaks", figure: format::count(open + broken), kind, words, more, link }
}

/// The areas with the most differences: `service 12, catalog 8`.
fn worst_areas(cases: &[&CaseResult]) -> String {
    let mut areas: BTreeMap<&str, u64> = BTreeMap::new();
    for case in cases {
        *areas.entry(&case.area).or_default() += 1;
    }
    let mut areas: Vec<(&str, u64)> = areas.into_iter().collect();
    areas.sort_by_key(|(area, number)| (std::cmp::Reverse(*number), *area));
    let words = areas.iter().take(MORE_MAX).map(|(area, number)| format!("{} {number}", format::one_line(area, 40)));
    words.collect::<Vec<_>>().join(", ")
}
