//! The invariants of a simulated cluster.
//!
//! During faults:
//! - No service is emptied. A node that has shown instances of a service since its start keeps showing some while the
//!   clients of that service send beats and get answers. Exceptions: the node, alone or together with the former owners,
//!   owned the service for 30 s without receiving a beat; it took over a list of unhealthy instances, and received no beat
//!   for 15 s more; or it follows such a node.
//! - A node that starts and reaches the others does not begin empty.
//! - Nothing panics.
//!
//! The first of these does not hold while a member speaks only the protocol of Nacos 2.x.
//!
//! Some time after the last fault:
//! - All nodes have the same records and checksums.
//! - A client that sends beats is on every node, and healthy.
//! - A client that deregistered and got its answer is on no node, even before its record would expire. Exceptions:
//! - every node that knew of the removal and has the stream to pass it on was killed since;
//! - an earlier request of the client, which had already timed out, reached a node just then;
//! - the clocks differ by more than the time between its last beat and its removal, so the order cannot be known;
//! - the removal was handled by a node with a different view of the cluster, or by one with pending transfers, in a
//!   cluster where not all members have the stream. Plain Distro cannot express a removal, and a list from a wrong
//!   owner counts as an incomplete copy.
//! - A client that disappeared in any way is on no node after the official expiry time.
//! - No transfer is pending, and no queue has outgrown the number of services.
//! - An owner that dies leaves its last changes to the next one, if they reached any other member.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use parking_lot::Mutex;
use tandem_common::peers::client::{BEATS, WRITES};
use tandem_common::peers::transport::Call;
use tandem_common::simulation::elapsed_ms;
use tandem_naming::expiry::beat_grace::SETTLING_MS;
use tandem_naming::model::{Instance, InstanceKey, ServiceId, checksum};
use tandem_node::Node;

use super::connection_checks::ConnectionChecks;
use super::network::Host;
use super::plan::Plan;

/// The owner removes an instance after this time without a beat, ms.
const DELETE_MS: u64 = 30_000;
/// The owner marks an instance as unhealthy after this time without a beat, ms.
const UNHEALTHY_MS: u64 = 15_000;
/// Beats come every 5 s. A client without an answer for this long may be missing, ms.
const BEAT_GAP_MS: u64 = 12_000;
/// Events within this time before a check are enough to judge it, ms.
const MEMORY_MS: u64 = 50_000;
/// The address of all clients.
pub(super) const CLIENT_IP: &str = "10.0.0.1";
/// The port of the first client.
pub(super) const FIRST_CLIENT: i32 = 1_000;

/// The violated invariant, as a sentence.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Violation(pub(super) String);

/// The expected state of a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    /// The client may or may not be registered.
    Unsure,
    Beating,
    /// The client got an answer to its deregistration. With `surely`, no earlier request of it was in progress.
    Left {
        surely: bool,
    },
    Dead,
}

#[derive(Debug)]
struct Client {
    state: State,
    answered_ms: u64,
    /// When the client last had no answer for too long.
    missed_ms: u64,
    /// When a node last handled a registration or a beat of the client, and when a deregistration.
    created_ms: u64,
    removed_ms: u64,
    /// The removal cannot be replicated to all members.
    untold: bool,
}

/// A time in which a node owned the first service.
#[derive(Debug)]
struct Ownership {
    node: usize,
    began: u64,
    ended: u64,
    /// The last beat that the node had received by the end.
    last_beat: Option<u64>,
}

#[derive(Debug, Default)]
struct Book {
    clients: Vec<Client>,
    /// Registrations and beats in progress, by client.
    open: HashMap<usize, u32>,
    /// When an owner last received a beat of a client, by node.
    last_beats: HashMap<(usize, usize), u64>,
    /// Nodes that have shown the first service, and since when each node considers itself the owner.
    served: HashSet<usize>,
    responsible: HashMap<usize, u64>,
    were_responsible: Vec<Ownership>,
    /// The owners at which all instances were unhealthy when they took over.
    took_unhealthy: HashSet<usize>,
    /// When a node emptied the service because of missing beats.
    starved: HashMap<usize, u64>,
    violation: Option<Violation>,
    emptied: u64,
}

/// The observations so far.
pub(super) struct Checks {
    services: usize,
    skew_ms: u64,
    clocks_ahead_ms: Vec<i64>,
    /// Whether each node has the stream.
    stream: Vec<bool>,
    may_own_by_address: bool,
    book: Arc<Mutex<Book>>,
    pub(super) connections: ConnectionChecks,
}

/// The request of a client, until this is dropped.
pub(super) struct Open {
    book: Arc<Mutex<Book>>,
    clients: Vec<usize>,
}

impl Drop for Open {
    fn drop(&mut self) {
        let mut book = self.book.lock();
        for client in &self.clients {
            if let Some(count) = book.open.get_mut(client) {
                *count -= 1;
            }
        }
    }
}

impl Checks {
    pub(super) fn new(plan: &Plan) -> Self {
        let client = || Client {
            state: State::Unsure,
            answered_ms: 0,
            missed_ms: 0,
            created_ms: 0,
            removed_ms: 0,
            untold: false,
        };
        let book = Book { clients: (0..plan.clients).map(|_| client()).collect(), ..Book::default() };
        Checks {
            services: plan.services,
            skew_ms: plan.skew_ms(),
            clocks_ahead_ms: plan.clocks_ahead_ms.clone(),
            stream: plan.stream.clone(),
            may_own_by_address: plan.may_own_by_address(),
            book: Arc::new(Mutex::new(book)),
            connections: ConnectionChecks::new(plan),
        }
    }

    pub(super) fn violated(&self, what: String) {
        self.book.lock().violation.get_or_insert(Violation(format!("at {} ms: {what}", elapsed_ms())));
    }

    pub(super) fn verdict(&self) -> Result<(), Violation> {
        self.book.lock().violation.clone().map_or(Ok(()), Err)
    }

    /// How often the first service was emptied for a valid reason.
    pub(super) fn emptied(&self) -> u64 {
        self.book.lock().emptied
    }

    // === requests ===

    pub(super) fn begins(&self, call: &Call) -> Open {
        let creates = call.method != http::Method::DELETE && call.method != http::Method::GET;
        let clients = if creates { clients_of(call) } else { Vec::new() };
        let mut book = self.book.lock();
        for client in &clients {
            *book.open.entry(*client).or_default() += 1;
        }
        Open { book: Arc::clone(&self.book), clients }
    }

    /// Notes that a node answered a request.
    ///
    /// `others` are the other running nodes.
    pub(super) fn ended(
        &self,
        (from, call): (usize, &Call),
        open: &Open,
        (to, node): (usize, &Node),
        status: u16,
        others: &[Host],
    ) {
        let mut book = self.book.lock();
        if status != 200 {
            return;
        }
        if call.method == http::Method::DELETE {
            for client in clients_of(call) {
                let id = service_of(client, self.services);
                let is_pending = |other: &Host| other.node.distro.is_pending_transfer(node.members.self_address(), &id);
                let client = &mut book.clients[client];
                client.removed_ms = elapsed_ms();
                let sees_all = node.members.ring().addresses().len() == self.stream.len();
                let all_see_it =
                    others.iter().all(|other| other.node.members.ring().contains(node.members.self_address()));
                client.untold |=
                    self.stream.contains(&false) && (!sees_all || !all_see_it || others.iter().any(is_pending));
            }
        }
        for client in &open.clients {
            let answered_ms = std::mem::replace(&mut book.clients[*client].created_ms, elapsed_ms());
            // A beat that another member answered counts from then, by the clock of that member.
            let beat_ms = match call.url.ends_with(BEATS) {
                true => answered_ms.saturating_add_signed(self.clocks_ahead_ms[from] - self.clocks_ahead_ms[to]),
                false => elapsed_ms(),
            };
            let id = service_of(*client, self.services);
            // A beat of an unknown instance keeps nothing alive. The client is told to register again.
            let has =
                node.registry.get(&id).is_some_and(|service| service.read().ephemeral.contains_key(&key(*client)));
            // The owner has applied a deregistration that came in a batch.
            if !has && call.url.ends_with(WRITES) && node.registry.remembers_removal(&id, &key(*client)) {
                book.clients[*client].removed_ms = elapsed_ms();
            }
            if has && node.distro.responsible(&id.name) {
                book.last_beats.insert((to, *client), beat_ms);
            }
        }
    }

    // === clients ===

    pub(super) fn beats(&self, client: usize) {
        let mut book = self.book.lock();
        let client = &mut book.clients[client];
        let now = elapsed_ms();
        if client.state != State::Beating || now - client.answered_ms > BEAT_GAP_MS {
            client.missed_ms = now;
        }
        (client.state, client.answered_ms) = (State::Beating, now);
    }

    /// Expects nothing of the client from now on.
    pub(super) fn is_unsure(&self, client: usize) {
        let client = &mut self.book.lock().clients[client];
        (client.state, client.untold, client.removed_ms) = (State::Unsure, false, 0);
    }

    pub(super) fn left(&self, client: usize) {
        let mut book = self.book.lock();
        let none_on_its_way = book.open.get(&client).is_none_or(|count| *count == 0);
        let known = &book.clients[client];
        let surely = none_on_its_way && !known.untold && known.created_ms + self.skew_ms < known.removed_ms;
        book.clients[client].state = State::Left { surely };
    }

    pub(super) fn died(&self, client: usize) {
        self.book.lock().clients[client].state = State::Dead;
    }

    // === nodes ===

    /// Notes that a node was stopped, while `others` continue.
    pub(super) fn stopped(&self, node: usize, others: &[(usize, Host)]) {
        let mut book = self.book.lock();
        book.served.remove(&node);
        book.responsible.remove(&node);
        book.took_unhealthy.remove(&node);
        book.last_beats.retain(|(owner, _), _| *owner != node);
        // Knowledge that only the killed node had is lost.
        for (number, client) in book.clients.iter_mut().enumerate() {
            let (id, key) = (service_of(number, self.services), key(number));
            // The removal of an earlier registration says nothing about a copy of a later one.
            let copies =
                others.iter().filter_map(|(_, host)| host.node.registry.get(&id)?.read().ephemeral.get(&key).cloned());
            let latest = copies.max_by_key(|copy| copy.last_beat);
            let knows = |host: &Host| match &latest {
                Some(latest) => host.node.registry.is_outdated(&id, latest),
                None => host.node.registry.remembers_removal(&id, &key),
            };
            // Plain Distro cannot pass a removal on to a node that still has a copy.
            let can_tell = |other: usize| self.stream[other] || latest.is_none();
            let known = || others.iter().any(|(other, host)| knows(host) && can_tell(*other));
            match &mut client.state {
                State::Left { surely } => *surely &= known(),
                // The answer to the deregistration is on its way.
                State::Unsure if client.removed_ms > 0 => client.untold |= !known(),
                _ => {}
            }
        }
    }

    pub(super) fn responsibility(&self, at: usize, node: &Node) {
        let mut book = self.book.lock();
        if node.distro.responsible(&service(0).name) {
            if !book.responsible.contains_key(&at) && has_only_unhealthy(node) {
                book.took_unhealthy.insert(at);
            }
            book.responsible.entry(at).or_insert_with(elapsed_ms);
        } else if let Some(began) = book.responsible.remove(&at) {
            book.took_unhealthy.remove(&at);
            let last_beat = self.last_beat(&book, at);
            book.were_responsible.push(Ownership { node: at, began, ended: elapsed_ms(), last_beat });
        }
    }

    /// When a node last received a beat for the first service, as its owner.
    fn last_beat(&self, book: &Book, node: usize) -> Option<u64> {
        let clients = (0..book.clients.len()).step_by(self.services);
        clients.filter_map(|client| book.last_beats.get(&(node, client)).copied()).max()
    }

    /// Checks the first service, whose clients never leave.
    pub(super) fn look(&self, at: usize, node: &Node) {
        if !shown(node, &service(0)).is_empty() {
            self.book.lock().served.insert(at);
            return;
        }
        let owner = node.members.owner(&service(0).name);
        let mut book = self.book.lock();
        if !book.served.remove(&at) {
            return;
        }
        book.emptied += 1;
        let now = elapsed_ms();
        let ours = |client: &usize| client.is_multiple_of(self.services);
        let well = |client: &Client| {
            client.state == State::Beating
                && now - client.answered_ms <= BEAT_GAP_MS
                && (client.missed_ms + MEMORY_MS < now || client.missed_ms < 6_000)
        };
        let all_well = (0..book.clients.len()).filter(ours).all(|client| well(&book.clients[client]));
        if !all_well || self.may_own_by_address {
            return;
        }
        let is_overdue = |last_beat: Option<u64>| last_beat.is_none_or(|last| last + DELETE_MS <= now);
        let got_no_beat = |node: usize| is_overdue(self.last_beat(&book, node));
        // In a partition, a former owner may own the service again, and receive beats of which nobody learns.
        let was_starved = |former: &Ownership| got_no_beat(former.node) || is_overdue(former.last_beat);
        let is_starved = got_no_beat(at);
        let long_responsible = book.responsible.get(&at).is_some_and(|since| {
            // The ring does not change on all nodes at the same time, and each owner tells the next one by its own clock
            // since when it got no beat.
            let before = |since: &u64| {
                let former = book
                    .were_responsible
                    .iter()
                    .filter(|former| former.ended + SETTLING_MS as u64 >= *since && was_starved(former));
                former.map(|former| former.began).min().filter(|began| began < since)
            };
            let began = std::iter::successors(before(since), before).last();
            // In a partition, the mark is all that a node knows of the beats at the other side.
            let silent_before = if book.took_unhealthy.contains(&at) { UNHEALTHY_MS } else { 0 };
            since + DELETE_MS <= now + silent_before
                || began.is_some_and(|began| began + DELETE_MS <= now + self.skew_ms)
        });
        if long_responsible && is_starved {
            book.starved.insert(at, now);
            return;
        }
        let follows = owner.and_then(|owner| super::network::index(&owner));
        let starves = |(node, at): (&usize, &u64)| at + MEMORY_MS > now && (follows == Some(*node) || is_starved);
        if book.starved.iter().any(starves) {
            return;
        }
        drop(book);
        self.violated(format!("node {at} shows nothing of a service whose clients beat"));
    }

    // === the end ===

    /// Whether all nodes have the same data now.
    pub(super) fn agree(&self, hosts: &[(usize, Host)]) -> bool {
        (0..self.services).map(service).all(|id| {
            let mut lists = hosts.iter().map(|(_, host)| shown(&host.node, &id));
            let first = lists.next();
            lists.all(|list| Some(list) == first)
        })
    }

    /// `over`: enough time has passed since the last fault for every missing client to expire.
    pub(super) fn final_state(&self, hosts: &[(usize, Host)], over: bool) {
        for number in 0..self.services {
            let id = service(number);
            let lists: Vec<(usize, Vec<Instance>)> =
                hosts.iter().map(|(at, host)| (*at, shown(&host.node, &id))).collect();
            let Some((first, expected)) = lists.first() else { return };
            for (at, list) in &lists {
                if list != expected || checksum::of(list) != checksum::of(expected) {
                    let text = |list: &[Instance]| {
                        let one = |one: &Instance| format!("{}{}", one.port, if one.healthy { "" } else { "!" });
                        list.iter().map(one).collect::<Vec<_>>().join(",")
                    };
                    self.violated(format!(
                        "{id:?}: node {first} has [{}], node {at} has [{}]",
                        text(expected),
                        text(list)
                    ));
                }
                self.members_of(number, *at, list, over);
            }
        }
        for (at, host) in hosts {
            self.connections.final_state(*at, &host.node, over).unwrap_or_else(|what| self.violated(what));
            for what in host.node.distro.left_over() {
                self.violated(format!("node {at}: {what}"));
            }
        }
    }

    fn members_of(&self, number: usize, at: usize, list: &[Instance], over: bool) {
        let states: Vec<State> = self.book.lock().clients.iter().map(|client| client.state).collect();
        for (client, state) in states.into_iter().enumerate().filter(|(client, _)| client % self.services == number) {
            let found = list.iter().find(|one| one.port == port(client));
            let wrong = match (state, found) {
                (State::Beating, None) => "beats and is missing",
                (State::Beating, Some(one)) if !one.healthy => "beats and is shown as unhealthy",
                (State::Left { surely: true }, Some(_)) => "has left and is shown",
                (State::Left { .. } | State::Dead, Some(_)) if over => "is gone and is shown",
                _ => continue,
            };
            self.violated(format!("client {client} {wrong} at node {at}"));
        }
    }
}

/// A service by its number.
pub(super) fn service(number: usize) -> ServiceId {
    ServiceId::new("public", format!("DEFAULT_GROUP@@service{number}"))
}

/// The service of a client.
pub(super) fn service_of(client: usize, services: usize) -> ServiceId {
    service(client % services)
}

/// The port a client registers.
pub(super) fn port(client: usize) -> i32 {
    FIRST_CLIENT + client as i32
}

fn key(client: usize) -> InstanceKey {
    Instance { ip: CLIENT_IP.into(), port: port(client), ..Instance::default() }.key()
}

/// The instances of a service on a node, by port. Their beats are removed, because they differ.
pub(super) fn shown(node: &Node, id: &ServiceId) -> Vec<Instance> {
    let Some(service) = node.registry.get(id) else { return Vec::new() };
    let without_beat = |one: &Instance| Instance { last_beat: 0, ..one.clone() };
    let mut list: Vec<Instance> = service.read().ephemeral.values().map(without_beat).collect();
    list.sort_by_key(|one| one.port);
    list
}

/// The clients of a request. A batch has several.
fn clients_of(call: &Call) -> Vec<usize> {
    let with_ports_after = |prefix: &str| String::from_utf8_lossy(&call.body).replace(prefix, "&port=");
    let text = match &call.url {
        url if url.ends_with(WRITES) => with_ports_after("[\"port\",\"").replace("\"port\":", "&port="),
        url if url.ends_with(BEATS) => with_ports_after(&format!("\"{CLIENT_IP}\",")),
        url => url.clone(),
    };
    let number = |rest: &str| {
        let digits: String = rest.chars().take_while(char::is_ascii_digit).collect();
        // Other ports do not belong to clients.
        usize::try_from(digits.parse::<i32>().ok()? - FIRST_CLIENT).ok()
    };
    text.split("&port=").skip(1).filter_map(number).collect()
}

/// Whether a node has instances of the first service, and none of them is healthy.
fn has_only_unhealthy(node: &Node) -> bool {
    let instances = shown(node, &service(0));
    !instances.is_empty() && instances.iter().all(|instance| !instance.healthy)
}
