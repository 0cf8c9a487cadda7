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

/// The note for a burst in which the instance counter of a node was complete before its lists were.
pub const COUNTER_WAS_EARLY: &str =
    "a node counted all instances before it listed them all, so the time was measured by reading its instance lists";

/// The note for a burst in which the instance counter of a node could not be used.
pub const TIMED_BY_LISTS: &str = "the time was measured by reading the instance lists, so it includes these reads";

/// The beginning of the note with the size of a burst. Reports find the note by it.
pub const SIZE: &str = "a burst has ";
