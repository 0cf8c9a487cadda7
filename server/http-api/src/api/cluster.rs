//! `ClusterController` of naming (compat/spec/naming-api.md §10.1).

use std::sync::Arc;

use tandem_common::compat::Behaviour;
use tandem_http_server::response::Response;
use tandem_java as java;
use tandem_naming::error::NamingError;
use tandem_naming::json;
use tandem_naming::model::{Cluster, ServiceId, health_checker, metadata, validate};
use tandem_naming_service::services::with_storable_port;
use tandem_node::Node;

use super::instance::namespace;
use crate::guard::Resource;
use crate::request::Request;
use crate::response::ApiError;
use crate::routes::{Answer, Route};

/// The endpoints.
pub(crate) fn routes() -> Vec<Route> {
    vec![Route::local("PUT", "/v1/ns/cluster", update).writes(Resource::Service)]
}

fn update<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let params = &request.params;
        let cluster = params.required("clusterName")?;
        let name = params.required("serviceName")?;
        let id = ServiceId::new(namespace(params), name.as_ref());
        let check_port = params.required("checkPort")?;
        if node.naming.read().get(&id).is_none() {
            return Err(NamingError::invalid(format!("service not found:{name}")).into());
        }
        validate::cluster_name_syntax(&cluster)?;
        let use_instance_port = params.required("useInstancePort4Check")?;
        let checker = params.required("healthChecker")?;
        // Invalid numbers become 0.
        let port = java::parse_int(&check_port).unwrap_or(0);
        let mut settings = Cluster {
            health_checker: health_checker::parse(&checker).map_err(|error| as_shown(node, error))?,
            check_port: port,
            default_port: port,
            use_instance_port: java::lang_bool(&use_instance_port),
            metadata: metadata::parse(&params.optional("metadata", ""))?.unwrap_or_default(),
        };
        if node.compat().has(Behaviour::LaterV1) && java::parse_int(&check_port).is_ok() {
            settings = with_storable_port(settings).map_err(ApiError::illegal)?;
        }
        node.naming
            .update_cluster(&id, &cluster, &settings, params.get("metadata").is_none())
            .await
            .map_err(|error| as_shown(node, error))?;
        Ok(Response::text("ok"))
    })
}

/// The message of an official cluster member for a record that cannot be read back: its consensus layer finds the error
/// and wraps it (compat/spec/naming-api.md §10.1).
fn as_shown(node: &Node, error: NamingError) -> NamingError {
    match error {
        NamingError::Internal(texts) if !node.settings.standalone && texts == [json::UNREADABLE] => {
            NamingError::internal(format!(
                "com.alibaba.nacos.consistency.exception.ConsistencyException: \
                 com.alibaba.nacos.api.exception.runtime.NacosDeserializationException: {}",
                json::UNREADABLE
            ))
        }
        other => other,
    }
}
