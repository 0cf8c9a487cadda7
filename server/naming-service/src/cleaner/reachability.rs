//! Decides whether this node may conclude that an instance has gone, and is not merely on a member that it cannot reach.
//!
//! | during the whole absence, this node reached | an operator's settings are removed | other shared data is removed |
//! |---|---|---|
//! | all running members, and a majority | on time | on time |
//! | a majority, but not all running members | an hour later, because an unreached member may have the instance | on time |
//! | fewer members | never | never |

use std::time::Duration;

use parking_lot::Mutex;
use tandem_cluster::members::Members;
use tandem_cluster::reach::Reach;
use tandem_common::clock;
use tandem_common::flaw::{Flaw, is_broken};
use tokio::time::Instant;

const UPDATE_PERIOD: Duration = Duration::from_secs(1);
/// A gap of this length between two updates means that the process was suspended. It has then heard from no member.
const SUSPENDED_AFTER: Duration = Duration::from_secs(4);
/// After a start, or after a member has returned, the instances arrive and the clients reconnect within this time.
const SETTLING: Duration = Duration::from_secs(10);
/// How much longer an operator's settings are kept while a member is unreachable.
const UNREACHABLE_MEMBER_WAIT: Duration = Duration::from_secs(3600);

/// Tracks for how long this node has reached a majority of the members, and all of them.
pub(super) struct Reachability<'a> {
    members: &'a Members,
    history: Mutex<ReachHistory>,
}

#[derive(Clone, Copy)]
struct ReachHistory {
    updated_at: Instant,
    /// Since when this node has reached a majority without interruption.
    majority_since: Option<Instant>,
    /// Since when this node has reached all running members without interruption.
    all_since: Option<Instant>,
}

impl<'a> Reachability<'a> {
    pub(super) fn new(members: &'a Members) -> Self {
        let history = ReachHistory { updated_at: Instant::now(), majority_since: None, all_since: None };
        Reachability { members, history: Mutex::new(history) }
    }

    /// Follows the state of the members, until the future is dropped.
    pub(super) async fn keep_updating(&self) {
        loop {
            self.update();
            clock::next_tick(UPDATE_PERIOD).await;
        }
    }

    fn update(&self) -> ReachHistory {
        // The simulator plants this bug to prove that its checks notice it.
        let reach = if is_broken(Flaw::CleansAlone) { Reach::All } else { self.members.reach() };
        let now = Instant::now();
        let mut history = self.history.lock();
        let was_suspended = history.updated_at + SUSPENDED_AFTER <= now;
        let continued = |since: Option<Instant>, needed: Reach| {
            if was_suspended || reach < needed { None } else { Some(since.unwrap_or(now)) }
        };
        *history = ReachHistory {
            updated_at: now,
            majority_since: continued(history.majority_since, Reach::Majority),
            all_since: continued(history.all_since, Reach::All),
        };
        *history
    }

    /// Whether shared data may be removed that has had no instances for the time `absent`, and that expires after the time `needed`.
    /// `has_settings` says that an operator has set the data.
    pub(super) fn confirms_absence(&self, absent: Duration, needed: Duration, has_settings: bool) -> bool {
        let history = self.update();
        // Only that part of the absence counts in which this node would have seen an instance.
        let observed_for_at_least = |reached_since: Option<Instant>, time: Duration| {
            let observed = reached_since.and_then(|since| (history.updated_at - since).checked_sub(SETTLING));
            observed.is_some_and(|observed| observed.min(absent) >= time)
        };
        if observed_for_at_least(history.all_since, needed) {
            return true;
        }
        let needed_with_majority = if has_settings { needed.saturating_add(UNREACHABLE_MEMBER_WAIT) } else { needed };
        if observed_for_at_least(history.majority_since, needed_with_majority) {
            return true;
        }
        if absent > needed.saturating_add(SETTLING) {
            tracing::debug!("data without instances is kept, because an unreachable member may have instances");
        }
        false
    }
}
