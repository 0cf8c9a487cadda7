//! Settings of the operator, under the official names.
//!
//! The same key may come from several sources. The last of them wins:
//! 1. built-in defaults
//! 2. `application` and `custom` files in `conf/` and `init.d/` below the home directory, as YAML or properties
//! 3. environment variables of the official image
//! 4. flags
//!
//! # Layout
//! - `files`: which files count
//! - [`sources`], [`layers`]: values from several sources, placeholders, origins
//! - [`keys`], [`environment`], [`flags`]: the tables of what is honoured and what is accepted without effect
//! - `read`: values become [`Settings`], or a sentence that says what is wrong
//! - `notes`: names what has no effect; [`copy`]: the values for a rehearsal
//! - [`auth`]: logins; [`storage`], [`jdbc`]: where configurations are kept; [`tls`], [`https`]: certificates
//! - [`browsers`]: the sites and host names that are trusted
//! - [`trusted`]: callers that count as members; [`discovery`]: members from DNS
//! - `peer_tls`: TLS between members; [`exceptions`]: what the operator permits
//! - [`ldap`]: the directory of users; [`istio`]: the port for Istio; [`console_port`]: that of the console
//! - [`locks`]: how long a client may hold a lock; [`push`]: how pushes to subscribers are paced
//! - `compat`: the version of Nacos that the node stands in for
//! - `self_ip`: finds the address of this node
//! - `reference`: the test that compares `docs/configuration.md` with the tables, or writes it
//!
//! [`Settings`] are read at the start, and the parts of the node get those that they need. Only [`auth::Access`] changes
//! while a node runs.

pub mod auth;
pub mod browsers;
mod compat;
pub mod console_port;
pub mod copy;
pub mod discovery;
pub mod environment;
pub mod exceptions;
mod files;
pub mod flags;
pub mod https;
pub mod istio;
pub mod jdbc;
pub mod keys;
pub mod layers;
pub mod ldap;
pub mod locks;
mod notes;
mod peer_tls;
pub mod push;
mod read;
mod self_ip;
pub mod sources;
pub mod storage;
pub mod tls;
pub mod trusted;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::num::NonZeroU32;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use auth::{Access, AuthSettings};
use browsers::Browsers;
use console_port::ConsolePort;
use discovery::Discovery;
use exceptions::{Allowance, Topic};
use flags::Flags;
use https::HttpsSettings;
use istio::IstioSettings;
use layers::Origin;
use ldap::LdapSettings;
use locks::LockSettings;
use push::LongestPause;
use sources::Sources;
use storage::{Choice, StorageSettings};
use tandem_common::SettingsError;
use tandem_common::compat::Compat;
use tandem_common::limits::Limits;
use tandem_common::peers::tls::PeerTls;
use tandem_common::telemetry::audit::AuditLog;
use tandem_common::telemetry::logs::LogSettings;
use tls::TlsSettings;
use trusted::Trusted;

/// The official default of `nacos.config.retention.days`.
const HISTORY_RETENTION: Duration = Duration::from_secs(30 * 86_400);

/// The port for clients from 2.0 on is the HTTP port plus this number (compat/spec/grpc.md §1).
const GRPC_PORT_OFFSET: u16 = 1000;

/// Settings of one node.
#[derive(Debug, Clone)]
pub struct Settings {
    /// `nacos.home`: the directory with `conf/` and `data/`.
    pub home: PathBuf,
    /// `nacos.server.ip`: this node's address as its peers write it.
    pub ip: String,
    /// `server.port`: HTTP port.
    pub port: u16,
    /// `server.address`: the address to listen on. `None` for all addresses.
    pub listen: Option<IpAddr>,
    /// `tandem.grpc`: whether clients from 2.0 on are served.
    pub grpc: bool,
    /// TLS for those clients. `None` if it is off.
    pub tls: Option<TlsSettings>,
    /// `server.ssl.*`: TLS on the HTTP port. `None` if it is off.
    pub https: Option<HttpsSettings>,
    /// What pages in a browser may do.
    pub browsers: Browsers,
    /// `server.servlet.contextPath`, normally `/nacos`. Empty for the root. It never ends with `/`.
    pub context_path: String,
    /// `nacos.standalone`.
    pub standalone: bool,
    /// `nacos.functionMode`: `Some("naming")` if only naming is served. `/v1/console/server/state` shows it.
    pub function_mode: Option<String>,
    /// `tandem.compat`: the version of Nacos that the node stands in for.
    pub compat: Compat,
    /// The members and their monitoring.
    pub members: MemberSettings,
    /// Naming.
    pub naming: NamingSettings,
    /// Replication between members.
    pub distro: DistroSettings,
    /// Where configurations, users and namespaces are kept.
    pub storage: StorageSettings,
    /// How firmly the settings choose that storage.
    pub storage_choice: Choice,
    /// `nacos.config.namespace.compatible.mode`: whether the default namespace may have an empty name in the tables.
    pub is_namespace_compatible: bool,
    /// `nacos.config.retention.days`: how long former versions of configurations are kept.
    pub history_retention: Duration,
    /// `tandem.history.max-versions`: how many former versions of a configuration are kept. `None` for all.
    pub history_versions: Option<NonZeroU32>,
    /// `nacos.extension.ai.enabled`: whether there are registries of MCP servers and agents.
    pub has_ai_registries: bool,
    /// The times after which the locks of clients expire.
    pub locks: LockSettings,
    /// The port for Istio. `None` if it is off.
    pub istio: Option<IstioSettings>,
    /// Consensus on persistent data.
    pub raft: RaftSettings,
    /// `nacos.core.auth.server.identity.*`: header and value sent with naming calls to peers.
    pub identity: Option<(String, String)>,
    /// Logins of clients.
    pub auth: AuthSettings,
    /// `tandem.auth.allow`: the behaviours of official nodes that the operator permits.
    pub allowances: Vec<Allowance>,
    /// The directory in which users are looked up. `None` for local users alone.
    pub ldap: Option<LdapSettings>,
    /// `tandem.audit.*`.
    pub audit: AuditLog,
    /// `tandem.console`: a jar or folder with the official console.
    pub console: Option<PathBuf>,
    /// `tandem.console.enabled`: whether any console is served.
    pub has_console: bool,
    /// The console's own port, if it has one. An error says why a setting that asks for one has no effect, and does not
    /// prevent the start.
    pub console_port: Result<Option<ConsolePort>, SettingsError>,
    /// Whether `/actuator/prometheus` is open (`management.endpoints.web.exposure.*`); official nodes keep it shut.
    pub prometheus: bool,
    /// Limits on everything from outside. Keys change only the size of heads and the number of connections.
    pub limits: Limits,
    /// `tandem.shutdown-delay-secs`: how long the node still serves clients after SIGTERM.
    pub shutdown_delay: Duration,
    /// The log.
    pub log: LogSettings,
    /// Remarks on the settings. They are logged once the log has started.
    pub notes: Vec<Note>,
}

/// The members and their monitoring.
#[derive(Debug, Clone)]
pub struct MemberSettings {
    /// The source of the member list.
    pub lookup: LookupKind,
    /// `nacos.member.list`: used while `conf/cluster.conf` does not exist.
    pub list: Option<String>,
    /// `NACOS_SERVERS` of the official image: written to `conf/cluster.conf` at start.
    pub servers: Vec<String>,
    /// `nacos.core.member.fail-access-cnt`: failures after which a member is DOWN.
    pub fail_access_count: u32,
    /// `nacos.http.timeout`: timeout for connecting to members. An answer may take half of it.
    pub timeout: Duration,
    /// `tandem.peer.trusted`: further callers that count as members or operators.
    pub trusted: Trusted,
    /// `tandem.peer.trust-loopback`: whether a caller on this host is an operator. `None` for the default.
    pub trusts_loopback: Option<bool>,
    /// `tandem.peer.tls.*`, with its files already read. `None` if it is off.
    pub tls: Option<Arc<PeerTls>>,
    /// `tandem.cluster.tolerate`: differences between members that do not prevent the start.
    pub tolerated: Vec<Topic>,
    /// The address server.
    pub address_server: AddressServer,
    /// Set if the members come from DNS.
    pub discovery: Option<Discovery>,
    /// Whether the node runs in a pod of Kubernetes.
    pub is_in_pod: bool,
}

impl Default for MemberSettings {
    fn default() -> Self {
        MemberSettings {
            lookup: LookupKind::Standalone,
            list: None,
            servers: Vec::new(),
            fail_access_count: 3,
            timeout: Duration::from_millis(5_000),
            trusted: Trusted::default(),
            trusts_loopback: None,
            tls: None,
            tolerated: Vec::new(),
            address_server: AddressServer { url: String::new(), attempts: 5, fail_count_max: 12 },
            discovery: None,
            is_in_pod: false,
        }
    }
}

/// The source of the member list (compat/spec/membership.md §2).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LookupKind {
    /// No list: the node runs alone.
    Standalone,
    /// `conf/cluster.conf` or `nacos.member.list`.
    File,
    /// Polled from an address server.
    AddressServer,
    /// Found by DNS ([`Discovery`]).
    Dns,
}

/// The address server (compat/spec/membership.md §2.2).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddressServer {
    /// `http://domain:port/path`.
    pub url: String,
    /// Attempts at start.
    pub attempts: u32,
    /// Failed polls in a row after which the address server counts as unhealthy.
    pub fail_count_max: u32,
}

/// Settings of naming.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NamingSettings {
    /// `nacos.naming.expireInstance`: instances without beats are removed.
    pub expire_instance: bool,
    /// `nacos.naming.empty-service.auto-clean`.
    pub empty_service_auto_clean: bool,
    /// `nacos.naming.empty-service.clean.initial-delay-ms`.
    pub empty_service_initial_delay: Duration,
    /// `nacos.naming.empty-service.clean.period-time-ms`.
    pub empty_service_period: Duration,
    /// `nacos.naming.data.warmup`: whether clients are served only after the lists of a peer were loaded.
    pub data_warmup: bool,
    /// `nacos.core.param.check.enabled`: whether names in gRPC, `/v2` and `/v3` must have the alphabet of Nacos 2.x.
    pub checks_parameters: bool,
    /// `nacos.naming.clean.expired-metadata.expired-time`: how long an operator's changes outlast their instance.
    pub overrides_outlast: Duration,
    /// `nacos.prometheus.metrics.enabled`: whether Prometheus may discover instances.
    pub has_prometheus_discovery: bool,
    /// The bound of the pauses that keep pushes from flooding subscribers.
    pub longest_push_pause: LongestPause,
}

impl Default for NamingSettings {
    /// The values of the official `application.properties`.
    fn default() -> Self {
        NamingSettings {
            expire_instance: true,
            empty_service_auto_clean: true,
            empty_service_initial_delay: Duration::from_millis(50_000),
            empty_service_period: Duration::from_millis(30_000),
            data_warmup: false,
            checks_parameters: true,
            overrides_outlast: Duration::from_secs(60),
            has_prometheus_discovery: true,
            longest_push_pause: LongestPause::default(),
        }
    }
}

/// Replication between members (compat/spec/distro.md §7.8).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DistroSettings {
    /// `nacos.naming.distro.batchSyncKeyCount`: services per message.
    pub batch_sync_key_count: usize,
    /// `nacos.naming.distro.syncRetryDelay`: longest pause before a failed push is repeated.
    pub sync_retry_delay: Duration,
    /// `nacos.core.protocol.distro.data.verify_interval_ms`: time between two messages with checksums to each peer.
    pub verify_interval: Duration,
    /// `nacos.naming.distro.loadDataRetryDelayMillis`: pause before loading from a peer is repeated.
    pub load_data_retry_delay: Duration,
    /// `tandem.peer.stream`: whether Tandem nodes send each other changes instead of whole lists, and forward writes in batches.
    pub peer_stream: bool,
}

impl Default for DistroSettings {
    fn default() -> Self {
        DistroSettings {
            batch_sync_key_count: 1000,
            sync_retry_delay: Duration::from_millis(5_000),
            verify_interval: Duration::from_millis(5_000),
            load_data_retry_delay: Duration::from_millis(30_000),
            peer_stream: true,
        }
    }
}

/// Consensus on persistent data (compat/spec/jraft.md §2).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RaftSettings {
    /// `nacos.core.protocol.raft.data.election_timeout_ms`, if it is set. Between Tandem nodes it can be shorter than
    /// the official 5 s.
    pub election_timeout: Option<Duration>,
    /// `nacos.core.protocol.raft.data.rpc_request_timeout_ms`: timeout of a write at the leader.
    pub request_timeout: Duration,
    /// `nacos.core.protocol.raft.data.snapshot_interval_secs`: time between two snapshots. Zero for none.
    pub snapshot_interval: Duration,
    /// `tandem.check-interval-secs`: time between two comparisons of the replicas.
    pub check_interval: Duration,
}

impl Default for RaftSettings {
    fn default() -> Self {
        RaftSettings {
            election_timeout: None,
            request_timeout: Duration::from_millis(5_000),
            snapshot_interval: Duration::from_secs(1_800),
            check_interval: Duration::from_secs(600),
        }
    }
}

/// A remark on the settings for the operator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Note {
    /// An unknown key.
    Unknown(String, Origin),
    /// An unknown environment variable, and the known one that is most similar.
    Misspelt(String, String),
    /// A key or variable without effect, and the reason.
    Ignored(String, &'static str),
    /// A sentence about a setting that may not do what the operator expects.
    Warning(String),
}

/// Logs the remarks on the settings.
pub fn log_notes(notes: &[Note]) {
    for note in notes {
        match note {
            Note::Ignored(..) => tracing::info!("{note}"),
            _ => tracing::warn!("{note}"),
        }
    }
}

impl Settings {
    /// Reads all sources: files below the home directory, the environment and the flags.
    ///
    /// # Errors
    /// One sentence with the key, its value, its source and what would be valid.
    pub fn load(flags: &Flags, environment: BTreeMap<String, String>) -> Result<Self, SettingsError> {
        Sources::read(flags, environment)?.settings()
    }

    /// A standalone node on loopback for tests and tools. It trusts its host and has no audit log.
    pub fn loopback(home: impl Into<PathBuf>, port: u16) -> Self {
        Settings {
            home: home.into(),
            ip: "127.0.0.1".to_owned(),
            port,
            listen: Some(IpAddr::from([127, 0, 0, 1])),
            grpc: true,
            tls: None,
            https: None,
            browsers: Browsers::default(),
            context_path: "/nacos".to_owned(),
            standalone: true,
            function_mode: None,
            compat: Compat::DEFAULT,
            members: MemberSettings { trusts_loopback: Some(true), ..MemberSettings::default() },
            naming: NamingSettings::default(),
            distro: DistroSettings::default(),
            storage: StorageSettings::Embedded,
            storage_choice: Choice::Stated,
            is_namespace_compatible: true,
            history_retention: HISTORY_RETENTION,
            history_versions: None,
            has_ai_registries: true,
            locks: LockSettings::default(),
            istio: None,
            raft: RaftSettings::default(),
            identity: None,
            auth: AuthSettings::default(),
            allowances: Vec::new(),
            ldap: None,
            audit: AuditLog::default(),
            console: None,
            has_console: true,
            console_port: Ok(None),
            prometheus: true,
            shutdown_delay: Duration::ZERO,
            log: LogSettings { json: false, level: "info".to_owned() },
            notes: Vec::new(),
            limits: Limits::default(),
        }
    }

    /// The same node as a member of a cluster with these addresses.
    pub fn with_members(mut self, list: &[String]) -> Self {
        self.standalone = false;
        self.members.lookup = LookupKind::File;
        self.members.list = Some(list.join(","));
        self
    }

    /// Headers that mark a call as that of a member: the configured one, and a proof that this node has the key for
    /// tokens.
    pub fn identities(&self) -> Vec<(String, String)> {
        self.access().identities()
    }

    /// The settings that can change while the node runs, as they were at the start.
    pub fn access(&self) -> Access {
        Access { auth: self.auth.clone(), identity: self.identity.clone() }
    }

    /// Whether a port serves only clients with a certificate.
    pub fn demands_certificates(&self) -> bool {
        let of_grpc = self.tls.as_ref().is_some_and(|tls| !tls.allows_plain_text && tls.client_issuers.is_some());
        of_grpc || self.https.as_ref().is_some_and(|https| https.needs_certificate)
    }

    /// Whether a port refuses clients without TLS.
    pub fn demands_tls(&self) -> bool {
        self.https.is_some() || self.tls.as_ref().is_some_and(|tls| !tls.allows_plain_text)
    }

    /// `ip:port`, compared by peers as a string.
    pub fn address(&self) -> String {
        format!("{}:{}", self.ip, self.port)
    }

    /// The port for clients from 2.0 on, which they derive from the HTTP port. `None` if they are not served.
    pub fn grpc_port(&self) -> Option<u16> {
        self.port.checked_add(GRPC_PORT_OFFSET).filter(|_| self.grpc)
    }

    /// The folder of the embedded database.
    pub fn database_folder(&self) -> PathBuf {
        self.home.join("data").join("database")
    }

    /// `conf/cluster.conf` below the home directory.
    pub fn cluster_conf(&self) -> PathBuf {
        self.home.join("conf").join("cluster.conf")
    }
}

/// The address of a node's HTTP port, for requests on this host.
#[derive(Debug, Clone)]
pub struct Endpoint {
    /// As [`Settings::listen`].
    pub listen: Option<IpAddr>,
    /// As [`Settings::port`].
    pub port: u16,
    /// As [`Settings::context_path`].
    pub context_path: String,
}

#[cfg(test)]
mod official_tests;
#[cfg(test)]
mod reference;
#[cfg(test)]
mod tests;
