//! A node that speaks Nacos' own protocols and joins official clusters as an ordinary member. Its parts are crates of
//! their own, in the folders beside this one.
//!
//! # Layout
//! - [`node`]: the wiring of all parts
//! - [`http`]: the HTTP API, one file per official controller
//! - [`grpc`]: the protocol of clients from 2.0 on
//! - [`istio`]: the port for Istio
//! - [`connections`]: what operators see of those clients
//! - `lacks`: the log of requests that this node does not offer
//! - [`large_requests`]: which requests wait for each other
//! - [`console`]: namespaces, and the static files of an official console
//! - [`start`]: with which settings a node starts, or why it does not
//! - [`home`], [`reload`]: data from earlier runs; settings that change while the node runs
//! - `tls`: what TLS has in common on both ports
//! - [`cli`]: the command line, and the commands for settings, moves, backups and damaged folders
//! - [`cli_probe`]: the health check of containers
//! - `fuzz`: fuzz targets; compiled only for them and for tests

pub mod cli;
pub mod cli_probe;
pub mod connections;
pub mod console;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
pub mod grpc;
pub mod home;
pub mod http;
pub mod istio;
mod lacks;
pub mod large_requests;
pub mod node;
pub mod reload;
pub mod start;
mod tls;
