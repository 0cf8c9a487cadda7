//! The protocol of clients from 2.0 on: JSON messages over gRPC, at HTTP port + 1000 (compat/spec/grpc.md). It is another
//! way to the data of this node, by the rules of Nacos 2.x ([`tandem_naming_service::rules`]).
//!
//! # Layout
//! - [`server`]: the port; each TCP connection is one client
//! - `read_limit`, `write_buffer`: read a connection in portions; send its frames together
//! - `calls`: limits the memory of open calls
//! - `scheduler`: shares the processors between the addresses of clients
//! - `client`: the state of a connected client, and what ends with it
//! - `requests`: what clients ask, one file per subject
//! - `conversation`, `outbox`: what the node tells clients, and their acknowledgements
//! - `patterns`: the names that fuzzy watches match; `waiters`: the clients that wait for locks
//! - `silence`: finds clients that are gone

mod call_limits;
mod client;
mod connected_clients;
mod fair_scheduler;
mod lock_waiters;
mod outbox;
mod push_stream;
mod read_limit;
mod requests;
pub mod server;
mod watch_patterns;
mod write_buffer;

/// Reads these bytes as an envelope, and as the JSON of every request.
#[cfg(any(feature = "fuzz", fuzzing))]
pub fn parse(bytes: &[u8]) {
    let _ = tandem_grpc_wire::payload::read(bytes::Bytes::copy_from_slice(bytes));
    requests::parse(bytes);
}
