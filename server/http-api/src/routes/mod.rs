//! Every method and path that exists, exactly as official Nacos registers them.
//!
//! Each entry names the handler of an operation, the endpoints that offer it, and the permission that it needs.
//!
//! # Layout
//! - `naming`: instances and services; `configs`: configurations; `ai`: the AI registries
//! - `accounts`: namespaces, users and roles; `node`: the node and its cluster, for operators; `peers`: messages of members
//! - `consoles`: the built-in console, and the API of the official one

/// The [`Handler`](crate::route::Handler) that calls an `async fn(Call) -> Outcome<impl Render>`, and renders its result.
macro_rules! handler {
    ($function:path) => {{
        let handler: $crate::route::Handler = |node, request, api| {
            Box::pin(async move {
                let call = $crate::call::Call::new(node, request, api);
                call.render($function(call).await?)
            })
        };
        handler
    }};
}

/// The endpoints of one operation: its handler, and then the API, the method and the path of each endpoint.
macro_rules! operation {
    ($function:path: $($api:ident $method:literal $path:expr),+ $(,)?) => {
        $crate::route::Endpoints::new(handler!($function), [$(($crate::render::Api::$api, $method, $path)),+])
    };
}

mod accounts;
mod ai;
mod configs;
mod consoles;
mod naming;
mod node;
mod peers;

use tandem_common::compat::Behaviour;
use tandem_node::Node;

use crate::route::{Resource, Route, Router};

/// The data of all namespaces. Unlike for [`Resource::Everything`], the host of a member needs a token as well.
const ADMIN: Resource = Resource::Named(tandem_auth::resource::ADMIN);

/// The beginnings of the paths that the console's port serves, beside its root.
const OF_CONSOLE_PORT: [&str; 7] =
    ["/v3/console/", "/v3/auth/", "/v2/console/", "/v1/console/", "/v1/auth", "/actuator", "/console/"];

/// All routes.
pub fn all() -> Vec<Route> {
    let subjects = [naming::all(), configs::all(), ai::all(), accounts::all(), node::all(), peers::all()];
    let mut routes: Vec<Route> = subjects.into_iter().flatten().collect();
    routes.extend(consoles::of_official_console(&routes));
    routes.extend(consoles::of_built_in_console());
    routes
}

/// The router of a node's main port. Operators may have opened the console's API because only they reach its port, so this
/// router has only the probes of that API.
pub(crate) fn of_main_port(node: &Node) -> Router {
    let is_of_console = |path: &str| path.starts_with("/v3/console/") && !path.starts_with("/v3/console/health/");
    let exists = |route: &Route| node.compat().has(Behaviour::LaterV1) || !route.is_unknown_to_1_4;
    Router::new(all().into_iter().filter(|route| !is_of_console(route.path) && exists(route)).collect())
}

/// The router of the console's port.
pub(crate) fn of_console_port(context_path: String) -> Router {
    let is_served = |route: &Route| OF_CONSOLE_PORT.iter().any(|beginning| route.path.starts_with(beginning));
    Router::new(all().into_iter().filter(is_served).collect()).at_console_port(context_path)
}

/// Whether configurations are published or imported, or prompts and archives are sent, at this path.
pub(crate) fn takes_contents(path: &str) -> bool {
    configs::TAKING_CONTENTS.contains(&path)
        || tandem_console::takes_contents(path)
        || ai::TAKING_CONTENTS.contains(&path)
}

/// Whether this path of `/v3` takes an archive of configurations. It may begin with the context path.
pub(crate) fn takes_archive(path: &str) -> bool {
    [configs::IMPORT, configs::CONSOLE_IMPORT].iter().any(|import| path.ends_with(import))
}
