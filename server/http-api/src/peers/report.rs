//! `POST /v1/core/cluster/report`: the report of a member about itself (compat/spec/membership.md §3).

use std::sync::Arc;
use std::time::Duration;

use tandem_cluster::member::Member;
use tandem_cluster::report::Reply;
use tandem_cluster::secret::PROOF;
use tandem_common::clock::now_ms;
use tandem_http_server::response::Response;
use tandem_java::jackson::{self, bean};
use tandem_node::Node;

use crate::request::Request;
use crate::rest_result::{body, failed};
use crate::routes::{Answer, Caller, Route};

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

/// The endpoints.
pub(crate) fn routes() -> Vec<Route> {
    vec![Route::local("POST", "/v1/core/cluster/report", report).meant_for(Caller::Member)]
}

/// Handles a report. If the caller may not be the member, this node asks the member itself.
fn report<'a>(node: &'a Arc<Node>, request: &'a Request) -> Answer<'a> {
    Box::pin(async {
        if request.body.len() > REPORT_BYTES_MAX {
            return failed(400, ILLEGAL);
        }
        let member: Member = body(request, SIGNATURE)?;
        if !member.is_valid() {
            return failed(400, ILLEGAL);
        }
        let proof = request.headers.get(PROOF).unwrap_or_default();
        if node.members.secret().is_some_and(|secret| !secret.accepts(proof, request.peer.ip())) {
            node.callers.log_stranger(request.peer.ip(), "a member's report");
            return Response::json(&Reply::plain(false));
        }
        if !request.is_member {
            let is_listed = node.members.is_member(&member.address);
            if is_listed {
                node.callers.log_stranger(request.peer.ip(), "a member's report; the member is asked instead");
                ask_member(node, member.address);
            }
            return Response::json(&Reply::plain(is_listed));
        }
        Response::json(&Reply::accepting(&node.members, member, request.peer))
    })
}

/// Asks a member about itself, and treats the answer as its report.
fn ask_member(node: &Arc<Node>, address: String) {
    let Some(permit) = node.callers.permit_to_ask().filter(|_| address != node.members.self_address()) else { return };
    let node = Arc::clone(node);
    node.tasks.clone().spawn("reported by no member", async move {
        let answer = node.distro.client().get(&address, "/v1/core/cluster/self", SELF_TIMEOUT).await;
        let answer = answer.ok().and_then(|body| jackson::read_bytes::<SelfAnswer>(&body).ok());
        if let Some(SelfAnswer { data: Some(member) }) = answer
            && member.address == address
            && let Some(own) = node.members.own()
        {
            node.members.accept_report(member.for_members(&own), now_ms());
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
