//! Creates, changes, removes and shows a service.

use indexmap::IndexMap;
use serde::Serialize;
use serde_json::{Value, json};
use tandem_naming::error::NamingError;
use tandem_naming::model::validate::{group_of, name_of};
use tandem_naming::model::{Metadata, Selector, ServiceId, ServiceState};
use tandem_naming::write::services::Settings;
use tandem_naming_service::services::{Rules, ServiceError};

use super::call::Call;
use super::cluster::ClusterInfo;
use super::envelope::{Code, Failure, Outcome, ok};
use crate::api::service::{named, parse_selector};
use crate::guard::Resource;
use crate::routes::Route;

pub(super) const SELECTOR_TYPES: [&str; 2] = ["label", "none"];

const EXISTS: Code = Code(21_007, "service already exist");
const UNKNOWN: Code = Code(21_008, "service not exist");
const IN_USE: Code = Code(21_009, "service delete failure");

pub(super) fn routes() -> Vec<Route> {
    vec![
        route!(V2 "POST" "/v2/ns/service" => create).writes(Resource::NamedService),
        route!(V2 "PUT" "/v2/ns/service" => update).writes(Resource::NamedService),
        route!(V2 "DELETE" "/v2/ns/service" => remove).writes(Resource::NamedService),
        route!(V2 "GET" "/v2/ns/service" => detail).reads(Resource::NamedService),
        route!(V3 "POST" "/v3/admin/ns/service" => create).writes(Resource::NamedService),
        route!(V3 "PUT" "/v3/admin/ns/service" => update).writes(Resource::NamedService),
        route!(V3 "DELETE" "/v3/admin/ns/service" => remove).writes(Resource::NamedService),
        route!(V3 "GET" "/v3/admin/ns/service" => detail).reads(Resource::NamedService),
        route!(V3 "GET" "/v3/admin/ns/service/selector/types" => selector_types).reads(Resource::FoundServices),
    ]
}

fn settings(call: Call<'_>) -> Result<Settings, Failure> {
    let no_selector = |_| Code(21_006, "selector error").because("not match any type of selector!");
    Ok(Settings {
        protect_threshold: call.number("protectThreshold")?.unwrap_or(0.0),
        metadata: call.metadata()?.unwrap_or_default(),
        selector: parse_selector(call.text("selector")).map_err(no_selector)?,
    })
}

/// The official code and message for a write that has failed a condition.
pub(super) fn unmet(id: &ServiceId, error: ServiceError) -> Result<(Code, String), NamingError> {
    let name = &id.name;
    Ok(match error {
        ServiceError::Exists => (EXISTS, format!("specified service {name} already exists!")),
        ServiceError::Unknown => (UNKNOWN, format!("service {name} not found!")),
        ServiceError::InUse => {
            (IN_USE, format!("Service {name} is not empty, can't be delete. Please unregister instance first"))
        }
        other => return Err(other.into()),
    })
}

fn outcome(id: &ServiceId, written: Result<(), ServiceError>) -> Outcome {
    let Err(error) = written else { return ok("ok") };
    let (code, cause) = unmet(id, error)?;
    Err(code.because(cause))
}

/// The official message for a read of an unknown service.
pub(super) fn unknown(id: &ServiceId) -> String {
    format!("service not found, namespace: {}, serviceName: {}", id.namespace, id.name)
}

async fn create(call: Call<'_>) -> Outcome {
    let (id, settings, is_ephemeral) = (call.service()?, settings(call)?, call.flag("ephemeral")? == Some(true));
    call.node.naming.check_new_service(&id)?;
    outcome(&id, call.node.naming.create_service(Rules::Later, &id, &settings, Some(is_ephemeral)).await)
}

/// The kind of the service stays.
async fn update(call: Call<'_>) -> Outcome {
    let (id, settings) = (call.service()?, settings(call)?);
    outcome(&id, call.node.naming.update_service(Rules::Later, &id, &named(&call.request.params, settings)).await)
}

async fn remove(call: Call<'_>) -> Outcome {
    let id = call.asked_service()?;
    outcome(&id, call.node.naming.delete_service(Rules::Later, &id).await)
}

/// The official `ServiceDetailInfo`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Detail {
    #[serde(skip_serializing_if = "Option::is_none")]
    namespace: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    namespace_id: Option<String>,
    service_name: String,
    group_name: String,
    pub(super) cluster_map: IndexMap<String, ClusterInfo>,
    metadata: Metadata,
    protect_threshold: f32,
    selector: Value,
    ephemeral: bool,
}

impl Detail {
    /// Has the clusters with instances.
    pub(super) fn of(call: Call<'_>, id: &ServiceId, state: &ServiceState) -> Self {
        let used = state.used_clusters();
        let clusters = state.clusters.iter().filter(|(name, _)| used.contains(name.as_str()));
        Detail {
            namespace: call.is_v2().then(|| id.namespace.to_string()),
            namespace_id: (!call.is_v2()).then(|| id.namespace.to_string()),
            service_name: name_of(&id.name).to_owned(),
            group_name: group_of(&id.name).to_owned(),
            cluster_map: clusters.map(|(name, it)| (name.clone(), ClusterInfo::of(call, id, name, it))).collect(),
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
}

async fn detail(call: Call<'_>) -> Outcome {
    let id = call.asked_service()?;
    let service = call.node.naming.read().get(&id).ok_or_else(|| UNKNOWN.because(unknown(&id)))?;
    ok(Detail::of(call, &id, &service.read()))
}

async fn selector_types(_: Call<'_>) -> Outcome {
    ok(SELECTOR_TYPES)
}
