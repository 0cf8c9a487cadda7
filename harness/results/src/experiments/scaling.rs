//! The growth of costs with instances, services and nodes.

use super::{About, Shape};

/// What the experiments of this kind share.
pub const ABOUT: About = About {
    stat: "p99",
    smaller: "faster",
    larger: "slower",
    method: "The same requests while the number of services, of instances per service, or of nodes grows: latency at a low \
        rate, then CPU time of all nodes together per 1,000 requests at full speed, and resident memory of each \
        node.",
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
    title: "Memory of a node",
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
    title: "Traffic between nodes for a registration",
    does: "sends between its nodes for a registration",
    smaller: "less",
    larger: "more",
    shape: Shape::Bars,
    method: "Bytes of all packets between the nodes, headers included, while instances are registered at a low rate, less \
        those of an idle time of the same length, divided by the registrations.",
    ..About::TIME
};
