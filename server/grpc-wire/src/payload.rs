//! The envelope of every message: its type, headers and a JSON text (compat/spec/grpc.md §2).

use std::collections::HashMap;

use bytes::Bytes;
use prost::Message as _;

use crate::frame;

/// Maximum size of type and headers, bytes. Tokens are the largest headers.
const METADATA_BYTES_MAX: usize = 64 * 1024;

/// A received message.
#[derive(Debug, Default)]
pub struct Received {
    /// The simple name of its Java class.
    pub kind: String,
    /// Headers, with the token of the client.
    pub headers: HashMap<String, String>,
    /// The address that the client takes for its own.
    pub client_ip: String,
    /// The message as JSON.
    pub json: Bytes,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Payload {
    /// An embedded [`Metadata`], whose size is checked before it is decoded.
    #[prost(bytes = "bytes", tag = "2")]
    metadata: Bytes,
    #[prost(message, optional, tag = "3")]
    body: Option<Any>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Metadata {
    #[prost(string, tag = "3")]
    kind: String,
    #[prost(map = "string, string", tag = "7")]
    headers: HashMap<String, String>,
    #[prost(string, tag = "8")]
    client_ip: String,
}

/// `google.protobuf.Any`. Its type is always empty here.
#[derive(Clone, PartialEq, prost::Message)]
struct Any {
    #[prost(bytes = "bytes", tag = "2")]
    value: Bytes,
}

/// Reads a message. `None` if it is none.
pub fn read(message: Bytes) -> Option<Received> {
    let Payload { metadata, body } = Payload::decode(message).ok()?;
    if metadata.len() > METADATA_BYTES_MAX {
        return None;
    }
    let Metadata { kind, headers, client_ip } = Metadata::decode(metadata).ok()?;
    Some(Received { kind, headers, client_ip, json: body.unwrap_or_default().value })
}

/// A framed message of this type.
pub fn write(kind: &str, json: Vec<u8>) -> Bytes {
    write_with(kind, HashMap::new(), json)
}

/// As [`write()`], with headers.
pub fn write_with(kind: &str, headers: HashMap<String, String>, json: Vec<u8>) -> Bytes {
    let metadata = Metadata { kind: kind.to_owned(), headers, ..Metadata::default() }.encode_to_vec().into();
    frame::framed(&Payload { metadata, body: Some(Any { value: json.into() }) })
}
