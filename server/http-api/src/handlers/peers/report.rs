//! What a member reports: its own state (compat/spec/membership.md §3), and its changes to a shared database
//! (compat/spec/config-auth-console.md §4.3).

use std::sync::Arc;
use std::time::Duration;

use tandem_cluster::member::Member;
use tandem_cluster::report::Reply;
use tandem_cluster::secret::PROOF;
use tandem_common::clock::now_ms;
use tandem_config::key::ConfigKey;
use tandem_http_server::response::Response;
use tandem_java as java;
use tandem_java::jackson::{self, bean};

use crate::api_error::ApiError;
use crate::failure::Outcome;
use crate::json_body;
use crate::render::{Data, rest_result};
use crate::services::{PeerCall, PeerServices};

/// Timeout for asking a member about itself.
const SELF_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum size of a report. Real ones have 1 KB and a little for each member.
const REPORT_BYTES_MAX: usize = 256 * 1024;
/// The official answer to a report that names no member.
const ILLEGAL: &str = "Node information is illegal";
/// The name of the official method in Spring's error for a missing body.
const SIGNATURE: &str = "public com.alibaba.nacos.common.model.RestResult<java.lang.String> \
                         com.alibaba.nacos.core.controller.NacosClusterController.report(com.alibaba.nacos.core.\
                         cluster.Member)";

/// Handles a report. If the caller may not be the member, this node asks the member itself.
pub(crate) async fn report(call: PeerCall<'_>) -> Outcome<Response> {
    let request = call.request;
    if request.body.len() > REPORT_BYTES_MAX {
        return rest_result(400, ILLEGAL, ());
    }
    let member: Member = json_body::read(request, SIGNATURE)?;
    if !member.is_valid() {
        return rest_result(400, ILLEGAL, ());
    }
    let proof = request.headers.get(PROOF).unwrap_or_default();
    if call.services.members().secret().is_some_and(|secret| !secret.accepts(proof, request.peer.ip())) {
        call.services.callers().log_stranger(request.peer.ip(), "a member's report");
        return Response::json(&Reply::plain(false));
    }
    if !request.is_member {
        let is_listed = call.services.members().is_member(&member.address);
        if is_listed {
            call.services.callers().log_stranger(request.peer.ip(), "a member's report; the member is asked instead");
            ask_member(call.services, member.address);
        }
        return Response::json(&Reply::plain(is_listed));
    }
    Response::json(&Reply::accepting(call.services.members(), member, request.peer))
}

/// Asks a member about itself, and treats the response as its report.
fn ask_member(services: PeerServices<'_>, address: String) {
    let is_other = address != services.members().self_address();
    let Some(permit) = services.callers().permit_to_ask().filter(|_| is_other) else { return };
    let members = Arc::clone(services.members());
    let client = Arc::clone(services.distro().client());
    services.tasks().spawn("reported by no member", async move {
        let answer = client.get(&address, "/v1/core/cluster/self", SELF_TIMEOUT).await;
        let answer = answer.ok().and_then(|body| jackson::read_bytes::<SelfAnswer>(&body).ok());
        if let Some(SelfAnswer { data: Some(member) }) = answer
            && member.address == address
            && let Some(own) = members.own()
        {
            members.accept_report(member.for_members(&own), now_ms());
        }
        drop(permit);
    });
}

/// The answer to `GET /v1/core/cluster/self`.
#[derive(Default)]
struct SelfAnswer {
    data: Option<Member>,
}

bean!(SelfAnswer = SelfAnswer::default(); "data" => data);

/// A member has changed a configuration. The notice has no content, so strangers may send it as well, but only a few at a time.
pub(crate) async fn config_change(call: PeerCall<'_>) -> Outcome<Data<bool>> {
    let params = call.params();
    let data_id = java::trim(params.spring_required("dataId")?);
    let group = java::trim(params.spring_required("group")?);
    let modified = call.request.header("lastmodified");
    if !modified.is_empty() {
        java::parse_long(modified).map_err(ApiError::illegal)?;
    }
    let configs = call.services.configs()?;
    let key = ConfigKey::new(data_id, group, params.spring_optional("tenant", ""));
    if call.request.is_member {
        configs.look_later(key);
    } else if let Some(_permit) = call.services.callers().permit_to_ask() {
        configs.look(&key).await;
    }
    Ok(Data(true))
}
