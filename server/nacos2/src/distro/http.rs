//! Clients without a connection. The naming service writes their instances into the lists of the services, at the owner
//! of their address. This module puts the clients together from those lists, and takes received ones apart.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use smol_str::SmolStr;
use tandem_common::clock::now_ms;
use tandem_naming::changes::Change;
use tandem_naming::expiry::{heart_beat_timeout, ip_delete_timeout};
use tandem_naming::model::{Instance, Service, ServiceId};
use tandem_naming::write::instances::{new_service, written};
use tokio::time::Instant;

use super::{Distro, Kind, Table};
use crate::instances::client_id;

/// Least time between two looks at the lists. Each costs the length of a list.
const REST: Duration = Duration::from_millis(10);
/// How long the table has these clients after it was last needed. Members learn of a change of protocol one after the other.
const NEEDED_FOR: Duration = Duration::from_secs(30);

#[derive(Default)]
pub(super) struct Addressed {
    /// The instances as peers know them.
    instances: BTreeMap<ServiceId, Instance>,
    /// Since when this node gets the heartbeats, ms since the epoch.
    owned_since: Option<i64>,
    /// When a peer last sent the client, ms since the epoch. Its instances have that time as their last heartbeat.
    received_at: i64,
}

/// `ip:port`, if the id is that of such a client.
pub(crate) fn address(id: &str) -> Option<&str> {
    id.strip_suffix("#true")
}

fn is_alike(one: &Instance, other: &Instance) -> bool {
    one.has_data_of(other) && (one.healthy, &one.cluster_name) == (other.healthy, &other.cluster_name)
}

impl Table {
    /// Takes the instances out of the entry of a client.
    fn take_addressed(&mut self, id: &SmolStr) -> Addressed {
        match self.clients.get_mut(id).map(|client| &mut client.kind) {
            Some(Kind::Http(addressed)) => std::mem::take(addressed),
            _ => Addressed::default(),
        }
    }

    fn index(&mut self, id: &SmolStr, service: &ServiceId, is_there: bool) {
        let clients = self.in_service.entry(service.clone()).or_default();
        let _ = if is_there { clients.insert(id.clone()) } else { clients.remove(id) };
        if clients.is_empty() {
            self.in_service.remove(service);
        }
    }

    fn known(&self, id: &SmolStr, service: &ServiceId) -> Option<&Instance> {
        let Kind::Http(addressed) = &self.clients.get(id)?.kind else { return None };
        addressed.instances.get(service)
    }
}

impl Distro {
    pub(super) fn owns(&self, id: &str) -> bool {
        let members = &self.parts.members;
        members.owns_by_address() && address(id).is_some_and(|address| members.responsible(address, true))
    }

    /// Replaces the instances of a client in the lists by received ones.
    pub(super) fn list(&self, table: &mut Table, id: &SmolStr, given: Vec<(ServiceId, Vec<Instance>)>) -> Addressed {
        let Addressed { instances: former, owned_since, .. } = table.take_addressed(id);
        let given = given.into_iter().filter_map(|(service, mut all)| Some((service, all.pop()?)));
        let instances: BTreeMap<_, _> = given.filter(|(_, instance)| client_id(instance) == *id).collect();
        for service in former.keys().filter(|it| !instances.contains_key(it)).chain(instances.keys()) {
            let (before, now) = (former.get(service), instances.get(service));
            if before.zip(now).is_some_and(|(before, now)| is_alike(before, now)) {
                continue;
            }
            table.index(id, service, now.is_some());
            self.parts.registry.upsert(
                service,
                || new_service(service),
                |state| {
                    before.inspect(|before| drop(state.ephemeral.shift_remove(&before.key())));
                    if let Some(now) = now {
                        state.ensure_cluster(&now.cluster_name);
                        state.removals.outdated(&now.key());
                        state.ephemeral.insert(Instance { last_beat: now_ms(), ..now.clone() });
                    }
                    (state.had_later_client, state.has_datum) = (true, true);
                    ((), Change { ephemeral_peer: true, ..Change::default() })
                },
            );
        }
        Addressed { instances, owned_since, received_at: now_ms() }
    }

    /// Whether a heartbeat of the client has ended at this node within this time.
    pub(super) fn has_heard(&self, client: &Addressed, within: Duration) -> bool {
        let since = client.received_at.max(now_ms() - within.as_millis() as i64);
        client.instances.iter().any(|(service, known)| {
            let last_beat = |it: Arc<Service>| Some(it.read().ephemeral.get(&known.key())?.last_beat);
            self.parts.registry.get(service).and_then(last_beat).is_some_and(|at| at > since)
        })
    }

    /// Announces the clients that have changed in the lists, unless a peer has sent them as clients. Runs until dropped.
    /// A peer may send lists at any time, because it learns late that addresses have owners.
    pub(super) async fn follow_lists(&self) {
        let is_following = Arc::clone(&self.is_following);
        let is_meant = move |_: &ServiceId, change: Change| {
            is_following.load(Relaxed)
                && (change.ephemeral_local || change.ephemeral_peer || change.health || change.removed)
        };
        let mut changes = self.parts.registry.subscribe_to(is_meant).with_rest(REST);
        let mut membership = self.parts.members.subscribe();
        loop {
            self.follow_members(&mut self.table.lock());
            tokio::select! {
                biased;
                _ = membership.changed() => {}
                changed = changes.next() => for (service, _) in changed {
                    // Locked first, so that no received client changes the list meanwhile.
                    let table = &mut *self.table.lock();
                    if self.is_following.load(Relaxed) {
                        self.compare(table, &service).iter().for_each(|id| self.announce(table, id));
                    }
                },
            }
        }
    }

    /// Keeps these clients in the table while a member needs them, or is down and may return as an official one.
    pub(super) fn follow_members(&self, table: &mut Table) {
        let members = &self.parts.members;
        if members.owns_by_address() || table.due.keys().any(|peer| !members.is_up(peer)) {
            self.keep_following(table);
        } else if table.needed.elapsed() > NEEDED_FOR && self.is_following.swap(false, Relaxed) {
            table.clients.retain(|_, client| !matches!(client.kind, Kind::Http(_)));
            table.in_service.clear();
        }
    }

    /// Has these clients in the table from now on, for [`NEEDED_FOR`] at least.
    pub(super) fn keep_following(&self, table: &mut Table) {
        table.needed = Instant::now();
        if !self.is_following.swap(true, Relaxed) {
            self.parts.registry.services().iter().for_each(|service| drop(self.compare(table, service.id())));
        }
    }

    /// Brings the table in line with the list of a service. Returns the clients that have changed.
    fn compare(&self, table: &mut Table, service: &ServiceId) -> Vec<SmolStr> {
        let mut changed: BTreeMap<_, _> =
            table.in_service.get(service).into_iter().flatten().map(|id| (id.clone(), None)).collect();
        if let Some(found) = self.parts.registry.get(service) {
            for record in found.read().ephemeral.values() {
                let id = client_id(record);
                match table.known(&id, service) {
                    Some(known) if is_alike(known, record) => changed.remove(&id),
                    _ => changed.insert(id, Some(record.clone())),
                };
            }
        }
        let ids = changed.keys().cloned().collect();
        for (id, record) in changed {
            let mut addressed = table.take_addressed(&id);
            table.index(&id, service, record.is_some());
            match record {
                Some(record) => addressed.instances.insert(service.clone(), record),
                None => addressed.instances.remove(service),
            };
            if addressed.instances.is_empty() {
                table.clients.remove(&id);
            } else {
                let mut data = table.begin(&id);
                addressed.instances.iter().for_each(|(service, instance)| data.push(service, [instance]));
                table.insert(&data, Kind::Http(addressed));
            }
        }
        ids
    }

    /// Marks and removes the instances of a client whose heartbeats are missing. They count from when this node owns it.
    pub(super) fn judge(&self, client: &mut Addressed, is_owner: bool) {
        let now = now_ms();
        let is_judged = is_owner && self.parts.switches.get().health_check_enabled;
        client.owned_since = is_judged.then(|| client.owned_since.unwrap_or(now));
        let Some(since) = client.owned_since else { return };
        for (service, known) in &client.instances {
            let (Some(service), key) = (self.parts.registry.get(service), known.key()) else { continue };
            self.parts.registry.update(&service, |state| {
                let Some(record) = state.ephemeral.get(&key) else { return ((), Change::default()) };
                let silence = now - record.last_beat.max(since);
                if silence > ip_delete_timeout(record) && self.removes_silent {
                    state.ephemeral.shift_remove(&key);
                } else if silence > heart_beat_timeout(record) && record.healthy {
                    state.ephemeral.change(&key, |record| record.healthy = false);
                } else {
                    return ((), Change::default());
                }
                ((), written(true))
            });
        }
    }
}
