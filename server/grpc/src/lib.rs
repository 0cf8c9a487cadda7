//! The gRPC service for clients of Nacos 2.x and 3.x, at the HTTP port plus 1000 (compat/spec/grpc.md).
//!
//! Each TCP connection is one client. The client sends requests as unary calls with JSON messages. It also opens one
//! bidirectional stream, on which the node pushes changes and the client acknowledges them. The client's ephemeral instances,
//! subscriptions and listeners end with its connection.
//!
//! # Layout
//! | module | job |
//! |---|---|
//! | [`server`] | accepts connections, and dispatches their calls |
//! | `unary_call`, `requests` | read one request, and handle it |
//! | `push_stream`, `outbox` | send pushes, and track their acknowledgements |
//! | `client`, `connected_clients` | the state of one client, and the list of all clients |
//! | `idle_clients` | disconnects clients that no longer respond, and repeats pushes |
//! | `watch_patterns`, `lock_waiters` | the state of fuzzy watches and lock queues, which clients share |
//! | `read_limit`, `write_buffer`, `call_limits`, `fair_scheduler` | limit the memory, system calls and CPU time of a client |

mod call_limits;
mod client;
mod connected_clients;
mod fair_scheduler;
mod idle_clients;
mod lock_waiters;
mod outbox;
mod push_stream;
mod read_limit;
mod requests;
pub mod server;
mod unary_call;
mod watch_patterns;
mod write_buffer;

/// The fuzz target: parses these bytes as an envelope, and as the JSON of every kind of request.
#[cfg(any(feature = "fuzz", fuzzing))]
pub fn parse(bytes: &[u8]) {
    let _ = tandem_grpc_wire::payload::read(bytes::Bytes::copy_from_slice(bytes));
    requests::parse(bytes);
}
