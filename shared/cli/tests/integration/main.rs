//! The command lines of the documentation must be accepted.

#![allow(clippy::unwrap_used, reason = "a test panics where it fails, in its helpers as well")]

mod documented;

use std::ffi::OsString;
use std::path::Path;

use tandem_admin::CommandLine;

/// Moves to the root of the workspace, where the documented commands run.
fn enter_workspace() {
    std::env::set_current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")).unwrap();
}

/// The words of a shell command, with a value for `$U` and a real file for a scenario of the reader's own.
fn words(line: &str) -> Vec<OsString> {
    let words = shlex::split(&line.replace("$U", "http://127.0.0.1:8848")).unwrap();
    let command = words.into_iter().take_while(|it| !["|", "||", "&&", "&", ">", ">>"].contains(&it.as_str()));
    let is_own = |word: &str| word.eq_ignore_ascii_case("mine.toml");
    command.map(|word| if is_own(&word) { "compat/cases/faults/pause.toml".into() } else { word.into() }).collect()
}

/// Why the program rejects a command line, if it does.
fn rejection(line: &str) -> Option<String> {
    if line.starts_with("tandem-server") {
        let error = tandem_cli::parse::<CommandLine>(words(line)).err().filter(clap::Error::use_stderr)?;
        return Some(tandem_cli::sentence(&error));
    }
    tandem::cli::validate(words(line)).err().map(|error| format!("{error:#}"))
}

#[test]
fn wrong_command_lines_are_rejected() {
    enter_workspace();
    for line in [
        "tandem bench latency --sample 3",
        "tandem bench latency 3xtandm",
        "tandem fault no-such-scenario",
        "tandem fault pause --set load.services=0",
        "tandem-server --standalone",
    ] {
        assert!(rejection(line).is_some(), "{line}");
    }
}
