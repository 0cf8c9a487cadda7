//! The HTTP API. Controllers parse requests, call the other modules and format answers. They contain no further logic.
//!
//! # Layout
//! - `api`: endpoints for clients, one file per official controller
//! - `later`: the APIs of Nacos 2.x and 3.x
//! - [`peers`]: endpoints for members
//! - `operators`: endpoints for operators and their tools
//! - [`server`]: accepts connections and stops gracefully
//! - [`connection`]: HTTP/1 as Tomcat speaks it
//! - [`https`]: TLS on this port
//! - [`pipeline`]: the stages every request passes (compat/spec/naming-api.md §1)
//! - `routes`: every method and path that exists, with its callers; anything else is 501
//! - `retired`: the endpoints that later versions of Nacos no longer serve
//! - [`guard`]: checks callers and their permissions
//! - `console`: the built-in console; `console_files`: the static files of the official console
//! - `forward`: hands a request to the owner of its service
//! - `request`, [`response`]: what controllers take and give; `rest_result`: the envelope of the core and console
//!   APIs
//! - `listing`: lists of services
//! - `streams`: bodies that are too large for memory
//! - `headers`: the headers of a request
//! - `params`: required, optional and Spring-bound parameters
//! - `form`: turns query strings and bodies into parameters
//! - `stray_parameters`: refuses writes with parameters that their route would ignore
//! - `sites`: keeps web pages away from what needs no login
//! - `content_type`, `cors`, `error_page`, `firewall`: behaviour of Tomcat and Spring outside controllers

pub(crate) mod api;
mod console;
mod console_files;
pub(crate) mod content_type;
pub(crate) mod cors;
pub(crate) mod error_page;
pub(crate) mod firewall;
pub(crate) mod form;
pub(crate) mod forward;
pub mod guard;
pub mod https;
mod later;
mod listing;
pub(crate) mod operators;
pub(crate) mod params;
pub mod peers;
pub mod pipeline;
pub(crate) mod request;
pub mod response;
pub(crate) mod rest_result;
mod retired;
pub mod routes;
pub mod server;
mod sites;
mod stray_parameters;
