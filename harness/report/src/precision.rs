//! Shows no more of a figure than the resolution of its clock and the number of its samples allow.

use super::format;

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
