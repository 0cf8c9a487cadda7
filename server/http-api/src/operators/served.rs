//! The configurations that this node serves. The lists of Nacos show the database instead, and no tag releases.

use std::sync::Arc;

use serde_json::json;
use tandem_config::key::ConfigKey;
use tandem_node::Node;

use crate::api::config::plain_tenant;
use crate::guard::Resource;
use crate::request::Request;
use crate::rest_result::success;
use crate::routes::{Answer, Route};

/// The endpoints.
pub(crate) fn routes() -> Vec<Route> {
    vec![Route::local("GET", "/v1/core/ops/tandem/configs", list).reads(Resource::FoundConfigs).reading_all()]
}

/// Those of one namespace that the user may read, each with its tags.
fn list<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let tenant = plain_tenant(request.params.spring_optional("tenant", ""));
        let (permitted, cache) = (request.configs(node)?, &node.configs()?.cache);
        let entry = |key: ConfigKey| {
            let item = cache.get(&key)?;
            let [data_id, group, _] = key.parts();
            Some(json!({"dataId": data_id, "group": group, "tags": Vec::from_iter(item.tags.keys())}))
        };
        let keys = cache.keys().into_iter().filter(|key| key.parts()[2] == tenant && permitted.may_read(key));
        success(Vec::from_iter(keys.filter_map(entry)))
    })
}
