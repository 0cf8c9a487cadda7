//! One service with its clusters.

use std::sync::Arc;

use indexmap::IndexMap;
use serde::Serialize;
use serde_json::{Value, json};
use tandem_auth::resource::Action;
use tandem_common::compat::Behaviour;
use tandem_http_server::response::Response;
use tandem_naming::error::NamingError;
use tandem_naming::model::health_checker::Secrets;
use tandem_naming::model::validate::{group_of, name_of};
use tandem_naming::model::{Cluster, HealthChecker, Metadata, Selector, Service, ServiceId, ServiceState};
use tandem_naming::read::catalog::{self, Fields};
use tandem_naming::read::host::Host;
use tandem_naming_service::permitted::checked;

use super::manage::UNKNOWN;
use crate::api_error::ApiError;
use crate::failure::Outcome;
use crate::handlers::instances::parameters::namespace;
use crate::render::{Api, Data, Dialect, Jackson, Render};
use crate::services::NamingCall;

/// A service, and whether the caller sees the secrets of its health checks.
pub(crate) struct ServiceDetail {
    service: Arc<Service>,
    secrets: Secrets,
}

pub(crate) async fn detail(call: NamingCall<'_>) -> Outcome<ServiceDetail> {
    let id = if call.api == Api::Nacos14 {
        service_bound_by_spring(call, Action::Read)?
    } else {
        call.service_argument(Action::Read)?
    };
    match call.naming().read().get(&id) {
        Some(service) => Ok(ServiceDetail { secrets: call.request.secrets_of(service.id()), service }),
        None if call.api == Api::Nacos14 => {
            Err(NamingError::not_found(format!("service {} is not found!", id.name)).into())
        }
        None => {
            Err(UNKNOWN.because(format!("service not found, namespace: {}, serviceName: {}", id.namespace, id.name)))
        }
    }
}

impl Render for ServiceDetail {
    fn render(self, dialect: Dialect<'_>) -> Outcome<Response> {
        let ServiceDetail { service, secrets } = self;
        if dialect.api.is_v1() {
            return Ok(Response::json_text(catalog::service_detail(&service, secrets, fields_of(dialect))));
        }
        let info = ServiceInfo::of(dialect.api, service.id(), &service.read(), secrets);
        Data(info).render(dialect)
    }
}

/// A service as the official consoles of 1.x and 2.x show it.
pub(crate) struct CatalogEntry(ServiceDetail);

pub(crate) async fn catalog_entry(call: NamingCall<'_>) -> Outcome<CatalogEntry> {
    let name = call.params().get("serviceName").ok_or(ApiError { status: 500, causes: Vec::new() })?;
    let service =
        find_in_v1(call, name)?.ok_or_else(|| NamingError::not_found(format!("service {name} is not found!")))?;
    Ok(CatalogEntry(ServiceDetail { secrets: call.request.secrets_of(service.id()), service }))
}

impl Render for CatalogEntry {
    fn render(self, dialect: Dialect<'_>) -> Outcome<Response> {
        Ok(Response::json_text(catalog::catalog_service(&self.0.service, self.0.secrets, fields_of(dialect))))
    }
}

fn fields_of(dialect: Dialect<'_>) -> Fields {
    match dialect.api {
        Api::Nacos14 => Fields::OfNacos14,
        _ if dialect.has(Behaviour::RenamedFields) => Fields::WithNewNames,
        _ => Fields::OfNacos2,
    }
}

/// Computes the checksum of a service again.
pub(crate) async fn checksum(call: NamingCall<'_>) -> Outcome<Jackson<Value>> {
    let name = call.params().required("serviceName")?;
    let service = call.naming().read().find(&namespace(call.params()), &name);
    let service = service.ok_or_else(|| NamingError::not_found(format!("serviceName not found: {name}")))?;
    service.refresh_checksum();
    Ok(Jackson(json!({"checksum": service.view().checksum.to_string()})))
}

/// The service of a request of `/v1` whose parameters Spring binds, if the user has this permission for it.
pub(super) fn service_bound_by_spring(call: NamingCall<'_>, action: Action) -> Outcome<ServiceId> {
    permitted_id(call, call.params().spring_required("serviceName")?, action)
}

/// The service of this name in the namespace of a request of `/v1`, if the user may read it.
pub(crate) fn find_in_v1(call: NamingCall<'_>, name: &str) -> Outcome<Option<Arc<Service>>> {
    Ok(call.naming().read().get(&permitted_id(call, name, Action::Read)?))
}

fn permitted_id(call: NamingCall<'_>, name: &str, action: Action) -> Outcome<ServiceId> {
    let id = ServiceId::new(call.params().spring_optional("namespaceId", "public"), name);
    Ok(checked(call.request.user.as_ref(), id, action)?)
}

/// The official `ServiceDetailInfo` of `/v2` and `/v3`. It has only the clusters with instances.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ServiceInfo {
    #[serde(skip_serializing_if = "Option::is_none")]
    namespace: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    namespace_id: Option<String>,
    service_name: String,
    group_name: String,
    cluster_map: IndexMap<String, ClusterInfo>,
    metadata: Metadata,
    protect_threshold: f32,
    selector: Value,
    ephemeral: bool,
}

impl ServiceInfo {
    fn of(api: Api, id: &ServiceId, state: &ServiceState, secrets: Secrets) -> Self {
        let used = state.used_clusters();
        let clusters = state.clusters.iter().filter(|(name, _)| used.contains(name.as_str()));
        ServiceInfo {
            namespace: (api == Api::V2).then(|| id.namespace.to_string()),
            namespace_id: (api != Api::V2).then(|| id.namespace.to_string()),
            service_name: name_of(&id.name).to_owned(),
            group_name: group_of(&id.name).to_owned(),
            cluster_map: clusters
                .map(|(name, cluster)| (name.clone(), ClusterInfo::of(api, name, cluster, secrets)))
                .collect(),
            metadata: state.metadata.clone(),
            protect_threshold: state.protect_threshold,
            selector: match &state.selector {
                Selector::None => json!({"type": "none", "contextType": "NONE"}),
                Selector::Label { expression, labels } => {
                    json!({"expression": expression, "labels": labels, "type": "label", "contextType": "CMDB"})
                }
            },
            ephemeral: state.is_ephemeral(),
        }
    }

    pub(super) fn with_instances(api: Api, service: &Service, secrets: Secrets) -> Self {
        let state = service.read();
        let mut info = ServiceInfo::of(api, service.id(), &state, secrets);
        for instance in state.all_shown() {
            if let Some(cluster) = info.cluster_map.get_mut(&*instance.cluster_name) {
                cluster.hosts.get_or_insert_default().push(Host::from(&*instance));
            }
        }
        info
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ClusterInfo {
    cluster_name: String,
    health_checker: Value,
    #[serde(skip_serializing_if = "Option::is_none")]
    healthy_check_port: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    use_instance_port_for_check: Option<bool>,
    metadata: Metadata,
    hosts: Option<Vec<Host>>,
}

impl ClusterInfo {
    fn of(api: Api, name: &str, cluster: &Cluster, secrets: Secrets) -> Self {
        ClusterInfo {
            cluster_name: name.to_owned(),
            health_checker: match &*cluster.health_checker.seen(secrets) {
                HealthChecker::Tcp => json!({"type": "TCP"}),
                HealthChecker::None => json!({"type": "NONE"}),
                HealthChecker::Http { path, headers, expected_response_code: code } => {
                    json!({"type": "HTTP", "path": path, "headers": headers, "expectedResponseCode": code})
                }
                HealthChecker::Mysql { user, pwd, cmd } => {
                    json!({"type": "MYSQL", "user": user, "pwd": pwd, "cmd": cmd})
                }
            },
            healthy_check_port: (api != Api::V2).then_some(cluster.check_port),
            use_instance_port_for_check: (api != Api::V2).then_some(cluster.use_instance_port),
            metadata: cluster.metadata.clone(),
            hosts: None,
        }
    }
}
