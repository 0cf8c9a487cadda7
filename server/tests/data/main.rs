//! Persistent data outlives upgrades, bad disks and lost machines, and moves in from Nacos. The nodes are processes,
//! as operators run them.
//!
//! A program of its own, because these tests keep all processors busy, and others wait for timers.

#![allow(clippy::unwrap_used, reason = "a test panics where it fails, in its helpers as well")]

mod backup;
mod console;
mod damage;
mod databases;
mod https;
mod later;
mod layouts;
mod long_lists;
#[allow(dead_code, reason = "the other test program uses the rest")]
#[path = "../integration/mariadb.rs"]
mod mariadb;
mod mending;
mod migrate;
mod moving;
mod node;
#[path = "../integration/postgres.rs"]
mod postgres;
#[allow(dead_code, reason = "the other test program uses the rest")]
#[path = "../integration/process.rs"]
mod process;
mod relay;
mod settings;
mod size;
mod versions;
