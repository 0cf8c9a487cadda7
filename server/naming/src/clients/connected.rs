//! The instances of connected clients in one service: a projection of their publications.
//!
//! A client that reconnects is known twice for a while, and the holder of its old connection may be paused or cut off. So
//! each registration and deregistration is a claim on its address, and a claim doubts the earlier ones of other
//! connections. The holder of a doubted connection asks its client for a sign of life, and then confirms the publication.
//!
//! | a registration that is | is |
//! |---|---|
//! | not doubted, or confirmed since | listed |
//! | doubted for less than [`DOUBT_TICKS`] | listed |
//! | doubted for longer, or already when it arrives | hidden |
//! | doubted, and its client was sent to another node | hidden |
//!
//! At an address that more than [`DOUBTED_MAX`] connections claim, such as that of a load balancer, only a client that was sent
//! away is doubted. Each change there would otherwise have all others asked.
//!
//! The end of a connection is no new claim, so it cannot touch the registration of a newer connection.

use std::cmp::Reverse;
use std::sync::Arc;

use indexmap::IndexMap;
use smol_str::SmolStr;
use tandem_common::flaw::{Flaw, is_broken};

use super::publication::{Publication, Registrations};
use crate::model::origin::REGISTRATIONS_MAX;
use crate::model::{Instance, InstanceKey, memory};

/// A connection has two whole ticks to answer.
const DOUBT_TICKS: u8 = 3;
/// Claims at one address up to which they doubt each other.
const DOUBTED_MAX: usize = 8;

/// The addresses that connections claim in a service.
#[derive(Debug, Clone, Default)]
pub(crate) struct Connected {
    addresses: IndexMap<InstanceKey, Address>,
    /// Number of addresses with a record.
    listed: usize,
    /// The estimated bytes of all registrations, listed or hidden.
    bytes: usize,
}

#[derive(Debug, Clone, Default)]
struct Address {
    /// At most one for each connection.
    claims: Vec<Claim>,
    /// The listed registrations, joined into one record.
    record: Option<Registrations>,
}

#[derive(Debug, Clone)]
struct Claim {
    of: Arc<Publication>,
    /// `None` if the address is withdrawn.
    held: Option<Registrations>,
    /// Whether the pulse of the holder is overdue.
    is_silent: bool,
    /// For how many ticks the claim has been doubted.
    doubted: Option<u8>,
}

/// What a change of claims has caused.
#[derive(Debug, Default)]
pub(super) struct Effects {
    /// Whether readers see a difference.
    pub(super) is_visible: bool,
    /// Addresses with the connections that are doubted there from now on.
    pub(super) doubted: Vec<(InstanceKey, SmolStr)>,
}

impl Connected {
    pub(crate) fn get(&self, key: &InstanceKey) -> Option<&Instance> {
        self.addresses.get(key)?.record.as_ref()?.first()
    }

    pub(crate) fn records(&self) -> impl DoubleEndedIterator<Item = &Instance> {
        self.addresses.values().filter_map(|address| address.record.as_ref()?.first())
    }

    pub(crate) fn len(&self) -> usize {
        self.listed
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.listed == 0
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.bytes
    }

    /// The addresses at which a connection has a registration, listed or hidden.
    pub(crate) fn held(&self) -> impl Iterator<Item = &InstanceKey> {
        let is_held = |address: &Address| address.claims.iter().any(|claim| claim.held.is_some());
        self.addresses.iter().filter(move |(_, address)| is_held(address)).map(|(key, _)| key)
    }

    /// Whether a connection has a registration at an address that no doubt hides.
    pub(super) fn lists(&self, key: &InstanceKey, connection: &str) -> bool {
        let mut claims = self.addresses.get(key).into_iter().flat_map(|address| &address.claims);
        claims.any(|claim| claim.of.connection == connection && claim.doubted < Some(DOUBT_TICKS))
    }

    /// The latest confirmation of a connection other than this one at an address, ms since the epoch.
    pub(super) fn latest_beside(&self, key: &InstanceKey, connection: &str) -> Option<i64> {
        let others = self.addresses.get(key)?.claims.iter().filter(|claim| claim.of.connection != connection);
        others.map(|claim| claim.of.confirmed).filter(|confirmed| *confirmed != super::copies::UNDOUBTED).max()
    }

    /// The latest claim at an address, ms since the epoch.
    pub(crate) fn latest(&self, key: &InstanceKey) -> Option<i64> {
        self.addresses.get(key)?.latest()
    }

    /// Adds the claims of a publication, in place of those that its connection had at the same addresses.
    pub(super) fn add(&mut self, publication: &Arc<Publication>, is_silent: bool, effects: &mut Effects) {
        for (key, held) in publication.addresses() {
            let address = self.addresses.entry(key.clone()).or_default();
            let former = address.claims.iter().position(|claim| claim.of.connection == publication.connection);
            let former = former.map(|position| address.claims.swap_remove(position));
            self.bytes -= former.as_ref().map_or(0, Claim::memory_bytes);
            let doubted = match former.filter(|former| former.held.is_some()) {
                Some(former) => former.doubted,
                None => (address.latest() > Some(publication.confirmed)).then_some(DOUBT_TICKS),
            };
            let claim = Claim { of: Arc::clone(publication), held: held.cloned(), is_silent, doubted };
            self.bytes += claim.memory_bytes();
            address.claims.reserve_exact(1);
            address.claims.push(claim);
            self.judge(&key, effects);
        }
    }

    /// Removes the claims that this very publication still has.
    pub(super) fn remove(&mut self, publication: &Arc<Publication>, effects: &mut Effects) {
        for (key, _) in publication.addresses() {
            let Some(Address { claims, .. }) = self.addresses.get_mut(&key) else { continue };
            if let Some(position) = claims.iter().position(|claim| Arc::ptr_eq(&claim.of, publication)) {
                self.bytes -= claims.swap_remove(position).memory_bytes();
                self.judge(&key, effects);
            }
        }
    }

    /// Counts a tick for the doubts at an address. Returns whether one of them needs further ticks.
    pub(super) fn age(&mut self, key: &InstanceKey, effects: &mut Effects) -> bool {
        let claims = self.addresses.get_mut(key).into_iter().flat_map(|address| &mut address.claims);
        let mut is_pending = false;
        for ticks in claims.filter_map(|claim| claim.doubted.as_mut()) {
            *ticks = DOUBT_TICKS.min(*ticks + 1);
            is_pending |= *ticks < DOUBT_TICKS;
        }
        self.judge(key, effects);
        is_pending
    }

    /// Follows the table of this module at an address.
    fn judge(&mut self, key: &InstanceKey, effects: &mut Effects) {
        let Some(address) = self.addresses.get_mut(key) else { return };
        let latest = address.latest();
        // Only the latest claim doubts, so earlier withdrawals have no further use.
        address.claims.retain(|claim| claim.held.is_some() || Some(claim.of.at) == latest);
        let is_shared = address.claims.len() > DOUBTED_MAX;
        for claim in address.claims.iter_mut().filter(|claim| claim.held.is_some()) {
            let is_spared = is_shared && !claim.of.is_leaving || is_broken(Flaw::NeverDoubts);
            if Some(claim.of.confirmed) >= latest || is_spared {
                claim.doubted = None;
            } else if claim.of.is_leaving {
                claim.doubted = Some(DOUBT_TICKS);
            } else if claim.doubted.is_none() {
                claim.doubted = Some(0);
                effects.doubted.push((key.clone(), claim.of.connection.clone()));
            }
        }
        let record = address.joined();
        let before = std::mem::replace(&mut address.record, record);
        effects.is_visible |= match (&before, &address.record) {
            (Some(before), Some(now)) => !is_shown_alike(&before[0], &now[0]),
            (before, now) => before.is_some() != now.is_some(),
        };
        self.listed = self.listed + usize::from(address.record.is_some()) - usize::from(before.is_some());
        if address.claims.is_empty() {
            self.addresses.swap_remove(key);
        }
    }
}

impl Claim {
    fn memory_bytes(&self) -> usize {
        self.held.as_deref().map_or(0, memory::bytes_of)
    }

    fn rank(&self) -> (bool, Reverse<i64>, &SmolStr) {
        (self.is_silent, Reverse(self.of.at), &self.of.connection)
    }
}

impl Address {
    fn latest(&self) -> Option<i64> {
        self.claims.iter().map(|claim| claim.of.at).max()
    }

    /// The record of the listed registrations, the latest first. Those of silent holders count only without others.
    fn joined(&self) -> Option<Registrations> {
        let listed = self.claims.iter().filter(|claim| claim.doubted < Some(DOUBT_TICKS));
        let mut listed: Vec<_> = listed.filter_map(|claim| Some((claim, claim.held.as_ref()?))).collect();
        if listed.len() > REGISTRATIONS_MAX {
            listed.select_nth_unstable_by_key(REGISTRATIONS_MAX, |(claim, _)| claim.rank());
            listed.truncate(REGISTRATIONS_MAX);
        }
        listed.sort_by_key(|(claim, _)| claim.rank());
        let (&Claim { is_silent, .. }, first) = *listed.first()?;
        if (listed.len(), first.len(), is_silent) == (1, 1, false) {
            return Some(Arc::clone(first));
        }
        let all = listed.iter().filter(|(claim, _)| claim.is_silent == is_silent).flat_map(|(_, held)| held.iter());
        let record = Instance::of_registrations(all.take(REGISTRATIONS_MAX).cloned().collect())?;
        Some(Arc::new([Instance { healthy: record.healthy && !is_silent, ..record }]))
    }
}

/// Whether two records differ at most in the connections that hold them.
fn is_shown_alike(one: &Instance, other: &Instance) -> bool {
    let covers = |one: &Instance, other: &Instance| {
        other.registrations().all(|theirs| one.registrations().any(|ours| ours.has_data_of(theirs)))
    };
    one.healthy == other.healthy && covers(one, other) && covers(other, one)
}
