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
    method: "Many instances are registered at once, spread over the nodes, without a warm-up. The clock stops when \
        every node lists all of them.",
    ..About::TIME
};

/// The beginning of the note with the size of a burst. Reports find the note by it.
pub const SIZE: &str = "a burst has ";
