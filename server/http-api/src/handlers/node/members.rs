//! The member list, and the commands of operators for it and for the Raft groups (compat/spec/membership.md §4, http-v2-v3.md §7).

use std::sync::Arc;

use indexmap::IndexMap;
use serde_json::{Value, json};
use tandem_cluster::member::{Member, MemberState};
use tandem_cluster::{conf_syntax, leave};
use tandem_http_server::response::Response;
use tandem_java as java;

use crate::api_error::ApiError;
use crate::failure::{Code, Failure, Outcome, SERVER_ERROR};
use crate::json_body;
use crate::render::{Api, Dialect, Done, Render, Wrapped};
use crate::services::NodeCall;

/// The names of the official methods in Spring's errors for a missing body.
const LEAVE_METHOD: &str = "public com.alibaba.nacos.common.model.RestResult<java.lang.String> \
                            com.alibaba.nacos.core.controller.NacosClusterController.leave(java.util.Collection<java.lang.String>) \
                            throws java.lang.Exception";
const RAFT_METHOD: &str = "public com.alibaba.nacos.common.model.RestResult<java.lang.String> \
                           com.alibaba.nacos.core.controller.CoreOpsController.raftOps(java.util.Map<java.lang.String, \
                           java.lang.String>)";

/// One member, or a list of them.
pub(crate) enum ShownMembers {
    Own(Option<Member>),
    List(Vec<Member>),
}

impl Render for ShownMembers {
    fn render(self, dialect: Dialect<'_>) -> Outcome<Response> {
        let shown = if dialect.api.is_v1() { Member::for_clients } else { Member::as_official };
        match self {
            ShownMembers::Own(member) => Wrapped(member.map(shown)).render(dialect),
            ShownMembers::List(members) => Wrapped(Vec::from_iter(members.into_iter().map(shown))).render(dialect),
        }
    }
}

pub(crate) async fn own(call: NodeCall<'_>) -> Outcome<ShownMembers> {
    Ok(ShownMembers::Own(call.services.members.own()))
}

pub(crate) async fn own_state(call: NodeCall<'_>) -> Outcome<Wrapped<Option<MemberState>>> {
    Ok(Wrapped(call.services.members.own().map(|member| member.state)))
}

/// The members whose address begins with a text. `/v2` and `/v3` can also filter by state.
pub(crate) async fn list(call: NodeCall<'_>) -> Outcome<ShownMembers> {
    let beginning = match call.api {
        Api::Nacos14 | Api::V1 => call.params().get("keyword").filter(|text| !java::is_blank(text)).unwrap_or_default(),
        Api::V3Console => call.text("keyword"),
        _ => call.text("address"),
    };
    let state = call.given("state").filter(|_| !call.api.is_v1()).map(parse_state).transpose()?;
    let mut members = call.services.members.all();
    members.retain(|member| member.address.starts_with(beginning) && state.is_none_or(|state| state == member.state));
    Ok(ShownMembers::List(members))
}

fn parse_state(text: &str) -> Outcome<MemberState> {
    let illegal = |_| Code(23_000, "illegal state").because(format!("Illegal state: {text}"));
    serde_json::from_value(text.to_uppercase().into()).map_err(illegal)
}

/// The addresses of the members that are up.
pub(crate) async fn addresses(call: NodeCall<'_>) -> Outcome<Wrapped<Vec<String>>> {
    let members = call.services.members.all().into_iter();
    let mut up: Vec<_> =
        members.filter(|member| member.state == MemberState::Up).map(|member| member.address).collect();
    java::hash_order(&mut up, false, String::clone);
    Ok(Wrapped(up))
}

/// There are none, because the database makes all ids.
pub(crate) async fn id_generators(call: NodeCall<'_>) -> Outcome<Wrapped<Value>> {
    Ok(Wrapped(if call.api.is_v1() { json!({}) } else { json!([]) }))
}

/// Changes where the member list comes from. `/v1` responds without data.
pub(crate) async fn switch_lookup(call: NodeCall<'_>) -> Outcome<Wrapped<Option<bool>>> {
    call.services.lookup.switch(call.text_field("type")?).await.map_err(Failure::Command)?;
    Ok(Wrapped((!call.api.is_v1()).then_some(true)))
}

/// Removes members from the list. It responds at once, and announces a departure only once. Official nodes repeat the announcement
/// to each other endlessly.
pub(crate) async fn leave(call: NodeCall<'_>) -> Outcome<Wrapped<&'static str>> {
    let node = call.services;
    let named: Vec<String> = json_body::read(call.request, LEAVE_METHOD)?;
    let entries: Result<Vec<_>, _> = named.iter().map(|text| conf_syntax::parse_entry(text)).collect();
    let entries = entries.map_err(|error| ApiError::illegal(error.to_string()))?;
    if let Some(error) = conf_syntax::unresolved(&entries).await {
        return Err(ApiError::illegal(error.to_string()).into());
    }
    let left: Vec<_> = entries.into_iter().map(|entry| format!("{}:{}", entry.host, entry.port)).collect();
    tracing::info!(members = ?left, peer = %call.request.peer, "asked to remove members from the list");
    let has_changed = node.members.leave(&left);
    if has_changed {
        node.lookup.write_back().await;
    }
    if node.departures.is_new(&left, has_changed, node.members.self_address()) {
        let body = call.request.body.clone();
        let announcing =
            leave::announce(Arc::clone(&node.members), node.http.clone(), &node.settings.context_path, body);
        node.tasks.spawn("leave", announcing);
    }
    Ok(Wrapped("ok"))
}

/// `/v2` and `/v3` can edit the member list in memory, which this node does not offer.
pub(crate) async fn edit(_: NodeCall<'_>) -> Outcome<Done> {
    Err(SERVER_ERROR.with_status(405, "change the members in cluster.conf, or on the address server"))
}

/// Runs the command for a Raft group in the body of the request.
pub(crate) async fn maintain_raft(call: NodeCall<'_>) -> Outcome<Wrapped<()>> {
    let node = call.services;
    let fields: IndexMap<String, String> = json_body::read(call.request, RAFT_METHOD)?;
    let [command, value] = ["command", "value"].map(|key| fields.get(key).map_or("null", String::as_str));
    let group = fields.get("groupId").map(String::as_str);
    // A standalone node makes snapshots, and otherwise responds as if it had no group.
    let done = match (node.raft().filter(|_| !node.settings.standalone || command == "doSnapshot"), group) {
        (Some(raft), _) => raft.maintain(group, command, value).await,
        (None, Some(group)) => Err(format!("not this raft group : {group}")),
        (None, None) => Err(format!("Not support command : {command}")),
    };
    done.map(Wrapped).map_err(Failure::Command)
}
