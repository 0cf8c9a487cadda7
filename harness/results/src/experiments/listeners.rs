//! Many listeners that wait for a configuration.

use super::{About, Shape};

/// Label with the number of listeners.
pub const COUNT: &str = "listeners";

/// Label with the listeners that a publish concerns.
pub const CONCERNED: &str = "concerned";

/// The time until the last listener is told.
pub const TOLD: About = About {
    name: "config-listeners",
    title: "Notification of many listeners",
    does: "notifies many listeners in",
    shape: Shape::Bars,
    method: "Each listener has a connection of its own, and they are spread evenly over the nodes. One in a thousand waits \
        for one configuration, and all others for a second one. Each also waits for nine configurations that never appear. \
        The clock starts when a publish is sent, and stops when the last listener of that configuration is told. \
        The memory is the growth of all nodes together while the listeners wait.",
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
