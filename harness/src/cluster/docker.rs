//! Nodes as containers of any image that takes the official image's variables.
//!
//! Containers share the host's network: members, clients and UDP push then reach each other by the same addresses as
//! with processes, and containers and processes can form one cluster. Each carries a label with the run that owns it,
//! by which it is found again whatever happens to the harness.

mod image;
mod sweep;

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::Context;
use tandem_docker::Request;

use super::options::LaunchOptions;
use super::process::GRACE;
use super::seat::{Seat, lines};
use crate::cluster::guard::Guard;

pub(crate) use image::{Contents, contents, official_tag};
pub(crate) use sweep::{remove_containers_of, sweep};
pub(crate) use tandem_docker::Engine;

/// Label with the id of the run.
const LABEL: &str = "org.tandem.run";

/// Label with the machine and the namespace to which the process id in a run's id belongs.
const PLACE_LABEL: &str = "org.tandem.place";

/// Home directory in the official image and its replacements.
const HOME: &str = "/home/nacos";

/// The member list, below [`HOME`].
const MEMBERS_FILE: &str = "conf/cluster.conf";

/// The members, separated by blanks; images write them to `cluster.conf` at every start.
const MEMBERS_VARIABLE: &str = "NACOS_SERVERS";

/// The container of one node.
#[derive(Debug)]
pub(crate) struct Container {
    handle: tandem_docker::Container,
    pub(crate) pid: Option<u32>,
    /// Whether the harness stopped it.
    is_ended: bool,
}

impl Container {
    /// Creates and starts the container of one node. Where `first_members` are given, it knows those at first, and
    /// others as soon as [`Self::write_members`] names them.
    pub(crate) async fn start(
        image: &str,
        seat: &Seat,
        first_members: Option<&BTreeSet<String>>,
        options: &LaunchOptions,
        guard: &Guard,
    ) -> anyhow::Result<Self> {
        let engine = Engine::connect().await?;
        guard.containers();
        let handle = engine.start(request(image, seat, first_members, options, guard.run())).await?;
        let pid = handle.pid().await;
        Ok(Self { handle, pid, is_ended: false })
    }

    /// Starts the same container again, with its files.
    pub(crate) async fn restart(&mut self) -> anyhow::Result<()> {
        self.handle.restart().await?;
        self.is_ended = false;
        self.pid = self.handle.pid().await;
        Ok(())
    }

    fn end(&mut self) {
        self.pid = None;
        self.is_ended = true;
    }

    /// SIGTERM, and SIGKILL after the grace time.
    pub(crate) async fn stop(&mut self) -> anyhow::Result<()> {
        self.end();
        self.handle.stop(GRACE).await
    }

    pub(crate) async fn kill(&mut self) -> anyhow::Result<()> {
        self.end();
        self.handle.kill().await
    }

    pub(crate) async fn pause(&self) -> anyhow::Result<()> {
        self.handle.pause().await
    }

    pub(crate) async fn resume(&self) -> anyhow::Result<()> {
        self.handle.resume().await
    }

    /// Whether the container has ended without being stopped.
    pub(crate) async fn ended_by_itself(&self) -> bool {
        !self.is_ended && !self.handle.is_running().await
    }

    /// The whole output so far.
    pub(crate) async fn output(&self) -> Vec<u8> {
        self.handle.output().await
    }

    /// Writes the list of members; a running node reads it as soon as it changes (`compat/spec/membership.md` §2.1).
    pub(crate) async fn write_members(&self, members: &BTreeSet<String>) -> anyhow::Result<()> {
        self.handle.write(HOME, MEMBERS_FILE, lines(members).as_bytes()).await
    }

    /// Copies `logs/` and `conf/` to `dest`, and the output to `dest/logs/stdout.log`. A part that the image does not
    /// have is left out.
    pub(crate) async fn keep(&self, dest: &Path) -> anyhow::Result<()> {
        let logs = dest.join("logs");
        std::fs::create_dir_all(&logs).with_context(|| format!("cannot create {}", logs.display()))?;
        for part in ["logs", "conf"] {
            self.handle.copy_out(&format!("{HOME}/{part}"), dest).await?;
        }
        let output = logs.join("stdout.log");
        std::fs::write(&output, self.output().await).with_context(|| format!("cannot write {}", output.display()))
    }

    pub(crate) async fn remove(self) -> anyhow::Result<()> {
        self.handle.remove().await
    }
}

/// Variables of the official image (`compat/spec/reference-targets.md` §8).
fn variables(seat: &Seat, options: &LaunchOptions) -> Vec<(&'static str, String)> {
    let mut variables = vec![
        ("NACOS_SERVER_IP", seat.ip.clone()),
        ("PREFER_HOST_MODE", "ip".to_owned()),
        ("NACOS_APPLICATION_PORT", seat.port.to_string()),
    ];
    if seat.standalone {
        variables.push(("MODE", "standalone".to_owned()));
    } else {
        variables.push(("MODE", "cluster".to_owned()));
        variables.push((MEMBERS_VARIABLE, seat.members.join(" ")));
        variables.push(("EMBEDDED_STORAGE", "embedded".to_owned()));
    }
    let heap = seat.heap_mb.unwrap_or(512);
    variables.push(("JVM_XMS", format!("{heap}m")));
    variables.push(("JVM_XMX", format!("{heap}m")));
    variables.push(("JVM_XMN", format!("{}m", heap / 2)));
    let asked: Vec<String> = options.properties_of(seat.index).map(|(key, value)| format!("--{key}={value}")).collect();
    if !asked.is_empty() {
        // Appended behind the jar, where Spring reads them as arguments.
        variables.push(("JAVA_OPT_EXT", asked.join(" ")));
    }
    variables
}

/// The images write `cluster.conf` from `NACOS_SERVERS` at every start. A list that changes while the node runs, and
/// must still be there when it is started again, is therefore given as the file alone.
fn request(
    image: &str,
    seat: &Seat,
    first_members: Option<&BTreeSet<String>>,
    options: &LaunchOptions,
    run: &str,
) -> Request {
    let mut variables = variables(seat, options);
    variables.retain(|(name, _)| first_members.is_none() || *name != MEMBERS_VARIABLE);
    Request {
        image: image.to_owned(),
        labels: vec![(LABEL, run.to_owned()), (PLACE_LABEL, sweep::place())],
        variables,
        files: first_members
            .map(|members| (format!("{HOME}/{MEMBERS_FILE}"), lines(members).into_bytes()))
            .into_iter()
            .collect(),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn a_cluster_node_gets_the_official_variables() {
        let members = vec!["127.0.0.1:14001".to_owned(), "127.0.0.1:14002".to_owned()];
        let mut seat = Seat { port: 14_001, members, heap_mb: Some(384), ..Seat::default() };
        let given: BTreeMap<_, _> = variables(&seat, &LaunchOptions::default()).into_iter().collect();
        assert_eq!(given["NACOS_SERVERS"], "127.0.0.1:14001 127.0.0.1:14002");
        assert_eq!((given["EMBEDDED_STORAGE"].as_str(), given["MODE"].as_str()), ("embedded", "cluster"));
        assert_eq!((given["JVM_XMX"].as_str(), given["NACOS_APPLICATION_PORT"].as_str()), ("384m", "14001"));
        seat.standalone = true;
        let alone: BTreeMap<_, _> = variables(&seat, &LaunchOptions::default()).into_iter().collect();
        assert!(alone["MODE"] == "standalone" && !alone.contains_key("NACOS_SERVERS"));
    }
}
