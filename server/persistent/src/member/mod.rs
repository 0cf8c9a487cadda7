//! This node as a member of Raft groups: their files, their port, and its role among the voters. [`RaftHost`] does that for any
//! groups. [`GroupMember`] is the one group of a Tandem or 1.4 cluster, `naming_persistent_service`.
//!
//! # Whose data a growing cluster keeps
//! | log of this node | logs of the other members | what happens |
//! |---|---|---|
//! | with data, from a time alone | none | it leads its group of one and adds the others, which get its data (`carry_over`) |
//! | empty, from a time alone | any | it drops its log and joins like a node without one (`carry_over`) |
//! | none | none | the members found the group together (`founding`) |
//! | none | at least one | it waits until the group adds it (`membership`) |
//! | with data, from a time alone | another group with data | the node stops and says which folder to remove (`membership`) |
//!
//! # Layout
//! - `host`: starts the groups and their port; `admission`: access to that port
//! - `stored`: opens log and snapshots, and decides what becomes of damaged ones
//! - `care`: watches over the replicas while the node runs
//! - `comparison`: whether a replica differs from those of the others
//! - [`identity`]: keeps the data of different clusters apart
//! - `carry_over`: turns the log of a standalone node into that of a cluster member
//! - `founding`: begins a group; `membership`: keeps the voters in line with the member list
//! - `stalled_election`: lets members without a complete log vote when no leader can be elected otherwise
//! - `leaving`: gives up leadership and vote before the node stops
//! - `naming_group`: what only [`GroupMember`] needs; [`formats`]: which data formats its members can apply

mod admission;
mod care;
mod carry_over;
mod comparison;
pub mod formats;
mod founding;
mod host;
pub mod identity;
mod leaving;
mod membership;
mod naming_group;
mod stalled_election;
mod stored;

use std::sync::{Arc, Weak};
use std::time::Duration;

use anyhow::Context as _;
use bytes::Bytes;
use futures::future::BoxFuture;
use prost::Message as _;
use serde_json::Value;
use tandem_cluster::callers::Callers;
use tandem_cluster::member::Member;
use tandem_cluster::members::Members;
use tandem_cluster::readiness::Status;
use tandem_common::tasks::{self, Tasks};
use tandem_database::Database;
use tandem_naming::model::ServiceId;
use tandem_naming::registry::Registry;
use tandem_naming::switches::Switches;
use tandem_naming::write::consistency::LocalReplica;
use tandem_raft::core::PeerId;
use tandem_raft::driver::RaftGroup;
use tandem_raft::format::ENTRY_BYTES_MAX;
use tandem_raft::transport::server::{Application, ApplicationCall};
use tandem_settings::Settings;
use tokio::time::Instant;

pub use self::carry_over::carry_over;
use self::formats::Formats;
pub use self::host::{GroupParts, HostedState, RaftHost, has_raft_host};
use self::naming_group::NamingGroup;
pub use self::stored::Stored;
pub use self::stored::reload_if_damaged;
use super::before_jraft::{BeforeJraft, Blocked};
use super::entries::GROUP;
use super::messages::{self, ReadRequest, WriteRequest};
use super::replica::Replica;
use super::state::{NamingData, NamingState};
use super::writer::Writer;
use super::writer::consensus::GroupConsensus;

/// The raft port is the HTTP port minus this number (compat/spec/jraft.md §1).
const PORT_OFFSET: i32 = 1000;
/// Time between two checks whether this node has caught up with the group. It begins short, because a single node
/// elects itself within milliseconds.
const CATCH_UP_MIN: Duration = Duration::from_millis(10);
const CATCH_UP_MAX: Duration = Duration::from_millis(250);
/// Longest wait of a client until a write that another member handled is visible here.
const APPLIED_MAX: Duration = Duration::from_millis(500);
/// Key in the `extendInfo` of member reports: leader, voters and term of each group (compat/spec/jraft.md §1).
const RAFT_META_DATA: &str = "raftMetaData";
/// Key in the `extendInfo` of member reports: the groups in which the member has entries, separated by commas.
const GROUPS_WITH_LOG: &str = "tandemGroupsWithLog";

/// This node as a member of the group.
#[derive(Debug)]
pub struct GroupMember {
    pub(crate) group: Arc<RaftGroup>,
    /// Handles persistent writes.
    pub writer: Arc<Writer>,
    pub(crate) host: Arc<RaftHost>,
    before_jraft: Arc<BeforeJraft>,
    pub(crate) replica: Arc<Replica>,
    formats: Arc<Formats>,
}

/// The parts of the node that a member needs.
#[derive(Debug)]
pub struct Dependencies<'a> {
    /// Settings of the node.
    pub settings: &'a Settings,
    /// The members; their list is already loaded.
    pub members: &'a Arc<Members>,
    /// Tells members from strangers.
    pub callers: &'a Arc<Callers>,
    /// Persistent services and instances are stored here.
    pub registry: &'a Arc<Registry>,
    /// Persistent switches are stored here.
    pub switches: &'a Arc<Switches>,
    /// Official members that have not switched to JRaft.
    pub before_jraft: &'a Arc<BeforeJraft>,
    /// An embedded one is filled from the log.
    pub database: &'a Arc<Database>,
}

impl GroupMember {
    /// Loads the stored data and joins the group.
    ///
    /// # Errors
    /// One sentence about the port or the disk.
    pub async fn start(stored: Stored, dependencies: Dependencies<'_>, tasks: &Tasks) -> anyhow::Result<Arc<Self>> {
        let Dependencies { settings, members, callers, registry, switches, before_jraft, database } = dependencies;
        let Stored { me, folder, store, archive } = stored;
        let (store, archive) = (Arc::new(store), Arc::new(archive));
        let has_log = members.own().is_some_and(|own| own.has_log() == Some(true));
        let mut host = RaftHost::new(me, folder.clone(), settings, members, callers)?;
        let data = Arc::new(NamingData::new(Arc::clone(registry), Arc::clone(switches)));
        let machine = NamingState::new(Arc::clone(&data), Arc::clone(&archive));
        let machine = match database.is_shared() {
            true => machine,
            false => machine.with_database(Arc::clone(database)),
        };
        let replica = Replica::new(machine, Arc::clone(&store));
        let formats = Arc::new(Formats::new(Arc::clone(members), Arc::clone(&replica)));
        let parts = GroupParts::new(store, archive, replica.machine());
        let started = tasks::wait(|| host.start_group(GROUP, parts, ENTRY_BYTES_MAX));
        let group = Arc::new(started.context("persistent data cannot be loaded")?);
        let consensus = GroupConsensus {
            group: Arc::clone(&group),
            client: Arc::clone(host.client()),
            forward_timeout: settings.raft.request_timeout,
            members: Arc::clone(members),
            before_jraft: Arc::clone(before_jraft),
            standalone: settings.standalone,
            formats: Arc::clone(&formats),
        };
        let writer = Arc::new(Writer::new(Arc::new(consensus), data, Arc::clone(registry), Arc::clone(switches)));
        if !database.is_shared() {
            let journal: Weak<Writer> = Arc::downgrade(&writer);
            database.write_through(journal);
        }
        let state =
            NamingGroup { replica: Arc::clone(&replica), formats: Arc::clone(&formats), writer: Arc::clone(&writer) };
        host.add(Arc::clone(&group), folder, Arc::new(state));
        let host = host.run(has_log, Arc::new(NacosCalls(Arc::clone(&writer))), tasks);
        let before_jraft = Arc::clone(before_jraft);
        let this = Arc::new(GroupMember { group, writer, host, before_jraft, replica, formats });
        tasks.keep("upkeep of the replica", Arc::clone(&this).keep_up(tasks.clone()));
        if !settings.standalone {
            tasks.keep("members of the old protocol", Arc::clone(&this.before_jraft).watch());
        }
        Ok(this)
    }

    /// The host of the group.
    pub fn host(&self) -> &RaftHost {
        &self.host
    }

    /// Waits until all committed entries are applied here, then lets clients in. Official nodes wait for a leader as
    /// well (compat/spec/membership.md §7.3). A node that was standalone waits for a second voter, so that every write
    /// it acknowledges is on two disks. Returns whether the data is here.
    pub async fn catch_up(self: Arc<Self>, _: Arc<Members>, status: Arc<Status>) -> bool {
        let (mut said, begun) = (false, Instant::now());
        loop {
            match self.group.read().await {
                Ok(_) if self.host.is_alone(&self.group) => {
                    if !std::mem::replace(&mut said, true) {
                        tracing::info!("this node has persistent data and waits until another member has a copy of it");
                    }
                }
                Ok(_) if self.host.begin_serving() => break status.consensus_is_ready(),
                // The host stops the node.
                Ok(_) => {}
                Err(error) => tracing::debug!(%error, "this node has not applied the data of the Raft group yet"),
            }
            if matches!(self.before_jraft.blocked(), Some(Blocked::TooOld { .. })) {
                // There may never be a leader, so the node serves everything that needs none.
                status.consensus_is_ready();
                return false;
            }
            if let Some(why) = self.group.failure() {
                tracing::error!(why, "this node left the Raft group, and no longer serves persistent data");
                return false;
            }
            tokio::time::sleep(begun.elapsed().clamp(CATCH_UP_MIN, CATCH_UP_MAX)).await;
        }
        let at = self.group.applied_index();
        tracing::info!(leader = ?self.group.status().leader, applied = at, "persistent data is loaded");
        true
    }
}

impl LocalReplica for GroupMember {
    fn holds(&self, id: &ServiceId) -> bool {
        self.writer.holds(id)
    }

    fn wait_until_applied(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            if tokio::time::timeout(APPLIED_MAX, self.group.read()).await.is_err() {
                tracing::debug!("this node has not yet applied a write of another member");
            }
        })
    }
}

fn peer_of(ip: &str, http_port: i32) -> Option<PeerId> {
    PeerId::parse(&format!("{ip}:{}", http_port - PORT_OFFSET))
}

/// The raft peer of a member. `None` if its HTTP port is too small for the offset.
pub fn peer_of_member(member: &Member) -> Option<PeerId> {
    peer_of(&member.ip, member.port)
}

/// The leader that a Tandem member reports. Official members go on reporting one that is gone.
pub fn leader_of(member: &Member) -> Option<&str> {
    group_of(member, GROUP).filter(|_| member.is_tandem())?["leader"].as_str()
}

/// What a member reports about a group.
fn group_of<'a>(member: &'a Member, group: &str) -> Option<&'a Value> {
    member.extend_info.get(RAFT_META_DATA)?["metaDataMap"].get(group)
}

fn voters_of(member: &Member, group: &str) -> Vec<PeerId> {
    let voters = group_of(member, group).and_then(|said| said["raftGroupMember"].as_array());
    voters.into_iter().flatten().filter_map(|voter| PeerId::parse(voter.as_str()?)).collect()
}

fn listed(members: &Members) -> Vec<PeerId> {
    members.all().iter().filter_map(peer_of_member).collect()
}

/// Whether a voter is known to be a Tandem node.
pub fn is_tandem(members: &Members, peer: &PeerId) -> bool {
    members.all().iter().any(|member| peer_of_member(member).as_ref() == Some(peer) && member.is_tandem())
}

/// Reads and writes that other members send to this node as the leader.
struct NacosCalls(Arc<Writer>);

impl Application for NacosCalls {
    fn call(&self, path: &str, message: Bytes) -> Option<ApplicationCall> {
        let writer = Arc::clone(&self.0);
        // The second names are those of 1.4.0 and before. Fields and their numbers are the same.
        Some(match path.strip_prefix(messages::PREFIX)? {
            "WriteRequest" | "Log" => {
                Box::pin(async move { Ok(writer.on_write(WriteRequest::decode(message)?).await.encode_to_vec()) })
            }
            "ReadRequest" | "GetRequest" => {
                Box::pin(async move { Ok(writer.on_read(ReadRequest::decode(message)?).await.encode_to_vec()) })
            }
            _ => return None,
        })
    }
}
