//! The time until all nodes agree on concurrent publishes.

use super::{About, Shape};

/// Agreement on configurations.
pub const ABOUT: About = About {
    name: "config-agreement",
    title: "Configuration convergence",
    does: "agrees on concurrent publishes in",
    shape: Shape::Bars,
    method: "The harness sends 500 publishes of 20 configurations to all nodes, 12 at a time. The figure is the time \
        from the last acknowledgement until all nodes serve the same contents. The nodes must also serve the same \
        history, if the user is allowed to read it.",
    ..About::TIME
};
