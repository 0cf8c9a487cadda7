//! Consensus in the dialect of SOFAJRaft: members of this crate and of a Java program can form one group
//! (compat/spec/jraft.md). Commands and snapshots are opaque bytes, and only the application knows their meaning.
//!
//! # Layout
//! - [`core`]: the consensus as a step function, without clock, sockets and disk, and its simulator
//! - [`driver`]: runs a member: its threads and its calls
//! - [`transport`]: JRaft's gRPC, as client and as server
//! - [`store`]: term, vote and log on disk
//! - [`snapshot`]: snapshots on disk
//! - [`mod@format`]: the version of everything on disk
//! - [`fuzz`]: fuzz targets for everything that reads foreign bytes
//! - [`paced`]: large files that must not hold up the log
//! - [`private`]: files that only the user of this program may read
//! - `folders`: directories that outlast a loss of power
//! - `crc`: the checksum of log entries

pub mod core;
mod crc;
pub mod driver;
mod folders;
pub mod format;
pub mod fuzz;
pub mod paced;
pub mod private;
pub mod snapshot;
pub mod store;
pub mod transport;

pub use core::{Configuration, Entry, Index, Payload, PeerId, SnapshotMeta, Term};
