//! The gRPC protocol of SOFAJRaft, as client and as server (compat/spec/jraft.md §3, §4).
//!
//! # Layout
//! - [`client`]: connections to other members, and calls of any kind
//! - [`peers`]: calls of the consensus
//! - [`cli_client`]: administrative calls (JRaft calls them CLI)
//! - [`server`]: the port of this member
//! - `core_calls`, `cli_calls`: handlers of consensus and administrative calls
//! - `admission`: access to the port, and connection limits
//! - `wire`, `convert`: messages, and their conversion to the types of the core

mod admission;
mod cli_calls;
pub mod cli_client;
pub mod client;
mod convert;
mod core_calls;
pub(crate) mod fuzz;
pub mod peers;
pub mod server;
mod wire;

#[cfg(test)]
mod tests;

/// Start of the path of consensus calls; the name of the message follows.
const RAFT: &str = "/com.alipay.sofa.jraft.rpc.RpcRequests$";
/// Start of the path of administrative calls.
const CLI: &str = "/com.alipay.sofa.jraft.rpc.CliRequests$";
/// End of every path.
const METHOD: &str = "/_call";

/// Larger messages are refused. Official members and formats 1 and 2 take 4 MiB (compat/spec/jraft.md §3).
const MESSAGE_BYTES_MAX: usize = crate::format::ENTRY_BYTES_MAX + 1024 * 1024;
