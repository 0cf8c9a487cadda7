//! Thousands of registrations at once.

use super::{About, Shape};

/// Name in the record.
pub const NAME: &str = "burst-convergence";

/// Burst convergence.
pub const ABOUT: About = About {
    name: NAME,
    title: "Burst convergence",
    does: "converges after a burst of registrations in",
    shape: Shape::Bars,
    method: "Many instances are registered at once, spread over the nodes. The value is the time from the last \
        acknowledgement until every node shows all of them.",
    ..About::TIME
};
