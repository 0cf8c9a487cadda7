//! Stateful differential testing. Generated sequences of calls are sent to a reference and a subject at the same time,
//! and every answer is compared. A sequence with a difference is shrunk to the shortest one that still shows it, and
//! written as a case file.
//!
//! - `operation`: one call
//! - `values`, `generator`: parameter values, and sequences from a seed
//! - `writing`: different spellings of the same request
//! - `known`: rules for accepted differences
//! - `pair`: sends a call to both servers
//! - `play`: runs a sequence at both servers
//! - `shrink`: finds the shortest sequence with the same difference
//! - `keep`: writes a difference as a case file
//! - `switches`: turns health checks off, and resets changed switches
//! - [`session`]: runs many sequences
//! - `later`: sequences of gRPC clients and an operator, for Nacos 2.x

pub(crate) mod generator;
pub mod keep;
pub(crate) mod known;
pub mod later;
pub(crate) mod operation;
pub(crate) mod pair;
pub mod play;
pub mod session;
pub(crate) mod shrink;
pub(crate) mod switches;
mod values;
pub(crate) mod writing;
