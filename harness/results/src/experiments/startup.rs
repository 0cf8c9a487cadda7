//! The time until a cluster is usable.

use super::{About, Shape};

/// Name in the record.
pub const NAME: &str = "startup";

/// Start-up.
pub const ABOUT: About = About {
    name: NAME,
    title: "Start-up",
    does: "has a start-up time of",
    shape: Shape::Bars,
    method: "The clock starts when the first process starts. It stops when every node accepts writes and these writes \
        are visible on all nodes.",
    ..About::TIME
};
