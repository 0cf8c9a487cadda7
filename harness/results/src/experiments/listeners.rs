//! Many listeners that wait for a configuration.

use super::{About, Shape};

/// Label with the number of listeners.
pub const COUNT: &str = "listeners";

/// Label with the listeners that a publish concerns.
pub const CONCERNED: &str = "concerned";

/// The time until the last listener is told.
pub const TOLD: About = About {
    name: "config-listeners",
    title: "Configuration notification latency with many listeners",
    does: "notifies many listeners in",
    shape: Shape::Bars,
    method: "Each listener has its own connection, and the listeners are spread evenly over the nodes. One listener \
        in a thousand watches one configuration, and all other listeners watch a second configuration. Each listener \
        also watches nine configurations that are never published. The clock starts when a publish is sent, and stops \
        when the last listener of that configuration is notified. The memory figure is the total growth of all nodes \
        while the listeners wait.",
    ..About::TIME
};

/// The memory that the listeners take.
pub const MEMORY: About = About {
    name: "config-listeners-memory",
    title: "Memory for waiting listeners",
    does: "holds for waiting listeners",
    smaller: "less",
    larger: "more",
    ..TOLD
};
