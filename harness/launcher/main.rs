//! Builds a program of the harness together with the server, and runs it. The first argument is its name.
//!
//! `cargo run` builds one program. Two builds in a row would each leave a core idle at their end.

use std::env;
use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::{Command, ExitCode};

/// The exit code of a run that could not take place.
const COULD_NOT_RUN: u8 = 2;

/// The settings that leave code unoptimised which no measurement runs.
const QUICK_BUILD: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/quick-build.toml");

fn main() -> io::Result<ExitCode> {
    let mut arguments = env::args_os().skip(1);
    let program = arguments.next().ok_or_else(|| io::Error::other("run this as `cargo tandem` or `cargo lab`"))?;
    let mut build = Command::new(env!("CARGO"));
    build.args(["build", "--release", "--bins", "--package", "tandem-server", "--package", "tandem"]);
    build.arg("--package").arg(&program);
    build.args(["--config", QUICK_BUILD]);
    // These variables describe this package. The TLS library would be compiled again because of them.
    for name in env::vars_os().filter_map(|(name, _)| name.into_string().ok()) {
        if name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_") {
            build.env_remove(name);
        }
    }
    if !build.status()?.success() {
        return Ok(ExitCode::from(COULD_NOT_RUN));
    }
    Err(Command::new(env::current_exe()?.with_file_name(program)).args(arguments).exec())
}
