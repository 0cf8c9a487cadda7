//! Finds figures that depend on a parameter: measurements that differ in one number of their variant, or only in the
//! number of nodes.

use std::collections::BTreeMap;

use indexmap::IndexMap;
use tandem_results::Results;
use tandem_results::experiments::Shape;

use super::figures::{self, Group, variant_words};
use super::format;
use super::growth::Growth;
use super::plot::Point;

/// Minimum number of values of a parameter.
const POINTS_MIN: usize = 3;

/// Name of the parameter that only the targets differ in.
const NODES: &str = "nodes";

/// A figure over all values of a parameter.
#[derive(Debug)]
pub(super) struct Scaling {
    /// Name of the measurement.
    pub(super) title: String,
    /// The rest of the variant, and the statistic.
    pub(super) detail: String,
    /// Name of the parameter.
    pub(super) varied: String,
    /// Unit of the figure.
    pub(super) unit: String,
    /// A line for each target, or for each kind of node.
    pub(super) lines: Vec<Line>,
}

/// Where the figure for one value of a parameter is.
struct Measured<'a> {
    x: f64,
    group: &'a Group,
    target: &'a str,
}

/// The measurements of one target, or of one kind of node.
#[derive(Debug)]
pub(super) struct Line {
    /// Name of the target or kind.
    pub(super) name: String,
    /// The target whose colour the line has.
    pub(super) target: String,
    /// The measurements in ascending order of the parameter.
    pub(super) points: Vec<Point>,
    /// The values of the parameter whose figure is inconclusive, each with the text that says so.
    inconclusive: Vec<(f64, String)>,
}

impl Line {
    /// The line through the figure `stat` of these measurements. `target` gives it its colour.
    fn through<'a>(name: &str, target: &str, stat: &str, measured: impl Iterator<Item = Measured<'a>>) -> Self {
        let mut line =
            Self { name: name.to_owned(), target: target.to_owned(), points: Vec::new(), inconclusive: Vec::new() };
        for Measured { x, group, target } in measured {
            let Some(series) = group.of(target) else { continue };
            let Some(y) = series.stat(stat) else { continue };
            // The drawing has rings for medians only.
            let rounds = if stat == "p50" { series.rounds.clone() } else { Vec::new() };
            line.points.push(Point { x, y, rounds });
            if series.is_inconclusive(stat) {
                line.inconclusive.push((x, series.shown(stat, &group.unit)));
            }
        }
        line.points.sort_by(|a, b| a.x.total_cmp(&b.x));
        line
    }

    /// The growth in words; empty when there are too few measurements.
    pub(super) fn growth(&self) -> String {
        let growth = Growth::of(self.points.iter().map(|it| (it.x, it.y)));
        growth.map(|it| it.to_string()).unwrap_or_default()
    }
}

impl Scaling {
    /// All values of the parameter, in ascending order.
    pub(super) fn values(&self) -> Vec<f64> {
        let mut values: Vec<f64> = self.lines.iter().flat_map(|it| it.points.iter().map(|point| point.x)).collect();
        values.sort_by(f64::total_cmp);
        values.dedup();
        values
    }

    /// The figure of a line for a value of the parameter, with its unit.
    pub(super) fn shown(&self, line: &Line, value: f64) -> String {
        if let Some((_, text)) = line.inconclusive.iter().find(|(x, _)| *x == value) {
            return text.clone();
        }
        let point = line.points.iter().find(|it| it.x == value);
        point.map_or_else(|| format::NONE.to_owned(), |it| format::value(it.y, &self.unit))
    }

    /// [`Self::title`] with everything that a reader must know.
    pub(super) fn heading(&self) -> String {
        format!("{} by {}; {}", self.title, self.varied, self.detail)
    }
}

/// Groups that differ only in one parameter, in ascending order.
struct Family<'a> {
    varied: String,
    /// The common part of their variants.
    rest: BTreeMap<String, String>,
    groups: Vec<(f64, &'a Group)>,
}

/// The curves of a run, and the groups that need no other place in a report because a curve shows them.
pub(super) fn scalings<'a>(results: &Results, groups: &'a [Group]) -> (Vec<Scaling>, Vec<&'a Group>) {
    let families = families(groups);
    let shown: Vec<&Group> = families.iter().flat_map(|it| it.groups.iter().map(|(_, group)| *group)).collect();
    let others = groups.iter().filter(|it| !is_in(&shown, it));
    let scalings = families.iter().flat_map(over_parameter).chain(others.flat_map(|it| over_nodes(results, it)));
    (scalings.collect(), shown)
}

/// Whether a group is one of these.
pub(super) fn is_in(groups: &[&Group], group: &Group) -> bool {
    groups.iter().any(|it| std::ptr::eq(*it, group))
}

fn families(groups: &[Group]) -> Vec<Family<'_>> {
    let mut families: Vec<Family<'_>> = Vec::new();
    for group in groups.iter().filter(|it| !it.series.is_empty()) {
        for (key, value) in &group.variant {
            let Some(value) = number(value) else { continue };
            let mut rest = group.variant.clone();
            rest.remove(key);
            let alike = |it: &&mut Family<'_>| {
                it.varied == *key
                    && it.rest == rest
                    && it.groups.first().is_some_and(|(_, it)| it.name == group.name && it.unit == group.unit)
            };
            match families.iter_mut().find(alike) {
                Some(family) => family.groups.push((value, group)),
                None => families.push(Family { varied: key.clone(), rest, groups: vec![(value, group)] }),
            }
        }
    }
    for family in &mut families {
        family.groups.sort_by(|a, b| a.0.total_cmp(&b.0));
    }
    families.retain(|it| it.groups.len() >= POINTS_MIN);
    families
}

/// Parses the number at the start of a variant's value: 500 for `500/s`, 10000 for `10,000 instances`.
fn number(text: &str) -> Option<f64> {
    let end = text.find(|c: char| !(c.is_ascii_digit() || c == '.' || c == ',')).unwrap_or(text.len());
    let digits: String = text.get(..end)?.chars().filter(|c| *c != ',').collect();
    digits.parse::<f64>().ok().filter(|it| it.is_finite())
}

/// The statistics that are worth a curve: the median says little about a distribution with a long tail, and the 99th
/// percentile nothing about a few values.
fn stats(group: &Group) -> &'static [&'static str] {
    if group.shape() == Shape::Curve && group.has("p99") { &["p50", "p99"] } else { &["p50"] }
}

fn scaling(group: &Group, varied: &str, rest: &BTreeMap<String, String>, stat: &str, lines: Vec<Line>) -> Scaling {
    let rest = variant_words(rest);
    Scaling {
        title: group.name(),
        detail: if rest.is_empty() { stat.to_owned() } else { format!("{rest}, {stat}") },
        varied: format::one_line(&varied.replace(['_', '-'], " "), 60),
        unit: group.unit.clone(),
        lines,
    }
}

fn over_parameter(family: &Family<'_>) -> Vec<Scaling> {
    let Some((_, first)) = family.groups.first() else { return Vec::new() };
    let mut targets: Vec<&str> = Vec::new();
    for series in family.groups.iter().flat_map(|(_, group)| &group.series) {
        if !targets.contains(&series.target.as_str()) {
            targets.push(&series.target);
        }
    }
    let line = |target: &str, stat: &str| {
        let measured = family.groups.iter().map(|&(x, group)| Measured { x, group, target });
        Line::through(target, target, stat, measured)
    };
    stats(first)
        .iter()
        .map(|stat| {
            let lines = targets.iter().map(|it| line(it, stat)).collect();
            scaling(first, &family.varied, &family.rest, stat, lines)
        })
        .collect()
}

/// The figure over the number of nodes, for each kind of node with clusters of three sizes.
fn over_nodes(results: &Results, group: &Group) -> Vec<Scaling> {
    let names = figures::target_names(results);
    let mut kinds: IndexMap<String, Vec<(f64, &str)>> = IndexMap::new();
    for target in &names {
        let counted = target.split_once('x').and_then(|(count, kind)| Some((count.parse::<u16>().ok()?, kind)));
        let (count, kind) = counted.unwrap_or((1, target));
        if !kind.contains('+') {
            kinds.entry(kind.to_owned()).or_default().push((f64::from(count), target));
        }
    }
    let curves = stats(group).iter().filter_map(|stat| {
        let line = |(kind, targets): (&String, &Vec<(f64, &str)>)| {
            let (_, first) = targets.first()?;
            let measured = targets.iter().map(|&(x, target)| Measured { x, group, target });
            Some(Line::through(kind, first, stat, measured)).filter(|line| line.points.len() >= POINTS_MIN)
        };
        let lines: Vec<Line> = kinds.iter().filter_map(line).collect();
        (!lines.is_empty()).then(|| scaling(group, NODES, &group.variant, stat, lines))
    });
    curves.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::fixture::{NACOS, TANDEM, row, sample};

    #[test]
    fn rows_that_differ_in_one_number_become_one_curve() {
        let mut results = sample();
        results.measurements.clear();
        for connections in ["256", "8", "64"] {
            for (target, rate) in [(TANDEM, 40_000.0), (NACOS, 8_000.0)] {
                let variant = [("mode", "saturation"), ("connections", connections)];
                results.measurements.push(row(target, "load-query", &variant, "1/s", &[rate, rate * 1.1, rate]));
            }
        }
        // Two values are not enough for a curve.
        for rate in ["100", "200"] {
            results.measurements.push(row(TANDEM, "load-beat", &[("rate", rate)], "ms", &[1.0, 2.0]));
        }
        let groups = figures::groups(&results);
        let (scalings, shown) = scalings(&results, &groups);
        assert_eq!((scalings.len(), shown.len()), (1, 3));
        let scaling = &scalings[0];
        assert_eq!((scaling.varied.as_str(), scaling.detail.as_str()), ("connections", "saturation, p50"));
        assert_eq!(scaling.values(), [8.0, 64.0, 256.0]);
        assert_eq!((scaling.lines.len(), scaling.lines[0].name.as_str()), (2, TANDEM));
        assert!(scaling.lines[0].growth().starts_with("constant"));
    }

    #[test]
    fn clusters_of_one_kind_become_a_curve_over_their_nodes() {
        let mut results = sample();
        results.measurements.clear();
        results.targets.clear();
        for (target, bytes) in [("5xtandem", 5e6), ("tandem", 1e6), ("3xtandem", 3e6), ("3xnacos", 9e8)] {
            results.measurements.push(row(target, "burst-convergence", &[], "bytes", &[bytes]));
        }
        let groups = figures::groups(&results);
        let (scalings, shown) = scalings(&results, &groups);
        assert_eq!((scalings.len(), shown.len()), (1, 0));
        let [line] = scalings[0].lines.as_slice() else { panic!("{scalings:?}") };
        assert_eq!((scalings[0].values(), line.name.as_str()), (vec![1.0, 3.0, 5.0], "tandem"));
        assert!(line.growth().starts_with("linear"));
    }

    #[test]
    fn numbers_are_read_with_their_units() {
        assert_eq!(number("500/s"), Some(500.0));
        assert_eq!(number("10,000 instances"), Some(10_000.0));
        for text in ["saturation", "", "nacos→tandem", ".", "/s"] {
            assert_eq!(number(text), None, "{text}");
        }
    }
}
