//! Tests that start whole clusters, one program for all: linking a program takes longer than most of them run.

#![allow(clippy::unwrap_used, reason = "a test panics where it fails, in its helpers as well")]

use std::path::{Path, PathBuf};
use std::process::Command;

use tandem::cluster::LaunchOptions;
use tandem::doctor::doctor;
use tandem::results::Results;
use tandem_test_support::{Need, skip};
use tempfile::TempDir;
use tokio::sync::{Semaphore, SemaphorePermit};

mod agreement;
mod beside_nacos;
mod compare;
mod containers;
mod fault;
mod generated;
mod give_back;
mod layers;
mod mixed_2;
mod moving_in;
mod nemesis;
mod official_clients;
mod released;
mod running;
mod selftest;
mod tandem_cluster;
mod workers;

/// The usual options, with the program that gives everything back when the tests are killed. No test here measures real
/// Nacos.
fn options() -> LaunchOptions {
    let guard_program = Some(PathBuf::from(env!("CARGO_BIN_EXE_tandem")));
    LaunchOptions { guard_program, quick_java: true, ..LaunchOptions::default() }
}

/// The results that a command left in this folder.
fn results_in(folder: &Path) -> Results {
    serde_json::from_slice(&std::fs::read(folder.join("results.json")).unwrap()).unwrap()
}

/// Runs `tandem bench`, which must succeed. Returns its folder, its output and its results.
fn bench(arguments: &[&str]) -> (TempDir, String, Results) {
    let out = tempfile::tempdir().unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_tandem"));
    let done = command.arg("bench").args(arguments).arg("--out").arg(out.path()).output().unwrap();
    let said = String::from_utf8_lossy(&done.stdout).into_owned();
    assert!(done.status.success(), "{said}\n{}", String::from_utf8_lossy(&done.stderr));
    let results = results_in(out.path());
    (out, said, results)
}

/// Limits the tests that keep processors busy. Two with real Nacos or a fault scenario run beside each other; a test that
/// measures latencies takes both permits. Most other tests wait for something and need none.
static PROCESSORS: Semaphore = Semaphore::const_new(ALL_PROCESSORS as usize);
const ALL_PROCESSORS: u32 = 2;

/// A permit for a test that starts real Nacos or a fault scenario.
async fn processor() -> SemaphorePermit<'static> {
    PROCESSORS.acquire().await.unwrap()
}

/// The permit for a test with real Nacos. If it cannot be started here, says so, or fails when
/// `TANDEM_REQUIRE_REFERENCE=1`.
async fn reference() -> Option<SemaphorePermit<'static>> {
    let machine = doctor(None).await;
    machine.require().unwrap();
    let is_real = machine.reference().is_real();
    if !is_real {
        skip(Need::Reference, "no JDK and Maven, Docker or distribution to take real Nacos from");
        return None;
    }
    Some(processor().await)
}
