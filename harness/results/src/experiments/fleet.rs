//! A fleet of applications.

use super::{About, Shape};

/// The rows that show a phase over time.
pub const TIMELINE: &str = "fleet-timeline";

/// Label of the phase of a row.
pub const PHASE: &str = "phase";

/// Label of the time of a row of [`TIMELINE`].
pub const SECOND: &str = "second";

/// Staleness in a fleet.
pub const STALENESS: About = About {
    name: "fleet",
    title: "Staleness in a fleet",
    does: "brings a change to the applications of a fleet in",
    stat: "p99",
    method: "Each simulated application has two gRPC connections, an instance, subscriptions and a listener. All \
        applications subscribe to one shared service. A small fleet warms the servers up first. Then the applications \
        start and stay idle, the instances of the shared service are replaced, a shared configuration changes, and a \
        node fails. Staleness is the time from when a change is due until a subscriber has received it. A phase ends \
        when all applications have the correct lists and nothing has been pushed for 1.5 s. CPU time and memory are \
        sums over all nodes.",
    ..About::TIME
};

/// Staleness of a quiet service in a fleet.
pub const QUIET: About = About {
    name: "fleet-quiet",
    title: "Staleness of a quiet service in a fleet",
    does: "brings a change of a quiet service to its one subscriber in",
    stat: "p50",
    ..STALENESS
};

/// What the experiments of this kind share.
pub const COST: About = About { smaller: "less", larger: "more", shape: Shape::Bars, stat: "p50", ..STALENESS };

/// CPU time for a fleet.
pub const CPU: About = About { name: "fleet-cpu", title: "CPU time for a fleet", does: "takes for a fleet", ..COST };

/// Memory for a fleet.
pub const MEMORY: About =
    About { name: "fleet-memory", title: "Memory for a fleet", does: "holds for a fleet", ..COST };

/// Pushes to a fleet.
pub const PUSHES: About =
    About { name: "fleet-pushes", title: "Pushes to a fleet", does: "sends to a fleet", smaller: "fewer", ..COST };

/// Bytes pushed to a fleet.
pub const BYTES: About = About {
    name: "fleet-bytes",
    title: "Bytes pushed to a fleet",
    does: "pushes to a fleet",
    smaller: "fewer",
    ..COST
};

/// CPU time of the fleet itself.
pub const GENERATOR: About =
    About { name: "fleet-generator", title: "CPU time of the fleet's load generator", does: "costs the fleet", ..COST };
