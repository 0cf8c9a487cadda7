//! Released methods of [`GroupMember`] that [`RaftHost`](super::RaftHost) has taken over.

#![allow(missing_docs, clippy::missing_errors_doc, reason = "the methods of the host have them")]

use tandem_cluster::members::Members;

use super::GroupMember;
use crate::cluster_id::ClusterId;

impl GroupMember {
    pub fn cluster(&self) -> Option<ClusterId> {
        self.host.cluster()
    }

    pub fn foreign_member(&self) -> Option<String> {
        self.host.foreign_member()
    }

    pub fn has_leader(&self) -> bool {
        self.host.has_leaders()
    }

    pub fn is_leader(&self) -> bool {
        self.host.is_leader()
    }

    pub fn trouble(&self) -> Option<String> {
        self.host.trouble()
    }

    pub fn wants_restart(&self) -> bool {
        self.host.wants_restart()
    }

    pub async fn hand_over(&self, _: &Members) {
        self.host.hand_over().await;
    }

    pub async fn resign(&self, _: &Members) {
        self.host.resign().await;
    }

    pub async fn maintain(&self, command: &str, value: &str) -> Result<(), String> {
        self.host.maintain(None, command, value).await
    }
}
