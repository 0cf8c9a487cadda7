//! Log and snapshots at rest (docs/upgrade.md). Everything here blocks.
//!
//! # Layout
//! - [`folder`]: where they are; seeding a new folder, and setting one aside
//! - `snapshots`: the files of a snapshot
//! - `replay`: the state after an entry, from a snapshot and the log
//! - `open`: examines a folder at the start, and mends its snapshot
//! - [`salvage`]: what a stopped node's folder holds, damaged or not

pub mod folder;
pub(crate) mod open;
pub(crate) mod replay;
pub mod salvage;
pub(crate) mod snapshots;
