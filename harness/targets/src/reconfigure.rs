//! Changes to a running cluster: the data and member list of a node, its kind or version of server, and the number
//! of nodes.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, anyhow, ensure};

use super::launch::home;
use super::launcher::Launcher;
use super::obtain::find_launchers;
use super::options::LaunchOptions;
use super::ports::Ports;
use super::seat::{Seat, lines};
use super::spec::{Kind, TargetSpec};
use super::wait::has_jraft;
use super::{Capability, Cluster, NOT_OURS};
use crate::guard::Guard;
use crate::nemesis::{self, Action};

/// Time limit until the official members are usable as a separate cluster.
const GROUP_LIMIT: Duration = Duration::from_secs(180);

pub(super) async fn find_one(
    kind: &Kind,
    options: &LaunchOptions,
    guard: &Arc<Guard>,
) -> anyhow::Result<Arc<Launcher>> {
    find_launchers(&TargetSpec::of(1, kind.clone()), options, guard)
        .await?
        .pop()
        .with_context(|| format!("{kind} cannot be started"))
}

impl Cluster {
    /// Rewrites a node's member list. Only a comment changes, but a running node reads the file again
    /// (`compat/spec/membership.md` §2.1).
    ///
    /// # Errors
    /// When the node is not ours, or the file cannot be written.
    pub async fn touch_members(&self, i: usize) -> anyhow::Result<()> {
        let runtime = self.runtimes.get(i).with_context(|| format!("{} has no node {i}", self.target))?;
        runtime.write_members(&format!("# written again\n{}", lines(&self.members))).await
    }

    /// Starts an additional node with an empty folder, and adds it to all member lists. Does not wait until the cluster
    /// is ready; see [`Self::wait_ready`].
    ///
    /// # Errors
    /// When the other nodes are not ours, have networks of their own, or no such server can be started.
    pub async fn add_node(&mut self, kind: &Kind, options: &LaunchOptions) -> anyhow::Result<()> {
        let options = &self.with_shared(options);
        let guard = self.guard.clone().with_context(|| format!("{} {NOT_OURS}", self.target))?;
        self.can(0, Capability::EditMembers).map_err(|why| anyhow!(why))?;
        ensure!(self.fabric.is_none(), "cannot add a node to a cluster with an isolated network");
        let launcher = find_one(&self.with_version(kind), options, &guard).await?;
        let mut ports = Ports::reserve(1, options.ports.as_ref())?;
        let port = ports.http.first().copied().context("no port was reserved")?;
        let (ip, _) = self.node(0)?.address.rsplit_once(':').context("an address without a port")?;
        let dir = self.dir.as_ref().context("the cluster has no directory")?;
        let index = self.nodes.len();
        let (ip, home, heap_mb) = (ip.to_owned(), home(dir.path(), index), options.heap_mb);
        let mut seat = Seat { index, ip, port, home, heap_mb, access: self.access.clone(), ..Seat::default() };
        let members: BTreeSet<String> = self.members.iter().cloned().chain([seat.address()]).collect();
        seat.members = members.iter().cloned().collect();
        seat.write(launcher.base_properties(), options)?;
        let (node, runtime) = launcher.start(&seat, None, options, self).await?;
        self.nodes.push(node);
        self.runtimes.push(runtime);
        if let Some(held) = &mut self._ports {
            held.append(&mut ports);
        }
        self.set_members(members).await
    }

    /// Stops a node, and starts another kind of server with the same address and an empty folder. Does not wait until
    /// the cluster is ready; see [`Self::wait_ready`]. Returns when the old node had ended.
    ///
    /// # Errors
    /// When the node is not ours, or no such server can be started.
    pub(super) async fn replace_by_empty(
        &mut self,
        i: usize,
        kind: &Kind,
        options: &LaunchOptions,
    ) -> anyhow::Result<Instant> {
        let options = &self.with_shared(options);
        let guard = self.guard.clone().with_context(|| format!("{} {NOT_OURS}", self.target))?;
        self.can(i, Capability::Replace).map_err(|why| anyhow!(why))?;
        // Find the new server first, so that the old node survives if there is none.
        let launcher = find_one(&self.with_version(kind), options, &guard).await?;
        self.stop_node(i).await?;
        let ended = Instant::now();
        let wipe = Action::Wipe { nodes: vec![i] };
        nemesis::apply(self, &wipe).await?;
        let seat = self.seat(i, options)?;
        seat.write(launcher.base_properties(), options)?;
        let group = self.without_majority(i, &launcher);
        if let Some(group) = &group {
            seat.write_members(group)?;
        }
        let started = launcher.start(&seat, group.as_ref(), options, self).await?;
        if let (Some(node), Some(runtime)) = (self.nodes.get_mut(i), self.runtimes.get_mut(i)) {
            (*node, *runtime) = started;
        }
        self.update_pid(i);
        if let Some(group) = &group {
            self.wait_members(group, GROUP_LIMIT, options.progress.as_ref()).await?;
            seat.write_members(&self.members)?;
        }
        Ok(ended)
    }

    /// Finds the server of this tree for [`Self::upgrade_node`]. Cargo may have to build it, so call this before any load.
    ///
    /// # Errors
    /// When the nodes are not ours, or there is no such server.
    pub async fn prepare_upgrade(&mut self, options: &LaunchOptions) -> anyhow::Result<()> {
        let guard = self.guard.clone().with_context(|| format!("{} {NOT_OURS}", self.target))?;
        if let Launcher::Tandem(tandem) = find_one(&Kind::Tandem, options, &guard).await?.as_ref() {
            self.upgrade = Some(tandem.clone());
        }
        Ok(())
    }

    /// Stops a node of a former commit, and starts the server of this tree with the same folder and arguments. Does not
    /// wait until the cluster is ready; see [`Self::wait_ready`].
    ///
    /// # Errors
    /// When the node runs no former commit, or [`Self::prepare_upgrade`] was not called.
    pub(crate) async fn upgrade_node(&mut self, i: usize) -> anyhow::Result<()> {
        let tandem = self.upgrade.clone().context("no upgrade was prepared")?;
        ensure!(self.node(i)?.is_former, "node {i} of {} does not run a previous commit", self.target);
        self.stop_node(i).await?;
        let process = self.runtime(i)?.as_process().with_context(|| format!("node {i} is not a local process"))?;
        process.command.program.clone_from(&tandem.program);
        if let Some(node) = self.nodes.get_mut(i) {
            (node.launch, node.artifact, node.is_former) = (tandem.launch(), tandem.artifact(), false);
            node.version = tandem.version;
        }
        self.start_node(i).await
    }

    /// The official members, if the new node `i` is one of them and they are no majority. Without a majority, such a
    /// node would wait for a leader before it listens (`compat/spec/membership.md` §8).
    fn without_majority(&self, i: usize, launcher: &Launcher) -> Option<BTreeSet<String>> {
        let others = self.nodes.iter().enumerate().filter(|(at, node)| *at == i || has_jraft(node));
        let group: BTreeSet<String> = others.map(|(_, node)| node.address.clone()).collect();
        (self.needs_official_majority() && launcher.has_own_consensus() && group.len() * 2 <= self.nodes.len())
            .then_some(group)
    }

    /// The data of a node as at its start.
    pub(super) fn seat(&self, i: usize, options: &LaunchOptions) -> anyhow::Result<Seat> {
        let node = self.node(i)?;
        let (ip, port) = node.address.rsplit_once(':').context("an address without a port")?;
        Ok(Seat {
            index: i,
            ip: ip.to_owned(),
            port: port.parse().with_context(|| format!("{} has no port", node.address))?,
            listen_ip: None,
            home: self.home(i)?,
            standalone: self.nodes.len() == 1 && options.single_mode == super::Mode::Standalone,
            members: self.nodes.iter().map(|it| it.address.clone()).collect(),
            heap_mb: options.heap_mb,
            access: self.access.clone(),
        })
    }

    fn home(&self, i: usize) -> anyhow::Result<PathBuf> {
        let node = self.node(i)?;
        node.logs
            .as_deref()
            .and_then(std::path::Path::parent)
            .map(std::path::Path::to_owned)
            .with_context(|| format!("{} {NOT_OURS}", node.address))
    }
}
