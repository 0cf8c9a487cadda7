//! What the harness and a worker send each other: one JSON value per line. Both must be of the same build.

use anyhow::{Result, ensure};
use serde::{Deserialize, Serialize};
use tandem_client::applications::tally::Tally;
use tandem_client::portable::{PortableAccess, PortableCall};

use super::fleet::FleetOrder;
use crate::load::open_loop::{OpenLoopDone, Slice};

/// Longest line in bytes. The requests of the largest load have about 1 MiB.
pub(super) const LINE_BYTES_MAX: u64 = 64 << 20;

/// The line that starts the schedule.
pub(super) const GO: &str = "go";

/// Limits of an order. They are those of the command line.
const RATE_MAX: u32 = 1_000_000;
const CONNECTIONS_MAX: usize = 4096;
const SECONDS_MAX: u64 = 86_400;

/// The first line to a worker.
#[derive(Deserialize)]
#[serde(untagged)]
pub(super) enum AnyOrder {
    Load(Order),
    Fleet(FleetOrder),
}

/// The order for a load.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Order {
    pub(super) slice: Slice,
    /// `host:port` for each connection of this worker.
    pub(super) connections: Vec<String>,
    pub(super) access: PortableAccess,
    pub(super) calls: Vec<PortableCall>,
}

impl Order {
    pub(super) fn check(&self) -> Result<()> {
        let Slice { rate, duration, worker, workers, .. } = self.slice;
        ensure!((1..=RATE_MAX).contains(&rate), "the rate must be from 1 to {RATE_MAX}");
        ensure!(duration.as_secs() <= SECONDS_MAX, "a schedule can last at most {SECONDS_MAX} s");
        ensure!(worker < workers && workers <= CONNECTIONS_MAX, "there is no worker {worker} of {workers}");
        ensure!(
            (1..=CONNECTIONS_MAX).contains(&self.connections.len()),
            "a worker needs 1 to {CONNECTIONS_MAX} connections"
        );
        ensure!(!self.calls.is_empty(), "the schedule has no requests");
        Ok(())
    }
}

/// A line from a worker.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Report {
    /// The connections are open.
    Ready,
    /// The slice is over.
    Done(Box<OpenLoopDone>),
    /// A phase of a fleet is over.
    Phase(Tally),
    /// The worker gives up, for this reason.
    Failed(String),
}
