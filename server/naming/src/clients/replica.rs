//! This node's copy of the log of another holder, and how long ago that holder was alive.
//!
//! A holder counts a pulse at every tick. Members relay the pulse with its age, so a holder that any member reaches is
//! alive for all of them. Ages count this node's ticks, so a node that was suspended takes nobody for dead.

use std::collections::BTreeSet;
use std::sync::Arc;

use tandem_common::flaw::{Flaw, is_broken};

use super::Header;
use super::lists::Lists;
use super::log::Log;
use super::publication::Publication;

/// A holder can still be reachable when its pulse is this old: the holder's tick, the pull and this node's tick each come
/// once a second, at moments of their own.
const LAG_TICKS: u32 = 3;
/// Ticks without a pulse until the instances of a holder are unhealthy, and until they are removed. That is never sooner than
/// for instances without heartbeats.
const SILENT_TICKS: u32 = 15 + LAG_TICKS;
const GONE_TICKS: u32 = 30 + LAG_TICKS;
/// A holder that is gone is remembered for this long, so that a late message does not bring its instances back.
const FORGOTTEN_TICKS: u32 = 600;
/// Nodes tick at different moments. Adopting smaller differences would make an age grow faster than time.
const AGE_TOLERANCE: u32 = 2;
/// Least number of ticks between two repairs.
const REPAIR_TICKS: u32 = 5;

#[derive(Debug, Default)]
pub(super) struct Replica {
    pub(super) log: Log,
    /// All changes up to this revision have been applied.
    pub(super) revision: u64,
    /// The latest revision of the holder that this copy knows of.
    head: u64,
    /// Whether the copy had the holder's digest at `revision`. Only such a copy is relayed.
    pub(super) is_whole: bool,
    /// During a repair: the revisions that have not been sent again yet.
    unconfirmed: BTreeSet<u64>,
    ticks_until_repair: u32,
    pub(super) pulse: u64,
    /// Age of the pulse, in ticks.
    pub(super) silence: u32,
}

impl Replica {
    pub(super) fn is_gone(&self) -> bool {
        self.silence >= GONE_TICKS && !is_broken(Flaw::KeepsDeadHolders)
    }

    pub(super) fn is_missing(&self) -> bool {
        self.silence > LAG_TICKS
    }

    fn is_silent(&self) -> bool {
        self.silence >= SILENT_TICKS
    }

    /// Counts a tick. Returns false when the holder may be forgotten.
    pub(super) fn tick(&mut self, lists: &mut Lists) -> bool {
        self.log.tick().iter().for_each(|tombstone| lists.remove(tombstone));
        self.ticks_until_repair = self.ticks_until_repair.saturating_sub(1);
        self.set_silence(self.silence.saturating_add(1), lists);
        self.silence < FORGOTTEN_TICKS
    }

    fn set_silence(&mut self, silence: u32, lists: &mut Lists) {
        let (was_silent, was_gone) = (self.is_silent(), self.is_gone());
        self.silence = silence;
        if self.is_gone() && !was_gone {
            let former = std::mem::replace(self, Replica { pulse: self.pulse, silence, ..Replica::default() });
            former.log.after(0).for_each(|publication| lists.remove(publication));
        } else if self.is_silent() != was_silent {
            let held = self.log.after(0).filter(|publication| !publication.held.is_empty());
            held.for_each(|publication| lists.add(publication, None, self.is_silent()));
        }
    }

    /// Applies a part of the log. Parts may be lost, repeated or late: one counts only if it continues this copy.
    pub(super) fn receive(&mut self, header: &Header, publications: Vec<Publication>, lists: &mut Lists) {
        let is_older = header.pulse == self.pulse && header.silence > self.silence.saturating_add(AGE_TOLERANCE);
        if header.pulse > self.pulse || is_older {
            self.pulse = header.pulse;
            self.set_silence(header.silence, lists);
        }
        if self.is_gone() || header.head < self.head || header.after > self.revision {
            return;
        }
        for publication in publications.into_iter().filter(|one| one.revision > self.revision) {
            self.unconfirmed.remove(&publication.revision);
            let known = self.log.get(&publication.connection, &publication.service);
            if known.is_none_or(|known| known.revision < publication.revision) {
                let publication = Arc::new(publication);
                lists.add(&publication, self.log.insert(&publication), self.is_silent());
            }
        }
        (self.revision, self.head) = (self.revision.max(header.through), header.head);
        self.is_whole = false;
        if self.revision == header.head {
            self.compare(header.digest, lists);
        }
    }

    /// Whether the sender of a part has further changes that this copy can take.
    pub(super) fn wants(&self, header: &Header) -> bool {
        !self.is_gone() && self.revision < header.head && self.head <= header.head
    }

    /// Another digest means that tombstones ended before they arrived here. The log is then fetched again, and its
    /// instances stay listed meanwhile.
    fn compare(&mut self, digest: u64, lists: &mut Lists) {
        let ended = std::mem::take(&mut self.unconfirmed).into_iter().filter_map(|revision| self.log.remove(revision));
        ended.for_each(|publication| lists.remove(&publication));
        self.is_whole = self.log.digest() == digest;
        if !self.is_whole && self.ticks_until_repair == 0 {
            let held = self.log.after(0).filter(|publication| !publication.held.is_empty());
            self.unconfirmed = held.map(|publication| publication.revision).collect();
            (self.revision, self.ticks_until_repair) = (0, REPAIR_TICKS);
        }
    }
}
