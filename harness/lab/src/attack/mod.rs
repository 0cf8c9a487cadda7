//! Hostile clients: can a single host stop a node, or keep it from serving other hosts?
//!
//! While an attack runs, a normal client works at the same node from another address. The verdict rests on its calls.
//!
//! - [`catalogue`]: the attacks as data
//! - [`sender`]: connections that send an attack's bytes
//! - [`message`]: requests of all ports as bytes
//! - [`neighbour`]: the normal client
//! - [`judge`]: figures and verdicts from the normal client's calls, as pure functions
//! - [`session`]: every attack at every target

pub(crate) mod catalogue;
pub(crate) mod command;
pub(crate) mod judge;
pub(crate) mod message;
pub(crate) mod neighbour;
pub(crate) mod sender;
pub(crate) mod session;
