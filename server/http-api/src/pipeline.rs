//! The stages that every request passes, in Nacos' order. Each stage can answer by itself (compat/spec/naming-api.md
//! §1):
//! 1. `admit`: Tomcat's rules, the firewall, and the parameters
//! 2. `traffic`: limited URLs, and requests that the status of the node does not allow ([`tandem_cluster::readiness`])
//! 3. `find`: the route; cross-origin requests are answered before it (`cors`)
//! 4. `retired`: the endpoints that the emulated version of Nacos no longer serves
//! 5. [`guard`]: the caller, and the permission when callers must log in; then `stray_parameters`
//! 6. `forward`: writes to a service go to its owner
//! 7. the handler, and the content type and headers of its response

use std::net::SocketAddr;

use bytes::Bytes;
use http::Method;
use smol_str::SmolStr;
use tandem_common::compat::Behaviour;
use tandem_common::limits::Limits;
use tandem_common::telemetry::{audit, metrics};
use tandem_http_server::connection::head::Head;
use tandem_http_server::headers::Headers;
use tandem_http_server::response::{JSON, Response};
use tandem_http_server::streams::Upload;
use tandem_http_server::tomcat;
use tandem_java as java;
use tandem_naming::model::validate;
use tandem_node::Node;

use crate::api_error::ApiError;
use crate::call::Call;
use crate::content_type::{self, Accept};
use crate::form::{ContentType, Pairs};
use crate::forward::{self, Filtered};
use crate::handlers::console;
use crate::render::{Api, Dialect};
use crate::request::{PEER_AGENT, Request};
use crate::route::{Caller, Family, Found, Route, Router};
use crate::{
    console_files, cors, error_page, firewall, guard, large_reads, retired, routes, stray_parameters, traffic,
    version_headers,
};

/// Answers one complete request.
pub fn handle<'a>(
    node: &'a Node,
    router: &'a Router,
    parts: Head,
    body: Bytes,
    peer: SocketAddr,
) -> impl Future<Output = Response> + 'a {
    handle_with(node, router, parts, (body, None), peer)
}

/// Answers a request with its body, or with an upload that still arrives.
pub(crate) fn handle_with<'a>(
    node: &'a Node,
    router: &'a Router,
    parts: Head,
    body: (Bytes, Option<Upload>),
    peer: SocketAddr,
) -> impl Future<Output = Response> + 'a {
    let forwarded_for = SmolStr::from(parts.headers.text("x-forwarded-for").unwrap_or_default());
    node.audit().scope("http", Some(peer.ip()), &forwarded_for, stages(node, router, parts, body, peer))
}

async fn stages(
    node: &Node,
    router: &Router,
    parts: Head,
    (body, upload): (Bytes, Option<Upload>),
    peer: SocketAddr,
) -> Response {
    let accept_header = content_type::header(&parts.headers);
    let accept = Accept(&accept_header);
    let mut request = match admit(node, router, parts, body, peer, accept) {
        Ok(request) => request,
        Err(refusal) => return refusal,
    };
    request.upload = upload;
    let naming = Family::by_filters(&request.path) == Family::NamingV1;
    if naming && let Some(refusal) = traffic::filter(node, &request) {
        return refusal;
    }
    let browsers = &node.settings.browsers;
    if let Some(answer) = cors::preflight(browsers, &request, naming).or_else(|| cors::refusal(browsers, &request)) {
        return with_type(&request, answer);
    }
    if !naming && request.method == Method::OPTIONS {
        let methods = router.methods(&request.path);
        if !methods.is_empty() {
            let mut allowed = cors::options(&methods);
            cors::decorate(browsers, &request, &mut allowed);
            return with_type(&request, allowed);
        }
    }
    if let Some(mut file) = console_files::find(node, router, &request).await {
        cors::decorate(browsers, &request, &mut file);
        return file;
    }
    console::enter(node, router, &mut request);
    let is_later = speaks_later_v1(node, &request.headers);
    let ignores_slash = !naming || is_later && !node.compat().has(Behaviour::SpringBoot3);
    let found = find(router, &request, naming, ignores_slash);
    let found = found.or_else(|none| by_template(router, &mut request).ok_or(none));
    if let Err(none) = &found {
        note_lack(node, &request, none);
    }
    let route = match found {
        Ok(route) => route,
        Err(NoRoute::Naming) => {
            let message = format!("no such api:{}:{}", request.method, request.raw_path);
            return error_page::spring(501, &message, &request.raw_path, accept);
        }
        Err(NoRoute::OtherMethod) => {
            let message = format!("Request method '{}' not supported", request.method);
            return error_page::of_error(&ApiError::internal(message), accept);
        }
        Err(NoRoute::Error) => return error_page::without_error(),
        Err(NoRoute::Nothing) => {
            return error_page::spring(404, "No message available", &request.raw_path, accept);
        }
    };
    let is_served = match route.family {
        Family::ConfigV1 | Family::Config => node.serves_configs(),
        Family::Prometheus => node.settings.naming.has_prometheus_discovery,
        Family::Console => node.settings.has_console,
        Family::NamingV1 | Family::Naming | Family::Plain => true,
    };
    if !is_served {
        return error_page::spring(404, "No message available", &request.raw_path, accept);
    }
    if matches!(route.family, Family::Naming | Family::Prometheus)
        && let Some(refusal) = traffic::filter(node, &request)
    {
        return refusal;
    }
    if is_later && let Some((status, message)) = retired::refusal(node, &route, &request) {
        return error_page::spring(status, &message, &request.raw_path, accept);
    }
    let route = route.for_request(node, is_later);
    let stray_parameter = stray_parameters::objection(&route, &request);
    let sent_name = request.params.find("serviceName").filter(|_| route.forwarded).map(|name| name.value.clone());
    if route.family == Family::NamingV1 {
        group_service_name(&mut request);
    }
    if let Err(denial) = guard::filter(node, &route, &mut request).await {
        // A node that waits for its members has not read the users, so it cannot check a login yet.
        let is_waiting = denial.status == 500 && !node.is_admitted();
        return if is_waiting { traffic::refusal(node) } else { denial };
    }
    if let Some(why) = stray_parameter {
        return sandboxed(error_page::of_error(&ApiError::illegal(why), accept));
    }
    if route.api == Api::V1
        && let Some(Err(error)) = route.parameter_check.map(|check| check(Call::new(node, &request, Api::V1)))
    {
        return sandboxed(error_page::of_error(&error, accept));
    }
    let stopwatch = metrics::Stopwatch::start();
    if route.forwarded {
        if let Some(refusal) = traffic::unless_started(node).await {
            return refusal;
        }
        let answer = match forward::relay(node, &route, &request, sent_name.as_deref()).await {
            Filtered::Here => None,
            Filtered::AlsoHere => Some(forward::as_forwarded(serve(node, &route, &request, accept).await)),
            Filtered::Answered(answer) => {
                forward::audit(&route, &request, &answer);
                Some(answer)
            }
        };
        if let Some(answer) = answer {
            metrics::request(route.method, route.path, answer.status, stopwatch);
            return answer;
        }
    }
    let mut response = serve(node, &route, &request, accept).await;
    cors::decorate(browsers, &request, &mut response);
    if is_later {
        version_headers::add(node, &route, router.is_of_console_port(), &mut response);
    }
    metrics::request(route.method, route.path, response.status, stopwatch);
    response
}

/// The filter of the configuration service sets a content type before anything answers
/// (compat/spec/config-auth-console.md §1).
fn with_type(request: &Request, response: Response) -> Response {
    let preset = (Family::by_filters(&request.path) == Family::ConfigV1).then(|| JSON.into());
    Response { content_type: response.content_type.or(preset), ..response }
}

/// Calls the handler, and turns its failure into a response.
async fn serve(node: &Node, route: &Route, request: &Request, accept: Accept<'_>) -> Response {
    let work = (route.handler)(node, request, route.api);
    let outcome = if route.reads_all {
        Box::pin(large_reads::one_at_a_time(&node.reads_of_all, request, work)).await
    } else {
        work.await
    };
    let has_succeeded = outcome.as_ref().is_ok_and(|response| response.status == 200);
    let rendered = outcome.or_else(|failure| failure.render(Dialect { api: route.api, compat: node.compat() }));
    if route.caller == Caller::Operator && request.method != Method::GET && !request.path.contains("/auth") {
        let result = match &rendered {
            Ok(_) if has_succeeded => Ok(()),
            Ok(response) => Err(String::from_utf8_lossy(&response.body).into_owned()),
            Err(error) => Err(error.causes.join("; ")),
        };
        let _ = audit::changed("operator.command", format_args!("{} {}", route.method, route.path), result);
    }
    match rendered {
        Ok(response) => sandboxed(error_page::negotiate(response, accept)),
        Err(error) if error.status == 403 => guard::refusal(403, &error.causes.concat(), route, request),
        Err(error) => sandboxed(error_page::of_error(&error, accept)),
    }
}

/// Whether a request gets `/v1` as Nacos 2.x and 3.x serve it. Members speak the `/v1` of 1.4 with each other, unless the cluster has
/// official members of 2.x.
fn speaks_later_v1(node: &Node, headers: &Headers) -> bool {
    let is_of_member = || headers.text("user-agent").is_some_and(|agent| agent.contains(PEER_AGENT));
    node.compat().has(Behaviour::LaterV1)
        && (node.settings.standalone || node.members.owns_by_address() || !is_of_member())
}

/// Keeps a browser from running a response as a page of this node. Users choose the type of a configuration, and a
/// browser's `Accept` makes HTML of texts that repeat their parameters. The node's own pages have their own policy.
fn sandboxed(mut response: Response) -> Response {
    const POLICY: &str = "content-security-policy";
    let is_page = response.content_type.as_deref().is_some_and(|kind| kind.contains("html") || kind.contains("xml"));
    // A text without markup runs nothing, and keeps the official headers: Java's HTTP client accepts HTML first.
    let is_page = is_page && response.body.contains(&b'<');
    if is_page && !response.headers.iter().any(|(name, _)| name.eq_ignore_ascii_case(POLICY)) {
        response.headers.push((POLICY, "sandbox; default-src 'none'".to_owned()));
        response.headers.push(("x-content-type-options", "nosniff".to_owned()));
    }
    response
}

/// Checks the path against the context path and the firewall, and reads the parameters.
fn admit(
    node: &Node,
    router: &Router,
    parts: Head,
    body: Bytes,
    peer: SocketAddr,
    accept: Accept<'_>,
) -> Result<Request, Response> {
    let path = firewall::path(&parts.method, &parts.path)?;
    let path = match router.below_context(node, &path) {
        None => return Err(tomcat::error_page(404)),
        Some("") if !router.context_path(node).is_empty() => return Err(redirect(node, router, &parts)),
        Some(below) => below.to_owned(),
    };
    if let Some(refusal) = firewall::trace(&parts.method) {
        return Err(refusal);
    }
    let (limits, family) = (&node.settings.limits, Family::by_filters(&path));
    let form_max = if routes::takes_contents(&path) { limits.publication_bytes } else { limits.post_form_bytes };
    let pairs = pairs(&parts, &body, (limits, form_max), accept)?;
    // The content of a configuration may fill its form.
    let longest_max =
        if family == Family::ConfigV1 || routes::takes_contents(&path) { form_max } else { limits.parameter_bytes };
    if pairs.longest() > longest_max {
        return Err(tomcat::error_page(413));
    }
    if pairs.has_name_with_line_break() {
        let why = "the name of a parameter contains a line break. A value was probably cut at an '&': URL-encode it";
        return Err(error_page::of_error(&ApiError::illegal(why), accept));
    }
    if let Some(refusal) = firewall::spring(&parts.method, &parts.path, accept) {
        return Err(refusal);
    }
    let (mut method, is_later) = (parts.method.clone(), speaks_later_v1(node, &parts.headers));
    if method == Method::POST
        && !is_later
        && let Some(wanted) = pairs.first("_method")
    {
        // The `HiddenHttpMethodFilter` of Nacos 1.4.
        match wanted.to_ascii_uppercase().as_str() {
            "PUT" => method = Method::PUT,
            "DELETE" => method = Method::DELETE,
            "PATCH" => method = Method::PATCH,
            _ => {}
        }
    }
    // From 2.0 on, only writes pass the filter that reorders the values of a parameter.
    let params = pairs.into_params(family == Family::NamingV1 && !(is_later && method == Method::GET));
    let Head { path: raw_path, query: raw_query, headers, .. } = parts;
    Ok(Request {
        method,
        raw_path,
        path,
        raw_query,
        headers,
        params,
        body,
        upload: None,
        peer,
        is_https: node.settings.https.is_some(),
        is_member: false,
        user: None,
        open_client: None,
    })
}

/// Reads the parameters of the query, then those of a form body. Tomcat reads `POST` forms, always as UTF-8. Spring
/// reads the other forms and is stricter.
fn pairs(
    parts: &Head,
    body: &Bytes,
    (limits, form_max): (&Limits, usize),
    accept: Accept<'_>,
) -> Result<Pairs, Response> {
    const FORM: &str = "application/x-www-form-urlencoded";
    const MULTIPART: &str = "multipart/form-data";
    let mut pairs = Pairs::at_most(limits.parameters);
    pairs.add_urlencoded(parts.query.as_deref().unwrap_or_default().as_bytes());
    let header = parts.headers.text("content-type").unwrap_or_default();
    // Java clients announce a form with every heartbeat, but mostly send none.
    if header.is_empty() || (body.is_empty() && header.starts_with(FORM)) {
        return Ok(pairs);
    }
    let (content_type, media) = (ContentType(header), ContentType(header).media());
    let refused = |message: &str| error_page::spring(500, message, &parts.path, accept);
    let boundary = content_type.parameter("boundary").filter(|boundary| !boundary.is_empty());
    match parts.method {
        Method::POST if media == MULTIPART && boundary.is_none() => return Err(refused("Stream closed")),
        _ if boundary.is_none() && media.to_ascii_lowercase().starts_with("multipart/") => {
            return Err(error_page::of_error(&without_boundary(), accept));
        }
        Method::POST if body.len() > form_max => {}
        Method::POST if media == FORM => pairs.add_urlencoded(body),
        Method::POST if media == MULTIPART => pairs.add_multipart(boundary.unwrap_or_default(), body),
        Method::PUT | Method::PATCH | Method::DELETE if media.eq_ignore_ascii_case(FORM) => {
            if let Some(charset) = content_type.charset() {
                pairs.add_spring_form(body, charset).map_err(|message| refused(&message))?;
            }
        }
        _ => {}
    }
    Ok(pairs)
}

/// Spring's error for a multipart body without a boundary.
fn without_boundary() -> ApiError {
    const REASON: &str = "the request was rejected because no multipart boundary was found";
    const CLASS: &str = "org.apache.tomcat.util.http.fileupload.FileUploadException";
    let causes = vec![
        format!(
            "Failed to parse multipart servlet request; nested exception is java.io.IOException: {CLASS}: {REASON}"
        ),
        format!("{CLASS}: {REASON}"),
        REASON.to_owned(),
    ];
    ApiError { status: 500, causes }
}

fn redirect(node: &Node, router: &Router, parts: &Head) -> Response {
    let host = match parts.headers.text("host") {
        Some(host) => host.to_owned(),
        None => format!("localhost:{}", node.settings.port),
    };
    let query = parts.query.as_ref().map(|query| format!("?{query}")).unwrap_or_default();
    let mut response = error_page::empty(302);
    let scheme = if node.settings.https.is_some() { "https" } else { "http" };
    response.headers.push(("location", format!("{scheme}://{host}{}/{query}", router.context_path(node))));
    response.chunked = true;
    response
}

/// The path that an official filter derives from `health/checkers`. It passes the filter, but no controller has it.
const UNREACHABLE: &str = "/v1/ns/healthcheckers";

enum NoRoute {
    Naming,
    OtherMethod,
    Error,
    Nothing,
}

/// Counts a request to an API for which there is no route, and logs it unless it is the probe of a member.
fn note_lack(node: &Node, request: &Request, none: &NoRoute) {
    if !["/v1/", "/v2/", "/v3/"].iter().any(|api| request.path.starts_with(api)) {
        return;
    }
    let status = match none {
        NoRoute::Naming => 501,
        NoRoute::OtherMethod | NoRoute::Error => 500,
        NoRoute::Nothing => 404,
    };
    let method = ["GET", "POST", "PUT", "DELETE"].into_iter().find(|known| request.method == *known);
    metrics::request(method.unwrap_or("OTHER"), "NOT_FOUND", status, metrics::Stopwatch::start());
    let agent = request.agent();
    if !agent.starts_with("Nacos-Server") {
        node.lacking_routes.note(&format!("{} {}", request.method, request.path), &agent);
    }
}

fn find(router: &Router, request: &Request, naming: bool, ignores_slash: bool) -> Result<Route, NoRoute> {
    let method = request.method.as_str();
    // Outside the naming filters Spring answers HEAD by the handler of GET.
    let method = if !naming && method == "HEAD" { "GET" } else { method };
    let found = match (router.find(method, &request.path), request.path.strip_suffix('/')) {
        (Found::Nothing, Some(path)) if ignores_slash => router.find(method, path),
        (found, _) => found,
    };
    match found {
        Found::Endpoint(route) => Ok(route),
        Found::Nothing if method == "GET" && request.path == UNREACHABLE => Err(NoRoute::Nothing),
        Found::Nothing | Found::OtherMethod if naming => Err(NoRoute::Naming),
        Found::OtherMethod => Err(NoRoute::OtherMethod),
        Found::Nothing if matches!(request.path.as_str(), "/error" | "/error/") => Err(NoRoute::Error),
        Found::Nothing => Err(NoRoute::Nothing),
    }
}

/// Finds a route with parameters in its path. They replace parameters with the same names.
fn by_template(router: &Router, request: &mut Request) -> Option<Route> {
    let (route, bound) = router.find_template(request.method.as_str(), &request.path)?;
    bound.into_iter().for_each(|(name, value)| request.params.set(name, value));
    Some(route)
}

/// Adds the group to the service name (`group@@service`) before a controller reads it, as the official `DistroFilter`
/// does (compat/spec/naming-api.md §1.2).
fn group_service_name(request: &mut Request) {
    let params = &request.params;
    let given = params.get("serviceName").filter(|name| !java::is_blank(name)).or_else(|| params.get("dom"));
    let Some(name) = given.filter(|name| !java::is_blank(name)).map(java::trim) else { return };
    let grouped = if validate::split_group(name).is_some() {
        if params.get_joined("serviceName") == Some(name) {
            return;
        }
        SmolStr::from(name)
    } else {
        let group = params.get("groupName").filter(|group| !java::is_blank(group)).unwrap_or("DEFAULT_GROUP");
        [group, "@@", name].concat().into()
    };
    request.params.set("serviceName", grouped);
}
