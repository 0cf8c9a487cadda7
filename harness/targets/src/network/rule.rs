//! Decides the fate of packets in one direction of a link from their size, the time and a seeded random source. This
//! module uses no socket and no clock.

use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

/// Size of the queue of a slow link, like the queue of a router port.
const QUEUE_BYTES_MAX: u64 = 512 * 1024;

/// Additional delay of a reordered packet. On a link without other delays, a whole burst overtakes the packet.
const REORDER_WAIT: Duration = Duration::from_millis(10);

/// The rule for packets in one direction. The default forwards every packet at once.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Rule {
    /// Drops every packet silently. Connections are not refused, so senders wait.
    pub cut: bool,
    /// Share of dropped packets, 0 to 1. Every packet is decided on independently.
    pub loss: f64,
    /// Transit time.
    pub delay: Duration,
    /// Spreads the transit time evenly over `delay ± jitter`, but never below zero. Packets stay in order.
    pub jitter: Duration,
    /// Share of packets, 0 to 1, with an additional delay of 10 ms, so that later packets overtake them.
    pub reorder: f64,
    /// Bandwidth of the link. Excess packets wait in a queue of 512 KiB; further ones are dropped.
    pub bytes_per_second: Option<u64>,
}

impl Rule {
    /// A rule that drops every packet.
    pub fn cut() -> Self {
        Self { cut: true, ..Self::default() }
    }

    /// Whether the rule has no effect.
    pub(crate) fn is_clear(&self) -> bool {
        *self == Self::default()
    }
}

/// Packet counters of one direction.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    /// Delivered packets, including delayed ones.
    pub forwarded: u64,
    /// Packets dropped because the link was cut.
    pub cut: u64,
    /// Packets dropped at random.
    pub lost: u64,
    /// Packets dropped because the queue of a slow link was full.
    pub overflowed: u64,
    /// Packets delayed by `delay`, `jitter` or a slow link.
    pub delayed: u64,
    /// Packets delivered out of order.
    pub reordered: u64,
    /// Packets that the receiver's device refused. This is a failure of the machine, not an effect of a rule.
    pub failed: u64,
}

impl Counts {
    /// Number of packets that a rule affected.
    pub fn disturbed(&self) -> u64 {
        self.cut + self.lost + self.overflowed + self.delayed + self.reordered
    }

    /// The sum of both counters.
    #[must_use]
    pub(crate) fn plus(self, other: Self) -> Self {
        Self {
            forwarded: self.forwarded + other.forwarded,
            cut: self.cut + other.cut,
            lost: self.lost + other.lost,
            overflowed: self.overflowed + other.overflowed,
            delayed: self.delayed + other.delayed,
            reordered: self.reordered + other.reordered,
            failed: self.failed + other.failed,
        }
    }

    /// The difference to `earlier`.
    #[must_use]
    pub(crate) fn since(self, earlier: Self) -> Self {
        Self {
            forwarded: self.forwarded.saturating_sub(earlier.forwarded),
            cut: self.cut.saturating_sub(earlier.cut),
            lost: self.lost.saturating_sub(earlier.lost),
            overflowed: self.overflowed.saturating_sub(earlier.overflowed),
            delayed: self.delayed.saturating_sub(earlier.delayed),
            reordered: self.reordered.saturating_sub(earlier.reordered),
            failed: self.failed.saturating_sub(earlier.failed),
        }
    }
}

/// The fate of a packet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fate {
    /// The packet arrives at once.
    Now,
    /// The packet arrives at this time.
    At(Duration),
    /// The packet never arrives.
    Gone,
}

/// One direction between two endpoints. Times are relative to the start of the switch.
#[derive(Debug)]
pub(super) struct Link {
    rule: Rule,
    random: StdRng,
    /// Time at which a slow link will have sent its whole queue.
    line_free: Duration,
    /// Arrival time of the last packet that was not reordered.
    last_due: Duration,
    pub(super) counts: Counts,
    /// Bytes of all delivered packets, with their headers.
    pub(super) bytes: u64,
}

impl Link {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            rule: Rule::default(),
            random: StdRng::seed_from_u64(seed),
            line_free: Duration::ZERO,
            last_due: Duration::ZERO,
            counts: Counts::default(),
            bytes: 0,
        }
    }

    pub(super) fn rule(&self) -> &Rule {
        &self.rule
    }

    /// Changes the rule. Packets in transit keep their order and arrive no later than the new rule allows
    /// ([`Self::due_at_latest`]).
    pub(super) fn set(&mut self, now: Duration, rule: Rule) {
        self.rule = rule;
        self.line_free = now;
        self.last_due = self.last_due.min(self.due_at_latest(now));
    }

    /// Latest arrival time of a packet that is in transit while the rule changes.
    pub(super) fn due_at_latest(&self, now: Duration) -> Duration {
        now + self.rule.delay + self.rule.jitter
    }

    /// Decides the fate of a packet that is sent now.
    pub(super) fn send(&mut self, now: Duration, bytes: usize) -> Fate {
        if self.rule.cut {
            self.counts.cut += 1;
            return Fate::Gone;
        }
        if self.by_chance(self.rule.loss) {
            self.counts.lost += 1;
            return Fate::Gone;
        }
        let Some(sent) = self.through_the_line(now, bytes) else {
            self.counts.overflowed += 1;
            return Fate::Gone;
        };
        let mut due = sent + self.time_on_the_way();
        if self.by_chance(self.rule.reorder) {
            self.counts.reordered += 1;
            due += REORDER_WAIT;
        } else {
            due = due.max(self.last_due);
            self.last_due = due;
        }
        if due > now {
            self.counts.delayed += 1;
            Fate::At(due)
        } else {
            self.pass(bytes)
        }
    }

    /// Lets a packet arrive at once, whatever the rule.
    pub(super) fn pass(&mut self, bytes: usize) -> Fate {
        self.counts.forwarded += 1;
        self.bytes += bytes as u64;
        Fate::Now
    }

    /// Whether a delayed packet arrives now. The packet is dropped if the link was cut meanwhile.
    pub(super) fn arrive(&mut self, bytes: usize) -> bool {
        if self.rule.cut {
            self.counts.cut += 1;
        } else {
            self.counts.forwarded += 1;
            self.bytes += bytes as u64;
        }
        !self.rule.cut
    }

    fn by_chance(&mut self, share: f64) -> bool {
        share > 0.0 && self.random.random::<f64>() < share
    }

    /// Time at which the last byte leaves the sender; `None` when the queue has no room for the packet.
    fn through_the_line(&mut self, now: Duration, bytes: usize) -> Option<Duration> {
        let Some(rate) = self.rule.bytes_per_second else { return Some(now) };
        let rate = rate.max(1) as f64;
        let queued = self.line_free.saturating_sub(now).as_secs_f64() * rate;
        if queued + bytes as f64 > QUEUE_BYTES_MAX as f64 {
            return None;
        }
        self.line_free = self.line_free.max(now) + Duration::from_secs_f64(bytes as f64 / rate);
        Some(self.line_free)
    }

    fn time_on_the_way(&mut self) -> Duration {
        let Rule { delay, jitter, .. } = self.rule;
        if jitter.is_zero() {
            return delay;
        }
        (delay + 2 * jitter.mul_f64(self.random.random::<f64>())).saturating_sub(jitter)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    fn link(rule: Rule) -> Link {
        let mut link = Link::new(7);
        link.set(Duration::ZERO, rule);
        link
    }

    /// Fates of `count` packets of 1000 bytes, sent every millisecond.
    fn fates(rule: Rule, count: u32) -> (Vec<Fate>, Counts) {
        let mut link = link(rule);
        let fates = (0..count).map(|i| link.send(i * MS, 1000)).collect();
        (fates, link.counts)
    }

    #[test]
    fn without_a_rule_everything_arrives_at_once() {
        let (fates, counts) = fates(Rule::default(), 100);
        assert!(fates.iter().all(|fate| *fate == Fate::Now));
        assert_eq!(counts, Counts { forwarded: 100, ..Counts::default() });
        assert_eq!(counts.disturbed(), 0);
    }

    #[test]
    fn a_cut_link_swallows_everything_also_what_was_on_its_way() {
        let (all, counts) = fates(Rule::cut(), 100);
        assert!(all.iter().all(|fate| *fate == Fate::Gone));
        assert_eq!(counts.cut, 100);

        let mut slow = link(Rule { delay: 5 * MS, ..Rule::default() });
        assert_eq!(slow.send(MS, 100), Fate::At(6 * MS));
        slow.set(2 * MS, Rule::cut());
        assert!(!slow.arrive(1));
        assert_eq!((slow.counts.cut, slow.counts.forwarded), (1, 0));
    }

    #[test]
    fn loss_takes_its_share_and_the_same_packets_for_the_same_seed() {
        let rule = Rule { loss: 0.2, ..Rule::default() };
        let (first, counts) = fates(rule.clone(), 10_000);
        assert!((1_800..2_200).contains(&counts.lost), "{counts:?}");
        assert_eq!(counts.lost + counts.forwarded, 10_000);
        assert_eq!(first, fates(rule, 10_000).0);
    }

    #[test]
    fn delay_with_jitter_stays_in_its_range_and_keeps_the_order() {
        let (fates, counts) = fates(Rule { delay: 20 * MS, jitter: 8 * MS, ..Rule::default() }, 5_000);
        let mut last = Duration::ZERO;
        let mut ways = Vec::new();
        for (i, fate) in (0_u32..).zip(fates) {
            let Fate::At(due) = fate else { panic!("{fate:?}") };
            assert!(due >= last, "packet {i} overtakes");
            last = due;
            ways.push(due - i * MS);
        }
        assert!(ways.iter().all(|way| (12 * MS..=28 * MS).contains(way)));
        // Keeping the order must not narrow the range of transit times.
        assert!(ways.iter().any(|way| *way > 27 * MS) && ways.iter().any(|way| *way < 20 * MS));
        assert_eq!(counts.delayed, 5_000);
    }

    #[test]
    fn a_reordered_packet_is_overtaken() {
        let (fates, counts) = fates(Rule { reorder: 0.1, ..Rule::default() }, 1_000);
        let late = fates.iter().filter(|fate| matches!(fate, Fate::At(_))).count() as u64;
        assert_eq!((late, counts.reordered), (counts.reordered, late));
        assert!((60..140).contains(&late), "{late}");
        for (i, fate) in (0_u32..).zip(fates) {
            assert!(matches!(fate, Fate::Now) || fate == Fate::At(i * MS + REORDER_WAIT));
        }
    }

    #[test]
    fn a_slow_link_queues_then_overflows() {
        // A packet of 1000 bytes takes 10 ms, and a new packet follows every millisecond.
        let rate = 100_000;
        let (fates, counts) = fates(Rule { bytes_per_second: Some(rate), ..Rule::default() }, 2_000);
        assert_eq!(fates[0], Fate::At(10 * MS));
        assert_eq!(fates[1], Fate::At(20 * MS));
        assert!(counts.overflowed > 0 && counts.delayed > 0, "{counts:?}");
        let sent_bytes = counts.delayed * 1000;
        assert!(
            sent_bytes <= QUEUE_BYTES_MAX + 2 * rate,
            "more than the queue and two seconds of the line: {sent_bytes}"
        );
    }

    #[test]
    fn a_healed_link_lets_go_of_what_it_held_in_order() {
        let mut link = link(Rule { delay: Duration::from_secs(9), ..Rule::default() });
        assert!(matches!(link.send(MS, 10), Fate::At(_)));
        link.set(2 * MS, Rule::default());
        assert_eq!(link.due_at_latest(2 * MS), 2 * MS);
        assert_eq!(link.send(3 * MS, 10), Fate::Now);
    }
}
