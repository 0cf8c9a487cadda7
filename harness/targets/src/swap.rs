//! Replaces a member of Nacos 2.x or 3.x as `docs/move-from-nacos.md` says. Tandem gets a new home with a copy of `conf/`,
//! and is checked while the official node still runs. That node returns to the home that it has left.

use std::collections::BTreeSet;
use std::fs::OpenOptions;
use std::io::Write as _;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};

use super::local::Process;
use super::process::{self, CommandLine};
use super::reconfigure::find_one;
use super::runtime::Runtime;
use super::seat::Seat;
use super::spec::Kind;
use super::{Cluster, LaunchOptions, NOT_OURS, Node, NodeKind};
use crate::guard::Guard;

/// Time limit of `tandem-server check`, which waits for members and for the database.
const CHECK_LIMIT: Duration = Duration::from_secs(60);

/// Lines of its output that are read: its findings, without the settings.
const FINDINGS: usize = 12;

/// Its last line for a node that is fit.
const CAN_JOIN: &str = "this node can join";

/// The beginning of the setting that it advises when applications would be locked out.
const ALLOW: &str = "tandem.auth.allow=";

/// A node that has given up its seat.
#[derive(Debug)]
pub(super) struct Retired {
    pub(super) seat: usize,
    node: Node,
    pub(super) runtime: Box<dyn Runtime>,
}

/// What `tandem-server check` has told the operator.
#[derive(Debug, Clone, Default)]
pub struct Findings {
    /// The lines that were added to the settings.
    pub lines: BTreeSet<String>,
    pub warnings: BTreeSet<String>,
}

/// What takes a seat.
#[derive(Debug)]
pub enum Successor {
    /// A Tandem node that has passed its check.
    Checked(Box<(Node, CommandLine)>),
    /// The official node that had the seat before.
    Returning,
    /// A node with an empty folder.
    Empty(Kind),
}

impl Cluster {
    /// Prepares a node of this kind for seat `i`, whose node goes on running.
    pub async fn successor(&self, i: usize, kind: &Kind, options: &LaunchOptions) -> Result<Successor> {
        let is_official = self.node(i)?.kind == NodeKind::Nacos;
        match kind {
            Kind::Tandem if is_official && self.shared.is_some() => self.checked(i, options).await,
            Kind::Nacos(None) if !is_official && self.retired_official(i).is_some() => Ok(Successor::Returning),
            _ => Ok(Successor::Empty(kind.clone())),
        }
    }

    /// Stops node `i` and starts its successor. Returns when the old node had ended. Does not wait until the cluster
    /// is ready.
    pub async fn hand_over(&mut self, i: usize, successor: Successor, options: &LaunchOptions) -> Result<Instant> {
        let guard = self.guard.clone().with_context(|| format!("{} {NOT_OURS}", self.target))?;
        let (mut node, mut runtime) = match successor {
            Successor::Empty(kind) => return self.replace_by_empty(i, &kind, options).await,
            Successor::Checked(checked) => {
                self.stop_node(i).await?;
                (checked.0, Box::new(Process::spawn(checked.1, &guard)?) as Box<dyn Runtime>)
            }
            Successor::Returning => {
                self.stop_node(i).await?;
                let position =
                    self.retired_official(i).context("no Nacos node has had this position in the member list")?;
                let Retired { node, mut runtime, .. } = self.retired.remove(position);
                runtime.start().await?;
                (node, runtime)
            }
        };
        if let (Some(seated), Some(running)) = (self.nodes.get_mut(i), self.runtimes.get_mut(i)) {
            std::mem::swap(seated, &mut node);
            std::mem::swap(running, &mut runtime);
        }
        self.retired.push(Retired { seat: i, node, runtime });
        self.update_pid(i);
        Ok(Instant::now())
    }

    /// What `tandem-server check` has said before the replacements.
    pub fn findings_of_checks(&self) -> Findings {
        self.findings.lock().clone()
    }

    fn retired_official(&self, i: usize) -> Option<usize> {
        self.retired.iter().position(|it| it.seat == i && it.node.kind == NodeKind::Nacos)
    }

    async fn checked(&self, i: usize, options: &LaunchOptions) -> Result<Successor> {
        let (options, official) = (&self.with_shared(options), self.seat(i, options)?);
        let guard = self.guard.as_ref().with_context(|| format!("{} {NOT_OURS}", self.target))?;
        let launcher = find_one(&Kind::Tandem, options, guard).await?;
        let home = official.home.with_file_name(format!("node{i}-tandem-{}", self.retired.len()));
        let seat = Seat { home, ..official.clone() };
        std::fs::create_dir_all(seat.logs()).context("cannot create the home directory of the Tandem node")?;
        super::local::copy_tree(&official.home.join("conf"), &seat.home.join("conf")).context("cannot copy conf/")?;
        let command = launcher.command(&seat, options, self)?;
        let mut findings = check(&command, guard).await?;
        if let Some(line) = advice(&findings) {
            options
                .progress
                .line(&format!("{}: adding {line} to node {i}, as tandem-server check advises", self.target));
            let file = OpenOptions::new().append(true).open(seat.home.join("conf/application.properties"));
            file.and_then(|mut it| writeln!(it, "{line}")).context("cannot add the setting")?;
            self.findings.lock().lines.insert(line.to_owned());
            findings = check(&command, guard).await?;
        }
        self.findings
            .lock()
            .warnings
            .extend(findings.lines().filter(|it| it.starts_with("warning:")).map(str::to_owned));
        ensure!(
            findings.ends_with(CAN_JOIN),
            "tandem-server check does not confirm that node {i} can join:\n{findings}"
        );
        Ok(Successor::Checked(Box::new((launcher.describe(&seat, options)?, command))))
    }
}

/// Runs `check` with the flags of the node. Returns the end of its output, and of a failure its exit code.
async fn check(node: &CommandLine, guard: &Guard) -> Result<String> {
    let output = node.output.with_file_name("check.log");
    let _ = std::fs::remove_file(&output);
    let args = std::iter::once("check".into()).chain(node.args.iter().cloned()).collect();
    let (mut running, begun) =
        (CommandLine { args, output: output.clone(), ..node.clone() }.spawn(guard)?, Instant::now());
    let status = loop {
        match running.ended() {
            Some(status) => break status,
            None if begun.elapsed() > CHECK_LIMIT => bail!("tandem-server check did not finish: {}", findings(&output)),
            None => tokio::time::sleep(Duration::from_millis(50)).await,
        }
    };
    guard.forget(running.pid());
    Ok(if status.success() { findings(&output) } else { format!("{}\n{status}", findings(&output)) })
}

fn findings(output: &Path) -> String {
    let is_setting = |line: &&str| line.starts_with("  ") && line.contains(" = ");
    Vec::from_iter(process::tail(output, FINDINGS).trim_end().lines().filter(|it| !is_setting(it))).join("\n")
}

fn advice(findings: &str) -> Option<&str> {
    findings
        .lines()
        .filter(|it| it.starts_with("error:"))
        .flat_map(str::split_whitespace)
        .find(|it| it.starts_with(ALLOW))
}
