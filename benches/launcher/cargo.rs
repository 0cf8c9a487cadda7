//! Runs cargo from a bench, to measure another build than the one that the bench is part of.

use std::env;
use std::path::Path;
use std::process::Command;

/// The settings with which `cargo tandem` builds. The same settings let the benches reuse most of its libraries.
const QUICK_BUILD: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../harness/launcher/quick-build.toml");

/// `cargo bench --package tandem-benches` with the arguments of this process for the benches.
pub(crate) fn bench() -> Command {
    let mut cargo = Command::new(env!("CARGO"));
    // The harness has no benches. Selecting it gives most libraries the features that `cargo tandem` compiled.
    cargo.args(["bench", "--package", "tandem-benches", "--package", "tandem"]);
    cargo.args(["--config", QUICK_BUILD]);
    cargo.arg("--").args(env::args_os().skip(1).filter(|it| it != "--bench"));
    // A bench starts in the folder of its package, where a relative `CARGO_TARGET_DIR` would name another folder.
    if let Some(root) = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().find(|it| it.join("Cargo.lock").exists()) {
        cargo.current_dir(root);
    }
    // These variables describe this package. The TLS library would be compiled again because of them.
    for name in env::vars_os().filter_map(|(name, _)| name.into_string().ok()) {
        if name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_") {
            cargo.env_remove(name);
        }
    }
    cargo
}
