//! `/v1/core/*`: the member list, and commands of operators for it (compat/spec/membership.md §4). Reports of members
//! are in [`crate::peers::report`].

use std::sync::Arc;

use indexmap::IndexMap;
use tandem_cluster::member::{Member, MemberState};
use tandem_cluster::{conf_syntax, leave};
use tandem_java as java;
use tandem_node::Node;
use tracing::info;

use crate::request::Request;
use crate::response::ApiError;
use crate::rest_result::{body, done, failed, success};
use crate::routes::{Answer, Caller, Route};

/// The endpoints.
pub(crate) fn routes() -> Vec<Route> {
    vec![
        Route::local("GET", "/v1/core/cluster/self", own),
        Route::local("GET", "/v1/core/cluster/nodes", nodes),
        Route::local("GET", "/v1/core/cluster/simple/nodes", simple_nodes),
        Route::local("GET", "/v1/core/cluster/health", health),
        Route::local("POST", "/v1/core/cluster/switch/lookup", switch_lookup).meant_for(Caller::Operator),
        Route::local("POST", "/v1/core/cluster/server/leave", server_leave).meant_for(Caller::Operator),
        Route::local("POST", "/v1/core/ops/raft", raft_ops).meant_for(Caller::Operator),
        Route::local("GET", "/v1/core/ops/idInfo", id_info),
    ]
}

fn own<'a>(node: &'a Arc<Node>, _request: &'a Request) -> Answer<'a> {
    Box::pin(async { success(node.members.own().map(Member::for_clients)) })
}

/// The keyword is a whole address or its beginning.
fn nodes<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let keyword = request.params.get("keyword").filter(|text| !java::is_blank(text)).unwrap_or_default();
        let mut members = node.members.all();
        members.retain(|member| member.address.starts_with(keyword));
        success(members.into_iter().map(Member::for_clients).collect::<Vec<_>>())
    })
}

fn simple_nodes<'a>(node: &'a Arc<Node>, _request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let members = node.members.all().into_iter();
        let mut up: Vec<_> =
            members.filter(|member| member.state == MemberState::Up).map(|member| member.address).collect();
        java::hash_order(&mut up, false, |address| address.clone());
        success(up)
    })
}

fn health<'a>(node: &'a Arc<Node>, _request: &'a Request) -> Answer<'a> {
    Box::pin(async { success(node.members.own().map(|member| member.state)) })
}

fn switch_lookup<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let kind = request
            .params
            .get("type")
            .ok_or_else(|| ApiError::internal("Required String parameter 'type' is not present"))?;
        match node.lookup.switch(kind).await {
            Ok(()) => done(),
            Err(why) => failed(500, why),
        }
    })
}

/// Answers at once, and announces a departure only once. Official nodes repeat it to each other endlessly.
fn server_leave<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        let named: Vec<String> = body(request, SIGNATURES.leave)?;
        let entries: Result<Vec<_>, _> = named.iter().map(|text| conf_syntax::parse_entry(text)).collect();
        let entries = entries.map_err(|error| ApiError::illegal(error.to_string()))?;
        if let Some(error) = conf_syntax::unresolved(&entries).await {
            return Err(ApiError::illegal(error.to_string()));
        }
        let left: Vec<_> = entries.into_iter().map(|entry| format!("{}:{}", entry.host, entry.port)).collect();
        info!(members = ?left, peer = %request.peer, "asked to remove members from the list");
        let changed = node.members.leave(&left);
        if changed {
            node.lookup.write_back().await;
        }
        if node.departures.is_new(&left, changed, node.members.self_address()) {
            let body = request.body.clone();
            let announcing =
                leave::announce(Arc::clone(&node.members), node.http.clone(), &node.settings.context_path, body);
            node.tasks.spawn("leave", announcing);
        }
        success("ok")
    })
}

fn raft_ops<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async { maintain(node, request).await?.map_or_else(|why| failed(500, why), |()| done()) })
}

/// Runs the command for the consensus group in the body of a request.
pub(crate) async fn maintain(node: &Node, request: &Request) -> Result<Result<(), String>, ApiError> {
    let commands: IndexMap<String, String> = body(request, SIGNATURES.raft_ops)?;
    let text = |key| commands.get(key).map_or("null", String::as_str);
    let group = commands.get("groupId").map(String::as_str);
    // A standalone node makes snapshots, and otherwise responds as if it had no group.
    Ok(match (node.raft().filter(|_| !node.settings.standalone || text("command") == "doSnapshot"), group) {
        (Some(raft), _) => raft.maintain(group, text("command"), text("value")).await,
        (None, Some(group)) => Err(format!("not this raft group : {group}")),
        (None, None) => Err(format!("Not support command : {}", text("command"))),
    })
}

/// Only the configuration service issues ids.
fn id_info<'a>(_node: &'a Arc<Node>, _request: &'a Request) -> Answer<'a> {
    Box::pin(async { success(serde_json::Map::new()) })
}

/// The names of the official methods in Spring's errors for a missing body.
struct Signatures {
    leave: &'static str,
    raft_ops: &'static str,
}

const SIGNATURES: Signatures = Signatures {
    leave: "public com.alibaba.nacos.common.model.RestResult<java.lang.String> \
            com.alibaba.nacos.core.controller.NacosClusterController.leave(java.util.Collection<java.lang.String>) \
            throws java.lang.Exception",
    raft_ops: "public com.alibaba.nacos.common.model.RestResult<java.lang.String> \
               com.alibaba.nacos.core.controller.CoreOpsController.raftOps(java.util.Map<java.lang.String, \
               java.lang.String>)",
};
