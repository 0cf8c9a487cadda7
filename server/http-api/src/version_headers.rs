//! The headers that the filters of later versions give every response of the API.

use tandem_common::compat::Behaviour;
use tandem_http_server::response::{JSON, Response};
use tandem_node::Node;

use crate::content_type::ACTUATOR;
use crate::route::{Family, Route};

macro_rules! vary {
    () => {
        "Vary: Origin\r\nVary: Access-Control-Request-Method\r\nVary: Access-Control-Request-Headers\r\n"
    };
}
macro_rules! protection {
    () => {
        "X-Content-Type-Options: nosniff\r\nX-XSS-Protection: 0\r\nX-Frame-Options: DENY\r\n"
    };
}
macro_rules! no_caches {
    () => {
        "Cache-Control: no-cache, no-store, max-age=0, must-revalidate\r\nPragma: no-cache\r\nExpires: 0\r\n"
    };
}

/// Adds the headers, except those that the response has already.
pub(crate) fn add(node: &Node, route: &Route, is_of_console_port: bool, response: &mut Response) {
    if route.family == Family::Console {
        return;
    }
    if let Some(content_type) = later_type(node, route, response) {
        response.content_type = Some(content_type.into());
    }
    let has = |name: &str| response.headers.iter().any(|(given, _)| given.eq_ignore_ascii_case(name));
    let varies = is_of_console_port && !has("vary");
    response.header_lines = match (node.compat().has(Behaviour::SpringBoot3), has("cache-control")) {
        (false, _) if has("vary") => "Content-Security-Policy: script-src 'self'\r\n",
        (false, _) => concat!("Content-Security-Policy: script-src 'self'\r\n", vary!()),
        (true, true) if varies => concat!(vary!(), protection!()),
        (true, true) => protection!(),
        (true, false) if varies => concat!(vary!(), protection!(), no_caches!()),
        (true, false) => concat!(protection!(), no_caches!()),
    };
}

/// The `Content-Type` of a later version, where it is not that of 1.4.
fn later_type(node: &Node, route: &Route, response: &Response) -> Option<&'static str> {
    let is_of_configs = route.path.starts_with("/v1/cs/") || route.path == "/v2/cs/config";
    let is_content = response.headers.iter().any(|(name, _)| name.eq_ignore_ascii_case("config-type"));
    match response.content_type.as_deref()? {
        JSON if response.chunked && !is_of_configs => Some("application/json"),
        ACTUATOR => Some("application/vnd.spring-boot.actuator.v3+json"),
        _ if is_content && is_of_configs && node.compat().has(Behaviour::SpringBoot3) => {
            Some("text/plain;charset=UTF-8")
        }
        _ => None,
    }
}
