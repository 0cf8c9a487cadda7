//! The resolution of the clock behind a row.

use crate::experiments::latency::{DEREGISTER, PUSH, PUSH_GRPC, READ_AFTER_WRITE, SYNC};
use crate::experiments::{burst, startup};
use crate::stats::Variant;

/// Whether the clock of a row starts at the acknowledgement of a write, and not when the write is sent.
pub fn is_from_acknowledgement(experiment: &str, variant: &Variant) -> bool {
    let changes = [SYNC.name, DEREGISTER.name, PUSH.name, PUSH_GRPC.name, burst::NAME];
    changes.contains(&experiment) && !variant.contains_key("from")
}

/// The smallest figure of a row that differs from zero, in its unit.
pub fn resolution(experiment: &str, variant: &Variant, unit: &str) -> f64 {
    let is_polled = [SYNC.name, DEREGISTER.name, READ_AFTER_WRITE.name].contains(&experiment);
    match unit {
        // Readers pause for a millisecond, and an acknowledgement is on its way for about as long.
        "ms" if is_polled || is_from_acknowledgement(experiment, variant) => 1.0,
        // A tick of the kernel's CPU clock.
        "ms" if experiment == startup::NAME => 10.0,
        // A step of the histogram.
        "ms" => 0.001,
        _ => 0.0,
    }
}
