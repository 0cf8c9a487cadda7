//! Latencies, rates and sizes: one table of all, and the drawings.

use indexmap::IndexMap;
use tandem_results::Results;
use tandem_results::experiments::fleet::{PHASE, SECOND, TIMELINE};
use tandem_results::experiments::load::MEASURE;
use tandem_results::experiments::{Shape, memory, startup};

use super::language::Language;
use super::{colour_of, requests, target_cell};
use crate::figures::{self, Group, Series};
use crate::page::{Block, Cell, Section, Table, Tone};
use crate::plot::{self, Line, Point, ScalingLine, Size};
use crate::scaling::{Scaling, is_in, scalings};
use crate::{conditions, format};

/// The most drawings of a fleet. A run has two for each phase.
const FLEET_DRAWINGS_MAX: usize = 20;

/// Explains the figures that have a range in place of a value.
pub(super) const INCONCLUSIVE: &str = "A figure is inconclusive if its rounds disagree: the highest is more than twice the \
    lowest, or a rate rises or falls by more than a quarter from the first round to the last. Such a figure is shown as \
    its range over the rounds, and has no ratio.";

const CURVES: &str = "Each curve shows a whole distribution: the share of operations that had completed after a given \
    time. A flat stretch between two steps means that the operations fall into a fast group and a slow group.";
const SCALING: &str = "Each chart repeats one measurement while one parameter varies. The small rings are the medians \
    of single rounds. Growth is given as the exponent of a power law, where 0 means constant and 1 means linear.";
const FLEET: &str = "Each chart shows one phase of the fleet benchmark from its start, combined over all rounds. It \
    plots either the pushes per second, or the 99th percentile of the staleness of the changes that arrived at that \
    time.";

pub(super) fn sections(results: &Results, groups: &[Group]) -> anyhow::Result<Vec<Section>> {
    let (scalings, scaled) = scalings(results, groups);
    let single: Vec<&Group> = groups.iter().filter(|group| !is_in(&scaled, group) && !requests::has(group)).collect();
    let mut overview = Vec::from_iter(table(results, &single).block());
    if !overview.is_empty() {
        overview.extend(ratios(results, groups).block().map(|table| Block::folded("All ratios", vec![table])));
        let mut all_series = single.iter().flat_map(|group| &group.series);
        if all_series.any(|series| series.is_inconclusive("p50") || series.is_inconclusive("p99")) {
            overview.push(Block::note(INCONCLUSIVE));
        }
        overview.extend(notes(&single));
        overview.push(Block::note(&conditions::machine(results)));
    }
    let curves = single.iter().filter(|group| group.shape() == Shape::Curve).map(|group| curves(results, group));
    let growths = scalings.iter().map(|scaling| growth(results, scaling));
    Ok(vec![
        Section::new("figures", "Figures", overview),
        section(("latency", "Latency", CURVES), curves)?,
        section(("scaling", "Scaling", SCALING), growths)?,
        section(("fleet", "Over time", FLEET), fleet(results))?,
    ])
}

fn section(
    (id, title, about): (&str, &str, &str),
    parts: impl Iterator<Item = anyhow::Result<Vec<Block>>>,
) -> anyhow::Result<Section> {
    let mut blocks: Vec<Block> = parts.collect::<anyhow::Result<Vec<_>>>()?.into_iter().flatten().collect();
    if !blocks.is_empty() {
        blocks.insert(0, Block::note(about));
    }
    Ok(Section::new(id, title, blocks))
}

fn drawing(draw: impl Fn(Size) -> anyhow::Result<String>) -> anyhow::Result<Block> {
    Ok(Block::Drawing { wide: draw(Size::Wide)?, narrow: draw(Size::Narrow)? })
}

/// Whether a group is only measured in passing.
pub(crate) fn is_incidental(group: &Group) -> bool {
    [memory::NAME, startup::NAME].contains(&group.name.as_str())
}

/// The median of each group at each target, and the tail where a group has one.
pub(crate) fn table(results: &Results, groups: &[&Group]) -> Table {
    let mut targets = figures::target_names(results);
    targets.retain(|target| groups.iter().any(|group| group.of(target).is_some()));
    let mut table = Table::new(&["Figure", "Statistic"], &[]);
    table.head.extend(targets.iter().map(|target| target_cell(results, target)));
    for group in groups {
        let has_several = group.series.iter().any(|series| series.samples > 1);
        let tail = if group.shape() == Shape::Curve && group.has("p99") { "p99" } else { "max" };
        for stat in ["p50"].into_iter().chain(has_several.then_some(tail)) {
            let cells = targets.iter().map(|target| cell(results, group, target, stat));
            table.rows.push([Cell::new(group.title()), Cell::new(stat)].into_iter().chain(cells).collect());
        }
    }
    table
}

/// The remarks on figures that have no drawing with a legend.
fn notes(groups: &[&Group]) -> Vec<Block> {
    let mut notes = Vec::new();
    for group in groups.iter().filter(|group| group.shape() != Shape::Curve) {
        for series in &group.series {
            notes.extend(
                series.notes.iter().map(|note| Block::note(&format!("{} on {}: {note}", group.title(), series.target))),
            );
        }
    }
    notes
}

fn cell(results: &Results, group: &Group, target: &str, stat: &str) -> Cell {
    if let Some(series) = group.of(target)
        && let Some(range) = series.disagreement(stat, &group.unit, Language::English)
    {
        return Cell::new(format!("inconclusive{}", series.remarks(stat))).note(range).tone(Tone::Unsure);
    }
    let mut cell = Cell::new(group.cell(target, stat));
    let reference = figures::reference_for(results, target);
    if let Some(standing) = reference.and_then(|reference| group.standing(results, stat, target, &reference)) {
        let tone = if standing.better(&group.unit) { Tone::Good } else { Tone::Bad };
        cell = match standing.parts(group) {
            (factor, range, Some(word)) => cell.note(format!("{factor}× {word} ({range})")).tone(tone),
            (factor, range, None) => cell.note(format!("no clear difference: {factor}× ({range})")),
        };
    }
    Cell { bar: bar(group, target, stat), ..cell }
}

/// A figure in percent of the largest one in its row. `None` unless the row has two figures with a value.
fn bar(group: &Group, target: &str, stat: &str) -> Option<f64> {
    let value_of = |series: &Series| series.stat(stat).filter(|_| !series.is_inconclusive(stat));
    let values: Vec<f64> = group.series.iter().filter_map(value_of).collect();
    let largest = values.iter().copied().fold(0.0, f64::max);
    if values.len() < 2 || largest <= 0.0 {
        return None;
    }
    let percent = value_of(group.of(target)?)? / largest * 100.0;
    Some((percent * 100.0).round() / 100.0)
}

/// Each target over each cluster that it has a ratio to.
fn ratios(results: &Results, groups: &[Group]) -> Table {
    let interval = format!("Ratio, with {}", figures::interval_words(results));
    let mut table = Table::new(&["Figure", "Statistic", "Target", &interval], &[]);
    for (group, stat) in groups.iter().flat_map(|group| [(group, "p50"), (group, "p99")]) {
        for target in group.series.iter().map(|series| series.target.as_str()) {
            for reference in figures::references(results, target) {
                let words =
                    group.standing(results, stat, target, reference).map(|standing| standing.words(group, reference));
                table.rows.extend(words.map(|words| [&group.title(), stat, target, &words].map(Cell::new).into()));
            }
        }
    }
    table
}

/// The distributions of all targets, and those of each direction through a mixed cluster.
fn curves(results: &Results, group: &Group) -> anyhow::Result<Vec<Block>> {
    let whole = group.series.iter().map(|series| (target_cell(results, &series.target), series));
    let mut blocks = vec![Block::heading(&group.title())];
    blocks.extend(distributions(&Vec::from_iter(whole), group)?);
    for directions in group.directed.chunk_by(|one, next| one.target == next.target) {
        let named = directions
            .iter()
            .enumerate()
            .map(|(colour, series)| (Cell::new(&series.direction).colour(colour % plot::PALETTE.len()), series));
        let target = directions.first().map_or("", |series| &series.target);
        blocks.push(Block::folded(&format!("{target}, by direction"), distributions(&Vec::from_iter(named), group)?));
    }
    Ok(blocks)
}

fn distributions(named: &[(Cell, &Series)], group: &Group) -> anyhow::Result<Vec<Block>> {
    let mut legend = Table::new(&[""], &["p50", "p90", "p99", "p99.9", "max", "samples", "errors"]);
    let (mut lines, mut notes) = (Vec::new(), Vec::new());
    for (name, series) in named {
        let stats = series.stats.iter().map(|(stat, _)| Cell::new(series.shown(stat, &group.unit)));
        legend.rows.push(
            [name.clone()].into_iter().chain(stats).chain([series.samples, series.errors].map(Cell::count)).collect(),
        );
        lines.extend(
            series
                .distribution
                .as_ref()
                .map(|distribution| Line { colour: name.colour.unwrap_or_default(), distribution }),
        );
        notes.extend(series.notes.iter().map(|note| Block::note(&format!("{}: {note}", name.text))));
    }
    let label = format!("Cumulative distribution: {}", group.title());
    let drawing = drawing(|size| plot::curves(&lines, &group.unit, &label, size))?;
    Ok([drawing].into_iter().chain(legend.block()).chain(notes).collect())
}

/// A figure over the values of a parameter, with the law of its growth.
pub(crate) fn growth_table(results: &Results, scaling: &Scaling) -> Vec<Block> {
    let values = scaling.values();
    let mut table = Table::new(&[&scaling.varied, "Growth"], &[]);
    table.head.extend(values.iter().map(|value| Cell::new(format::number(*value))));
    for line in &scaling.lines {
        let name = Cell::new(&line.name).colour(colour_of(results, &line.target));
        let figures = values.iter().map(|value| Cell::new(scaling.shown(line, *value)));
        table.rows.push([name, Cell::new(line.growth())].into_iter().chain(figures).collect());
    }
    [Block::heading(&scaling.heading())].into_iter().chain(table.block()).collect()
}

fn growth(results: &Results, scaling: &Scaling) -> anyhow::Result<Vec<Block>> {
    let lines = scaling
        .lines
        .iter()
        .map(|line| ScalingLine { colour: colour_of(results, &line.target), points: line.points.clone() });
    let lines = Vec::from_iter(lines);
    let mut blocks = growth_table(results, scaling);
    blocks.insert(1, drawing(|size| plot::scaling(&lines, &scaling.varied, &scaling.unit, &scaling.heading(), size))?);
    Ok(blocks)
}

/// One figure of a fleet in one phase.
#[derive(PartialEq, Eq, Hash)]
struct Course<'a> {
    title: String,
    unit: &'a str,
}

fn fleet(results: &Results) -> impl Iterator<Item = anyhow::Result<Vec<Block>>> {
    let mut courses: IndexMap<Course<'_>, IndexMap<&str, Vec<Point>>> = IndexMap::new();
    for row in results.measurements.iter().filter(|row| row.experiment == TIMELINE) {
        let [Some(phase), Some(figure), Some(second)] = [PHASE, MEASURE, SECOND].map(|key| row.variant.get(key)) else {
            continue;
        };
        let y = if row.unit == "ms" { row.p99 } else { row.mean };
        let course = courses.entry(Course { title: format!("{phase}: {figure}"), unit: &row.unit }).or_default();
        course.entry(&row.target).or_default().extend(second.parse().ok().map(|x| Point { x, y, rounds: Vec::new() }));
    }
    courses.into_iter().take(FLEET_DRAWINGS_MAX).map(|(course, targets)| {
        let legend = Block::List(targets.keys().map(|target| target_cell(results, target)).collect());
        let mut lines = Vec::new();
        for (target, mut points) in targets {
            points.sort_by(|one, other| one.x.total_cmp(&other.x));
            lines.push(ScalingLine { colour: colour_of(results, target), points });
        }
        let drawing = drawing(|size| plot::over_time(&lines, course.unit, &course.title, size))?;
        Ok(vec![Block::heading(&course.title), drawing, legend])
    })
}
