//! The list of instances that clients from 2.0 on get in answers and pushes (compat/spec/grpc.md §4).
//!
//! Unlike in [`super::listing`], the filters come first. Then the protect threshold of the service, if it has one, is compared
//! with the share of healthy instances among those that are left.

use std::collections::HashSet;

use tandem_java as java;

use super::view::{HostView, ServiceView};
use crate::json::JsonBuffer;
use crate::model::{ServiceId, validate};
use crate::registry::Registry;

/// Room for the health and the kind of an instance, and for a longer address than that of the first one.
const FIELD_BYTES: usize = 48;

/// Filters of such a list.
#[derive(Debug, Clone, Copy)]
pub struct InfoQuery<'a> {
    /// Clusters that the client asked for, separated by commas. Empty for all clusters.
    pub clusters: &'a str,
    /// Whether to leave out unhealthy instances.
    pub healthy_only: bool,
    /// How long the client may use the list, ms.
    pub cache_millis: i64,
}

impl InfoQuery<'_> {
    /// The instances that pass the filters, and whether they reach the protect threshold. `facts` returns the cluster of an
    /// instance, and whether it is enabled and healthy.
    pub(super) fn select<T>(
        &self,
        all: impl Iterator<Item = T>,
        protection: Option<f32>,
        facts: impl Fn(&T) -> (&str, bool, bool),
    ) -> (Vec<T>, bool) {
        let is_named = cluster_filter(self.clusters);
        let passes = |(cluster, enabled, healthy): (&str, bool, bool)| {
            enabled && (healthy || !self.healthy_only) && is_named(cluster)
        };
        let shown: Vec<_> = all.filter(|it| passes(facts(it))).collect();
        let protected = is_protected(protection, shown.iter().map(|it| facts(it).2));
        (shown, protected)
    }
}

/// The clusters in a text with commas, as a test of their names. A text without any names all.
pub(crate) fn cluster_filter(clusters: &str) -> impl Fn(&str) -> bool {
    let named: HashSet<_> =
        if java::is_blank(clusters) { HashSet::new() } else { java::split(clusters, ",").into_iter().collect() };
    move |name| named.is_empty() || named.contains(name)
}

/// Whether all instances of a list with this health must be shown as healthy.
pub(crate) fn is_protected(protection: Option<f32>, health: impl ExactSizeIterator<Item = bool>) -> bool {
    let count = health.len();
    protection.is_some_and(|threshold| health.filter(|healthy| *healthy).count() as f32 / count as f32 <= threshold)
}

/// Writes the list. An unknown service has no instances. The stamp is taken before the instances are read, so the list with the
/// latest one contains the last change.
pub fn write(json: &mut JsonBuffer, registry: &Registry, id: &ServiceId, query: &InfoQuery<'_>, stamp_ms: i64) {
    write_named(json, registry, id, validate::name_of(&id.name), query, stamp_ms);
}

/// The list as Nacos 2.x gives it to clients of 1.x, which expect the group in the name.
pub(crate) fn for_v1(registry: &Registry, id: &ServiceId, query: &InfoQuery<'_>, stamp_ms: i64) -> Vec<u8> {
    let mut json = JsonBuffer::new();
    write_named(&mut json, registry, id, &id.name, query, stamp_ms);
    json.into_bytes()
}

fn write_named(
    json: &mut JsonBuffer,
    registry: &Registry,
    id: &ServiceId,
    name: &str,
    query: &InfoQuery<'_>,
    stamp_ms: i64,
) {
    let view = registry.get(id).map(|service| service.view()).filter(|view| view.enabled);
    json.raw("{\"name\":").string(name);
    json.raw(",\"groupName\":").string(validate::group_of(&id.name));
    json.raw(",\"clusters\":").string(query.clusters);
    json.raw(",\"cacheMillis\":").int(query.cache_millis).raw(",\"hosts\":");
    let protected = match view {
        Some(view) => hosts(json, &view, query),
        None => {
            json.raw("[]");
            false
        }
    };
    json.raw(",\"lastRefTime\":")
        .int(stamp_ms)
        .raw(",\"checksum\":\"\",\"allIPs\":false,\"reachProtectionThreshold\":");
    json.bool(protected).raw(",\"valid\":true}");
}

/// Writes the instances. Returns whether the protect threshold is reached.
fn hosts(json: &mut JsonBuffer, view: &ServiceView, query: &InfoQuery<'_>) -> bool {
    let all = view.clusters.iter().flat_map(|(cluster, hosts)| hosts.iter().map(move |host| (cluster, host)));
    let (shown, protected) =
        query.select(all, view.protection, |(cluster, host)| (cluster, host.enabled, host.healthy));
    let mut name = JsonBuffer::new();
    name.raw(",\"serviceName\":").string(&view.name);
    let name = name.into_bytes();
    let bytes = |host: &HostView| host.head.len() + host.middle.len() + name.len() + host.times.len() + FIELD_BYTES;
    json.reserve(shown.first().map_or(0, |(_, host)| bytes(host)) * (shown.len() + 1));
    json.array(shown, |json, (_, host)| {
        json.raw_bytes(&host.head).raw(",\"healthy\":").bool(host.healthy || protected).raw_bytes(&host.middle);
        json.raw_bytes(&name).raw(&host.times).raw(host.tail);
    });
    protected
}
