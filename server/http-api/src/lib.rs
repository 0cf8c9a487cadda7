//! The HTTP API of a node.
//!
//! A request passes the [`pipeline`], which finds its [`route`]. The route calls the handler of an operation. The handler reads the
//! parameters, calls a service, and returns a typed result. That result is then rendered for the API that the client has used.
//!
//! # Layout
//! - [`server`]: accepts connections, and stops gracefully; `https`: plain text on a port with TLS
//! - [`pipeline`]: the stages that every request passes
//!   - `firewall`, [`form`], `cors`, `content_type`, `error_page`, `version_headers`: what Tomcat and Spring do outside controllers
//!   - `traffic`: requests that the status of the node does not allow; `retired`: endpoints that later versions no longer serve
//!   - [`guard`], `sites`: callers and their permissions; `stray_parameters`: writes with parameters that their route would ignore
//!   - `forward`: hands a write to the owner of its service; `console_files`: the static files of the official console
//!   - `large_reads`: lets clients read all data of a node one at a time
//! - [`route`]: what a route is; [`routes`]: the table of all routes
//! - `handlers`: one function for each operation, grouped by subject
//!   - `call`, `request`, `params`, `json_body`: what a handler reads; `services`: what it may call
//!   - `render`, `failure`, `api_error`: its results and failures, and their responses

mod api_error;
mod call;
mod console_files;
mod content_type;
mod cors;
mod error_page;
mod failure;
mod firewall;
pub mod form;
mod forward;
pub mod guard;
mod handlers;
mod https;
mod json_body;
mod large_reads;
mod params;
pub mod pipeline;
mod render;
mod request;
mod retired;
pub mod route;
pub mod routes;
pub mod server;
mod services;
mod sites;
mod stray_parameters;
mod traffic;
mod version_headers;
