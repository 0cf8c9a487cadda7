//! What the test programs of the harness share.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use tandem::results::Results;
use tandem_conformance::random::session::Options;
use tandem_targets::{Cluster, LaunchOptions, Mode, Progress, launch};
use tandem_test_support::wait::PATIENCE;
use tempfile::TempDir;

/// Shows each repeated start of real Nacos, also in a test that passes.
struct Restarts;

impl Progress for Restarts {
    fn line(&self, text: &str) {
        if text.ends_with("started again") {
            // The test runner captures `eprintln!`, but no direct write.
            std::io::stderr().write_all(format!("\n{text}\n").as_bytes()).unwrap();
        }
    }

    fn status(&self, _: &str) {}
}

/// The usual options, with the program that gives everything back when the tests are killed. No test here measures real
/// Nacos.
pub(crate) fn options() -> LaunchOptions {
    let guard_program = Some(PathBuf::from(env!("CARGO_BIN_EXE_tandem")));
    LaunchOptions { guard_program, progress: Arc::new(Restarts), quick_java: true, ..LaunchOptions::default() }
}

/// The results that a command left in this folder.
pub(crate) fn results_in(folder: &Path) -> Results {
    serde_json::from_slice(&std::fs::read(folder.join("results.json")).unwrap()).unwrap()
}

/// Runs `tandem bench`, which must succeed. Returns its folder, its output and its results.
pub(crate) fn bench(arguments: &[&str]) -> (TempDir, String, Results) {
    let out = tempfile::tempdir().unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_tandem"));
    let done = command.arg("bench").args(arguments).arg("--out").arg(out.path()).output().unwrap();
    let said = String::from_utf8_lossy(&done.stdout).into_owned();
    assert!(done.status.success(), "{said}\n{}", String::from_utf8_lossy(&done.stderr));
    let results = results_in(out.path());
    (out, said, results)
}

/// A standalone server for generated requests.
pub(crate) async fn started(spec: &str) -> Cluster {
    let options =
        LaunchOptions { ready_timeout: PATIENCE, single_mode: Mode::Standalone, heap_mb: Some(384), ..options() };
    launch(&spec.parse().unwrap(), &options).await.unwrap()
}

/// So many generated requests, from a fixed seed.
pub(crate) fn plan(operations: u64) -> Options {
    Options { seed: 11, operations, plain: false, sequences: None, out: None, progress: None }
}
