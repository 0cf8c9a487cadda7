//! `NamespaceController` (compat/spec/config-auth-console.md §6).

use std::sync::Arc;

use tandem_common::java;

use crate::console::namespaces;
use crate::http::guard::Resource;
use crate::http::request::Request;
use crate::http::response::{ApiError, Response};
use crate::http::rest_result;
use crate::http::routes::{Answer, Route};
use crate::node::Node;

const PATH: &str = "/v1/console/namespaces";
const NAMESPACES: Resource = Resource::Named("console/namespaces");
/// Message of the JVM for a namespace that does not exist.
const ABSENT: &str = "Cannot invoke \"com.alibaba.nacos.config.server.model.TenantInfo.getTenantName()\" because \
                      \"tenantInfo\" is null";

/// The endpoints.
pub fn routes() -> Vec<Route> {
    vec![
        Route::local("GET", PATH, read),
        Route::local("POST", PATH, create).writes(NAMESPACES),
        Route::local("PUT", PATH, rename).writes(NAMESPACES),
        Route::local("DELETE", PATH, remove).writes(NAMESPACES),
    ]
}

/// The list, one namespace, or whether one exists.
fn read<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let (params, database) = (&request.params, node.current_database()?);
        if params.get("show") == Some("all") {
            let id = params.spring_required("namespaceId")?;
            let id = if java::is_blank(id) { "" } else { id };
            let shown = namespaces::detail(database, id).await?.ok_or_else(|| ApiError::internal(ABSENT))?;
            return Response::json(&shown);
        }
        if params.get("checkNamespaceIdExist") == Some("true") {
            let id = params.spring_required("customNamespaceId")?;
            return Response::json(&(!java::is_blank(id) && namespaces::exists(database, id).await?));
        }
        rest_result::success(namespaces::all(database).await?)
    })
}

fn create<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let params = &request.params;
        let id = java::trim(params.spring_required("customNamespaceId")?);
        let name = params.spring_required("namespaceName")?;
        let description = params.get_joined("namespaceDesc");
        Response::json(&namespaces::create(node.current_database()?, id, name, description).await?)
    })
}

fn rename<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let params = &request.params;
        let id = params.spring_required("namespace")?;
        let name = params.spring_required("namespaceShowName")?;
        namespaces::rename(node.current_database()?, id, name, params.get_joined("namespaceDesc")).await?;
        Response::json(&true)
    })
}

fn remove<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        namespaces::remove(node.current_database()?, request.params.spring_required("namespaceId")?).await?;
        Response::json(&true)
    })
}
