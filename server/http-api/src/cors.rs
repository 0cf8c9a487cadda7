//! Cross-origin headers. A preflight never succeeds on the naming API: the 501 filter answers it
//! (compat/spec/naming-api.md §12).

use http::Method;
use tandem_http_server::response::Response;
use tandem_settings::browsers::Browsers;

use crate::request::Request;
use crate::{error_page, sites};

const ALLOW: &str = "GET, HEAD, POST, PUT, DELETE, TRACE, OPTIONS, PATCH";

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
pub(crate) fn preflight(rules: &Browsers, request: &Request, naming: bool) -> Option<Response> {
    const METHOD: &str = "access-control-request-method";
    if request.method != Method::OPTIONS || !["origin", METHOD].iter().all(|name| request.headers.get(name).is_some()) {
        return None;
    }
    let (origin, asked) = (request.header("origin"), request.header(METHOD));
    let headers = request.header("access-control-request-headers");
    let mut names = headers.split(',').map(str::trim).filter(|name| !name.is_empty());
    let is_known = ALLOW.split(", ").any(|known| known == asked);
    let is_allowed = is_known && rules.allows(origin, asked) && names.all(|name| rules.allows_header(name));
    let mut response = error_page::empty(if naming { 501 } else { 200 });
    if is_cross_origin(request) && !is_allowed {
        response = invalid();
    } else if is_cross_origin(request) {
        add_vary(&mut response);
        response.headers.push(("access-control-allow-origin", origin.to_owned()));
        response.headers.push(("access-control-allow-methods", asked.to_owned()));
        if !headers.is_empty() {
            response.headers.push(("access-control-allow-headers", headers.to_owned()));
        }
        allow_credentials(rules, &mut response);
        // The filter of the naming API comes first.
        if !naming {
            response.headers.push(("access-control-max-age", rules.max_age_s.to_string()));
        }
    }
    if naming {
        response.headers.push(("allow", ALLOW.to_owned()));
    }
    Some(response)
}

/// The refusal of a request from a site, or with a method, that the settings leave out.
pub(crate) fn refusal(rules: &Browsers, request: &Request) -> Option<Response> {
    let is_allowed = || rules.allows(request.header("origin"), request.method.as_str());
    (is_cross_origin(request) && sites::is_of_other_site(request) && !is_allowed()).then(invalid)
}

fn invalid() -> Response {
    let mut response = error_page::empty(403);
    response.body = "Invalid CORS request".into();
    add_vary(&mut response);
    response
}

fn allow_credentials(rules: &Browsers, response: &mut Response) {
    if rules.allows_credentials {
        response.headers.push(("access-control-allow-credentials", "true".to_owned()));
    }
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
pub(crate) fn decorate(rules: &Browsers, request: &Request, response: &mut Response) {
    if is_cross_origin(request) && rules.allows(request.header("origin"), request.method.as_str()) {
        let headers = std::mem::take(&mut response.headers);
        add_vary(response);
        response.headers.push(("access-control-allow-origin", request.header("origin").to_owned()));
        allow_credentials(rules, response);
        response.headers.extend(headers);
    }
}

fn add_vary(response: &mut Response) {
    for name in ["Origin", "Access-Control-Request-Method", "Access-Control-Request-Headers"] {
        response.headers.push(("vary", name.to_owned()));
    }
}
