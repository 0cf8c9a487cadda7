//! Protocol Buffers of `envoy.service.discovery.v3`, `istio.mcp.v1alpha1` and `istio.networking.v1alpha3`, with the fields
//! that are used here. Maps are sorted, so that equal entries have equal bytes.

#![allow(missing_docs, reason = "the names of Envoy and Istio")]

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message;

/// The only method.
pub const METHOD: &str = "/envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources";

#[derive(Clone, PartialEq, Message)]
pub struct DiscoveryRequest {
    #[prost(message, optional, tag = "2")]
    pub node: Option<Node>,
    #[prost(string, tag = "4")]
    pub type_url: String,
    #[prost(string, tag = "5")]
    pub response_nonce: String,
    #[prost(message, optional, tag = "6")]
    pub error_detail: Option<Status>,
}

#[derive(Clone, PartialEq, Message)]
pub struct Node {
    #[prost(string, tag = "1")]
    pub id: String,
}

#[derive(Clone, PartialEq, Message)]
pub struct Status {
    #[prost(string, tag = "2")]
    pub message: String,
}

#[derive(Clone, PartialEq, Message)]
pub struct DiscoveryResponse {
    #[prost(string, tag = "1")]
    pub(crate) version_info: String,
    /// Each is an encoded [`Any`] with a [`Resource`].
    #[prost(bytes = "bytes", repeated, tag = "2")]
    pub resources: Vec<Bytes>,
    #[prost(string, tag = "4")]
    pub type_url: String,
    #[prost(string, tag = "5")]
    pub nonce: String,
}

#[derive(Clone, PartialEq, Message)]
pub struct Any {
    #[prost(string, tag = "1")]
    pub type_url: String,
    #[prost(bytes = "bytes", tag = "2")]
    pub value: Bytes,
}

impl Any {
    pub(crate) fn of(name: &str, message: &impl Message) -> Self {
        Any { type_url: format!("type.googleapis.com/{name}"), value: message.encode_to_vec().into() }
    }
}

#[derive(Clone, PartialEq, Message)]
pub struct Resource {
    #[prost(message, optional, tag = "1")]
    pub metadata: Option<Metadata>,
    /// A [`ServiceEntry`].
    #[prost(message, optional, tag = "2")]
    pub body: Option<Any>,
}

#[derive(Clone, PartialEq, Message)]
pub struct Metadata {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(message, optional, tag = "2")]
    pub create_time: Option<Timestamp>,
    #[prost(string, tag = "3")]
    pub version: String,
    #[prost(btree_map = "string, string", tag = "4")]
    pub labels: BTreeMap<String, String>,
    #[prost(btree_map = "string, string", tag = "5")]
    pub annotations: BTreeMap<String, String>,
}

#[derive(Clone, Copy, PartialEq, Message)]
pub struct Timestamp {
    #[prost(int64, tag = "1")]
    pub seconds: i64,
}

#[derive(Clone, PartialEq, Message)]
pub struct ServiceEntry {
    #[prost(string, repeated, tag = "1")]
    pub hosts: Vec<String>,
    #[prost(message, repeated, tag = "3")]
    pub ports: Vec<ServicePort>,
    #[prost(int32, tag = "4")]
    pub location: i32,
    #[prost(int32, tag = "5")]
    pub(crate) resolution: i32,
    #[prost(message, repeated, tag = "6")]
    pub endpoints: Vec<WorkloadEntry>,
}

#[derive(Clone, PartialEq, Message)]
pub struct ServicePort {
    #[prost(uint32, tag = "1")]
    pub number: u32,
    #[prost(string, tag = "2")]
    pub protocol: String,
    #[prost(string, tag = "3")]
    pub name: String,
}

#[derive(Clone, PartialEq, Message)]
pub struct WorkloadEntry {
    #[prost(string, tag = "1")]
    pub address: String,
    #[prost(btree_map = "string, uint32", tag = "2")]
    pub ports: BTreeMap<String, u32>,
    #[prost(btree_map = "string, string", tag = "3")]
    pub labels: BTreeMap<String, String>,
    #[prost(uint32, tag = "6")]
    pub weight: u32,
}
