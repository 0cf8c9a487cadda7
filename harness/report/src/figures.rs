//! Arranges measurements for comparison: a group per experiment and variant, a series per target, and the ratio of each
//! target to the reference.

use std::collections::BTreeMap;

use indexmap::IndexSet;
use tandem_results::experiments::load::{MEASURE, PROCESSOR_TIME_OF};
use tandem_results::experiments::{About, Shape, listeners};
use tandem_results::resolution::{is_from_acknowledgement, resolution};
use tandem_results::stats::{Distribution, Round, Variant};
use tandem_results::{Measurement, Range, Ratio, Results};

use super::catalogue;
use super::format;
use super::precision::{self, has_enough_samples};
use super::sections::language::{Language, say};

/// The variant key for the direction of a write through a mixed cluster, e.g. `nacos→tandem`.
pub(super) const DIRECTION: &str = "direction";

/// Minimum number of values for a curve. Fewer values are drawn as marks.
const CURVE_SAMPLES_MIN: u64 = 20;

/// Comparable measurements of all targets.
#[derive(Debug)]
pub(super) struct Group {
    /// Catalogue entry of the experiment.
    pub(super) experiment: About,
    /// Name of the experiment in the results.
    pub(super) name: String,
    /// Variant without the direction.
    pub(super) variant: BTreeMap<String, String>,
    /// Unit of every figure.
    pub(super) unit: String,
    /// A series for each measured target, in the order of the targets.
    pub(super) series: Vec<Series>,
    /// All series with a direction, sorted by target.
    pub(super) directed: Vec<Series>,
}

/// The figures of one target in one group.
#[derive(Debug, Clone)]
pub(super) struct Series {
    /// The target as written on the command line.
    pub(super) target: String,
    /// The direction; empty for all directions together.
    pub(super) direction: String,
    /// Number of values.
    pub(super) samples: u64,
    /// Number of failed operations.
    pub(super) errors: u64,
    /// Quantiles by name in display order, then the maximum.
    pub(super) stats: Vec<(&'static str, f64)>,
    /// Median of each round with values.
    pub(super) rounds: Vec<f64>,
    /// All values; `None` when the histogram cannot be read. The reason is then in `notes`.
    pub(super) distribution: Option<Round>,
    /// Remarks for the reader.
    pub(super) notes: Vec<String>,
    /// Whether the target had not reached a steady rate.
    pub(super) not_warm: bool,
    /// The figures whose rounds disagree, each with its range.
    inconclusive: BTreeMap<String, Range>,
    /// Smaller figures are shown as a bound, and have no ratio.
    resolution: f64,
}

/// The ratio of a target to the reference, with the target in the numerator.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Standing {
    /// The ratio.
    pub(super) value: f64,
    /// Lower end of the interval.
    pub(super) low: f64,
    /// Upper end of the interval.
    pub(super) high: f64,
    /// Whether the interval is the range of the rounds.
    pub(super) is_range: bool,
}

impl Standing {
    /// Whether the interval excludes a ratio of one.
    pub(super) fn clear(&self) -> bool {
        self.high < 1.0 || self.low > 1.0
    }

    /// Whether the target is better than the reference. Only meaningful for a clear ratio.
    pub(super) fn better(&self, unit: &str) -> bool {
        (self.value > 1.0) == catalogue::larger_is_better(unit)
    }

    /// The ratio as a factor above one with its interval and its word: `650`, `610–700`, `lower`. Without a clear
    /// difference, the ratio stays as it is and has no word.
    pub(super) fn parts(&self, group: &Group) -> (String, String, Option<&'static str>) {
        let (smaller, larger) = match group.unit.as_str() {
            "1/s" => ("lower", "higher"),
            _ if group.is_cpu_time() => ("less", "more"),
            _ => (group.experiment.smaller, group.experiment.larger),
        };
        let (word, [value, low, high]) = match (self.clear(), self.value < 1.0) {
            (false, _) => (None, [self.value, self.low, self.high]),
            (true, true) => (Some(smaller), [1.0 / self.value, 1.0 / self.high, 1.0 / self.low]),
            (true, false) => (Some(larger), [self.value, self.low, self.high]),
        };
        (format::factor(value), format!("{}–{}", format::factor(low), format::factor(high)), word)
    }

    /// `650× lower than X (interval 610–700)`.
    pub(super) fn words(&self, group: &Group, reference: &str) -> String {
        let kind = if self.is_range { "range" } else { "interval" };
        match self.parts(group) {
            (value, interval, Some(word)) => format!("{value}× {word} than {reference} ({kind} {interval})"),
            (value, interval, None) => {
                format!("no measurable difference from {reference} (ratio {value}, {kind} {interval})")
            }
        }
    }
}

impl Series {
    fn of(row: &Measurement) -> Self {
        let mut notes = row.notes.clone();
        notes.extend(
            row.not_warm.then(|| {
                "not warm: the throughput did not become steady in the warm-up, so there is no ratio".to_owned()
            }),
        );
        let distribution = match Round::decode(&row.histogram) {
            Ok(distribution) => Some(distribution),
            Err(_) if row.samples == 0 => None,
            Err(error) => {
                notes.push(format!("no curve: {error:#}"));
                None
            }
        };
        Self {
            target: row.target.clone(),
            direction: row.variant.get(DIRECTION).cloned().unwrap_or_default(),
            samples: row.samples,
            errors: row.errors,
            stats: vec![("p50", row.p50), ("p90", row.p90), ("p99", row.p99), ("p99.9", row.p999), ("max", row.max)],
            rounds: row.rounds.iter().filter(|it| it.samples > 0).map(|it| it.p50).collect(),
            distribution,
            notes,
            not_warm: row.not_warm,
            inconclusive: row.inconclusive.clone(),
            resolution: resolution(&row.experiment, &row.variant, &row.unit),
        }
    }

    /// The figure `stat`; `None` without enough samples.
    pub(super) fn stat(&self, stat: &str) -> Option<f64> {
        if !has_enough_samples(stat, self.samples) {
            return None;
        }
        self.stats.iter().find(|(name, _)| *name == stat).map(|(_, value)| *value)
    }

    /// Whether the rounds disagree about the figure `stat`.
    pub(super) fn is_inconclusive(&self, stat: &str) -> bool {
        self.inconclusive.contains_key(stat)
    }

    /// The range of the figure `stat` in words, if its rounds disagree.
    pub(super) fn disagreement(&self, stat: &str, unit: &str, language: Language) -> Option<String> {
        let range = self.inconclusive.get(stat)?;
        let [low, high] = [range.low, range.high].map(|value| precision::shown(value, self.resolution, unit));
        Some(say!(language, "{low} to {high}", "{low} 至 {high}"))
    }

    /// The figure `stat` with its unit. If its rounds disagree, their range stands in its place.
    pub(super) fn shown(&self, stat: &str, unit: &str) -> String {
        self.shown_in(Language::English, stat, unit)
    }

    /// [`Self::shown`] in a language.
    pub(super) fn shown_in(&self, language: Language, stat: &str, unit: &str) -> String {
        match (self.stat(stat), self.disagreement(stat, unit, language)) {
            (None, _) => format::NONE.to_owned(),
            (Some(_), Some(range)) => say!(language, "inconclusive ({range})", "无定论（{range}）"),
            (Some(value), None) => precision::shown(value, self.resolution, unit),
        }
    }

    /// What follows a figure in a table: the number of failed requests, and a mark if the target was not warm.
    pub(super) fn remarks(&self, stat: &str) -> String {
        let mut remarks = String::new();
        if self.errors > 0 {
            remarks += &format!(", {} failed", self.errors);
        }
        if self.not_warm && !self.is_inconclusive(stat) {
            remarks += ", not warm";
        }
        remarks
    }

    /// Merges all directions of a target. Returns `None` when a histogram cannot be read, because quantiles of the
    /// parts do not give quantiles of the whole.
    fn together(parts: &[Series]) -> Option<Self> {
        let (first, rest) = parts.split_first()?;
        if rest.is_empty() {
            return Some(Self { direction: String::new(), ..first.clone() });
        }
        if parts.iter().any(|it| it.samples > 0 && it.distribution.is_none()) {
            return None;
        }
        let all = Distribution {
            rounds: parts.iter().filter_map(|it| it.distribution.clone()).collect(),
            errors: parts.iter().map(|part| part.errors).sum(),
            notes: vec![format!("all {} directions combined", parts.len())],
        };
        let row = all.measurement(&first.target, "", &Variant::new(), "")?;
        Some(Self { rounds: Vec::new(), resolution: first.resolution, ..Self::of(&row) })
    }
}

impl Group {
    /// Name of the experiment, e.g. `Sync latency`.
    pub(super) fn name(&self) -> String {
        let name = if self.experiment.title.is_empty() { &self.name } else { self.experiment.title };
        let throughput = if self.unit == "1/s" && self.experiment.shape == Shape::Curve { ": throughput" } else { "" };
        format!("{name}{throughput}")
    }

    /// [`Group::name`] with the variant.
    pub(super) fn title(&self) -> String {
        let variant = self.variant_words();
        if variant.is_empty() { self.name() } else { format!("{} · {variant}", self.name()) }
    }

    /// The variant in words, with the start of the clock where an experiment has two.
    fn variant_words(&self) -> String {
        let mut variant = self.variant.clone();
        if self.is_from_acknowledgement() {
            variant.insert("from".to_owned(), "the acknowledgement".to_owned());
        }
        variant_words(&variant)
    }

    /// Whether the clock starts when a write is acknowledged.
    pub(super) fn is_from_acknowledgement(&self) -> bool {
        is_from_acknowledgement(&self.name, &self.variant)
    }

    /// Whether a target has enough samples for the figure `stat`.
    pub(super) fn has(&self, stat: &str) -> bool {
        self.series.iter().any(|it| it.stat(stat).is_some())
    }

    /// Whether a ratio is of this group, and of a figure below the resolution.
    pub(super) fn cannot_resolve(&self, ratio: &Ratio) -> bool {
        let is_below = |it: &Series| it.stat(&ratio.stat).is_some_and(|value| value < it.resolution);
        let mut sides = [&ratio.numerator, &ratio.denominator].into_iter().filter_map(|it| self.of(it));
        ratio.experiment == self.name && ratio.variant == self.variant && sides.any(is_below)
    }

    /// Form of the drawing. Only latencies with enough values are drawn as curves.
    pub(super) fn shape(&self) -> Shape {
        let many = self.series.iter().any(|it| it.samples >= CURVE_SAMPLES_MIN && it.distribution.is_some());
        if self.experiment.shape == Shape::Curve && self.unit == "ms" && many { Shape::Curve } else { Shape::Bars }
    }

    /// The main statistic of the group.
    pub(super) fn stat(&self) -> &'static str {
        if self.unit == "1/s" || self.is_cpu_time() || !self.has(self.experiment.stat) {
            "p50"
        } else {
            self.experiment.stat
        }
    }

    /// Whether the figures are CPU time per 1,000 requests, of which each round has one.
    pub(super) fn is_cpu_time(&self) -> bool {
        self.variant.contains_key(PROCESSOR_TIME_OF)
    }

    /// The series of `target`.
    pub(super) fn of(&self, target: &str) -> Option<&Series> {
        self.series.iter().find(|it| it.target == target)
    }

    /// The figure `stat` of `target` with its unit.
    pub(super) fn shown(&self, target: &str, stat: &str) -> String {
        self.of(target).map_or_else(|| format::NONE.to_owned(), |it| it.shown(stat, &self.unit))
    }

    /// [`Group::shown`] with the [`Series::remarks`].
    pub(super) fn cell(&self, target: &str, stat: &str) -> String {
        let remarks = self.of(target).map(|series| series.remarks(stat)).unwrap_or_default();
        self.shown(target, stat) + &remarks
    }

    /// Ratio of `target` to `reference` in `stat`. The ratio comes from the results and is never computed here, because
    /// a ratio without an interval has little value. An inconclusive figure has no ratio.
    pub(super) fn standing(&self, results: &Results, stat: &str, target: &str, reference: &str) -> Option<Standing> {
        results
            .ratios
            .iter()
            .filter(|it| it.experiment == self.name && it.variant == self.variant && it.stat == stat)
            .filter(|it| !it.inconclusive && !self.cannot_resolve(it))
            .find_map(|it| standing(it, target, reference))
    }
}

/// What the two ends beside the ratios of a run are.
pub(super) fn interval_words(results: &Results) -> &'static str {
    match results.ratios.iter().filter(|it| it.is_range).count() {
        0 => "the 95 % bootstrap interval",
        all if all == results.ratios.len() => "the range over the rounds",
        _ => "the range over the rounds, or the 95 % bootstrap interval with five or more rounds",
    }
}

pub(super) fn standing(ratio: &Ratio, target: &str, reference: &str) -> Option<Standing> {
    let usable = [ratio.value, ratio.low, ratio.high].iter().all(|it| it.is_finite() && *it > 0.0);
    if !usable {
        return None;
    }
    if ratio.numerator == target && ratio.denominator == reference {
        Some(Standing { value: ratio.value, low: ratio.low, high: ratio.high, is_range: ratio.is_range })
    } else if ratio.numerator == reference && ratio.denominator == target {
        Some(Standing {
            value: 1.0 / ratio.value,
            low: 1.0 / ratio.high,
            high: 1.0 / ratio.low,
            is_range: ratio.is_range,
        })
    } else {
        None
    }
}

/// All groups of the run in the order of reports.
pub(super) fn groups(results: &Results) -> Vec<Group> {
    let targets = target_names(results);
    let mut groups: Vec<Group> = Vec::new();
    for row in rows(results) {
        let mut variant = row.variant.clone();
        let directed = variant.remove(DIRECTION).is_some();
        let at = groups.iter().position(|it| it.name == row.experiment && it.variant == variant && it.unit == row.unit);
        let at = at.unwrap_or_else(|| {
            groups.push(Group {
                experiment: catalogue::experiment(&row.experiment),
                name: row.experiment.clone(),
                variant,
                unit: row.unit.clone(),
                series: Vec::new(),
                directed: Vec::new(),
            });
            groups.len() - 1
        });
        if let Some(group) = groups.get_mut(at) {
            let list = if directed { &mut group.directed } else { &mut group.series };
            list.push(Series::of(&row));
        }
    }
    for group in &mut groups {
        for target in &targets {
            if group.of(target).is_none() {
                let parts: Vec<Series> = group.directed.iter().filter(|it| it.target == *target).cloned().collect();
                group.series.extend(Series::together(&parts));
            }
        }
        let place = |it: &Series| targets.iter().position(|target| *target == it.target);
        group.series.sort_by_key(place);
        group.directed.sort_by_key(place);
    }
    groups.sort_by(|a, b| {
        // The first group of an experiment stands for it in sentences, so the latency that a user sees comes first.
        let key = |it: &Group| {
            let kind = (it.is_cpu_time(), it.unit != "ms", it.is_from_acknowledgement());
            (catalogue::rank(&it.name), it.name.clone(), kind, it.variant.clone())
        };
        key(a).cmp(&key(b))
    });
    groups
}

/// All measurements of targets. Start-up time and memory come from the targets when no experiment measured them. The
/// delay of the load generator is omitted, because it describes the machine.
fn rows(results: &Results) -> Vec<Measurement> {
    let mut rows = results.measurements.clone();
    rows.retain(|row| !row.variant.contains_key(MEASURE));
    let has = |name: &str| results.measurements.iter().any(|it| it.experiment == name);
    if !has("startup") {
        rows.extend(results.targets.iter().filter_map(|it| few(&it.target, "startup", "ms", &it.ready_ms)));
    }
    if !has("memory") {
        rows.extend(results.targets.iter().filter_map(|it| {
            let values: Vec<f64> = it.rss_bytes.iter().map(|bytes| *bytes as f64).collect();
            few(&it.target, "memory", "bytes", &values)
        }));
    }
    rows
}

/// Builds a measurement from a few values, each of a round of its own.
fn few(target: &str, experiment: &str, unit: &str, values: &[f64]) -> Option<Measurement> {
    let rounds = values.iter().filter(|it| it.is_finite()).map(|it| Round::of([*it])).collect();
    Distribution { rounds, ..Distribution::default() }.measurement(target, experiment, &Variant::new(), unit)
}

/// Labels of `results.json` that reports word differently, with their values.
const LABELS: [(&str, &str, &str); 13] = [
    ("clock", "wall", "wall time"),
    ("clock", "processor, per node", "CPU time per node"),
    ("from", "first request", "from the first request"),
    ("from", "request", "from the request"),
    ("heartbeats", "latency", "heartbeat latency"),
    ("mode", "saturation", "saturation"),
    ("processor", "of all nodes", "CPU usage of all nodes"),
    (PROCESSOR_TIME_OF, "servers", "server CPU time per 1,000 requests"),
    (PROCESSOR_TIME_OF, "generator", "generator CPU time per 1,000 requests"),
    ("responsible", "writer", "written on the owner"),
    ("state", "idle and empty", "idle and empty"),
    ("state", "idle, without files", "idle, excluding file-backed pages"),
    ("state", "at the end of a round", "after load"),
];

/// `rate 500/s, service size 10` from `{"rate":"500/s","service_size":"10"}`.
pub(super) fn variant_words(variant: &BTreeMap<String, String>) -> String {
    let words = variant.iter().map(|(key, value)| match LABELS.iter().find(|it| it.0 == key && it.1 == value) {
        Some((.., words)) => (*words).to_owned(),
        None if key == "connections" || key == listeners::COUNT => format!("{value} {key}"),
        None if key == listeners::CONCERNED => format!("listeners notified: {value}"),
        None => format!("{} {value}", key.replace(['_', '-'], " ")),
    });
    words.collect::<Vec<_>>().join(", ")
}

/// All targets in the results: the declared targets first, then targets that only occur in measurements or cases.
pub(super) fn target_names(results: &Results) -> Vec<String> {
    let declared = results.targets.iter().map(|it| &it.target);
    let measured = results.measurements.iter().map(|it| &it.target);
    let judged = results.conformance.iter().flat_map(|it| it.cases.iter().map(|case| &case.target));
    let names: IndexSet<&String> = declared.chain(measured).chain(judged).collect();
    names.into_iter().cloned().collect()
}

/// The clusters that a target has ratios to, in the order of the targets.
pub(super) fn references<'a>(results: &'a Results, target: &str) -> IndexSet<&'a str> {
    results.ratios.iter().filter(|it| it.numerator == target).map(|it| it.denominator.as_str()).collect()
}

/// The first real cluster of the same protocol as a target, or else the [`reference`] of the run. `None` if that is
/// the target itself.
pub(super) fn reference_for(results: &Results, target: &str) -> Option<String> {
    let protocol = results.targets.iter().find(|it| it.target == target).map(|it| &it.protocol);
    let mut real = results.targets.iter().filter(|it| it.nacos_release().is_some() && Some(&it.protocol) == protocol);
    let found = real.next().map(|it| it.target.clone()).or_else(|| reference(results));
    found.filter(|it| it != target)
}

/// The target with which the others are compared: the conformance reference if it ran, otherwise the first cluster with
/// only real Nacos, otherwise the last target. `None` for a single target.
pub(super) fn reference(results: &Results) -> Option<String> {
    if results.targets.len() < 2 {
        return None;
    }
    let real = |it: &&tandem_results::Target| !it.nodes.is_empty() && it.nodes.iter().all(|node| node.kind == "nacos");
    let named = results.conformance.as_ref().map(|it| it.reference.as_str());
    results
        .targets
        .iter()
        .find(|it| Some(it.target.as_str()) == named)
        .or_else(|| results.targets.iter().find(real))
        .or(results.targets.last())
        .map(|it| it.target.clone())
}
