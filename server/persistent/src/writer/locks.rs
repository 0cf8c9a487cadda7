//! Writes the [locks](crate::locks) of clients. The leader's compare-and-swap decides between two nodes that find a lock free.

use tandem_naming::error::NamingError;

use super::Writer;
use super::service_lock::Record;
use super::write_attempt::{Failure, NotApplied};
use crate::entries;
use crate::locks::{LockOperation, LockTable};
use crate::state::locks::records;

/// Expired locks that one entry removes.
const REMOVED_MAX: usize = 500;

impl Writer {
    /// Carries out an operation on a lock. Returns how often the lock is held then, or `None` if its state does not admit that.
    ///
    /// # Errors
    /// Beside members that cannot store notes, without room, and if the group does not confirm the operation.
    pub async fn lock(&self, key: &str, operation: &LockOperation) -> Result<Option<u32>, NamingError> {
        let keys = [key.to_owned()];
        self.until_done(|| self.attempt_locks(&keys, operation)).await
    }

    /// Looks at the locks as this node has applied them.
    pub fn look_at_locks(&self, look: &mut dyn FnMut(&LockTable)) {
        self.data.locks(look);
    }

    /// As the leader, removes the locks that have expired.
    pub async fn remove_expired_locks(&self) {
        loop {
            let keys = self.data.locks(|table| table.expired(REMOVED_MAX));
            if keys.is_empty() || !self.is_leader(&self.consensus.status()) {
                return;
            }
            if self.until_done(|| self.attempt_locks(&keys, &LockOperation::Remove)).await != Ok(Some(0)) {
                return;
            }
        }
    }

    /// Carries out an operation on those of the locks that admit it. Returns how often the last of them is held then.
    async fn attempt_locks(&self, keys: &[String], operation: &LockOperation) -> Result<Option<u32>, Failure> {
        // An official leader would acknowledge the entry without a comparison.
        self.check_format(&entries::records(&[]))?;
        self.read().await?;
        let names: Vec<_> = keys.iter().flat_map(|key| records(key, None)).map(|(name, _)| name).collect();
        let _locks = self.locks.all(names.iter().map(|name| Record::of(name.as_bytes())).collect()).await;
        let route = self.route().await?;
        // Read before the locks: if an entry comes in between, the leader refuses the write.
        let fingerprint = self.data.fingerprint(&names);
        let (mut depth, mut changed) = (None, Vec::new());
        for key in keys {
            let (is_admitted, grant) =
                self.data.locks(|table| (table.admits(key, operation), table.grant_after(key, operation)));
            if is_admitted? {
                depth = Some(grant.as_ref().map_or(0, |grant| grant.reentries + 1));
                changed.extend(records(key, grant.as_ref()));
            }
        }
        if changed.is_empty() {
            return Ok(None);
        }
        match self.send(route, entries::records(&changed), fingerprint).await {
            Err(NotApplied::Unknown(why)) => {
                Err(NamingError::Nacos(500, format!("it is not known whether the lock has changed: {why}")).into())
            }
            sent => sent.map(|()| depth).map_err(Failure::from),
        }
    }
}
