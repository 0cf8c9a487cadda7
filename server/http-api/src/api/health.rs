//! `HealthController` of naming (compat/spec/naming-api.md §10.2–§10.4).

use std::sync::Arc;

use tandem_http_server::response::Response;
use tandem_java as java;
use tandem_naming::model::{DEFAULT_CLUSTER, InstanceKey, ServiceId};
use tandem_node::Node;

use super::instance::{int, namespace};
use crate::guard::Resource;
use crate::request::Request;
use crate::response::ApiError;
use crate::routes::{Answer, Route};

/// The path that an official filter derives from `health/checkers`. It passes the filter, but no controller has it.
pub(crate) const UNREACHABLE: &str = "/v1/ns/healthcheckers";

/// The endpoints. In official nodes `health/checkers` cannot be reached, because a filter knows it by another path than
/// the dispatcher.
pub(crate) fn routes() -> Vec<Route> {
    vec![
        // Official nodes find no name for what these change, so that nobody may do it.
        Route::forwarded("PUT", "/v1/ns/health", update).writes(Resource::Named("")),
        Route::forwarded("PUT", "/v1/ns/health/instance", update).writes(Resource::Named("")),
        Route::local("GET", "/v1/ns/health/server", server),
    ]
}

fn update<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let params = &request.params;
        let healthy = match params.optional("healthy", "") {
            text if java::is_blank(&text) => params.optional("valid", ""),
            text => text,
        };
        if java::is_blank(&healthy) {
            return Err(ApiError::illegal("Param 'healthy' is required."));
        }
        let name = params.required("serviceName")?;
        let ip = params.required("ip")?.into();
        let port = int(&params.required("port")?)?;
        let cluster = params.optional("clusterName", DEFAULT_CLUSTER).into();
        let id = ServiceId::new(namespace(params), name.as_ref());
        let key = InstanceKey { ip, port, cluster };
        node.naming.set_health_here(&id, &key, java::lang_bool(&healthy)).await?;
        Ok(Response::text("ok"))
    })
}

fn server<'a>(node: &'a Arc<Node>, _request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        Ok(Response::json_text(format!(
            "{{\"msg\":\"Hello! I am Nacos-Naming and healthy! total services: raft {}, local port:{}\"}}",
            node.naming.read().count(),
            node.settings.port
        )))
    })
}
