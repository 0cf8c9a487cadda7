//! The Raft groups of this node, behind one port. The host knows nothing of their entries but what [`HostedState`] says.

use std::fmt::Debug;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::Context as _;
use bytes::Bytes;
use futures::future::{BoxFuture, join_all, select_all};
use serde_json::{Value, json};
use tandem_cluster::callers::Callers;
use tandem_cluster::member::{HAS_LOG, Member};
use tandem_cluster::members::Members;
use tandem_common::listener;
use tandem_common::tasks::Tasks;
use tandem_raft::core::message::Status;
use tandem_raft::core::options::{Options, Timing};
use tandem_raft::core::store::{StateMachine, StoreError};
use tandem_raft::driver::network::Readers;
use tandem_raft::driver::{GroupOptions, Parts, RaftGroup};
use tandem_raft::snapshot::Archive;
use tandem_raft::store::Journal;
use tandem_raft::transport::cli_client;
use tandem_raft::transport::client::RaftClient;
use tandem_raft::transport::peers::Peers;
use tandem_raft::transport::server::{Application, CONNECTIONS_MAX, RaftServer};
use tandem_raft::{Configuration, Index, PeerId};
use tandem_settings::Settings;
use tokio::net::TcpListener;

use super::identity::Identity;
use super::{GROUPS_WITH_LOG, PORT_OFFSET, RAFT_META_DATA, admission};
use crate::cluster_id::ClusterId;
use crate::disk::folder::Folder;
use crate::replica::digest::Digest;

/// Time between two heartbeats of a leader, ms. Tandem followers with short election timeouts depend on it.
const HEARTBEAT_MS: u64 = Timing::FAST.heartbeat_ms;
/// Election timeout of a standalone node, ms.
const ALONE_MS: u64 = 10;
/// How long calls may take to finish when the node stops.
const DRAIN_MAX: Duration = Duration::from_secs(2);

/// The replicated state of a group, as its host needs it.
pub trait HostedState: Debug + Send + Sync {
    /// Notes that this node founds the group.
    fn founded(&self);
    /// The entry at which every member hashes its state. `None` while one of these voters cannot take it.
    fn check_entry(&self, voters: &Configuration) -> Option<Bytes>;
    /// Hashes the present state, which has at least the entries up to this one. Blocks.
    fn hash(&self, applied: Index);
    /// The latest hash.
    fn digest(&self) -> Option<Digest>;
    /// Verifies log and snapshot. Blocks.
    fn verify_files(&self);
    /// Why log and snapshots cannot make the state any more.
    fn damage(&self) -> Option<String>;
    /// Why no entries are applied at the moment.
    fn stalled(&self) -> Option<String>;
    /// The id of the cluster, if the log has brought one.
    fn noted_cluster(&self) -> Option<ClusterId>;
    /// As the leader, writes the id into the log, unless a voter cannot take it.
    fn note_cluster<'a>(&'a self, raft: &'a RaftGroup, id: ClusterId) -> BoxFuture<'a, ()>;
}

/// The files and the state machine with which a group starts.
pub struct GroupParts {
    log: Arc<Journal>,
    archive: Arc<Archive>,
    machine: Box<dyn StateMachine>,
}

impl GroupParts {
    /// The machine takes its snapshots from `archive`.
    pub fn new(log: Arc<Journal>, archive: Arc<Archive>, machine: Box<dyn StateMachine>) -> Self {
        GroupParts { log, archive, machine }
    }
}

/// A running group.
#[derive(Debug)]
pub(super) struct HostedGroup {
    pub(super) raft: Arc<RaftGroup>,
    pub(super) folder: Folder,
    pub(super) state: Arc<dyn HostedState>,
    pub(super) is_optional: bool,
}

impl HostedGroup {
    pub(super) fn is_led_here(&self) -> bool {
        self.raft.status().leader.as_ref() == Some(self.raft.me())
    }

    /// The entry of this group in the reports (compat/spec/jraft.md §1).
    fn described(&self) -> (String, Value) {
        let status = self.raft.status();
        let voters: Vec<&str> = status.configuration.peers.iter().map(PeerId::as_str).collect();
        let mut fields = json!({"leader": status.leader.as_ref().map(PeerId::as_str), "raftGroupMember": voters, "term": status.term});
        if let Some(why) = self.raft.failure() {
            fields["errMsg"] = why.into();
        }
        (self.raft.name().to_owned(), fields)
    }
}

/// Founds the groups of a node, keeps their voters, compares and repairs their replicas, and guards the id of the cluster.
#[derive(Debug)]
pub struct RaftHost {
    pub(super) me: PeerId,
    pub(super) settings: Settings,
    pub(super) members: Arc<Members>,
    pub(super) callers: Arc<Callers>,
    pub(super) client: Arc<RaftClient>,
    pub(super) identity: Arc<Identity>,
    /// The first group has the id of the cluster.
    pub(super) groups: Vec<HostedGroup>,
    /// Why the node must start again.
    pub(super) restart: OnceLock<String>,
    /// Set once the node serves the data of the groups.
    pub(super) has_served: OnceLock<()>,
    readers: Arc<Readers>,
    listener: Option<TcpListener>,
}

impl RaftHost {
    /// Takes the Raft port. `folder` has the id of the cluster.
    ///
    /// # Errors
    /// One sentence about the port.
    pub fn new(
        me: PeerId,
        folder: Folder,
        settings: &Settings,
        members: &Arc<Members>,
        callers: &Arc<Callers>,
    ) -> anyhow::Result<Self> {
        let port = settings.port.saturating_sub(PORT_OFFSET as u16);
        let listener = (!settings.standalone).then(|| listener::listen(settings.listen, port)).transpose();
        let listener = listener.with_context(|| {
            format!("cannot listen on port {port}, which members use to call each other (server.port - 1000)")
        })?;
        let identity = Arc::new(Identity::new(folder, Arc::clone(members)));
        Ok(RaftHost {
            me,
            settings: settings.clone(),
            members: Arc::clone(members),
            callers: Arc::clone(callers),
            client: Arc::new(admission::client(members, Some(Arc::clone(&identity)))),
            identity,
            groups: Vec::new(),
            restart: OnceLock::new(),
            has_served: OnceLock::new(),
            readers: Arc::default(),
            listener,
        })
    }

    /// Loads a group whose entries have at most this size, and starts it. Blocks.
    ///
    /// # Errors
    /// If its data cannot be loaded.
    pub fn start_group(&self, name: &str, parts: GroupParts, entry_bytes_max: usize) -> Result<RaftGroup, StoreError> {
        let options = GroupOptions {
            group: name.to_owned(),
            me: self.me.clone(),
            initial: Configuration::of(self.settings.standalone.then(|| self.me.clone())),
            options: Options { timing: self.timing(), proposal_bytes_max: entry_bytes_max, ..Options::default() },
            snapshot_interval: Some(self.settings.raft.snapshot_interval).filter(|interval| !interval.is_zero()),
        };
        let parts = Parts {
            store: parts.log,
            snapshots: parts.archive,
            machine: parts.machine,
            network: Arc::new(Peers::new(Arc::clone(&self.client))),
            readers: Arc::clone(&self.readers),
        };
        RaftGroup::start(options, parts)
    }

    /// Takes a started group under its care. `folder` has its log and snapshots.
    pub fn add(&mut self, raft: Arc<RaftGroup>, folder: Folder, state: Arc<dyn HostedState>) {
        self.groups.push(HostedGroup { raft, folder, state, is_optional: false });
    }

    /// As [`Self::add`], for a group that not all members host. The node neither waits for such a group nor stops with it, and does
    /// not compare its replicas.
    pub fn add_optional(&mut self, raft: Arc<RaftGroup>, folder: Folder, state: Arc<dyn HostedState>) {
        self.groups.push(HostedGroup { raft, folder, state, is_optional: true });
    }

    /// The groups without which the node does not serve.
    pub(super) fn required(&self) -> impl Iterator<Item = &HostedGroup> {
        self.groups.iter().filter(|group| !group.is_optional)
    }

    /// Serves the port, and begins the upkeep. `has_log` says whether any group has started with a log.
    pub fn run(mut self, has_log: bool, application: Arc<dyn Application>, tasks: &Tasks) -> Arc<Self> {
        let listener = self.listener.take();
        let this = Arc::new(self);
        this.learn_identity(has_log);
        let (host, stopping) = (Arc::clone(&this), tasks.stopping());
        let stopped = async move {
            stopping.await;
            join_all(host.groups.iter().map(|group| group.raft.stop())).await;
        };
        let host = Arc::clone(&this);
        tasks.keep("raft groups", async move {
            select_all(host.groups.iter().map(|group| Box::pin(group.raft.panicked()))).await;
        });
        tasks.keep("care of the replicas", Arc::clone(&this).care(tasks.clone()));
        let Some(listener) = listener else {
            tasks.keep_until_done("raft", stopped);
            return this;
        };
        let rafts = this.groups.iter().map(|group| Arc::clone(&group.raft));
        let server = Arc::new(RaftServer::new(rafts, Arc::clone(&this.readers), application, Arc::clone(&this) as _));
        let tls = this.members.tls().cloned();
        tasks.keep_until_done("raft port", async move {
            let connection = |stream, peer, stop| match tls.clone() {
                Some(tls) => server.connection_after(admission::handshake(tls, stream), peer, stop),
                None => server.connection(stream, peer, stop),
            };
            // The port stays open while leaders hand over.
            listener::serve(listener, CONNECTIONS_MAX, DRAIN_MAX, stopped, connection).await;
        });
        tasks.keep("raft metadata", Arc::clone(&this).report());
        let (host, all) = (Arc::clone(&this), tasks.clone());
        tasks.keep("raft membership", async move {
            let maintain = async |group: &HostedGroup| {
                tokio::join!(host.found(group), host.follow(group, &all), host.end_stalled_elections(&group.raft))
            };
            join_all(host.groups.iter().map(maintain)).await;
        });
        this
    }

    /// The client for the Raft ports of the members.
    pub fn client(&self) -> &Arc<RaftClient> {
        &self.client
    }

    /// Whether this node knows a leader of each required group.
    pub fn has_leaders(&self) -> bool {
        self.required().all(|group| group.raft.status().leader.is_some())
    }

    /// Waits until all that the required groups have committed is applied here. Returns false if a leader does not confirm that.
    pub async fn is_current(&self) -> bool {
        join_all(self.required().map(|group| group.raft.read())).await.iter().all(Result::is_ok)
    }

    /// The Raft address of the leader of the first group.
    pub fn leader(&self) -> Option<String> {
        Some(self.groups.first()?.raft.status().leader.as_ref()?.to_string())
    }

    /// Whether this node leads the first group.
    pub fn is_leader(&self) -> bool {
        self.groups.first().is_some_and(HostedGroup::is_led_here)
    }

    /// The number of voters in the first group.
    pub fn voters(&self) -> usize {
        self.groups.first().map_or(0, |group| group.raft.status().configuration.peers.len())
    }

    /// Runs an operator's command in one group, or in all.
    ///
    /// # Errors
    /// The message of the member that refused it.
    pub async fn maintain(&self, group: Option<&str>, command: &str, value: &str) -> Result<(), String> {
        let meant: Vec<_> = self.groups.iter().filter(|it| group.is_none_or(|name| name == it.raft.name())).collect();
        if meant.is_empty() {
            return Err(format!("not this raft group : {}", group.unwrap_or_default()));
        }
        for HostedGroup { raft, .. } in meant {
            cli_client::maintain(&self.client, raft, command, value).await?;
        }
        Ok(())
    }

    /// Timeouts of the groups. Short ones work only if all members use them; a member of unknown kind counts as official.
    pub(super) fn timing(&self) -> Timing {
        if self.settings.standalone {
            // There are no other members to wait for.
            return Timing { election_ms: ALONE_MS, election_spread_ms: 1, ..Timing::FAST };
        }
        let asked = self.settings.raft.election_timeout.map(|it| u64::try_from(it.as_millis()).unwrap_or(u64::MAX));
        let official = Timing { heartbeat_ms: HEARTBEAT_MS, ..Timing::OFFICIAL };
        let election = if self.members.all().iter().all(has_raft_host) {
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

    /// Adds leader, voters and term of each group to the reports of this node, as official members do.
    async fn report(self: Arc<Self>) {
        let mut statuses: Vec<_> = self.groups.iter().map(|group| group.raft.watch_status()).collect();
        let says_log = self.members.own().is_some_and(|own| own.extend_text(HAS_LOG).is_some());
        loop {
            // A member that still receives the log is not a voter yet.
            let is_voter = |status: Status| status.leader.is_some() && status.configuration.contains(&self.me);
            if says_log && self.required().all(|group| is_voter(group.raft.status())) {
                self.members.say(HAS_LOG, true.to_string().into());
            }
            if self.members.is_of_nacos_2() {
                let with_log = self.groups.iter().filter(|group| group.raft.status().has_entries);
                let names: Vec<&str> = with_log.map(|group| group.raft.name()).collect();
                self.members.say(GROUPS_WITH_LOG, names.join(",").into());
            }
            let groups: serde_json::Map<_, _> = self.groups.iter().map(HostedGroup::described).collect();
            self.members.say(RAFT_META_DATA, json!({"metaDataMap": groups}));
            if select_all(statuses.iter_mut().map(|status| Box::pin(status.changed()))).await.0.is_err() {
                // A group has stopped.
                return std::future::pending().await;
            }
        }
    }
}

/// Whether a member runs its groups as this node does. In a cluster of Nacos 2.x, a node without the peer stream counts as
/// an official member.
pub fn has_raft_host(member: &Member) -> bool {
    member.is_tandem() && (!member.speaks_nacos_2() || member.streams())
}
