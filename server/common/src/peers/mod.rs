//! The only HTTP client for other members. Every kind of call has exactly the headers that official nodes send, because
//! real Nacos reads them, and so do proxies and filters between the nodes.
//!
//! # Layout
//! - [`client`]: one function per call, to members only
//! - [`headers`]: the headers of each kind of call, and the version that this node reports
//! - `forward_request`: forwards a client's request to the owner
//! - [`connector`], [`tls`]: connections, and the certificates of members
//! - [`transport`]: connections, timeouts and errors

pub mod client;
pub mod connector;
mod forward_request;
pub mod headers;
pub mod tls;
pub mod transport;

pub use transport::PeerError;

/// Reads a message of a Tandem node. Checking its encoding as a whole is faster than checking each of its strings.
///
/// # Errors
/// What is wrong with the message.
pub fn read_json<'a, T: serde::Deserialize<'a>>(body: &'a [u8]) -> Result<T, serde_json::Error> {
    serde_json::from_str(str::from_utf8(body).map_err(<serde_json::Error as serde::de::Error>::custom)?)
}
