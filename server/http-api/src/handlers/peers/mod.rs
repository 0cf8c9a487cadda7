//! The messages of other members.
//!
//! # Layout
//! - `distro`: the lists of instances and their checksums, as Nacos 1.4 sends them; `health_report`: the health of persistent instances
//! - `tandem`: the changes, writes and heartbeats of other Tandem nodes
//! - `report`: what a member says about itself and its changes; `questions`: what it asks about this node

pub(crate) mod distro;
pub(crate) mod health_report;
pub(crate) mod questions;
pub(crate) mod report;
pub(crate) mod tandem;
