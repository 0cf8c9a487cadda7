//! The growth of costs with instances, services and nodes.

use super::{About, Shape};

/// What the experiments of this kind share.
pub const ABOUT: About = About {
    stat: "p99",
    smaller: "faster",
    larger: "slower",
    method: "The same requests are measured while the number of services, of instances per service, or of nodes \
        grows. Latency is measured at a low rate. The total CPU time of all nodes per 1,000 requests is measured at \
        full speed. Memory is the resident memory of each node.",
    ..About::TIME
};

/// Registration.
pub const REGISTER: About =
    About { name: "scaling-register", title: "Registration", does: "answers registrations in", ..ABOUT };

/// Heartbeat.
pub const BEAT: About = About { name: "scaling-beat", title: "Heartbeat", does: "answers heartbeats in", ..ABOUT };

/// List query.
pub const LIST: About = About { name: "scaling-list", title: "List query", does: "answers list queries in", ..ABOUT };

/// Memory of a node.
pub const MEMORY: About = About {
    name: "scaling-memory",
    title: "Memory per node",
    does: "holds per node",
    smaller: "less",
    larger: "more",
    shape: Shape::Bars,
    stat: "p50",
    ..ABOUT
};

/// Traffic between nodes for a registration.
pub const TRAFFIC: About = About {
    name: "scaling-traffic",
    title: "Traffic between nodes per registration",
    does: "sends between its nodes for a registration",
    smaller: "less",
    larger: "more",
    shape: Shape::Bars,
    method: "The harness counts the bytes of all packets between the nodes, including headers, while it registers \
        instances at a low rate. It subtracts the traffic of an idle period of the same length, and divides by the \
        number of registrations.",
    ..About::TIME
};
