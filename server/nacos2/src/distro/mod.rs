//! Replicates ephemeral instances by whole clients (compat/spec/members-2.md §3). The member that is responsible for a
//! client sends its changes, and has every peer verify its revision.
//!
//! | client | id | responsible | in this node |
//! |---|---|---|---|
//! | gRPC | that of its connection | the member with the connection | [`Clients`], own or as a copy |
//! | HTTP | `ip:port#true` | the owner of `ip:port` in the ring | the ephemeral lists of its services |
//!
//! A peer gets nothing that Tandem's own protocols bring it.
//!
//! # Layout
//! - `data`: the messages
//! - `send`: changes and verifications for each peer, and the snapshot at the start
//! - `http`: follows the lists for clients without a connection, and judges their heartbeats
//! - `departed`: such clients that have deregistered here during a partition
//! - `moves`: connections whose client has moved to another member; `orphans`: those of a missing Tandem member
//! - here: the table, and what peers send

pub(crate) mod data;
mod departed;
pub(crate) mod http;
mod moves;
mod orphans;
mod send;

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use indexmap::IndexMap;
use parking_lot::Mutex;
use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Value, json};
use smol_str::SmolStr;
use tandem_common::clock;
use tandem_common::compat::Behaviour;
use tandem_naming::clients::Clients;
use tandem_naming::model::ServiceId;
use tokio::sync::watch;
use tokio::time::Instant;

use self::data::{Body, ClientData, Operation, Request, Snapshot, Verification};
use crate::Parts;
use crate::link::Links;
use crate::port::Rejection;

pub(crate) const REQUEST: &str = "DistroDataRequest";
/// A copy ends this long after its last verification, as in official members.
const COPY_MAX: Duration = Duration::from_secs(180);
/// The same once no official member is left, so that the holder of the copy is certainly gone.
const LEFTOVER_MAX: Duration = Duration::from_secs(30);
/// The key in a request for a snapshot of only the copies.
const COPIES: &str = "tandem-copies";
const TICK: Duration = Duration::from_secs(1);

pub(crate) struct Distro {
    parts: Parts,
    links: Arc<Links>,
    /// Whether instances without heartbeats are removed.
    removes_silent: bool,
    table: Mutex<Table>,
    /// Whether the table has the clients without a connection. It changes under the lock of the table.
    is_following: Arc<AtomicBool>,
    /// Wakes the senders.
    has_changed: watch::Sender<()>,
}

struct Table {
    clients: BTreeMap<SmolStr, Client>,
    /// The HTTP clients in each service.
    in_service: HashMap<ServiceId, BTreeSet<SmolStr>>,
    /// For each peer, the clients whose change it lacks.
    due: HashMap<String, IndexMap<SmolStr, Due>>,
    /// For each peer, when this node last reached neither it nor a majority.
    cut_off: HashMap<String, Instant>,
    /// Until a snapshot is loaded: the clients that have ended, which it may still have.
    ended: Option<HashSet<SmolStr>>,
    last_revision: i32,
    /// When the clients without a connection were last needed.
    needed: Instant,
}

/// A change that a peer lacks.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Due {
    since: Instant,
    /// Whether it is only sent if this node owns the client once the ring has settled. A node without a majority takes all
    /// HTTP clients for its own, and misses their heartbeats.
    is_doubtful: bool,
    /// Whether services had owners, so that the peer stream has taken it to Tandem members.
    is_streamed: bool,
}

struct Client {
    data: Box<RawValue>,
    revision: i64,
    /// When a peer last sent or verified it, or this node was responsible for it.
    renewed: Instant,
    kind: Kind,
}

enum Kind {
    /// Connected to this node.
    Own,
    /// Connected to another member.
    Copy,
    /// Connected to a missing Tandem member, and without instances now.
    Orphan,
    Http(http::Addressed),
}

impl Table {
    /// An empty client with a new revision. 0 would fit every copy.
    fn begin(&mut self, id: &SmolStr) -> ClientData {
        self.last_revision = self.last_revision.wrapping_add(1).max(1);
        ClientData::new(id.clone(), self.last_revision)
    }

    fn insert(&mut self, data: &ClientData, kind: Kind) {
        // These types always make JSON.
        let Ok(json) = to_raw_value(data) else { return };
        let client = Client { data: json, revision: data.revision(), renewed: Instant::now(), kind };
        self.clients.insert(data.client_id.clone(), client);
    }
}

impl Distro {
    pub(crate) fn new(parts: Parts, links: Arc<Links>, removes_silent: bool) -> Self {
        // Peers may have revisions of another owner, or of the process before this one, and take an equal one for equal data.
        let origin = (parts.members.self_address(), clock::now_ms());
        let last_revision = (BuildHasherDefault::<DefaultHasher>::new().hash_one(origin) >> 33) as i32;
        let table = Mutex::new(Table {
            clients: BTreeMap::new(),
            in_service: HashMap::new(),
            due: HashMap::new(),
            cut_off: HashMap::new(),
            ended: Some(HashSet::new()),
            last_revision,
            needed: Instant::now(),
        });
        Distro {
            parts,
            links,
            removes_silent,
            table,
            is_following: Arc::default(),
            has_changed: watch::Sender::new(()),
        }
    }

    fn clients(&self) -> &Clients {
        &self.parts.clients
    }

    /// Follows the clients of this node, and ends those that are silent, until dropped.
    pub(crate) async fn run(&self) {
        tokio::join!(self.follow_connections(), self.follow_lists(), self.expire(), self.end_orphans());
    }

    fn is_responsible(&self, id: &str, client: &Client) -> bool {
        match client.kind {
            Kind::Own => true,
            Kind::Copy | Kind::Orphan => false,
            Kind::Http(_) => self.owns(id),
        }
    }

    fn due_now(&self, is_doubtful: bool) -> Due {
        Due { since: Instant::now(), is_doubtful, is_streamed: !self.parts.members.owns_by_address() }
    }

    fn lacks_majority(&self, table: &Table) -> bool {
        2 * table.due.keys().filter(|peer| self.parts.members.is_up(peer)).count() < table.due.len()
    }

    /// Has a change of this node sent to all peers.
    fn announce(&self, table: &mut Table, id: &SmolStr) {
        let change = self.due_now(self.lacks_majority(table) && http::address(id).is_some());
        table.due.values_mut().for_each(|due| _ = due.insert(id.clone(), change));
        self.has_changed.send_replace(());
    }

    /// Early members reject a client in which a single instance has become a batch, and store only the revision of a
    /// client with a batch.
    fn has_only_batches(&self) -> bool {
        !self.links.version.has(Behaviour::LaterBatches)
    }

    async fn follow_connections(&self) {
        let (mut revision, mut seen) = (self.clients().revision(), 0);
        loop {
            let changed;
            (seen, changed) = self.clients().changed_after(seen);
            for id in changed {
                let (held, mut table) = (self.clients().held_by(&id), self.table.lock());
                if held.is_empty() {
                    table.clients.remove(&id);
                } else {
                    let mut data = table.begin(&id);
                    held.iter().for_each(|(service, all)| {
                        data.push_as(self.has_only_batches(), service, all.iter().flat_map(|it| it.iter()))
                    });
                    table.insert(&data, Kind::Own);
                }
                self.announce(&mut table, &id);
            }
            // The sender lives as long as the table of clients.
            let _ = revision.changed().await;
        }
    }

    async fn expire(&self) {
        loop {
            let (asleep, jumped_at) = (Instant::now(), clock::jumped_at());
            clock::next_tick(TICK).await;
            // A process that was suspended has heard nothing, and after a jump of the clock the times of beats say nothing.
            let was_suspended = asleep.elapsed() > 3 * TICK || clock::jumped_at() != jumped_at;
            let (mut table, mut silent) = (self.table.lock(), Vec::new());
            self.follow_members(&mut table);
            if self.lacks_majority(&table) {
                let Table { due, cut_off, .. } = &mut *table;
                let down = due.keys().filter(|peer| !self.parts.members.is_up(peer));
                cut_off.extend(down.map(|peer| (peer.clone(), Instant::now())));
            }
            let by_address = self.parts.members.owns_by_address();
            for (id, client) in &mut table.clients {
                let is_responsible = self.is_responsible(id, client);
                let is_streamed = !by_address && matches!(client.kind, Kind::Http(_));
                if is_responsible || is_streamed || was_suspended {
                    client.renewed = Instant::now();
                } else if client.renewed.elapsed() > if by_address { COPY_MAX } else { LEFTOVER_MAX }
                    || matches!(client.kind, Kind::Copy) && self.clients().is_logged(id)
                {
                    silent.push(id.clone());
                }
                if let Kind::Http(addressed) = &mut client.kind {
                    self.judge(addressed, is_responsible && !was_suspended);
                }
            }
            silent.iter().for_each(|id| self.remove_copy(&mut table, id));
            table.due.values_mut().for_each(|due| due.retain(|_, change| change.since.elapsed() < COPY_MAX));
        }
    }

    /// Handles the request of a peer.
    pub(crate) fn receive(&self, json: &[u8]) -> Result<Value, Rejection> {
        let Request { data_operation, body } = serde_json::from_slice(json)?;
        let (content, mut table) = (body.content()?, self.table.lock());
        if body.client() != COPIES {
            self.keep_following(&mut table);
        }
        let response = match data_operation {
            Operation::Add | Operation::Change => {
                self.copy(&mut table, serde_json::from_slice(&content)?)?;
                Body::default()
            }
            Operation::Delete => {
                let id = SmolStr::from(body.client());
                let is_own = table.clients.contains_key(&id) && self.owns(&id);
                self.remove_copy(&mut table, &id);
                // As the owner, this node may have sent the client meanwhile.
                if is_own {
                    self.announce(&mut table, &id);
                }
                Body::default()
            }
            Operation::Verify => {
                let Verification { client_id, revision } = serde_json::from_slice(&content)?;
                let client = table.clients.get_mut(&client_id).filter(|it| [0, it.revision].contains(&revision));
                client.ok_or_else(|| Rejection(500, "distro data verify failed".to_owned()))?.renewed = Instant::now();
                Body::default()
            }
            // A peer takes the first snapshot, even an empty one.
            Operation::Snapshot if table.ended.is_some() => return Err(Rejection(500, "not loaded yet".to_owned())),
            Operation::Snapshot => {
                Body::new(data_operation, "SNAPSHOT", &self.snapshot_of(&mut table, body.client() == COPIES)?)
            }
            Operation::Query => {
                let found = |client: &Client| Body::new(data_operation, body.client(), client.data.get().as_bytes());
                table.clients.get(body.client()).map(found).unwrap_or_default()
            }
        };
        Ok(json!(response))
    }

    /// All clients, as a starting member gets them.
    pub(crate) fn snapshot(&self) -> serde_json::Result<Vec<u8>> {
        let table = &mut *self.table.lock();
        self.keep_following(table);
        self.snapshot_of(table, false)
    }

    fn snapshot_of(&self, table: &mut Table, has_only_copies: bool) -> serde_json::Result<Vec<u8>> {
        let logged = if has_only_copies { BTreeMap::new() } else { self.clients().of_other_holders() };
        let mut relayed = Vec::new();
        for (id, services) in logged.iter().filter(|(_, services)| !services.is_empty()) {
            let mut data = table.begin(id);
            services.iter().for_each(|(service, all)| data.push_as(self.has_only_batches(), service, all));
            relayed.push(to_raw_value(&data)?);
        }
        let is_meant = |(id, client): &(&SmolStr, &Client)| match client.kind {
            Kind::Copy => !logged.contains_key(*id) && !self.is_withheld(table, client),
            Kind::Own | Kind::Http(_) => !has_only_copies,
            Kind::Orphan => false,
        };
        let clients = table.clients.iter().filter(is_meant).map(|(_, client)| &client.data);
        serde_json::to_vec(&Snapshot { client_sync_data_list: clients.chain(&relayed).collect() })
    }

    /// Takes a client as a peer has sent it. Its text is kept for snapshots.
    fn copy(&self, table: &mut Table, json: Box<RawValue>) -> serde_json::Result<()> {
        let data: ClientData = serde_json::from_str(json.get())?;
        let (id, revision) = (data.client_id.clone(), data.revision());
        let kind = match table.clients.get(&id) {
            Some(Client { kind: Kind::Own, .. }) => return Ok(()),
            _ if http::address(&id).is_some() => {
                let given = data.services("");
                if self.has_departed(table, &given) {
                    self.correct_peers(table, &id);
                    return Ok(());
                }
                Kind::Http(self.list(table, &id, given))
            }
            _ => {
                self.clients().copy(&id, data.services(&id));
                Kind::Copy
            }
        };
        table.clients.insert(id, Client { data: json, revision, renewed: Instant::now(), kind });
        Ok(())
    }

    fn remove_copy(&self, table: &mut Table, id: &SmolStr) {
        table.ended.iter_mut().for_each(|ended| _ = ended.insert(id.clone()));
        match table.clients.get(id).map(|client| &client.kind) {
            None | Some(Kind::Own) => return,
            Some(Kind::Copy | Kind::Orphan) => self.clients().copy(id, Vec::new()),
            Some(Kind::Http(_)) => drop(self.list(table, id, Vec::new())),
        }
        table.clients.remove(id);
    }
}
