//! This node as a member of the group `naming_persistent_service`: its files, its port, and its role among the voters.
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
//! - `stored`: opens log and snapshots, and decides what becomes of damaged ones
//! - `care`: watches over the replica while the node runs
//! - `comparison`: whether the replica differs from those of the others
//! - [`formats`]: which data formats the members can apply
//! - [`identity`]: keeps the data of different clusters apart
//! - `carry_over`: turns the log of a standalone node into that of a cluster member
//! - [`maintenance`]: operator commands: leadership transfer, snapshot, other voters
//! - `admission`: access to the raft port
//! - `founding`: begins a group; `membership`: keeps the voters in line with the member list
//! - `leaving`: gives up leadership and vote before the node stops

mod admission;
mod care;
mod carry_over;
mod comparison;
pub mod formats;
mod founding;
pub mod identity;
mod leaving;
pub mod maintenance;
mod membership;
mod stored;

use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use anyhow::Context as _;
use bytes::Bytes;
use prost::Message as _;
use serde_json::json;
use tandem_cluster::callers::Callers;
use tandem_cluster::member::{HAS_LOG, Member};
use tandem_cluster::members::Members;
use tandem_cluster::readiness::Status;
use tandem_common::listener;
use tandem_common::settings::Settings;
use tandem_common::tasks::Tasks;
use tandem_database::Database;
use tandem_naming::model::ServiceId;
use tandem_naming::registry::Registry;
use tandem_naming::switches::Switches;
use tandem_raft::core::options::{Options, Timing};
use tandem_raft::core::{Configuration, PeerId};
use tandem_raft::driver::network::Readers;
use tandem_raft::driver::{GroupOptions, Parts, RaftGroup};
use tandem_raft::format::ENTRY_BYTES_MAX;
use tandem_raft::transport::client::RaftClient;
use tandem_raft::transport::peers::Peers;
use tandem_raft::transport::server::{Application, ApplicationCall, CONNECTIONS_MAX, RaftServer};
use tokio::net::TcpListener;
use tokio::time::Instant;

pub use self::carry_over::carry_over;
use self::formats::Formats;
use self::identity::Identity;
pub use self::membership::named_leader;
pub use self::stored::Stored;
pub use self::stored::reload_if_damaged;
use super::before_jraft::{BeforeJraft, Blocked};
use super::disk::folder::Folder;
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
/// Time between two heartbeats of a leader, ms. Tandem followers with short election timeouts depend on it.
const HEARTBEAT_MS: u64 = Timing::FAST.heartbeat_ms;

/// How long calls may take to finish when the node stops.
const DRAIN_MAX: Duration = Duration::from_secs(2);
/// Key in the `extendInfo` of member reports: leader, voters and term of each group (compat/spec/jraft.md §1).
const RAFT_META_DATA: &str = "raftMetaData";
/// Election timeout of a standalone node, ms.
const ALONE_MS: u64 = 10;

/// This node as a member of the group.
#[derive(Debug)]
pub struct GroupMember {
    pub(crate) group: Arc<RaftGroup>,
    /// Handles persistent writes.
    pub writer: Arc<Writer>,
    client: Arc<RaftClient>,
    before_jraft: Arc<BeforeJraft>,
    pub(crate) replica: Arc<Replica>,
    formats: Arc<Formats>,
    folder: Folder,
    identity: Arc<Identity>,
    /// Why the node must start again.
    restart: OnceLock<String>,
    /// Set once all committed entries were applied here.
    pub(crate) has_caught_up: OnceLock<()>,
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
        let identity = Arc::new(Identity::new(folder.clone(), Arc::clone(members)));
        let client = Arc::new(admission::client(members, Some(Arc::clone(&identity))));
        let initial = match settings.standalone {
            true => Configuration::of([me.clone()]),
            false => Configuration::default(),
        };
        let data = Arc::new(NamingData::new(Arc::clone(registry), Arc::clone(switches)));
        let machine = NamingState::new(Arc::clone(&data), Arc::clone(&archive));
        let machine = match database.is_shared() {
            true => machine,
            false => machine.with_database(Arc::clone(database)),
        };
        let replica = Replica::new(machine, Arc::clone(&store));
        let formats = Arc::new(Formats::new(Arc::clone(members), Arc::clone(&replica)));
        let readers = Arc::new(Readers::default());
        let options = GroupOptions {
            group: GROUP.to_owned(),
            me,
            initial,
            options: Options {
                timing: timing(settings, members),
                proposal_bytes_max: ENTRY_BYTES_MAX,
                ..Options::default()
            },
            snapshot_interval: Some(settings.raft.snapshot_interval).filter(|interval| !interval.is_zero()),
        };
        let listener = match settings.standalone {
            true => None,
            false => Some(listen(settings)?),
        };
        let parts = Parts {
            store,
            snapshots: archive as _,
            machine: replica.machine(),
            network: Arc::new(Peers::new(Arc::clone(&client))),
            readers: Arc::clone(&readers),
        };
        let started = tokio::task::spawn_blocking(move || RaftGroup::start(options, parts)).await?;
        let group = Arc::new(started.context("persistent data cannot be loaded")?);
        let consensus = GroupConsensus {
            group: Arc::clone(&group),
            client: Arc::clone(&client),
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
        let before_jraft = Arc::clone(before_jraft);
        let this = Arc::new(GroupMember {
            group,
            writer,
            client,
            before_jraft,
            replica,
            formats,
            folder,
            identity,
            restart: OnceLock::new(),
            has_caught_up: OnceLock::new(),
        });
        this.learn_identity(has_log);
        if let Some(listener) = listener {
            let application = Arc::new(NacosCalls(Arc::clone(&this.writer)));
            let admission = admission::OfMembers {
                callers: Arc::clone(callers),
                members: Arc::clone(members),
                group: Arc::clone(&this.group),
                identity: Arc::clone(&this.identity),
            };
            let server = RaftServer::new([Arc::clone(&this.group)], readers, application, Arc::new(admission));
            let server = Arc::new(server);
            let (stopping, tls) = (tasks.stopping(), members.tls().cloned());
            tasks.keep_until_done("raft port", async move {
                let connection = |stream, peer, stop| match tls.clone() {
                    Some(tls) => server.connection_after(admission::handshake(tls, stream), peer, stop),
                    None => server.connection(stream, peer, stop),
                };
                listener::serve(listener, CONNECTIONS_MAX, DRAIN_MAX, stopping, connection).await;
            });
        }
        this.spawn_upkeep(settings, members, tasks);
        if !settings.standalone {
            tasks.keep("members of the old protocol", Arc::clone(&this.before_jraft).watch());
        }
        Ok(this)
    }

    fn spawn_upkeep(self: &Arc<Self>, settings: &Settings, members: &Arc<Members>, tasks: &Tasks) {
        let (group, stopping) = (Arc::clone(&self.group), tasks.stopping());
        tasks.keep_until_done("raft", async move {
            stopping.await;
            group.stop().await;
        });
        let group = Arc::clone(&self.group);
        tasks.keep("raft group", async move { group.panicked().await });
        tasks.keep("care of the replica", Arc::clone(self).care(settings.clone(), Arc::clone(members), tasks.clone()));
        if settings.standalone {
            return;
        }
        tasks.keep("raft metadata", report_group(Arc::clone(&self.group), Arc::clone(members)));
        let size = settings.members.discovery.as_ref().map(|discovery| discovery.size);
        tasks.spawn("founding of the raft group", Arc::clone(self).found(Arc::clone(members), size));
        let follow = Arc::clone(self).follow(settings.clone(), Arc::clone(members), tasks.clone());
        tasks.keep("raft membership", follow);
    }

    /// Waits until all committed entries are applied here, then lets clients in. Official nodes wait for a leader as
    /// well (compat/spec/membership.md §7.3). A node that was standalone waits for a second voter, so that every write
    /// it acknowledges is on two disks. Returns whether the data is here.
    pub async fn catch_up(self: Arc<Self>, members: Arc<Members>, status: Arc<Status>) -> bool {
        let (mut said, begun) = (false, Instant::now());
        loop {
            match self.group.read().await {
                Ok(_) if self.is_alone(&members) => {
                    if !std::mem::replace(&mut said, true) {
                        tracing::info!("this node has persistent data and waits until another member has a copy of it");
                    }
                }
                // `care` stops the node.
                Ok(_) if self.reason_to_stop().is_some() => {}
                Ok(_) => {
                    self.announce_serving();
                    break status.consensus_is_ready();
                }
                Err(error) => tracing::debug!(%error, "the data of the group is not applied here yet"),
            }
            if matches!(self.before_jraft.blocked(), Some(Blocked::TooOld { .. })) {
                // There may never be a leader, so the node serves everything that needs none.
                status.consensus_is_ready();
                return false;
            }
            if let Some(why) = self.group.failure() {
                tracing::error!(why, "this node left the group; persistent data is not served");
                return false;
            }
            tokio::time::sleep(begun.elapsed().clamp(CATCH_UP_MIN, CATCH_UP_MAX)).await;
        }
        self.has_caught_up.get_or_init(|| ());
        let at = self.group.applied_index();
        tracing::info!(leader = ?self.group.status().leader, applied = at, "persistent data is here");
        true
    }

    /// Waits until all entries that are committed now are applied here, but not longer than `APPLIED_MAX`.
    pub async fn wait_until_applied(&self) {
        if tokio::time::timeout(APPLIED_MAX, self.group.read()).await.is_err() {
            tracing::debug!("a write of another member is not applied here yet");
        }
    }

    /// The number of voters in the group.
    pub fn voters(&self) -> usize {
        self.group.status().configuration.peers.len()
    }

    /// Whether this node knows a leader.
    pub fn has_leader(&self) -> bool {
        self.group.status().leader.is_some()
    }

    /// Whether the group has a record of the service.
    pub fn holds(&self, id: &ServiceId) -> bool {
        self.writer.holds(id)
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
    member.extend_info.get(RAFT_META_DATA).filter(|_| member.is_tandem())?["metaDataMap"][GROUP]["leader"].as_str()
}

fn listed(members: &Members) -> Vec<PeerId> {
    members.all().iter().filter_map(peer_of_member).collect()
}

pub(super) fn is_tandem(members: &Members, peer: &PeerId) -> bool {
    members.all().iter().any(|member| peer_of_member(member).as_ref() == Some(peer) && member.is_tandem())
}

/// Timeouts of the group. Short ones work only if all members use them; a member of unknown kind counts as official.
fn timing(settings: &Settings, members: &Members) -> Timing {
    let asked = settings.raft.election_timeout.map(|timeout| u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX));
    let official = Timing { heartbeat_ms: HEARTBEAT_MS, ..Timing::OFFICIAL };
    if settings.standalone {
        // There are no other members to wait for.
        return Timing { election_ms: ALONE_MS, election_spread_ms: 1, ..Timing::FAST };
    }
    let election = if members.peers().iter().all(Member::is_tandem) {
        asked.unwrap_or(Timing::FAST.election_ms)
    } else {
        asked.unwrap_or(official.election_ms).max(official.election_ms)
    };
    match election {
        ms if ms == Timing::FAST.election_ms => Timing::FAST,
        ms if ms == official.election_ms => official,
        ms => Timing {
            election_ms: ms,
            election_spread_ms: (ms / 5).max(100),
            heartbeat_ms: HEARTBEAT_MS.min(ms / 5),
            lease_ms: ms * 9 / 10,
            heartbeat_timeout_ms: (ms / 2).max(100),
            call_timeout_ms: ms.clamp(1_000, official.call_timeout_ms),
        },
    }
}

fn listen(settings: &Settings) -> anyhow::Result<TcpListener> {
    let port = settings.port.saturating_sub(PORT_OFFSET as u16);
    listener::listen(settings.listen, port)
        .with_context(|| format!("cannot listen on port {port}, where members call each other (server.port less 1000)"))
}

/// Adds leader, voters and term to the reports of this node, as official members do (compat/spec/jraft.md §1).
async fn report_group(group: Arc<RaftGroup>, members: Arc<Members>) {
    let mut statuses = group.watch_status();
    loop {
        let status = statuses.borrow_and_update().clone();
        let voters: Vec<&str> = status.configuration.peers.iter().map(PeerId::as_str).collect();
        let mut of_group = json!({"leader": status.leader.as_ref().map(PeerId::as_str), "raftGroupMember": voters, "term": status.term});
        if let (Some(why), Some(fields)) = (group.failure(), of_group.as_object_mut()) {
            fields.insert("errMsg".to_owned(), why.into());
        }
        // A member that still receives the log is not a voter yet.
        if status.leader.is_some() && status.configuration.contains(group.me()) {
            members.say(HAS_LOG, true.to_string().into());
        }
        members.say(RAFT_META_DATA, json!({"metaDataMap": {(GROUP): of_group}}));
        if statuses.changed().await.is_err() {
            // The group has stopped.
            return std::future::pending().await;
        }
    }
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
