//! Expectations as data: thresholds on measurements, ratios and conformance, for use as a gate.
//!
//! An expectation whose figure is missing in the run is **unknown** and never counts as held: a gate that passes
//! because nothing was measured is useless. A figure whose rounds disagree is judged by its range: the expectation holds
//! or fails only if it does so for the whole range.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::{Context, bail};
use serde::Deserialize;
use tandem_faults::check::Check;
use tandem_results::cases::is_open;
use tandem_results::{CaseResult, Level, Measurement, Outcome, Range, Ratio, Results};
use tandem_text::Text;
use tandem_text::typos;

/// A file of expectations.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Expectations {
    /// All of them.
    pub expect: Vec<Expectation>,
}

/// One expectation.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Expectation {
    /// The sentence a reader sees.
    pub what: String,
    /// Where the figure stands in the results.
    #[serde(flatten)]
    pub figure: Figure,
    /// Largest value that holds.
    pub at_most: Option<f64>,
    /// Smallest value that holds.
    pub at_least: Option<f64>,
}

/// Where a figure stands in the results.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Figure {
    /// A statistic of one measurement.
    Measurement {
        /// Target as written on the command line.
        target: String,
        /// Experiment name.
        experiment: String,
        /// Part of the variant that must match; when empty, the row without a variant.
        #[serde(default)]
        variant: BTreeMap<String, String>,
        /// `p50`, `p90`, `p99`, `p999`, `max`, `mean` or `samples`.
        stat: String,
    },
    /// Ratio of two targets in this run.
    Ratio {
        /// Experiment name.
        experiment: String,
        /// Part of the variant that must match; when empty, the row without a variant.
        #[serde(default)]
        variant: BTreeMap<String, String>,
        /// Statistic compared.
        stat: String,
        /// Target above the line.
        numerator: String,
        /// Target below the line.
        denominator: String,
    },
    /// The violations of the check `agreement` in all scenarios at a target. Without a verdict, there is no figure.
    Agreement {
        /// Target as written on the command line.
        target: String,
    },
    /// How many cases differ at a level, neither on purpose as said nor as a known shortcoming.
    Unexplained(Cases),
    /// Share of cases that are answered as the reference does at a level, of those that could be judged or should have
    /// been (0 to 1). Kept differences count like any other.
    Conformance(Cases),
}

/// Some API cases of a target.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Cases {
    /// Target as written in the conformance cases.
    pub target: String,
    /// Areas; all when empty.
    #[serde(default)]
    pub areas: Vec<String>,
    /// Only cases with this tag; all when absent.
    pub tag: Option<String>,
    /// How closely answers are looked at: `meaning`, `text` or `wire`.
    #[serde(default = "every_byte")]
    pub level: Level,
}

/// The verdict on one expectation.
#[derive(Debug, Clone, PartialEq)]
pub struct Judged {
    /// Its sentence.
    pub what: String,
    /// The figure, if the run holds it.
    pub value: Option<f64>,
    /// The range of the figure, if its rounds disagree.
    pub inconclusive: Option<Range>,
    /// The expectation in words.
    pub bound: String,
    /// Held; `None` is unknown.
    pub held: Option<bool>,
    /// Why the run does not hold the figure, as far as one can tell; else empty.
    pub missing: String,
    /// The unexplained cases, each with its difference, if the expectation is about them.
    pub unexplained: Vec<String>,
}

impl Expectations {
    /// Reads a TOML file.
    pub fn load(path: &Path) -> anyhow::Result<Self> {
        let text = Text::read(path)
            .and_then(|text| Ok(text.into_toml()?))
            .with_context(|| format!("cannot read the expectation file {}", path.display()))?;
        check_keys(&text).with_context(|| format!("{} is not a valid expectation file", path.display()))?;
        let all: Expectations = toml::from_str(&text)
            .map_err(|error| anyhow::Error::msg(tandem_text::typos::with_hint(error)))
            .with_context(|| format!("{} is not a valid expectation file", path.display()))?;
        for one in &all.expect {
            if one.at_most.is_none() && one.at_least.is_none() {
                bail!("{}: \"{}\" has neither at_most nor at_least", path.display(), one.what);
            }
        }
        Ok(all)
    }

    /// Judges a run.
    pub fn judge(&self, results: &Results) -> Vec<Judged> {
        self.expect.iter().map(|one| one.judge(results)).collect()
    }
}

/// The keys of an expectation. A flattened struct lets unknown ones pass, and a misspelt bound would bind nothing.
fn check_keys(text: &str) -> anyhow::Result<()> {
    const KEYS: [&str; 8] =
        ["what", "at_most", "at_least", "measurement", "ratio", "agreement", "conformance", "unexplained"];
    let table: toml::Table = toml::from_str(text)?;
    let all = table.get("expect").and_then(toml::Value::as_array);
    for key in all.into_iter().flatten().filter_map(toml::Value::as_table).flat_map(toml::Table::keys) {
        if !KEYS.contains(&key.as_str()) {
            bail!("{key:?} is not a valid key in an expectation{}", typos::hint(key, KEYS));
        }
    }
    Ok(())
}

impl Expectation {
    fn judge(&self, results: &Results) -> Judged {
        let value = self.figure.value(results).filter(|value| value.is_finite());
        let inconclusive = self.figure.inconclusive(results);
        let held = value.and_then(|value| self.holds(inconclusive.unwrap_or(Range { low: value, high: value })));
        let bound = [
            self.at_most.map(|most| format!("at most {most}")),
            self.at_least.map(|least| format!("at least {least}")),
        ];
        let bound = bound.into_iter().flatten().collect::<Vec<_>>().join(", ");
        let missing = if value.is_some() { String::new() } else { self.figure.missing(results) };
        let unexplained = match &self.figure {
            Figure::Unexplained(cases) => {
                cases.unexplained(results).map(|it| format!("{}: {}", it.id, it.reason)).collect()
            }
            _ => Vec::new(),
        };
        Judged { what: self.what.clone(), value, inconclusive, bound, held, missing, unexplained }
    }

    /// Whether a range lies within the bounds; `None` if only a part of it does.
    fn holds(&self, range: Range) -> Option<bool> {
        let least = self.at_least.unwrap_or(f64::NEG_INFINITY);
        let most = self.at_most.unwrap_or(f64::INFINITY);
        if range.low >= least && range.high <= most {
            Some(true)
        } else if range.high < least || range.low > most {
            Some(false)
        } else {
            None
        }
    }
}

impl Figure {
    /// The unknown name in the figure, and the nearest known one.
    fn missing(&self, results: &Results) -> String {
        let unknown = |what: &str, wanted: &str, known: BTreeSet<&str>| {
            let absent = !known.is_empty() && !known.contains(wanted);
            absent.then(|| format!("no {what} {wanted:?} in this run{}", typos::hint(wanted, known)))
        };
        let experiments = || results.measurements.iter().map(|it| it.experiment.as_str()).collect();
        let measured = || results.measurements.iter().map(|it| it.target.as_str()).collect();
        let judged = || results.conformance.iter().flat_map(|it| &it.cases);
        let found = match self {
            Figure::Measurement { target, experiment, .. } => {
                unknown("experiment", experiment, experiments()).or_else(|| unknown("target", target, measured()))
            }
            Figure::Ratio { experiment, numerator, denominator, .. } => {
                unknown("experiment", experiment, experiments())
                    .or_else(|| unknown("target", numerator, measured()))
                    .or_else(|| unknown("target", denominator, measured()))
            }
            Figure::Agreement { target } => {
                unknown("target", target, results.faults.iter().map(|it| it.target.as_str()).collect())
            }
            Figure::Conformance(Cases { target, areas, .. }) | Figure::Unexplained(Cases { target, areas, .. }) => {
                unknown("target", target, judged().map(|it| it.target.as_str()).collect()).or_else(|| {
                    let known: BTreeSet<&str> = judged().map(|it| it.area.as_str()).collect();
                    areas.iter().find_map(|area| unknown("area", area, known.clone()))
                })
            }
        };
        found.unwrap_or_default()
    }

    /// The row that the figure is a statistic of.
    fn row<'a>(&self, results: &'a Results) -> Option<&'a Measurement> {
        let Figure::Measurement { target, experiment, variant, .. } = self else { return None };
        let mut rows = results.measurements.iter();
        rows.find(|row| row.target == *target && row.experiment == *experiment && contains(&row.variant, variant))
    }

    fn ratio<'a>(&self, results: &'a Results) -> Option<&'a Ratio> {
        let Figure::Ratio { experiment, variant, stat, numerator, denominator } = self else { return None };
        results.ratios.iter().find(|ratio| {
            ratio.experiment == *experiment
                && ratio.stat == *stat
                && ratio.numerator == *numerator
                && ratio.denominator == *denominator
                && contains(&ratio.variant, variant)
        })
    }

    /// The range of the figure, if its rounds disagree.
    fn inconclusive(&self, results: &Results) -> Option<Range> {
        if let Figure::Measurement { stat, .. } = self {
            return self.row(results)?.inconclusive.get(stat).copied();
        }
        let ratio = self.ratio(results).filter(|ratio| ratio.inconclusive)?;
        Some(Range { low: ratio.low, high: ratio.high })
    }

    fn value(&self, results: &Results) -> Option<f64> {
        match self {
            Figure::Measurement { stat, .. } => {
                let row = self.row(results)?;
                if row.samples == 0 && stat != "samples" {
                    return None;
                }
                Some(match stat.as_str() {
                    "p50" => row.p50,
                    "p90" => row.p90,
                    "p99" => row.p99,
                    "p999" => row.p999,
                    "max" => row.max,
                    "mean" => row.mean,
                    "samples" => row.samples as f64,
                    _ => return None,
                })
            }
            Figure::Ratio { .. } => self.ratio(results).map(|ratio| ratio.value),
            Figure::Agreement { target } => {
                let scenarios = results.faults.iter().filter(|fault| fault.target == *target);
                let checks = scenarios.flat_map(|fault| &fault.checks);
                let agreements: Vec<_> = checks.filter(|check| check.check == Check::Agreement.name()).collect();
                let is_judged = !agreements.is_empty() && agreements.iter().all(|it| it.outcome != Outcome::Error);
                is_judged.then(|| agreements.iter().map(|check| check.count as f64).sum())
            }
            Figure::Conformance(cases) => {
                let (alike, other): (Vec<_>, Vec<_>) = cases.tried(results).partition(|it| it.is_alike(cases.level));
                let all = alike.len() + other.len();
                (all > 0).then(|| alike.len() as f64 / all as f64)
            }
            Figure::Unexplained(cases) => {
                // Where nothing was judged, nothing is explained either.
                cases.tried(results).next()?;
                Some(cases.unexplained(results).count() as f64)
            }
        }
    }
}

fn every_byte() -> Level {
    Level::Wire
}

impl Cases {
    /// Those that were tried.
    fn tried<'a>(&'a self, results: &'a Results) -> impl Iterator<Item = &'a CaseResult> {
        results.conformance.iter().flat_map(|all| &all.cases).filter(|case| {
            case.target == self.target
                && (self.areas.is_empty() || self.areas.contains(&case.area))
                && self.tag.as_ref().is_none_or(|tag| case.tags.contains(tag))
                && case.outcome != Outcome::Skip
        })
    }

    /// Those that differ, neither on purpose as said nor as a known shortcoming.
    fn unexplained<'a>(&'a self, results: &'a Results) -> impl Iterator<Item = &'a CaseResult> {
        self.tried(results).filter(|case| is_open(case, self.level))
    }
}

/// Whether a row is the one meant: with the wanted parts, or, when nothing is wanted, the row without a variant, which
/// is the one about the whole target.
fn contains(row: &BTreeMap<String, String>, wanted: &BTreeMap<String, String>) -> bool {
    if wanted.is_empty() {
        return row.is_empty();
    }
    wanted.iter().all(|(key, value)| row.get(key) == Some(value))
}

#[cfg(test)]
mod tests {
    use super::*;
    use tandem_results::{Fault, FaultCheck};

    fn parse(text: &str) -> Expectations {
        toml::from_str(text).expect("valid expectations")
    }

    fn run() -> Results {
        serde_json::from_value(serde_json::json!({
            "schema": tandem_results::SCHEMA,
            "run": {"id": "r", "started_at": "", "duration_s": 1.0, "profile": "quick", "seed": 1, "command": "",
                "version": "", "git_commit": "", "host": {"cpu": "", "cores": 2, "memory_bytes": 1, "kernel": ""},
                "load": {"load_average_before": 0.0, "load_average_after": 0.0, "cpu_busy_share": 0.0,
                    "cpu_steal_share": 0.0, "generator_lag_p99_ms": null, "generator_kept_up": true}},
            "targets": [],
            "ratios": [{"experiment": "sync-latency", "stat": "p50", "numerator": "a", "denominator": "b",
                "value": 0.005, "low": 0.004, "high": 0.006}],
        }))
        .expect("a minimal run")
    }

    #[test]
    fn a_ratio_within_its_bound_holds_and_one_beyond_does_not() {
        let text = |most| {
            format!(
                "[[expect]]\nwhat = \"sync\"\nat_most = {most}\nratio = {{ experiment = \"sync-latency\", \
                 stat = \"p50\", numerator = \"a\", denominator = \"b\" }}"
            )
        };
        assert_eq!(parse(&text(0.01)).judge(&run())[0].held, Some(true));
        assert_eq!(parse(&text(0.001)).judge(&run())[0].held, Some(false));
    }

    #[test]
    fn a_figure_whose_rounds_disagree_is_judged_by_its_whole_range() {
        // The rounds of this rate reach from 3,981 to 14,385, and its median is 4,719.
        let stored = "compat/released/results/7834b002-20270109-025039-load.json.gz";
        let results = tandem_report::load(&Path::new(env!("CARGO_MANIFEST_DIR")).join(stored)).unwrap();
        let held = |bound: &str| {
            let text = format!(
                "[[expect]]\nwhat = \"w\"\n{bound}\nmeasurement = {{ target = \"3xnacos@2.3.2\", \
                 experiment = \"load-query\", variant = {{ mode = \"saturation\" }}, stat = \"p50\" }}"
            );
            parse(&text).judge(&results)[0].held
        };
        assert_eq!([held("at_least = 3000"), held("at_most = 15000")], [Some(true); 2]);
        assert_eq!([held("at_least = 15000"), held("at_most = 3000")], [Some(false); 2]);
        assert_eq!([held("at_least = 4500"), held("at_most = 5000")], [None; 2]);
    }

    #[test]
    fn nodes_that_agree_hold_and_nodes_that_do_not_or_were_not_judged_do_not() {
        let gate = parse("[[expect]]\nwhat = \"agree\"\nat_most = 0\nagreement = { target = \"a\" }");
        let held = |outcome, count| {
            let check = FaultCheck { check: "agreement".to_owned(), outcome, count, ..FaultCheck::default() };
            let fault = Fault { target: "a".to_owned(), checks: vec![check], ..Fault::default() };
            gate.judge(&Results { faults: vec![fault], ..run() })[0].held
        };
        assert_eq!(held(Outcome::Pass, 0), Some(true));
        assert_eq!(held(Outcome::Fail, 1), Some(false));
        assert_eq!(held(Outcome::Error, 0), None);
        assert_eq!(gate.judge(&run())[0].held, None);
    }

    #[test]
    fn the_committed_expectations_can_be_read() {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../compat/expectations.toml");
        let all = Expectations::load(&path).expect("compat/expectations.toml");
        assert!(all.judge(&run()).iter().all(|judged| judged.held.is_none()), "a minimal run shows none of them");
    }

    #[test]
    fn a_slip_in_a_name_is_told_from_what_was_not_measured() {
        let results = {
            let stored = "compat/released/results/fcccfc17-20270105-090846-overview.json.gz";
            tandem_report::load(&Path::new(env!("CARGO_MANIFEST_DIR")).join(stored)).unwrap()
        };
        let one = |figure: &str| {
            let text = format!("[[expect]]\nwhat = \"w\"\nat_most = 1.0\n{figure}");
            parse(&text).judge(&results).remove(0)
        };
        let slip = one("measurement = { target = \"3xtandem\", experiment = \"sync-latancy\", stat = \"p50\" }");
        assert_eq!(slip.missing, "no experiment \"sync-latancy\" in this run; did you mean \"sync-latency\"?");
        let slip = one("conformance = { target = \"tandem\", areas = [\"consol\"] }");
        assert_eq!(slip.missing, "no area \"consol\" in this run; did you mean \"console\"?");
        let other = one("measurement = { target = \"etcd\", experiment = \"sync-latency\", stat = \"p50\" }");
        assert_eq!(other.missing, "no target \"etcd\" in this run");
        assert_eq!((slip.held, other.held), (None, None));
    }

    #[test]
    fn a_slip_in_a_key_names_the_right_one() {
        let dir = tempfile::tempdir().expect("a folder");
        let path = dir.path().join("e.toml");
        for (slip, right) in [
            ("at_mst = 1.0\nat_least = 0.0\nconformance = { target = \"t\" }", "at_most"),
            ("at_most = 1.0\nconformance = { target = \"t\", arreas = [] }", "areas"),
            ("at_most = 1.0\nmeasurment = { target = \"t\", experiment = \"e\", stat = \"p50\" }", "measurement"),
        ] {
            std::fs::write(&path, format!("[[expect]]\nwhat = \"w\"\n{slip}")).expect("written");
            let error = format!("{:#}", Expectations::load(&path).expect_err("a slip"));
            assert!(error.ends_with(&format!("did you mean \"{right}\"?")), "{error}");
        }
    }

    #[test]
    fn a_kept_difference_is_explained_and_no_pass() {
        let cases = |outcomes: &[(&str, &[&str])]| {
            let cases: Vec<serde_json::Value> = outcomes
                .iter()
                .map(|(outcome, tags)| {
                    serde_json::json!({"id": "A", "area": "a", "endpoint": "GET /", "target": "t", "outcome": outcome,
                        "tags": tags, "request": ""})
                })
                .collect();
            let conformance = serde_json::json!({"reference": "r", "cases": cases, "summary": {}});
            Results { conformance: Some(serde_json::from_value(conformance).expect("cases")), ..run() }
        };
        let gate = parse(
            "[[expect]]\nwhat = \"open\"\nat_most = 0\nunexplained = { target = \"t\" }\n\
             [[expect]]\nwhat = \"all\"\nat_least = 1.0\nconformance = { target = \"t\" }",
        );
        let held = |run: &Results| gate.judge(run).iter().map(|it| it.held).collect::<Vec<_>>();
        let explained: &[(&str, &[&str])] = &[("pass", &[]), ("kept", &[]), ("fail", &["known-difference"])];
        assert_eq!(held(&cases(explained)), [Some(true), Some(false)]);
        assert_eq!(held(&cases(&[("error", &["known-difference"])])), [Some(false), Some(false)]);
        assert_eq!(held(&cases(&[("fail", &[]), ("pass", &[])])), [Some(false), Some(false)]);
        assert_eq!(held(&cases(&[("skip", &[])])), [None, None]);
    }

    #[test]
    fn what_was_not_measured_is_unknown() {
        let all = parse(
            "[[expect]]\nwhat = \"areas\"\nat_least = 0.9\nconformance = { target = \"tandem\" }\n\
             [[expect]]\nwhat = \"sync\"\nat_most = 1.0\n\
             measurement = { target = \"a\", experiment = \"sync-latency\", stat = \"p99\" }",
        );
        assert!(all.judge(&run()).iter().all(|judged| judged.held.is_none()));
    }
}
