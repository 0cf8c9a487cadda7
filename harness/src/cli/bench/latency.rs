//! `tandem bench latency`: how long changes take until every node and subscriber has them.

use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, value_parser};
use tandem_bench::burst_convergence::Burst;
use tandem_bench::latency::Change;
use tandem_bench::profile::{BURST, Planned, Profile};

use crate::cli::measure::{MeasureArgs, Measuring};

/// Time for a burst, including the clean-up.
const BURST_LIMIT: Duration = Duration::from_secs(120);

/// Instances of a burst that form a service.
const BURST_PER_SERVICE: usize = 10;

/// Measure sync latency: the time from sending a registration until every node lists the instance. Flags add further
/// measurements.
#[derive(Debug, Args)]
pub(in crate::cli) struct LatencyArgs {
    /// Also measure push latency: the time until subscribers on every node are notified
    #[arg(long)]
    push: bool,
    /// Also measure deregistrations
    #[arg(long)]
    deregister: bool,
    /// Also measure registrations of persistent instances
    #[arg(long)]
    persistent: bool,
    /// Also measure burst convergence, by registering this many instances at once in each round
    #[arg(long, value_name = "INSTANCES", value_parser = value_parser!(u32).range(1..=100_000))]
    burst: Option<u32>,
    /// Number of samples for each kind of change on each target
    #[arg(long, default_value_t = 60, value_parser = value_parser!(u32).range(1..=100_000))]
    samples: u32,
    /// Number of rounds over which the samples are spread. A ratio needs at least three
    #[arg(long, default_value_t = 3, value_parser = value_parser!(u32).range(1..=1000))]
    rounds: u32,
    #[command(flatten)]
    measure: MeasureArgs,
}

impl LatencyArgs {
    fn experiments(&self) -> Vec<Planned> {
        let samples = self.samples.div_ceil(self.rounds) as usize;
        let further =
            [(self.deregister, Change::Deregister), (self.push, Change::Push), (self.persistent, Change::Persist)];
        let mut experiments = Vec::new();
        for (is_asked, change) in further {
            if is_asked {
                experiments.push(Planned::single_changes(change, samples));
            }
        }
        if let Some(instances) = self.burst.map(|instances| instances as usize) {
            let burst = Burst { instances, services: instances.div_ceil(BURST_PER_SERVICE), ..BURST };
            experiments.push(Planned::new(burst, BURST_LIMIT));
        }
        // A single node has nobody to tell.
        let has_cluster = self.measure.targets.iter().any(|target| target.node_count() > 1);
        if has_cluster || experiments.is_empty() {
            experiments.insert(0, Planned::single_changes(Change::Register, samples));
        }
        experiments
    }
}

pub(super) async fn run(args: LatencyArgs) -> anyhow::Result<ExitCode> {
    let profile = Profile::of("latency", args.rounds as usize, args.experiments());
    let mut measuring = Measuring::of_profile(args.measure, profile).await?;
    measuring.measure(|_| true).await
}
