//! Turns values into [`Settings`], or into one sentence about an invalid value.

use std::num::NonZeroU32;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use rustix::process::{Resource, getrlimit};
use tandem_common::limits::{CONNECTIONS_KEY, CONNECTIONS_MAX, INSTANCES_KEY, Limits, SUBSCRIPTIONS_KEY};
use tandem_common::telemetry::audit::AuditLog;
use tandem_common::{SettingsError, memory};

use super::browsers::Browsers;
use super::discovery::{self, Discovery};
use super::layers::{Found, Layers};
use super::locks::LockSettings;
use super::push::LongestPause;
use super::trusted::Trusted;
use super::{
    AddressServer, DistroSettings, Endpoint, HISTORY_RETENTION, LogSettings, LookupKind, MemberSettings,
    NamingSettings, Note, RaftSettings, Settings, auth, compat, console_port, environment, exceptions, https, istio,
    ldap, notes, peer_tls, self_ip, storage, tls,
};

/// Reads all settings from the values of all sources.
pub(crate) fn settings(home: PathBuf, layers: &Layers) -> Result<Settings, SettingsError> {
    refuse_what_is_not_offered(layers)?;
    let mut notes = notes::of(layers)?;
    let standalone = layers.switch("nacos.standalone", !suggests_cluster(layers, &home))?;
    let (storage, storage_choice) = storage::read(layers, standalone, &mut notes)?;
    notes.extend(auth::warning(layers)?);
    notes.extend(compat::notes(layers)?);
    let Endpoint { listen, port, context_path } = endpoint(layers)?;
    let ip = self_ip::choose(layers, standalone)?;
    let discovery = if standalone { None } else { discovery::read(layers, &ip, port)? };
    let members = members(layers, &home, standalone, &context_path, discovery)?;
    notes.extend(unused_for_members(layers, &home, members.lookup));
    notes.extend(auth::identity_warning(layers)?.filter(|_| !standalone));
    notes.extend([auth::overruled(layers)?, exceptions::warnings(layers)?].concat());
    let (grpc, https) = (layers.switch("tandem.grpc", true)?, https::read(layers)?);
    let tls = tls::read(layers, https.is_some())?;
    if grpc {
        tls::match_ports(layers, https.as_ref(), tls.as_ref())?;
    }
    Ok(Settings {
        ip,
        port,
        listen,
        grpc,
        tls,
        https,
        browsers: Browsers::read(layers)?,
        context_path,
        standalone,
        function_mode: function_mode(layers)?,
        compat: compat::read(layers)?,
        members,
        naming: naming(layers)?,
        distro: distro(layers)?,
        storage,
        storage_choice,
        is_namespace_compatible: layers.switch("nacos.config.namespace.compatible.mode", true)?,
        history_retention: history_retention(layers)?,
        history_versions: NonZeroU32::new(count(layers, "tandem.history.max-versions", 0, 0, 1_000_000)?),
        has_ai_registries: layers.switch("nacos.extension.ai.enabled", true)?,
        locks: LockSettings::read(layers)?,
        istio: istio::read(layers)?,
        raft: raft(layers)?,
        identity: auth::identity(layers)?,
        auth: auth::read(layers, &home)?,
        allowances: exceptions::allowed(layers)?,
        ldap: ldap::read(layers)?,
        audit: audit(layers, &home)?,
        console: layers.text("tandem.console")?.map(PathBuf::from),
        has_console: layers.switch("tandem.console.enabled", true)?,
        console_port: console_port::read(layers),
        prometheus: exposed(layers, "prometheus")?,
        shutdown_delay: Duration::from_secs(number(layers, "tandem.shutdown-delay-secs", 0, 0, 600)?),
        log: log(layers)?,
        notes,
        limits: limits(layers)?,
        home,
    })
}

/// Whether the settings name members, or a database server that members may share.
fn suggests_cluster(layers: &Layers, home: &Path) -> bool {
    let of_members = ["nacos.member.list", environment::SERVERS, "address.server.domain", discovery::NAMES];
    let mut keys = of_members.into_iter().chain(["nacos.core.member.lookup.type", "db.url", "db.url.0"]);
    keys.any(|key| layers.get(key) != Ok(None)) || home.join("conf").join("cluster.conf").exists()
}

/// Reads the address of the HTTP port.
pub(crate) fn endpoint(layers: &Layers) -> Result<Endpoint, SettingsError> {
    Ok(Endpoint {
        context_path: context_path(layers, "server.servlet.context-path", "/nacos")?,
        port: layers.parsed("server.port", 8848, "a port from 1 to 65535", port)?,
        listen: layers.parsed("server.address", None, "an IP address", |text| text.parse().ok().map(Some))?,
    })
}

fn head_bytes(layers: &Layers) -> Result<usize, SettingsError> {
    let right = "a size such as 524288 or 512KB";
    layers.parsed("server.max-http-header-size", Limits::default().head_bytes, right, data_size)
}

/// Parses a size as Spring does: a number with a unit, each 1024 times the one before.
fn data_size(text: &str) -> Option<usize> {
    let (number, unit) = text.split_at(text.find(|character: char| !character.is_ascii_digit()).unwrap_or(text.len()));
    let power = ["B", "KB", "MB", "GB"].iter().position(|known| *known == unit).or(unit.is_empty().then_some(0))?;
    number.parse::<usize>().ok()?.checked_mul(1 << (10 * power)).filter(|bytes| *bytes > 0)
}

/// Finds the home directory. It is needed first, because it contains the other files.
pub(crate) fn home(layers: &Layers) -> Result<PathBuf, SettingsError> {
    if let Some(home) = layers.text("nacos.home")? {
        return Ok(PathBuf::from(home));
    }
    match layers.environment("HOME") {
        Some(user) => Ok(Path::new(user).join("nacos")),
        None => Err(SettingsError(
            "the home directory is unknown, because neither nacos.home nor HOME is set: use --home DIR".to_owned(),
        )),
    }
}

fn refuse_what_is_not_offered(layers: &Layers) -> Result<(), SettingsError> {
    let refuse = |key: &str, found: Found, why: &str| {
        Err(SettingsError(format!("{key} is \"{}\" (from {}), but {why}", found.value, found.origin)))
    };
    match layers.get("nacos.functionMode")? {
        Some(found) if found.value.eq_ignore_ascii_case("config") => {
            let why = "this node cannot run the configuration module alone: the value must be all or naming";
            refuse("nacos.functionMode", found, why)
        }
        _ => Ok(()),
    }
}

fn function_mode(layers: &Layers) -> Result<Option<String>, SettingsError> {
    layers.parsed("nacos.functionMode", None, "all or naming", |text| match text.to_ascii_lowercase().as_str() {
        // Nacos 3.2 leaves only its AI module out of a node for microservices.
        "all" | "microservice" => Some(None),
        "naming" => Some(Some("naming".to_owned())),
        _ => None,
    })
}

/// Reads the context path. As in Spring, a trailing slash is dropped and a leading one is required.
pub(crate) fn context_path(layers: &Layers, key: &str, default: &str) -> Result<String, SettingsError> {
    layers.parsed(key, default.to_owned(), "a path that begins with /", |text| {
        let path = text.strip_suffix('/').unwrap_or(text);
        let plain = path.bytes().all(|b| b.is_ascii_graphic() && !matches!(b, b'?' | b'#'));
        (plain && !path.ends_with('/') && (path.is_empty() || path.starts_with('/'))).then(|| path.to_owned())
    })
}

fn members(
    layers: &Layers,
    home: &Path,
    standalone: bool,
    context_path: &str,
    discovery: Option<Discovery>,
) -> Result<MemberSettings, SettingsError> {
    let list = layers.text("nacos.member.list")?;
    let servers = layers.text(environment::SERVERS)?.unwrap_or_default();
    let servers: Vec<_> = servers.split_whitespace().map(str::to_owned).collect();
    let domain = layers.text("address.server.domain")?;
    // Official nodes ignore unknown values (compat/spec/membership.md §2).
    let asked = match layers.text("nacos.core.member.lookup.type")?.as_deref() {
        Some("file") => Some(LookupKind::File),
        Some("address-server") => Some(LookupKind::AddressServer),
        _ => None,
    };
    let has_list = list.is_some() || !servers.is_empty() || home.join("conf").join("cluster.conf").exists();
    let lookup = match asked {
        _ if standalone => LookupKind::Standalone,
        _ if discovery.is_some() => LookupKind::Dns,
        Some(kind) => kind,
        None if has_list => LookupKind::File,
        None if domain.is_some() => LookupKind::AddressServer,
        // Official nodes would ask jmenv.tbsite.net, a name that only existed inside one company.
        None => {
            return Err(SettingsError(format!(
                "this node is in cluster mode, but has no member list: write {}, set nacos.member.list, \
                 address.server.domain or tandem.cluster.dns, or start with --mode standalone",
                home.join("conf").join("cluster.conf").display()
            )));
        }
    };
    let default = MemberSettings::default();
    let (attempts, failures) = (default.address_server.attempts, default.address_server.fail_count_max);
    let path = layers.text("address.server.url")?.unwrap_or_else(|| format!("{context_path}/serverlist"));
    let address_port = layers.parsed("address.server.port", 8080, "a port from 1 to 65535", port)?;
    Ok(MemberSettings {
        lookup,
        list,
        servers,
        fail_access_count: count(layers, "nacos.core.member.fail-access-cnt", default.fail_access_count, 0, 1_000_000)?,
        timeout: millis(layers, "nacos.http.timeout", default.timeout, 2)?,
        trusted: layers.parsed(
            "tandem.peer.trusted",
            Trusted::default(),
            "all, or addresses and networks such as 10.1.2.3,172.17.0.0/16",
            Trusted::parse,
        )?,
        trusts_loopback: layers.stated_switch("tandem.peer.trust-loopback")?,
        tls: peer_tls::read(layers)?.map(Arc::new),
        tolerated: exceptions::tolerated(layers)?,
        address_server: AddressServer {
            url: format!("http://{}:{address_port}{path}", domain.as_deref().unwrap_or("jmenv.tbsite.net")),
            attempts: count(layers, "nacos.core.address-server.retry", attempts, 1, 1_000)?,
            fail_count_max: count(layers, "maxHealthCheckFailCount", failures, 0, 1_000_000)?,
        },
        discovery,
        is_in_pod: layers.environment("KUBERNETES_SERVICE_HOST").is_some(),
    })
}

/// Names the sources of members that have no effect beside the chosen one.
fn unused_for_members(layers: &Layers, home: &Path, lookup: LookupKind) -> Vec<Note> {
    let lists = ["nacos.member.list", environment::SERVERS, "address.server.domain", "nacos.core.member.lookup.type"];
    let (keys, why) = match lookup {
        LookupKind::Dns => (&lists[..], "the members come from tandem.cluster.dns"),
        LookupKind::Standalone => (&[discovery::NAMES, discovery::SIZE][..], "this node is standalone"),
        LookupKind::File | LookupKind::AddressServer => (&[discovery::SIZE][..], "tandem.cluster.dns is not set"),
    };
    let file = Some("conf/cluster.conf").filter(|file| lookup == LookupKind::Dns && home.join(file).exists());
    let unused = keys.iter().copied().filter(|key| layers.has(key)).chain(file);
    unused.map(|name| Note::Warning(format!("{name} has no effect: {why}"))).collect()
}

fn naming(layers: &Layers) -> Result<NamingSettings, SettingsError> {
    let default = NamingSettings::default();
    let clean = |name, default, min| millis(layers, &format!("nacos.naming.empty-service.clean.{name}"), default, min);
    Ok(NamingSettings {
        expire_instance: layers.switch("nacos.naming.expireInstance", default.expire_instance)?,
        empty_service_auto_clean: layers
            .switch("nacos.naming.empty-service.auto-clean", default.empty_service_auto_clean)?,
        empty_service_initial_delay: clean("initial-delay-ms", default.empty_service_initial_delay, 0)?,
        empty_service_period: clean("period-time-ms", default.empty_service_period, 1)?,
        data_warmup: layers.switch("nacos.naming.data.warmup", default.data_warmup)?,
        checks_parameters: layers.switch("nacos.core.param.check.enabled", default.checks_parameters)?,
        overrides_outlast: millis(
            layers,
            "nacos.naming.clean.expired-metadata.expired-time",
            default.overrides_outlast,
            0,
        )?,
        has_prometheus_discovery: layers
            .switch("nacos.prometheus.metrics.enabled", default.has_prometheus_discovery)?,
        longest_push_pause: LongestPause::read(layers)?,
    })
}

fn distro(layers: &Layers) -> Result<DistroSettings, SettingsError> {
    let default = DistroSettings::default();
    let millis = |key, default| millis(layers, key, default, 1);
    let keys =
        number(layers, "nacos.naming.distro.batchSyncKeyCount", default.batch_sync_key_count as u64, 1, 1_000_000)?;
    Ok(DistroSettings {
        batch_sync_key_count: keys as usize,
        sync_retry_delay: millis("nacos.naming.distro.syncRetryDelay", default.sync_retry_delay)?,
        verify_interval: millis("nacos.core.protocol.distro.data.verify_interval_ms", default.verify_interval)?,
        load_data_retry_delay: millis("nacos.naming.distro.loadDataRetryDelayMillis", default.load_data_retry_delay)?,
        peer_stream: layers.switch("tandem.peer.stream", default.peer_stream)?,
    })
}

fn raft(layers: &Layers) -> Result<RaftSettings, SettingsError> {
    let key = |name: &str| format!("nacos.core.protocol.raft.data.{name}");
    let election = key("election_timeout_ms");
    let default = RaftSettings::default();
    let interval = default.snapshot_interval.as_secs();
    let check = number(layers, "tandem.check-interval-secs", default.check_interval.as_secs(), 1, 31_536_000)?;
    Ok(RaftSettings {
        check_interval: Duration::from_secs(check),
        election_timeout: match layers.get(&election)? {
            Some(_) => Some(millis(layers, &election, Duration::ZERO, 100)?),
            None => None,
        },
        request_timeout: millis(layers, &key("rpc_request_timeout_ms"), default.request_timeout, 100)?,
        snapshot_interval: Duration::from_secs(number(
            layers,
            &key("snapshot_interval_secs"),
            interval,
            0,
            31_536_000,
        )?),
    })
}

fn history_retention(layers: &Layers) -> Result<Duration, SettingsError> {
    let days = HISTORY_RETENTION.as_secs() / 86_400;
    let days = number(layers, "nacos.config.retention.days", days, 1, 36_500)?;
    Ok(Duration::from_secs(days * 86_400))
}

fn audit(layers: &Layers, home: &Path) -> Result<AuditLog, SettingsError> {
    // In the image, only `data` outlasts the container.
    let default = if environment::is_of_image(layers) { "data/logs" } else { "logs" };
    let folder = home.join(layers.text("tandem.audit.dir")?.as_deref().unwrap_or(default));
    Ok(match number(layers, "tandem.audit.max-size-mb", 100, 0, 1_000_000)? {
        0 => AuditLog::default(),
        mebibytes => AuditLog::new(folder, mebibytes << 20),
    })
}

/// Spring Boot exposes `health` and `info` unless told otherwise.
fn exposed(layers: &Layers, endpoint: &str) -> Result<bool, SettingsError> {
    let named = |list: Vec<String>| list.iter().any(|item| item == "*" || item.eq_ignore_ascii_case(endpoint));
    Ok(named(layers.list("management.endpoints.web.exposure.include")?)
        && !named(layers.list("management.endpoints.web.exposure.exclude")?))
}

fn log(layers: &Layers) -> Result<LogSettings, SettingsError> {
    let json = layers.parsed("tandem.log.format", false, "text or json", |text| match text {
        "json" => Some(true),
        "text" => Some(false),
        _ => None,
    })?;
    let right = "error, warn, info, debug or trace, or a list such as info,tandem_distro=debug";
    let level = layers.parsed("tandem.log.level", "info".to_owned(), right, |text| {
        text.parse::<tracing_subscriber::filter::targets::Targets>().ok().map(|_| text.to_owned())
    })?;
    Ok(LogSettings { json, level })
}

fn port(text: &str) -> Option<u16> {
    text.parse().ok().filter(|port| *port != 0)
}

pub(crate) fn number(layers: &Layers, key: &str, default: u64, min: u64, max: u64) -> Result<u64, SettingsError> {
    let right = format!("a whole number from {min} to {max}");
    layers.parsed(key, default, &right, |text| text.parse().ok().filter(|n| (min..=max).contains(n)))
}

fn limits(layers: &Layers) -> Result<Limits, SettingsError> {
    // The node raises its limit of open files to this maximum.
    let files = getrlimit(Resource::Nofile).maximum.unwrap_or(u64::MAX);
    let mut limits = Limits { head_bytes: head_bytes(layers)?, ..Limits::fitting(memory::available()) };
    limits.connections.all =
        number(layers, CONNECTIONS_KEY, limits.connections.all as u64, 1024, CONNECTIONS_MAX)? as usize;
    limits.keep_within(files);
    let size = |text: &str| data_size(text).filter(|bytes| (1 << 20..=1 << 40).contains(&(*bytes as u64)));
    let bytes = layers.parsed(SUBSCRIPTIONS_KEY, limits.subscriber_bytes.all, "a size from 1MB to 1024GB", size)?;
    (limits.subscriber_bytes.all, limits.poll_bytes.all) = (bytes, bytes);
    limits.instance_bytes = layers.parsed(INSTANCES_KEY, limits.instance_bytes, "a size from 1MB to 1024GB", size)?;
    Ok(limits)
}

fn count(layers: &Layers, key: &str, default: u32, min: u64, max: u32) -> Result<u32, SettingsError> {
    number(layers, key, default.into(), min, max.into()).map(|count| count as u32)
}

/// Reads a time in ms. A day is the maximum.
fn millis(layers: &Layers, key: &str, default: Duration, min: u64) -> Result<Duration, SettingsError> {
    let right = format!("a whole number of milliseconds from {min} to 86400000");
    let read = |text: &str| text.parse().ok().filter(|n| (min..=86_400_000).contains(n)).map(Duration::from_millis);
    layers.parsed(key, default, &right, read)
}
