//! Changes of persistent instances under load.

use super::{About, load};

/// Persistent writes under load.
pub const ABOUT: About = About {
    name: "load-persistent",
    title: "Persistent writes under load",
    does: "has a persistent write latency of",
    method: "Changes of registered persistent instances, each of a service of its own and each one entry of the log, \
        acknowledged when a Raft quorum has it on disk. Afterwards \
        every node must hold all of them, and all nodes the same.",
    ..load::ABOUT
};
