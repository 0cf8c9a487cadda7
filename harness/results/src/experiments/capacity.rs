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
    method: "The highest number of instances that send a heartbeat every 5 s, each at its own moment, while 99 % of the \
        heartbeats are answered within 100 ms and no node shows a live instance as unhealthy or lacks it. The number is \
        doubled until it fails, then bisected to a tenth. The generator shares the machine and sends over a few \
        connections. Over gRPC, instances live by their connections, each connection sends a health check every 5 s, \
        and the 100 ms apply to list queries. Where the generator itself was too slow, the number is a lower bound.",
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
    method: "At each number of instances that the search for the capacity tried: latency of the heartbeats (over \
        gRPC, of list queries) from the moment they were due, CPU time of all nodes together, and resident memory of each \
        node.",
    ..About::TIME
};
