//! Tells the other members of changed configurations, as official nodes do (compat/spec/config-auth-console.md §4.3). A
//! notice says only what changed: the content is in the database that all share.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use tandem_cluster::member::MemberState;
use tandem_cluster::members::Members;
use tandem_common::peers::client::{ConfigChange, PeerClient};
use tandem_common::peers::transport::PeerError;
use tandem_common::tasks::Tasks;
use tandem_common::telemetry::logs::Seldom;
use tracing::{debug, warn};

use super::key::ConfigKey;
use super::labels::LabelRule;

/// Notices under way to all members. Members notice further changes by themselves (`sync`), official ones after hours.
const NOTICES_MAX: usize = 100_000;

static TOO_MANY: Seldom = Seldom::every(Duration::from_secs(30));

/// The version of a configuration that changed.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Kind {
    /// The formal one.
    Formal,
    /// The beta release.
    Beta,
    /// The release for a tag.
    Tag(String),
    /// The release by labels with this rule.
    Labels(LabelRule),
}

/// A notice to one member.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Notice {
    member: String,
    key: ConfigKey,
    kind: Kind,
}

/// Another way to the members than the HTTP request of Nacos 1.4.
pub trait Messenger: Send + Sync {
    /// Tells the member with this address of a change.
    fn tell<'a>(&'a self, member: &'a str, change: ConfigChange<'a>) -> BoxFuture<'a, Result<(), PeerError>>;
}

/// The notices under way. A change of what a member is being told of costs no further notice.
pub(crate) struct Notices {
    members: Arc<Members>,
    client: Arc<PeerClient>,
    pub(crate) messenger: OnceLock<Arc<dyn Messenger>>,
    tasks: Tasks,
    /// With the time of a change that came after the call began.
    under_way: Mutex<HashMap<Notice, Option<i64>>>,
}

impl std::fmt::Debug for Notices {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Notices").field("under_way", &self.under_way.lock().len()).finish_non_exhaustive()
    }
}

impl Notices {
    /// To these members.
    pub(crate) fn new(members: Arc<Members>, client: Arc<PeerClient>, tasks: Tasks) -> Arc<Self> {
        Arc::new(Notices { members, client, messenger: OnceLock::new(), tasks, under_way: Mutex::default() })
    }

    /// Tells every other member of a change at this time (ms since the epoch), however long that takes.
    pub(crate) fn tell(self: &Arc<Self>, key: &ConfigKey, kind: &Kind, modified_ms: i64) {
        for member in self.members.peers() {
            let notice = Notice { member: member.address, key: key.clone(), kind: kind.clone() };
            let mut under_way = self.under_way.lock();
            if let Some(later) = under_way.get_mut(&notice) {
                *later = Some(modified_ms);
            } else if under_way.len() < NOTICES_MAX {
                under_way.insert(notice.clone(), None);
                self.tasks.spawn("notice of a configuration", Arc::clone(self).deliver(notice, modified_ms));
            } else if TOO_MANY.is_due() {
                warn!(
                    member = notice.member,
                    "too many change notifications are waiting for members, so some are dropped"
                );
            }
        }
    }

    async fn deliver(self: Arc<Self>, notice: Notice, mut modified_ms: i64) {
        let mut failures = 0;
        while self.members.is_member(&notice.member) {
            if self.attempt(&notice, modified_ms).await {
                let mut under_way = self.under_way.lock();
                match under_way.get_mut(&notice).and_then(Option::take) {
                    Some(later) => (modified_ms, failures) = (later, 0),
                    None => {
                        under_way.remove(&notice);
                        return;
                    }
                }
            } else {
                self.wait(&notice.member, pause(failures)).await;
                failures += 1;
            }
        }
        self.under_way.lock().remove(&notice);
    }

    fn is_up(&self, member: &str) -> bool {
        self.members.get(member).is_some_and(|member| member.state == MemberState::Up)
    }

    /// Whether the member took note. As there, members that are not UP are not called.
    async fn attempt(&self, notice: &Notice, modified_ms: i64) -> bool {
        if !self.is_up(&notice.member) {
            return false;
        }
        let [data_id, group, tenant] = &notice.key.parts();
        let tag = &match &notice.kind {
            Kind::Tag(tag) => tag.clone(),
            Kind::Labels(rule) => rule.tag(),
            Kind::Formal | Kind::Beta => String::new(),
        };
        let is_beta = notice.kind == Kind::Beta;
        let change = ConfigChange { data_id, group, tenant, tag, is_beta, modified_ms };
        let told = match self.messenger.get() {
            Some(messenger) => messenger.tell(&notice.member, change).await,
            None => self.client.config_changed(&notice.member, change).await,
        };
        if let Err(error) = &told {
            debug!(member = notice.member, key = %notice.key, %error, "a member did not acknowledge a configuration \
                change");
        }
        told.is_ok()
    }

    /// Waits for the next attempt, which comes at once when the member is UP again.
    async fn wait(&self, member: &str, pause: Duration) {
        let mut changes = self.members.subscribe();
        let was_up = self.is_up(member);
        let returned = async {
            while changes.changed().await.is_ok() {
                if !self.members.is_member(member) || (!was_up && self.is_up(member)) {
                    return;
                }
            }
            std::future::pending().await
        };
        let _ = tokio::time::timeout(pause, returned).await;
    }
}

/// The official pause after so many failures: 0.5, 1.5, 4.5, 9.5 and up to 49.5 s.
fn pause(failures: u32) -> Duration {
    Duration::from_millis(500 + 1000 * u64::from(failures.min(7)).pow(2))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_grow_as_there() {
        let pauses = (0..10).map(|failures| pause(failures).as_millis() / 100);
        assert_eq!(pauses.collect::<Vec<_>>(), [5, 15, 45, 95, 165, 255, 365, 495, 495, 495]);
    }
}
