//! The highest number of live instances.

use super::{About, Shape};

/// Name in the record.
pub const NAME: &str = "capacity";

/// Name of the figures at each size.
pub const AT_SIZE: &str = "capacity-cost";

/// Unit of the result.
pub const UNIT: &str = "instances";

/// Capacity.
pub const ABOUT: About = About {
    name: NAME,
    title: "Capacity",
    does: "keeps alive",
    smaller: "fewer",
    larger: "more",
    shape: Shape::Bars,
    method: "Capacity is the highest number of instances that a cluster keeps alive. Each instance sends a heartbeat \
        every 5 s, and the heartbeats are spread over that interval. A number passes if 99 % of the heartbeats get a \
        response within 100 ms, and no node omits a live instance or lists it as unhealthy. The number is doubled \
        until it fails, and then bisected to a precision of 10 %. The load generator shares the machine and uses only \
        a few connections. Over gRPC, an open connection keeps an instance alive, each connection sends a health \
        check every 5 s, and the limit of 100 ms applies to list queries. If the load generator itself was too slow, \
        the result is a lower bound.",
    ..About::TIME
};

/// Live instances.
pub const ABOUT_AT_SIZE: About = About {
    name: AT_SIZE,
    title: "Live instances",
    does: "has a latency among live instances of",
    smaller: "less",
    larger: "more",
    stat: "p99",
    method: "These figures are recorded for each number of instances that the capacity search tried. Latency is \
        measured for heartbeats (for list queries over gRPC), from the moment when they were due. CPU time is the sum \
        over all nodes, and memory is the resident memory of each node.",
    ..About::TIME
};
