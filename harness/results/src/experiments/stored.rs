//! Experiments that only the results of releases up to 0.2.0 have.

use super::{About, Shape};

/// Agreement after random operations.
pub(super) const AGREEMENT: About = About {
    name: "agreement-latency",
    title: "Convergence after random operations",
    does: "converges after random operations in",
    shape: Shape::Bars,
    method: "Clients register, update and deregister instances, send heartbeats and let instances expire, at random \
        and on every node. The figure is the time from the last acknowledgement until all nodes replicate and serve \
        the same lists, and these lists match what was acknowledged. The nodes are then watched for two checksum \
        rounds, and there is no figure if they diverge again. Over gRPC, clients only register, update and \
        deregister, and only the served lists are compared.",
    ..About::TIME
};

/// Changes along every pair of nodes.
pub(super) const PAIRS: About = About {
    name: "change-latency",
    title: "Replication between every pair of nodes",
    does: "shows a change at another node in",
    method: "The measurement covers every combination of the node that receives a change, the node that is read, and \
        the owner of the service. The clock starts when the change is acknowledged. For `unhealthy` and `expired`, it \
        starts when the last heartbeat is acknowledged; that heartbeat is valid for two seconds, and its instance is \
        removed after three. The clock stops when the other node first returns the change in a query. Queries are 25 \
        ms apart, or 100 ms over gRPC.",
    ..About::TIME
};

/// Expiry and health.
pub(super) const EXPIRY: About = About {
    name: "expiry-latency",
    title: "Expiry and health",
    does: "shows a change of health in",
    method: "Instances stop sending heartbeats at staggered times, and the ports that the servers check are closed \
        and opened. The clock starts at the last acknowledged heartbeat, or when the port is closed or opened. It \
        stops when the change first appears in a node's actual health state or in a pushed list. A gRPC client either \
        closes its connection, or stops sending after a last health check.",
    ..About::TIME
};
