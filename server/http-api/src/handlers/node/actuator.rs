//! `/actuator/*`: health for probes and metrics for Prometheus, at the paths of Spring Boot
//! (compat/spec/config-auth-console.md §7).

use indexmap::IndexMap;
use serde::Serialize;
use tandem_cluster::member::MemberState;
use tandem_common::telemetry::metrics::{self, Figures};
use tandem_http_server::response::Response;
use tandem_java::jackson;
use tandem_node::Node;

use crate::api_error::ApiError;
use crate::content_type::{self, Accept};
use crate::error_page;
use crate::failure::Outcome;
use crate::request::Request;
use crate::services::NodeCall;

const PROMETHEUS: &str = "text/plain; version=0.0.4;charset=utf-8";

#[derive(Serialize)]
struct Links {
    #[serde(rename = "_links")]
    links: IndexMap<&'static str, Link>,
}

#[derive(Serialize)]
struct Link {
    href: String,
    templated: bool,
}

/// The endpoints that are exposed.
pub(crate) async fn links(call: NodeCall<'_>) -> Outcome<Response> {
    let node = call.services;
    let scheme = if call.request.is_https { "https" } else { "http" };
    let own = format!("{scheme}://{}{}", call.request.header("host"), call.request.raw_path.trim_end_matches('/'));
    let exposed = ["health", "info"].into_iter().chain(node.settings.prometheus.then_some("prometheus"));
    let links = [("self", own.clone())].into_iter().chain(exposed.map(|name| (name, format!("{own}/{name}"))));
    let links = links.map(|(name, href)| (name, Link { href, templated: false })).collect();
    Ok(json(jackson::to_vec(&Links { links }), 200, call.request))
}

/// Spring Boot answers 503 if a part is down.
pub(crate) async fn health(call: NodeCall<'_>) -> Outcome<Response> {
    let node = call.services;
    Ok(match node.is_ready() && !node.lacks_database() {
        true => json("{\"status\":\"UP\"}", 200, call.request),
        false => json("{\"status\":\"DOWN\"}", 503, call.request),
    })
}

pub(crate) async fn info(call: NodeCall<'_>) -> Outcome<Response> {
    Ok(json("{}", 200, call.request))
}

/// As in official nodes, the path exists only if it is exposed.
pub(crate) async fn prometheus(call: NodeCall<'_>) -> Outcome<Response> {
    let node = call.services;
    if !node.settings.prometheus {
        let accept = content_type::header(&call.request.headers);
        return Ok(error_page::spring(404, "No message available", &call.request.raw_path, Accept(&accept)));
    }
    node.measure_health();
    node.pushes.measure(node.connections.get().map(|all| all.longest_wait()).unwrap_or_default());
    let (figures, grpc) = (figures(node), node.connections.get().map(|all| all.figures()).unwrap_or_default());
    metrics::clients(&grpc, node.subscribers.all().len(), figures.polls);
    let text =
        metrics::render(&figures).ok_or_else(|| ApiError::internal("metrics are not started in this process"))?;
    let text = metrics::of_members(&text, |peer| node.members.is_member(peer));
    Ok(Response { content_type: Some(PROMETHEUS.into()), ..Response::text(text) })
}

/// Figures of this node for the metrics.
fn figures(node: &Node) -> Figures {
    let services = node.naming.read().services();
    let (pushed, unanswered) = node.pushes.get();
    let members = node.members.all();
    let configs = node.configs.get();
    let count = |state| members.iter().filter(|member| member.state == state).count();
    let raft = node.raft();
    Figures {
        services: services.len(),
        instances: services.iter().map(|service| service.read().all().count()).sum(),
        pushed,
        unanswered,
        push_costs: node.pushes.costs(),
        leads: raft.is_some_and(|raft| raft.is_leader()),
        is_storage_healthy: raft.is_some_and(|raft| raft.trouble().is_none())
            && node.database().is_ok_and(|database| database.trouble().is_none()),
        configs: configs.map_or(0, |configs| configs.cache.len()),
        polls: configs.map_or(0, |configs| configs.polls.len()),
        config_calls: configs.map(|configs| configs.calls()).unwrap_or_default(),
        members: vec![
            ("UP", count(MemberState::Up)),
            ("SUSPICIOUS", count(MemberState::Suspicious)),
            ("DOWN", count(MemberState::Down)),
        ],
    }
}

fn json(text: impl Into<bytes::Bytes>, status: u16, request: &Request) -> Response {
    let accept = content_type::header(&request.headers);
    match Accept(&accept).of_actuator() {
        Some(content_type) => Response { status, content_type: Some(content_type), ..Response::json_text(text) },
        None => error_page::not_acceptable(Accept(&accept)),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use regex::Regex;
    use tandem_common::telemetry::metrics::{Stopwatch, beat, render, request, start, synced};
    use tandem_settings::Settings;

    use super::*;

    /// The figures in panels and alerts of the official Grafana dashboard (nacos-group/nacos-template,
    /// `nacos-grafana.json`), except requests by path: the dashboard uses paths that no version since 1.2 has.
    const OFFICIAL_DASHBOARD: &[(&str, &[&str])] = &[
        ("nacos_monitor", &["name=\"configCount\""]),
        ("nacos_monitor", &["name=\"domCount\""]),
        ("nacos_monitor", &["name=\"ipCount\""]),
        ("nacos_monitor", &["name=\"longPolling\""]),
        ("nacos_monitor", &["name=\"getConfig\""]),
        ("nacos_monitor", &["name=\"publish\""]),
        ("nacos_monitor", &["name=\"notifyTask\""]),
        ("nacos_monitor", &["name=\"leaderStatus\""]),
        ("nacos_monitor", &["name=\"avgPushCost\""]),
        ("nacos_monitor", &["name=\"maxPushCost\""]),
        ("nacos_monitor", &["name=\"failedPush\""]),
        ("nacos_monitor", &["name=\".*HealthCheck\""]),
        ("nacos_exception_total", &["name=\"unhealth\""]),
        ("nacos_exception_total", &["name=\"db\""]),
        ("nacos_exception_total", &["name=\"illegalArgument\""]),
        ("nacos_exception_total", &["name=\"disk\""]),
        ("nacos_exception_total", &["name=\"configNotify\""]),
        ("nacos_exception_total", &["name=\"leaderSendBeatFailed\""]),
        ("nacos_exception_total", &["name=\"nacos\""]),
        ("nacos_timer_seconds_sum", &[]),
        ("nacos_timer_seconds_count", &[]),
        ("http_server_requests_seconds_sum", &[]),
        ("http_server_requests_seconds_count", &[]),
        ("system_cpu_usage", &[]),
        ("system_load_average_1m", &[]),
        ("jvm_memory_used_bytes", &["area=\"heap\""]),
        ("jvm_memory_max_bytes", &["area=\"heap\""]),
        ("jvm_threads_daemon_threads", &[]),
        ("jvm_gc_pause_seconds_count", &["action=\"end of major GC\""]),
    ];

    #[test]
    fn official_names_are_there_from_the_start() {
        start();
        request("GET", "/test", 200, Stopwatch::start());
        synced("127.0.0.1:9", Duration::from_millis(3));
        beat();
        beat();
        let node = Node::new(Settings::loopback("/nowhere", 1));
        let text = render(&figures(&node)).unwrap();
        for line in [
            "nacos_monitor{module=\"naming\",name=\"maxPushCost\"} -1",
            "http_server_requests_seconds_count{exception=\"None\",method=\"GET\",outcome=\"SUCCESS\",status=\"200\",uri=\"/test\"} 1",
            "tandem_sync_latency_seconds_bucket{peer=\"127.0.0.1:9\",le=\"0.005\"} 1",
            "tandem_members{state=\"UP\"} 1",
            "process_uptime_seconds ",
            "process_resident_memory_bytes ",
        ] {
            assert!(text.contains(line), "{line}\n{text}");
        }
        for (metric, labels) in OFFICIAL_DASHBOARD {
            let found = text.lines().any(|line| {
                let (name, rest) = line.split_once(['{', ' ']).unwrap_or_default();
                name == *metric && labels.iter().all(|label| Regex::new(label).unwrap().is_match(rest))
            });
            assert!(found, "{metric} {labels:?}\n{text}");
        }
        // The counters belong to the process, so tests that run at the same time count as well.
        let counted = text.lines().find_map(|line| line.strip_prefix("tandem_beats_total ")?.parse::<u64>().ok());
        assert!(counted >= Some(2), "{counted:?}");
    }
}
