//! Finds out whether a majority of the members works without this node, while this node lacks their clients.
//!
//! The port that has failed cannot tell that from a fault that all members share, so the answer takes another way.
//!
//! | cluster | the fault is this node's if |
//! |---|---|
//! | began as Tandem or as Nacos 1.4 | a majority of the members has not noted the same fault in the Raft log |
//! | Nacos 2.x or 3.x | a member says at its HTTP port that it reaches a majority |

use std::sync::atomic::Ordering;
use std::time::Duration;

use tandem_cluster::reach::Reach;
use tandem_common::clock;
use tandem_persistent::writer::Writer;

use super::Node;

const PERIOD: Duration = Duration::from_secs(1);
/// The beginning of the names of the notes. The address of a member follows.
const NOTE: &str = "isolated.";

impl Node {
    pub(super) fn start_isolation_watch(&self) {
        let this = self.this.clone();
        self.tasks.keep("isolation", async move {
            loop {
                clock::next_tick(PERIOD).await;
                let Some(node) = this.upgrade() else { continue };
                node.persistent.get().into_iter().for_each(|group| node.members.note_voters(group.voters()));
                let is_own_fault = match (node.persistent.get(), node.watch.get()) {
                    (Some(group), _) => node.compare_notes(&group.writer).await,
                    (_, Some(watch)) if node.lacks_majority() => watch.has_majority_elsewhere(&node.settings).await,
                    _ => false,
                };
                node.health.has_majority_elsewhere.store(is_own_fault, Ordering::Relaxed);
            }
        });
    }

    /// Whether this node has served, and now knows the clients of a minority at most.
    pub(super) fn lacks_majority(&self) -> bool {
        self.has_joined.load(Ordering::Relaxed) && !self.is_leaving() && self.members.reach() == Reach::Minority
    }

    /// Keeps the note of this node in line with its alarm. Returns whether it has one, and a majority has none.
    async fn compare_notes(&self, writer: &Writer) -> bool {
        let (own, is_raised) = ([NOTE, self.members.self_address()].concat(), self.has_isolation_alarm());
        if writer.note(&own).is_some() != is_raised
            && let Err(error) = writer.change_note(&own, is_raised.then_some("true")).await
        {
            tracing::debug!(%error, "the note about the isolation of this node is not changed yet");
            return false;
        }
        is_raised && {
            let peers = self.members.peers();
            peers.iter().filter(|peer| writer.note(&[NOTE, &peer.address].concat()).is_none()).count() * 2
                > peers.len() + 1
        }
    }
}
