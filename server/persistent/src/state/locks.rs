//! Derives the [locks](crate::locks) of clients from their records: a note with the expiry, and one with the whole grant.

use bytes::Bytes;

use super::KeyValues;
use crate::locks::{Grant, LockTable};

/// The beginnings of the keys of both notes. The key of the lock follows.
const PREFIXES: [&str; 2] = ["tandem.note.lock.", "tandem.note.grant."];

/// The records of a lock, in the order in which they are written. Without a grant they are removed.
pub(crate) fn records(key: &str, grant: Option<&Grant>) -> [(String, Option<String>); 2] {
    let [of_expiry, of_grant] = PREFIXES.map(|prefix| [prefix, key].concat());
    [
        (of_expiry, grant.map(|it| it.expiry_ms.to_string())),
        (of_grant, grant.and_then(|it| serde_json::to_string(it).ok())),
    ]
}

fn lock_of(record: &[u8]) -> Option<&str> {
    PREFIXES.iter().find_map(|prefix| str::from_utf8(record.strip_prefix(prefix.as_bytes())?).ok())
}

fn stored(held: &KeyValues, key: &str) -> Option<Grant> {
    let [expiry, grant] = PREFIXES.map(|prefix| held.get([prefix, key].concat().as_bytes()));
    expiry.or(grant)?;
    // A grant alone is left over, and has expired.
    let expiry_ms = expiry.and_then(|text| serde_json::from_slice(text).ok()).unwrap_or(0);
    let grant = grant.and_then(|json| serde_json::from_slice::<Grant>(json).ok());
    Some(grant.filter(|it| it.expiry_ms == expiry_ms).unwrap_or(Grant::until(expiry_ms)))
}

/// Call it after a record was written or removed.
pub(super) fn changed(table: &mut LockTable, held: &KeyValues, record: &Bytes) {
    if let Some(key) = lock_of(record) {
        table.set(key, stored(held, key));
    }
}
