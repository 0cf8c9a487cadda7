//! Handles old connections of clients that have reconnected to another member.
//!
//! An official member removes the override of an address a minute after any connection with that instance has ended
//! (compat/spec/members-2.md §5). Only Tandem nodes restore the override. So an old connection must be empty before it
//! ends at an official member.

use std::collections::VecDeque;
use std::time::Duration;

use smol_str::SmolStr;
use tandem_naming::model::{Instance, InstanceKey, ServiceId};
use tokio::time::{Instant, sleep};

use super::data::ClientData;
use super::{Client, Distro, Kind, Table};

/// How long a node that stops waits for its clients to register elsewhere. Official clients need up to 3 s, and official
/// members another second to tell.
const MOVE_MAX: Duration = Duration::from_secs(8);
/// A member tells each peer on its own, so another one may learn of a registration 1.1 s after this node.
const SPREAD: Duration = Duration::from_millis(1_500);
/// How long the node waits until its peers have the last emptied connection.
const SEND_MAX: Duration = Duration::from_millis(300);
const MOVE_LOOK: Duration = Duration::from_millis(100);
/// A copy has missed three verifications after this time.
const STALE_AFTER: Duration = Duration::from_secs(15);

type Addresses = Vec<(ServiceId, InstanceKey)>;

impl Client {
    fn is_stale(&self) -> bool {
        matches!(self.kind, Kind::Copy) && self.renewed.elapsed() > STALE_AFTER
    }

    fn addresses(&self) -> Addresses {
        let services = serde_json::from_str(self.data.get()).map(|it: ClientData| it.services("")).unwrap_or_default();
        services.iter().flat_map(|(service, all)| all.iter().map(|it| (service.clone(), it.key()))).collect()
    }
}

impl Distro {
    /// Whether each address is registered over HTTP, in the log of another Tandem member, or by a connection that counts.
    fn are_held(&self, table: &Table, addresses: &Addresses, counts: impl Fn(&Client) -> bool) -> bool {
        let is_counted = |id: &SmolStr| table.clients.get(id).is_none_or(&counts);
        let is_held = |record: &Instance| record.registrations().any(|it| it.connection().is_none_or(is_counted));
        addresses.iter().all(|(service, address)| {
            self.parts.registry.get(service).is_some_and(|it| it.read().record(address).is_some_and(is_held))
        })
    }

    /// Whether a copy stays out of snapshots: it is stale, newer connections hold its instances, and one has an override.
    /// Other stale copies go in, so that all members list the same.
    pub(super) fn is_withheld(&self, table: &Table, client: &Client) -> bool {
        client.is_stale() && {
            let addresses = client.addresses();
            let has_override = |(service, address): &(_, _)| {
                self.parts.registry.overrides(service).is_some_and(|all| all.contains_key(address))
            };
            addresses.iter().any(has_override) && self.are_held(table, &addresses, |it| !it.is_stale())
        }
    }

    /// Empties each own connection [`SPREAD`] after its instances are registered at another member. Official ones would otherwise list
    /// them for minutes, also after a deregistration. Call it when no client is connected any more.
    pub(crate) async fn hand_over(&self) {
        if !self.parts.members.owns_by_address() {
            return;
        }
        let own = |(id, client): (&SmolStr, &Client)| {
            matches!(client.kind, Kind::Own).then(|| (id.clone(), client.addresses()))
        };
        let mut staying: Vec<_> = self.table.lock().clients.iter().filter_map(own).collect();
        let is_elsewhere = |client: &Client| matches!(client.kind, Kind::Copy) && !client.is_stale();
        let give_up = Instant::now() + MOVE_MAX;
        let (mut end, mut moved) = (give_up, VecDeque::new());
        while Instant::now() < end {
            {
                let (table, now) = (&mut *self.table.lock(), Instant::now());
                staying.retain(|(id, _)| now < give_up && table.clients.contains_key(id));
                for (id, _) in staying.extract_if(.., |it| self.are_held(table, &it.1, is_elsewhere)) {
                    moved.push_back((now + SPREAD, id));
                    end = end.max(now + SPREAD + SEND_MAX);
                }
                while let Some((_, id)) = moved.pop_front_if(|(due, _)| *due <= now) {
                    let empty = table.begin(&id);
                    table.insert(&empty, Kind::Own);
                    self.announce(table, &id);
                }
                let is_sent = table.due.iter().all(|(peer, due)| due.is_empty() || !self.parts.members.is_up(peer));
                if staying.is_empty() && moved.is_empty() && is_sent {
                    return;
                }
            }
            sleep(MOVE_LOOK).await;
        }
    }
}
