//! The CPU time of every kind of request.

use super::{About, Shape};

/// The experiment.
pub const ABOUT: About = About {
    name: "requests",
    title: "CPU time of a request",
    does: "takes for a request",
    smaller: "less",
    larger: "more",
    shape: Shape::Bars,
    method: "Each request is sent at full speed, after a check that its responses have the expected entries. The figure is \
        the CPU time of all nodes and their database server, divided by the responses. After writes it includes what the \
        servers do until they are at rest. Tandem and Nacos sync a write to the disk before they respond, and r-nacos \
        0.8.8 does not.",
    ..About::TIME
};

/// The unit of its rows.
pub const UNIT: &str = "µs";

/// Label with the name of a request.
pub const REQUEST: &str = "request";

/// Label with the protocol of a request.
pub const INTERFACE: &str = "interface";
