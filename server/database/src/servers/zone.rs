//! The time zone of a session at MySQL. Its columns hold local times, so a node must choose the zone as the Java driver of
//! its version does (compat/spec/members-2.md §6). The first of these counts:
//!
//! 1. `serverTimezone` in `db.url`
//! 2. before Nacos 2.1, or without a version: the zone of the database
//! 3. the zone of the official members
//! 4. the zone of this host, which a JVM would have here

use jiff::Timestamp;
use jiff::tz::{Offset, TimeZone};
use parking_lot::Mutex;
use tandem_common::compat::{Behaviour, Version};
use tandem_settings::jdbc::ZONE_OF_SERVER;

/// The zone of a session. The default is that of the database.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct SessionZone {
    /// Its name or offset, as the URL has it.
    pub(super) stated: Option<String>,
    /// Its present offset, such as `+08:00`. Servers know names only after their tables were loaded.
    pub(super) offset: Option<String>,
}

/// What decides the zone besides the URL.
#[derive(Debug, Default)]
pub(crate) struct DriverZone {
    is_of_jvm: bool,
    /// The offset of the members from UTC, seconds.
    of_members: Mutex<Option<i32>>,
}

impl DriverZone {
    pub(super) fn of(version: Option<Version>) -> Self {
        DriverZone { is_of_jvm: version.is_some_and(|it| it.has(Behaviour::ZoneOfJvm)), of_members: Mutex::default() }
    }

    pub(crate) fn follow_members(&self, offset_s: i32) {
        *self.of_members.lock() = Some(offset_s);
    }

    /// The offset of the members from UTC, seconds, if they are known.
    pub(crate) fn of_members(&self) -> Option<i32> {
        *self.of_members.lock()
    }

    /// The zone for a URL with this `serverTimezone`.
    pub(super) fn with(&self, stated: Option<&str>) -> SessionZone {
        let offset_s = match stated {
            Some(ZONE_OF_SERVER) => return SessionZone::default(),
            Some(name) => TimeZone::get(name).ok().map(present),
            None => self.is_of_jvm.then(|| self.of_members.lock().unwrap_or_else(offset_of_host)),
        };
        SessionZone { stated: stated.map(str::to_owned), offset: offset_s.map(offset_text) }
    }
}

fn present(zone: TimeZone) -> i32 {
    zone.to_offset(Timestamp::now()).seconds()
}

/// The present offset of this host's zone from UTC, seconds.
pub fn offset_of_host() -> i32 {
    present(TimeZone::system())
}

/// A time in ms since the epoch, as Jackson writes it: at this offset from UTC in seconds, or else in this host's zone.
pub(crate) fn jackson_time(ms: i64, offset_s: Option<i32>) -> String {
    let offset = offset_s.and_then(|seconds| Offset::from_seconds(seconds).ok());
    let zone = offset.map_or_else(TimeZone::system, TimeZone::fixed);
    let written = |time: Timestamp| time.to_zoned(zone).strftime("%Y-%m-%dT%H:%M:%S%.3f%z").to_string();
    Timestamp::from_millisecond(ms).map(written).unwrap_or_default()
}

/// An offset from UTC in seconds, as `+08:00`.
pub fn offset_text(seconds: i32) -> String {
    let minutes = seconds.unsigned_abs() / 60;
    format!("{}{:02}:{:02}", if seconds < 0 { '-' } else { '+' }, minutes / 60, minutes % 60)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_has_its_milliseconds_and_its_offset() {
        assert_eq!(jackson_time(1_273_017_600_000, Some(0)), "2010-05-05T00:00:00.000+0000");
        assert_eq!(jackson_time(1_273_017_600_050, Some(-12_600)), "2010-05-04T20:30:00.050-0330");
    }

    #[test]
    fn the_url_counts_before_the_members_and_those_only_from_2_1_on() {
        for (version, stated, offset) in [
            ("2.3", None, Some("-03:30")),
            ("2.3", Some("Asia/Tokyo"), Some("+09:00")),
            ("2.3", Some(ZONE_OF_SERVER), None),
            ("2.0", None, None),
            ("", None, None),
        ] {
            let zone = DriverZone::of(Version::parse(version));
            zone.follow_members(-12_600);
            assert_eq!(zone.with(stated).offset.as_deref(), offset, "{version} {stated:?}");
        }
    }
}
