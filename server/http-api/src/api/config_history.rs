//! `HistoryController` and `CapacityController` (compat/spec/config-auth-console.md §2.9, §2.10).

use std::sync::Arc;

use tandem_auth::resource::Action;
use tandem_common::clock::now_ms;
use tandem_common::compat::Behaviour;
use tandem_config::key::ConfigKey;
use tandem_config::store::capacity::{Limits, Owner};
use tandem_config::store::history::{Change, Entries};
use tandem_http_server::response::Response;
use tandem_java as java;
use tandem_node::Node;

use super::config::key;
use super::config_list::{no_page, object_or_nothing};
use crate::guard::Resource;
use crate::request::Request;
use crate::response::ApiError;
use crate::rest_result::{success, with_status};
use crate::routes::{Answer, Route};

/// Largest page of changes.
const PAGE_MAX: i32 = 500;

/// The endpoints.
pub(super) fn routes() -> Vec<Route> {
    vec![
        Route::local("GET", "/v1/cs/history", changes).reads(Resource::FoundConfigs),
        Route::local("GET", "/v1/cs/history/previous", previous).reads(Resource::FoundConfigs),
        Route::local("GET", "/v1/cs/capacity", capacity).reads(Resource::Config),
        Route::local("POST", "/v1/cs/capacity", set_capacity).writes(Resource::Everything),
    ]
}

fn required_long(request: &Request, name: &str) -> Result<i64, ApiError> {
    let absent = || ApiError::internal(format!("Required Long parameter '{name}' is not present"));
    request.params.spring_number(name, "java.lang.Long")?.ok_or_else(absent)
}

fn integer(request: &Request, name: &str) -> Result<Option<i32>, ApiError> {
    let number = request.params.spring_number(name, "java.lang.Integer")?;
    Ok(number.map(|number| i32::try_from(number).unwrap_or(i32::MAX)))
}

fn changes<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let configs = request.configs(node)?;
        let entries = Entries::of_earlier_apis(node.compat());
        if request.params.get("search") != Some("accurate") {
            let change = configs.change(required_long(request, "nid")?, entries).await?;
            return object_or_nothing(change.map(|it| shown(node, it)));
        }
        let key = key(&request.params)?;
        let page = integer(request, "pageNo")?.unwrap_or(1);
        let size = integer(request, "pageSize")?.unwrap_or(100).min(PAGE_MAX);
        if page <= 0 || size <= 0 {
            return Err(ApiError::illegal(no_page()));
        }
        Response::json(&configs.changes(&key, entries, page, size).await?.map(|it| shown(node, it)))
    })
}

fn previous<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let change = request.configs(node)?.latest_change(required_long(request, "id")?).await?;
        object_or_nothing(change.map(|it| shown(node, it)))
    })
}

fn shown(node: &Node, change: Change) -> Change {
    if node.compat().has(Behaviour::LaterV1) { change.with_later_times() } else { change }
}

/// `GET capacity`, of a namespace or a group. A request that names neither is refused.
fn capacity<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let params = &request.params;
        let owner = match (params.get("group"), params.get("tenant")) {
            (_, Some(tenant)) if !java::is_blank(tenant) => Owner::Tenant(tenant.to_owned()),
            (Some(group), _) => Owner::Group(group.to_owned()),
            (None, None) => return with_status(400, 400, "参数group和tenant不能同时为空", None::<()>),
            (None, Some(_)) => return with_status(400, 400, "tenant不能为空字符串", None::<()>),
        };
        // A capacity counts the configurations of a whole namespace, or those of a group in the default one.
        let tenant = if let Owner::Tenant(tenant) = &owner { tenant } else { "" };
        request.configs(node)?.check(&ConfigKey::new("", "", tenant), Action::Read)?;
        match node.configs()?.store.capacity(&owner, now_ms()).await? {
            Some(capacity) => success(capacity),
            None => with_status(500, 500, "there is no such capacity", None::<()>),
        }
    })
}

fn set_capacity<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let refused = |message: &str| with_status(400, 400, message, Some(false));
        let text = |name| request.params.get(name);
        let is_blank = |name| text(name).is_none_or(java::is_blank);
        if is_blank("group") && is_blank("tenant") {
            return refused("参数group和tenant不能同时为空");
        }
        let limits = Limits {
            quota: integer(request, "quota")?,
            max_size: integer(request, "maxSize")?,
            max_aggr_count: integer(request, "maxAggrCount")?,
            max_aggr_size: integer(request, "maxAggrSize")?,
        };
        let Limits { quota, max_size, max_aggr_count, max_aggr_size } = limits;
        if [quota, max_size, max_aggr_count, max_aggr_size].iter().all(Option::is_none) {
            return refused("参数quota、maxSize、maxAggrCount、maxAggrSize不能同时为空");
        }
        let (field, name) = match text("tenant") {
            Some(tenant) => ("tenant", tenant),
            None => ("group", text("group").unwrap_or_default()),
        };
        if java::is_blank(name) {
            return refused(&format!("参数{field}为空"));
        }
        let owner = if field == "tenant" { Owner::Tenant(name.to_owned()) } else { Owner::Group(name.to_owned()) };
        let limited = node.configs()?.store.limit(&owner, limits, now_ms()).await;
        tandem_common::telemetry::audit::changed("capacity.set", format_args!("{field} {name}"), limited)?;
        with_status(200, 200, &format!("成功更新{field}为{name}的容量信息配置"), Some(true))
    })
}
