//! What a measurement can support: the resolution of its clock, and the percentiles that its samples allow.

use tandem_results::experiments::latency::{DEREGISTER, PUSH, PUSH_GRPC, READ_AFTER_WRITE, SYNC};
use tandem_results::experiments::{burst, startup};
use tandem_results::stats::Variant;

use super::format;

/// Whether the clock of a row starts at the acknowledgement of a write, and not when the write is sent.
pub(super) fn is_from_acknowledgement(experiment: &str, variant: &Variant) -> bool {
    let changes = [SYNC.name, DEREGISTER.name, PUSH.name, PUSH_GRPC.name, burst::NAME];
    changes.contains(&experiment) && !variant.contains_key("from")
}

/// The smallest figure of a row that differs from zero, in its unit.
pub(super) fn resolution(experiment: &str, variant: &Variant, unit: &str) -> f64 {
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

/// A figure with its unit, or `< 1 ms` below the resolution.
pub(super) fn shown(value: f64, resolution: f64, unit: &str) -> String {
    if value < resolution { format!("< {}", format::value(resolution, unit)) } else { format::value(value, unit) }
}

/// A time in a fault scenario. It is zero if the observers saw the change at their first poll.
pub(super) fn polled(ms: f64) -> String {
    if ms > 0.0 { format::value(ms, "ms") } else { "< 1 poll".to_owned() }
}

/// Whether at least one sample lies above a percentile. With fewer samples it would be the maximum under another name.
pub(super) fn has_enough_samples(stat: &str, samples: u64) -> bool {
    let needed = match stat {
        "p90" => 10,
        "p99" => 100,
        "p99.9" => 1000,
        _ => 1,
    };
    samples >= needed
}
