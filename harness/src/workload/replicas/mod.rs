//! Do all nodes of a cluster hold the same? Every node's whole content is read over the wire and compared.
//!
//! - [`content`]: the data of one node, without `lastBeat` and other time stamps
//! - [`read`]: reads this data from a node
//! - `checksum`, [`ring`]: the checksum of an instance list and the owner of a service, computed like official nodes
//! - [`differ`]: compares nodes with each other, store and registry of a node, and nodes with the expected data
//! - [`members`]: compares the member lists
//!
//! A service without instances counts as absent, because each node removes empty services at its own time.
//! The compared checksum is that of the instance list, which nodes send each other
//! (`compat/spec/distro.md` §3). The checksum of a *service* is not compared: official members disagree on it for
//! services with two clusters (`compat/DIFFERENCES.md` B5).

pub(crate) mod checksum;
pub mod content;
pub mod differ;
pub mod members;
pub mod read;
pub mod ring;

#[cfg(test)]
mod tests;
