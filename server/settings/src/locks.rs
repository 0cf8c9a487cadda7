//! `nacos.lock.*`: how long a client may hold a lock (docs/locks.md).

use tandem_common::SettingsError;

use super::layers::Layers;
use super::read::number;

/// The highest value of both settings: a year.
const MOST_MS: u64 = 365 * 24 * 3_600_000;

/// The times after which locks expire, and who may release them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LockSettings {
    default_ms: u64,
    max_ms: u64,
    /// `tandem.lock.release-by-anybody`: whether any client may release a lock, as in Nacos.
    pub anybody_releases: bool,
}

impl LockSettings {
    /// How long a lock lasts whose client asks for this time, ms. A negative time stands for the default.
    pub fn granted_ms(self, asked_ms: i64) -> i64 {
        u64::try_from(asked_ms).map_or(self.default_ms, |asked_ms| asked_ms.min(self.max_ms)).cast_signed()
    }

    pub(crate) fn read(layers: &Layers) -> Result<Self, SettingsError> {
        let usual = Self::default();
        Ok(LockSettings {
            default_ms: number(layers, "nacos.lock.default_expire_time", usual.default_ms, 1, MOST_MS)?,
            max_ms: number(layers, "nacos.lock.max_expire_time", usual.max_ms, 1, MOST_MS)?,
            anybody_releases: layers.switch("tandem.lock.release-by-anybody", usual.anybody_releases)?,
        })
    }
}

impl Default for LockSettings {
    fn default() -> Self {
        LockSettings { default_ms: 30_000, max_ms: 1_800_000, anybody_releases: false }
    }
}
