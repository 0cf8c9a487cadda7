//! Finds the commit that this program was built from.

use std::path::{Path, PathBuf};
use std::process::Command;

/// The commit that this program was built from. When cargo runs it, `-dirty` marks a checkout with changed files.
pub(super) fn git_commit() -> String {
    let checkout = std::env::var_os("CARGO_MANIFEST_DIR").map(PathBuf::from);
    checkout.and_then(|it| commit_of(&it)).unwrap_or_else(|| tandem_cli::COMMIT.to_owned())
}

fn commit_of(directory: &Path) -> Option<String> {
    let git = |arguments: &[&str]| {
        let output = Command::new("git").arg("-C").arg(directory).args(arguments).output().ok()?;
        output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
    };
    let commit = git(&["rev-parse", "HEAD"])?;
    let changes = git(&["status", "--porcelain", "--untracked-files=no"])?;
    Some(if changes.is_empty() { commit } else { format!("{commit}-dirty") })
}
