//! The latency of single changes.

use super::About;

/// Variant of the row that counts from sending the write.
pub const FROM_REQUEST: (&str, &str) = ("from", "request");

/// Sync latency.
pub const SYNC: About = About {
    name: "sync-latency",
    title: "Sync latency",
    does: "has a sync latency of",
    method: "An instance is registered on one node. The clock starts when the request is sent, or when it is \
        acknowledged for figures marked \"from the acknowledgement\". The clock stops when every node has returned \
        the instance in a query. The queries begin at the acknowledgement and are 1 ms apart, which is the resolution \
        of the measurement.",
    ..About::TIME
};

/// Deregister latency.
pub const DEREGISTER: About = About {
    name: "deregister-latency",
    title: "Deregistration latency",
    does: "has a deregister latency of",
    method: "An instance that every node lists is deregistered on one node. The clock starts when the request is \
        sent, or when it is acknowledged for figures marked \"from the acknowledgement\". The clock stops when every \
        node has answered a query without the instance.",
    ..About::TIME
};

/// Reads after persistent writes.
pub const READ_AFTER_WRITE: About = About {
    name: "read-after-write",
    title: "Reads after persistent writes",
    does: "shows an acknowledged persistent write in",
    method: "A persistent instance of a new service is registered on one node. The clock starts at the \
        acknowledgement. It stops separately for the node that received the write and for each other node, when that \
        node first returns the instance in a query.",
    ..About::TIME
};

/// Push latency.
pub const PUSH: About = About {
    name: "push-latency",
    title: "Push latency",
    does: "has a push latency of",
    method: "Each node has one subscriber. A gRPC subscriber receives pushes over its connection, and an HTTP \
        subscriber receives them by UDP. The clock starts when a registration is sent, or when it is acknowledged for \
        figures marked \"from the acknowledgement\". The clock stops when every subscriber has received a push that \
        lists the instance. A push can arrive before the acknowledgement.",
    ..About::TIME
};

/// Push latency of gRPC clients.
pub const PUSH_GRPC: About = About {
    name: "grpc-push-latency",
    title: "Push latency of gRPC clients",
    does: "has a gRPC push latency of",
    method: "Each node has one subscriber with a gRPC connection, like a Nacos 2.x client. The clock starts when a \
        registration is sent, or when it is acknowledged for figures marked \"from the acknowledgement\". The clock \
        stops when every subscriber has received a message that lists the instance.",
    ..About::TIME
};
