//! Metrics in the text format of Prometheus. They have official names where official nodes have the same figure
//! (compat/spec/config-auth-console.md §7), and otherwise begin with `tandem_`.
//!
//! Other modules count by calling functions of this one, which contains all names. Figures that can be read from the
//! node (services, instances, members, memory) are passed to [`render`] on request.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use metrics::{Gauge, counter, gauge, histogram};
use metrics_exporter_prometheus::formatting::sanitize_label_value;
use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusHandle};

use super::logs::printable;
use super::process;
use crate::certificates::{self, Expiry};
use crate::clock;

/// Official gauges: `nacos_monitor{module="naming",name=…}`.
const MONITOR: &str = "nacos_monitor";
/// Requests by method, path and status.
const REQUESTS: &str = "http_server_requests_seconds";
/// Requests of gRPC clients by type and result.
const GRPC_REQUESTS: &str = "grpc_server_requests_seconds";
/// The threads that serve them.
const GRPC_EXECUTOR: &str = "grpc_server_executor";
const CONFIG_SUBSCRIBERS: &str = "nacos_config_subscriber";
const GRPC_CONNECTIONS: &str = "tandem_grpc_connections";
const GRPC_SUBSCRIPTIONS: &str = "tandem_grpc_subscriptions";
/// Time from a change until a peer acknowledges it.
const SYNC_LATENCY: &str = "tandem_sync_latency_seconds";
const SYNC_QUEUE: &str = "tandem_sync_queue_services";
const SYNC_LAG: &str = "tandem_sync_lag_seconds";
const SYNC_FAILURES: &str = "tandem_sync_failures_total";
const SYNC_BYTES: &str = "tandem_sync_bytes_total";
const SYNC_INSTANCES: &str = "tandem_sync_instances_total";
const WRITES_FORWARDED: &str = "tandem_writes_forwarded_total";
const WRITE_BATCHES: &str = "tandem_write_batches_total";
const PUSHES: &str = "tandem_pushes_total";
const PUSH_BYTES: &str = "tandem_push_bytes_total";
const PUSH_MERGED: &str = "tandem_push_merged_changes_total";
const PUSH_LAG: &str = "tandem_push_lag_seconds";
const BEATS: &str = "tandem_beats_total";
const MEMBERS: &str = "tandem_members";
const STORAGE_HEALTHY: &str = "tandem_storage_healthy";
const STORAGE_REPAIRS: &str = "tandem_storage_repairs_total";
const STORAGE_CHECKS: &str = "tandem_storage_checks_total";
const READY: &str = "tandem_ready";
const ALARM: &str = "tandem_alarm";
const DISK_AVAILABLE: &str = "tandem_disk_available_bytes";
const DISK_SIZE: &str = "tandem_disk_size_bytes";
const LOGINS: &str = "tandem_logins_total";
const CERTIFICATE_EXPIRY: &str = "tandem_certificate_expiry_timestamp_seconds";
const AUDIT_LOST: &str = "tandem_audit_records_lost_total";

/// Upper bounds of the buckets of all histograms, seconds. Requests take about a millisecond, replication a few, and a
/// dead peer seconds.
const BUCKETS: [f64; 14] = [0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0];

const UPKEEP: Duration = Duration::from_secs(2);

/// Official gauges by module, with their initial values.
const MONITORS: [(&str, &str, f64); 17] = [
    ("naming", "mysqlhealthCheck", 0.0),
    ("naming", "httpHealthCheck", 0.0),
    ("naming", "tcpHealthCheck", 0.0),
    ("naming", "serviceCount", 0.0),
    // Equals `serviceCount`. The official dashboard uses this name of older versions.
    ("naming", "domCount", 0.0),
    ("naming", "ipCount", 0.0),
    ("naming", "maxPushCost", -1.0),
    ("naming", "avgPushCost", -1.0),
    ("naming", "leaderStatus", 0.0),
    ("naming", "totalPush", 0.0),
    ("naming", "failedPush", 0.0),
    ("config", "getConfig", 0.0),
    ("config", "publish", 0.0),
    ("config", "longPolling", 0.0),
    ("config", "configCount", 0.0),
    ("config", "notifyTask", 0.0),
    ("config", "dumpTask", 0.0),
];

/// Official counters of exceptions by module. They are always 0 here, for alerts that use them.
const EXCEPTIONS: [(&str, &str); 7] = [
    ("naming", "disk"),
    ("naming", "leaderSendBeatFailed"),
    ("config", "configNotify"),
    ("config", "db"),
    ("config", "illegalArgument"),
    ("config", "nacos"),
    ("config", "unhealth"),
];

static HANDLE: OnceLock<Option<PrometheusHandle>> = OnceLock::new();

/// Starts the metrics of this process. Further calls have no effect. Without this call, counting costs nothing and
/// shows nothing.
pub fn start() {
    HANDLE.get_or_init(|| {
        process::uptime();
        let recorder = PrometheusBuilder::new().set_buckets(&BUCKETS).ok()?.build_recorder();
        let handle = recorder.handle();
        metrics::set_global_recorder(recorder).ok()?;
        describe();
        Some(handle)
    });
}

/// Adds recorded values to the histograms from time to time, for ever. Otherwise the recorder would keep every value
/// until the next request for metrics.
pub async fn upkeep() {
    let Some(Some(handle)) = HANDLE.get() else { return std::future::pending().await };
    loop {
        clock::next_tick(UPKEEP).await;
        handle.run_upkeep();
    }
}

fn describe() {
    use metrics::{describe_counter, describe_gauge, describe_histogram};
    describe_gauge!(MONITOR, "The metrics that a Nacos node also exports");
    describe_histogram!(REQUESTS, "Requests served, by path, method and status");
    describe_histogram!(GRPC_REQUESTS, "Requests of gRPC clients, by type and result");
    describe_gauge!(
        GRPC_EXECUTOR,
        "Requests of gRPC clients in progress, and the threads and waiting tasks of the node"
    );
    describe_gauge!(CONFIG_SUBSCRIBERS, "Clients that wait for configurations: v1 by long polls, v2 over gRPC");
    describe_gauge!(GRPC_CONNECTIONS, "Connections of gRPC clients");
    describe_gauge!(GRPC_SUBSCRIPTIONS, "Services, configurations and patterns to which gRPC clients subscribe");
    describe_histogram!(SYNC_LATENCY, "Time from a change of a service until a peer acknowledges it");
    describe_gauge!(SYNC_QUEUE, "Services with changes that a peer has not acknowledged yet");
    describe_gauge!(SYNC_LAG, "Age of the oldest change that a peer has not acknowledged yet");
    describe_counter!(SYNC_FAILURES, "Messages with changes that a peer did not acknowledge");
    describe_counter!(SYNC_BYTES, "Bytes of changes and lists that a peer acknowledged");
    describe_counter!(SYNC_INSTANCES, "Instances in the changes and lists that a peer acknowledged");
    describe_counter!(
        WRITES_FORWARDED,
        "Writes and heartbeats forwarded to the owner in batches, between Tandem nodes"
    );
    describe_counter!(WRITE_BATCHES, "Batches of forwarded writes and heartbeats");
    describe_counter!(PUSHES, "Lists that were sent to subscribers");
    describe_counter!(PUSH_BYTES, "Bytes of the lists that were sent to subscribers");
    describe_counter!(PUSH_MERGED, "Changes of a service that were pushed together with an earlier one");
    describe_gauge!(PUSH_LAG, "Age of the oldest instance list that has not been pushed to its subscriber yet");
    describe_counter!(BEATS, "Heartbeats received from clients and from members that forward them");
    describe_gauge!(MEMBERS, "Members by state, as this node sees them");
    describe_gauge!(STORAGE_HEALTHY, "1 while this node applies the changes of persistent data");
    describe_counter!(STORAGE_REPAIRS, "Damaged or differing persistent data that was replaced, by kind of data");
    describe_gauge!(READY, "1 while this node is ready for new clients");
    describe_gauge!(ALARM, "1 while this node has the alarm of this name");
    describe_gauge!(DISK_AVAILABLE, "Free space on the disk of the data directory");
    describe_gauge!(DISK_SIZE, "Size of the disk of the data directory");
    describe_counter!(LOGINS, "Checks of a password, by result");
    describe_counter!(AUDIT_LOST, "Records that could not be written to the audit log");
    // A counter that appears with its first event would hide that event from `increase`.
    counter!(AUDIT_LOST).increment(0);
    ["ok", "denied"].into_iter().for_each(|result| counter!(LOGINS, "result" => result).increment(0));
    describe_counter!(STORAGE_CHECKS, "Comparisons of this node's persistent data with the data of the other members");
    for what in REPAIRS {
        counter!(STORAGE_REPAIRS, "what" => what).absolute(0);
    }
    for result in ["equal", "different"] {
        counter!(STORAGE_CHECKS, "result" => result).absolute(0);
    }
    for (module, name, value) in MONITORS {
        gauge!(MONITOR, "module" => module, "name" => name).set(value);
    }
    for (module, name) in EXCEPTIONS {
        counter!("nacos_exception_total", "module" => module, "name" => name).absolute(0);
    }
    for timer in ["nacos_timer_seconds_count", "nacos_timer_seconds_sum"] {
        gauge!(timer, "module" => "config", "name" => "notifyRt").set(0.0);
    }
}

/// An official gauge of naming. Names are `mysqlhealthCheck` (sic), `httpHealthCheck`, `tcpHealthCheck` and those that
/// [`render`] sets.
pub fn monitor(name: &'static str) -> Gauge {
    gauge!(MONITOR, "module" => "naming", "name" => name)
}

/// Counts a request. `path` is that of the route and not the one in the request, because clients could invent any
/// number of labels.
pub fn request(method: &'static str, path: &'static str, status: u16, stopwatch: Stopwatch) {
    let Stopwatch(Some(began)) = stopwatch else { return };
    let outcome = match status / 100 {
        1 => "INFORMATIONAL",
        2 => "SUCCESS",
        3 => "REDIRECTION",
        4 => "CLIENT_ERROR",
        5 => "SERVER_ERROR",
        _ => "UNKNOWN",
    };
    let status = status.to_string();
    histogram!(REQUESTS, "exception" => "None", "method" => method, "outcome" => outcome, "status" => status, "uri" => path)
        .record(began.elapsed());
}

/// A request of a gRPC client that is in progress.
#[derive(Debug)]
pub struct GrpcRequest(Stopwatch);

static GRPC_IN_PROGRESS: AtomicUsize = AtomicUsize::new(0);

impl GrpcRequest {
    /// Begins now.
    pub fn begin() -> Self {
        GRPC_IN_PROGRESS.fetch_add(1, Ordering::Relaxed);
        GrpcRequest(Stopwatch::start())
    }

    /// Counts the request. `kind` must come from a fixed list, and `error_code` is `None` for a success.
    pub fn end(self, kind: &'static str, error_code: Option<u16>) {
        let Stopwatch(Some(began)) = self.0 else { return };
        let (success, code) = error_code.map_or(("true", Cow::from("0")), |code| ("false", code.to_string().into()));
        histogram!(GRPC_REQUESTS, "requestClass" => kind, "success" => success, "errorCode" => code)
            .record(began.elapsed());
    }
}

impl Drop for GrpcRequest {
    fn drop(&mut self) {
        GRPC_IN_PROGRESS.fetch_sub(1, Ordering::Relaxed);
    }
}

/// The gRPC clients of a node, summed up.
#[derive(Debug, Clone, Copy, Default)]
pub struct GrpcClients {
    /// Connections that are set up.
    pub connections: usize,
    /// Those that listen to a configuration.
    pub listening: usize,
    /// The services, configurations and patterns that they follow.
    pub subscriptions: [usize; 3],
    /// Lists of instances that are not sent yet.
    pub waiting_lists: usize,
    /// Notices of changed configurations that are not sent yet.
    pub waiting_notices: usize,
}

/// The figures about clients. `subscribers` and `polls` count those of all protocols.
pub fn clients(grpc: &GrpcClients, subscribers: usize, polls: usize) {
    let monitor = |module: &'static str, name: &'static str| gauge!(MONITOR, "module" => module, "name" => name);
    monitor("core", "longConnection").set(grpc.connections as f64);
    monitor("naming", "subscriberCount").set(subscribers as f64);
    monitor("naming", "pushPendingTaskCount").set(grpc.waiting_lists as f64);
    monitor("config", "notifyClientTask").set(grpc.waiting_notices as f64);
    gauge!(GRPC_CONNECTIONS).set(grpc.connections as f64);
    for (kind, count) in ["service", "configuration", "pattern"].into_iter().zip(grpc.subscriptions) {
        gauge!(GRPC_SUBSCRIPTIONS, "kind" => kind).set(count as f64);
    }
    // Each configuration that a gRPC client follows has a poll.
    let [_, listeners, _] = grpc.subscriptions;
    gauge!(CONFIG_SUBSCRIBERS, "version" => "v1").set(polls.saturating_sub(listeners) as f64);
    gauge!(CONFIG_SUBSCRIBERS, "version" => "v2").set(grpc.listening as f64);
    let Ok(runtime) = tokio::runtime::Handle::try_current().map(|handle| handle.metrics()) else { return };
    for (name, count) in [
        ("activeCount", GRPC_IN_PROGRESS.load(Ordering::Relaxed)),
        ("inQueueTaskCount", runtime.global_queue_depth()),
        ("poolSize", runtime.num_workers()),
        ("maximumPoolSize", runtime.num_workers()),
    ] {
        gauge!(GRPC_EXECUTOR, "module" => "core", "type" => "grpcSdkServer", "name" => name).set(count as f64);
    }
}

/// Times a request. It reads the clock only if metrics are collected.
#[derive(Debug, Clone, Copy)]
pub struct Stopwatch(Option<std::time::Instant>);

impl Stopwatch {
    /// Starts now.
    pub fn start() -> Self {
        Stopwatch(HANDLE.get().map(|_| std::time::Instant::now()))
    }
}

/// Counts a change that a peer acknowledged `age` after it was made.
pub fn synced(peer: &str, age: Duration) {
    if HANDLE.get().is_none() {
        return;
    }
    histogram!(SYNC_LATENCY, "peer" => peer.to_owned()).record(age);
}

/// Counts a message of this size that a peer acknowledged.
pub fn sync_sent(peer: &str, bytes: usize, instances: usize) {
    if HANDLE.get().is_none() {
        return;
    }
    counter!(SYNC_BYTES, "peer" => peer.to_owned()).increment(bytes as u64);
    counter!(SYNC_INSTANCES, "peer" => peer.to_owned()).increment(instances as u64);
}

/// Counts a batch of writes that is forwarded to a peer.
pub fn writes_forwarded(peer: &str, writes: usize) {
    if HANDLE.get().is_none() {
        return;
    }
    counter!(WRITES_FORWARDED, "peer" => peer.to_owned()).increment(writes as u64);
    counter!(WRITE_BATCHES, "peer" => peer.to_owned()).increment(1);
}

/// Counts a message that a peer did not acknowledge.
pub fn sync_failed(peer: &str) {
    counter!(SYNC_FAILURES, "peer" => peer.to_owned()).increment(1);
}

/// Unacknowledged changes of a peer: the number of services, and the age of the oldest change.
pub fn sync_backlog(peer: &str, services: usize, oldest: Duration) {
    if HANDLE.get().is_none() {
        return;
    }
    gauge!(SYNC_QUEUE, "peer" => peer.to_owned()).set(services as f64);
    gauge!(SYNC_LAG, "peer" => peer.to_owned()).set(oldest);
}

/// Unacknowledged changes of a peer, for the console.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct Backlog {
    /// Number of services with changes that the peer has not acknowledged.
    pub services: u64,
    /// Age of the oldest of these changes at the last measurement, seconds.
    pub oldest_s: f64,
    /// Number of messages that the peer did not acknowledge since this node started.
    pub failures: u64,
}

/// The backlog of every peer that was sent anything, by address. It is read from the exposed metrics, so the console
/// and dashboards always agree. Empty if [`start`] was not called.
pub fn backlogs() -> BTreeMap<String, Backlog> {
    let exposed = HANDLE.get().and_then(Option::as_ref).map(PrometheusHandle::render).unwrap_or_default();
    backlogs_of(&exposed)
}

fn backlogs_of(exposed: &str) -> BTreeMap<String, Backlog> {
    let mut backlogs: BTreeMap<String, Backlog> = BTreeMap::new();
    for line in exposed.lines() {
        let Some((name, rest)) = line.split_once("{peer=\"") else { continue };
        let Some((peer, value)) = rest.split_once("\"} ") else { continue };
        let Ok(value) = value.trim().parse::<f64>() else { continue };
        let field: fn(&mut Backlog, f64) = match name {
            SYNC_QUEUE => |it, value| it.services = value as u64,
            SYNC_LAG => |it, value| it.oldest_s = value,
            SYNC_FAILURES => |it, value| it.failures = value as u64,
            _ => continue,
        };
        field(backlogs.entry(peer.to_owned()).or_default(), value);
    }
    backlogs
}

/// What was replaced because it was damaged.
#[derive(Debug, Clone, Copy)]
pub enum Repair {
    /// The working copy of the embedded database.
    Database,
    /// A snapshot.
    Snapshot,
    /// The log of a node alone.
    Log,
    /// All persistent data, by that of the leader.
    Replica,
}

/// The labels of [`Repair`], in its order.
const REPAIRS: [&str; 4] = ["database", "snapshot", "log", "replica"];

/// Counts a repair.
pub fn repaired(what: Repair) {
    counter!(STORAGE_REPAIRS, "what" => REPAIRS[what as usize]).increment(1);
}

/// Counts a comparison of replicas.
pub fn compared(is_equal: bool) {
    counter!(STORAGE_CHECKS, "result" => if is_equal { "equal" } else { "different" }).increment(1);
}

/// Whether this node is ready, and each alarm with whether it is raised.
pub fn health(is_ready: bool, alarms: impl IntoIterator<Item = (&'static str, bool)>) {
    gauge!(READY).set(f64::from(u8::from(is_ready)));
    for (name, is_raised) in alarms {
        gauge!(ALARM, "name" => name).set(f64::from(u8::from(is_raised)));
    }
}

/// Free space and size of the disk of the data folder, bytes.
pub fn disk(available: u64, size: u64) {
    gauge!(DISK_AVAILABLE).set(available as f64);
    gauge!(DISK_SIZE).set(size as f64);
}

/// The pushed lists, their bytes and the merged changes since the start, and the age of the oldest waiting list.
pub fn pushes(lists: u64, bytes: u64, merged: u64, lag: Duration) {
    counter!(PUSHES).absolute(lists);
    counter!(PUSH_BYTES).absolute(bytes);
    counter!(PUSH_MERGED).absolute(merged);
    gauge!(PUSH_LAG).set(lag.as_secs_f64());
}

/// A password was checked.
pub fn login(is_accepted: bool) {
    counter!(LOGINS, "result" => if is_accepted { "ok" } else { "denied" }).increment(1);
}

pub(super) fn audit_record_lost() {
    counter!(AUDIT_LOST).increment(1);
}

/// Counts a beat.
pub fn beat() {
    if HANDLE.get().is_some() {
        counter!(BEATS).increment(1);
    }
}

/// Figures that are read when metrics are asked for.
#[derive(Debug, Default)]
pub struct Figures {
    /// Services.
    pub services: usize,
    /// Instances of all services.
    pub instances: usize,
    /// Pushes to subscribers.
    pub pushed: usize,
    /// Pushes without an answer.
    pub unanswered: usize,
    /// The longest and the average time until the answer to a push.
    pub push_costs: Option<(Duration, Duration)>,
    /// Whether this node leads the group that keeps persistent data.
    pub leads: bool,
    /// Whether this node applies the changes of that group.
    pub is_storage_healthy: bool,
    /// Configurations.
    pub configs: usize,
    /// Clients that wait for a change of a configuration.
    pub polls: usize,
    /// Configurations that were read and published since the start.
    pub config_calls: (u64, u64),
    /// Members by state.
    pub members: Vec<(&'static str, usize)>,
}

/// All metrics with their present values. `None` if [`start`] was not called.
pub fn render(figures: &Figures) -> Option<String> {
    let handle = HANDLE.get()?.as_ref()?;
    monitor("serviceCount").set(figures.services as f64);
    monitor("domCount").set(figures.services as f64);
    monitor("ipCount").set(figures.instances as f64);
    monitor("totalPush").set(figures.pushed as f64);
    monitor("failedPush").set(figures.unanswered as f64);
    let millis = |time: Duration| time.as_secs_f64() * 1000.0;
    let (longest, average) = figures.push_costs.map_or((-1.0, -1.0), |(max, avg)| (millis(max), millis(avg)));
    monitor("maxPushCost").set(longest);
    monitor("avgPushCost").set(average);
    monitor("leaderStatus").set(f64::from(u8::from(figures.leads)));
    gauge!(STORAGE_HEALTHY).set(f64::from(u8::from(figures.is_storage_healthy)));
    let config = |name: &'static str, value: f64| gauge!(MONITOR, "module" => "config", "name" => name).set(value);
    config("configCount", figures.configs as f64);
    config("longPolling", figures.polls as f64);
    config("getConfig", figures.config_calls.0 as f64);
    config("publish", figures.config_calls.1 as f64);
    for (state, count) in &figures.members {
        gauge!(MEMBERS, "state" => *state).set(*count as f64);
    }
    process::publish();
    handle.run_upkeep();
    Some(handle.render() + &expiries())
}

/// The series of certificates. The recorder would keep those of replaced ones.
fn expiries() -> String {
    let series = |Expiry { setting, subject, at_s }| {
        let [setting, subject] = [setting, subject].map(|text| sanitize_label_value(&printable(&text)));
        format!("{CERTIFICATE_EXPIRY}{{setting=\"{setting}\",subject=\"{subject}\"}} {at_s}\n")
    };
    match String::from_iter(certificates::expiries().into_iter().map(series)) {
        all if all.is_empty() => all,
        all => format!(
            "# HELP {CERTIFICATE_EXPIRY} When a certificate expires\n# TYPE {CERTIFICATE_EXPIRY} gauge\n{all}\n"
        ),
    }
}

/// Rendered metrics without the series of peers that are no members any more. The recorder cannot forget a series, so the
/// backlog of such a peer is reset for the case that it returns.
pub fn of_members(rendered: &str, is_member: impl Fn(&str) -> bool) -> String {
    let gone = backlogs_of(rendered).into_keys().filter(|peer| !is_member(peer));
    gone.for_each(|peer| sync_backlog(&peer, 0, Duration::ZERO));
    let is_kept =
        |line: &&str| line.split_once("{peer=\"").and_then(|it| it.1.split_once('"')).is_none_or(|it| is_member(it.0));
    rendered.split_inclusive('\n').filter(is_kept).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backlogs_are_read_from_the_exposed_metrics() {
        start();
        sync_backlog("127.0.0.9:1", 3, Duration::from_millis(1500));
        sync_failed("127.0.0.9:1");
        let backlog = backlogs().remove("127.0.0.9:1").unwrap();
        assert_eq!(backlog, Backlog { services: 3, oldest_s: 1.5, failures: 1 });
        assert!(backlogs_of("tandem_sync_queue_services{peer=\"x\"} many\nx 1").is_empty());
    }
}
