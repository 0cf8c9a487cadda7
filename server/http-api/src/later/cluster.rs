//! The settings of a cluster, and the health of instances where they have no check.

use serde::Serialize;
use serde_json::{Value, json};
use tandem_naming::model::validate::{group_of, name_of};
use tandem_naming::model::{Cluster, HealthChecker, Metadata, ServiceId, health_checker};
use tandem_naming::read::host::Host;
use tandem_naming_service::services::with_storable_port;

use super::call::Call;
use super::envelope::{Outcome, PARAMETER_INVALID, SERVER_ERROR, ok};
use crate::guard::Resource;
use crate::routes::Route;

pub(super) fn routes() -> Vec<Route> {
    vec![
        route!(V2 "PUT" "/v2/ns/health" => set_health).writes(Resource::NamedService),
        route!(V2 "PUT" "/v2/ns/health/instance" => set_health).writes(Resource::NamedService),
        route!(V3 "PUT" "/v3/admin/ns/health/instance" => set_health).writes(Resource::NamedService),
        route!(V3 "GET" "/v3/admin/ns/health/checkers" => checkers).reads(Resource::FoundServices),
        route!(V3 "PUT" "/v3/admin/ns/cluster" => update).writes(Resource::NamedService),
    ]
}

/// A cluster in the details of its service.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ClusterInfo {
    cluster_name: String,
    health_checker: Value,
    #[serde(skip_serializing_if = "Option::is_none")]
    healthy_check_port: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    use_instance_port_for_check: Option<bool>,
    metadata: Metadata,
    pub(super) hosts: Option<Vec<Host>>,
}

impl ClusterInfo {
    pub(super) fn of(call: Call<'_>, service: &ServiceId, name: &str, cluster: &Cluster) -> Self {
        ClusterInfo {
            cluster_name: name.to_owned(),
            health_checker: match &*cluster.health_checker.seen(call.request.secrets_of(service)) {
                HealthChecker::Tcp => json!({"type": "TCP"}),
                HealthChecker::None => json!({"type": "NONE"}),
                HealthChecker::Http { path, headers, expected_response_code: code } => {
                    json!({"type": "HTTP", "path": path, "headers": headers, "expectedResponseCode": code})
                }
                HealthChecker::Mysql { user, pwd, cmd } => {
                    json!({"type": "MYSQL", "user": user, "pwd": pwd, "cmd": cmd})
                }
            },
            healthy_check_port: (!call.is_v2()).then_some(cluster.check_port),
            use_instance_port_for_check: (!call.is_v2()).then_some(cluster.use_instance_port),
            metadata: cluster.metadata.clone(),
            hosts: None,
        }
    }
}

async fn update(call: Call<'_>) -> Outcome {
    let (id, name) = (call.service()?, call.field("clusterName", "String")?);
    call.field("checkPort", "Integer")?;
    call.field("useInstancePort4Check", "Boolean")?;
    let health_checker = health_checker::parse(call.field("healthChecker", "String")?)?;
    let port = call.number::<u16>("checkPort")?.unwrap_or(0).into();
    if call.node.naming.read().get(&id).is_none() {
        let (group, name) = (group_of(&id.name), name_of(&id.name));
        return Err(SERVER_ERROR.because(format!("service not found groupName: {group},serviceName: {name}")));
    }
    let settings = Cluster {
        health_checker,
        check_port: port,
        default_port: port,
        use_instance_port: call.flag("useInstancePort4Check")? == Some(true),
        metadata: call.metadata()?.unwrap_or_default(),
    };
    let settings = with_storable_port(settings).map_err(|why| PARAMETER_INVALID.because(why))?;
    call.node.naming.update_cluster(&id, name, &settings, call.named_metadata()?.is_none()).await?;
    ok("ok")
}

async fn set_health(call: Call<'_>) -> Outcome {
    call.field("healthy", "Boolean")?;
    let (id, key) = (call.service()?, call.address()?.key());
    if !call.node.naming.read().get(&id).is_some_and(|service| service.read().is_unchecked(&key)) {
        let cause = format!("health check is still working, service: {}, cluster: {}", id.name, key.cluster);
        return Err(SERVER_ERROR.because(cause));
    }
    call.node.naming.set_health(&id, key, call.flag("healthy")? == Some(true)).await?;
    ok("ok")
}

/// The types of health checks, with the defaults of their settings.
pub(super) fn checker_types() -> Value {
    json!({
        "TCP": {},
        "HTTP": {"path": "", "headers": "", "expectedResponseCode": 200},
        "MYSQL": {"user": null, "pwd": null, "cmd": null},
        "NONE": {},
    })
}

async fn checkers(_: Call<'_>) -> Outcome {
    ok(checker_types())
}
