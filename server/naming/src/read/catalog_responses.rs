//! The responses of [`super::catalog`]. Their fields are in the official order.

use std::borrow::Cow;

use indexmap::IndexMap;
use serde::Serialize;
use smol_str::SmolStr;
use tandem_java as java;
use tandem_java::jackson::any_number;

use super::catalog::Fields;
use super::view::clusters_in_order;
use crate::expiry::{heart_beat_interval, heart_beat_timeout, ip_delete_timeout};
use crate::model::health_checker::Secrets;
use crate::model::validate::{group_of, name_of};
use crate::model::{Cluster, HealthChecker, Instance, Metadata, Selector, ServiceId, ServiceState};

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ServiceDetail<'a> {
    name: &'a str,
    namespace_id: &'a str,
    #[serde(serialize_with = "any_number")]
    protect_threshold: f32,
    metadata: &'a Metadata,
    selector: ShownSelector<'a>,
    group_name: &'a str,
    clusters: Vec<ClusterDetail<'a>>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ClusterDetail<'a> {
    name: &'a str,
    health_checker: Cow<'a, HealthChecker>,
    metadata: &'a Metadata,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ShownSelector<'a> {
    #[serde(flatten)]
    selector: &'a Selector,
    #[serde(skip_serializing_if = "Option::is_none")]
    context_type: Option<&'static str>,
}

impl<'a> ShownSelector<'a> {
    fn of(selector: &'a Selector, fields: Fields) -> Self {
        let context_type = if *selector == Selector::None { "NONE" } else { "CMDB" };
        ShownSelector { selector, context_type: (fields != Fields::OfNacos14).then_some(context_type) }
    }
}

impl<'a> ServiceDetail<'a> {
    pub(super) fn of(id: &'a ServiceId, state: &'a ServiceState, secrets: Secrets, fields: Fields) -> Self {
        let detail = |(name, Cluster { health_checker, metadata, .. }): (&'a str, &'a Cluster)| ClusterDetail {
            name,
            health_checker: health_checker.seen(secrets),
            metadata,
        };
        ServiceDetail {
            name: name_of(&id.name),
            namespace_id: &id.namespace,
            protect_threshold: state.protect_threshold,
            metadata: &state.metadata,
            selector: ShownSelector::of(&state.selector, fields),
            group_name: group_of(&id.name),
            clusters: clusters_in_order(state).into_iter().map(detail).collect(),
        }
    }
}

#[derive(Serialize)]
pub(super) struct CatalogService<'a> {
    service: ServiceSettings<'a>,
    clusters: Vec<CatalogCluster<'a>>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ServiceSettings<'a> {
    name: &'a str,
    #[serde(serialize_with = "any_number")]
    protect_threshold: f32,
    group_name: &'a str,
    selector: ShownSelector<'a>,
    metadata: &'a Metadata,
}

impl<'a> CatalogService<'a> {
    pub(super) fn of(id: &'a ServiceId, state: &'a ServiceState, secrets: Secrets, fields: Fields) -> Self {
        let ServiceDetail { name, protect_threshold, group_name, selector, metadata, .. } =
            ServiceDetail::of(id, state, secrets, fields);
        let used = state.used_clusters();
        let cluster =
            |(name, cluster)| CatalogCluster::of(&id.name, name, cluster, !used.contains(name), secrets).with(fields);
        let clusters = clusters_in_order(state).into_iter().map(cluster).collect();
        CatalogService {
            service: ServiceSettings { name, protect_threshold, group_name, selector, metadata },
            clusters,
        }
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct CatalogCluster<'a> {
    service_name: &'a str,
    name: &'a str,
    health_checker: Cow<'a, HealthChecker>,
    default_port: u16,
    default_check_port: i32,
    #[serde(rename = "useIPPort4Check")]
    use_instance_port: bool,
    metadata: &'a Metadata,
    sitegroup: &'a str,
    def_ckport: i32,
    empty: bool,
    #[serde(rename = "defIPPort")]
    def_ip_port: i32,
    #[serde(skip_serializing_if = "Option::is_none")]
    use_ip_port4_check: Option<bool>,
}

impl<'a> CatalogCluster<'a> {
    pub(super) fn of(
        service_name: &'a str,
        name: &'a str,
        cluster: &'a Cluster,
        empty: bool,
        secrets: Secrets,
    ) -> Self {
        CatalogCluster {
            service_name,
            name,
            health_checker: cluster.health_checker.seen(secrets),
            default_port: 80,
            default_check_port: 80,
            use_instance_port: cluster.use_instance_port,
            metadata: &cluster.metadata,
            sitegroup: "",
            def_ckport: cluster.check_port,
            empty,
            def_ip_port: cluster.default_port,
            use_ip_port4_check: None,
        }
    }

    fn with(mut self, fields: Fields) -> Self {
        if fields != Fields::OfNacos14 {
            self.default_check_port = self.def_ckport;
        }
        self.use_ip_port4_check = (fields == Fields::WithNewNames).then_some(self.use_instance_port);
        self
    }
}

#[derive(Serialize)]
pub(super) struct InstancePage<'a> {
    pub(super) list: Vec<FullInstance<'a>>,
    pub(super) count: i64,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct FullInstance<'a> {
    instance_id: Option<SmolStr>,
    ip: &'a str,
    port: i32,
    #[serde(serialize_with = "any_number")]
    weight: f64,
    healthy: bool,
    enabled: bool,
    ephemeral: bool,
    cluster_name: &'a str,
    service_name: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    metadata: Option<&'a Metadata>,
    last_beat: i64,
    marked: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    app: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    instance_id_generator: Option<&'a str>,
    instance_heart_beat_time_out: i64,
    ip_delete_timeout: i64,
    instance_heart_beat_interval: i64,
}

impl<'a> FullInstance<'a> {
    pub(super) fn with_last_beat(self, last_beat: i64) -> Self {
        FullInstance { last_beat, ..self }
    }

    pub(super) fn of(instance: &'a Instance) -> Self {
        FullInstance {
            instance_id: instance.id(),
            ip: &instance.ip,
            port: instance.port,
            weight: instance.weight,
            healthy: instance.healthy,
            enabled: instance.enabled,
            ephemeral: instance.ephemeral,
            cluster_name: &instance.cluster_name,
            service_name: &instance.service_name,
            metadata: instance.metadata.as_ref(),
            last_beat: instance.last_beat,
            marked: instance.marked,
            app: instance.app.as_deref(),
            instance_id_generator: instance.id_generator(),
            instance_heart_beat_time_out: heart_beat_timeout(instance),
            ip_delete_timeout: ip_delete_timeout(instance),
            instance_heart_beat_interval: heart_beat_interval(instance),
        }
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ServicePage<'a> {
    pub(super) service_list: Vec<ServiceCounts<'a>>,
    pub(super) count: usize,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ServiceCounts<'a> {
    name: &'a str,
    group_name: &'a str,
    cluster_count: usize,
    ip_count: usize,
    healthy_instance_count: usize,
    /// Whether the protect threshold is reached, as text.
    trigger_flag: String,
}

impl<'a> ServiceCounts<'a> {
    pub(super) fn of(id: &'a ServiceId, state: &ServiceState) -> Self {
        let count = state.all_shown().count();
        let healthy = state.all_shown().filter(|instance| instance.healthy).count();
        ServiceCounts {
            name: name_of(&id.name),
            group_name: group_of(&id.name),
            cluster_count: state.clusters.len(),
            ip_count: count,
            healthy_instance_count: healthy,
            // A service without instances gives 0/0, which is never at or below a threshold.
            trigger_flag: (count > 0 && healthy as f32 / count as f32 <= state.protect_threshold).to_string(),
        }
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ServiceWithHosts<'a> {
    service_name: &'a str,
    group_name: &'a str,
    cluster_map: IndexMap<&'a str, ClusterHosts<'a>>,
    metadata: &'a Metadata,
}

#[derive(Serialize)]
struct ClusterHosts<'a> {
    hosts: Vec<CatalogHost<'a>>,
}

#[derive(Serialize)]
struct CatalogHost<'a> {
    valid: bool,
    metadata: Option<&'a Metadata>,
    port: i32,
    ip: &'a str,
    #[serde(serialize_with = "any_number")]
    weight: f64,
    enabled: bool,
}

impl<'a> ServiceWithHosts<'a> {
    pub(super) fn of(
        id: &'a ServiceId,
        state: &'a ServiceState,
        clusters: &'a mut [(&str, Vec<Cow<'_, Instance>>)],
    ) -> Self {
        // This answer is built from a hash table of its own, which starts with eight places.
        java::sized_hash_order(clusters, 8, |(name, _)| (*name).to_owned());
        let host = |it: &'a Instance| {
            let Instance { healthy: valid, port, weight, enabled, .. } = *it;
            CatalogHost { valid, metadata: it.metadata.as_ref(), port, ip: &it.ip, weight, enabled }
        };
        let hosts =
            clusters.iter().map(|(name, all)| (*name, ClusterHosts { hosts: all.iter().map(|it| host(it)).collect() }));
        let (service_name, group_name) = (name_of(&id.name), group_of(&id.name));
        ServiceWithHosts { service_name, group_name, cluster_map: hosts.collect(), metadata: &state.metadata }
    }
}
