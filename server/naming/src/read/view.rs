//! The order of clusters and instances in answers, and their JSON, which is written once per change instead of once per
//! read.
//!
//! Official nodes list instances in the order of Java hash tables: clusters by the hash of their names, and inside each
//! cluster first the persistent and then the ephemeral instances, each kind by the hash of their addresses.

use std::borrow::Cow;
use std::collections::HashMap;

use indexmap::IndexMap;
use tandem_java as java;

use super::service_checksum;
use crate::expiry::{heart_beat_interval, heart_beat_timeout, ip_delete_timeout};
use crate::json::JsonBuffer;
use crate::model::{Cluster, Instance, ServiceId, ServiceState, validate};

/// The serialised view of a service, valid until its next change.
#[derive(Debug)]
pub struct ServiceView {
    /// MD5 over the service (compat/spec/naming-api.md §16.1).
    pub checksum: String,
    /// Grouped name.
    pub name: String,
    /// Name without its group.
    pub bare_name: String,
    /// Share of healthy instances at or below which all are shown as healthy.
    pub protect_threshold: f32,
    /// The same by the rules of Nacos 2.x (`ServiceState::protection`).
    pub protection: Option<f32>,
    /// Whether the service may be listed. Only a replicated record can set it to false.
    pub enabled: bool,
    /// The service's metadata as JSON.
    pub metadata_json: Vec<u8>,
    /// The instances by cluster, in the order of answers.
    pub clusters: IndexMap<String, Vec<HostView>>,
}

/// A serialised instance without its health and the name of the service.
#[derive(Debug)]
pub struct HostView {
    /// Whether the instance is alive.
    pub healthy: bool,
    /// Whether the instance takes traffic.
    pub enabled: bool,
    /// Whether the instance is exempt from expiry and checks.
    pub marked: bool,
    /// JSON up to `"port":…`, included.
    pub head: Box<[u8]>,
    /// JSON from `,"instanceId"` to `"clusterName":…`.
    pub middle: Box<[u8]>,
    /// JSON with the times of beats, for clients from 2.0 on.
    pub times: Cow<'static, str>,
    /// JSON after the name of the service.
    pub tail: &'static str,
}

impl ServiceView {
    /// Creates the view of a state.
    pub fn new(id: &ServiceId, state: &ServiceState) -> Self {
        let mut metadata = JsonBuffer::new();
        metadata.metadata(&state.metadata);
        ServiceView {
            checksum: service_checksum::of(id, state),
            name: id.name.to_string(),
            bare_name: validate::name_of(&id.name).to_owned(),
            protect_threshold: state.protect_threshold,
            protection: state.protection(),
            enabled: state.enabled,
            metadata_json: metadata.into_bytes(),
            clusters: instances_in_order(state)
                .into_iter()
                .map(|(name, records)| (name.to_owned(), hosts(state, records)))
                .collect(),
        }
    }
}

fn hosts(state: &ServiceState, records: Vec<&Instance>) -> Vec<HostView> {
    let mut hosts = Vec::with_capacity(records.len());
    for record in records {
        match record.origin.is_none() && state.overrides.is_none() {
            true => hosts.push(host(record)),
            false => hosts.extend(state.shown(record).map(|instance| host(&instance))),
        }
    }
    hosts
}

fn host(instance: &Instance) -> HostView {
    let mut head = JsonBuffer::with_capacity(48);
    head.raw("{\"ip\":").string(&instance.ip).raw(",\"port\":").int(i64::from(instance.port));
    let mut middle = JsonBuffer::with_capacity(192);
    middle.raw(",\"instanceId\":").string_or_null(instance.id().as_deref());
    middle.raw(",\"metadata\":").metadata_or_null(instance.metadata.as_ref());
    middle.raw(",\"enabled\":").bool(instance.enabled).raw(",\"weight\":").double(instance.weight);
    middle.raw(",\"clusterName\":").string(&instance.cluster_name);
    HostView {
        healthy: instance.healthy,
        enabled: instance.enabled,
        marked: instance.marked,
        times: times(instance),
        head: head.into_bytes().into_boxed_slice(),
        middle: middle.into_bytes().into_boxed_slice(),
        tail: if instance.ephemeral { ",\"ephemeral\":true}" } else { ",\"ephemeral\":false}" },
    }
}

/// The times of beats, as the metadata sets them. Most instances share one text.
fn times(instance: &Instance) -> Cow<'static, str> {
    const USUAL: &str =
        ",\"instanceHeartBeatInterval\":5000,\"instanceHeartBeatTimeOut\":15000,\"ipDeleteTimeout\":30000";
    const WITHOUT_METADATA: &str = ",\"instanceHeartBeatInterval\":5000,\"instanceHeartBeatTimeOut\":15000,\
                                    \"ipDeleteTimeout\":30000,\"instanceIdGenerator\":\"simple\"";
    let times = [heart_beat_interval(instance), heart_beat_timeout(instance), ip_delete_timeout(instance)];
    match (times, instance.id_generator()) {
        ([5_000, 15_000, 30_000], None) => Cow::Borrowed(USUAL),
        ([5_000, 15_000, 30_000], Some("simple")) => Cow::Borrowed(WITHOUT_METADATA),
        ([interval, timeout, deletion], generator) => {
            let mut json = JsonBuffer::new();
            json.raw(",\"instanceHeartBeatInterval\":").int(interval);
            json.raw(",\"instanceHeartBeatTimeOut\":").int(timeout).raw(",\"ipDeleteTimeout\":").int(deletion);
            if let Some(generator) = generator {
                json.raw(",\"instanceIdGenerator\":").string(generator);
            }
            Cow::Owned(String::from_utf8_lossy(&json.into_bytes()).into_owned())
        }
    }
}

/// The clusters, in the order of a Java hash table of their names or in order of creation.
pub fn clusters_in_order(state: &ServiceState) -> Vec<(&str, &Cluster)> {
    let mut clusters: Vec<(&str, &Cluster)> =
        state.clusters.iter().map(|(name, cluster)| (name.as_str(), cluster)).collect();
    if !state.linked_clusters {
        java::hash_order(&mut clusters, false, |(name, _)| *name);
    }
    clusters
}

/// The clusters with their instances: first the persistent ones, each kind in the order of a Java set of addresses
/// (compat/spec/naming-api.md §7).
pub fn instances_in_order(state: &ServiceState) -> Vec<(&str, Vec<&Instance>)> {
    let mut by_cluster: HashMap<&str, [Vec<&Instance>; 2]> = HashMap::new();
    let listed = list_in_order(state, true).into_iter().filter(|one| state.is_listed(one));
    // Sorted, because their order in memory differs from node to node.
    let mut connected: Vec<_> = state.connected().collect();
    connected.sort_unstable_by_key(|one| (&one.ip, one.port));
    for (kind, instances) in [list_in_order(state, false), listed.chain(connected).collect()].into_iter().enumerate() {
        instances.into_iter().for_each(|one| by_cluster.entry(&one.cluster_name).or_default()[kind].push(one));
    }
    clusters_in_order(state)
        .into_iter()
        .map(|(name, _)| {
            let mut ordered = Vec::new();
            for mut kind in by_cluster.remove(name).unwrap_or_default() {
                java::hash_order(&mut kind, true, |instance| instance.ip.as_str());
                ordered.append(&mut kind);
            }
            (name, ordered)
        })
        .collect()
}

/// As [`instances_in_order`], with the instances that readers see ([`ServiceState::shown`]).
pub(crate) fn shown_in_order(state: &ServiceState) -> Vec<(&str, Vec<Cow<'_, Instance>>)> {
    let clusters = instances_in_order(state).into_iter();
    clusters.map(|(name, records)| (name, records.into_iter().flat_map(|it| state.shown(it)).collect())).collect()
}

/// The instances of one kind in the order of their datum, which matters for instances with the same address. It is the
/// order of a Java hash table that the last write filled with their identities. The table starts small and never
/// shrinks.
pub(crate) fn list_in_order(state: &ServiceState, ephemeral: bool) -> Vec<&Instance> {
    let mut instances: Vec<&Instance> = state.instances(ephemeral).values().collect();
    let held = instances.len().max(state.held[usize::from(ephemeral)]);
    let mut capacity = 1usize;
    while held * 4 > capacity * 3 {
        capacity *= 2;
    }
    instances.sort_by_cached_key(|instance| java::bucket(&instance.datum_key(), capacity));
    instances
}
