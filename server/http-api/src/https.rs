//! Plain text on an HTTP port with TLS. Members call such a port in plain text all the same, or with [their own TLS](tandem_common::peers::tls).

use std::net::IpAddr;

use tandem_http_server::connection::head::Head;
use tandem_http_server::response::Response;
use tandem_node::Node;
use tandem_node::command_api::OWN_AGENT;

use crate::firewall;
use crate::route::Router;

/// Whether a request in plain text is that of a member, or of a command of this program on the node's host.
pub(crate) fn is_of_member(node: &Node, router: &Router, head: &Head, peer: IpAddr) -> bool {
    let path = firewall::path(&head.method, &head.path).ok();
    let path = path.as_deref().and_then(|path| router.below_context(node, path));
    let is_signed =
        head.headers.text("user-agent").is_some_and(|agent| agent.starts_with("Nacos-Server") || agent == OWN_AGENT);
    let is_for_members = !node.settings.standalone && path.is_some_and(|path| router.is_for_members(path));
    let is_local = peer.to_canonical().is_loopback();
    // A proxy on this host would lend a stranger its address in the place of a certificate.
    let is_probe = path == Some("/v1/console/health/readiness");
    let is_command = is_local && (is_probe || !node.settings.demands_certificates());
    let may_prove = is_local || node.members.secret().is_some();
    let is_proved = || may_prove && node.callers.has_secret(peer, |name| head.headers.get(name));
    (is_command || node.callers.is_known(peer) || is_proved()) && (is_signed || is_for_members)
}

/// Tomcat's response to plain text at a port with TLS.
pub(crate) fn required() -> Response {
    Response { status: 400, ..Response::text("Bad Request\r\nThis combination of host and port requires TLS.\r\n") }
}
