//! What a route is, and how a request finds one. [`crate::routes`] has the table of all routes.

use std::collections::HashMap;

use futures::future::BoxFuture;
use tandem_auth::resource::Action;
use tandem_distro::forward_writes::Kind;
use tandem_http_server::response::Response;
use tandem_node::Node;

use crate::api_error::ApiError;
use crate::failure::Outcome;
use crate::render::Api;
use crate::request::Request;
use crate::services::NamingCall;

/// The rendered result of a handler that is still at work.
pub(crate) type PendingResponse<'a> = BoxFuture<'a, Outcome<Response>>;

/// Gives a handler its services, calls it, and renders its result.
pub(crate) type Handler = for<'a> fn(&'a Node, &'a Request, Api) -> PendingResponse<'a>;

/// A check of parameters that the filters of Nacos 2.x and 3.x make for a route of `/v1`, before its controller runs.
pub(crate) type ParameterCheck = fn(NamingCall<'_>) -> Result<(), ApiError>;

/// Kind of data that an endpoint reads or changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Resource {
    /// The service that the parameters name, or all services of the namespace.
    Service,
    /// As `Service`, for the paths of clients before 1.0 with their parameter `dom`.
    LegacyService,
    /// The configuration that the parameters name, or all configurations of the namespace.
    Config,
    /// The service that the parameters of `/v2` and `/v3` name.
    NamedService,
    /// All services of the namespace in `namespaceId`.
    Services,
    /// The configuration that the parameters of `/v2` and `/v3` name, with its group in this parameter.
    NamedConfig(&'static str),
    /// All configurations of the namespace in `namespaceId`.
    Configs,
    /// As `FoundConfigs`, for services.
    FoundServices,
    /// Configurations that the parameters do not name: every user passes, and the controller checks the permission for
    /// each of them.
    FoundConfigs,
    /// Data of all namespaces, which members exchange.
    Everything,
    /// A constant name.
    Named(&'static str),
}

/// The permission that an endpoint asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Guard {
    /// Kind of data.
    pub resource: Resource,
    /// Kind of access.
    pub action: Action,
}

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

    /// Joins endpoints into routes. Those of `/v2` and `/v3` get this family, and those of `/v1` keep the family of their path.
    pub(crate) fn of(self, all: impl IntoIterator<Item = Endpoints>) -> Vec<Route> {
        let in_family = |route: Route| if route.api.is_v1() { route } else { Route { family: self, ..route } };
        all.into_iter().flatten().map(in_family).collect()
    }
}

/// One endpoint.
#[derive(Clone, Copy)]
pub struct Route {
    /// HTTP method.
    pub method: &'static str,
    /// Decoded path below the context path, for example `/v1/ns/instance`. A part `{name}` stands for that parameter.
    pub path: &'static str,
    /// The official filters that the route passes.
    pub family: Family,
    /// The callers that the route serves.
    pub caller: Caller,
    /// The permission that callers need when they must log in.
    pub guard: Option<Guard>,
    pub(crate) api: Api,
    /// Whether the request is forwarded to the owner of its service (official annotation `CanDistro`).
    pub(crate) forwarded: bool,
    /// What a forwarded request does with its instance, if it is one of the usual writes.
    pub(crate) write: Option<Kind>,
    /// Whether the response is a [large read](crate::large_reads).
    pub(crate) reads_all: bool,
    /// Whether the route exists only at a node that emulates Nacos 2.x or 3.x.
    pub(crate) is_unknown_to_1_4: bool,
    pub(crate) parameter_check: Option<ParameterCheck>,
    pub(crate) handler: Handler,
}

impl Route {
    /// The route as it serves one request. A route of [`Api::V1`] falls back to the rules of Nacos 1.4 if the request or the cluster
    /// needs those. Only by those rules is a write forwarded before its handler runs.
    pub(crate) fn for_request(self, node: &Node, speaks_later_v1: bool) -> Self {
        if self.api != Api::V1 {
            return self;
        }
        if !speaks_later_v1 || self.forwarded && !node.naming.follows_2x_rules() {
            return Route { api: Api::Nacos14, ..self };
        }
        Route { forwarded: false, write: None, ..self }
    }
}

/// Endpoints that offer the same operation. The methods here describe all of them at once.
pub(crate) struct Endpoints(Vec<Route>);

impl IntoIterator for Endpoints {
    type Item = Route;
    type IntoIter = std::vec::IntoIter<Route>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

impl Endpoints {
    /// Endpoints that everybody may call, each with its API, method and path.
    pub(crate) fn new(
        handler: Handler,
        endpoints: impl IntoIterator<Item = (Api, &'static str, &'static str)>,
    ) -> Self {
        let route = |(api, method, path)| Route {
            method,
            path,
            family: Family::by_filters(path),
            caller: Caller::Client,
            guard: None,
            api,
            forwarded: false,
            write: None,
            reads_all: false,
            is_unknown_to_1_4: false,
            parameter_check: None,
            handler,
        };
        Endpoints(endpoints.into_iter().map(route).collect())
    }

    fn with(mut self, change: impl Fn(&mut Route)) -> Self {
        self.0.iter_mut().for_each(change);
        self
    }

    /// In `/v1`, the owner of the service responds.
    pub(crate) fn forwarded(self) -> Self {
        self.with(|route| route.forwarded = route.api.is_v1())
    }

    /// As [`Self::forwarded`], for one of the usual writes of clients.
    pub(crate) fn forwarded_as(self, kind: Kind) -> Self {
        self.forwarded().with(|route| route.write = route.forwarded.then_some(kind))
    }

    pub(crate) fn meant_for(self, caller: Caller) -> Self {
        self.with(|route| route.caller = caller)
    }

    /// Callers need the permission to read this.
    pub(crate) fn reads(self, resource: Resource) -> Self {
        self.guarded(resource, Action::Read)
    }

    /// Callers need the permission to change this.
    pub(crate) fn writes(self, resource: Resource) -> Self {
        self.guarded(resource, Action::Write)
    }

    /// `/v2` and `/v3` name a service and a configuration by other parameters than `/v1`.
    fn guarded(self, resource: Resource, action: Action) -> Self {
        self.with(|route| {
            let resource = match resource {
                _ if route.api.is_v1() => resource,
                Resource::Service => Resource::NamedService,
                Resource::Config if route.api == Api::V2 => Resource::NamedConfig("group"),
                Resource::Config => Resource::NamedConfig("groupName"),
                other => other,
            };
            route.guard = Some(Guard { resource, action });
        })
    }

    pub(crate) fn reading_all(self) -> Self {
        self.with(|route| route.reads_all = true)
    }

    pub(crate) fn unknown_to_1_4(self) -> Self {
        self.with(|route| route.is_unknown_to_1_4 = true)
    }

    /// The check applies only to requests by [`Api::V1`].
    pub(crate) fn checked_first(self, check: ParameterCheck) -> Self {
        self.with(|route| route.parameter_check = Some(check))
    }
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

    /// The same router, for the console's port and its context path.
    pub(crate) fn at_console_port(self, context_path: String) -> Self {
        Router { console_context: Some(context_path), ..self }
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
