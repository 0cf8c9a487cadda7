//! The gRPC wire format, which the ports for clients, for members and for Raft share.
//!
//! # Layout
//! - [`frame`]: the framing of messages, and status codes
//! - [`payload`]: the envelope in which Nacos 2.x and 3.x send every message
//! - [`http2`]: the settings of an HTTP/2 server

pub mod frame;
pub mod http2;
pub mod payload;
