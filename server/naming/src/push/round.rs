//! A round brings the list of one service to all its subscribers. It goes in slices, so that other work comes in between.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use tandem_common::clock::now_ms;
use tokio::time::Instant;

use super::connected::{Connection, ListMessage};
use super::fingerprint::{Fingerprint, LastList};
use super::sockets::Sockets;
use super::subscribers::Subscriber;
use super::user_agent::Agent;
use super::{AckKey, Packet, Push};
use crate::model::ServiceId;

/// Subscribers in a slice.
const SLICE: usize = 32;
/// Bytes that cost as much as a push and its acknowledgement without any.
const BYTES_PER_PUSH: usize = 2048;

type PackedList = (Arc<Packet>, Fingerprint);

/// A round that has begun.
#[derive(Debug)]
pub(super) struct Round {
    pub(super) service: ServiceId,
    pub(super) began: Instant,
    /// What it has cost so far.
    pub(super) bytes: usize,
    /// When a UDP subscriber that was left out gets the list without its acknowledgement.
    pub(super) again: Option<Instant>,
    /// What the UDP subscribers of the service were sent last.
    pub(super) sent: SentPackets,
    waiting: std::vec::IntoIter<Arc<Subscriber>>,
    cache_millis: i64,
    /// By clusters.
    messages: BTreeMap<String, (ListMessage, Fingerprint)>,
    /// By clusters, for subscribers without and with groups in names. `None` for a list that is too large.
    packets: [BTreeMap<String, Option<PackedList>>; 2],
    /// The last agent, and whether it gets groups in names. Most subscribers in a row have the same.
    agent: (String, bool),
}

/// The last packet to each UDP subscriber, by its place in memory. Each of its requests makes it a new subscriber.
/// No client chooses these keys, so a fast hash is safe.
#[derive(Debug, Default)]
pub(super) struct SentPackets(hashbrown::HashMap<usize, SentPacket>);

#[derive(Debug)]
struct SentPacket {
    /// Keeps the place in memory from being used again.
    to: Weak<Subscriber>,
    list: LastList,
    key: AckKey,
}

impl SentPackets {
    /// Forgets the subscribers that are gone. Returns whether any is left.
    pub(super) fn retain_live(&mut self) -> bool {
        self.0.retain(|_, sent| sent.to.strong_count() > 0);
        !self.0.is_empty()
    }
}

impl Round {
    pub(super) fn is_over(&self) -> bool {
        self.waiting.len() == 0
    }
}

impl Push {
    pub(super) fn begin_round(&mut self, service: ServiceId) -> Round {
        let cache_millis = self.switches.get().default_push_cache_millis;
        Round {
            began: Instant::now(),
            bytes: 0,
            again: None,
            sent: self.sent.remove(&service).unwrap_or_default(),
            waiting: self.subscribers.of(&service, now_ms(), cache_millis).into_iter(),
            cache_millis,
            messages: BTreeMap::new(),
            packets: Default::default(),
            agent: (String::new(), false),
            service,
        }
    }

    /// Pushes to the next subscribers of a round. Making a list takes long, so a slice makes at most two.
    pub(super) async fn push_slice(&mut self, sockets: &Sockets, round: &mut Round) {
        let sequence = self.sequence;
        for _ in 0..SLICE {
            let Some(subscriber) = round.waiting.next() else { return };
            match &subscriber.connection {
                Some(connection) => self.push_message(round, &subscriber.clusters, &**connection),
                None => self.push_packet(sockets, round, &subscriber).await,
            }
            if self.sequence > sequence + 1 {
                return;
            }
        }
    }

    fn push_message(&mut self, round: &mut Round, clusters: &str, to: &dyn Connection) {
        if !round.messages.contains_key(clusters) && round.messages.len() < self.lists_max {
            round.messages.insert(clusters.to_owned(), self.message(&round.service, clusters, to, round.cache_millis));
        }
        let Some((message, list)) = round.messages.get_mut(clusters) else { return to.postpone(&round.service) };
        if !message.has_room {
            to.find_room(message);
        }
        if to.offer(&round.service, message, *list) {
            self.count.sent();
            round.bytes += message.bytes.len() + BYTES_PER_PUSH;
        }
    }

    async fn push_packet(&mut self, sockets: &Sockets, round: &mut Round, to: &Arc<Subscriber>) {
        let place = Arc::as_ptr(to).addr();
        let packet = self.packet_for(round, to);
        if let Some((sent, (_, list))) = round.sent.0.get(&place).zip(packet.as_ref()) {
            if sent.list.is(*list) {
                return;
            }
            if let Some(waiting) = self.unacknowledged.get_mut(&sent.key)
                && waiting.sent.elapsed() < self.longest_pause.get()
            {
                let free = waiting.sent + self.longest_pause.get();
                round.again = Some(round.again.map_or(free, |again| again.min(free)));
                waiting.holds_back = Some(round.service.clone());
                return;
            }
        }
        let packet = packet.filter(|_| self.may_reach(to));
        if let Some((packet, fingerprint)) = &packet {
            let mut list = LastList::default();
            list.replace(*fingerprint);
            round.sent.0.insert(place, SentPacket { to: Arc::downgrade(to), list, key: (to.address, packet.sequence) });
            round.bytes += packet.bytes.len() + BYTES_PER_PUSH;
        }
        self.push_one(sockets, to.address, packet.map(|(packet, _)| packet)).await;
    }

    fn packet_for(&mut self, round: &mut Round, to: &Subscriber) -> Option<PackedList> {
        if to.agent != round.agent.0 {
            round.agent = (to.agent.clone(), Agent::parse(&to.agent).shows_groups().unwrap_or(false));
        }
        let (shows_groups, made) = (round.agent.1, round.packets.iter().map(BTreeMap::len).sum::<usize>());
        let packets = &mut round.packets[usize::from(shows_groups)];
        // Clients that invent clusters must not delay pushes to others. They can still ask for the list.
        if !packets.contains_key(&to.clusters) && made < self.lists_max {
            let data = self.render(&round.service, &to.clusters, shows_groups, round.cache_millis);
            let list = Fingerprint::of(&data);
            packets.insert(to.clusters.clone(), self.pack(&data).map(|packet| (packet, list)));
        }
        packets.get(&to.clusters).cloned().flatten()
    }
}
