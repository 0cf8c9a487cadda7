//! Compares a running node with its members, for the alarms `other_version` and `other_settings`. Members differ while a
//! change is rolled out node by node, and for good if a member is left out.

use std::collections::HashMap;
use std::time::Duration;

use futures::future::join_all;
use tandem_cluster::member::Member;
use tandem_common::clock;
use tandem_nacos2::comparison::profile::Standing;
use tandem_nacos2::comparison::{Difference, Effect};
use tandem_settings::exceptions::Topic;
use tokio::time::Instant;

use super::Node;

/// Key in the `extendInfo` of member reports: when the member last changed its authentication while it ran.
pub(crate) const ACCESS_CHANGED: &str = "tandemAccessChanged";
/// Time between two checks whether a comparison is due.
const TICK: Duration = Duration::from_secs(1);
/// Time between two comparisons with a member that differs or cannot be compared, and with a member that matches.
const SOON: Duration = Duration::from_secs(10);
const LATER: Duration = Duration::from_secs(600);

/// The events after which a comparison is outdated. A restart may fit between two ticks.
#[derive(PartialEq)]
struct Changes {
    member_start_ms: Option<i64>,
    member_access: Option<String>,
    own_access: Option<String>,
}

/// The latest comparison with a member.
struct Compared {
    changes: Changes,
    next: Instant,
}

fn access_change(member: &Member) -> Option<String> {
    member.extend_text(ACCESS_CHANGED).map(str::to_owned)
}

impl Node {
    /// A sentence about a member that emulates another version of Nacos.
    pub(crate) fn other_version(&self) -> Option<String> {
        self.first_difference(|difference| difference.topic == Topic::Version)
    }

    /// A sentence about a member whose other settings open or split the cluster.
    pub(crate) fn other_settings(&self) -> Option<String> {
        let tolerated = &self.settings.members.tolerated;
        self.first_difference(|difference| difference.topic != Topic::Version && !tolerated.contains(&difference.topic))
    }

    fn first_difference(&self, is_meant: impl Fn(&Difference) -> bool) -> Option<String> {
        let differences = self.agreement.differences.lock();
        differences.values().flatten().find(|difference| is_meant(difference)).map(|difference| difference.text.clone())
    }

    pub(crate) fn watch_settings_of_members(&self) {
        if !self.agreement.is_required() {
            return;
        }
        let this = self.this.clone();
        self.tasks.keep("settings of members", async move {
            let mut compared = HashMap::new();
            loop {
                clock::next_tick(TICK).await;
                if let Some(node) = this.upgrade() {
                    node.compare_where_due(&mut compared).await;
                }
            }
        });
    }

    async fn compare_where_due(&self, compared: &mut HashMap<String, Compared>) {
        compared.retain(|address, _| self.members.is_up(address));
        self.agreement.differences.lock().retain(|address, _| self.members.is_up(address));
        let own_access = self.members.own().as_ref().and_then(access_change);
        let mut due = Vec::new();
        for peer in self.members.peers().into_iter().filter(|peer| self.members.is_up(&peer.address)) {
            let changes = Changes {
                member_start_ms: peer.start_ms(),
                member_access: access_change(&peer),
                own_access: own_access.clone(),
            };
            let last = compared.get(&peer.address);
            if last.is_none_or(|last| last.changes != changes || last.next <= Instant::now()) {
                due.push((peer.address, changes));
            }
        }
        let pauses = join_all(due.iter().map(|(address, _)| self.note_differences_from(address))).await;
        for ((address, changes), pause) in due.into_iter().zip(pauses) {
            compared.insert(address, Compared { changes, next: Instant::now() + pause });
        }
    }

    /// Returns the time until the next comparison with this member.
    async fn note_differences_from(&self, address: &str) -> Duration {
        let Some(mut comparison) = self.compare_with(address).await else { return SOON };
        if comparison.position.standing != Standing::Admitted {
            // The member serves nobody yet, and is about to be admitted or to stop.
            self.agreement.differences.lock().remove(address);
            return TICK;
        }
        comparison.differences.retain(|difference| difference.effect > Effect::Warning);
        let pause = if comparison.differences.is_empty() { LATER } else { SOON };
        self.agreement.differences.lock().insert(address.to_owned(), comparison.differences);
        pause
    }
}
