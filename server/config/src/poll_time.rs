//! How long a poll is held (compat/spec/config-auth-console.md §3.1).
//!
//! | | answer |
//! |---|---|
//! | usually | at the first change, at the latest 500 ms before the client gives up, between 10 s and 300 s |
//! | `isFixedPolling=true` | after 10 s or `fixedPollingInertval`, whatever changes |
//!
//! Both times can be changed in the configuration `com.alibaba.nacos.meta.switch`. A poll whose client has an outdated
//! version is answered at once, see `super::polls`.

use std::time::Duration;

use tandem_java as java;

use super::cache::Cache;

/// Data id of the configuration with lines `key=value` about polls.
const SWITCHES: &str = "com.alibaba.nacos.meta.switch";
/// No poll is held for less.
const HOLD_MIN: Duration = Duration::from_secs(10);
/// No poll is held for longer, whatever the client asks for.
const HOLD_MAX: Duration = Duration::from_secs(300);

/// How long polls are held.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Hold {
    /// Until a change, at most for this time.
    UntilChange(Duration),
    /// For this time, whatever changes.
    Fixed(Duration),
}

/// How long to hold a poll. `client_ms` is the time after which the client gives up.
pub fn hold(cache: &Cache, client_ms: i64) -> Hold {
    let content = cache.steering(SWITCHES);
    let value = |name: &str| {
        let mut pairs = content.lines().filter_map(|line| line.split_once('='));
        pairs.rfind(|(key, _)| java::trim(key) == name).map(|(_, value)| java::trim(value))
    };
    let millis = |name, default| value(name).and_then(|text| java::parse_int(text).ok()).unwrap_or(default);
    let limited = |ms: i64| Duration::from_millis(u64::try_from(ms).unwrap_or(0)).clamp(HOLD_MIN, HOLD_MAX);
    if value("isFixedPolling").is_some_and(java::parse_bool) {
        return Hold::Fixed(limited(millis("fixedPollingInertval", 10_000).into()));
    }
    // Clients give up at the time they name, and an answer needs a moment.
    Hold::UntilChange(limited(client_ms.saturating_sub(millis("fixedDelayTime", 500).into())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_client_and_the_switches_decide() {
        let seconds = |text: &str, client_ms| match hold(&Cache::with_steering(SWITCHES, text), client_ms) {
            Hold::UntilChange(time) => (false, time.as_millis()),
            Hold::Fixed(time) => (true, time.as_millis()),
        };
        assert_eq!(seconds("", 30_000), (false, 29_500));
        assert_eq!(seconds("", 1_000), (false, 10_000));
        assert_eq!(seconds("", i64::MAX), (false, 300_000));
        assert_eq!(seconds("fixedDelayTime=1000\n", 30_000), (false, 29_000));
        assert_eq!(seconds("#x\nisFixedPolling=true\nfixedPollingInertval=12000\n", 30_000), (true, 12_000));
    }
}
