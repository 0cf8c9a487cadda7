//! The time until all nodes agree on concurrent publishes.

use super::{About, Shape};

/// Agreement on configurations.
pub const ABOUT: About = About {
    name: "config-agreement",
    title: "Agreement on configurations",
    does: "agrees on concurrent publishes in",
    shape: Shape::Bars,
    method: "All nodes take 500 publishes of 20 configurations, 12 at a time. The value is the time from the last \
        acknowledgement until all nodes serve the same contents, and the same history where the user may read it.",
    ..About::TIME
};
