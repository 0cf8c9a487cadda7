//! Bugs that tests plant on purpose, to check that the simulation finds them. Only the feature `simulation` compiles
//! them.

/// A planted bug in the replication of ephemeral instances.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Flaw {
    /// Checksums are never sent.
    NeverVerifies,
    /// Removals are forgotten at once.
    ForgetsRemovals,
    /// Every node marks and removes instances without beats, also those of services that it does not own.
    JudgesOthers,
    /// A new owner uses replicated beats, as official nodes do.
    JudgesCopies,
    /// The snapshot at the start is fetched and dropped.
    IgnoresSnapshot,
    /// Lists are not offered to their new owner.
    KeepsToItself,
    /// Failed messages are not repeated; only checksums repair them.
    DropsRetry,
    /// The registration of an old connection stays listed after its client has moved and deregistered.
    NeverDoubts,
    /// A doubted connection is not asked for a sign of life.
    NeverConfirms,
    /// Logs are only pushed: nobody fetches, compares or relays them.
    NeverPulls,
    /// The instances of a dead node are never removed.
    KeepsDeadHolders,
    /// A node believes that instances have gone, whichever members it reaches.
    CleansAlone,
    /// A node stamps lists by its own clock, whichever member is ahead.
    StampsAlone,
}

#[cfg(feature = "simulation")]
pub use crate::simulation::is_broken;

/// Whether a test planted this bug.
#[cfg(not(feature = "simulation"))]
pub const fn is_broken(_: Flaw) -> bool {
    false
}
