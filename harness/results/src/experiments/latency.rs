//! The latency of single changes.

use super::About;

/// Variant of the row that counts from sending the write.
pub const FROM_REQUEST: (&str, &str) = ("from", "request");

/// Sync latency.
pub const SYNC: About = About {
    name: "sync-latency",
    title: "Sync latency",
    does: "has a sync latency of",
    method: "An instance is registered at one node. The clock starts when the request is sent or, in the other \
        rows, when it is acknowledged. It stops when a query at every node has shown the instance. Queries begin at the \
        acknowledgement and pause for 1 ms, which is the resolution.",
    ..About::TIME
};

/// Deregister latency.
pub const DEREGISTER: About = About {
    name: "deregister-latency",
    title: "Deregister latency",
    does: "has a deregister latency of",
    method: "An instance that every node shows is deregistered at one node. The clock starts when the request is \
        sent or, in the other rows, when it is acknowledged. It stops when a query at every node has not shown it.",
    ..About::TIME
};

/// Reads after persistent writes.
pub const READ_AFTER_WRITE: About = About {
    name: "read-after-write",
    title: "Reads after persistent writes",
    does: "shows an acknowledged persistent write in",
    method: "A persistent instance of a fresh service is registered at one node. The clock starts at the \
        acknowledgement and stops, for the node written to and for each other node, when a query there first \
        shows it.",
    ..About::TIME
};

/// Push latency.
pub const PUSH: About = About {
    name: "push-latency",
    title: "Push latency",
    does: "has a push latency of",
    method: "A subscriber of every node listens for pushes: over its connection with gRPC, by UDP with HTTP. The clock \
        starts when a registration is sent or, in the other rows, when it is acknowledged. It stops when every subscriber \
        has a push that lists the instance. A push can overtake the acknowledgement.",
    ..About::TIME
};

/// Push latency of gRPC clients.
pub const PUSH_GRPC: About = About {
    name: "grpc-push-latency",
    title: "Push latency of gRPC clients",
    does: "has a gRPC push latency of",
    method: "A subscriber of every node has a gRPC connection, as Nacos 2.x clients do. The clock starts when a \
        registration is sent or, in the other rows, when it is acknowledged. It stops when every subscriber has a \
        message that lists the instance.",
    ..About::TIME
};
