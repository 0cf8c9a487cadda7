//! A Nacos client written from scratch, without types of the server.
//!
//! The client is a separate crate because it generates load: this crate is compiled with more optimisations than most of
//! the harness. The compiler generates the code of an `async fn` in the crate that awaits it, so functions on
//! the hot path return a boxed future ([`Exchange`]).
//!
//! - [`api`]: the requests of each protocol: HTTP v1, v2, v3 and gRPC
//! - [`call`]: a request that is rendered once and sent many times, with its condition for success
//! - [`portable`]: calls and access as data for another process
//! - [`persistent`]: requests for persistent instances and services
//! - [`access`]: what all clients of a cluster share: protocol, namespace, rate limit, [`tls`] and `login`
//! - [`connection`]: sends calls to a node, by `http` or over the gRPC connections of `holders`
//! - [`nacos`]: a convenient client with named calls and a small connection pool
//! - [`fleet`]: many instances that send heartbeats, at the lowest cost; `load`: the open and the closed loop
//! - `simulated`: an application with an official SDK; `applications`: thousands of them that subscribe to each other
//! - [`grpc`]: a client of Nacos 2.x and 3.x, message by message
//! - [`wire`]: raw requests and answers, exact to the byte, for conformance cases
//! - [`raft`]: requests to the Raft port, as another member sends them
//! - [`error`]: errors, and whether the server may have processed the request; [`text`]: foreign text for terminals

use std::future::Future;
use std::pin::Pin;

pub mod access;
pub mod api;
#[doc(hidden)]
pub mod applications;
pub mod call;
pub mod connection;
pub mod error;
pub mod fleet;
pub mod grpc;
mod holders;
mod http;
#[doc(hidden)]
pub mod load;
mod login;
pub mod nacos;
pub mod persistent;
pub mod portable;
pub mod raft;
#[doc(hidden)]
pub mod simulated;
pub mod text;
pub mod tls;
pub mod wire;

pub use access::Access;
pub use api::{Api, Protocol};
pub use call::{Call, Instance};
pub use connection::{Connection, Reply};
pub use error::ClientError;
pub use login::Credentials;
pub use nacos::NacosClient;

/// The future of a call.
pub type Exchange<'a, T, E = ClientError> = Pin<Box<dyn Future<Output = Result<T, E>> + Send + 'a>>;
