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
use procfs::process::{LimitValue, Process, Status};

use super::host::{self, CpuTicks};
use crate::memory;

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
    if let Some(load) = host::load_average() {
        gauge!("system_load_average_1m").set(load);
    }
    let Ok(process) = Process::myself() else { return };
    if let Ok(status) = process.status() {
        gauge!("process_resident_memory_bytes").set(bytes(status.vmrss));
        runtime(&status);
    }
    if let Ok(stat) = process.stat() {
        let own_ticks = stat.utime + stat.stime;
        processors(own_ticks);
        // A counter has whole units, and in seconds the hundredths would be lost.
        counter!("process_cpu_milliseconds_total").absolute(own_ticks * 1000 / procfs::ticks_per_second());
    }
    if let Ok(open) = process.fd_count() {
        gauge!("process_files_open_files").set(open as f64);
    }
    if let Ok(LimitValue::Value(most)) = process.limits().map(|limits| limits.max_open_files.soft_limit) {
        gauge!("process_files_max_files").set(most as f64);
    }
}

fn bytes(kib: Option<u64>) -> f64 {
    (kib.unwrap_or(0) * 1024) as f64
}

/// Sets the figures of the Java runtime that dashboards read.
fn runtime(status: &Status) {
    let own = bytes(status.rssanon);
    let mapped = bytes(status.rssfile) + bytes(status.rssshmem);
    let most = memory::available();
    for (area, used, max) in [("heap", own, most as f64), ("nonheap", mapped, -1.0)] {
        gauge!("jvm_memory_used_bytes", "area" => area, "id" => "process").set(used);
        gauge!("jvm_memory_committed_bytes", "area" => area, "id" => "process").set(used);
        gauge!("jvm_memory_max_bytes", "area" => area, "id" => "process").set(max);
    }
    gauge!("jvm_threads_live_threads").set(status.threads as f64);
    gauge!("jvm_threads_daemon_threads").set(status.threads as f64 - 1.0);
    for name in ["jvm_gc_pause_seconds_count", "jvm_gc_pause_seconds_sum", "jvm_gc_pause_seconds_max"] {
        gauge!(name, "action" => "end of major GC", "cause" => "none").set(0.0);
    }
}

/// CPU time so far.
#[derive(Debug, Clone, Copy)]
struct Cpu {
    at: Instant,
    host: CpuTicks,
    own_ticks: u64,
}

/// Sets how busy the processors were since the last call, or since the start of the host.
fn processors(own_ticks: u64) {
    let Some(host) = CpuTicks::now() else { return };
    let mut last = CPU.lock();
    if last.is_some_and(|last| last.at.elapsed() < CPU_SPAN) {
        return;
    }
    let at = Instant::now();
    let before = last.replace(Cpu { at, host, own_ticks }).unwrap_or(Cpu { at, host: CpuTicks::ZERO, own_ticks: 0 });
    gauge!("system_cpu_usage").set(host.usage_since(before.host));
    gauge!("process_cpu_usage").set(host.share_since(before.host, own_ticks.saturating_sub(before.own_ticks)));
}
