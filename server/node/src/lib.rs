//! A running node without its ports: it starts the services, watches their health, and stops them.
//!
//! # Layout
//! - [`start`]: the settings with which a node starts, or why it does not; [`reload`]: settings that change while it runs
//! - [`home`]: data from earlier runs
//! - [`tls`], [`istio`], [`console_files`]: the certificates and files that the ports need
//! - [`connections`], [`large_requests`], [`lacks`]: what the HTTP and gRPC ports share
//! - [`command_api`]: what the commands of `tandem-server` ask a running node; [`host_load`]: the load of its host
//! - `replication`: all that depends on the kind of cluster; `nacos2`: the clients of one that has finished
//! - `life`: takes a share of the services when the node is ready, and hands it over before it stops
//! - `health`: alarms, and when the node sends its clients away
//! - `upkeep`: the background work of naming
//! - `agreement`: keeps the node out until its settings match those of its cluster; `differing_members`: later differences
//! - `access`: the reset of a password, and the audit of the member list; `logouts`: lets them count at every member

pub mod access;
mod agreement;
pub mod command_api;
pub mod connections;
pub mod console_files;
mod differing_members;
mod health;
pub mod home;
pub mod host_load;
pub mod istio;
pub mod lacks;
pub mod large_requests;
mod life;
pub mod logouts;
mod nacos2;
pub mod reload;
pub mod replication;
pub mod start;
pub mod tls;
mod upkeep;

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use anyhow::Context as _;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tandem_ai::AiState;
use tandem_auth::Auth;
use tandem_cluster::callers::Callers;
use tandem_cluster::leave::Departures;
use tandem_cluster::lookup::Lookup;
use tandem_cluster::member::COMPAT;
use tandem_cluster::members::Members;
use tandem_cluster::readiness::Status;
use tandem_cluster::reporter::Reporter;
use tandem_cluster::secret::PROOF;
use tandem_common::budget::Asker;
use tandem_common::clock;
use tandem_common::compat::Compat;
use tandem_common::limits::Budgets;
use tandem_common::peers::client::{Locate, PeerClient};
use tandem_common::peers::transport::PeerHttp;
use tandem_common::tasks::Tasks;
use tandem_common::telemetry::audit::{self, AuditLog};
use tandem_common::telemetry::metrics;
use tandem_config::Configs;
use tandem_database::{Database, DatabaseError};
use tandem_distro::Distro;
use tandem_naming::push::PushCount;
use tandem_naming::push::subscribers::Subscribers;
use tandem_naming::registry::Registry;
use tandem_naming::switches::Switches;
use tandem_naming::write::consistency::Consistency;
use tandem_naming_service::sessions::Sessions;
use tandem_naming_service::{NamingDependencies, NamingService};
use tandem_persistent::before_jraft::BeforeJraft;
use tandem_persistent::disk::folder::Folder;
use tandem_persistent::member::{GroupMember, RaftHost, formats, identity};
use tandem_settings::auth::{Access, OperatorSide};
use tandem_settings::storage::StorageSettings;
use tandem_settings::{Settings, discovery};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::agreement::Agreement;
use crate::connections::Connections;
use crate::console_files::ConsoleFiles;
use crate::health::Health;
use crate::lacks::Lacks;
use crate::large_requests::LargeRequests;
use crate::logouts::SharedLogouts;
use crate::replication::Replication;

/// Longest time that background work may take to end when the node stops.
const STOP_MAX: Duration = Duration::from_secs(5);

/// Longest time that authentication waits for its first password before it comes on.
const FIRST_PASSWORD_MAX: Duration = Duration::from_secs(2);

/// Time between two proofs of the secret. Each is valid for minutes.
const PROOF_PERIOD: Duration = Duration::from_secs(10);

/// Why the node cannot serve a request at the moment. The client may try again.
#[derive(Debug, Clone, Copy, thiserror::Error)]
#[error("{0}")]
pub struct Unavailable(pub &'static str);

/// A running node: handles of its parts. The parts do not know the node.
#[derive(Debug)]
pub struct Node {
    /// Settings of the operator.
    pub settings: Settings,
    this: Weak<Node>,
    health: Health,
    agreement: Agreement,
    /// Whether all callers must log in, and whether operators must. Unlike the settings, these follow changed files.
    logins: [AtomicBool; 2],
    /// The side of operators that is exempt from that.
    open_side: Mutex<Option<OperatorSide>>,
    /// The settings of authentication, if they have changed since the start.
    changed_access: Mutex<Option<Access>>,
    /// Takes writes to instances, from every protocol.
    pub naming: Arc<NamingService>,
    sessions: Arc<Sessions>,
    /// Services and instances.
    pub registry: Arc<Registry>,
    /// Passes writes to persistent data to the consensus group.
    pub consistency: Arc<Consistency>,
    /// Settings that operators change at run time.
    pub switches: Arc<Switches>,
    /// Clients that get changes by UDP.
    pub subscribers: Arc<Subscribers>,
    /// The gRPC clients, once that port is served.
    pub connections: OnceLock<Arc<dyn Connections>>,
    /// Statistics of pushes.
    pub pushes: Arc<PushCount>,
    /// The members of the cluster.
    pub members: Arc<Members>,
    /// Tells members and operators from other callers.
    pub callers: Arc<Callers>,
    /// Sends the reports of this node.
    reporter: Reporter,
    /// Whether the other members were told that this node serves.
    has_joined: Arc<AtomicBool>,
    /// Where the member list comes from.
    pub lookup: Lookup,
    /// Departures of members that this node has announced.
    pub departures: Departures,
    /// Whether clients are served.
    pub status: Arc<Status>,
    /// HTTP client for messages about the member list. Clones share its connections.
    pub http: PeerHttp,
    /// Replication of ephemeral instances.
    pub distro: Arc<Distro>,
    /// Official members that still use the protocol before JRaft.
    before_jraft: Arc<BeforeJraft>,
    /// This node as a member of the consensus group, once the group has started. A cluster of Nacos 2.x or 3.x has none.
    pub persistent: OnceLock<Arc<GroupMember>>,
    /// All that depends on the kind of cluster.
    pub replication: Box<dyn Replication>,
    /// Configurations, namespaces, users and permissions, once it is open.
    database: OnceLock<Arc<Database>>,
    /// Users and permissions, once they are read.
    auth: Arc<OnceLock<Arc<Auth>>>,
    /// The logouts of all members.
    pub logouts: Arc<SharedLogouts>,
    /// The official console, if the operator names one.
    pub console: OnceLock<ConsoleFiles>,
    /// The figures of the last minutes, for the built-in console.
    pub trends: tandem_console::trends::Trends,
    /// The configuration service, once it loaded everything.
    pub configs: Arc<OnceLock<Arc<Configs>>>,
    ai_state: AiState,
    /// The HTTP requests that this node has refused because it lacks the feature.
    pub lacking_routes: Lacks,
    /// The same for gRPC requests.
    pub lacking_requests: Lacks,
    /// Connections and memory, which clients share.
    pub budgets: Budgets,
    /// Held while an answer with all data of the node is written, so that only one is written at a time.
    pub reads_of_all: Semaphore,
    /// The turns of large requests.
    pub large_requests: LargeRequests,
    /// Background work.
    pub tasks: Tasks,
}

impl Node {
    /// Creates a node with these settings. It does not run yet.
    pub fn new(settings: Settings) -> Arc<Self> {
        let members = Arc::new(Members::new(&settings));
        let http = PeerHttp::new(settings.members.timeout, members.tls().cloned());
        let tasks = Tasks::default();
        let registry = Arc::new(Registry::new());
        let switches = Arc::new(Switches::default());
        if let Some(version) = settings.compat.stated() {
            members.say(COMPAT, version.to_string().into());
        }
        formats::announce(&members);
        tandem_nacos2::finish::announce(&settings.home, &members);
        identity::announce(&Folder::of_home(&settings.home), &members);
        let peer_client = Arc::new(peer_client(&settings, &members));
        let before_jraft = Arc::new(BeforeJraft::new(Arc::clone(&members), Arc::clone(&peer_client)));
        let wait_for_data = settings.naming.data_warmup && !settings.standalone;
        let distro = Distro::new(
            Arc::clone(&registry),
            Arc::clone(&members),
            peer_client,
            settings.distro.clone(),
            Arc::clone(&switches),
        );
        let (consistency, status) = (Arc::new(Consistency::default()), Arc::new(Status::new(wait_for_data)));
        let parts = NamingDependencies {
            registry: Arc::clone(&registry),
            consistency: Arc::clone(&consistency),
            members: Arc::clone(&members),
            distro: Arc::clone(&distro),
            status: Arc::clone(&status),
        };
        let callers = Callers::new(Arc::clone(&members), &settings);
        let naming = Arc::new(NamingService::new(&settings, parts));
        Arc::new_cyclic(|this| Node {
            this: this.clone(),
            open_side: settings.auth.open_side.into(),
            changed_access: Mutex::default(),
            replication: replication::of(&settings.compat),
            health: Health::new(&members),
            agreement: Agreement::default(),
            sessions: Sessions::new(Arc::clone(&naming)),
            naming,
            connections: OnceLock::new(),
            logins: [settings.auth.is_enabled.into(), settings.auth.is_admin_enabled.into()],
            registry,
            consistency,
            switches,
            subscribers: Arc::new(Subscribers::new(&settings.limits)),
            pushes: Arc::new(PushCount::default()),
            lookup: Lookup::new(&settings, Arc::clone(&members), http.clone(), tasks.clone()),
            callers: Arc::new(callers),
            reporter: Reporter::new(Arc::clone(&members), &settings, tasks.clone()),
            has_joined: Arc::new(settings.standalone.into()),
            departures: Departures::default(),
            status,
            distro,
            before_jraft,
            persistent: OnceLock::new(),
            database: OnceLock::new(),
            auth: Arc::default(),
            logouts: SharedLogouts::new(this.clone(), &settings.home),
            console: OnceLock::new(),
            trends: Default::default(),
            configs: Arc::default(),
            ai_state: AiState::default(),
            lacking_routes: Lacks::default(),
            lacking_requests: Lacks::default(),
            members,
            http,
            budgets: Budgets::new(&settings.limits),
            reads_of_all: Semaphore::new(1),
            large_requests: LargeRequests::default(),
            tasks,
            settings,
        })
    }

    /// Starts the background work, loads the data of the other members, and lets clients in. The HTTP port must already
    /// be open: members that start together answer each other first.
    ///
    /// # Errors
    /// One sentence, when the node cannot join its cluster.
    pub fn start(&self) -> BoxFuture<'_, anyhow::Result<()>> {
        // Boxed, so that its code is generated in this crate, and not again in every program that awaits it.
        Box::pin(self.start_parts())
    }

    async fn start_parts(&self) -> anyhow::Result<()> {
        self.lookup.start().await?;
        self.callers.resolve().await;
        self.tasks.keep("callers", Arc::clone(&self.callers).keep_resolving());
        if let Some(files) = ConsoleFiles::named_in(&self.settings) {
            self.console.get_or_init(|| files);
        }
        self.replication.start(self).await?;
        self.status.started();
        Ok(())
    }

    async fn open_database(&self) -> anyhow::Result<Arc<Database>> {
        let database = Database::open(&self.settings, &self.tasks).await?;
        anyhow::ensure!(self.database.set(Arc::clone(&database)).is_ok(), "this node was started twice");
        Ok(database)
    }

    /// Starts what every kind of cluster has. Returns once the node is admitted.
    async fn start_services(&self, database: Arc<Database>) -> anyhow::Result<()> {
        self.start_naming();
        self.tasks.keep("metrics upkeep", metrics::upkeep());
        self.tasks.keep("clock", clock::watch());
        self.start_access();
        self.logouts.start(self);
        self.await_admission().await?;
        self.watch_settings_of_members();
        if database.is_shared() {
            self.start_auth(Arc::clone(&database)).await?;
            self.start_configs(database).await?;
        }
        Ok(())
    }

    /// Reads users and permissions.
    fn start_auth(&self, database: Arc<Database>) -> impl Future<Output = anyhow::Result<()>> + Send + use<> {
        let (place, settings, tasks) = (Arc::clone(&self.auth), self.settings.clone(), self.tasks.clone());
        let logouts = Arc::clone(&self.logouts);
        async move {
            let open = || Auth::open(Arc::clone(&database), &settings, &tasks);
            let opened = database.read_at_start(open).await.context("users and permissions cannot be read")?;
            opened.share_logouts(logouts);
            // The place is still empty, because a node starts once.
            let _ = place.set(opened);
            Ok(())
        }
    }

    /// Loads all configurations, unless the operator wants naming alone.
    fn start_configs(&self, database: Arc<Database>) -> impl Future<Output = anyhow::Result<()>> + Send + use<> {
        let (place, members, client) =
            (Arc::clone(&self.configs), Arc::clone(&self.members), Arc::clone(self.distro.client()));
        let settings = self.settings.clone();
        let tasks = self.tasks.clone();
        let messenger = self.replication.messenger();
        async move {
            if settings.function_mode.is_none() {
                let start = || Configs::start(Arc::clone(&database), &members, Arc::clone(&client), &settings, &tasks);
                let started = database.read_at_start(start).await.context("the configurations cannot be loaded")?;
                messenger.into_iter().for_each(|messenger| started.tell_by(messenger));
                if let Some(kept) = settings.history_versions {
                    tasks.keep("bound on history", Arc::clone(&started).bound_history(members, kept));
                }
                // The place is still empty, because a node starts once.
                let _ = place.set(started);
            }
            Ok(())
        }
    }

    /// Whether this node serves configurations. Beside official members it needs a MySQL server for them: they do not
    /// execute the transactions of an embedded database.
    pub fn serves_configs(&self) -> bool {
        let is_embedded = self.settings.storage == StorageSettings::Embedded;
        self.settings.function_mode.is_none() && (!is_embedded || self.members.all_may_be_tandem())
    }

    /// The configuration service.
    ///
    /// # Errors
    /// While it loads, and while it is out of date.
    pub fn configs(&self) -> Result<&Arc<Configs>, Unavailable> {
        if self.has_stale_configs() {
            return Err(Unavailable("this node is behind the other members; see its log for the cause"));
        }
        self.configs.get().ok_or(Unavailable("this node is still loading its configurations"))
    }

    /// A permit for an archive or a backup that goes through the disk or takes long.
    ///
    /// # Errors
    /// While all permits are taken.
    pub fn large_transfer(&self) -> Result<OwnedSemaphorePermit, Unavailable> {
        let permit = Arc::clone(&self.large_requests.transfers).try_acquire_owned();
        permit.map_err(|_| Unavailable("too many large transfers at once; try again"))
    }

    /// What the AI registries keep in memory, or why this node has no such registries.
    pub fn ai_state(&self) -> Result<&AiState, &'static str> {
        match (self.settings.has_ai_registries, self.serves_configs()) {
            (false, _) => Err("the registries of MCP servers and agents are off: see nacos.extension.ai.enabled"),
            (_, false) => {
                Err("MCP servers and agents are stored as configurations, but this node serves no configurations")
            }
            _ => Ok(&self.ai_state),
        }
    }

    /// The database.
    ///
    /// # Errors
    /// While the node starts.
    pub fn database(&self) -> Result<&Arc<Database>, DatabaseError> {
        self.database.get().ok_or_else(|| DatabaseError::Failed("the database is not open yet".to_owned()))
    }

    /// The database, for answers to clients.
    ///
    /// # Errors
    /// While an embedded one lacks changes that other nodes have.
    pub fn current_database(&self) -> Result<&Arc<Database>, DatabaseError> {
        // The users are read when the log has been applied.
        match self.auth.get().is_some() && !self.has_stale_configs() {
            true => self.database(),
            false => Err(DatabaseError::Failed("this node does not have the current data yet".to_owned())),
        }
    }

    /// Users and permissions.
    ///
    /// # Errors
    /// While the node starts.
    pub fn auth(&self) -> Result<&Arc<Auth>, DatabaseError> {
        self.auth.get().ok_or_else(|| DatabaseError::Failed("the users have not been read yet".to_owned()))
    }

    /// The version of Nacos that this node stands in for.
    pub fn compat(&self) -> &Compat {
        &self.settings.compat
    }

    /// The settings with the changes to authentication since the start.
    pub fn present_settings(&self) -> Settings {
        let mut settings = self.settings.clone();
        if let Some(Access { auth, identity }) = self.changed_access.lock().clone() {
            settings.auth = auth;
            settings.identity = identity;
        }
        settings
    }

    /// The connections of clients, with their instances.
    pub fn sessions(&self) -> &Arc<Sessions> {
        &self.sessions
    }

    /// The audit log.
    pub fn audit(&self) -> &AuditLog {
        &self.settings.audit
    }

    /// Whether all callers must log in.
    pub fn needs_login(&self) -> bool {
        self.logins[0].load(Ordering::Relaxed)
    }

    /// Whether callers must log in at least for the APIs of operators.
    pub fn needs_operator_login(&self) -> bool {
        self.needs_login_at(Some(OperatorSide::Api))
    }

    /// Whether callers must log in at this side of operators. Without a side: at either of them.
    pub fn needs_login_at(&self, side: Option<OperatorSide>) -> bool {
        self.needs_login()
            || self.logins[1].load(Ordering::Relaxed) && (side.is_none() || *self.open_side.lock() != side)
    }

    /// Applies changed settings of authentication.
    pub async fn reconfigure(&self, access: &Access) {
        if let Some(auth) = self.auth.get() {
            auth.reconfigure(&access.auth, &self.tasks).await;
            // So that the password works once logins are needed. Without a quorum they are needed all the same.
            let end = tokio::time::Instant::now() + FIRST_PASSWORD_MAX;
            while auth.lacks_first_password() && tokio::time::Instant::now() < end {
                tokio::time::sleep(FIRST_PASSWORD_MAX / 100).await;
            }
        }
        match (self.members.secret(), discovery::secret(access.identity.as_ref())) {
            (Some(secret), Some(value)) => secret.set(value),
            (Some(_), None) => {
                tracing::error!(
                    "the new identity is too short to be a secret; the members keep using the previous identity"
                )
            }
            (None, _) => {}
        }
        self.distro.client().set_identities(&identities(&self.members, || access.identities()));
        self.replication.reconfigure(access);
        self.callers.reconfigure(access);
        self.audit().within("settings", None, || audit::done("auth.settings", access.auth.scope()));
        *self.changed_access.lock() = Some(access.clone());
        *self.open_side.lock() = access.auth.open_side;
        self.logins[0].store(access.auth.is_enabled, Ordering::Relaxed);
        self.logins[1].store(access.auth.is_admin_enabled, Ordering::Relaxed);
        if !self.settings.standalone {
            self.members.say(differing_members::ACCESS_CHANGED, clock::now_ms().to_string().into());
        }
    }

    /// A client or member at this address, as it shares in the [`Budgets`].
    pub fn asker(&self, address: IpAddr) -> Asker {
        let is_this_host = address == Ipv4Addr::LOCALHOST || address == Ipv6Addr::LOCALHOST;
        Asker { address, is_member: is_this_host || self.callers.is_member(address) }
    }

    /// Whether this node should get new clients.
    pub fn is_ready(&self) -> bool {
        self.serves_clients()
            && self.has_joined.load(Ordering::Relaxed)
            && !self.is_leaving()
            && !self.awaits_password()
    }

    /// Whether the first password is still to be stored. Beside official members an embedded database takes no writes.
    fn awaits_password(&self) -> bool {
        let takes_writes = || self.settings.storage != StorageSettings::Embedded || self.members.all_may_be_tandem();
        self.auth.get().is_some_and(|auth| auth.lacks_first_password()) && takes_writes()
    }

    /// Who must log in at present, in words.
    pub fn login_scope(&self) -> &'static str {
        self.changed_access.lock().as_ref().map_or(&self.settings.auth, |access| &access.auth).scope()
    }

    /// Whether clients are served now. A node that leaves still serves them.
    pub fn serves_clients(&self) -> bool {
        let has_configs = self.configs.get().is_some() || !self.serves_configs();
        let has_parts = has_configs && self.auth.get().is_some();
        self.status.current().serves_clients() && has_parts && !self.tasks.has_failed() && self.shedding().is_none()
    }

    /// Whether its database server does not answer. Clients are still served from memory.
    pub fn lacks_database(&self) -> bool {
        self.settings.function_mode.is_none() && self.database.get().is_some_and(|database| database.is_unreachable())
    }

    /// Whether this node has stopped applying the changes of persistent data.
    pub fn is_behind(&self) -> bool {
        self.raft().and_then(RaftHost::trouble).is_some()
    }

    /// The host of the Raft groups. `None` before they are open.
    pub fn raft(&self) -> Option<&RaftHost> {
        self.replication.raft(self)
    }

    /// Whether the node has stopped in order to start again: to repair its data, or as another kind or version of member.
    pub fn wants_restart(&self) -> bool {
        self.tasks.has_failed() && self.members.later_nacos().is_some()
            || self.agreement.wants_restart()
            || self.replication.changes_kind()
            || self.raft().is_some_and(RaftHost::wants_restart)
    }

    /// Whether a quorum of other members may have newer configurations than this node can get.
    pub fn has_stale_configs(&self) -> bool {
        self.settings.storage == StorageSettings::Embedded && self.shedding().is_some()
    }

    /// Starts the reports to the other members, and learns their state from the answers.
    pub fn start_reporter(&self) {
        let (members, reporter) = (Arc::clone(&self.members), self.reporter.clone());
        self.tasks.keep("reporter", async move { members.while_services_have_owners(|| reporter.clone().run()).await });
        if self.members.secret().is_some() {
            let (client, members) = (Arc::clone(self.distro.client()), Arc::clone(&self.members));
            self.tasks.keep("proofs of the secret", async move {
                loop {
                    client.set_identities(&identities(&members, Vec::new));
                    clock::next_tick(PROOF_PERIOD).await;
                }
            });
        }
    }

    /// Stops the background work. Call it after the last request was served.
    pub async fn stop(&self) {
        self.tasks.stop(STOP_MAX).await;
        tandem_common::tasks::wait(|| self.audit().flush());
    }
}

fn peer_client(settings: &Settings, members: &Arc<Members>) -> PeerClient {
    let (listed, located) = (Arc::clone(members), Arc::clone(members));
    let is_member = Box::new(move |address: &str| listed.is_member(address));
    let locate: Locate = Box::new(move |address| located.place(address).map(|place| place.to_string()));
    let identities = identities(members, || settings.identities());
    PeerClient::new(members.self_address(), is_member, &settings.context_path, &identities)
        .with_tls(members.tls().cloned())
        .locating(members.secret().and(Some(locate)))
}

/// The headers by which members know this node. Members from DNS get a proof instead of the `configured` ones.
fn identities(members: &Members, configured: impl FnOnce() -> Vec<(String, String)>) -> Vec<(String, String)> {
    members.secret().map_or_else(configured, |secret| vec![(PROOF.to_owned(), secret.proof())])
}
