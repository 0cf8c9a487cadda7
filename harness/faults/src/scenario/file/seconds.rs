//! A time in a scenario file.

use std::fmt;
use std::time::Duration;

use jiff::SignedDuration;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};

/// The longest time that a file may contain. A typo must not occupy a machine for a year.
const LONGEST: Duration = Duration::from_secs(24 * 3600);

/// A time, written as on the command line (`"1m30s"`) or as a number of seconds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Seconds(pub(super) Duration);

impl Seconds {
    /// A time in whole seconds.
    pub(crate) const fn new(seconds: u64) -> Self {
        Self(Duration::from_secs(seconds))
    }

    /// The time as a duration.
    pub(crate) const fn get(self) -> Duration {
        self.0
    }
}

impl fmt::Display for Seconds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} s", self.0.as_secs_f64())
    }
}

impl<'de> Deserialize<'de> for Seconds {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let written = toml::Value::deserialize(deserializer)?;
        let time = parse(&written).map_err(D::Error::custom)?;
        match Duration::try_from(time) {
            Ok(time) if time <= LONGEST => Ok(Self(time)),
            _ => Err(D::Error::custom(format!("{written} is not between 0 and 24h"))),
        }
    }
}

/// Reads a time that may be negative, in seconds.
pub(super) fn shift<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<f64>, D::Error> {
    let written = toml::Value::deserialize(deserializer)?;
    Ok(Some(parse(&written).map_err(D::Error::custom)?.as_secs_f64()))
}

fn parse(written: &toml::Value) -> Result<SignedDuration, String> {
    duration_of(&written.as_str().map_or_else(|| written.to_string(), str::to_owned))
}

/// Reads a duration such as `30s` or `1m30s`. A number without a unit is in seconds.
///
/// # Errors
/// When the text is no duration.
pub fn duration_of(text: &str) -> Result<SignedDuration, String> {
    let time = match text.parse() {
        Ok(seconds) => SignedDuration::try_from_secs_f64(seconds),
        Err(_) => text.parse(),
    };
    time.map_err(|_| format!("{text:?} is not a duration; write for example 30s, 500ms or 1m30s"))
}
