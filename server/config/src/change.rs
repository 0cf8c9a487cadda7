//! Changes of configurations: the write, its record in the audit log, and the notices that follow it.
//!
//! A client that cancels its call may leave a commit under way. That change still needs its record, and official members hear
//! of it only by a notice. So a write runs to its end in a task of its own.

use std::sync::Arc;

use futures::future::BoxFuture;
use tandem_common::telemetry::audit;
use tandem_common::{clock, tasks};
use tandem_database::DatabaseError;

use super::Configs;
use super::error::ConfigError;
use super::key::ConfigKey;
use super::notices::Kind;

/// Bytes of the contents in such tasks, and the least that each counts for. Further writes wait, and can be cancelled.
pub(super) const UNDER_WAY_BYTES: usize = 32 << 20;
const LEAST_BYTES: usize = 64 << 10;

pub(super) const PUBLISH: &str = "config.publish";
pub(super) const DELETE: &str = "config.delete";

/// How the audit log names a release.
pub(super) fn subject(key: &ConfigKey, kind: &Kind) -> String {
    match kind {
        Kind::Formal => key.resource(),
        Kind::Beta => format!("{} (beta)", key.resource()),
        Kind::Tag(tag) => format!("{} (tag {tag})", key.resource()),
        Kind::Labels(rule) => format!("{} (gray {})", key.resource(), rule.name),
    }
}

/// A write of one release.
pub(super) struct Change {
    /// Its name in the audit log.
    pub(super) action: &'static str,
    pub(super) key: ConfigKey,
    pub(super) kind: Kind,
    /// The size of its content.
    pub(super) bytes: usize,
}

impl Configs {
    /// Runs a write that makes these changes.
    pub(super) async fn change(
        self: &Arc<Self>,
        changes: Vec<Change>,
        write: BoxFuture<'static, Result<(), ConfigError>>,
    ) -> Result<(), ConfigError> {
        let (configs, bytes) = (Arc::clone(self), changes.iter().map(|change| change.bytes).sum::<usize>());
        let room =
            Arc::clone(&self.under_way).acquire_many_owned(bytes.clamp(LEAST_BYTES, UNDER_WAY_BYTES) as u32).await;
        let task = tasks::spawn(audit::carried(async move {
            let _room = room;
            let Some((first, others)) = changes.split_first() else { return Ok(()) };
            audit::change(first.action, subject(&first.key, &first.kind), write).await?;
            others.iter().for_each(|change| audit::done(change.action, subject(&change.key, &change.kind)));
            for Change { key, kind, .. } in &changes {
                configs.changed(key, kind).await;
            }
            Ok(())
        }));
        task.await.unwrap_or_else(|_| Err(DatabaseError::failed("this node stops").into()))
    }

    /// This node changed the database: other members are told, and listeners of this node hear of it before the client
    /// does.
    pub(super) async fn changed(self: &Arc<Self>, key: &ConfigKey, kind: &Kind) {
        let key = &self.store.normal(key);
        self.tell_members(key, kind);
        self.look(key).await;
    }

    pub(super) fn tell_members(&self, key: &ConfigKey, kind: &Kind) {
        if let Some(notices) = &self.notices {
            // Before 2.3, members compare the times of notices, so that of a later commit must be the later one.
            let committed_ms = clock::now_ms();
            self.store.changed_names(key).iter().for_each(|name| notices.tell(name, kind, committed_ms));
        }
    }
}
