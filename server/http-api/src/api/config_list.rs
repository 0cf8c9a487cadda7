//! Lists and details of configurations (compat/spec/config-auth-console.md §2.3, §2.4, §2.6).

use std::sync::Arc;

use serde::Serialize;
use tandem_config::store::search::{Detail, Search};
use tandem_http_server::response::{JSON, Response};
use tandem_node::Node;

use super::config::key;
use crate::guard::Resource;
use crate::request::Request;
use crate::response::ApiError;
use crate::rest_result::{RestResult, with_status};
use crate::routes::{Answer, Route};

/// The endpoints. Further ones share the path of single configurations.
pub(super) fn routes() -> Vec<Route> {
    vec![
        Route::local("GET", "/v1/cs/configs/catalog", catalog).reads(Resource::Config),
        // It has the parameters and the response of v1.
        Route::local("GET", "/v2/cs/config/searchDetail", search).reads(Resource::Config),
    ]
}

/// An object, or nothing at all where there is none.
pub(super) fn object_or_nothing<T: Serialize>(found: Option<T>) -> Result<Response, ApiError> {
    match found {
        Some(found) => Response::json(&found),
        None => Ok(Response { status: 200, content_type: Some(JSON.into()), ..Response::default() }),
    }
}

/// The error for a page that cannot be.
pub(super) fn no_page() -> String {
    "pageNo and pageSize must be greater than zero".to_owned()
}

/// `show=all`
pub(super) fn detail<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async { object_or_nothing(request.configs(node)?.detail(&key(&request.params)?).await?) })
}

fn catalog<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let detail = request.configs(node)?.detail(&key(&request.params)?).await?;
        Response::json(&RestResult { code: 200, message: None, data: detail.map(Detail::notes) })
    })
}

/// `beta=true`. The message is that of another endpoint, there as well.
pub(super) fn beta<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let found = request.configs(node)?.beta(&key(&request.params)?).await?;
        with_status(200, 200, "stop beta ok", found)
    })
}

/// `search=accurate` and `search=blur`
pub(super) fn search<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let params = &request.params;
        let search = Search {
            data_id: params.spring_required("dataId")?,
            group: params.spring_required("group")?,
            tenant: params.spring_optional("tenant", ""),
            app_name: params.spring_optional("appName", ""),
            config_tags: params.spring_optional("config_tags", ""),
            is_blur: params.get("search") == Some("blur"),
            content: params.spring_optional("config_detail", ""),
            types: params.spring_optional("types", ""),
            ..Search::default()
        };
        let (page, size) = (params.spring_required_int("pageNo")?, params.spring_required_int("pageSize")?);
        if page <= 0 || size <= 0 {
            let outer = format!("serialize page error, dataId={}, group={}", search.data_id, search.group);
            return Err(ApiError { status: 500, causes: vec![outer, no_page()] });
        }
        let _turn = node.configs()?.lists.acquire().await;
        Response::json(&request.configs(node)?.search(search, page, size).await?)
    })
}
