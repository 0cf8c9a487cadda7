//! Metrics of the process and the host, read from `/proc` on request, under the names that dashboards for official
//! nodes use. Figures of the Java runtime are replaced by the closest figure of this process:
//!
//! | metric | value |
//! |---|---|
//! | `jvm_memory_used_bytes{area="heap"}` | resident memory of its own (`RssAnon`) |
//! | `jvm_memory_max_bytes{area="heap"}` | what it may take: the limit of its container, else the memory of the host |
//! | `jvm_memory_used_bytes{area="nonheap"}` | the rest of the resident memory: program and mapped files |
//! | `jvm_threads_live_threads`, `jvm_threads_daemon_threads` | threads, with and without the first one |
//! | `jvm_gc_pause_seconds_*` | 0: there is no garbage collector |

use std::sync::OnceLock;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use metrics::{counter, gauge};
use parking_lot::Mutex;

use crate::memory::{self, status_bytes};

/// Ticks per second in `/proc/self/stat`. The kernel always reports 100 on the supported platforms.
const USER_HZ: f64 = 100.0;

/// Shortest time over which processor time is compared, because several scrapers may ask at the same time.
const CPU_SPAN: Duration = Duration::from_secs(1);

static START: OnceLock<(Instant, SystemTime)> = OnceLock::new();

static CPU: Mutex<Option<Cpu>> = Mutex::new(None);

/// Time since the first call.
pub(super) fn uptime() -> Duration {
    START.get_or_init(|| (Instant::now(), SystemTime::now())).0.elapsed()
}

/// Sets all gauges. Figures that cannot be read are left out.
pub(super) fn publish() {
    gauge!("process_uptime_seconds").set(uptime());
    if let Some((_, at)) = START.get() {
        gauge!("process_start_time_seconds").set(at.duration_since(UNIX_EPOCH).unwrap_or_default());
    }
    if let Ok(cores) = std::thread::available_parallelism() {
        gauge!("system_cpu_count").set(cores.get() as f64);
    }
    if let Some(load) = read("/proc/loadavg").split(' ').next().and_then(|text| text.parse::<f64>().ok()) {
        gauge!("system_load_average_1m").set(load);
    }
    let status = read("/proc/self/status");
    if let Some(bytes) = status_bytes(&status, "VmRSS:") {
        gauge!("process_resident_memory_bytes").set(bytes as f64);
    }
    runtime(&status);
    processors();
    if let Some(seconds) = cpu_seconds(&read("/proc/self/stat")) {
        // A counter has whole units, and in seconds the hundredths would be lost.
        counter!("process_cpu_milliseconds_total").absolute((seconds * 1000.0) as u64);
    }
    if let Ok(open) = std::fs::read_dir("/proc/self/fd") {
        gauge!("process_files_open_files").set(open.count() as f64);
    }
    if let Some(most) = files_max(&read("/proc/self/limits")) {
        gauge!("process_files_max_files").set(most);
    }
}

/// Sets the figures of the Java runtime that dashboards read.
fn runtime(status: &str) {
    let sizes = ["RssAnon:", "RssFile:", "RssShmem:"].map(|field| status_bytes(status, field).unwrap_or_default());
    let [own, mapped, shared] = sizes.map(|bytes| bytes as f64);
    let most = memory::available();
    for (area, used, max) in [("heap", own, most as f64), ("nonheap", mapped + shared, -1.0)] {
        gauge!("jvm_memory_used_bytes", "area" => area, "id" => "process").set(used);
        gauge!("jvm_memory_committed_bytes", "area" => area, "id" => "process").set(used);
        gauge!("jvm_memory_max_bytes", "area" => area, "id" => "process").set(max);
    }
    let threads = status.lines().find_map(|line| line.strip_prefix("Threads:")?.trim().parse::<u32>().ok());
    let threads = threads.unwrap_or(1);
    gauge!("jvm_threads_live_threads").set(threads);
    gauge!("jvm_threads_daemon_threads").set(threads - 1);
    for name in ["jvm_gc_pause_seconds_count", "jvm_gc_pause_seconds_sum", "jvm_gc_pause_seconds_max"] {
        gauge!(name, "action" => "end of major GC", "cause" => "none").set(0.0);
    }
}

/// Processor time so far, in ticks.
#[derive(Debug, Clone, Copy)]
struct Cpu {
    at: Instant,
    /// Ticks of all processors, in total and idle.
    all: u64,
    idle: u64,
    own: f64,
}

impl Cpu {
    fn now() -> Option<Self> {
        let (all, idle) = host_ticks(&read("/proc/stat"))?;
        Some(Cpu { at: Instant::now(), all, idle, own: cpu_seconds(&read("/proc/self/stat"))? * USER_HZ })
    }

    /// The share of processor time since `before` that was used by all processes, and by this process.
    fn usage_since(&self, before: &Cpu) -> (f64, f64) {
        let all = self.all.saturating_sub(before.all).max(1) as f64;
        let idle = self.idle.saturating_sub(before.idle) as f64;
        ((1.0 - idle / all).clamp(0.0, 1.0), ((self.own - before.own) / all).clamp(0.0, 1.0))
    }
}

/// Sets how busy the processors were since the last call, or since the start of the host.
fn processors() {
    let Some(now) = Cpu::now() else { return };
    let mut last = CPU.lock();
    if last.is_some_and(|last| last.at.elapsed() < CPU_SPAN) {
        return;
    }
    let (host, own) = now.usage_since(&last.unwrap_or(Cpu { at: now.at, all: 0, idle: 0, own: 0.0 }));
    gauge!("system_cpu_usage").set(host);
    gauge!("process_cpu_usage").set(own);
    *last = Some(now);
}

fn read(path: &str) -> String {
    std::fs::read_to_string(path).unwrap_or_default()
}

/// The soft limit of open files in `/proc/self/limits`.
fn files_max(limits: &str) -> Option<f64> {
    let line = limits.lines().find_map(|line| line.strip_prefix("Max open files"))?;
    line.split_whitespace().next()?.parse().ok()
}

/// All ticks in the first line of `/proc/stat`, and the idle ones. The time of guests is part of the first two fields.
fn host_ticks(stat: &str) -> Option<(u64, u64)> {
    let ticks: Vec<u64> = stat.lines().next()?.split_whitespace().skip(1).take(8).flat_map(str::parse).collect();
    Some((ticks.iter().sum(), ticks.get(3)? + ticks.get(4)?))
}

/// User and system time in `/proc/self/stat`. Fields are counted from the `)` after the program's name.
fn cpu_seconds(stat: &str) -> Option<f64> {
    let (_, rest) = stat.rsplit_once(')')?;
    let mut ticks = rest.split_whitespace().skip(11).take(2).map(str::parse::<u64>);
    Some((ticks.next()?.ok()? + ticks.next()?.ok()?) as f64 / USER_HZ)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_proc() {
        assert_eq!(status_bytes("Name:\tx\nVmRSS:\t    8636 kB\n", "VmRSS:"), Some(8636 * 1024));
        let stat = "12 (a) b) S 1 2 3 4 5 6 7 8 9 10 250 50 0 0 20";
        assert_eq!(cpu_seconds(stat), Some(3.0));
        assert_eq!((status_bytes("", "VmRSS:"), cpu_seconds("")), (None, None));
        assert_eq!(
            files_max("Limit  Soft Limit\nMax open files            1024                 524288     files\n"),
            Some(1024.0)
        );
    }

    #[test]
    fn usage_is_the_share_since_the_last_measurement() {
        let at = Instant::now();
        let (all, idle) = host_ticks("cpu  100 0 100 700 100 0 0 0 50 0\ncpu0 1 1 1 1 1 1 1 1 0 0\n").unwrap();
        assert_eq!((all, idle), (1000, 800));
        let before = Cpu { at, all, idle, own: 10.0 };
        let later = Cpu { at, all: 1200, idle: 850, own: 60.0 };
        assert_eq!((later.usage_since(&before), before.usage_since(&before)), ((0.75, 0.25), (1.0, 0.0)));
        assert_eq!(host_ticks(""), None);
    }
}
