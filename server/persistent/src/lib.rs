//! Persistent data: services, persistent instances and switches, which the consensus group `naming_persistent_service`
//! of all members keeps (compat/spec/jraft.md). A standalone node is a group of one. The consensus itself is the crate
//! `tandem-raft`.
//!
//! # Layout
//! - [`writer`]: persistent writes of this node and of other members
//! - [`state`]: the state machine: from log entries to services, instances and switches
//! - [`replica`]: runs the state machine in a node, and mends what is damaged meanwhile
//! - [`disk`]: log and snapshots at rest: reading, mending and replacing them
//! - [`backup`]: all data in one file
//! - [`cluster_id`]: which cluster a folder belongs to
//! - [`entries`]: entries for the log, and what must never get into it
//! - `plan`: the log entries that a write needs
//! - `persisted`: the part of a service that the group keeps
//! - [`locks`]: the rules for the locks of clients
//! - [`member`]: this node as a member of Raft groups: their files, their port, the voters
//! - [`messages`]: Nacos' own messages on the port of the group
//! - [`before_jraft`]: official members that still use the protocol before JRaft

pub mod backup;
pub mod before_jraft;
pub mod cluster_id;
pub mod disk;
pub mod entries;
pub mod locks;
pub mod member;
pub mod messages;
mod persisted;
mod plan;
pub mod replica;
pub mod state;
pub mod writer;
