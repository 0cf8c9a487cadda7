//! Changes of services and instances by clients, operators and the consensus group.
//!
//! # Layout
//! - [`consistency`]: decides which writes the consensus group must commit first
//! - [`instances`]: registration, deregistration, patches, health set by hand; `instance_id`: the ids they get
//! - [`registrations`]: the same writes by the rules of Nacos 2.x
//! - [`beat`]: heartbeats of clients
//! - [`metadata_batch`]: metadata of many instances at once
//! - [`services`], [`clusters`]: settings of services and clusters

pub mod beat;
pub mod clusters;
pub mod consistency;
mod instance_id;
pub mod instances;
pub mod metadata_batch;
pub mod registrations;
pub mod services;
