//! The logic of the switch, without its devices: decides when each packet arrives and where. Every direction between
//! two endpoints has its own [`Link`]. Delayed packets are in a common queue, sorted by arrival time.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::net::Ipv4Addr;
use std::time::Duration;

use super::rule::{Counts, Fate, Link, Rule};

/// Position of an endpoint at the switch.
pub(super) type Port = usize;

/// Maximum number of delayed packets on all links together. A slow link has its own, smaller limit.
const WAITING_MAX: usize = 65_536;

/// The port of the clients.
const CLIENTS: Port = 0;

/// A further address of the clients, which can lose its network by itself.
#[derive(Debug)]
pub(super) struct SecondHost {
    pub(super) address: Ipv4Addr,
    /// While it is cut off, the number of packets that it has lost.
    pub(super) lost: Option<u64>,
}

/// All links between the endpoints, and the packets in transit.
#[derive(Debug)]
pub(super) struct Lines {
    addresses: Vec<Ipv4Addr>,
    /// The addresses that endpoints have had. Only the clients reach them there, as by a name.
    former: BTreeMap<Ipv4Addr, Port>,
    pub(super) second_host: Option<SecondHost>,
    /// Links by sender and receiver.
    links: BTreeMap<(Port, Port), Link>,
    /// The links whose rule applies only to the packets for one TCP port.
    narrowed: BTreeMap<(Port, Port), u16>,
    waiting: BinaryHeap<Reverse<Waiting>>,
    sequence: u64,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Waiting {
    due: Duration,
    /// Keeps the order of packets with the same arrival time.
    sequence: u64,
    from: Port,
    to: Port,
    packet: Vec<u8>,
}

impl Lines {
    /// Creates links in both directions between all `addresses`. The random decisions of each link follow from `seed`.
    pub(super) fn new(addresses: Vec<Ipv4Addr>, seed: u64) -> Self {
        let ports = addresses.len();
        let pairs = (0..ports).flat_map(|from| (0..ports).map(move |to| (from, to))).filter(|(from, to)| from != to);
        // Every link has its own random source, so that the traffic of a link does not influence others.
        let links = pairs.map(|(from, to)| ((from, to), Link::new(seed ^ ((from as u64) << 32 | to as u64)))).collect();
        Self {
            addresses,
            former: BTreeMap::new(),
            second_host: None,
            links,
            narrowed: BTreeMap::new(),
            waiting: BinaryHeap::new(),
            sequence: 0,
        }
    }

    /// The number of addresses that the ports have, and have had.
    pub(super) fn addresses_given(&self) -> usize {
        self.addresses.len() + self.former.len()
    }

    /// Gives a port another address, and returns the one that it had.
    pub(super) fn change_address(&mut self, port: Port, new: Ipv4Addr) -> Option<Ipv4Addr> {
        let old = std::mem::replace(self.addresses.get_mut(port)?, new);
        self.former.insert(old, port);
        Some(old)
    }

    /// Changes the rule of one direction. Delayed packets arrive no later than the new rule allows.
    pub(super) fn set(&mut self, now: Duration, from: Port, to: Port, rule: Rule) {
        let Some(link) = self.links.get_mut(&(from, to)) else { return };
        if rule.is_clear() {
            self.narrowed.remove(&(from, to));
        }
        link.set(now, rule);
        let latest = link.due_at_latest(now);
        let waiting = std::mem::take(&mut self.waiting);
        self.waiting = waiting
            .into_iter()
            .map(|Reverse(mut it)| {
                if (it.from, it.to) == (from, to) {
                    it.due = it.due.min(latest);
                }
                Reverse(it)
            })
            .collect();
    }

    /// Lets the rules of one direction apply only to the packets for a TCP port, until they are cleared.
    pub(super) fn narrow(&mut self, from: Port, to: Port, tcp_port: u16) {
        self.narrowed.insert((from, to), tcp_port);
    }

    /// All directions with their rules and packet counters.
    pub(super) fn links(&self) -> impl Iterator<Item = (Port, Port, &Rule, Counts)> {
        self.links.iter().map(|(&(from, to), link)| (from, to, link.rule(), link.counts))
    }

    /// Bytes that arrived on the links between ports from `first` on.
    pub(super) fn bytes_between(&self, first: Port) -> u64 {
        let links = self.links.iter().filter(|((from, to), _)| *from >= first && *to >= first);
        links.map(|(_, link)| link.bytes).sum()
    }

    /// Handles a new packet. Returns its receiver if the packet arrives at once. Delayed packets are queued.
    pub(super) fn send(&mut self, now: Duration, from: Port, packet: &[u8]) -> Option<Port> {
        let ends @ [_, destination] = source_and_destination(packet)?;
        if let Some(SecondHost { address, lost: Some(lost) }) = &mut self.second_host
            && ends.contains(address)
        {
            *lost += 1;
            return None;
        }
        let to = self.receiver(from, destination)?;
        let link = self.links.get_mut(&(from, to))?;
        let is_spared = self.narrowed.get(&(from, to)).is_some_and(|port| tcp_port(packet) != Some(*port));
        match if is_spared { link.pass(packet.len()) } else { link.send(now, packet.len()) } {
            Fate::Now => Some(to),
            Fate::Gone => None,
            Fate::At(due) => {
                if self.waiting.len() < WAITING_MAX {
                    let sequence = self.sequence;
                    self.sequence += 1;
                    self.waiting.push(Reverse(Waiting { due, sequence, from, to, packet: packet.to_owned() }));
                } else {
                    link.counts.overflowed += 1;
                }
                None
            }
        }
    }

    /// The next packet with a due arrival time, with its sender and receiver.
    pub(super) fn next_arrival(&mut self, now: Duration) -> Option<(Port, Port, Vec<u8>)> {
        while self.waiting.peek().is_some_and(|Reverse(first)| first.due <= now) {
            let Reverse(Waiting { from, to, packet, .. }) = self.waiting.pop()?;
            if self.links.get_mut(&(from, to)).is_some_and(|it| it.arrive(packet.len())) {
                return Some((from, to, packet));
            }
        }
        None
    }

    /// Arrival time of the next delayed packet.
    pub(super) fn next_due(&self) -> Option<Duration> {
        self.waiting.peek().map(|Reverse(first)| first.due)
    }

    /// Corrects the counters when the receiver's device refused a packet that was counted as forwarded.
    pub(super) fn failed(&mut self, from: Port, to: Port) {
        if let Some(link) = self.links.get_mut(&(from, to)) {
            link.counts.forwarded = link.counts.forwarded.saturating_sub(1);
            link.counts.failed += 1;
        }
    }

    fn receiver(&self, from: Port, address: Ipv4Addr) -> Option<Port> {
        if self.second_host.as_ref().is_some_and(|host| host.address == address) {
            return Some(CLIENTS);
        }
        let former = self.former.get(&address).filter(|_| from == CLIENTS).copied();
        former.or_else(|| self.addresses.iter().position(|it| *it == address))
    }
}

/// The addresses in an IPv4 header; `None` for other protocols, which members do not use.
fn source_and_destination(packet: &[u8]) -> Option<[Ipv4Addr; 2]> {
    let address = |at: usize| Some(Ipv4Addr::from(<[u8; 4]>::try_from(packet.get(at..at + 4)?).ok()?));
    (packet.first()? >> 4 == 4).then_some([address(12)?, address(16)?])
}

/// Destination port of a TCP segment in an IPv4 packet.
fn tcp_port(packet: &[u8]) -> Option<u16> {
    const TCP: u8 = 6;
    let header_bytes = usize::from(packet.first()? & 0xf) * 4;
    let port = packet.get(header_bytes + 2..header_bytes + 4)?.try_into().ok()?;
    (*packet.get(9)? == TCP).then(|| u16::from_be_bytes(port))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_narrowed_cut_drops_only_the_packets_for_its_port() {
        let mut lines = Lines::new(vec![[10, 0, 0, 1].into(), [10, 0, 0, 2].into()], 1);
        let arrives = |lines: &mut Lines, port: u16| {
            let header = [0x45, 0, 0, 24, 0, 0, 0, 0, 64, 6, 0, 0, 10, 0, 0, 1, 10, 0, 0, 2, 0x80, 0];
            lines.send(Duration::ZERO, 0, &[&header[..], &port.to_be_bytes()].concat()).is_some()
        };
        lines.narrow(0, 1, 8848);
        lines.set(Duration::ZERO, 0, 1, Rule::cut());
        assert!(!arrives(&mut lines, 8848) && arrives(&mut lines, 7848));
        lines.set(Duration::ZERO, 0, 1, Rule::default());
        lines.set(Duration::ZERO, 0, 1, Rule::cut());
        assert!(!arrives(&mut lines, 7848));
    }

    const MS: Duration = Duration::from_millis(1);

    fn lines() -> Lines {
        Lines::new((1..=3).map(|last| Ipv4Addr::new(10, 77, 0, last)).collect(), 1)
    }

    fn packet(to: u8, mark: u8) -> Vec<u8> {
        let mut packet = vec![0; 21];
        packet[0] = 0x45;
        packet[16..20].copy_from_slice(&[10, 77, 0, to]);
        packet[20] = mark;
        packet
    }

    fn counts(lines: &Lines, from: Port, to: Port) -> Counts {
        lines.links().find(|(f, t, ..)| (*f, *t) == (from, to)).unwrap().3
    }

    #[test]
    fn packets_go_where_they_are_addressed_and_nowhere_else() {
        let mut lines = lines();
        assert_eq!(lines.send(MS, 0, &packet(2, 0)), Some(1));
        assert_eq!(lines.send(MS, 0, &packet(3, 0)), Some(2));
        for strange in [packet(9, 0), packet(1, 0), vec![0x60; 40], vec![0x45; 3], Vec::new()] {
            assert_eq!(lines.send(MS, 0, &strange), None, "{strange:?}");
        }
        assert_eq!(counts(&lines, 0, 1).forwarded, 1);
        assert_eq!(counts(&lines, 1, 0), Counts::default());
    }

    #[test]
    fn only_clients_reach_a_node_at_its_former_address() {
        let mut lines = lines();
        assert_eq!(lines.change_address(2, [10, 77, 0, 4].into()), Some([10, 77, 0, 3].into()));
        assert_eq!([0, 1].map(|from| lines.send(MS, from, &packet(3, 0))), [Some(2), None]);
        assert_eq!([0, 1].map(|from| lines.send(MS, from, &packet(4, 0))), [Some(2); 2]);
    }

    #[test]
    fn the_second_host_is_cut_in_both_directions_and_alone() {
        let (mut lines, address) = (lines(), Ipv4Addr::new(10, 77, 0, 9));
        let mut from_it = packet(2, 0);
        from_it[12..16].copy_from_slice(&address.octets());
        for (lost, arrivals) in [(None, [Some(1), Some(0), Some(0)]), (Some(0), [None, None, Some(0)])] {
            lines.second_host = Some(SecondHost { address, lost });
            let packets = [(0, from_it.clone()), (1, packet(9, 0)), (1, packet(1, 0))];
            assert_eq!(packets.map(|(from, packet)| lines.send(MS, from, &packet)), arrivals);
        }
        assert_eq!(lines.second_host.unwrap().lost, Some(2));
    }

    #[test]
    fn a_direction_can_be_cut_alone() {
        let mut lines = lines();
        lines.set(MS, 0, 1, Rule::cut());
        assert_eq!(lines.send(MS, 0, &packet(2, 0)), None);
        assert_eq!(lines.send(MS, 1, &packet(1, 0)), Some(0));
        assert_eq!((counts(&lines, 0, 1).cut, counts(&lines, 1, 0).cut), (1, 0));
    }

    #[test]
    fn what_waits_arrives_when_it_is_due_and_in_order() {
        let mut lines = lines();
        lines.set(Duration::ZERO, 0, 1, Rule { delay: 5 * MS, ..Rule::default() });
        for mark in 0..3 {
            assert_eq!(lines.send(u32::from(mark) * MS, 0, &packet(2, mark)), None);
        }
        assert_eq!(lines.next_due(), Some(5 * MS));
        assert_eq!(lines.next_arrival(4 * MS), None);
        let marks: Vec<u8> =
            std::iter::from_fn(|| lines.next_arrival(6 * MS)).map(|(_, _, packet)| packet[20]).collect();
        assert_eq!(marks, [0, 1]);
        assert_eq!(lines.next_due(), Some(7 * MS));
    }

    #[test]
    fn healing_lets_go_of_what_waits_before_what_comes_after() {
        let mut lines = lines();
        lines.set(Duration::ZERO, 0, 1, Rule { delay: Duration::from_secs(60), ..Rule::default() });
        for mark in 0..3 {
            lines.send(MS, 0, &packet(2, mark));
        }
        lines.set(2 * MS, 0, 1, Rule::default());
        let marks: Vec<u8> =
            std::iter::from_fn(|| lines.next_arrival(2 * MS)).map(|(_, _, packet)| packet[20]).collect();
        assert_eq!(marks, [0, 1, 2]);
        assert_eq!(lines.send(3 * MS, 0, &packet(2, 3)), Some(1));
    }

    #[test]
    fn links_have_chances_of_their_own() {
        let mut lines = lines();
        for to in [1, 2] {
            lines.set(Duration::ZERO, 0, to, Rule { loss: 0.5, ..Rule::default() });
        }
        let fates = |lines: &mut Lines, to: u8| -> Vec<bool> {
            (0..64).map(|_| lines.send(MS, 0, &packet(to, 0)).is_some()).collect()
        };
        assert_ne!(fates(&mut lines, 2), fates(&mut lines, 3));
    }
}
