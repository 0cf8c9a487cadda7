//! Writes an operator's changes to the instances of a service.

use prost::Message as _;
use tandem_naming::datum::overrides;
use tandem_naming::error::NamingError;
use tandem_naming::model::{Overrides, ServiceId};

use super::Writer;
use super::service_lock::Record;
use super::write_attempt::Failure;
use crate::entries;

/// Maximum size of the overrides of one service in the log, bytes. Every change writes all of them.
const BYTES_MAX: usize = 8 * 1024 * 1024;

impl Writer {
    /// Changes the overrides of a service. `change` may run several times, each time on the latest state.
    ///
    /// # Errors
    /// When the result is too large, or the group does not commit it.
    pub async fn change_overrides(
        &self,
        id: &ServiceId,
        change: &(dyn Fn(&mut Overrides) + Sync),
    ) -> Result<(), NamingError> {
        self.until_done(|| self.attempt_overrides(id, change)).await
    }

    async fn attempt_overrides(&self, id: &ServiceId, change: &(dyn Fn(&mut Overrides) + Sync)) -> Result<(), Failure> {
        let _lock = self.locks.of(Record::Other).await;
        let route = self.route().await?;
        let key = overrides::key(id);
        // Read before the value: if an entry comes in between, the leader refuses the write.
        let fingerprint = self.data.fingerprint(&[&key]);
        let mut all = self.data.value(&key).and_then(|value| overrides::read(&value).ok()).unwrap_or_default();
        change(&mut all);
        let request = entries::overrides(id, &all);
        if request.encoded_len() > BYTES_MAX {
            let message = format!("the changes to the instances of a service may have {} MiB", BYTES_MAX >> 20);
            return Err(NamingError::illegal(message).into());
        }
        // Changes set a state, so repeating one is harmless.
        self.send(route, request, fingerprint).await.map_err(Failure::from)
    }
}
