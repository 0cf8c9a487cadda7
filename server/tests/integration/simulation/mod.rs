//! Simulates the replication of ephemeral instances in clusters with faults.
//!
//! The code under test is the server itself: members and reports, registry, sessions, expiry, the cleaner, Distro, the protocol of
//! Nacos 2.x between members, and the whole request pipeline with the controllers. Only four things are simulated:
//! - the order of the Raft log;
//! - the network, which replaces sockets in [`tandem_common::peers::transport`], one request and its answer at a time;
//! - the clock: the paused clock of tokio, from which [`tandem_common::clock`] takes the wall time as well;
//! - randomness, drawn from the seed.
//!
//! A library that simulates TCP (turmoil) would include the HTTP client hyper and its pool. Both read the real clock,
//! and a byte stream per request makes a run several times as slow, in order to test hyper and not this program.
//! Instead, the effects of a connection on a request are drawn: refused, never connected, broken after the request was
//! read, silent, or abandoned by the caller.
//!
//! All nodes of a world share one thread and one runtime. Every task belongs to a node ([`tandem_common::simulation`]).
//! Killing a node drops its tasks at their awaits. Pausing it stops them there.
//!
//! A world follows from its seed alone, so a failure can be repeated (CONTRIBUTING.md).
//!
//! # Layout
//! - `network`: requests in progress
//! - `plan`: derives the properties of a world from its seed
//! - `clients`: clients that register, send beats, leave and die
//! - `connections`: gRPC clients, which move from node to node; `connection_checks`: their invariants
//! - `consumers`: subscribers of their services
//! - `operator`: changes of instances and services, which must stay; `raft`: the log that replicates them
//! - `nacos2`: a node in a cluster that came from Nacos 2.x
//! - `trouble`: starts and ends faults
//! - `checks`: the invariants
//! - `world`: puts everything together
//! - `tests`: many worlds, and servers with planted bugs; `stories`: single ones, step by step

mod checks;
mod clients;
mod connection_checks;
mod connections;
mod consumers;
mod nacos2;
mod network;
mod operator;
mod plan;
mod raft;
mod stories;
mod tests;
mod trouble;
mod world;
