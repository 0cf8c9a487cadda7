//! Finds the commit that the programs are built from. It reads git's files itself, because images build without git.

use std::fs::read_to_string;
use std::path::Path;

fn main() {
    println!("cargo:rerun-if-env-changed=TANDEM_COMMIT");
    let commit = match std::env::var("TANDEM_COMMIT").unwrap_or_default().as_str() {
        // A stamp that follows the checkout would compile both programs and their tests again after every commit.
        "" if std::env::var("PROFILE").is_ok_and(|it| it == "debug") => "dev".to_owned(),
        "" | "HEAD" => of_checkout().unwrap_or_else(|| "unknown".to_owned()),
        given => given.to_owned(),
    };
    let commit = commit.trim();
    println!("cargo:rustc-env=COMMIT={commit}");
    println!("cargo:rustc-env=SHORT_COMMIT={}", commit.get(..7).unwrap_or(commit));
}

fn of_checkout() -> Option<String> {
    // In a linked worktree, `.git` is a file that names the folder, and the branches are in the main checkout.
    let own = match read_to_string("../../.git") {
        Ok(link) => Path::new("../..").join(link.strip_prefix("gitdir:")?.trim()),
        Err(_) => "../../.git".into(),
    };
    let common = own.join(read_to_string(own.join("commondir")).unwrap_or_default().trim());
    let head = watched(&own.join("HEAD"))?;
    let Some(branch) = head.strip_prefix("ref:").map(str::trim) else { return Some(head) };
    watched(&common.join(branch)).or_else(|| {
        // The next commit gives the branch a file of its own.
        println!("cargo:rerun-if-changed={}", common.join("refs/heads").display());
        let packed = watched(&common.join("packed-refs"))?;
        packed.lines().find_map(|line| Some(line.strip_suffix(branch)?.strip_suffix(' ')?.to_owned()))
    })
}

/// Reads a file, and has cargo build again when it changes.
fn watched(path: &Path) -> Option<String> {
    let text = read_to_string(path).ok()?;
    println!("cargo:rerun-if-changed={}", path.display());
    Some(text)
}
