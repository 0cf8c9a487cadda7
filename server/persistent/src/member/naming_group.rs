//! What only the group of a Tandem or 1.4 cluster needs: its state for the host, and the upkeep of its embedded database.
//!
//! | finding | the node |
//! |---|---|
//! | log and snapshots are damaged, and it is alone | makes a snapshot of what it serves |
//! | the working copy of the database is damaged | makes it anew |
//! | a member has joined that knows only whole lists | as the leader, writes the long ones once more |

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use prost::Message as _;
use tandem_common::clock;
use tandem_common::tasks::Tasks;
use tandem_common::telemetry::logs::Seldom;
use tandem_raft::driver::RaftGroup;
use tandem_raft::format::FORMAT;
use tandem_raft::{Configuration, Index};
use tandem_settings::storage::{Choice, StorageSettings};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::care::{PERIOD, WAIT_MAX};
use super::formats::Formats;
use super::{GroupMember, HostedState};
use crate::cluster_id::{ClusterId, NOTE};
use crate::entries::{self, TANDEM_ENTRIES};
use crate::replica::Replica;
use crate::replica::digest::Digest;
use crate::writer::Writer;

/// Time between two attempts at a snapshot of what a node alone serves.
const RESCUE_PERIOD: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(super) struct NamingGroup {
    pub(super) replica: Arc<Replica>,
    pub(super) formats: Arc<Formats>,
    pub(super) writer: Arc<Writer>,
}

fn check_entry() -> Bytes {
    entries::check().encode_to_vec().into()
}

impl HostedState for NamingGroup {
    fn founded(&self) {
        self.formats.founded();
    }

    fn check_entry(&self, voters: &Configuration) -> Option<Bytes> {
        self.formats.obstacle(FORMAT, voters).is_none().then(check_entry)
    }

    fn hash(&self, applied: Index) {
        self.replica.hash(applied);
    }

    fn digest(&self) -> Option<Digest> {
        self.replica.digest()
    }

    fn verify_files(&self) {
        self.replica.verify_files();
    }

    fn damage(&self) -> Option<String> {
        self.replica.lost_history()
    }

    fn stalled(&self) -> Option<String> {
        self.replica.stalled()
    }

    fn noted_cluster(&self) -> Option<ClusterId> {
        ClusterId::parse(&self.writer.note(NOTE)?)
    }

    fn note_cluster<'a>(&'a self, raft: &'a RaftGroup, id: ClusterId) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            if self.formats.obstacle(TANDEM_ENTRIES, &raft.status().configuration).is_none() {
                let _ = self.writer.change_note(NOTE, Some(&id.to_string())).await;
            }
        })
    }
}

impl GroupMember {
    /// Follows the table of this module, until dropped.
    pub(super) async fn keep_up(self: Arc<Self>, tasks: Tasks) {
        let rescue = Seldom::every(RESCUE_PERIOD);
        let mut is_storage_judged = false;
        let mut has_whole_lists = false;
        loop {
            clock::next_tick(PERIOD).await;
            if self.replica.lost_history().is_some() && self.host.members.peers().is_empty() && rescue.is_due() {
                // No snapshot is made without a new entry.
                let _ = timeout(WAIT_MAX, self.group.propose(check_entry())).await;
                let _ = timeout(WAIT_MAX, self.group.snapshot()).await;
            }
            if self.replica.is_damaged() {
                let replica = Arc::clone(&self.replica);
                let _ = spawn_blocking(move || replica.mend()).await;
            }
            let has_older_member = self.formats.obstacle(TANDEM_ENTRIES, &self.group.status().configuration).is_some();
            let needs_whole_lists =
                has_older_member && self.host.is_leader() && self.replica.format() >= TANDEM_ENTRIES;
            has_whole_lists = needs_whole_lists && (has_whole_lists || self.writer.rewrite_long_lists().await);
            if self.host.has_served() && !std::mem::replace(&mut is_storage_judged, true) {
                self.judge_storage(&tasks);
            }
        }
    }

    fn judge_storage(&self, tasks: &Tasks) {
        let settings = &self.host.settings;
        match settings.storage_choice {
            _ if settings.storage == StorageSettings::Embedded || !self.replica.has_transactions() => {}
            // The next start finds that data in this home, as the other members did.
            Choice::Implied => {
                self.host.restart("the other members use the embedded database, although db.url is set", tasks)
            }
            _ => tracing::warn!(
                "the embedded database has data, which is kept but not served while a database server is configured; \
                 see docs/backup.md for how to move it"
            ),
        }
    }
}
