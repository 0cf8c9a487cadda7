//! Cross-origin headers. A preflight never succeeds on the naming API: the 501 filter answers it
//! (compat/spec/naming-api.md §12).

use http::Method;

use super::error_page;
use super::request::Request;
use super::response::Response;

const ALLOW: &str = "GET, HEAD, POST, PUT, DELETE, TRACE, OPTIONS, PATCH";

/// Time that a browser may cache the answer to a preflight, s. The naming API does not send it, because its own filter
/// comes first.
const MAX_AGE: &str = "18000";

/// Whether the request comes from another origin than this server. A page that a proxy serves over TLS has another origin
/// than a port without.
pub(crate) fn is_cross_origin(request: &Request) -> bool {
    let (origin, (scheme, port)) =
        (request.header("origin"), if request.is_https { ("https://", ":443") } else { ("http://", ":80") });
    let host = origin.strip_prefix(scheme).map(|rest| rest.split('/').next().unwrap_or_default());
    !origin.is_empty() && host.map(|host| without(port, host)) != Some(without(port, request.header("host")))
}

/// The host without the default port of its scheme.
fn without<'a>(port: &str, host: &'a str) -> &'a str {
    host.strip_suffix(port).unwrap_or(host)
}

/// The answer to a preflight request, or `None` for other requests. The status is 501 on the naming API and 200
/// elsewhere (compat/spec/config-auth-console.md).
pub(crate) fn preflight(request: &Request, naming: bool) -> Option<Response> {
    const METHOD: &str = "access-control-request-method";
    if request.method != Method::OPTIONS || !["origin", METHOD].iter().all(|name| request.headers.get(name).is_some()) {
        return None;
    }
    let (origin, asked) = (request.header("origin"), request.header(METHOD));
    let is_allowed = ALLOW.split(", ").any(|known| known == asked);
    let mut response = error_page::empty(if naming { 501 } else { 200 });
    if is_cross_origin(request) && !is_allowed {
        response = error_page::empty(403);
        response.body = "Invalid CORS request".into();
        add_vary(&mut response);
    } else if is_cross_origin(request) {
        add_vary(&mut response);
        response.headers.push(("access-control-allow-origin", origin.to_owned()));
        response.headers.push(("access-control-allow-methods", asked.to_owned()));
        let headers = request.header("access-control-request-headers");
        if !headers.is_empty() {
            response.headers.push(("access-control-allow-headers", headers.to_owned()));
        }
        response.headers.push(("access-control-allow-credentials", "true".to_owned()));
        if !naming {
            response.headers.push(("access-control-max-age", MAX_AGE.to_owned()));
        }
    }
    if naming {
        response.headers.push(("allow", ALLOW.to_owned()));
    }
    Some(response)
}

/// The answer to `OPTIONS` outside the naming API: the methods of the path.
pub(crate) fn options(methods: &[&str]) -> Response {
    let mut allow: Vec<&str> = Vec::new();
    for method in ["GET", "POST", "PUT", "PATCH", "DELETE"] {
        if methods.contains(&method) {
            allow.push(method);
            if method == "GET" {
                allow.push("HEAD");
            }
        }
    }
    allow.push("OPTIONS");
    let mut response = error_page::empty(200);
    response.headers.push(("allow", allow.join(",")));
    response
}

/// Adds the headers without which a page of another origin cannot read the answer.
pub(crate) fn decorate(request: &Request, response: &mut Response) {
    if is_cross_origin(request) {
        let headers = std::mem::take(&mut response.headers);
        add_vary(response);
        response.headers.push(("access-control-allow-origin", request.header("origin").to_owned()));
        response.headers.push(("access-control-allow-credentials", "true".to_owned()));
        response.headers.extend(headers);
    }
}

fn add_vary(response: &mut Response) {
    for name in ["Origin", "Access-Control-Request-Method", "Access-Control-Request-Headers"] {
        response.headers.push(("vary", name.to_owned()));
    }
}
