//! The tests that start real Nacos. They need a JDK and Maven, so a plain `cargo test` leaves them out:
//! `cargo test --workspace --test jvm` runs them. Those that take minutes are ignored here, and `.ci/nightly` runs them.

#![allow(clippy::unwrap_used, reason = "a test panics where it fails, in its helpers as well")]

use tandem_test_support::{Need, skip};
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::common::options;

#[path = "../common/mod.rs"]
#[allow(dead_code, reason = "the other test programs use the rest")]
mod common;
mod console;
mod doctor;
mod generated;
mod growth;
mod hung_start;
mod mixed_2;
mod moving_in;
mod persistent;
mod rehearse;
mod verify;
#[path = "../common/verifying.rs"]
mod verifying;

/// Two tests run beside each other, since a starting JVM takes a core. A test with short timeouts takes both permits.
static PROCESSORS: Semaphore = Semaphore::const_new(ALL_PROCESSORS as usize);
const ALL_PROCESSORS: u32 = 2;

/// The permit for a test with real Nacos. If it cannot be started here, says so, or fails when
/// `TANDEM_REQUIRE_REFERENCE=1`.
async fn reference() -> Option<SemaphorePermit<'static>> {
    let machine = tandem::doctor::doctor(None).await;
    machine.require().unwrap();
    let is_real = machine.reference().is_real();
    if !is_real {
        skip(Need::Reference, "no JDK and Maven, Docker or distribution to take real Nacos from");
        return None;
    }
    Some(PROCESSORS.acquire().await.unwrap())
}
