//! Measurements on the page: key figures, curves, bars and the table of all figures.

use serde::Serialize;
use tandem_results::{Results, Target};

use super::Colours;
use crate::catalogue::larger_is_better;
use crate::figures::{self, Group, Series, Standing};
use crate::format;
use crate::plot::{self, Line, Size};

/// Maximum number of key figures.
const CARDS_MAX: usize = 15;

/// A ratio to the reference in words.
#[derive(Debug, Default, Serialize)]
pub(super) struct StandingView {
    /// The ratio, e.g. `650× sooner`; empty when there is none.
    pub(super) words: String,
    /// The interval, e.g. `610–700`.
    pub(super) interval: String,
    /// Judgement: `better`, `worse`, `even` or empty.
    pub(super) kind: &'static str,
}

/// Distributions on a common axis.
#[derive(Debug, Serialize)]
pub(super) struct Plot {
    title: String,
    /// Heading of the first column in the legend.
    of: &'static str,
    wide: String,
    narrow: String,
    legend: Vec<LegendRow>,
    notes: Vec<String>,
}

#[derive(Debug, Serialize)]
struct LegendRow {
    name: String,
    colour: usize,
    stats: Vec<String>,
    samples: String,
    errors: u64,
    standing: StandingView,
}

/// A figure with a row per target: as a key figure, or with bars for targets with few values.
#[derive(Debug, Serialize)]
pub(super) struct Bars {
    title: String,
    /// Variant and statistic.
    detail: String,
    rows: Vec<Bar>,
    notes: Vec<String>,
}

#[derive(Debug, Serialize)]
struct Bar {
    target: String,
    colour: usize,
    /// Length of the bar in percent.
    width: String,
    /// Positions of the single rounds in percent.
    marks: Vec<String>,
    value: String,
    errors: u64,
    standing: StandingView,
}

/// Key figures of the first groups.
pub(super) fn cards(results: &Results, groups: &[Group], colours: &Colours<'_>) -> Vec<Bars> {
    let measured = groups.iter().filter(|it| !it.series.is_empty());
    measured.take(CARDS_MAX).map(|it| bars(results, it, colours)).collect()
}

/// The distributions of all targets.
pub(super) fn plot(results: &Results, group: &Group, colours: &Colours<'_>) -> anyhow::Result<Plot> {
    let series: Vec<(usize, &Series)> = group.series.iter().map(|it| (colours.of(&it.target), it)).collect();
    let (wide, narrow) = draw(&series, group)?;
    let legend = series.iter().map(|(colour, series)| LegendRow {
        name: name(&series.target),
        standing: standing(results, group, &series.target),
        ..legend_row(*colour, series, &group.unit)
    });
    Ok(Plot {
        title: group.title(),
        of: "Target",
        wide,
        narrow,
        legend: legend.collect(),
        notes: notes(results, group),
    })
}

/// The distributions of the single directions, for each target with several.
pub(super) fn directions(groups: &[Group]) -> anyhow::Result<Vec<Plot>> {
    let mut plots = Vec::new();
    for group in groups {
        let mut targets: Vec<&str> = group.directed.iter().map(|it| it.target.as_str()).collect();
        targets.dedup();
        for target in targets {
            let series: Vec<(usize, &Series)> =
                group.directed.iter().filter(|it| it.target == target).enumerate().collect();
            let (wide, narrow) = draw(&series, group)?;
            let legend = series.iter().map(|(colour, series)| LegendRow {
                name: name(&series.direction),
                ..legend_row(*colour, series, &group.unit)
            });
            plots.push(Plot {
                title: format!("{} · {}", name(target), group.title()),
                of: "Direction",
                wide,
                narrow,
                legend: legend.collect(),
                notes: series.iter().flat_map(|(_, it)| it.notes.clone()).collect(),
            });
        }
    }
    Ok(plots)
}

/// The wide and the narrow drawing; empty when no histogram can be read.
fn draw(series: &[(usize, &Series)], group: &Group) -> anyhow::Result<(String, String)> {
    let lines: Vec<Line<'_>> = series
        .iter()
        .filter_map(|(colour, it)| Some(Line { colour: *colour, distribution: it.distribution.as_ref()? }))
        .collect();
    if lines.is_empty() || group.unit != "ms" {
        return Ok((String::new(), String::new()));
    }
    let label = format!("Cumulative distribution: {}", group.title());
    let draw = |size| plot::curves(&lines, &group.unit, &label, size);
    Ok((draw(Size::Wide)?, draw(Size::Narrow)?))
}

fn legend_row(colour: usize, series: &Series, unit: &str) -> LegendRow {
    LegendRow {
        name: String::new(),
        colour,
        stats: series.stats.iter().map(|(stat, _)| series.shown(stat, unit)).collect(),
        samples: format::count(series.samples),
        errors: series.errors,
        standing: StandingView::default(),
    }
}

/// Bars start at zero, because readers compare their lengths.
pub(super) fn bars(results: &Results, group: &Group, colours: &Colours<'_>) -> Bars {
    let stat = group.stat();
    let values = group.series.iter().filter_map(|it| it.stat(stat));
    let rounds = group.series.iter().flat_map(|it| it.rounds.iter().copied());
    let top = values.chain(rounds).filter(|it| it.is_finite()).fold(0.0, f64::max);
    let place = |value: f64| {
        let share = if top > 0.0 && value.is_finite() { (value / top).clamp(0.0, 1.0) } else { 0.0 };
        format!("{:.2}", share * 100.0)
    };
    let bar = |series: &Series| Bar {
        target: name(&series.target),
        colour: colours.of(&series.target),
        width: place(series.stat(stat).unwrap_or(0.0)),
        marks: if series.rounds.len() > 1 { series.rounds.iter().map(|it| place(*it)).collect() } else { Vec::new() },
        value: series.shown(stat, &group.unit),
        errors: series.errors,
        standing: standing(results, group, &series.target),
    };
    let mut notes = notes(results, group);
    if larger_is_better(&group.unit) {
        notes.insert(0, "Longer is better.".to_owned());
    }
    Bars { title: group.name(), detail: group.detail(), rows: group.series.iter().map(bar).collect(), notes }
}

/// All measurements as text: title, target, direction, samples, errors, quantiles.
pub(super) fn rows(groups: &[Group]) -> Vec<Vec<String>> {
    let mut rows = Vec::new();
    for group in groups {
        let whole = group.series.iter();
        for series in whole.chain(&group.directed) {
            let mut row = vec![
                group.title(),
                name(&series.target),
                name(&series.direction),
                format::count(series.samples),
                format::count(series.errors),
            ];
            row.extend(series.stats.iter().map(|(stat, _)| series.shown(stat, &group.unit)));
            rows.push(row);
        }
    }
    rows
}

fn name(text: &str) -> String {
    format::one_line(text, 80)
}

/// The notes of all series. In a run with several clusters of real Nacos or r-nacos, also each ratio with the cluster that it is to.
fn notes(results: &Results, group: &Group) -> Vec<String> {
    let is_base = |it: &&Target| it.nacos_release().is_some() || it.nodes.iter().any(|node| node.kind == "rnacos");
    let has_several = results.targets.iter().filter(is_base).count() > 1;
    let of_series = |it: &Series| {
        let words = |to| Some(group.standing(results, group.stat(), &it.target, to)?.words(group, to));
        let ratios = figures::references(results, &it.target).into_iter().filter(|_| has_several).filter_map(words);
        let notes = ratios.chain(it.notes.iter().cloned());
        notes.map(|note| format!("{}: {}", name(&it.target), format::one_line(&note, 300))).collect::<Vec<_>>()
    };
    group.series.iter().flat_map(of_series).collect()
}

/// The ratio of a target to its reference; empty without one.
pub(super) fn standing(results: &Results, group: &Group, target: &str) -> StandingView {
    if group.of(target).is_some_and(|it| it.not_warm) {
        return StandingView { words: "not warm".to_owned(), interval: "no ratio".to_owned(), kind: "even" };
    }
    let found =
        figures::reference_for(results, target).and_then(|to| group.standing(results, group.stat(), target, &to));
    found.map(|it| view(&it, group)).unwrap_or_default()
}

/// A ratio in words.
pub(super) fn view(standing: &Standing, group: &Group) -> StandingView {
    let (value, interval, word) = standing.parts(group);
    let (words, kind) = match word {
        None => (format!("no clear difference, {value}×"), "even"),
        Some(word) => (format!("{value}× {word}"), if standing.better(&group.unit) { "better" } else { "worse" }),
    };
    StandingView { words, interval, kind }
}
