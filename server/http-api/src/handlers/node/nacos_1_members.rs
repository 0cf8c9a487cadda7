//! The members as the naming API of Nacos 1.x shows them (compat/spec/naming-api.md §14).

use serde::Serialize;
use serde_json::{Value, json};
use tandem_cluster::member::{Member, MemberState};

use crate::api_error::ApiError;
use crate::failure::Outcome;
use crate::render::{Data, Done, Jackson};
use crate::services::NodeCall;

/// The members are sorted. In official nodes they have no fixed order.
pub(crate) async fn servers(call: NodeCall<'_>) -> Outcome<Data<Value>> {
    let only_healthy = call.params().spring_bool("healthy")?;
    let mut members = call.services.members.all();
    members.retain(|member| !only_healthy || member.state == MemberState::Up);
    Ok(Data(json!({"servers": Vec::from_iter(members.into_iter().map(Member::as_official))})))
}

pub(crate) async fn owner_of_service(call: NodeCall<'_>) -> Outcome<Jackson<Value>> {
    let node = call.services;
    let name = call.params().spring_required("serviceName")?;
    if node.naming.read().find(call.params().spring_optional("namespaceId", "public"), name).is_none() {
        return Err(ApiError::illegal("service not found").into());
    }
    // Without a healthy member, or with Distro switched off, this node counts as the owner, as in official nodes.
    let owner = node.members.owner(name).filter(|_| node.switches.get().distro_enabled);
    Ok(Jackson(json!({"responsibleServer": owner.unwrap_or_else(|| node.settings.address())})))
}

pub(crate) async fn distro_status(call: NodeCall<'_>) -> Outcome<Data<Value>> {
    if call.params().spring_optional("action", "view") != "view" {
        return Ok(Data(json!({})));
    }
    Ok(Data(json!({"status": Vec::from_iter(call.services.members.all().into_iter().map(Member::as_official))})))
}

/// Takes the status of members of 1.3 and before, one line for each (compat/spec/membership.md §6.3). Unknown members are refused.
/// The other lines have no effect.
pub(crate) async fn server_status(call: NodeCall<'_>) -> Outcome<Done> {
    for line in call.params().spring_required("serverStatus")?.split("\r\n") {
        if let [_, address, _, _, ..] = line.split('#').collect::<Vec<_>>().as_slice()
            && !call.services.members.is_member(address)
        {
            return Err(ApiError::illegal(format!("server: {address} is not in serverlist")).into());
        }
    }
    Ok(Done)
}

/// A member of the consensus protocol of 1.3 and before.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct OldRaftPeer {
    ip: String,
    term: i64,
    leader_due_ms: u32,
    heartbeat_due_ms: u32,
    state: &'static str,
}

/// That protocol is idle in every node of 1.4.
pub(crate) async fn old_raft_state(call: NodeCall<'_>) -> Outcome<Jackson<OldRaftPeer>> {
    let ip = call.services.settings.address();
    Ok(Jackson(OldRaftPeer { ip, term: -1, leader_due_ms: 15_000, heartbeat_due_ms: 5000, state: "FOLLOWER" }))
}
