//! Writes an operator's changes to the instances of a service.
//!
//! An entry has only the addresses that change, so changes of different addresses neither wait for nor undo each other.
//! Beside a member of data format 3, it has all addresses of the service, and a health lasts only in memory.

use prost::Message as _;
use tandem_naming::datum::{health, overrides};
use tandem_naming::error::NamingError;
use tandem_naming::model::{InstanceKey, Override, OverrideRecord, Overrides, ServiceId};
use tandem_naming::write::consistency::{Answer, Overriding};

use super::Writer;
use super::service_lock::Record;
use super::write_attempt::Failure;
use crate::entries::{self, SMALL_CHANGES};
use crate::messages::WriteRequest;

/// Maximum size of an entry with overrides, bytes.
const BYTES_MAX: usize = 8 * 1024 * 1024;
/// Maximum number of addresses with overrides in a service.
const ADDRESSES_MAX: usize = 100_000;
/// Number of overrides that one entry removes.
const REMOVALS_MAX: usize = 1_000;

impl Writer {
    /// Changes the overrides at these addresses. `change` may run several times, each time on the latest state.
    ///
    /// # Errors
    /// When the result is too large, or the group does not commit it.
    pub(crate) async fn edit_overrides(
        &self,
        id: &ServiceId,
        addresses: &[InstanceKey],
        change: &(dyn Fn(&InstanceKey, &mut OverrideRecord) + Sync),
    ) -> Result<(), NamingError> {
        // A record of an address hides the shared one.
        if !self.consensus.takes(SMALL_CHANGES)
            && self.data.starting_with(overrides::address_keys(id).as_bytes()).is_empty()
        {
            let change = |all: &mut Overrides| {
                addresses
                    .iter()
                    .for_each(|address| all.entry(address.clone()).or_default().edit(|record| change(address, record)))
            };
            return self.change_overrides(id, &change).await;
        }
        let keys: Vec<_> = addresses.iter().map(|address| overrides::address_key(id, address)).collect();
        let values = || {
            let all = self.registry.overrides(id).unwrap_or_default();
            if all.len() + addresses.iter().filter(|it| !all.contains_key(*it)).count() > ADDRESSES_MAX {
                return Err(NamingError::illegal(format!(
                    "a service may have operator changes for at most {ADDRESSES_MAX} addresses"
                ))
                .into());
            }
            let value = |address| {
                let mut changes = all.get(address).cloned().unwrap_or_default();
                changes.edit(|record| change(address, record));
                Some(serde_json::json!(changes).to_string())
            };
            Ok(addresses.iter().map(value).collect())
        };
        let length = || self.registry.overrides(id).map_or(0, |all| all.len());
        let room = || if keys.len() == 1 { ADDRESSES_MAX.saturating_sub(length()) } else { 0 };
        self.until_done(|| async {
            let _room = self.locks.for_adding(id, room).await;
            self.attempt_records(&keys, values).await
        })
        .await
    }

    /// Removes the overrides that are over. `is_over` may run several times, each time on the latest state.
    ///
    /// # Errors
    /// When the group does not commit it.
    pub(crate) async fn remove_overrides(
        &self,
        id: &ServiceId,
        is_over: &(dyn Fn(&InstanceKey, &Override) -> bool + Sync),
    ) -> Result<(), NamingError> {
        let is_over_now = |address: &InstanceKey| {
            self.registry.overrides(id).is_some_and(|all| all.get(address).is_some_and(|it| is_over(address, it)))
        };
        if self.data.contains(&overrides::key(id)) {
            self.change_overrides(id, &|shared| shared.retain(|address, _| !is_over_now(address))).await?;
        }
        let own = self.data.starting_with(overrides::address_keys(id).as_bytes());
        let over: Vec<_> =
            own.iter().filter_map(|(key, _)| overrides::address(key)).map(|it| it.1).filter(is_over_now).collect();
        for addresses in over.chunks(REMOVALS_MAX) {
            let keys: Vec<_> = addresses.iter().map(|address| overrides::address_key(id, address)).collect();
            let values = || match addresses.iter().all(is_over_now) {
                true => Ok(vec![None; keys.len()]),
                false => Err(NamingError::illegal("an instance has returned or was changed").into()),
            };
            self.until_done(|| self.attempt_records(&keys, values)).await?;
        }
        Ok(())
    }

    /// Stores the health that an operator has set for a persistent instance.
    ///
    /// # Errors
    /// When the group does not commit it.
    pub async fn keep_health(&self, id: &ServiceId, address: &InstanceKey, healthy: bool) -> Result<(), NamingError> {
        if !self.consensus.takes(SMALL_CHANGES) {
            return Ok(());
        }
        let keys = [health::key(id, address)];
        self.until_done(|| self.attempt_records(&keys, || Ok(vec![Some(healthy.to_string())]))).await
    }

    /// Writes a value for each key, unless one of them changes meanwhile.
    async fn attempt_records(
        &self,
        keys: &[String],
        values: impl Fn() -> Result<Vec<Option<String>>, Failure>,
    ) -> Result<(), Failure> {
        let _locks = self.locks.all(keys.iter().map(|key| Record::of(key.as_bytes())).collect()).await;
        let route = self.route().await?;
        // Read before the values: if an entry comes in between, the leader refuses the write.
        let fingerprint = self.data.fingerprint(keys);
        let request = entries::records(&keys.iter().cloned().zip(values()?).collect::<Vec<_>>());
        // Changes set a state, so repeating one is harmless.
        self.send(route, limited(request)?, fingerprint).await.map_err(Failure::from)
    }

    /// Changes the record that all addresses of a service share. `change` may run several times, each time on the latest
    /// state.
    ///
    /// # Errors
    /// When the result is too large, or the group does not commit it.
    pub(crate) async fn change_overrides(
        &self,
        id: &ServiceId,
        change: &(dyn Fn(&mut Overrides) + Sync),
    ) -> Result<(), NamingError> {
        self.until_done(|| self.attempt_overrides(id, change)).await
    }

    async fn attempt_overrides(&self, id: &ServiceId, change: &(dyn Fn(&mut Overrides) + Sync)) -> Result<(), Failure> {
        let key = overrides::key(id);
        let _lock = self.locks.of(Record::of(key.as_bytes())).await;
        let route = self.route().await?;
        let fingerprint = self.data.fingerprint(&[&key]);
        let mut all = self.data.value(&key).and_then(|value| overrides::read(&value).ok()).unwrap_or_default();
        change(&mut all);
        self.send(route, limited(entries::overrides(id, &all))?, fingerprint).await.map_err(Failure::from)
    }
}

fn limited(request: WriteRequest) -> Result<WriteRequest, NamingError> {
    match request.encoded_len() {
        ..=BYTES_MAX => Ok(request),
        _ => {
            Err(NamingError::illegal(format!("the changes to the instances may have at most {} MiB", BYTES_MAX >> 20)))
        }
    }
}

impl Overriding for Writer {
    fn edit<'a>(
        &'a self,
        id: &'a ServiceId,
        addresses: &'a [InstanceKey],
        change: &'a (dyn Fn(&InstanceKey, &mut OverrideRecord) + Sync),
    ) -> Answer<'a> {
        Box::pin(self.edit_overrides(id, addresses, change))
    }

    fn remove<'a>(
        &'a self,
        id: &'a ServiceId,
        is_over: &'a (dyn Fn(&InstanceKey, &Override) -> bool + Sync),
    ) -> Answer<'a> {
        Box::pin(self.remove_overrides(id, is_over))
    }

    fn keep_health<'a>(&'a self, id: &'a ServiceId, address: &'a InstanceKey, healthy: bool) -> Answer<'a> {
        Box::pin(Writer::keep_health(self, id, address, healthy))
    }
}
