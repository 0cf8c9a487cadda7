//! Checks permissions, like the official filter behind the annotation `@Secured` (compat/spec/config-auth-console.md
//! §5). The check runs after routing, so that no other spelling of a path avoids it.
//!
//! The guard finds the user. The services then check its permission for what they touch ([`tandem_config::permitted`],
//! [`tandem_naming_service::permitted`]). A single service is also checked here, before a write goes to its owner.
//!
//! Without `nacos.core.auth.enabled` clients need no permission, and operators are recognised by their address
//! ([`tandem_cluster::callers`]). With `nacos.core.auth.admin.enabled` alone, only the API of clients is open.
//! `nacos.core.auth.console.enabled` does the same for the APIs below `/console`. What is open, is not so to other [`sites`].

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::Method;
use tandem_auth::resource::{self, Action, ResourceKind};
use tandem_auth::{Credentials, Denied, User};
use tandem_common::budget::Asker;
use tandem_common::telemetry::audit;
use tandem_config::permitted::{Requester, is_library_group};
use tandem_http_server::response::{JSON, Response};
use tandem_java as java;
use tandem_naming::model::health_checker::Secrets;
use tandem_naming::model::{ServiceId, validate};
use tandem_naming_service::permitted::resource_of;
use tandem_node::Node;
use tandem_settings::auth::OperatorSide;

use crate::content_type::{self, Accept};
use crate::render::Api;
use crate::request::{OpenClient, Params, Request};
use crate::route::{Caller, Family, Guard, Resource, Route};
use crate::{cors, error_page, sites};

impl Resource {
    /// The name that permissions must match. `None` if only the service knows what is touched.
    fn name(self, params: &Params) -> Option<String> {
        let param = |name| params.get(name).map(java::trim).unwrap_or_default();
        Some(match self {
            Resource::Service => {
                // The group is part of the name by now, as controllers see it.
                let name = param("serviceName");
                let (group, name) = validate::split_group(name).unwrap_or(("", name));
                resource::of_service(&params.optional("namespaceId", ""), group, name)
            }
            Resource::LegacyService => {
                resource::of_service(&params.optional("namespaceId", ""), "DEFAULT_GROUP", param("dom"))
            }
            Resource::NamedService => {
                let [namespace, group, name] = params.service_names();
                resource::of_service(namespace, group, name)
            }
            Resource::Everything => resource::ADMIN.to_owned(),
            Resource::Named(name) => name.to_owned(),
            Resource::Config | Resource::NamedConfig(_) | Resource::Configs | Resource::FoundConfigs => return None,
            Resource::Services | Resource::FoundServices => return None,
        })
    }

    /// Whether members may access the data for their clients, after checking the permission themselves.
    fn is_for_members(self) -> bool {
        !matches!(self, Resource::Named(_))
    }
}

/// Checks a request and records its user, or returns the refusal.
pub(crate) async fn filter(node: &Node, route: &Route, request: &mut Request) -> Result<(), Response> {
    if let Some(why) = sites::objection(node, route, request)
        && is_open(node, route, request)
        && !has_secret(node, request)
        && !is_administrator(node, request).await
    {
        audit::denied("request", route.path, &why);
        return Err(refusal(403, &why, route, request));
    }
    check(node, route, request).await.map_err(|denied| match denied {
        Denied::TooManyAttempts | Denied::Failed(_) => refusal(500, &format!("Server failed,{denied}"), route, request),
        _ => refusal(403, &denied.to_string(), route, request),
    })
}

/// The answer to a request that was denied, by the guard or by a controller.
pub(crate) fn refusal(status: u16, message: &str, route: &Route, request: &Request) -> Response {
    let accept = content_type::header(&request.headers);
    let mut refusal = error_page::spring(status, message, &request.raw_path, Accept(&accept));
    if route.family == Family::ConfigV1 {
        // A filter of the configuration service has named the type already, also that of a page.
        refusal.content_type = Some(JSON.into());
    }
    refusal
}

async fn check(node: &Node, route: &Route, request: &mut Request) -> Result<(), Denied> {
    let is_secure = node.callers.may_be_member(request.peer);
    let is_trusted =
        |request: &Request| speaks_as_member(node, request) && !sites::is_forgeable_command(route, request);
    request.is_member = match route.caller {
        Caller::Client => false,
        Caller::Member => is_secure && is_trusted(request),
        Caller::Operator => is_trusted(request),
    };
    let is_stranger = route.caller == Caller::Operator && !request.is_member;
    if is_open(node, route, request) {
        if is_stranger && !is_administrator(node, request).await {
            node.callers.log_stranger(request.peer.ip(), route.path);
            return Err(tandem_auth::not_allowed(route.path, Action::Write));
        }
        if node.needs_operator_login() && is_of_clients(route, &request.params) {
            request.open_client = open_client(node, route, request).await;
        }
        return Ok(());
    }
    let Guard { resource, action } = match route.guard {
        Some(guard) => guard,
        None if is_stranger => Guard { resource: Resource::Everything, action: Action::Write },
        None => return Ok(()),
    };
    if resource.is_for_members() && is_secure && has_secret(node, request) {
        return Ok(());
    }
    // A node alone has no members, so a call from its own host is that of a client.
    let is_between_members = route.caller == Caller::Member && !node.settings.standalone;
    let is_open_to_members = if is_between_members { is_secure } else { resource == Resource::Everything };
    if is_open_to_members && is_trusted(request) {
        return Ok(());
    }
    let name = resource.name(&request.params);
    if name.as_deref() == Some("") {
        return Err(Denied::NoResource);
    }
    if route.family == Family::Prometheus
        && let Some((name, password)) = basic_login(request.header("authorization"))
    {
        request.params.set("username", name);
        request.params.set("password", password);
    }
    let user = user(node, request).await.inspect_err(|_| {
        if !has_credentials(request) {
            audit::denied("request", route.path, "no credentials");
        }
    })?;
    match (name, resource) {
        (Some(name), _) => user.check(&name, action)?,
        (None, Resource::Config | Resource::NamedConfig(_) | Resource::Configs) => {
            user.check_some(ResourceKind::Config, None, action)?;
        }
        (None, _) if !user.exists() => return Err(tandem_auth::not_allowed(route.path, action)),
        (None, _) => {}
    }
    request.user = Some(user);
    Ok(())
}

/// The caller of the client API, where only operators must log in. Its login counts for prompts, skills and agent specifications,
/// and is not verified for other requests. `None` for a member.
async fn open_client(node: &Node, route: &Route, request: &Request) -> Option<OpenClient> {
    let names_library_group = |name| request.params.get(name).is_some_and(is_library_group);
    if !route.path.starts_with("/v3/client/ai/") && !["group", "groupName"].into_iter().any(names_library_group) {
        return Some(OpenClient { user: None });
    }
    if node.callers.may_be_member(request.peer) && has_secret(node, request) {
        return None;
    }
    let user = if has_credentials(request) { user(node, request).await.ok() } else { None };
    Some(OpenClient { user })
}

/// Whether a request needs no login.
fn is_open(node: &Node, route: &Route, request: &Request) -> bool {
    !node.needs_login_at(side(route)) || !node.needs_login() && is_of_clients(route, &request.params)
}

/// The side whose switch guards a route. Either switch guards users and their rights.
fn side(route: &Route) -> Option<OperatorSide> {
    if route.family == Family::Console { Some(OperatorSide::Console) } else { side_of_path(route.path) }
}

fn side_of_path(path: &str) -> Option<OperatorSide> {
    match path.split('/').nth(2) {
        Some("auth") => None,
        Some("console") => Some(OperatorSide::Console),
        _ => Some(OperatorSide::Api),
    }
}

/// Whether a request may see what needs a login, at a route that everybody may call.
pub(crate) async fn passes_login(node: &Node, request: &Request) -> bool {
    if request.user.is_some() || !node.needs_login_at(side_of_path(&request.path)) {
        return true;
    }
    if node.callers.may_be_member(request.peer) && has_secret(node, request) {
        return true;
    }
    user(node, request).await.is_ok_and(|user| user.exists())
}

/// Name and password in the header `Authorization` with the scheme `Basic`.
pub fn basic_login(header: &str) -> Option<(String, String)> {
    let decoded = String::from_utf8(STANDARD.decode(header.strip_prefix("Basic ")?.trim()).ok()?).ok()?;
    decoded.split_once(':').map(|(name, password)| (name.to_owned(), password.to_owned()))
}

/// Whether a request belongs to what Nacos 3 calls its open API: what SDKs send.
pub(crate) fn is_of_clients(route: &Route, params: &Params) -> bool {
    /// Parameters that select the functions of the console at the path of configurations.
    const OF_CONSOLE: [&str; 8] = ["show", "search", "beta", "export", "exportV2", "import", "clone", "delType"];
    match (route.method, route.path) {
        _ if route.api == Api::V3Client => true,
        (_, "/v1/cs/configs") => OF_CONSOLE.iter().all(|name| params.get(name).is_none()),
        ("POST", "/v1/cs/configs/listener") | ("POST" | "DELETE", "/v1/ns/instance") => true,
        (_, "/v1/ns/instance/list" | "/v1/ns/instance/beat" | "/v1/ns/service/list" | "/v1/ns/operator/metrics") => {
            true
        }
        (_, path) => matches!(path, "/v1/ns/api/srvIPXT" | "/v1/ns/api/clientBeat" | "/v1/ns/api/allDomNames"),
    }
}

impl Request {
    /// The sender of this request.
    pub(crate) fn requester(&self) -> Requester<'_> {
        match &self.open_client {
            Some(client) => Requester::OpenClient(client.user.as_ref()),
            None => self.user.as_ref().into(),
        }
    }

    /// Whether the caller sees the secrets in the health checks of a service.
    pub(crate) fn secrets_of(&self, service: &ServiceId) -> Secrets {
        match self.user.as_ref().is_none_or(|user| user.may(&resource_of(service), Action::Write)) {
            true => Secrets::Shown,
            false => Secrets::Masked,
        }
    }
}

/// Whether a request comes from a member or an operator. The address is no proof when a proxy has passed the request on,
/// or when a page of another site sends it from an operator's browser.
pub(crate) fn speaks_as_member(node: &Node, request: &Request) -> bool {
    let is_of_page = || cors::is_cross_origin(request) || sites::is_of_other_site(request);
    let is_direct = || !is_proxied(request) && sites::foreign_host(node, request).is_none();
    let is_by_address = || node.callers.is_known(request.peer.ip()) && !is_of_page();
    has_secret(node, request) || is_by_address() && (is_direct() || node.callers.trusts_all())
}

fn has_secret(node: &Node, request: &Request) -> bool {
    node.callers.has_secret(request.peer.ip(), |name| request.headers.get(name))
}

fn is_proxied(request: &Request) -> bool {
    tandem_cluster::callers::is_proxied(|name| request.headers.get(name))
}

/// Whether an administrator is logged in although nobody has to. The default password proves nothing.
async fn is_administrator(node: &Node, request: &Request) -> bool {
    user(node, request).await.is_ok_and(|user| user.is_admin() && !user.has_default_password())
}

/// The user of a request, by a token or by name and password. Parameters win over headers of the same names, unless they name a
/// new user.
pub(crate) async fn user(node: &Node, request: &Request) -> Result<User, Denied> {
    // Boxed, so that requests without a login need no room for it.
    Box::pin(node.auth()?.identify(credentials(request, speaks_as_member(node, request)))).await
}

/// The user of a request for a token.
pub(crate) async fn user_of_login(node: &Node, request: &Request) -> Result<User, Denied> {
    match node.needs_operator_login() {
        true => user(node, request).await,
        false => node.auth()?.identify_at_open_api(credentials(request, speaks_as_member(node, request))).await,
    }
}

fn credentials(request: &Request, is_operator: bool) -> Credentials<'_> {
    let given = |name| request.params.get(name).filter(|text| !java::is_blank(text));
    let bearer = request.header("authorization").strip_prefix("Bearer ").filter(|token| !java::is_blank(token));
    let header = |name| Some(request.header(name)).filter(|text| !java::is_blank(text));
    let (header_token, header_login) = (header("accesstoken"), header("username").zip(header("password")));
    let is_overruled = creates_user(request) && (header_token.is_some() || header_login.is_some());
    let login = request.params.get("username").zip(request.params.get("password")).filter(|_| !is_overruled);
    Credentials {
        token: bearer.or_else(|| given("accessToken")).or(header_token.filter(|_| login.is_none())),
        login: login.or(header_login),
        asker: Asker { address: request.peer.ip(), is_member: false },
        is_operator,
    }
}

fn creates_user(request: &Request) -> bool {
    request.method == Method::POST
        && matches!(request.path.trim_end_matches('/'), "/v1/auth" | "/v1/auth/users" | "/v3/auth/user")
}

/// The token of a request, wherever it stands.
pub(crate) fn token(request: &Request) -> Option<&str> {
    credentials(request, false).token
}

fn has_credentials(request: &Request) -> bool {
    let Credentials { token, login, .. } = credentials(request, false);
    token.is_some() || login.is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resources_are_named_by_what_controllers_read() {
        for (resource, params, name) in [
            (Resource::Service, vec![("serviceName", "G@@s"), ("groupName", "other")], ":G:naming/s"),
            (Resource::Service, vec![("namespaceId", " dev "), ("serviceName", "G@@s")], "dev:G:naming/s"),
            (Resource::Service, vec![("namespaceId", "public")], ":*:naming/*"),
            (Resource::LegacyService, vec![("dom", "s"), ("groupName", "G")], ":DEFAULT_GROUP:naming/s"),
            (Resource::Named(""), vec![], ""),
        ] {
            let mut given = Params::default();
            params.iter().for_each(|(name, value)| given.set(*name, *value));
            assert_eq!(resource.name(&given).as_deref(), Some(name));
        }
    }
}
