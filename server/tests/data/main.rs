//! Persistent data outlives upgrades, bad disks and lost machines, and moves in from Nacos. The nodes are processes,
//! as operators run them.
//!
//! A program of its own, because these tests keep all processors busy, and others wait for timers.

#![allow(clippy::unwrap_used, reason = "a test panics where it fails, in its helpers as well")]

#[macro_use]
mod kinds;

mod access;
mod agreement;
mod ai;
mod ai_races;
mod allowances;
mod audit;
mod backup;
mod cleaning;
mod clients;
mod collations;
mod commands;
mod compat;
mod console;
mod console_port;
mod damage;
mod databases;
mod edits;
mod finish;
mod first_minute;
mod foreign;
mod gray;
mod health;
mod health_checks;
mod https;
mod instance_memory;
mod istio;
mod joining;
mod later;
mod layouts;
mod ldap;
mod library;
mod limits;
mod loading;
mod locks;
mod long_lists;
mod mending;
mod metrics;
mod migrate;
mod moving;
mod nacos2;
mod named_targets;
mod namespaces;
#[path = "../support/node.rs"]
mod node;
mod operations;
mod operators;
mod oversized;
mod peer_tls;
mod ports;
mod postgres;
mod reach;
mod relay;
mod release_history;
mod released;
mod restarts;
mod rotation;
mod rows;
mod settings;
mod silence;
mod sites;
mod size;
mod slips;
mod upgrade;
mod versions;
