//! `foreign-cpu`: the CPU time of other processes during a target's turn, as a percentage of the machine's.
//!
//! The servers, their database and the load generator are not foreign. A cluster whose processes are unknown has no row.

use std::time::{Duration, Instant};

use tandem_results::experiments::foreign_cpu::NAME;
use tandem_results::experiments::load::MEASURE;
use tandem_results::host;
use tandem_results::stats::Round;
use tandem_targets::{Cluster, procfs};

use super::Observation;

/// The kernel counts in ticks of 10 ms for each process, which is too coarse for a shorter turn.
const TURN_MIN: Duration = Duration::from_secs(1);

/// The CPU clocks at one moment.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CpuClocks {
    at: Instant,
    cores: usize,
    /// Seconds that were idle, stolen, or used by the run.
    accounted: f64,
}

impl CpuClocks {
    /// Reads the clocks; `None` if the servers are no processes of this machine.
    pub(crate) fn read(cluster: &Cluster) -> Option<Self> {
        let servers = cluster.nodes.iter().map(|it| it.pid);
        let pids = servers.chain([cluster.database_pid(), Some(std::process::id())].into_iter().flatten().map(Some));
        let own: f64 = pids.map(|it| procfs::cpu_seconds(it?)).sum::<Option<_>>()?;
        let (cores, unused) = host::unused_cpu_seconds()?;
        Some(Self { at: Instant::now(), cores, accounted: own + unused })
    }

    /// The row of the turn that began at `before`.
    pub(crate) fn since(self, before: Self) -> Option<Observation> {
        let length = Some(self.at - before.at).filter(|it| *it >= TURN_MIN)?;
        let share = 1.0 - (self.accounted - before.accounted) / (length.as_secs_f64() * self.cores as f64);
        Some(Observation::new(NAME, "%", Round::of([share * 100.0])).with(MEASURE, "machine"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_that_is_neither_idle_nor_ours_is_foreign() {
        let before = CpuClocks { at: Instant::now(), cores: 2, accounted: 100.0 };
        let after = |ms, accounted| CpuClocks { at: before.at + Duration::from_millis(ms), accounted, ..before };
        let percent = |clocks: CpuClocks| clocks.since(before).map(|it| it.values.max());
        assert_eq!(percent(after(10_000, 110.0)), Some(50.0));
        assert_eq!(percent(after(10_000, 120.1)), Some(0.0));
        assert_eq!(percent(after(100, 100.0)), None);
    }
}
