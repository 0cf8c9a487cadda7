//! The id of a cluster. Logs of different clusters have the same indices and terms, so Raft alone would mix them.

use std::fmt;

use tandem_common::clock::now_ms;

/// The name of the note with the id ([`crate::writer::Writer::change_note`]).
pub(crate) const NOTE: &str = "cluster";
const FOUNDED: &str = "founded";
const UNNAMED: &str = "unnamed";

/// How and when a cluster began, a random number, and a checksum: `restore-1798250000000-9f3a51c2-07d4b1`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterId(String);

impl ClusterId {
    /// An id for a cluster that runs.
    pub(crate) fn founded() -> Self {
        ClusterId::seeded_by(FOUNDED)
    }

    /// An id for the cluster that this command begins.
    pub(crate) fn seeded_by(command: &str) -> Self {
        let text = format!("{command}-{}-{:08x}", now_ms(), rand::random::<u32>());
        ClusterId(format!("{text}-{}", checksum(&text)))
    }

    /// Stands for a log that has no id yet: one of an earlier release, or of a cluster with official members.
    pub(crate) fn unnamed() -> Self {
        ClusterId(UNNAMED.to_owned())
    }

    /// Reads what an id displays.
    pub fn parse(text: &[u8]) -> Option<Self> {
        let id = ClusterId(str::from_utf8(text).ok()?.trim().to_owned());
        let is_plain = id.0.len() <= 64 && id.0.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
        let is_whole = id.0.rsplit_once('-').is_some_and(|(text, sum)| checksum(text) == sum);
        (is_plain && is_whole || !id.is_named()).then_some(id)
    }

    pub(crate) fn is_named(&self) -> bool {
        self.0 != UNNAMED
    }

    /// Whether `restore` or `recover` began the cluster. Such a cluster has its id from the first entry on.
    pub(crate) fn is_seeded(&self) -> bool {
        self.is_named() && !self.0.starts_with(FOUNDED)
    }

    fn created_ms(&self) -> i64 {
        self.0.split('-').nth(1).and_then(|ms| ms.parse().ok()).unwrap_or_default()
    }

    /// Whether an operator began this cluster after the other one.
    pub(crate) fn replaces(&self, other: &ClusterId) -> bool {
        self.is_seeded() && (self.created_ms(), &self.0) > (other.created_ms(), &other.0)
    }

    /// Whether the two logs are certainly of different clusters.
    pub(crate) fn is_foreign_to(&self, other: &ClusterId) -> bool {
        self != other && (self.is_named() && other.is_named() || self.is_seeded() || other.is_seeded())
    }
}

/// A damaged file must not pass for the id of another cluster.
fn checksum(text: &str) -> String {
    format!("{:06x}", twox_hash::XxHash3_64::oneshot(text.as_bytes()) >> 40)
}

impl fmt::Display for ClusterId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}
