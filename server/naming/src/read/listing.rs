//! The list of instances that clients get in answers and pushes (compat/spec/naming-api.md §7). The order of the
//! instances and their JSON come from [`super::view`].
//!
//! | share of healthy instances in the list | unhealthy instances |
//! |---|---|
//! | above the protect threshold of the service | shown as unhealthy, or left out with `healthyOnly` |
//! | at or below it | shown as healthy, so that the few healthy ones are not overloaded |
//!
//! Disabled instances are never in the list, but count for the share.

use std::collections::HashMap;

use tandem_java as java;

use super::view::{HostView, ServiceView};
use crate::json::JsonBuffer;
use crate::model::Service;

/// How often a cluster is listed that a request names repeatedly. Without this limit, a request of 500 KB could ask for
/// gigabytes.
const REPEATS_MAX: usize = 2;

/// Filters of an instance list.
#[derive(Debug, Clone, Copy)]
pub struct ListQuery<'a> {
    /// Clusters that the client asked for, separated by commas. Empty for all clusters.
    pub clusters: &'a str,
    /// Whether to leave out unhealthy instances.
    pub healthy_only: bool,
    /// The parameter `isCheck`: the answer is an empty object if there is an instance.
    pub check_only: bool,
    /// The answer repeats this text.
    pub env: &'a str,
    /// How long the client may use the answer, ms.
    pub cache_millis: i64,
    /// Whether names contain the group. Only Java clients from 1.0.0 on get such names.
    pub grouped_names: bool,
    /// Time of the answer, ms since the epoch.
    pub now: i64,
}

/// A service was disabled by a replicated record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("service is disabled now.")]
pub struct Disabled;

/// The answer for an unknown service.
pub fn unknown(name: &str, clusters: &str, cache_millis: i64) -> Vec<u8> {
    let mut json = JsonBuffer::new();
    json.raw("{\"name\":").string(name).raw(",\"clusters\":").string(clusters);
    json.raw(",\"cacheMillis\":").int(cache_millis).raw(",\"hosts\":[]}");
    json.into_bytes()
}

/// The answer for a known service.
pub fn render(service: &Service, query: &ListQuery<'_>) -> Result<Vec<u8>, Disabled> {
    let view = service.view();
    render_view(&view, &service.shown_checksum(&view), query)
}

fn render_view(view: &ServiceView, checksum: &str, query: &ListQuery<'_>) -> Result<Vec<u8>, Disabled> {
    if !view.enabled {
        return Err(Disabled);
    }
    let selected = select(view, query.clusters);
    let dom = if query.grouped_names { view.name.as_str() } else { view.bare_name.as_str() };
    let mut json = JsonBuffer::with_capacity(320 + 400 * selected.len());
    if selected.is_empty() {
        json.raw("{");
        fields(&mut json, view, dom, checksum, query);
        json.raw(",\"hosts\":[],\"metadata\":").raw_bytes(&view.metadata_json).raw("}");
        return Ok(json.into_bytes());
    }
    if query.check_only {
        return Ok(b"{}".to_vec());
    }
    let mut name = JsonBuffer::new();
    name.raw(",\"serviceName\":").string(dom);
    let name = name.into_bytes();
    json.raw("{\"hosts\":");
    json.array(shown(&selected, view.protect_threshold, query.healthy_only).1, |json, (host, healthy)| {
        one(json, host, healthy, &name);
    });
    json.raw(",");
    fields(&mut json, view, dom, checksum, query);
    json.raw(",\"metadata\":").raw_bytes(&view.metadata_json).raw("}");
    Ok(json.into_bytes())
}

/// Whether the protect threshold is reached, and the instances to show with the health to show.
fn shown<'a>(
    selected: &[&'a HostView],
    protect_threshold: f32,
    healthy_only: bool,
) -> (bool, impl Iterator<Item = (&'a HostView, bool)>) {
    let healthy = selected.iter().filter(|host| host.healthy).count();
    let protected = healthy as f32 / selected.len() as f32 <= protect_threshold;
    // Healthy instances come first only when unhealthy ones are shown as healthy.
    let order = if protected { [true, false] } else { [false, true] };
    let hosts =
        order.into_iter().filter(move |healthy| *healthy || protected || !healthy_only).flat_map(move |healthy| {
            let alike = selected.iter().copied().filter(move |host| host.enabled && host.healthy == healthy);
            alike.map(move |host| (host, healthy || protected))
        });
    (protected, hosts)
}

fn fields(json: &mut JsonBuffer, view: &ServiceView, dom: &str, checksum: &str, query: &ListQuery<'_>) {
    json.raw("\"dom\":").string(dom).raw(",\"name\":").string(&view.name);
    json.raw(",\"cacheMillis\":").int(query.cache_millis).raw(",\"lastRefTime\":").int(query.now);
    json.raw(",\"checksum\":\"").raw(checksum).raw("\",\"useSpecifiedURL\":false,\"clusters\":");
    json.string(query.clusters).raw(",\"env\":").string(query.env);
}

fn one(json: &mut JsonBuffer, host: &HostView, healthy: bool, name: &[u8]) {
    json.raw_bytes(&host.head);
    json.raw(if healthy { ",\"valid\":true,\"healthy\":true" } else { ",\"valid\":false,\"healthy\":false" });
    json.raw(",\"marked\":").bool(host.marked).raw_bytes(&host.middle).raw_bytes(name).raw(host.tail);
}

/// The instances of these clusters, in this order. As in official Nacos, a cluster that is named twice is listed twice.
fn select<'a>(view: &'a ServiceView, clusters: &str) -> Vec<&'a HostView> {
    if clusters.is_empty() {
        return view.clusters.values().flatten().collect();
    }
    let names = java::split(clusters, ",");
    if names.is_empty() {
        // A text of commas names no cluster.
        return select(view, "");
    }
    let mut repeats: HashMap<usize, usize> = HashMap::new();
    let mut counts = |cluster: usize| {
        let times = repeats.entry(cluster).or_default();
        *times += 1;
        *times <= REPEATS_MAX
    };
    let known = names.into_iter().filter_map(|name| view.clusters.get_full(name));
    known.filter(|(at, ..)| counts(*at)).flat_map(|(_, _, hosts)| hosts).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{Instance, ServiceId, ServiceState};

    fn query(healthy_only: bool) -> ListQuery<'static> {
        ListQuery {
            clusters: "",
            healthy_only,
            check_only: false,
            env: "",
            cache_millis: 3000,
            grouped_names: true,
            now: 1,
        }
    }

    /// Addresses and health in the list, in order.
    fn shown(state: &ServiceState, query: &ListQuery<'_>) -> Vec<(String, bool)> {
        let view = ServiceView::new(&ServiceId::new("public", "g@@s"), state);
        let body = render_view(&view, &view.checksum, query).unwrap();
        let value: serde_json::Value = serde_json::from_slice(&body).unwrap();
        let hosts = value["hosts"].as_array().unwrap();
        hosts.iter().map(|host| (host["ip"].as_str().unwrap().to_owned(), host["healthy"].as_bool().unwrap())).collect()
    }

    fn state(instances: &[(&str, bool, bool)]) -> ServiceState {
        let mut state = ServiceState::new("g");
        state.ensure_cluster("DEFAULT");
        for (ip, healthy, enabled) in instances {
            let instance = Instance { ip: (*ip).into(), healthy: *healthy, enabled: *enabled, ..Instance::default() };
            state.ephemeral.insert(instance);
        }
        state
    }

    #[test]
    fn hosts_come_in_java_hash_order() {
        // compat/recordings/1.4.1: A01z
        let ips = [2, 3, 4, 5, 6, 10, 11, 14].map(|last| format!("127.1.1.{last}"));
        let instances: Vec<(&str, bool, bool)> = ips.iter().map(|ip| (ip.as_str(), true, true)).collect();
        let order: Vec<String> = shown(&state(&instances), &query(false)).into_iter().map(|(ip, _)| ip).collect();
        assert_eq!(order, [3, 2, 5, 4, 6, 10, 11, 14].map(|last| format!("127.1.1.{last}")));
    }

    #[test]
    fn at_or_below_the_threshold_all_are_shown_healthy() {
        let mut state = state(&[("10.0.0.1", true, true), ("10.0.0.2", false, true), ("10.0.0.3", false, true)]);
        assert_eq!(shown(&state, &query(true)), [("10.0.0.1".to_owned(), true)]);
        assert_eq!(shown(&state, &query(false)).last(), Some(&("10.0.0.1".to_owned(), true)));
        state.protect_threshold = 1.0 / 3.0;
        assert!(shown(&state, &query(true)).iter().all(|(_, healthy)| *healthy));
        assert_eq!(shown(&state, &query(true)).len(), 3);
        state.ephemeral.change_all(|instance| instance.healthy = false);
        state.protect_threshold = 0.0;
        assert_eq!(shown(&state, &query(true)).len(), 3);
    }

    #[test]
    fn a_cluster_that_is_named_without_end_counts_twice() {
        let state = state(&[("10.0.0.1", true, true), ("10.0.0.2", true, true)]);
        for (clusters, hosts) in [
            ("DEFAULT".to_owned(), 2),
            ("DEFAULT,nope,DEFAULT".to_owned(), 4),
            ("DEFAULT,".repeat(100_000), 4),
            (",,".to_owned(), 2),
            ("nope".to_owned(), 0),
        ] {
            assert_eq!(shown(&state, &ListQuery { clusters: &clusters, ..query(false) }).len(), hosts);
        }
    }

    #[test]
    fn disabled_instances_count_and_are_not_shown() {
        let state = state(&[("10.0.0.1", true, false), ("10.0.0.2", false, true)]);
        assert_eq!(shown(&state, &query(false)), [("10.0.0.2".to_owned(), false)]);
    }
}
