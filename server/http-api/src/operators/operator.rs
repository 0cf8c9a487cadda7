//! `OperatorController` (compat/spec/naming-api.md §14).

use std::sync::Arc;

use serde::Serialize;
use tandem_cluster::member::{Member, MemberState};
use tandem_http_server::response::Response;
use tandem_naming::switch_entries;
use tandem_node::{Node, host_load};

use crate::guard::Resource;
use crate::request::Request;
use crate::response::ApiError;
use crate::routes::{Answer, Caller, Route};

/// The endpoints, under both prefixes. Everybody may use those that only read or have no effect.
pub(crate) fn routes() -> Vec<Route> {
    macro_rules! both {
        ($($method:literal $path:literal $handler:ident),* $(,)?) => {
            vec![$(
                Route::local($method, concat!("/v1/ns/operator", $path), $handler),
                Route::local($method, concat!("/v1/ns/ops", $path), $handler),
            )*]
        };
    }
    let mut routes = both![
        "GET" "/switches" switches,
        "PUT" "/switches" set_switch,
        "GET" "/metrics" metrics,
        "GET" "/servers" servers,
        "GET" "/distro/server" responsible_server,
        "GET" "/distro/status" distro_status,
        "GET" "/push/state" push_state,
        "GET" "/server/status" server_status,
        "PUT" "/log" set_log_level,
        "GET" "/cluster/state" cluster_state,
    ];
    for route in routes.iter_mut().filter(|route| route.method == "PUT" && route.path.ends_with("/switches")) {
        *route = route.meant_for(Caller::Operator).writes(Resource::Named(tandem_auth::resource::SWITCHES));
    }
    routes
}

fn switches<'a>(node: &'a Arc<Node>, _request: &'a Request) -> Answer<'a> {
    Box::pin(async { Response::json(&*node.switches.get()) })
}

fn set_switch<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let params = &request.params;
        let debug = params.spring_bool("debug")?;
        change_switch(node, params.spring_required("entry")?, params.spring_required("value")?, debug).await?;
        Ok(Response::text("ok"))
    })
}

/// With `debug` the change concerns this node only. Otherwise it concerns all members and must be committed by the
/// consensus group.
pub(crate) async fn change_switch(node: &Node, entry: &str, value: &str, debug: bool) -> Result<(), ApiError> {
    let mut changed = (*node.switches.get()).clone();
    switch_entries::apply(&mut changed, entry, value)?;
    match debug {
        true => Ok(node.switches.change_here(|switches| switch_entries::apply(switches, entry, value))?),
        false => Ok(node.naming.switch(entry, value).await?),
    }
}

#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct NodeMetrics {
    status: &'static str,
    service_count: usize,
    instance_count: usize,
    raft_notify_task_count: usize,
    responsible_service_count: usize,
    responsible_instance_count: usize,
    cpu: f64,
    load: f64,
    mem: f64,
}

fn metrics<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        // Nacos 2.x has added this parameter. The counts of clients are in `/v2`.
        if request.params.get("onlyStatus").is_some_and(|text| text.eq_ignore_ascii_case("true")) {
            return Response::json(&serde_json::json!({"status": node.status.current().as_str()}));
        }
        let (cpu, load, mem) = (host_load::cpu(), host_load::load(), host_load::memory());
        let mut metrics =
            NodeMetrics { status: node.status.current().as_str(), cpu, load, mem, ..NodeMetrics::default() };
        for service in node.naming.read().services() {
            let instances = service.read().count();
            metrics.service_count += 1;
            metrics.instance_count += instances;
            if node.distro.responsible(&service.id().name) {
                metrics.responsible_service_count += 1;
                metrics.responsible_instance_count += instances;
            }
        }
        Ok(Response::jackson(&metrics))
    })
}

/// The members are sorted. In official nodes they have no fixed order.
fn servers<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let healthy = request.params.spring_bool("healthy")?;
        let mut members = node.members.all();
        members.retain(|member| !healthy || member.state == MemberState::Up);
        let members: Vec<_> = members.into_iter().map(Member::as_official).collect();
        Response::json(&serde_json::json!({ "servers": members }))
    })
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ServiceOwner {
    responsible_server: String,
}

fn responsible_server<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let params = &request.params;
        let name = params.spring_required("serviceName")?;
        let namespace = params.spring_optional("namespaceId", "public");
        if node.naming.read().find(namespace, name).is_none() {
            return Err(ApiError::illegal("service not found"));
        }
        // Without a healthy member, or with Distro switched off, this node counts as the owner, as in official nodes.
        let owner = node.members.owner(name).filter(|_| node.switches.get().distro_enabled);
        Ok(Response::jackson(&ServiceOwner { responsible_server: owner.unwrap_or_else(|| node.settings.address()) }))
    })
}

fn distro_status<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        if request.params.spring_optional("action", "view") != "view" {
            return Ok(Response::json_text("{}"));
        }
        let members: Vec<_> = node.members.all().into_iter().map(Member::as_official).collect();
        Response::json(&serde_json::json!({ "status": members }))
    })
}

#[derive(Serialize)]
struct PushState {
    succeed: usize,
    total: usize,
    ratio: PushRatio,
    #[serde(skip_serializing_if = "Option::is_none")]
    data: Option<[(); 0]>,
    reset: bool,
}

#[derive(Serialize)]
#[serde(untagged)]
enum PushRatio {
    /// Without any push, it is the integer 0.
    Whole(u8),
    Share(f32),
}

fn push_state<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let detail = request.params.spring_bool("detail")?;
        let reset = request.params.spring_bool("reset")?;
        let (total, failed) = node.pushes.get();
        let succeed = total.saturating_sub(failed);
        let ratio = if total == 0 { PushRatio::Whole(0) } else { PushRatio::Share(succeed as f32 / total as f32) };
        if reset {
            node.pushes.reset();
        }
        Ok(Response::jackson(&PushState { succeed, total, ratio, data: detail.then_some([]), reset }))
    })
}

/// The status of members of 1.3 and before, one line for each (compat/spec/membership.md §6.3). Unknown members are
/// refused. The other lines have no effect.
fn server_status<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        for line in request.params.spring_required("serverStatus")?.split("\r\n") {
            if let [_, address, _, _, ..] = line.split('#').collect::<Vec<_>>().as_slice()
                && !node.members.is_member(address)
            {
                return Err(ApiError::illegal(format!("server: {address} is not in serverlist")));
            }
        }
        Ok(Response::text("ok"))
    })
}

/// Accepted without effect, because the loggers of official nodes do not exist here.
fn set_log_level<'a>(_node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        request.params.spring_required("logName")?;
        request.params.spring_required("logLevel")?;
        Ok(Response::text("ok"))
    })
}

/// The consensus protocol of 1.3 and before, which is idle in every 1.4 node.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct OldRaftPeer {
    ip: String,
    term: i64,
    leader_due_ms: u32,
    heartbeat_due_ms: u32,
    state: &'static str,
}

fn cluster_state<'a>(node: &'a Arc<Node>, _request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let ip = node.settings.address();
        Ok(Response::jackson(&OldRaftPeer {
            ip,
            term: -1,
            leader_due_ms: 15_000,
            heartbeat_due_ms: 5000,
            state: "FOLLOWER",
        }))
    })
}
