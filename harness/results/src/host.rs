//! The machine of a run, how busy it was, and which commit the harness was built from.

use std::time::Duration;

use procfs::{CpuInfo, CpuTime, Current as _, CurrentSI as _, KernelStats, LoadAverage, Meminfo};

use crate::{Host, MachineLoad};

/// Clock ticks per second of `/proc`; the kernel shows user space 100 on every architecture Linux runs on
/// today (`USER_HZ`).
pub const TICKS_PER_SECOND: f64 = 100.0;

/// Describes this machine; unreadable values are `unknown` or zero.
pub fn describe() -> Host {
    let cpus = CpuInfo::current().ok();
    Host {
        cpu: cpus.as_ref().and_then(|it| it.model_name(0)).unwrap_or("unknown").to_owned(),
        cores: std::thread::available_parallelism().map_or(0, usize::from),
        memory_bytes: Meminfo::current().map_or(0, |it| it.mem_total),
        kernel: rustix::system::uname().release().to_string_lossy().into_owned(),
    }
}

/// A machine is busy when more than this share of its CPU time is in use.
pub const BUSY_SHARE_MAX: f64 = 0.25;

/// Length of a look at the machine, and the most looks before a run.
const LOOK: Duration = Duration::from_millis(250);
const LOOKS_MAX: usize = 8;

/// Waits a moment for the machine to be idle: the processes of a build or of the last run may still end. Returns the
/// share of its CPU time that is in use then.
pub async fn settle() -> Option<f64> {
    let mut share = None;
    for _ in 0..LOOKS_MAX {
        let before = Ticks::read()?;
        tokio::time::sleep(LOOK).await;
        share = Some(Ticks::read()?.shares_since(before).0);
        if share <= Some(BUSY_SHARE_MAX) {
            break;
        }
    }
    share
}

/// Watches the whole machine from its creation on.
#[derive(Debug)]
pub struct LoadWatch {
    before: Option<Ticks>,
    load_average_before: f64,
}

impl LoadWatch {
    /// Begins to watch.
    pub fn begin() -> Self {
        Self { before: Ticks::read(), load_average_before: load_average() }
    }

    /// The load of the machine since then; the caller adds the part of the generator.
    pub fn so_far(&self) -> MachineLoad {
        let (busy, steal) = match (self.before, Ticks::read()) {
            (Some(before), Some(now)) => now.shares_since(before),
            _ => (0.0, 0.0),
        };
        MachineLoad {
            load_average_before: self.load_average_before,
            cpu_busy_share_before: None,
            load_average_after: load_average(),
            cpu_busy_share: busy,
            cpu_steal_share: steal,
            generator_lag_p99_ms: None,
            generator_kept_up: true,
        }
    }
}

/// CPU time of all cores since boot, in clock ticks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Ticks {
    total: u64,
    idle: u64,
    steal: u64,
}

impl Ticks {
    fn read() -> Option<Self> {
        Some(Self::of(&KernelStats::current().ok()?.total))
    }

    /// The time of guests is part of `user` already.
    fn of(time: &CpuTime) -> Self {
        let idle = time.idle + time.iowait.unwrap_or(0);
        let steal = time.steal.unwrap_or(0);
        let busy = time.user + time.nice + time.system + time.irq.unwrap_or(0) + time.softirq.unwrap_or(0);
        Self { total: busy + idle + steal, idle, steal }
    }

    /// Busy and stolen share of the time since `before`, 0 to 1; stolen time is not busy time.
    fn shares_since(self, before: Self) -> (f64, f64) {
        let total = self.total.saturating_sub(before.total);
        if total == 0 {
            return (0.0, 0.0);
        }
        let (idle, steal) = (self.idle.saturating_sub(before.idle), self.steal.saturating_sub(before.steal));
        let busy = total.saturating_sub(idle).saturating_sub(steal);
        (busy as f64 / total as f64, steal as f64 / total as f64)
    }
}

/// The number of all cores, and their idle or stolen seconds since boot. The kernel measures these, while it only samples
/// busy time.
pub fn unused_cpu_seconds() -> Option<(usize, f64)> {
    let stats = KernelStats::current().ok()?;
    let ticks = Ticks::of(&stats.total);
    Some((stats.cpu_time.len().max(1), (ticks.idle + ticks.steal) as f64 / TICKS_PER_SECOND))
}

fn load_average() -> f64 {
    // The kernel gives two decimals, which the conversion must not blur.
    LoadAverage::current().map_or(0.0, |load| (f64::from(load.one) * 100.0).round() / 100.0)
}

#[cfg(test)]
mod tests {
    use procfs::FromReadSI as _;

    use super::*;

    #[test]
    fn shares_come_from_the_difference_of_two_readings() {
        let ticks = |line: &str| {
            let text = format!("cpu  {line}\nctxt 1\nbtime 1\nprocesses 1\n");
            Ticks::of(&KernelStats::from_read(text.as_bytes(), procfs::current_system_info()).unwrap().total)
        };
        let before = ticks("100 0 100 700 100 0 0 0 0 0");
        let after = ticks("150 0 120 720 100 0 0 10 30 0");
        assert_eq!(after.shares_since(before), (0.7, 0.1));
        assert_eq!(after.shares_since(after), (0.0, 0.0));
    }

    #[test]
    fn this_machine_can_be_described() {
        let host = describe();
        assert!(host.cores > 0 && host.memory_bytes > 1 << 20 && !host.kernel.is_empty());
        assert!(unused_cpu_seconds().unwrap().1 > 0.0);
        assert!(LoadWatch::begin().so_far().generator_kept_up);
    }
}
