//! Pushes changed lists to subscribers: by UDP to the clients that asked for them with a `udpPort`
//! (compat/spec/health-and-push.md §5), and over their connection to clients from 2.0 on (compat/spec/grpc.md §5).
//!
//! The first change of a service is pushed at once. Changes within the next 20 ms go into one packet, and a change
//! during a push causes another push. Official nodes collect changes for a second, and lose those that arrive while
//! they send.
//!
//! A packet without an acknowledgement is sent once more after 10 s. Clients that did not ask for the list within
//! `defaultPushCacheMillis` (a switch, 10 s) are forgotten. Connections repeat their messages and end their
//! subscriptions themselves.
//!
//! # Layout
//! - [`subscribers`]: the clients to push to; [`user_agent`]: which of them can be pushed
//! - [`connected`]: what a connection has to do
//! - `pace`: when a service may be pushed next
//! - `packet`, `sockets`: the datagrams, and the sockets that send them
//! - `count`: statistics

use std::collections::hash_map::Entry;
use std::collections::{HashMap, VecDeque};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

pub use count::PushCount;
use pace::{Pace, SPACING};
pub use packet::acknowledged;
use sockets::Sockets;
use tandem_common::clock::now_ms;
use tandem_common::compat::{Behaviour, Compat};
use tandem_common::limits::Limits;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep_until};

use self::connected::{Connection, ListMessage};
use self::subscribers::{Subscriber, Subscribers};
use self::user_agent::Agent;
use super::changes::Change;
use super::json::JsonBuffer;
use super::model::ServiceId;
use super::read::listing::{self, ListQuery};
use super::read::service_info::{self, InfoQuery};
use super::registry::Registry;
use super::switches::Switches;

pub mod connected;
mod count;
mod pace;
mod packet;
mod sockets;
pub mod subscribers;
pub mod user_agent;

/// A packet without an acknowledgement is sent once more after this time, and counts as failed after the same time
/// again.
const ACK_TIMEOUT: Duration = Duration::from_secs(10);
/// Time between two searches for subscribers that stopped asking. Pushes of their service drop them as well.
const ZOMBIE_SWEEP: Duration = Duration::from_secs(20);
/// Pause before the socket is opened again after it failed.
const REOPEN: Duration = Duration::from_secs(5);

/// Address and sequence number. An acknowledgement counts only from the address that was pushed to.
type AckKey = (SocketAddr, u64);

/// A list, as it is sent to all subscribers with the same filters.
#[derive(Debug)]
struct Packet {
    bytes: Box<[u8]>,
    sequence: u64,
    /// Share of the memory for unacknowledged packets. Without one the packet is sent once.
    room: Option<OwnedSemaphorePermit>,
}

/// A packet that was sent and not acknowledged yet.
#[derive(Debug)]
struct Unacknowledged {
    packet: Arc<Packet>,
    /// When it was sent last.
    sent: Instant,
    retried: bool,
}

/// Sends pushes.
#[derive(Debug)]
pub struct Push {
    registry: Arc<Registry>,
    subscribers: Arc<Subscribers>,
    count: Arc<PushCount>,
    switches: Arc<Switches>,
    unacknowledged: HashMap<AckKey, Unacknowledged>,
    /// When to check each packet again, oldest first.
    timeouts: VecDeque<(Instant, AckKey)>,
    sequence: u64,
    /// Bytes left for packets that wait for acknowledgements.
    room: Arc<Semaphore>,
    unacknowledged_max: usize,
    /// Packets since the last acknowledgement or the last sweep, to hosts that did not ask for them themselves.
    unanswered: HashMap<IpAddr, usize>,
    unanswered_max: usize,
    lists_max: usize,
    /// Whether packets have the list of Nacos 2.x.
    has_later_lists: bool,
}

impl Push {
    /// Creates the push. It sends nothing before [`Push::run`].
    pub fn new(
        registry: Arc<Registry>,
        subscribers: Arc<Subscribers>,
        count: Arc<PushCount>,
        switches: Arc<Switches>,
        limits: &Limits,
    ) -> Self {
        Push {
            registry,
            subscribers,
            count,
            switches,
            unacknowledged: HashMap::new(),
            timeouts: VecDeque::new(),
            sequence: sequence_start(),
            room: Arc::new(Semaphore::new(limits.push_bytes)),
            unacknowledged_max: limits.unacknowledged_pushes,
            unanswered: HashMap::new(),
            unanswered_max: limits.unanswered_pushes,
            lists_max: limits.lists_per_push,
            has_later_lists: false,
        }
    }

    /// The same, with the lists of another version of Nacos.
    pub fn responding_as(self, compat: &Compat) -> Self {
        Push { has_later_lists: compat.has(Behaviour::LaterV1), ..self }
    }

    /// Pushes until dropped. The system chooses the port, at which acknowledgements arrive as well.
    pub async fn run(mut self) {
        loop {
            match Sockets::open().await {
                Ok(sockets) => {
                    self.subscribers.reach_ipv6(sockets.ipv6.is_some());
                    self.serve(&sockets).await;
                }
                Err(error) => tracing::warn!(%error, "no UDP socket: subscribers get no pushes"),
            }
            tokio::time::sleep(REOPEN).await;
        }
    }

    async fn serve(&mut self, sockets: &Sockets) {
        let subscribers = Arc::clone(&self.subscribers);
        let mut changes =
            self.registry.subscribe_to(move |id, change| concerns_consumers(change) && subscribers.any(id));
        let mut pace = Pace::default();
        let mut sweep = Instant::now() + ZOMBIE_SWEEP;
        let mut datagram = [0u8; 2048];
        loop {
            tokio::select! {
                changed = changes.next() => {
                    let now = Instant::now();
                    for (service, _) in changed {
                        if pace.admit(&service, now) {
                            self.push_service(sockets, &service).await;
                        }
                    }
                }
                () = until(pace.next_due()) => {
                    for service in pace.due(Instant::now()) {
                        self.push_service(sockets, &service).await;
                    }
                }
                received = sockets.receive(&mut datagram) => {
                    // An error reports that an earlier packet did not arrive (port unreachable). That packet is sent
                    // again in any case.
                    if let Ok((length, from)) = received
                        && let Some(sequence) = datagram.get(..length).and_then(packet::acknowledged)
                        && let Some(known) = self.unacknowledged.remove(&(from, sequence))
                    {
                        self.count.acknowledged(known.sent.elapsed());
                        self.unanswered.remove(&from.ip());
                    }
                }
                () = until(self.timeouts.front().map(|(due, _)| *due)) => self.retry_or_give_up(sockets).await,
                () = sleep_until(sweep) => {
                    sweep = Instant::now() + ZOMBIE_SWEEP;
                    self.subscribers.forget_silent(now_ms(), self.switches.get().default_push_cache_millis);
                    pace.forget_before(Instant::now() - SPACING);
                    self.unanswered.clear();
                }
            }
        }
    }

    async fn push_service(&mut self, sockets: &Sockets, service: &ServiceId) {
        let cache_millis = self.switches.get().default_push_cache_millis;
        let subscribers = self.subscribers.of(service, now_ms(), cache_millis);
        let mut packets: HashMap<(&str, bool), Option<Arc<Packet>>> = HashMap::new();
        let mut messages: HashMap<&str, ListMessage> = HashMap::new();
        // Most subscribers in a row have the same agent.
        let (mut agent, mut shows_groups) = ("", false);
        for subscriber in &subscribers {
            if let Some(connection) = &subscriber.connection {
                let is_made = messages.contains_key(subscriber.clusters.as_str());
                if !is_made {
                    tokio::task::yield_now().await;
                }
                if is_made || messages.len() < self.lists_max {
                    let message = messages
                        .entry(&subscriber.clusters)
                        .or_insert_with(|| self.message(service, &subscriber.clusters, &**connection, cache_millis));
                    if !message.has_room {
                        connection.find_room(message);
                    }
                    self.count.sent();
                    connection.send(service, message);
                } else {
                    connection.postpone(service);
                }
                continue;
            }
            if subscriber.agent != agent {
                agent = &subscriber.agent;
                shows_groups = Agent::parse(agent).shows_groups().unwrap_or(false);
            }
            let packed = packets.len();
            let packet = match packets.entry((&subscriber.clusters, shows_groups)) {
                Entry::Occupied(known) => known.get().clone(),
                // Clients that invent clusters must not delay pushes to others. They can still ask for the list.
                Entry::Vacant(_) if packed >= self.lists_max => None,
                Entry::Vacant(new) => {
                    // Compressing a large list takes long, so other tasks may run in between.
                    tokio::task::yield_now().await;
                    let data = self.render(service, new.key().0, shows_groups, cache_millis);
                    new.insert(self.pack(&data)).clone()
                }
            };
            let packet = packet.filter(|_| self.may_reach(subscriber));
            self.push_one(sockets, subscriber.address, packet).await;
        }
    }

    /// The message for subscribers with a connection and these clusters.
    fn message(&mut self, id: &ServiceId, clusters: &str, to: &dyn Connection, cache_millis: i64) -> ListMessage {
        let mut list = JsonBuffer::new();
        service_info::write(&mut list, &self.registry, id, &InfoQuery { clusters, healthy_only: false, cache_millis });
        self.sequence += 1;
        let bytes = to.message(&list.into_bytes(), self.sequence);
        let room = u32::try_from(bytes.len()).ok();
        let room = room.and_then(|room| Arc::clone(&self.room).try_acquire_many_owned(room).ok());
        ListMessage::new(bytes, self.sequence, room)
    }

    /// Whether a host may be sent further packets. Without this check, anybody could flood other hosts.
    fn may_reach(&mut self, subscriber: &Subscriber) -> bool {
        let host = subscriber.address.ip();
        if host == subscriber.asked_from {
            return true;
        }
        let unanswered = self.unanswered.entry(host).or_default();
        *unanswered += 1;
        *unanswered <= self.unanswered_max
    }

    /// The list, as the subscriber would get it in an answer.
    fn render(&self, id: &ServiceId, clusters: &str, grouped_names: bool, cache_millis: i64) -> Vec<u8> {
        if self.has_later_lists {
            return service_info::for_v1(
                &self.registry,
                id,
                &InfoQuery { clusters, healthy_only: false, cache_millis },
            );
        }
        let Some(service) = self.registry.get(id) else {
            return listing::unknown(&id.name, clusters, cache_millis);
        };
        let query = ListQuery {
            clusters,
            healthy_only: false,
            check_only: false,
            env: "",
            cache_millis,
            grouped_names,
            now: now_ms(),
        };
        // If the service may not be listed, the official push contains only the cache time.
        listing::render(&service, &query).unwrap_or_else(|_| format!("{{\"cacheMillis\":{cache_millis}}}").into_bytes())
    }

    /// Builds the packet. Returns `None` if it is too large.
    fn pack(&mut self, data: &[u8]) -> Option<Arc<Packet>> {
        self.sequence += 1;
        let bytes = packet::push(data, self.sequence)?.into_boxed_slice();
        let room = u32::try_from(bytes.len()).ok()?;
        let room = Arc::clone(&self.room).try_acquire_many_owned(room).ok();
        Some(Arc::new(Packet { bytes, sequence: self.sequence, room }))
    }

    async fn push_one(&mut self, sockets: &Sockets, to: SocketAddr, packet: Option<Arc<Packet>>) {
        self.count.sent();
        let Some(packet) = packet else {
            self.count.failed();
            return;
        };
        sockets.send(&packet.bytes, to).await;
        if packet.room.is_none() || self.timeouts.len() >= self.unacknowledged_max {
            return;
        }
        // An address may have subscribed with several user agents.
        if let Entry::Vacant(new) = self.unacknowledged.entry((to, packet.sequence)) {
            self.timeouts.push_back((Instant::now() + ACK_TIMEOUT, *new.key()));
            new.insert(Unacknowledged { packet, sent: Instant::now(), retried: false });
        }
    }

    async fn retry_or_give_up(&mut self, sockets: &Sockets) {
        let now = Instant::now();
        while let Some((due, key)) = self.timeouts.front().copied()
            && due <= now
        {
            self.timeouts.pop_front();
            match self.unacknowledged.get_mut(&key) {
                Some(waiting) if !waiting.retried => {
                    (waiting.retried, waiting.sent) = (true, now);
                    sockets.send(&waiting.packet.bytes, key.0).await;
                    self.timeouts.push_back((now + ACK_TIMEOUT, key));
                }
                Some(_) => {
                    self.unacknowledged.remove(&key);
                    self.count.failed();
                }
                None => {}
            }
        }
    }
}

/// Whether a pushed list can show the change.
fn concerns_consumers(change: Change) -> bool {
    change != Change { removed: true, ..Change::default() }
}

async fn until(instant: Option<Instant>) {
    match instant {
        Some(instant) => sleep_until(instant).await,
        None => std::future::pending().await,
    }
}

/// The first sequence number. Numbers grow over restarts, and stay above 2³¹ and below 2⁵³, because clients store them
/// as doubles.
fn sequence_start() -> u64 {
    u64::try_from(now_ms()).map_or(1 << 40, |millis| millis * 1000)
}

#[cfg(test)]
mod tests;
