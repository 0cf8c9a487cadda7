//! Experiments that only the results of releases up to 0.2.0 have.

use super::{About, Shape};

/// Agreement after random operations.
pub(super) const AGREEMENT: About = About {
    name: "agreement-latency",
    title: "Agreement after random operations",
    does: "converges after random operations in",
    shape: Shape::Bars,
    method: "Clients register, update, send heartbeats, deregister and let instances expire, at random and at every \
        node. The value is the time from the last acknowledgement until all nodes replicate and serve the same lists, \
        and these match what was acknowledged. The nodes are then watched for two rounds of checksums; agreement that \
        does not last gives no value. Over gRPC, clients register, update and deregister, and only the served lists are compared.",
    ..About::TIME
};

/// Changes along every pair of nodes.
pub(super) const PAIRS: About = About {
    name: "change-latency",
    title: "Changes along every pair of nodes",
    does: "shows a change at another node in",
    method: "For every node, every other and every node that may be responsible for the service: the clock starts \
        at the acknowledgement of the change, for `unhealthy` and `expired` at that of the last heartbeat (which \
        counts for two seconds, and whose instance is removed after three), and stops when a query at the other \
        node, every 25 ms or over gRPC every 100 ms, first shows it.",
    ..About::TIME
};

/// Expiry and health.
pub(super) const EXPIRY: About = About {
    name: "expiry-latency",
    title: "Expiry and health",
    does: "shows a change of health in",
    method: "Instances stop sending heartbeats at staggered times, and ports that the servers check are closed and \
        opened. The clock starts at the last acknowledged heartbeat, or when the port was closed or opened, and stops \
        when a read of a node's true health or a pushed list first shows the change. A gRPC client closes its \
        connection or falls silent after a last health check.",
    ..About::TIME
};
