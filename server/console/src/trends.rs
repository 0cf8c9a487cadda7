//! The figures of this node in the last ten minutes, for the plots of the cluster page. They are kept in memory only.

use std::collections::VecDeque;
use std::time::Duration;

use minijinja::{Value, context};
use parking_lot::Mutex;

/// Time between two samples.
pub const PERIOD: Duration = Duration::from_secs(5);
/// Samples that are kept. A plot is one unit wide for each, and [`HEIGHT`] units high.
const SAMPLES: usize = 120;
const HEIGHT: u64 = 40;

/// The figures at one moment.
#[derive(Debug, Clone, Copy, Default)]
pub struct Sample {
    /// Registered instances.
    pub instances: u64,
    /// Connections of gRPC clients.
    pub clients: u64,
    /// Listeners of configurations.
    pub listeners: u64,
    /// Reads of configurations since the start.
    pub reads: u64,
    /// Publications since the start.
    pub publications: u64,
    /// Pushes to subscribers since the start.
    pub pushes: u64,
}

/// The latest samples.
#[derive(Debug, Default)]
pub struct Trends(Mutex<VecDeque<Sample>>);

impl Trends {
    /// Adds a sample. Call it every [`PERIOD`].
    pub fn record(&self, sample: Sample) {
        let mut samples = self.0.lock();
        if samples.len() == SAMPLES {
            samples.pop_front();
        }
        samples.push_back(sample);
    }

    /// The values for the template of each plot. Counters are shown as their increase per minute.
    pub(crate) fn plots(&self) -> Value {
        let samples: Vec<Sample> = self.0.lock().iter().copied().collect();
        let level = |of: fn(&Sample) -> u64| plot(samples.iter().map(of).collect());
        let rate = |of: fn(&Sample) -> u64| {
            let per_minute = |pair: &[Sample]| of(&pair[1]).saturating_sub(of(&pair[0])) * 60 / PERIOD.as_secs();
            plot(samples.windows(2).map(per_minute).collect())
        };
        context! {
            instances => level(|it| it.instances), clients => level(|it| it.clients), listeners => level(|it| it.listeners),
            reads => rate(|it| it.reads), publications => rate(|it| it.publications), pushes => rate(|it| it.pushes),
        }
    }
}

/// The latest value is at the right edge, and zero at the bottom.
fn plot(values: Vec<u64>) -> Value {
    let (peak, first) = (values.iter().copied().max().unwrap_or(0), SAMPLES - values.len());
    let point = |(at, value): (usize, &u64)| {
        let y = HEIGHT - value * HEIGHT / peak.max(1);
        format!("{},{y} {},{y} ", first + at, first + at + 1)
    };
    context! { peak, now => values.last().copied().unwrap_or(0), points => values.iter().enumerate().map(point).collect::<String>() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_samples_are_dropped_and_counters_become_rates() {
        let trends = Trends::default();
        (0..200).for_each(|at| trends.record(Sample { instances: 200 - at, reads: at * 10, ..Sample::default() }));
        let figure = |plot, name| trends.plots().get_attr(plot).unwrap().get_attr(name).unwrap().to_string();
        assert_eq!(
            [figure("instances", "peak"), figure("instances", "now"), figure("reads", "now")],
            ["120", "1", "120"]
        );
        assert!(figure("instances", "points").starts_with("0,0 1,0 "));
    }
}
