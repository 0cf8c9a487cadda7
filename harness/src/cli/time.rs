//! Reads durations such as `30s` or `1m30s` from the command line.

use std::ops::RangeInclusive;
use std::time::Duration;

use jiff::SignedDuration;
use tandem_faults::scenario::file::duration_of;

/// The times that a flag takes. A slip must not occupy a machine for a year.
const ALLOWED: RangeInclusive<SignedDuration> = SignedDuration::from_millis(1)..=SignedDuration::from_hours(24);

/// Reads a duration. A number without a unit is in seconds.
///
/// # Errors
/// When it is none, or not between 1 ms and a day.
pub fn duration(text: &str) -> Result<Duration, String> {
    let time = duration_of(text)?;
    if !ALLOWED.contains(&time) {
        return Err(format!("{text:?} is not between 1ms and 24h"));
    }
    Ok(time.unsigned_abs())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_have_units_and_seconds_need_none() {
        for (text, ms) in [
            ("30s", 30_000),
            ("500ms", 500),
            ("1m30s", 90_000),
            ("20m", 1_200_000),
            ("1.5s", 1_500),
            ("12", 12_000),
            ("0.5", 500),
            ("24h", 86_400_000),
        ] {
            assert_eq!(duration(text), Ok(Duration::from_millis(ms)), "{text}");
        }
        for text in ["", "0", "s", "5x", "1.2.3s", "-5s", "25h", "inf", "nan"] {
            assert!(duration(text).is_err(), "{text}");
        }
    }
}
