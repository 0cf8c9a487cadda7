//! How busy the host is, as `/proc` tells it.

use procfs::{CpuTime, Current as _, CurrentSI as _, KernelStats, LoadAverage};

/// CPU time of all cores since the start of the host, in ticks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CpuTicks {
    busy: u64,
    all: u64,
}

impl CpuTicks {
    /// The ticks at the start of the host.
    pub const ZERO: CpuTicks = CpuTicks { busy: 0, all: 0 };

    /// The present ticks. `None` if the host does not report them.
    pub fn now() -> Option<Self> {
        KernelStats::current().ok().map(|stats| CpuTicks::of(&stats.total))
    }

    /// The time of guests is not added, because `user` and `nice` include it.
    fn of(time: &CpuTime) -> Self {
        let others: u64 = [time.irq, time.softirq, time.steal].into_iter().flatten().sum();
        let busy = time.user + time.nice + time.system + others;
        CpuTicks { busy, all: busy + time.idle + time.iowait.unwrap_or(0) }
    }

    /// The share of CPU time since `before` that all processes used, 0 to 1.
    pub fn usage_since(self, before: CpuTicks) -> f64 {
        self.share_since(before, self.busy.saturating_sub(before.busy))
    }

    /// The share of CPU time since `before` that these ticks are, 0 to 1.
    pub(super) fn share_since(self, before: CpuTicks, ticks: u64) -> f64 {
        (ticks as f64 / self.all.saturating_sub(before.all).max(1) as f64).min(1.0)
    }
}

/// Load average of the last minute, with the kernel's two decimals.
pub fn load_average() -> Option<f64> {
    LoadAverage::current().ok().map(|load| (f64::from(load.one) * 100.0).round() / 100.0)
}

#[cfg(test)]
mod tests {
    use procfs::{FromReadSI as _, current_system_info};

    use super::*;

    #[test]
    fn usage_is_the_share_since_the_last_measurement_and_counts_guests_once() {
        let stat = "cpu  100 0 100 700 100 0 0 0 50 0\nctxt 1\nbtime 1\nprocesses 1\n";
        let before = CpuTicks::of(&KernelStats::from_read(stat.as_bytes(), current_system_info()).unwrap().total);
        assert_eq!(before, CpuTicks { busy: 200, all: 1000 });
        let later = CpuTicks { busy: 350, all: 1200 };
        assert_eq!(later.usage_since(before), 0.75);
        assert_eq!(later.share_since(before, 50), 0.25);
        assert_eq!(before.usage_since(before), 0.0);
    }
}
