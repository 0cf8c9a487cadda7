//! Small records that Tandem members keep for themselves, such as the id of the cluster. They are no data of users, and
//! backups leave them out. Every member of format 3 stores them, whether it knows their meaning or not.

use bytes::Bytes;
use tandem_naming::error::NamingError;

use super::Writer;
use super::service_lock::Record;
use super::write_attempt::Failure;
use crate::entries;

const PREFIX: &str = "tandem.note.";

/// The key of a note among the naming data.
pub(crate) fn key(name: &str) -> String {
    [PREFIX, name].concat()
}

pub(crate) fn is_note(key: &[u8]) -> bool {
    key.starts_with(PREFIX.as_bytes())
}

impl Writer {
    /// The value of a note.
    pub fn note(&self, name: &str) -> Option<Bytes> {
        self.data.value(&key(name))
    }

    /// Name and value of the notes whose names begin with this text.
    pub fn notes(&self, beginning: &str) -> Vec<(String, Bytes)> {
        let named =
            |(key, value): (Bytes, Bytes)| Some((str::from_utf8(&key).ok()?.strip_prefix(PREFIX)?.to_owned(), value));
        self.data.starting_with(key(beginning).as_bytes()).into_iter().filter_map(named).collect()
    }

    /// Sets a note unless it exists, or removes it.
    ///
    /// # Errors
    /// When a member cannot store notes, or the group does not commit it.
    pub async fn change_note(&self, name: &str, value: Option<&str>) -> Result<(), NamingError> {
        self.until_done(|| self.attempt_note(name, value)).await
    }

    async fn attempt_note(&self, name: &str, value: Option<&str>) -> Result<(), Failure> {
        let key = key(name);
        let _lock = self.locks.of(Record::of(key.as_bytes())).await;
        let route = self.route().await?;
        // Read before the value: if an entry comes in between, the leader refuses the write.
        let fingerprint = self.data.fingerprint(&[&key]);
        if self.data.contains(&key) == value.is_some() {
            return Ok(());
        }
        self.send(route, entries::record(&key, value), fingerprint).await.map_err(Failure::from)
    }
}
