//! The time until listeners are told of a publish.

use super::About;

/// Name in the record.
pub const NAME: &str = "config-notify";

/// The variant of the row with the listeners at the nodes that were not written to.
pub const ELSEWHERE: (&str, &str) = ("listener", "on another node");

/// Notification of listeners.
pub const ABOUT: About = About {
    name: NAME,
    title: "Notification of listeners",
    does: "notifies the listeners of a configuration in",
    method: "A listener of every node waits for a configuration: over its connection with gRPC, by a long poll with \
        HTTP. The clock starts when a publish is sent, and stops when the listener is told of the change.",
    ..About::TIME
};
