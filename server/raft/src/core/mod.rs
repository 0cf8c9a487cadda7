//! The consensus of a group, as SOFAJRaft does it, without any clock, socket or disk (compat/spec/jraft.md §5).
//!
//! # Layout
//! - [`types`]: indices, terms, peers, entries
//! - [`message`]: inputs and outputs of a member
//! - [`options`]: timeouts and limits
//! - [`store`]: interfaces of the log, the snapshots and the state machine
//! - [`member`]: one member, which handles one input at a time. Its parts: `election`, `follower`, `leader` (with
//!   `progress`), `newcomer` (has no log, or lost it) with `log_survey`, `reads`, `membership`, `plausible` (refuses impossible
//!   requests), and `log` (what the member knows of its log)
//! - [`reconcile`]: makes log and snapshot agree after a crash
//! - `simulation`: members in simulated worlds with faults, for tests; `script`: one member in a test

mod election;
mod follower;
mod leader;
mod log;
mod log_survey;
pub mod member;
mod membership;
pub(crate) mod memory;
pub mod message;
mod newcomer;
pub mod options;
mod plausible;
mod progress;
mod reads;
pub mod reconcile;
#[cfg(test)]
mod script;
#[cfg(test)]
mod simulation;
pub mod store;
pub mod types;

pub use member::Member;
pub use types::{Configuration, Entry, HardState, Index, Payload, PeerId, SnapshotMeta, Term};
