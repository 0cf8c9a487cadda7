//! An HTTP/1 server that treats a connection as Tomcat does, byte for byte. It knows nothing about Nacos or its routes.
//!
//! # Layout
//! - [`connection`]: reads requests from a connection, and writes responses to it
//! - [`headers`]: the headers of a request; [`response`]: what is sent back
//! - [`streams`]: bodies that are too large for memory
//! - [`tomcat`]: the page for a request that is refused

pub mod connection;
pub mod headers;
pub mod response;
pub mod streams;
pub mod tomcat;
