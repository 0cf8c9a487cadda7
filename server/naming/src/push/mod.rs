//! Pushes changed lists to subscribers: by UDP to the clients that asked for them with a `udpPort`
//! (compat/spec/health-and-push.md §5), and over their connection to clients from 2.0 on (compat/spec/grpc.md §5).
//!
//! The first change of a service is pushed at once. Changes during the pause that follows go into one list, and a change
//! during a round causes another round. Official nodes collect changes for a second, and lose those that arrive while
//! they send.
//!
//! A subscriber is not sent the list that it has. One that has not acknowledged a list gets the next one after the longest
//! pause.
//!
//! A packet without an acknowledgement is sent once more after 10 s. Clients that did not ask for the list within
//! `defaultPushCacheMillis` (a switch, 10 s) are forgotten. Connections repeat their messages and end their
//! subscriptions themselves.
//!
//! # Layout
//! - [`subscribers`]: the clients to push to; [`user_agent`]: which of them can be pushed
//! - [`connected`]: what a connection has to do
//! - `pace`: when a service may be pushed next; `round`: one list to all subscribers; [`fingerprint`]: whether it is news
//! - `packet`, `sockets`: the datagrams, and the sockets that send them
//! - `count`: statistics

use std::collections::hash_map::Entry;
use std::collections::{BTreeSet, HashMap, VecDeque};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

pub use count::PushCount;
use futures::FutureExt as _;
use pace::Pace;
pub use pace::Pause;
pub use packet::acknowledged;
use round::{Round, SentPackets};
use sockets::Sockets;
use tandem_common::clock::now_ms;
use tandem_common::compat::Behaviour;
use tandem_settings::Settings;
use tandem_settings::push::LongestPause;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep_until};

use self::connected::{Connection, ListMessage};
use self::fingerprint::Fingerprint;
use self::subscribers::{Subscriber, Subscribers};
use super::changes::Change;
use super::json::JsonBuffer;
use super::model::ServiceId;
use super::read::listing::{self, ListQuery};
use super::read::service_info::{self, InfoQuery};
use super::registry::Registry;
use super::switches::Switches;

pub mod connected;
mod count;
pub mod fingerprint;
mod pace;
mod packet;
mod round;
mod sockets;
pub mod subscribers;
pub mod user_agent;

/// A packet without an acknowledgement is sent once more after this time, and counts as failed after the same time
/// again.
const ACK_TIMEOUT: Duration = Duration::from_secs(10);
/// Time between two searches for subscribers that stopped asking. Pushes of their service drop them as well.
const ZOMBIE_SWEEP: Duration = Duration::from_secs(20);
/// Most datagrams that are read between two turns.
const ACKS_AT_ONCE: usize = 128;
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
    /// The service whose next list waits for this acknowledgement.
    holds_back: Option<ServiceId>,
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
    longest_pause: LongestPause,
    pace: Pace,
    /// The rounds that have begun, in the order of their next slices.
    rounds: VecDeque<Round>,
    /// What UDP subscribers were sent last, of the services that are in no round.
    sent: HashMap<ServiceId, SentPackets>,
    /// Services with UDP subscribers that were left out, by the time when they no longer are.
    again: BTreeSet<(Instant, ServiceId)>,
}

impl Push {
    /// Creates the push. It sends nothing before [`Push::run`].
    pub fn new(
        registry: Arc<Registry>,
        subscribers: Arc<Subscribers>,
        count: Arc<PushCount>,
        switches: Arc<Switches>,
        settings: &Settings,
    ) -> Self {
        let limits = &settings.limits;
        let longest_pause = settings.naming.longest_push_pause;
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
            has_later_lists: settings.compat.has(Behaviour::LaterV1),
            longest_pause,
            pace: Pace::new(longest_pause),
            rounds: VecDeque::new(),
            sent: HashMap::new(),
            again: BTreeSet::new(),
        }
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
        let mut sweep = Instant::now() + ZOMBIE_SWEEP;
        let mut datagram = [0u8; 2048];
        loop {
            self.take_turn(sockets).await;
            self.count.waits_since(self.pace.oldest_change());
            let has_work = !self.rounds.is_empty() || self.pace.next_due().is_some_and(|due| due <= Instant::now());
            tokio::select! {
                changed = changes.next() => {
                    let now = Instant::now();
                    for (service, _) in changed {
                        if !self.pace.ask(service, now) {
                            self.count.merged();
                        }
                    }
                }
                () = std::future::ready(()), if has_work => {}
                () = until(self.pace.next_due()) => {}
                () = until(self.again.first().map(|(due, _)| *due)) => {
                    if let Some((due, service)) = self.again.pop_first() {
                        self.pace.ask(service, due);
                    }
                }
                received = sockets.receive(&mut datagram) => {
                    self.received(received.ok(), &datagram);
                    // A slice causes many acknowledgements, and those that overflow the socket are lost.
                    for _ in 0..ACKS_AT_ONCE {
                        let Some(received) = sockets.receive(&mut datagram).now_or_never() else { break };
                        self.received(received.ok(), &datagram);
                    }
                }
                () = until(self.timeouts.front().map(|(due, _)| *due)) => self.retry_or_give_up(sockets).await,
                () = sleep_until(sweep) => {
                    sweep = Instant::now() + ZOMBIE_SWEEP;
                    self.subscribers.forget_silent(now_ms(), self.switches.get().default_push_cache_millis);
                    self.pace.forget_rested(Instant::now());
                    self.sent.retain(|_, sent| sent.retain_live());
                    self.unanswered.clear();
                }
            }
        }
    }

    /// Pushes the first slice of a new round, which is all for most services, and the next slice of an older one.
    async fn take_turn(&mut self, sockets: &Sockets) {
        let older = self.rounds.pop_front();
        let new = self.pace.begin(Instant::now()).map(|service| self.begin_round(service));
        for round in [new, older].into_iter().flatten() {
            self.advance(sockets, round).await;
            // The connections of these subscribers send before more of them are woken.
            tokio::task::yield_now().await;
        }
    }

    /// Pushes one slice of a round.
    async fn advance(&mut self, sockets: &Sockets, mut round: Round) {
        self.push_slice(sockets, &mut round).await;
        if !round.is_over() {
            return self.rounds.push_back(round);
        }
        self.again.extend(round.again.map(|again| (again, round.service.clone())));
        if round.sent.retain_live() {
            self.sent.insert(round.service.clone(), round.sent);
        }
        self.pace.end(round.service, round.began, round.bytes);
    }

    /// Handles a datagram of this length and sender. `None` stands for an error, which reports that an earlier packet did
    /// not arrive (port unreachable). That packet is sent again in any case.
    fn received(&mut self, received: Option<(usize, SocketAddr)>, datagram: &[u8]) {
        let key = received.and_then(|(length, from)| Some((from, packet::acknowledged(datagram.get(..length)?)?)));
        let Some((key, known)) = key.and_then(|key| self.unacknowledged.remove_entry(&key)) else { return };
        self.count.acknowledged(known.sent.elapsed());
        self.unanswered.remove(&key.0.ip());
        if let Some(service) = known.holds_back {
            self.pace.ask(service, Instant::now());
        }
    }

    /// The message for subscribers with a connection and these clusters.
    fn message(
        &mut self,
        id: &ServiceId,
        clusters: &str,
        to: &dyn Connection,
        cache_millis: i64,
    ) -> (ListMessage, Fingerprint) {
        let (mut list, query) = (JsonBuffer::new(), InfoQuery { clusters, healthy_only: false, cache_millis });
        service_info::write(&mut list, &self.registry, id, &query, self.registry.stamps().after_change());
        let list = list.into_bytes();
        self.sequence += 1;
        let bytes = to.message(&list, self.sequence);
        let room = u32::try_from(bytes.len()).ok();
        let room = room.and_then(|room| Arc::clone(&self.room).try_acquire_many_owned(room).ok());
        (ListMessage::new(bytes, self.sequence, room), Fingerprint::of(&list))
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
        let now = self.registry.stamps().after_change();
        if self.has_later_lists {
            let query = InfoQuery { clusters, healthy_only: false, cache_millis };
            return service_info::for_v1(&self.registry, id, &query, now);
        }
        let Some(service) = self.registry.get(id) else {
            return listing::unknown(&id.name, clusters, cache_millis);
        };
        let query =
            ListQuery { clusters, healthy_only: false, check_only: false, env: "", cache_millis, grouped_names, now };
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
        self.count.left(packet.bytes.len());
        sockets.send(&packet.bytes, to).await;
        if packet.room.is_none() || self.timeouts.len() >= self.unacknowledged_max {
            return;
        }
        // An address may have subscribed with several user agents.
        if let Entry::Vacant(new) = self.unacknowledged.entry((to, packet.sequence)) {
            self.timeouts.push_back((Instant::now() + ACK_TIMEOUT, *new.key()));
            new.insert(Unacknowledged { packet, sent: Instant::now(), retried: false, holds_back: None });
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
