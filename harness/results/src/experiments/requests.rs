//! The CPU time of every kind of request.

use super::{About, Shape};

/// The experiment.
pub const ABOUT: About = About {
    name: "requests",
    title: "CPU time per request",
    does: "takes for a request",
    smaller: "less",
    larger: "more",
    shape: Shape::Bars,
    method: "The harness first checks that the responses contain the expected entries, and then sends each request at \
        full speed. The figure is the CPU time of all nodes and their database server, divided by the number of \
        responses. For writes, it includes the background work until the servers are idle again. Tandem and Nacos \
        sync a write to disk before they respond, but r-nacos 0.8.8 does not.",
    ..About::TIME
};

/// The unit of its rows.
pub const UNIT: &str = "µs";

/// Label with the name of a request.
pub const REQUEST: &str = "request";

/// Label with the protocol of a request.
pub const INTERFACE: &str = "interface";
