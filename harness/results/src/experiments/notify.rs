//! The time until listeners are told of a publish.

use super::About;

/// Name in the record.
pub const NAME: &str = "config-notify";

/// The variant of the row with the listeners at the nodes that were not written to.
pub const ELSEWHERE: (&str, &str) = ("listener", "on another node");

/// Notification of listeners.
pub const ABOUT: About = About {
    name: NAME,
    title: "Configuration notification latency",
    does: "notifies the listeners of a configuration in",
    method: "Each node has one listener that watches a configuration. A gRPC listener waits on its connection, and an \
        HTTP listener uses long polling. The clock starts when a publish is sent, and stops when the listener is \
        notified of the change.",
    ..About::TIME
};
