//! `GET /v1/cs/communication/dataChange`: a member changed a configuration in the database that all share
//! (compat/spec/config-auth-console.md §4.3).

use std::sync::Arc;

use tandem_config::key::ConfigKey;
use tandem_http_server::response::Response;
use tandem_java as java;
use tandem_node::Node;

use crate::request::Request;
use crate::response::ApiError;
use crate::routes::{Answer, Caller, Route};

/// The endpoints.
pub fn routes() -> Vec<Route> {
    vec![Route::local("GET", "/v1/cs/communication/dataChange", data_change).meant_for(Caller::Member)]
}

/// Handles a notice. It has no content, so strangers may send it as well, but only a few at a time.
fn data_change<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let params = &request.params;
        let (data_id, group) = (params.spring_required("dataId")?, params.spring_required("group")?);
        let tenant = params.spring_optional("tenant", "");
        let modified = request.header("lastmodified");
        if !modified.is_empty() {
            java::parse_long(modified).map_err(ApiError::illegal)?;
        }
        let (configs, key) = (node.configs()?, ConfigKey::new(java::trim(data_id), java::trim(group), tenant));
        if request.is_member {
            configs.look_later(key);
        } else if let Some(permit) = node.callers.permit_to_ask() {
            configs.look(&key).await;
            drop(permit);
        }
        Ok(Response::json_text("true"))
    })
}
