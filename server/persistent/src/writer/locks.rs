//! The [locks](crate::locks) of clients, as notes whose value is the expiry. The leader's compare-and-swap decides between two
//! nodes that find a lock free.

use tandem_common::clock::now_ms;
use tandem_naming::error::NamingError;

use super::service_lock::Record;
use super::write_attempt::{Failure, NotApplied};
use super::{Writer, notes};
use crate::entries;
use crate::locks::{LOCKS_MAX, LockOperation, too_many};

/// The beginning of the names of the notes. The key of the lock follows.
const NOTE: &str = "lock.";
/// Expired locks that one acquisition removes when it needs room.
const REMOVED_MAX: usize = 16;

/// The key of a lock among the naming data.
pub(crate) fn record_key(key: &str) -> String {
    notes::key(&[NOTE, key].concat())
}

fn expiry_ms(value: &[u8]) -> Option<i64> {
    str::from_utf8(value).ok()?.parse().ok()
}

impl Writer {
    /// Acquires or releases a lock. Returns false if it is held, or was not.
    ///
    /// # Errors
    /// Beside members that cannot store notes, at [`LOCKS_MAX`], and if the group does not confirm the operation.
    pub async fn lock(&self, key: &str, operation: LockOperation) -> Result<bool, NamingError> {
        if operation != LockOperation::Release && !self.data.contains(&record_key(key)) {
            self.make_room().await?;
        }
        self.set_expiry_if(key, operation.expiry_ms(), |expiry_ms| operation.succeeds(expiry_ms, now_ms())).await
    }

    async fn make_room(&self) -> Result<(), NamingError> {
        let all = if self.data.len() < LOCKS_MAX { Vec::new() } else { self.notes(NOTE) };
        if all.len() < LOCKS_MAX {
            return Ok(());
        }
        let has_expired = |expiry_ms: Option<i64>| expiry_ms.is_some_and(|it| it <= now_ms());
        let expired: Vec<_> = all.iter().filter(|it| has_expired(expiry_ms(&it.1))).take(REMOVED_MAX).collect();
        for (key, _) in &expired {
            self.set_expiry_if(key, None, has_expired).await?;
        }
        if expired.is_empty() { Err(too_many()) } else { Ok(()) }
    }

    /// Sets or removes the expiry of a lock, if `is_due` holds for the present one. Returns whether it did.
    async fn set_expiry_if(
        &self,
        key: &str,
        new: Option<i64>,
        is_due: impl Fn(Option<i64>) -> bool,
    ) -> Result<bool, NamingError> {
        let key = record_key(key);
        self.until_done(|| async {
            let request = entries::record(&key, new.map(|it| it.to_string()).as_deref());
            // An official leader would acknowledge the entry without a comparison.
            self.check_format(&request)?;
            self.read().await?;
            let _lock = self.locks.of(Record::of(key.as_bytes())).await;
            let route = self.route().await?;
            // Read before the value: if an entry comes in between, the leader refuses the write.
            let fingerprint = self.data.fingerprint(&[&key]);
            if !is_due(self.data.value(&key).and_then(|value| expiry_ms(&value))) {
                return Ok(false);
            }
            match self.send(route, request, fingerprint).await {
                Err(NotApplied::Unknown(why)) => {
                    Err(NamingError::Nacos(500, format!("it is not known whether the lock has changed: {why}")).into())
                }
                sent => sent.map(|()| true).map_err(Failure::from),
            }
        })
        .await
    }
}
