//! Changes of one configuration: the write, and the notices that follow it.
//!
//! A client that cancels its call may leave a commit under way at a database server. Official members hear of that change
//! only by a notice, so there a write runs to its end in a task of its own. The embedded database has the log for that.

use std::sync::Arc;

use futures::future::BoxFuture;
use tandem_common::{clock, tasks};
use tandem_database::DatabaseError;

use super::Configs;
use super::key::ConfigKey;
use super::notices::Kind;

/// Bytes of the contents in such tasks, and the least that each counts for. Further writes wait, and can be cancelled.
pub(super) const UNDER_WAY_BYTES: usize = 32 << 20;
const LEAST_BYTES: usize = 64 << 10;

/// A write of one release.
pub(super) struct Change {
    pub(super) key: ConfigKey,
    pub(super) kind: Kind,
    /// The size of its content.
    pub(super) bytes: usize,
}

impl Configs {
    /// Runs a write, which says whether it has changed anything.
    pub(super) async fn change(
        self: &Arc<Self>,
        Change { key, kind, bytes }: Change,
        write: BoxFuture<'static, Result<bool, DatabaseError>>,
    ) -> Result<bool, DatabaseError> {
        let configs = Arc::clone(self);
        let work = async move {
            let has_changed = write.await?;
            if has_changed {
                configs.changed(&key, &kind).await;
            }
            Ok(has_changed)
        };
        if !self.is_shared() {
            return work.await;
        }
        let room =
            Arc::clone(&self.under_way).acquire_many_owned(bytes.clamp(LEAST_BYTES, UNDER_WAY_BYTES) as u32).await;
        let task = tasks::spawn(async move { (work.await, room).0 });
        task.await.unwrap_or_else(|_| Err(DatabaseError::Failed("this node stops".to_owned())))
    }

    /// This node changed the database: other members are told, and listeners of this node hear of it before the client
    /// does.
    pub(super) async fn changed(self: &Arc<Self>, key: &ConfigKey, kind: &Kind) {
        let key = &self.store.normal(key);
        if let Some(notices) = &self.notices {
            // Before 2.3, members compare the times of notices, so that of a later commit must be the later one.
            let committed_ms = clock::now_ms();
            self.store.changed_names(key).iter().for_each(|name| notices.tell(name, kind, committed_ms));
        }
        self.look(key).await;
    }
}
