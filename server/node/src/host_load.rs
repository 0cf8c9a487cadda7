//! The load of the host, for `operator/metrics`. A figure that the host does not report is 0.

use parking_lot::Mutex;
use procfs::{Current as _, Meminfo};
use tandem_common::telemetry::host::{self, CpuTicks};

/// CPU time at the last call of [`cpu`].
static LAST: Mutex<CpuTicks> = Mutex::new(CpuTicks::ZERO);

/// Share of CPU time that was used since the last call, 0 to 1.
pub fn cpu() -> f64 {
    let Some(now) = CpuTicks::now() else { return 0.0 };
    let before = std::mem::replace(&mut *LAST.lock(), now);
    now.usage_since(before)
}

/// Load average of the last minute.
pub fn load() -> f64 {
    host::load_average().unwrap_or(0.0)
}

/// Share of memory in use, 0 to 1.
pub fn memory() -> f64 {
    match Meminfo::current() {
        Ok(Meminfo { mem_total: total @ 1.., mem_available: Some(available), .. }) => {
            1.0 - available as f64 / total as f64
        }
        _ => 0.0,
    }
}
