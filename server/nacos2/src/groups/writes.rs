//! Turns the writes of this node into entries. A write runs on a copy of its service, after this node has caught up with
//! the group, and each difference becomes an entry. As at official members, the last of two simultaneous writes wins.

use futures::{StreamExt as _, TryStreamExt as _, stream};
use tandem_naming::error::NamingError;
use tandem_naming::model::{InstanceKey, Override, OverrideRecord, ServiceId, ServiceState};
use tandem_naming::registry::Registry;
use tandem_naming::switch_entries;
use tandem_naming::write::consistency::{self, Answer, Consistency, Overriding, Subject, Write};
use tandem_naming::write::instances::new_service;
use tandem_persistent::entries::{Entry, check_switches};
use tandem_persistent::messages::WriteRequest;

use super::group::Group;
use super::machine::Operation;
use super::overrides::Overrides;
use super::persistent::Persistent;
use super::services::Services;
use super::{Groups, health};

/// Entries of one request that are under way at a time.
pub(super) const ENTRIES_MAX: usize = 32;

impl Group {
    async fn write_all(&self, requests: Vec<WriteRequest>) -> Result<(), NamingError> {
        stream::iter(requests).map(Ok).try_for_each_concurrent(ENTRIES_MAX, |request| self.write(request)).await
    }
}

impl Groups {
    pub(super) fn registry(&self) -> &Registry {
        &self.common.shown.registry
    }

    /// With `only`, the copy has no instance but that one.
    async fn plan(
        &self,
        id: &ServiceId,
        subject: Subject,
        only: Option<&InstanceKey>,
        write: &Write<'_>,
    ) -> Result<(), NamingError> {
        self.persistent.read().await?;
        if subject == Subject::Service {
            self.services.read().await?;
        }
        let before = self.registry().get(id).map(|service| match (only, service.read()) {
            (None, state) => state.clone(),
            (Some(key), state) => {
                ServiceState { persistent: state.persistent.get(key).cloned().into_iter().collect(), ..new_service(id) }
            }
        });
        let copy = Registry::new();
        before.iter().for_each(|state| drop(copy.get_or_create(id, || state.clone())));
        write(&copy, &Consistency::permitting())?;
        let (before, after) = (before.unwrap_or_else(|| new_service(id)), copy.get(id).map(|it| it.read().clone()));
        if subject == Subject::Service {
            self.services.write_all(of_service(id, &before, after.as_ref())).await?;
        }
        self.persistent.write_all(of_instances(id, &before, &after.unwrap_or_else(|| new_service(id)))).await
    }
}

fn of_service(id: &ServiceId, before: &ServiceState, after: Option<&ServiceState>) -> Vec<WriteRequest> {
    let Some(after) = after else { return vec![Services::request(Operation::Delete, id, before, &[])] };
    let clusters = after.clusters.iter().filter(|(name, cluster)| before.clusters.get(*name) != Some(cluster));
    let clusters: Vec<_> = clusters.map(|(name, _)| name.as_str()).collect();
    let settings = |it: &ServiceState| (it.declared, it.protect_threshold, it.metadata.clone(), it.selector.clone());
    let changed = (settings(before) != settings(after)).then(|| Services::request(Operation::Change, id, after, &[]));
    let added = (!clusters.is_empty()).then(|| Services::request(Operation::Add, id, after, &clusters));
    changed.into_iter().chain(added).collect()
}

fn of_instances(id: &ServiceId, before: &ServiceState, after: &ServiceState) -> Vec<WriteRequest> {
    let (before, after) = (&before.persistent, &after.persistent);
    let gone = before.values().filter(|one| !after.contains_key(&one.key()));
    let put = after.values().filter(|one| before.get(&one.key()).is_none_or(|known| !known.has_data_of(one)));
    let gone = gone.map(|one| Persistent::request(Operation::Delete, id, one));
    gone.chain(put.map(|one| Persistent::request(Operation::Add, id, one))).collect()
}

impl consistency::Group for Groups {
    fn write<'a>(&'a self, id: &'a ServiceId, subject: Subject, write: &'a Write<'a>) -> Answer<'a> {
        Box::pin(self.plan(id, subject, None, write))
    }

    fn write_instance<'a>(&'a self, id: &'a ServiceId, key: &'a InstanceKey, write: &'a Write<'a>) -> Answer<'a> {
        Box::pin(self.plan(id, Subject::Instances, Some(key), write))
    }

    fn switch<'a>(&'a self, entry: &'a str, value: &'a str) -> Answer<'a> {
        Box::pin(async move {
            self.switches.read().await?;
            let mut changed = (*self.common.shown.switches.get()).clone();
            switch_entries::apply(&mut changed, entry, value)?;
            check_switches(&changed).map_err(|poison| NamingError::illegal(poison.to_string()))?;
            self.switches.write(Entry::switches(&changed).into_request()).await
        })
    }
}

impl Overriding for Groups {
    fn edit<'a>(
        &'a self,
        id: &'a ServiceId,
        addresses: &'a [InstanceKey],
        change: &'a (dyn Fn(&InstanceKey, &mut OverrideRecord) + Sync),
    ) -> Answer<'a> {
        Box::pin(async move {
            self.overrides.read().await?;
            let known = self.registry().overrides(id).unwrap_or_default();
            let request = |address: &InstanceKey| {
                let mut changes = known.get(address).cloned().unwrap_or_default();
                changes.edit(|record| change(address, record));
                Overrides::request(id, address, Some(&changes))
            };
            self.overrides.write_all(addresses.iter().map(request).collect()).await
        })
    }

    fn remove<'a>(
        &'a self,
        id: &'a ServiceId,
        is_over: &'a (dyn Fn(&InstanceKey, &Override) -> bool + Sync),
    ) -> Answer<'a> {
        Box::pin(async move {
            self.overrides.read().await?;
            let known = self.registry().overrides(id).unwrap_or_default();
            let over = known.iter().filter(|(address, changes)| is_over(address, changes));
            self.overrides.write_all(over.map(|(address, _)| Overrides::request(id, address, None)).collect()).await
        })
    }

    fn keep_health<'a>(&'a self, id: &'a ServiceId, address: &'a InstanceKey, healthy: bool) -> Answer<'a> {
        Box::pin(async move {
            // The entry replaces the whole instance.
            self.persistent.read().await?;
            let Some(request) = health::change(self.registry(), id, address, healthy) else { return Ok(()) };
            self.persistent.write(request).await
        })
    }
}
