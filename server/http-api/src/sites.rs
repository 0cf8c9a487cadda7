//! Keeps web pages away from what needs no login. An operator's browser reaches nodes that the author of a page cannot. The page
//! may call such a node as another origin, or point its own DNS name at it.

use http::Method;
use tandem_auth::resource::Action;
use tandem_node::Node;
use tandem_settings::browsers::{HOSTS, ORIGINS};

use crate::request::{PEER_AGENT, Request};
use crate::route::{Caller, Family, Route};

/// Why a request gets nothing without a login, with the line that would admit it.
pub(crate) fn objection(node: &Node, route: &Route, request: &Request) -> Option<String> {
    let origin = request.header("origin");
    // The console has its own words for that.
    let is_foreign = is_of_other_site(request) || is_forgeable_command(route, request);
    let is_unlisted = route.family != Family::Console && is_foreign;
    let is_unlisted = is_unlisted && !node.settings.browsers.lists_origin(origin);
    if is_unlisted && !is_passed_on(node, route, request) {
        return Some(format!("a page of another site sent this request: to permit that, list its origin in {ORIGINS}"));
    }
    // SDKs know a node by any name, but one that listens only on loopback has no other callers to serve.
    let is_local = node.settings.listen.is_some_and(|address| address.is_loopback());
    let host = foreign_host(node, request).filter(|_| is_local || is_of_browser(request))?;
    let why = || format!("this node does not accept the host name {host}: if that is its name, add {HOSTS}={host}");
    (!is_passed_on(node, route, request)).then(why)
}

/// Whether a page of another site has sent the request, other than by a link.
pub(crate) fn is_of_other_site(request: &Request) -> bool {
    let is_link = request.method == Method::GET && request.header("sec-fetch-dest") == "document";
    tandem_console::is_cross_origin(!is_link, &|name| request.header(name))
}

/// Whether a link or an image of another site may have sent this command. Some commands of operators take `GET`.
pub(crate) fn is_forgeable_command(route: &Route, request: &Request) -> bool {
    let is_command = route.caller == Caller::Operator || route.guard.is_some_and(|guard| guard.action == Action::Write);
    request.method == Method::GET && is_command && may_be_of_other_site(request)
}

/// Whether a page of another site may have sent the request, also by a link.
fn may_be_of_other_site(request: &Request) -> bool {
    if tandem_console::is_cross_origin(true, &|name| request.header(name)) {
        return true;
    }
    // Over plain HTTP, a browser names the site of a `GET` only in `Referer`, which a page can suppress.
    let has = |name| request.headers.get(name).is_some();
    let is_browser = request.header("user-agent").starts_with("Mozilla/") && has("accept-language");
    let referring_host = request.header("referer").split('/').nth(2);
    is_browser && !has("sec-fetch-site") && !has("origin") && referring_host != Some(request.header("host"))
}

/// The name in the header `Host`, if a stranger may have pointed it at this node.
pub(crate) fn foreign_host<'a>(node: &Node, request: &'a Request) -> Option<&'a str> {
    let header = request.header("host");
    let host = header.rsplit_once(':').filter(|(_, port)| !port.ends_with(']')).map_or(header, |(host, _)| host);
    let host = host.trim_end_matches('.');
    let is_listed = || node.members.any_host(|listed| listed.eq_ignore_ascii_case(host));
    (!node.settings.browsers.is_safe_host(host) && !is_listed()).then_some(host)
}

/// A script can change `User-Agent`, but cannot remove `Accept-Language`. Only the `fetch` of Node.js sends that with half of
/// the `Sec-Fetch` headers.
fn is_of_browser(request: &Request) -> bool {
    let has = |name| request.headers.get(name).is_some();
    let is_of_node_js = has("sec-fetch-mode") && !has("sec-fetch-site");
    request.header("user-agent").starts_with("Mozilla/") || has("origin") || has("accept-language") && !is_of_node_js
}

/// Official members forward a write with all headers of its client.
fn is_passed_on(node: &Node, route: &Route, request: &Request) -> bool {
    let is_signed = route.forwarded && request.header("user-agent").contains(PEER_AGENT);
    is_signed && !node.settings.standalone && node.callers.is_member(request.peer.ip())
}
