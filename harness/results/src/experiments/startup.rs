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
    method: "From the start of the first process until every node takes writes and they show on all nodes.",
    ..About::TIME
};
