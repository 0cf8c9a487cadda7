//! This node in one Raft group: its files, the way of a write to the leader, and the voters.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use futures::future::join_all;
use serde_json::{Value, json};
use tandem_cluster::member::{Member, MemberState};
use tandem_cluster::members::Members;
use tandem_common::clock;
use tandem_common::settings::Settings;
use tandem_naming::error::NamingError;
use tandem_persistent::disk::folder::Folder;
use tandem_persistent::member::{carry_over, named_leader, peer_of_member};
use tandem_persistent::messages::{self, Forwarded, Response, WriteRequest};
use tandem_raft::core::message::{self, LogId, MembershipChange, Request, Role, VoteRequest};
use tandem_raft::core::options::Options;
use tandem_raft::driver::network::{Network as _, Readers};
use tandem_raft::driver::{GroupOptions, NotDone, Parts, RaftGroup};
use tandem_raft::snapshot::Archive;
use tandem_raft::store::Journal;
use tandem_raft::transport::cli_client::add_peer;
use tandem_raft::transport::client::RaftClient;
use tandem_raft::transport::peers::Peers;
use tandem_raft::{Configuration, PeerId, private};
use tokio::sync::RwLock;
use tokio::time::{Instant, sleep, timeout_at};

use super::machine::{self, Machine, Records, Shown};

/// Key in the `extendInfo` of reports: leader, voters and term of each group.
pub(super) const RAFT_META_DATA: &str = "raftMetaData";
/// Time limit of a write or a read, including the wait for a leader.
const REQUEST_MAX: Duration = Duration::from_secs(8);
const RETRY: Duration = Duration::from_millis(50);
/// How long a client waits until its committed write shows at this node.
const APPLIED_MAX: Duration = Duration::from_millis(500);
/// Time between two comparisons of voters and member list.
const UPKEEP: Duration = Duration::from_secs(1);
/// A voter is removed after it was missing from the member list this many times in a row.
const GONE_FOR: u32 = 5;
const ASK_MAX: Duration = Duration::from_millis(500);
/// How the response of a member that does not lead begins.
const NO_LEADER: &str = "Could not find leader";

/// The parts that all groups of a node share.
pub(super) struct Common {
    pub(super) me: PeerId,
    pub(super) members: Arc<Members>,
    pub(super) client: Arc<RaftClient>,
    pub(super) readers: Arc<Readers>,
    pub(super) shown: Shown,
    pub(super) settings: Settings,
    /// Whether this node takes no write as a leader. Each write holds the lock until its outcome.
    pub(super) is_frozen: RwLock<bool>,
}

impl Common {
    pub(super) fn listed(&self) -> Vec<PeerId> {
        self.members.all().iter().filter_map(peer_of_member).collect()
    }
}

pub(super) struct Group {
    pub(super) raft: Arc<RaftGroup>,
    common: Arc<Common>,
    /// Fails for a write that members could not apply.
    check: fn(&WriteRequest) -> anyhow::Result<()>,
}

impl Group {
    /// Loads log and snapshot from a folder of the group's name. Blocks.
    pub(super) fn start<R: Records>(common: &Arc<Common>, within: &Path) -> anyhow::Result<Self> {
        let folder = Folder::at(within.join(R::GROUP));
        let start = || {
            private::folder(folder.path())?;
            let (log, archive) = (Journal::open(&folder.log())?, Archive::open(folder.snapshots())?);
            carry_over(&log, &common.me)?;
            let options = GroupOptions {
                group: R::GROUP.to_owned(),
                me: common.me.clone(),
                initial: Configuration::default(),
                options: Options::default(),
                snapshot_interval: Some(common.settings.raft.snapshot_interval).filter(|it| !it.is_zero()),
            };
            let parts = Parts {
                store: Arc::new(log),
                snapshots: Arc::new(archive.clone()),
                machine: Box::new(Machine { records: R::default(), shown: common.shown.clone(), archive }),
                network: Arc::new(Peers::new(Arc::clone(&common.client))),
                readers: Arc::clone(&common.readers),
            };
            anyhow::Ok(RaftGroup::start(options, parts)?)
        };
        let raft = start().with_context(|| format!("{} cannot be used", folder.path().display()))?;
        Ok(Group { raft: Arc::new(raft), common: Arc::clone(common), check: |request| R::parse(request).map(drop) })
    }

    fn without_leader(&self) -> NamingError {
        NamingError::Nacos(500, format!("The Raft Group [{}] did not find the Leader node", self.raft.name()))
    }

    /// Waits until all that is committed now is applied here.
    pub(super) async fn read(&self) -> Result<(), NamingError> {
        let read = async {
            while self.raft.read().await.is_err() {
                sleep(RETRY).await;
            }
        };
        timeout_at(Instant::now() + REQUEST_MAX, read).await.map_err(|_| self.without_leader())
    }

    /// Commits a write. A write with an unknown outcome is not repeated, because that could undo a later write.
    pub(super) async fn write(&self, request: WriteRequest) -> Result<(), NamingError> {
        let Common { me, client, settings, .. } = &*self.common;
        let end = Instant::now() + REQUEST_MAX;
        while Instant::now() < end {
            let leader = self.raft.status().leader;
            let sent = match &leader {
                None => Forwarded::NotSent(String::new()),
                Some(leader) if leader == me => match timeout_at(end, self.on_write(request.clone())).await {
                    Ok(response) => Forwarded::Answered(response),
                    Err(late) => Forwarded::Unknown(late.to_string()),
                },
                Some(leader) => messages::forward(client, leader, request.clone(), settings.raft.request_timeout).await,
            };
            match sent {
                Forwarded::Answered(Response { success: true, .. }) => {
                    if leader.as_ref() != Some(me) {
                        let _ = tokio::time::timeout(APPLIED_MAX, self.raft.read()).await;
                    }
                    return Ok(());
                }
                Forwarded::Answered(Response { err_msg, .. }) if err_msg.starts_with(NO_LEADER) => sleep(RETRY).await,
                Forwarded::NotSent(_) => sleep(RETRY).await,
                Forwarded::Answered(Response { err_msg: why, .. }) | Forwarded::Unknown(why) => {
                    let message = format!("the Raft group {} has not confirmed the write: {why}", self.raft.name());
                    return Err(NamingError::Nacos(500, message));
                }
            }
        }
        Err(self.without_leader())
    }

    /// Handles a write as the leader.
    pub(super) async fn on_write(&self, request: WriteRequest) -> Response {
        let failed = |err_msg| Response { err_msg, ..Response::default() };
        if let Err(error) = (self.check)(&request) {
            return failed(format!("{error:#}"));
        }
        let is_frozen = self.common.is_frozen.read().await;
        if *is_frozen {
            return failed("`tandem-server finish` is under way".to_owned());
        }
        match self.raft.propose(machine::entry(&request)).await {
            Ok(_) => Response { success: true, ..Response::default() },
            Err(NotDone::Refused(_)) if self.raft.status().role != Role::Leader => {
                failed(format!("{NO_LEADER} : {}", self.raft.name()))
            }
            Err(error) => failed(error.to_string()),
        }
    }

    /// The entry of this group in the reports.
    pub(super) fn described(&self) -> Value {
        let status = self.raft.status();
        let voters: Vec<_> = status.configuration.peers.iter().map(PeerId::as_str).collect();
        json!({"leader": status.leader.as_ref().map(PeerId::as_str), "raftGroupMember": voters, "term": status.term})
    }

    /// Whether every other member says that it has no log.
    async fn is_new(&self) -> bool {
        let Common { me, client, members, .. } = &*self.common;
        let has_no_log = async |peer: Member| {
            if peer.is_tandem() {
                let groups = peer.extend_info.get(RAFT_META_DATA);
                let term = groups.map(|all| &all["metaDataMap"][self.raft.name()]["term"]);
                return peer.state == MemberState::Up && term.is_some_and(|term| term == 0);
            }
            // An official member does not report it. It would vote for an empty log only if its own is empty.
            let Some(to) = peer_of_member(&peer) else { return false };
            let empty = VoteRequest { from: me.clone(), term: 1, last: LogId::default(), pre_vote: true };
            let asked = Peers::new(Arc::clone(client)).call(self.raft.name(), &to, Request::Vote(empty), ASK_MAX);
            matches!(asked.await, Ok(message::Response::Vote { granted: true, .. }))
        };
        join_all(members.peers().into_iter().map(has_no_log)).await.into_iter().all(|is_empty| is_empty)
    }

    /// Keeps the voters in line with the member list, as official members do, until dropped.
    pub(super) async fn follow_members(&self) {
        let (me, mut gone) = (&self.common.me, 0);
        loop {
            let (status, listed) = (self.raft.status(), self.common.listed());
            let voters = status.configuration.peers;
            if voters.is_empty() && self.is_new().await {
                self.raft.found(Configuration::of(listed.clone()));
            } else if (!voters.contains(me) || status.leader.is_none()) && self.common.members.is_named() {
                self.ask_in(&listed).await;
            }
            let unlisted = voters.into_iter().find(|voter| !listed.contains(voter));
            gone = if unlisted.is_some() { gone + 1 } else { 0 };
            if let Some(peer) = unlisted.filter(|_| gone >= GONE_FOR && status.role == Role::Leader) {
                let removed = self.raft.change_peers(MembershipChange::Remove(peer.clone())).await;
                tracing::info!(group = self.raft.name(), %peer, ?removed, "removed: it left the member list");
            }
            clock::next_tick(UPKEEP).await;
        }
    }

    async fn ask_in(&self, listed: &[PeerId]) {
        let (Common { me, client, .. }, group) = (&*self.common, self.raft.name());
        if let Some(leader) = named_leader(group, client, me, listed).await {
            let added = add_peer(client, group, &leader, me).await;
            tracing::debug!(group, %leader, ?added, "asked to be added");
        }
    }
}
