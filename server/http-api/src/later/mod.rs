//! The HTTP APIs of Nacos 2.x and 3.x (compat/spec/http-v2-v3.md). Most endpoints of `/v2` and `/v3` differ only in a few
//! names, so they share their handlers.
//!
//! # Layout
//! - `envelope`: results and errors; `call`: the parameters of a request
//! - `instance`, `instance_list`, `instance_update`: writes of clients, reads, and an operator's changes; `host`: their JSON
//! - `service`, `service_list`, `cluster`: services, and the settings and health of their clusters
//! - `clients`: who registers and subscribes; `loader`: moves gRPC clients between nodes
//! - `config`, `config_gray`, `config_list`, `history`: configurations
//! - `capacity`: their quotas; `client_metrics`: what clients have of them
//! - `ai`: MCP servers and agents; `library`: prompts, skills and agent specifications
//! - `namespace`, `state`, `log_level`, `auth`: namespaces, the node and its members, its log, users
//! - `console`: the same for the official console of 3.x
//! - `prometheus`: service discovery
//! - `v1`: `/v1` as these versions serve it

/// A route whose handler is an `async fn(Call) -> Outcome`.
macro_rules! route {
    ($version:ident $method:literal $path:expr => $handler:path) => {
        $crate::routes::Route::local($method, $path, |node, request| {
            let call = $crate::later::call::Call { node, request, version: $crate::later::call::Version::$version };
            Box::pin(async move { $handler(call).await.or_else(|failure| failure.into_response_of(node.compat())) })
        })
    };
}

mod ai;
mod auth;
mod call;
mod capacity;
mod client_metrics;
mod clients;
mod cluster;
mod config;
mod config_gray;
mod config_list;
mod console;
mod envelope;
mod history;
mod host;
mod instance;
mod instance_list;
mod instance_update;
mod library;
mod loader;
mod log_level;
mod namespace;
mod prometheus;
mod service;
mod service_list;
mod state;
pub(super) mod v1;

pub(super) use self::call::service_names;
pub(super) use self::config_gray::PATH as GRAY;
pub(super) use self::config_list::IMPORT;
pub(super) use self::console::IMPORT as CONSOLE_IMPORT;
pub(super) use self::library::LIBRARY_CONTENTS;
use super::guard::Resource;
use super::routes::{Family, Route};

/// The data of all namespaces. Unlike for [`Resource::Everything`], the host of a member needs a token as well.
const ADMIN: Resource = Resource::Named(tandem_auth::resource::ADMIN);

/// The endpoints.
pub(super) fn routes() -> Vec<Route> {
    let routes = [
        Family::Naming.of([
            instance::routes(),
            instance_list::routes(),
            instance_update::routes(),
            service::routes(),
            service_list::routes(),
            cluster::routes(),
            clients::routes(),
        ]),
        Family::Config.of([
            config::routes(),
            config_gray::routes(),
            config_list::routes(),
            history::routes(),
            capacity::routes(),
            client_metrics::routes(),
            ai::routes(),
            library::routes(),
        ]),
        Family::Plain.of([namespace::routes(), state::routes(), loader::routes(), log_level::routes(), auth::routes()]),
        Family::Prometheus.of([prometheus::routes()]),
    ]
    .concat();
    [console::routes(&routes), v1::routes(), routes].concat()
}
