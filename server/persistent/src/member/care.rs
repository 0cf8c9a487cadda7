//! Watches over the replica while the node runs.
//!
//! | finding | the node |
//! |---|---|
//! | it applies no entries | lets another member lead |
//! | it has the data of another cluster (`identity`) | stops |
//! | log and snapshots are damaged | starts again, which mends them (`stored`); alone, it makes a snapshot of what it serves |
//! | its state differs from the others' (`comparison`) | starts again, and gets all data from the leader |
//! | an entry or a snapshot is of a newer release | stops |
//! | a member has joined that knows only whole lists | as the leader, writes the long ones once more |

use std::sync::Arc;
use std::time::Duration;

use prost::Message as _;
use tandem_cluster::member::{DIGEST, MemberState};
use tandem_cluster::members::Members;
use tandem_common::clock;
use tandem_common::settings::Settings;
use tandem_common::settings::storage::{Choice, StorageSettings};
use tandem_common::tasks::Tasks;
use tandem_common::telemetry::logs::Seldom;
use tandem_common::telemetry::metrics;
use tandem_raft::driver::Condition;
use tandem_raft::format::FORMAT;
use tandem_raft::{Index, PeerId};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, timeout};
use tracing::{error, warn};

use super::comparison::{Verdict, judge};
use super::{GroupMember, peer_of_member};
use crate::entries::{self, TANDEM_ENTRIES};
use crate::replica::digest::Digest;

/// Time between two looks.
const PERIOD: Duration = Duration::from_secs(1);
/// Time after a check until it is repeated for a member that reports no hash of it. Doubled each time.
const REPEAT: Duration = Duration::from_secs(3);
/// Longest wait for the group, which may have lost its majority.
pub(super) const WAIT_MAX: Duration = Duration::from_secs(2);
/// Time between two attempts at a snapshot of what a node alone serves.
const RESCUE_PERIOD: Duration = Duration::from_secs(60);

/// The checks so far.
struct Checks {
    at: Instant,
    /// The entry of the last one that this node wrote.
    written: Index,
    repeat: Duration,
    announced: Option<Digest>,
    /// The last verdict that was logged, by its entry and whether it agreed.
    said: (Index, bool),
}

impl GroupMember {
    /// Why this node does not keep up with the group.
    pub fn trouble(&self) -> Option<String> {
        match self.group.condition() {
            Condition::Working => self.restart.get().cloned().or_else(|| self.replica.stalled()),
            Condition::Unwritable(why) | Condition::Failed(why) | Condition::NotUnderstood(why) => Some(why),
        }
    }

    /// Whether the node has stopped in order to start again.
    pub fn wants_restart(&self) -> bool {
        self.restart.get().is_some()
    }

    /// Watches until dropped.
    pub(super) async fn care(self: Arc<Self>, settings: Settings, members: Arc<Members>, tasks: Tasks) {
        let mut checks = Checks { at: Instant::now(), written: 0, repeat: REPEAT, announced: None, said: (0, true) };
        let (rescue, mut is_storage_judged) = (Seldom::every(RESCUE_PERIOD), false);
        let mut has_whole_lists = false;
        let restart = |why: String| {
            self.restart.get_or_init(|| why.clone());
            tasks.fail(format!("{why}; it starts again to mend that"));
        };
        loop {
            clock::next_tick(PERIOD).await;
            let is_alone = members.peers().is_empty();
            if !is_alone {
                self.name_cluster().await;
                self.reason_to_stop().into_iter().for_each(|why| tasks.fail(why));
            }
            match (self.group.condition(), self.replica.lost_history()) {
                (Condition::NotUnderstood(why), _) => tasks.fail(why),
                (Condition::Failed(why), _) => restart(why),
                (_, Some(why)) if !is_alone => restart(format!("persistent data is damaged: {why}")),
                (_, Some(_)) if rescue.is_due() => {
                    // No snapshot is made without a new entry.
                    let _ = timeout(WAIT_MAX, self.propose_check()).await;
                    let _ = timeout(WAIT_MAX, self.group.snapshot()).await;
                }
                _ => {}
            }
            if self.replica.is_damaged() {
                let replica = Arc::clone(&self.replica);
                let _ = spawn_blocking(move || replica.mend()).await;
            }
            if self.replica.stalled().is_some() && self.is_leader() && !is_alone {
                let _ = timeout(WAIT_MAX, self.group.transfer(None)).await;
            }
            let has_older_member = self.formats.obstacle(TANDEM_ENTRIES, &self.group.status().configuration).is_some();
            let needs_whole_lists = has_older_member && self.is_leader() && self.replica.format() >= TANDEM_ENTRIES;
            has_whole_lists = needs_whole_lists && (has_whole_lists || self.writer.rewrite_long_lists().await);
            if self.has_caught_up.get().is_some() && !std::mem::replace(&mut is_storage_judged, true) {
                match settings.storage_choice {
                    _ if settings.storage == StorageSettings::Embedded || !self.replica.has_transactions() => {}
                    // The next start finds that data in this home, as the other members did.
                    Choice::Implied => {
                        restart("the other members use the embedded database in spite of db.url".to_owned())
                    }
                    _ => warn!(
                        "the embedded database has data, which is kept and not served while a database server is \
                         configured; docs/backup.md says how to move it"
                    ),
                }
            }
            if !is_alone {
                if let Some(why) = self.compare(&mut checks, &members, settings.raft.check_interval).await {
                    restart(why);
                }
            } else if checks.at.elapsed() >= settings.raft.check_interval {
                let replica = Arc::clone(&self.replica);
                let _ = spawn_blocking(move || replica.verify_files()).await;
                checks.at = Instant::now();
            }
        }
    }

    async fn propose_check(&self) -> Option<Index> {
        Some(self.group.propose(entries::check().encode_to_vec().into()).await.ok()?.0)
    }

    /// Reports the own hash, judges it, and as the leader writes a check that is due. Returns why this node must reload.
    async fn compare(&self, checks: &mut Checks, members: &Members, interval: Duration) -> Option<String> {
        let (status, own) = (self.group.status(), self.replica.digest());
        if let Some(own) = own.filter(|own| checks.announced.replace(*own) != Some(*own)) {
            members.say(DIGEST, own.to_string().into());
            checks.at = Instant::now();
        }
        let all = members.all();
        let member = |peer: &PeerId| all.iter().find(|it| peer_of_member(it).as_ref() == Some(peer));
        let digest = |peer: &PeerId| {
            let said = member(peer).filter(|it| it.data_format() == Some(FORMAT))?.extend_text(DIGEST)?;
            Digest::parse(said).filter(|it| Some(it.index) == own.map(|own| own.index))
        };
        let voters: Vec<_> = status.configuration.voters().map(|peer| (peer.clone(), digest(peer))).collect();

        let is_up = |peer: &PeerId| member(peer).is_some_and(|it| it.state == MemberState::Up);
        let is_lacking = voters.iter().any(|(peer, digest)| digest.is_none() && is_up(peer));
        let is_due = match is_lacking {
            true => own.is_none() && checks.written == 0 || checks.at.elapsed() >= checks.repeat.min(interval),
            false => checks.at.elapsed() >= interval,
        };
        if !is_lacking {
            checks.repeat = REPEAT;
        }
        if is_due
            && voters.len() > 1
            && self.is_leader()
            && self.formats.obstacle(FORMAT, &status.configuration).is_none()
        {
            checks.written = timeout(WAIT_MAX, self.propose_check()).await.ok().flatten().unwrap_or(checks.written);
            (checks.at, checks.repeat) = (Instant::now(), (checks.repeat * 2).min(interval));
        }

        let own = own.filter(|_| voters.iter().filter(|(_, digest)| digest.is_some()).count() > 1)?;
        let verdict = judge(self.group.me(), &own, &voters, status.leader.as_ref());
        let now = (own.index, verdict == Verdict::Agrees);
        let is_new = std::mem::replace(&mut checks.said, now) != now;
        if is_new {
            metrics::compared(now.1);
        }
        let difference = |peer| format!("the state at entry {} differs from that of {peer}", own.index);
        match verdict {
            Verdict::Undecided(peer) if is_new => warn!("{}; it is not known yet which is right", difference(peer)),
            Verdict::Differs(peer) => {
                let why = difference(peer);
                if let Err(error) = std::fs::write(self.folder.difference(), &why) {
                    error!(%error, "the difference cannot be noted for the next start");
                }
                return Some(why);
            }
            Verdict::Agrees | Verdict::Undecided(_) => {}
        }
        None
    }
}
