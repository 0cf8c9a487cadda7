//! One instance.

use serde::Serialize;
use tandem_auth::resource::Action::Read;
use tandem_http_server::response::Response;
use tandem_java as java;
use tandem_naming::error::NamingError;
use tandem_naming::model::{DEFAULT_CLUSTER, Instance, InstanceKey, Metadata, ServiceId};
use tandem_naming::read::host::Host;
use tandem_naming_service::NamingService;

use super::parameters::key;
use crate::failure::{NOT_FOUND, Outcome};
use crate::render::{Api, Data, Dialect, Render};
use crate::services::NamingCall;

const NO_MATCH: &str = "no matched ip found!";

/// An instance as clients see it, with its service.
pub(crate) struct InstanceDetail {
    service: ServiceId,
    instance: Instance,
}

pub(crate) async fn detail(call: NamingCall<'_>) -> Outcome<InstanceDetail> {
    let service = call.service_argument(Read)?;
    let key = if call.api.is_v1() {
        key(call.params(), call.params().optional("clusterName", DEFAULT_CLUSTER).into())?
    } else {
        call.required("ip", "String")?;
        call.required("port", "Integer")?;
        call.address()?.key()
    };
    let instance = if call.api == Api::Nacos14 {
        find_as_1_4(call.naming(), &service, &key)?
    } else {
        shown_instance(call.naming(), &service, &key).await?
    };
    Ok(InstanceDetail { service, instance })
}

/// The instance at an address. It waits a moment for a registration that another member has taken.
pub(super) async fn shown_instance(naming: &NamingService, id: &ServiceId, key: &InstanceKey) -> Outcome<Instance> {
    naming.wait_until_known(id, Some(key)).await;
    let service = naming.read().get(id);
    let Some(state) = service.as_ref().map(|service| service.read()).filter(|state| !state.is_empty()) else {
        return Err(NOT_FOUND.with_status(404, empty_cluster(id, key)));
    };
    let shown = state.record(key).and_then(|record| state.shown(record).next());
    shown.map(|instance| Instance::clone(&instance)).ok_or_else(|| NOT_FOUND.with_status(404, NO_MATCH))
}

fn find_as_1_4(naming: &NamingService, id: &ServiceId, key: &InstanceKey) -> Result<Instance, NamingError> {
    let service =
        naming.read().get(id).ok_or_else(|| NamingError::not_found(format!("no service {} found!", id.name)))?;
    let state = service.read();
    if !state.all().any(|instance| instance.cluster_name == key.cluster) {
        return Err(NamingError::not_found(empty_cluster(id, key)));
    }
    let shown = state.record(key).and_then(|record| state.shown(record).next());
    shown.map(|instance| Instance::clone(&instance)).ok_or_else(|| NamingError::not_found(NO_MATCH))
}

fn empty_cluster(id: &ServiceId, key: &InstanceKey) -> String {
    format!("no ips found for cluster {} in service {}", key.cluster, id.name)
}

/// The fields of `/v1` and `/v2`, which call the service differently.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Summary<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    service: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    service_name: Option<&'a str>,
    ip: &'a str,
    port: i32,
    cluster_name: &'a str,
    #[serde(serialize_with = "java::jackson::any_number")]
    weight: f64,
    healthy: bool,
    instance_id: Option<&'a str>,
    metadata: Option<&'a Metadata>,
}

impl Render for InstanceDetail {
    fn render(self, dialect: Dialect<'_>) -> Outcome<Response> {
        let InstanceDetail { service, instance } = &self;
        if dialect.api == Api::Nacos14 {
            return Ok(Response::jackson(&Summary {
                service: Some(&service.name),
                service_name: None,
                ip: &instance.ip,
                port: instance.port,
                cluster_name: &instance.cluster_name,
                weight: instance.weight,
                healthy: instance.healthy,
                instance_id: instance.id().as_deref(),
                metadata: instance.metadata.as_ref(),
            }));
        }
        let host = Host::from(instance);
        if !matches!(dialect.api, Api::V1 | Api::V2) {
            return Data(host).render(dialect);
        }
        let summary = Summary {
            service: (dialect.api == Api::V1).then_some(&host.service_name),
            service_name: (dialect.api == Api::V2).then_some(&host.service_name),
            ip: &host.ip,
            port: host.port,
            cluster_name: &host.cluster_name,
            weight: host.weight,
            healthy: host.healthy,
            instance_id: host.instance_id.as_deref(),
            metadata: Some(&host.metadata),
        };
        Data(summary).render(dialect)
    }
}
