//! Tests of whole nodes on loopback, one program for all: linking a program takes longer than most of them run.

#![allow(clippy::unwrap_used, reason = "a test panics where it fails, in its helpers as well")]

mod adapters;
mod api_reference;
mod auth;
mod command_line;
mod config;
mod connection;
mod container_start;
mod distro;
mod durability;
mod growth;
mod grpc;
mod health_check;
mod http;
mod limits;
mod membership;
mod metrics;
mod naming_differences;
#[path = "../support/node.rs"]
mod node;
mod old_release;
mod peer_stream;
mod permissions;
mod scaling;
mod simulation;
mod storages;
mod wire;
