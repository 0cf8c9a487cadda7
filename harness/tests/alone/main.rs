//! Tests with short timeouts, which other tests would make them miss. Cargo runs one test program at a time, so no
//! other test waits for them.

#![allow(clippy::unwrap_used, reason = "a test panics where it fails, in its helpers as well")]

use parking_lot::{RwLock, RwLockReadGuard, RwLockWriteGuard};

mod capacity;
#[path = "../common/mod.rs"]
#[allow(dead_code, reason = "the other test programs use the rest")]
mod common;
mod nemesis;

static MACHINE: RwLock<()> = RwLock::new(());

/// Keeps the other tests of this program from running.
fn alone() -> RwLockWriteGuard<'static, ()> {
    MACHINE.write()
}

/// For a test that only waits for conditions. Such tests run side by side, while none runs [`alone`].
fn beside_others() -> RwLockReadGuard<'static, ()> {
    MACHINE.read_recursive()
}
