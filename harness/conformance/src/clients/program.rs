//! Runs a client program with a time limit, and always kills it and its children afterwards.

use std::fs::File;
use std::io::Read;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result};
use tandem_targets::guard::Guard;
use tandem_targets::process::{Running, tail};
use tokio::time::Instant;

use super::install::Installed;
use super::judge::Ran;
use super::script;

/// Timeout of a program. A successful run takes 25 s. All waits of the script together are shorter than this limit, so
/// only a hanging program exceeds it.
const LIMIT: Duration = Duration::from_secs(150);

/// Maximum amount of output that is read, in bytes.
const PRINTED_MAX: u64 = 4 << 20;

/// Arguments of a program.
#[derive(Debug)]
pub(super) struct Errand<'a> {
    pub(super) write: &'a str,
    pub(super) subscribe: &'a str,
    pub(super) namespace: &'a str,
    pub(super) service: &'a str,
    pub(super) group: &'a str,
    /// A service that the node written to is not responsible for, where there is another node.
    pub(super) large: &'a str,
    /// Addresses of all nodes that serve the client.
    pub(super) nodes: &'a str,
    /// User and password, for servers with logins.
    pub(super) login: Option<(&'a str, &'a str)>,
    /// The part in a meeting, which replaces the script.
    pub(super) meet: Option<Meet>,
}

/// The part of a program in a meeting.
#[derive(Debug, Clone, Copy)]
pub(super) enum Meet {
    /// Registers an instance and answers a call.
    Register,
    /// Waits for the instance and calls it.
    Find,
}

/// Runs the program in its own directory `dir`.
pub(super) async fn run(installed: &Installed, errand: &Errand<'_>, dir: &Path, guard: &Guard) -> Result<Ran> {
    std::fs::create_dir_all(dir).with_context(|| format!("cannot create {}", dir.display()))?;
    let (output, errors) = (dir.join("output"), dir.join("errors"));
    let create = |path: &Path| File::create(path).with_context(|| format!("cannot write {}", path.display()));
    let mut command = installed.command();
    command
        .args(["--write", errand.write, "--subscribe", errand.subscribe])
        .args(["--namespace", errand.namespace, "--service", errand.service, "--group", errand.group])
        .args(["--large", errand.large, "--nodes", errand.nodes])
        .args(errand.login.iter().flat_map(|(user, password)| ["--user", *user, "--password", *password]))
        .args(errand.meet.iter().flat_map(|it| {
            let part = match it {
                Meet::Register => "register",
                Meet::Find => "find",
            };
            ["--meet", part]
        }))
        .current_dir(dir)
        .stdin(Stdio::null())
        .stdout(create(&output)?)
        .stderr(create(&errors)?);
    let mut running = Running::spawn(command, guard)?;
    let deadline = Instant::now() + LIMIT;
    let end = loop {
        match running.ended() {
            // Programs exit with 1 after a failed step.
            Some(status) if matches!(status.code(), Some(0 | 1)) => break None,
            Some(status) => break Some(status.to_string()),
            None if Instant::now() > deadline => break Some(format!("did not finish within {} s", LIMIT.as_secs())),
            None => tokio::time::sleep(Duration::from_millis(20)).await,
        }
    };
    running.kill();
    guard.forget(running.pid());
    let mut printed = Vec::new();
    let file = File::open(&output).context("cannot read what a program printed")?;
    file.take(PRINTED_MAX).read_to_end(&mut printed).context("cannot read what a program printed")?;
    let lines = script::lines(&String::from_utf8_lossy(&printed));
    Ok(Ran { lines, end, said: tail(&errors, 3) })
}
