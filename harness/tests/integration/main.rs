//! Tests that start whole clusters of Tandem, one program for all: linking a program takes longer than most of them run.

#![allow(clippy::unwrap_used, reason = "a test panics where it fails, in its helpers as well")]

use crate::common::{bench, options, results_in};

#[path = "../common/mod.rs"]
mod common;
mod compare;
mod conform;
mod containers;
mod engine;
mod fault;
mod flags;
mod fleet;
mod generated;
mod give_back;
mod mistakes;
mod official_clients;
mod rehearse;
mod released;
mod running;
mod scripts;
mod secrets;
mod tandem_cluster;
mod verify;
mod verify_addresses;
#[path = "../common/verifying.rs"]
mod verifying;
mod warm_up;
mod workers;
