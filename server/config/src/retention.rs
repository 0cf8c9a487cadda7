//! Deletes former versions of configurations after 30 days, or as many as `nacos.config.retention.days` says
//! (compat/spec/config-auth-console.md §4.4). It happens every ten minutes. If several nodes share a database, or a
//! consensus log, the first one in the member list that is up does it. `tandem.history.max-versions` bounds them by count
//! as well, within seconds.

use std::collections::HashSet;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use tandem_cluster::member::Member;
use tandem_cluster::members::Members;
use tandem_common::clock::now_ms;
use tandem_database::DatabaseError;
use tracing::debug;

use super::Configs;

/// Time between two deletions, as at official nodes.
const PERIOD: Duration = Duration::from_secs(600);
/// Time between two looks for configurations with too many versions, and how many new versions a look reads at a time.
const TRIM_PERIOD: Duration = Duration::from_secs(2);
const TRIM_PART: i64 = 5_000;

fn is_first(members: &Members, is_able: impl Fn(&Member) -> bool) -> bool {
    let own = members.self_address();
    !members.peers().iter().any(|peer| peer.state.is_healthy() && is_able(peer) && *peer.address < *own)
}

impl Configs {
    /// Deletes former versions that are older than `retention`, again and again.
    pub(super) async fn delete_old_history(self: Arc<Self>, members: Arc<Members>, retention: Duration) {
        let retention_ms = i64::try_from(retention.as_millis()).unwrap_or(i64::MAX);
        loop {
            tokio::time::sleep(PERIOD).await;
            if !is_first(&members, |_| true) {
                continue;
            }
            if let Err(error) = self.store.clean_history(now_ms().saturating_sub(retention_ms)).await {
                debug!(%error, "old history cannot be removed");
            }
        }
    }

    /// Deletes all but the latest `kept` versions of each configuration that gets a new one, again and again.
    pub async fn bound_history(self: Arc<Self>, members: Arc<Members>, kept: NonZeroU32) {
        let mut seen = 0;
        loop {
            tokio::time::sleep(TRIM_PERIOD).await;
            if is_first(&members, Member::is_tandem)
                && let Err(error) = self.trim_after(&mut seen, kept).await
            {
                debug!(%error, "surplus history cannot be removed");
            }
        }
    }

    async fn trim_after(&self, seen: &mut i64, kept: NonZeroU32) -> Result<(), DatabaseError> {
        while !self.store.is_untouched() {
            let changed = self.store.changed_after(*seen, TRIM_PART).await?;
            for key in changed.iter().map(|(_, key)| key).collect::<HashSet<_>>() {
                self.store.trim_history(key, kept.get()).await?;
            }
            *seen = changed.last().map_or(*seen, |(nid, _)| *nid);
            if (changed.len() as i64) < TRIM_PART {
                break;
            }
        }
        Ok(())
    }
}
