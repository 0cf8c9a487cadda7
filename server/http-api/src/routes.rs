//! Every method and path that exists, exactly as official Nacos registers them. Other paths under `/v1/ns` are 501.

use std::collections::HashMap;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use tandem_auth::resource::Action;
use tandem_common::compat::Behaviour;
use tandem_distro::forward_writes::Kind;
use tandem_http_server::response::Response;
use tandem_node::Node;

use crate::guard::{Guard, Resource};
use crate::request::Request;
use crate::response::ApiError;
use crate::{api, console, later, operators, peers};

/// The result of a controller method.
pub type Answer<'a> = Pin<Box<dyn Future<Output = Result<Response, ApiError>> + Send + 'a>>;

/// A controller method.
pub type Handler = for<'a> fn(&'a Arc<Node>, &'a Request) -> Answer<'a>;

/// The callers that a route serves. The pipeline distinguishes them by [`tandem_cluster::callers`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Caller {
    /// All callers.
    Client,
    /// Members, whose messages change the view of the cluster. Other callers get answers as well, because official
    /// members behind address translation look like strangers. Their messages count only if the member concerned
    /// confirms them (`Request::is_member`).
    Member,
    /// Operators, and members that forward the requests of operators. Other callers must log in and need a permission.
    Operator,
}

/// An API whose endpoints pass the same official filters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Family {
    /// `/v1/ns`: the status of the node limits requests, and the name of a service gets its group.
    NamingV1,
    /// `/v1/cs`: exists only where the node serves configurations, and errors have the type of JSON.
    ConfigV1,
    /// Services and instances in `/v2` and `/v3`: the status of the node limits requests.
    Naming,
    /// Configurations in `/v2` and `/v3`: exists only where the node serves them.
    Config,
    /// `/prometheus`: as `Naming`, and callers may log in by HTTP Basic authentication.
    Prometheus,
    /// `/console`: exists only where the console is switched on.
    Console,
    /// Endpoints without filters of their own.
    Plain,
}

impl Family {
    /// The family whose official filters see a path. They run before routing, so also for paths without a route.
    pub(crate) fn by_filters(path: &str) -> Self {
        match path.strip_prefix("/v1/ns") {
            Some(rest) if rest.is_empty() || rest.starts_with('/') => Family::NamingV1,
            _ if path.starts_with("/v1/cs/") => Family::ConfigV1,
            _ => Family::Plain,
        }
    }

    /// Joins lists of routes, and gives all of them this family.
    pub fn of<const N: usize>(self, routes: [Vec<Route>; N]) -> Vec<Route> {
        routes.into_iter().flatten().map(|route| Route { family: self, ..route }).collect()
    }
}

/// One endpoint.
#[derive(Clone, Copy)]
pub struct Route {
    /// HTTP method.
    pub method: &'static str,
    /// Decoded path below the context path, for example `/v1/ns/instance`. A part `{name}` stands for that parameter.
    pub path: &'static str,
    /// Whether the request is forwarded to the owner of its service (official annotation `CanDistro`).
    pub forwarded: bool,
    /// What a forwarded request does with its instance, if it is one of the usual writes.
    pub write: Option<Kind>,
    /// The API that the route belongs to.
    pub family: Family,
    /// The callers that the route serves.
    pub caller: Caller,
    /// The permission that callers need when they must log in.
    pub guard: Option<Guard>,
    /// Whether SDKs of Nacos 3 call it. `nacos.core.auth.admin.enabled` alone leaves it open.
    pub is_for_sdks: bool,
    /// Made of everything that the node holds, so that it takes long when that is much.
    pub reads_all: bool,
    /// The controller method.
    pub handler: Handler,
}

impl Route {
    /// A route that every node answers itself.
    pub const fn local(method: &'static str, path: &'static str, handler: Handler) -> Self {
        let (family, caller) = (Family::Plain, Caller::Client);
        Route {
            method,
            path,
            forwarded: false,
            write: None,
            family,
            caller,
            guard: None,
            is_for_sdks: false,
            reads_all: false,
            handler,
        }
    }

    /// A route that the owner of the service answers.
    pub(crate) const fn forwarded(method: &'static str, path: &'static str, handler: Handler) -> Self {
        Route { forwarded: true, ..Route::local(method, path, handler) }
    }

    /// The same route, for this kind of write.
    pub(crate) const fn doing(self, kind: Kind) -> Self {
        Route { write: Some(kind), ..self }
    }

    /// The same route for these callers.
    pub(crate) const fn meant_for(self, caller: Caller) -> Self {
        Route { caller, ..self }
    }

    /// The same, for those who may read this.
    pub const fn reads(self, resource: Resource) -> Self {
        Route { guard: Some(Guard { resource, action: Action::Read }), ..self }
    }

    /// The same, for those who may change this.
    pub const fn writes(self, resource: Resource) -> Self {
        Route { guard: Some(Guard { resource, action: Action::Write }), ..self }
    }

    /// The same, as a part of the API of SDKs.
    pub(crate) const fn for_sdks(self) -> Self {
        Route { is_for_sdks: true, ..self }
    }

    /// The same, made of everything that the node holds.
    pub(crate) const fn reading_all(self) -> Self {
        Route { reads_all: true, ..self }
    }
}

/// All endpoints.
pub fn all() -> Vec<Route> {
    [api::routes(), later::routes(), peers::routes(), operators::routes(), console::routes()].concat()
}

/// The result of a lookup.
#[derive(Debug)]
pub enum Found<T> {
    /// The endpoint.
    Endpoint(T),
    /// The path exists with other methods.
    OtherMethod,
    /// The path does not exist.
    Nothing,
}

/// The endpoints, by path and method.
#[derive(Default)]
pub struct Router {
    paths: HashMap<&'static str, Vec<Route>>,
    /// The routes with parameters in their paths.
    templates: Vec<Route>,
    /// The context path, if this is the router of the console's port.
    console_context: Option<String>,
}

/// The beginnings of the paths that the console's port serves, beside its root.
const OF_CONSOLE_PORT: [&str; 7] =
    ["/v3/console/", "/v3/auth/", "/v2/console/", "/v1/console/", "/v1/auth", "/actuator", "/console/"];

impl Router {
    /// Creates a router for these routes.
    pub fn new(routes: Vec<Route>) -> Self {
        let mut paths: HashMap<&'static str, Vec<Route>> = HashMap::new();
        let (templates, routes): (Vec<_>, Vec<_>) = routes.into_iter().partition(|route| route.path.contains('{'));
        for route in routes {
            paths.entry(route.path).or_default().push(route);
        }
        Router { paths, templates, console_context: None }
    }

    /// The router of a node's main port. Operators may have opened the console's API because only they reach its port, so
    /// this one has only its probes.
    pub(crate) fn of_main_port(node: &Node) -> Self {
        let is_of_console = |path: &str| path.starts_with("/v3/console/") && !path.starts_with("/v3/console/health/");
        let exists = |path: &str| node.compat().has(Behaviour::LaterV1) || !later::v1::is_new(path);
        Router::new(all().into_iter().filter(|route| !is_of_console(route.path) && exists(route.path)).collect())
    }

    /// The router of the console's port.
    pub(crate) fn of_console_port(context_path: String) -> Self {
        let is_served = |path: &str| path == "/" || OF_CONSOLE_PORT.iter().any(|beginning| path.starts_with(beginning));
        let routes = all().into_iter().filter(|route| is_served(route.path)).collect();
        Router { console_context: Some(context_path), ..Router::new(routes) }
    }

    pub(crate) fn is_of_console_port(&self) -> bool {
        self.console_context.is_some()
    }

    pub(crate) fn context_path<'a>(&'a self, node: &'a Node) -> &'a str {
        self.console_context.as_deref().unwrap_or(&node.settings.context_path)
    }

    /// The path below the context path. `None` for other paths.
    pub(crate) fn below_context<'a>(&self, node: &Node, path: &'a str) -> Option<&'a str> {
        path.strip_prefix(self.context_path(node)).filter(|rest| rest.is_empty() || rest.starts_with('/'))
    }

    /// The methods of a path.
    pub(crate) fn methods(&self, path: &str) -> Vec<&'static str> {
        self.paths.get(path).into_iter().flatten().map(|route| route.method).collect()
    }

    /// Whether the path is for messages of members. These contain whole lists, while clients send one instance at a
    /// time.
    pub(crate) fn is_for_members(&self, path: &str) -> bool {
        self.paths.get(path).into_iter().flatten().any(|route| route.caller == Caller::Member)
    }

    /// Finds an endpoint with parameters in its path, and returns their names and values.
    pub(crate) fn find_template<'a>(
        &self,
        method: &str,
        path: &'a str,
    ) -> Option<(Route, Vec<(&'static str, &'a str)>)> {
        self.templates.iter().filter(|route| route.method == method).find_map(|route| {
            let (mut parts, mut bound) = (path.split('/'), Vec::new());
            for expected in route.path.split('/') {
                let part = parts.next()?;
                match expected.strip_prefix('{').and_then(|rest| rest.strip_suffix('}')) {
                    Some(name) if !part.is_empty() => bound.push((name, part)),
                    None if part == expected => {}
                    _ => return None,
                }
            }
            parts.next().is_none().then_some((*route, bound))
        })
    }

    /// Finds the endpoint for a request.
    pub fn find(&self, method: &str, path: &str) -> Found<Route> {
        match self.paths.get(path) {
            None => Found::Nothing,
            Some(routes) => match routes.iter().find(|route| route.method == method) {
                Some(route) => Found::Endpoint(*route),
                None => Found::OtherMethod,
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_route_states_the_family_whose_filters_see_its_path() {
        // The official filters of 1.4 know nothing of what later versions have added.
        let first = [api::routes(), peers::routes(), operators::routes()].concat();
        for route in first.iter().filter(|route| !route.path.starts_with("/v2/")) {
            assert_eq!(route.family, Family::by_filters(route.path), "{}", route.path);
        }
    }
}
