//! Refuses the requests that the status of the node does not allow ([`tandem_cluster::readiness`]).

use http::Method;
use tandem_http_server::response::Response;
use tandem_node::Node;

use crate::error_page;
use crate::request::Request;

/// The routes from which a starting member loads the instances of HTTP clients and of gRPC clients.
const INSTANCE_SNAPSHOTS: [&str; 2] = ["/v1/ns/distro/datums", "/v1/ns/distro/tandem/clients"];

/// The official `TrafficReviseFilter`: refuses limited URLs, and requests that the present status does not admit.
pub(crate) fn filter(node: &Node, request: &Request) -> Option<Response> {
    let switches = node.switches.get();
    if !switches.limited_url_map.is_empty() {
        // A missing query counts as the text "null" here.
        let url = format!("{}?{}", request.raw_path, request.raw_query.as_deref().unwrap_or("null"));
        if let Some((_, status)) = switches.limited_url_map.iter().find(|(prefix, _)| url.starts_with(prefix.as_str()))
        {
            return Some(error_page::empty(u16::try_from(*status).unwrap_or(500)));
        }
    }
    let (status, is_of_member) = (node.status.current(), || request.agent().starts_with("Nacos-Server"));
    // Clients of 1.x ask no probe. After a refusal they try another member.
    if node.is_isolated() && !is_of_member() && !request.path.contains("/operator/") {
        let mut refusal = error_page::empty(503);
        refusal.body = "this node does not receive the instances of the other members: use another node".into();
        return Some(refusal);
    }
    // A node that is not admitted yet accepts no data from members. It still hands out the instances that it has carried
    // through `tandem-server finish`, because the other members would otherwise serve empty lists.
    let loads_instances = || is_of_member() && INSTANCE_SNAPSHOTS.contains(&request.path.as_str());
    let may_take_part = node.is_admitted() || loads_instances();
    if may_take_part && status.admits(request.method == Method::GET, is_of_member) {
        return None;
    }
    Some(refusal(node))
}

/// Waits a moment until this node has the lists of its peers, and returns the refusal when it still loads them.
pub(crate) async fn unless_started(node: &Node) -> Option<Response> {
    if node.naming.wait_started().await { None } else { Some(refusal(node)) }
}

/// The response of a node that does not serve yet.
pub(crate) fn refusal(node: &Node) -> Response {
    let mut refusal = error_page::empty(503);
    refusal.body = format!("server is {} now, please try again later!", node.status.current().as_str()).into();
    refusal
}
