//! Whether this node may believe that an instance has gone.
//!
//! | during the whole absence, this node reached | an operator's settings end | other shared data ends |
//! |---|---|---|
//! | all members that run, and a majority | in their time | in its time |
//! | a majority, while a member was silent | an hour later: that member may have the instance | in its time |
//! | less | never | never |

use std::time::Duration;

use parking_lot::Mutex;
use tandem_cluster::members::Members;
use tandem_cluster::reach::Reach;
use tandem_common::clock;
use tandem_common::flaw::{Flaw, is_broken};
use tokio::time::Instant;

const PERIOD: Duration = Duration::from_secs(1);
/// Gap between two looks from which the process counts as suspended. It has then heard of no member.
const SUSPENDED: Duration = Duration::from_secs(4);
/// After a start or the return of a member, its lists arrive and clients reconnect within this time.
const SETTLING: Duration = Duration::from_secs(10);
/// How much longer settings wait for an instance that a silent member may have.
const SILENCE_MAX: Duration = Duration::from_secs(3600);

pub(super) struct Reachability<'a> {
    members: &'a Members,
    seen: Mutex<ReachHistory>,
}

struct ReachHistory {
    at: Instant,
    /// Since when this node has reached a majority, and since when all members.
    majority: Option<Instant>,
    all: Option<Instant>,
}

impl<'a> Reachability<'a> {
    pub(super) fn of(members: &'a Members) -> Self {
        Reachability { members, seen: Mutex::new(ReachHistory { at: Instant::now(), majority: None, all: None }) }
    }

    /// Follows the members until dropped.
    pub(super) async fn watch(&self) {
        loop {
            self.lasted();
            clock::next_tick(PERIOD).await;
        }
    }

    /// For how long this node has known the clients of a majority, and those of all members.
    fn lasted(&self) -> [Option<Duration>; 2] {
        let reach = if is_broken(Flaw::CleansAlone) { Reach::All } else { self.members.reach() };
        let (now, ReachHistory { at, majority, all }) = (Instant::now(), &mut *self.seen.lock());
        let is_awake = std::mem::replace(at, now) + SUSPENDED > now;
        [(majority, Reach::Majority), (all, Reach::All)].map(|(since, needed)| {
            *since = (is_awake && reach >= needed).then(|| since.unwrap_or(now));
            since.and_then(|since| (now - since).checked_sub(SETTLING))
        })
    }

    /// Whether shared data ends that has been without instances for `absent`, and ends after `needed`.
    pub(super) fn confirms_absence(&self, absent: Duration, needed: Duration, has_settings: bool) -> bool {
        let [majority, all] = self.lasted().map(|known| known.map(|known| known.min(absent)));
        let wait_for_silent_members = if has_settings { SILENCE_MAX } else { Duration::ZERO };
        let is_believed = all >= Some(needed) || majority >= Some(needed.saturating_add(wait_for_silent_members));
        if !is_believed && absent > needed.saturating_add(SETTLING) {
            tracing::debug!("data without instances is kept, because an unreachable member may have instances");
        }
        is_believed
    }
}
