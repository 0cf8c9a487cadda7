//! Finds the figures whose rounds disagree. The rules are the same for every target.
//!
//! | figure | its rounds disagree if |
//! |---|---|
//! | a median or a 99th percentile | the highest round is more than twice the lowest, beyond the resolution of the clock |
//! | a rate | also if the first and the last round differ by more than a quarter, in either direction |

use std::collections::{BTreeMap, BTreeSet};

use crate::experiments::load::MEASURE;
use crate::resolution::resolution;
use crate::stats::{RATIO_P99_SAMPLES_MIN, Stat};
use crate::{Measurement, Range, Ratio, Results};

/// The largest factor between two rounds that agree.
const SPREAD_MAX: f64 = 2.0;

/// The largest factor between the first and the last round of a steady rate.
const RATE_DRIFT_MAX: f64 = 1.25;

const RATE_UNIT: &str = "1/s";

impl Results {
    /// Marks the figures whose rounds disagree, and the ratios that rest on them. Load whose rate is inconclusive
    /// counts as not warm, and loses its ratios. A second call changes nothing.
    pub fn mark_inconclusive(&mut self) {
        let mut unsteady = BTreeSet::new();
        for row in self.measurements.iter_mut().filter(|row| row.is_of_target()) {
            row.inconclusive = row.disagreements();
            if row.unit == RATE_UNIT && !row.inconclusive.is_empty() {
                unsteady.insert((row.target.clone(), row.experiment.clone()));
            }
        }
        for row in self.measurements.iter_mut().filter(|row| row.is_of_target()) {
            row.not_warm |= unsteady.contains(&(row.target.clone(), row.experiment.clone()));
        }

        let rows = &self.measurements;
        self.ratios.retain(|ratio| sides(rows, ratio).is_none_or(|sides| sides.iter().all(|row| !row.not_warm)));
        for ratio in &mut self.ratios {
            let Some([above, below]) = sides(rows, ratio) else { continue };
            ratio.inconclusive = [above, below].iter().any(|row| row.inconclusive.contains_key(&ratio.stat));
            if ratio.inconclusive {
                widen(ratio, above, below);
            }
        }
    }
}

/// The rows of the numerator and the denominator.
fn sides<'a>(rows: &'a [Measurement], ratio: &Ratio) -> Option<[&'a Measurement; 2]> {
    let row_of = |target: &str| {
        rows.iter()
            .find(|row| row.target == target && row.experiment == ratio.experiment && row.variant == ratio.variant)
    };
    Some([row_of(&ratio.numerator)?, row_of(&ratio.denominator)?])
}

/// Extends the interval of a ratio to the ratios of any two rounds.
fn widen(ratio: &mut Ratio, above: &Measurement, below: &Measurement) {
    let (Some(above), Some(below)) = (above.range(&ratio.stat), below.range(&ratio.stat)) else { return };
    if below.low > 0.0 {
        ratio.low = ratio.low.min(above.low / below.high);
        ratio.high = ratio.high.max(above.high / below.low);
        ratio.is_range = true;
    }
}

impl Measurement {
    /// The range of the figure `stat` over the rounds. `None` if no round has that figure; rounds store `p50` and `p99`.
    pub fn range(&self, stat: &str) -> Option<Range> {
        let values = self.by_round(stat);
        let low = values.iter().copied().reduce(f64::min)?;
        let high = values.iter().copied().reduce(f64::max)?;
        Some(Range { low, high })
    }

    /// The figure `stat` of each round that has enough samples for it.
    fn by_round(&self, stat: &str) -> Vec<f64> {
        let rounds = self.rounds.iter();
        match stat {
            "p50" => rounds.filter(|round| round.samples > 0).map(|round| round.p50).collect(),
            "p99" => rounds.filter(|round| round.samples >= RATIO_P99_SAMPLES_MIN).map(|round| round.p99).collect(),
            _ => Vec::new(),
        }
    }

    /// Whether the row measures its target, and not the machine or the load generator.
    fn is_of_target(&self) -> bool {
        !self.variant.contains_key(MEASURE)
    }

    fn disagreements(&self) -> BTreeMap<String, Range> {
        // The highest percentile of a rate is its best moment, which no report shows.
        let stats: &[Stat] = if self.unit == RATE_UNIT { &[Stat::P50] } else { &[Stat::P50, Stat::P99] };
        let disagreement = |stat: &Stat| Some((stat.name().to_owned(), self.disagreement(stat.name())?));
        stats.iter().filter_map(disagreement).collect()
    }

    fn disagreement(&self, stat: &str) -> Option<Range> {
        let range = self.range(stat)?;
        // Values below the resolution cannot be told apart, and any value can be too high by one step of the clock.
        let resolution = resolution(&self.experiment, &self.variant, &self.unit);
        let is_spread = range.high - resolution > range.low.max(resolution) * SPREAD_MAX;
        let drifts = match self.by_round(stat)[..] {
            [first, .., last] if self.unit == RATE_UNIT => first.max(last) > first.min(last) * RATE_DRIFT_MAX,
            _ => false,
        };
        (is_spread || drifts).then_some(range)
    }
}

#[cfg(test)]
mod tests {
    use crate::ratios::ratios;
    use crate::rows::Rows;
    use crate::stats::Round;
    use crate::{Observation, Range, Results, Target, TargetNode};

    /// A run in which real Nacos has these values in its rounds, and another server always has 100.
    fn run(experiment: &'static str, unit: &'static str, values: &[f64]) -> Results {
        let targets = ["rnacos", "nacos"].map(|kind| {
            let node = TargetNode { kind: kind.into(), ..TargetNode::default() };
            Target { target: kind.into(), nodes: vec![node], ..Target::default() }
        });
        let mut rows = Rows::default();
        for (round, value) in values.iter().enumerate() {
            rows.add("nacos", round, Observation::new(experiment, unit, Round::of([*value])));
            rows.add("rnacos", round, Observation::new(experiment, unit, Round::of([100.0])));
        }
        let (measurements, ratios) = (rows.measurements(), ratios(&rows, &targets, 1));
        let mut results = Results { measurements, ratios, ..Results::default() };
        results.mark_inconclusive();
        results
    }

    #[test]
    fn a_rate_that_rises_falls_or_dips_is_inconclusive_and_has_no_ratio() {
        for rates in [[400.0, 480.0, 520.0], [520.0, 480.0, 400.0], [500.0, 200.0, 500.0], [500.0, 1100.0, 500.0]] {
            let results = run("load-query", "1/s", &rates);
            let [unsteady, steady] = &results.measurements[..] else { panic!("{results:?}") };
            assert!(unsteady.not_warm && unsteady.inconclusive.contains_key("p50"), "{rates:?}");
            assert!(!steady.not_warm && steady.inconclusive.is_empty(), "{rates:?}");
            assert!(results.ratios.is_empty(), "{rates:?}");
        }
        let steady = run("load-query", "1/s", &[500.0, 480.0, 520.0]);
        assert!(steady.measurements.iter().all(|row| !row.not_warm && row.inconclusive.is_empty()));
        assert!(!steady.ratios[0].inconclusive);
    }

    #[test]
    fn the_ratio_of_an_inconclusive_time_covers_all_rounds() {
        let results = run("config-notify", "ms", &[50.0, 50.0, 50.0, 50.0, 50.0, 50.0, 200.0]);
        assert_eq!(results.measurements[0].inconclusive["p50"], Range { low: 50.0, high: 200.0 });
        let ratio = &results.ratios[0];
        assert!(ratio.inconclusive && ratio.is_range);
        assert_eq!((ratio.low, ratio.high), (0.5, 2.0));
    }

    #[test]
    fn the_resolution_of_the_clock_makes_no_disagreement() {
        assert!(run("sync-latency", "ms", &[0.05, 0.9, 2.9]).measurements[0].inconclusive.is_empty());
        assert!(!run("sync-latency", "ms", &[0.05, 0.9, 3.1]).measurements[0].inconclusive.is_empty());
    }
}
