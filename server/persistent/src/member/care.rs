//! Watches over the replicas while the node runs.
//!
//! | finding | the node |
//! |---|---|
//! | it applies no entries | lets another member lead |
//! | it has the data of another cluster (`identity`) | stops |
//! | log and snapshots are damaged, and it is not alone | starts again, which mends them (`stored`) |
//! | its state differs from the others' (`comparison`) | starts again, and gets all data from the leader |
//! | an entry or a snapshot is of a newer release | stops |

use std::sync::Arc;
use std::time::Duration;

use tandem_cluster::member::DIGEST;
use tandem_common::clock;
use tandem_common::tasks::Tasks;
use tandem_raft::driver::Condition;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, timeout};

use super::RaftHost;
use super::comparison::Checks;
use super::host::HostedGroup;
use crate::replica::digest::Digest;

/// Time between two looks.
pub(super) const PERIOD: Duration = Duration::from_secs(1);
/// Longest wait for a group, which may have lost its majority.
pub(super) const WAIT_MAX: Duration = Duration::from_secs(2);

impl HostedGroup {
    fn fault(&self) -> Option<String> {
        match self.raft.condition() {
            Condition::Working => None,
            Condition::Unwritable(why) | Condition::Failed(why) | Condition::NotUnderstood(why) => Some(why),
        }
    }
}

impl RaftHost {
    /// Why this node does not keep up with a group.
    pub fn trouble(&self) -> Option<String> {
        self.required()
            .find_map(|group| group.fault().or_else(|| self.restart.get().cloned()).or_else(|| group.state.stalled()))
    }

    /// Why this node does not keep up with a group that it can serve without.
    pub fn trouble_of_optional_group(&self) -> Option<String> {
        self.groups.iter().filter(|group| group.is_optional).find_map(HostedGroup::fault)
    }

    /// Whether the node has stopped in order to start again.
    pub fn wants_restart(&self) -> bool {
        self.restart.get().is_some()
    }

    pub(super) fn restart(&self, why: &str, tasks: &Tasks) {
        self.restart.get_or_init(|| why.to_owned());
        tasks.fail(format!("{why}; the node restarts to repair this"));
    }

    /// Watches until dropped.
    pub(super) async fn care(self: Arc<Self>, tasks: Tasks) {
        tokio::join!(self.watch_groups(&tasks), self.verify_files());
    }

    async fn watch_groups(&self, tasks: &Tasks) {
        let mut checks: Vec<_> = (0..self.required().count()).map(Checks::of_group).collect();
        let mut said = Digest::join(self.required().map(|_| None));
        loop {
            clock::next_tick(PERIOD).await;
            for group in self.required() {
                match group.raft.condition() {
                    Condition::NotUnderstood(why) => tasks.fail(why),
                    Condition::Failed(why) => self.restart(&why, tasks),
                    Condition::Working | Condition::Unwritable(_) => {}
                }
            }
            if self.members.peers().is_empty() {
                continue;
            }
            self.name_cluster().await;
            self.reason_to_stop().into_iter().for_each(|why| tasks.fail(why));
            let digests = Digest::join(self.required().map(|group| group.state.digest()));
            if digests != said {
                said = digests;
                self.members.say(DIGEST, said.as_str().into());
            }
            if let Some(why) = self.groups.iter().find_map(|group| group.state.damage()) {
                self.restart(&format!("persistent data is damaged: {why}"), tasks);
                continue;
            }
            for (group, checks) in self.required().zip(&mut checks) {
                if group.state.stalled().is_some() && group.is_led_here() {
                    let _ = timeout(WAIT_MAX, group.raft.transfer(None)).await;
                }
                if let Some(why) = self.compare(group, checks).await {
                    self.restart(&why, tasks);
                }
            }
        }
    }

    async fn verify_files(&self) {
        let mut verified = Instant::now();
        loop {
            clock::next_tick(PERIOD).await;
            if verified.elapsed() >= self.settings.raft.check_interval {
                for HostedGroup { state, .. } in &self.groups {
                    let state = Arc::clone(state);
                    let _ = spawn_blocking(move || state.verify_files()).await;
                }
                verified = Instant::now();
            }
        }
    }
}
