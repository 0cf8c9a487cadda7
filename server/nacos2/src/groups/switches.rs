//! The switches: all that is left in the group of Nacos 1.4, in its JSON.

use anyhow::{Result, bail};
use bytes::Bytes;
use tandem_naming::datum::keys::{Key, SWITCH_KEY};
use tandem_naming::datum::record;
use tandem_persistent::messages::WriteRequest;
use tandem_persistent::state::KeyValues;
use tandem_persistent::state::command::Command;

use super::machine::{Records, Shown, hash_of};

#[derive(Default)]
pub(crate) struct SwitchRecord(Option<Bytes>);

/// A cluster that was upgraded from 1.x has further keys, which nobody reads.
fn among<'a>(mut pairs: impl Iterator<Item = (&'a Bytes, &'a Bytes)>) -> Result<Option<Bytes>> {
    let Some((_, value)) = pairs.find(|(key, _)| Key::of(key) == Key::Switches) else { return Ok(None) };
    record::switches(value)?;
    Ok(Some(value.clone()))
}

impl Records for SwitchRecord {
    const GROUP: &str = tandem_persistent::entries::GROUP;
    const ARCHIVE: &str = "naming_persistent.zip";
    type Write = Option<Bytes>;

    fn parse(request: &WriteRequest) -> Result<Self::Write> {
        match Command::of(request)? {
            Command::Write(pairs) => among(pairs.iter().map(|(key, value)| (key, value))),
            // Removed switches stay in force.
            Command::Delete(_) => Ok(None),
            _ => bail!("Nacos members cannot apply this entry"),
        }
    }

    fn apply(&mut self, value: Self::Write, shown: &Shown) {
        if let Some(Ok(switches)) = value.as_deref().map(record::switches) {
            shown.switches.adopt(switches);
            self.0 = value;
        }
    }

    fn hash(&self) -> u64 {
        hash_of(self.0.iter().filter_map(|value| serde_json::to_value(record::switches(value).ok()?).ok()))
    }

    fn save(&self, _: &Shown) -> Option<(String, Vec<u8>)> {
        self.0.as_ref().map(|value| (format!("naming_persistent/{SWITCH_KEY}"), value.to_vec()))
    }

    fn load(&mut self, files: &KeyValues, shown: &Shown) -> Result<()> {
        among(files.iter()).map(|value| self.apply(value, shown))
    }
}
