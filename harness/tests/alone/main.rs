//! Tests with short timeouts, which other tests would make them miss. Cargo runs one test program at a time, and this one
//! runs one test at a time, so no other test waits for them.

#![allow(clippy::unwrap_used, reason = "a test panics where it fails, in its helpers as well")]

use parking_lot::{Mutex, MutexGuard};

mod agreement;
mod capacity;
#[path = "../common/mod.rs"]
#[allow(dead_code, reason = "the other test programs use the rest")]
mod common;
mod nemesis;

/// Keeps the other tests of this program from running.
fn alone() -> MutexGuard<'static, ()> {
    static TURN: Mutex<()> = Mutex::new(());
    TURN.lock()
}
