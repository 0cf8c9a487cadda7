//! Changes of persistent instances under load.

use super::{About, load};

/// Persistent writes under load.
pub const ABOUT: About = About {
    name: "load-persistent",
    title: "Persistent writes under load",
    does: "has a persistent write latency of",
    method: "Each request changes a registered persistent instance, and every instance belongs to a different \
        service. A change is one entry of the Raft log, and is acknowledged when a quorum has stored it on disk. \
        Afterwards, every node must have all instances, and all nodes must agree.",
    ..load::ABOUT
};
