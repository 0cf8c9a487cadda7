//! The table of connected clients. An instance of a gRPC client belongs to its connection, and the node that holds the
//! connection, its *holder*, is the only writer.
//!
//! Each holder numbers its changes. Every other node has a copy of that log, which any member can continue with a
//! [`Part`]. The lists of services are a projection of all logs. A node that restarts is a new holder.
//!
//! # Layout
//! - `publication`: the instances of one connection in one service
//! - `log`: the publications of one holder; `replica`: a copy of it, and when its holder counts as dead
//! - `copies`: the clients of members that speak the protocol of Nacos 2.x
//! - `connected`: the projection in one service, and which of two connections at an address counts; `lists` applies it

pub(crate) mod connected;
mod copies;
mod lists;
mod log;
mod publication;
mod replica;

use std::collections::BTreeMap;
use std::sync::Arc;

use indexmap::IndexSet;
use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use smol_str::{SmolStr, format_smolstr};
use tandem_common::clock::now_ms;
use tandem_common::tasks;
use tokio::sync::{Notify, watch};

use self::connected::Connected;
pub use self::copies::{Listed, by_address};
use self::lists::Lists;
use self::log::Log;
pub use self::publication::Registrations;
use self::publication::{Publication, Written};
use self::replica::Replica;
use crate::error::NamingError;
use crate::model::{Instance, InstanceKey, ServiceId};
use crate::registry::Registry;

/// Size at which a part is full, bytes. A larger publication is sent alone.
const PART_BYTES_MAX: usize = 1024 * 1024;

/// For each holder, the revision up to which a node has its log.
pub type Revisions = BTreeMap<SmolStr, u64>;

/// A section of the log of a holder, as members send it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Part {
    header: Header,
    publications: Vec<Written>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Header {
    holder: SmolStr,
    /// The latest pulse of the holder, and its age in ticks.
    pulse: u64,
    silence: u32,
    /// The latest revision, and the digest of the log at it.
    head: u64,
    digest: u64,
    /// The part has the publications after the first of these revisions, up to the second.
    after: u64,
    through: u64,
}

impl Part {
    fn of(log: &Log, mut header: Header) -> Self {
        (header.after, header.through) = (header.after.min(header.head), header.head);
        let (mut publications, mut bytes) = (Vec::new(), 0);
        for publication in log.after(header.after) {
            if bytes >= PART_BYTES_MAX {
                header.through = publication.revision - 1;
                break;
            }
            bytes += publication.bytes();
            publications.push(Written::from(&**publication));
        }
        Part { header, publications }
    }

    /// Number of instances in the part.
    pub fn instances(&self) -> usize {
        self.publications.iter().map(Written::instances).sum()
    }
}

/// The clients of all nodes.
#[derive(Debug)]
pub struct Clients {
    registry: Arc<Registry>,
    /// This process: its address and the time of its start.
    holder: SmolStr,
    table: Mutex<Table>,
    /// The latest own revision. It changes under the lock of the table.
    revision: watch::Sender<u64>,
    has_doubted: Arc<Notify>,
}

#[derive(Debug)]
struct Table {
    own: Log,
    pulse: u64,
    replicas: BTreeMap<SmolStr, Replica>,
    copies: copies::Copies,
    lists: Lists,
}

impl Clients {
    /// An empty table for the node with this address.
    pub fn new(registry: Arc<Registry>, address: &str) -> Self {
        let has_doubted = Arc::new(Notify::new());
        let lists = Lists::new(Arc::clone(&registry), Arc::clone(&has_doubted));
        let table = Mutex::new(Table {
            own: Log::default(),
            pulse: 1,
            replicas: BTreeMap::new(),
            copies: Default::default(),
            lists,
        });
        let holder = format_smolstr!("{address}/{}", now_ms());
        Clients { registry, holder, table, revision: watch::Sender::new(0), has_doubted }
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        self.table.try_lock().unwrap_or_else(|| tasks::wait(|| self.table.lock()))
    }

    // === clients of this node ===

    /// Lets instances use the texts that their service already has in memory. Returns its identity there.
    pub fn share(&self, id: ServiceId, instances: &mut [Instance]) -> ServiceId {
        lists::share(&self.registry, id, &mut instances.iter_mut())
    }

    /// Replaces the instances of a connection in a service. `named` is an address that the client deregisters, maybe after
    /// it registered it over an earlier connection.
    pub fn publish(&self, connection: &SmolStr, id: &ServiceId, held: &[Registrations], named: Option<InstanceKey>) {
        let mut table = self.table();
        let former = table.own.get(connection, id).cloned();
        let service = self.registry.get(id);
        let state = service.as_ref().map(|service| service.read());
        let connected = state.as_ref().and_then(|state| state.ephemeral.connected());
        let beside = |key: &InstanceKey| connected.and_then(|it| it.latest_beside(key, connection));

        let mut withdrawn: IndexSet<_> = named.filter(|_| service.is_some()).into_iter().collect();
        let given_up = former.iter().flat_map(|former| former.addresses());
        withdrawn.extend(given_up.filter(|(key, held)| held.is_some() || beside(key).is_some()).map(|(key, _)| key));
        if !withdrawn.is_empty() {
            held.iter().for_each(|given| _ = withdrawn.swap_remove(&given[0].key()));
        } else if held.is_empty() {
            return;
        }
        // Clocks differ, so the claim is put after those that are known here.
        let keys = held.iter().map(|given| given[0].key()).chain(withdrawn.iter().cloned());
        let known = keys.filter_map(|key| beside(&key)).map(|latest| latest.saturating_add(1));
        let at = known.chain(former.map(|former| former.confirmed)).fold(now_ms(), i64::max);
        drop(state);
        let (connection, service, withdrawn) = (connection.clone(), id.clone(), withdrawn.into_iter().collect());
        let held = held.into();
        let (revision, confirmed, is_leaving) = (0, at, false);
        self.append(
            &mut table,
            Publication { revision, connection, service, held, withdrawn, at, confirmed, is_leaving },
        );
    }

    /// Notes that a client was sent to another node. Its registrations stay until it claims their addresses there.
    pub fn leave(&self, connection: &str) {
        let mut table = self.table();
        for former in table.own.held_by(connection) {
            self.append(&mut table, Publication { is_leaving: true, ..(*former).clone() });
        }
    }

    /// Removes the instances of a connection. Its claims keep their time.
    pub fn end(&self, connection: &str) {
        let mut table = self.table();
        for former in table.own.held_by(connection) {
            let withdrawn = former.addresses().map(|(key, _)| key).collect();
            let ended = Publication { held: Box::default(), withdrawn, confirmed: former.at, ..(*former).clone() };
            self.append(&mut table, ended);
        }
    }

    /// Waits until connections are doubted, and returns them. Some may be held by other nodes.
    pub async fn doubted(&self) -> IndexSet<SmolStr> {
        self.has_doubted.notified().await;
        std::mem::take(&mut self.table().lists.doubted)
    }

    /// Confirms the doubted publications of a connection that has shown a sign of life.
    pub fn confirm(&self, connection: &str) {
        let mut table = self.table();
        for former in table.own.held_by(connection) {
            let latest = |it: &Connected| former.held.iter().filter_map(|given| it.latest(&given[0].key())).max();
            let latest = self.registry.get(&former.service).and_then(|it| latest(it.read().ephemeral.connected()?));
            if let Some(confirmed) = latest.filter(|latest| *latest > former.confirmed) {
                self.append(&mut table, Publication { confirmed, ..(*former).clone() });
            }
        }
    }

    fn append(&self, table: &mut Table, publication: Publication) {
        let revision = *self.revision.borrow() + 1;
        let publication = Arc::new(Publication { revision, ..publication });
        table.lists.add(&publication, table.own.insert(&publication), false);
        self.revision.send_replace(revision);
    }

    // === replication ===

    /// Follows the latest revision of this node.
    pub fn revision(&self) -> watch::Receiver<u64> {
        self.revision.subscribe()
    }

    /// The changes of this node after a revision, as many as fit into a message.
    pub fn changes(&self, after: u64) -> Part {
        let table = self.table();
        let (holder, head, digest) = (self.holder.clone(), *self.revision.borrow(), table.own.digest());
        Part::of(&table.own, Header { holder, pulse: table.pulse, silence: 0, head, digest, after, through: head })
    }

    /// How far this node has the logs of all holders.
    pub fn revisions(&self) -> Revisions {
        let table = self.table();
        let copies = table.replicas.iter().map(|(holder, replica)| (holder.clone(), replica.revision));
        copies.chain([(self.holder.clone(), *self.revision.borrow())]).collect()
    }

    /// What a member with these revisions lacks: one part for this node, and one for each holder that it can relay.
    pub fn parts(&self, known: &Revisions) -> Vec<Part> {
        let after = |holder: &SmolStr| known.get(holder).copied().unwrap_or(0);
        let mut parts = vec![self.changes(after(&self.holder))];
        for (holder, replica) in self.table().replicas.iter().filter(|(_, it)| it.is_whole || it.is_gone()) {
            let (&Replica { pulse, silence, revision: head, .. }, digest) = (replica, replica.log.digest());
            let (holder, after) = (holder.clone(), after(holder));
            parts.push(Part::of(&replica.log, Header { holder, pulse, silence, head, digest, after, through: head }));
        }
        parts
    }

    /// Applies a part that a member has sent.
    ///
    /// # Errors
    /// When it has an invalid name. Nothing is applied then.
    pub fn receive(&self, Part { header, publications }: Part) -> Result<Receipt, NamingError> {
        if header.holder == self.holder {
            return Ok(Receipt { revision: header.head, wants_more: false });
        }
        let read = |written: Written| written.read(|id, instances| lists::share(&self.registry, id, instances));
        let publications = publications.into_iter().map(read).collect::<Result<_, _>>()?;
        let Table { replicas, lists, .. } = &mut *self.table();
        let replica = replicas.entry(header.holder.clone()).or_default();
        replica.receive(&header, publications, lists);
        let wants_more = replica.wants(&header);
        Ok(Receipt { revision: replica.revision, wants_more })
    }

    /// Lets a second pass: doubts and silences grow, and old tombstones end.
    pub fn tick(&self) {
        let Table { own, pulse, replicas, lists, .. } = &mut *self.table();
        *pulse += 1;
        own.tick().iter().for_each(|tombstone| lists.remove(tombstone));
        replicas.retain(|_, replica| replica.tick(lists));
        lists.tick();
    }

    /// Notes that this node has loaded the logs of its peers. The doubts in them are old, in whatever order they arrived.
    pub fn has_loaded(&self) {
        self.table().lists.settle();
    }

    /// Notes that this process was suspended. Its copies are stale, so it relays none until a member has compared it.
    pub fn was_suspended(&self) {
        self.table().replicas.values_mut().for_each(|replica| replica.is_whole = false);
    }
}

/// The state of a copy after a [`Part`].
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Receipt {
    /// The next part must begin after this revision.
    pub revision: u64,
    /// Whether the sender has further changes that the copy can take.
    #[serde(skip)]
    pub wants_more: bool,
}

#[cfg(test)]
mod tests;
