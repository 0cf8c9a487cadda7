//! `tandem.push.*`: how pushes to subscribers are paced (docs/scale.md).

use std::time::Duration;

use tandem_common::SettingsError;

use super::layers::Layers;
use super::read::number;

/// `tandem.push.max-pause-ms`: the longest time between two pushes of a service that keeps changing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LongestPause(Duration);

impl LongestPause {
    /// The lowest value, which is also the shortest pause.
    pub const LEAST: Duration = Duration::from_millis(20);
    /// The highest value. After this time an unacknowledged push is repeated.
    const MOST: Duration = Duration::from_secs(5);

    /// The allowed value that is nearest to this time.
    pub fn of(time: Duration) -> Self {
        LongestPause(time.clamp(Self::LEAST, Self::MOST))
    }

    /// The time.
    pub fn get(self) -> Duration {
        self.0
    }

    pub(crate) fn read(layers: &Layers) -> Result<Self, SettingsError> {
        let [usual, least, most] = [Self::default().0, Self::LEAST, Self::MOST].map(|time| time.as_millis() as u64);
        number(layers, "tandem.push.max-pause-ms", usual, least, most).map(Duration::from_millis).map(LongestPause)
    }
}

impl Default for LongestPause {
    fn default() -> Self {
        LongestPause(Duration::from_secs(1))
    }
}
