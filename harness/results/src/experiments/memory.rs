//! The memory of nodes.

use super::{About, Shape};

/// Name in the record.
pub const NAME: &str = "memory";

/// Memory.
pub const ABOUT: About = About {
    name: NAME,
    title: "Memory",
    does: "holds per node",
    smaller: "less",
    larger: "more",
    shape: Shape::Bars,
    method: "Resident memory of each server process, read from the operating system.",
    ..About::TIME
};
