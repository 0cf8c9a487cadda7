//! What the tests of all crates share. This crate depends on neither the server nor the harness.

#![allow(clippy::unwrap_used, reason = "a test panics where it fails, in its helpers as well")]

#[cfg(feature = "programs")]
pub mod browser;
#[cfg(feature = "programs")]
mod installed;
#[cfg(feature = "programs")]
pub mod mariadb;
#[cfg(feature = "programs")]
pub mod postgres;
pub mod process;
mod skip;
#[cfg(feature = "programs")]
pub mod slapd;
pub mod sweep;
pub mod wait;

pub use skip::{Need, skip};
