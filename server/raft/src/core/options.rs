//! Timeouts and limits of a member (compat/spec/jraft.md §2).

/// Timeouts, ms.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timing {
    /// Time without a message of the leader until an election.
    pub election_ms: u64,
    /// Random part that is added to the election timeout.
    pub election_spread_ms: u64,
    /// Time between two heartbeats.
    pub heartbeat_ms: u64,
    /// A leader steps down without answers of a majority to calls within this time.
    pub lease_ms: u64,
    /// Timeout of a heartbeat.
    pub heartbeat_timeout_ms: u64,
    /// Timeout of other calls, except for snapshots.
    pub call_timeout_ms: u64,
}

impl Timing {
    /// Timing of official members, which cannot be made shorter. Required in groups with an official member.
    pub const OFFICIAL: Timing = Timing {
        election_ms: 5_000,
        election_spread_ms: 1_000,
        heartbeat_ms: 500,
        lease_ms: 4_500,
        heartbeat_timeout_ms: 2_500,
        call_timeout_ms: 5_000,
    };

    /// Timing for groups of Tandem nodes only: a new leader within 1.5 s after the death of the last one. The lease may
    /// be longer than an election, because no read depends on it. On a busy machine, a leader that stepped down earlier
    /// would only be followed by another one that does the same.
    pub const FAST: Timing = Timing {
        election_ms: 750,
        election_spread_ms: 250,
        heartbeat_ms: 250,
        lease_ms: 2_000,
        heartbeat_timeout_ms: 2_000,
        call_timeout_ms: 2_000,
    };
}

/// Timeouts and limits of a member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Options {
    /// Timeouts. They can be changed later.
    pub timing: Timing,
    /// Time for a peer to fetch and load a snapshot, ms.
    pub install_timeout_ms: u64,
    /// Maximum entries in one append.
    pub append_entries_max: usize,
    /// Maximum bytes of data in one append. The last entry may exceed it.
    pub append_bytes_max: usize,
    /// Maximum appends in progress to one peer. More than one needs a transport that keeps their order.
    pub appends_in_flight_max: usize,
    /// Maximum proposals that are not committed yet.
    pub proposals_max: usize,
    /// Maximum bytes of a command. After a full append, it must fit into a message of 4 MiB.
    pub proposal_bytes_max: usize,
    /// Maximum bytes of entries that are not durable yet.
    pub unwritten_bytes_max: usize,
    /// Maximum entries that the state machine has received and not applied yet.
    pub applying_max: usize,
    /// Maximum bytes of durable entries in memory, for followers that are a little behind.
    pub cache_bytes_max: usize,
    /// A new peer may vote when it is at most this many entries behind.
    pub catch_up_margin: u64,
}

impl Default for Options {
    fn default() -> Self {
        Options {
            timing: Timing::OFFICIAL,
            install_timeout_ms: 300_000,
            append_entries_max: 1_024,
            append_bytes_max: 512 * 1024,
            appends_in_flight_max: 1,
            proposals_max: 16_384,
            proposal_bytes_max: 3 * 1024 * 1024,
            unwritten_bytes_max: 64 * 1024 * 1024,
            applying_max: 4_096,
            cache_bytes_max: 4 * 1024 * 1024,
            catch_up_margin: 1_000,
        }
    }
}
