//! `NamespaceController` (compat/spec/config-auth-console.md §6).

use std::collections::BTreeSet;
use std::sync::Arc;

use tandem_auth::resource;
use tandem_config::namespaces::{self, Detail, Namespace};
use tandem_http_server::response::Response;
use tandem_java as java;
use tandem_node::Node;
use tandem_node::command_api::NAMESPACES_IN_USE;

use crate::guard::{self, Resource};
use crate::request::Request;
use crate::response::ApiError;
use crate::rest_result;
use crate::routes::{Answer, Route};

const PATH: &str = "/v1/console/namespaces";
const NAMESPACES: Resource = Resource::Named("console/namespaces");
/// Message of the JVM for a namespace that does not exist.
const ABSENT: &str = "Cannot invoke \"com.alibaba.nacos.config.server.model.TenantInfo.getTenantName()\" because \
                      \"tenantInfo\" is null";

/// The endpoints.
pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::local("GET", PATH, read),
        Route::local("POST", PATH, create).writes(NAMESPACES),
        Route::local("PUT", PATH, rename).writes(NAMESPACES),
        Route::local("DELETE", PATH, remove).writes(NAMESPACES),
        Route::local("GET", NAMESPACES_IN_USE, in_use).reads(Resource::Named(resource::ADMIN)),
    ]
}

/// The ids of the namespaces with configurations or services.
fn in_use<'a>(node: &'a Arc<Node>, _: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let of_services = node.naming.read().services().into_iter().map(|service| service.id().namespace.to_string());
        let of_configs = node.configs()?.cache.keys().into_iter().map(|key| key.parts()[2].clone());
        rest_result::success(of_services.chain(of_configs).collect::<BTreeSet<_>>())
    })
}

/// The list, one namespace, or whether one exists.
pub(crate) fn read<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let (params, database) = (&request.params, node.current_database()?);
        if params.get("show") == Some("all") {
            let id = params.spring_required("namespaceId")?;
            let id = if java::is_blank(id) { "" } else { id };
            let mut shown = namespaces::detail(database, id).await?.ok_or_else(|| ApiError::internal(ABSENT))?;
            keep_readable(node, request, std::slice::from_mut(&mut shown)).await;
            return Response::json(&shown);
        }
        if params.get("checkNamespaceIdExist") == Some("true") {
            let id = params.spring_required("customNamespaceId")?;
            return Response::json(&(!java::is_blank(id) && namespaces::exists(database, id).await?));
        }
        let mut all = namespaces::all(database).await?;
        count_readable(node, request, &mut all).await;
        rest_result::success(all)
    })
}

/// As [`count_readable`], and removes the descriptions for a caller without a login.
pub(crate) async fn keep_readable(node: &Node, request: &Request, details: &mut [Detail]) {
    count_readable(node, request, details.iter_mut().map(|it| &mut it.namespace).collect::<Vec<_>>()).await;
    if !guard::passes_login(node, request).await {
        details.iter_mut().for_each(|detail| detail.namespace_desc = None);
    }
}

/// As at official nodes, everybody gets the names of namespaces. Their counts show only what the caller may read.
async fn count_readable<'a>(node: &Node, request: &Request, namespaces: impl IntoIterator<Item = &'a mut Namespace>) {
    if !node.needs_login() {
        return;
    }
    let user = guard::user(node, request).await.ok();
    let configs = node.configs.get().zip(user.as_ref()).map(|(configs, user)| configs.for_user(Some(user)));
    namespaces::count_for(namespaces, configs);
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
