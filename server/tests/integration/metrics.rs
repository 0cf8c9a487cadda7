//! A node shows the metrics that the manual lists, and those that the official dashboards read.

use tandem_test_support::process::ask;
use tandem_test_support::wait::until;

use crate::node::cluster;

const OFFICIAL: [&str; 22] = [
    "http_server_requests_seconds",
    "jvm_gc_pause_seconds_count",
    "jvm_gc_pause_seconds_max",
    "jvm_gc_pause_seconds_sum",
    "jvm_memory_committed_bytes",
    "jvm_memory_max_bytes",
    "jvm_memory_used_bytes",
    "jvm_threads_daemon_threads",
    "jvm_threads_live_threads",
    "nacos_config_subscriber",
    "nacos_exception_total",
    "nacos_monitor",
    "nacos_timer_seconds_count",
    "nacos_timer_seconds_sum",
    "process_cpu_usage",
    "process_files_max_files",
    "process_files_open_files",
    "process_resident_memory_bytes",
    "process_start_time_seconds",
    "process_uptime_seconds",
    "system_cpu_count",
    "system_cpu_usage",
];
/// Only a node with certificates shows this metric, so the tests of TLS check it.
const CERTIFICATE_EXPIRY: &str = "tandem_certificate_expiry_timestamp_seconds";

/// The metrics in the table of the manual.
fn documented() -> Vec<&'static str> {
    let rows = include_str!("../../../docs/monitor.md").lines().filter(|line| line.starts_with("| `tandem_"));
    let words = rows.flat_map(|row| row.split(['`', '{']));
    let names: Vec<_> = words.filter(|word| word.starts_with("tandem_") && *word != CERTIFICATE_EXPIRY).collect();
    assert!(names.len() > 15, "{names:?}");
    names
}

#[test]
fn a_busy_cluster_that_loses_a_node_shows_every_documented_metric() {
    let mut nodes = Vec::from(cluster());
    let port = nodes[0].port;
    let mut round = 0;
    let mut until_shown = |names: &[&str]| {
        until(format!("the metrics {names:?}"), || {
            round += 1;
            let instance = format!("serviceName=s{round}&ip=127.0.0.1&port=80");
            ask(port, &format!("POST /nacos/v1/ns/instance?{instance}"));
            ask(port, &format!("PUT /nacos/v1/ns/instance/beat?{instance}"));
            let (_, text) = ask(port, "GET /nacos/actuator/prometheus").unwrap_or_default();
            let shown: Vec<&str> = text.lines().filter_map(|line| line.split(['{', ' ']).next()).collect();
            // A histogram has lines of several names.
            names.iter().all(|name| shown.contains(name) || shown.contains(&&*format!("{name}_count")))
        });
    };
    let (of_failures, others): (Vec<_>, Vec<_>) =
        documented().into_iter().chain(OFFICIAL).partition(|name| name.contains("failures"));
    until_shown(&others);
    nodes.pop();
    until_shown(&of_failures);
}
