//! Starts and describes one node, whichever product it runs.

use std::collections::BTreeSet;

use anyhow::{Context, anyhow, bail, ensure};

use super::docker::{self, Container, Contents};
use super::kubernetes::Pod;
use super::launch::CONTEXT_PATH;
use super::local::Process;
use super::nacos::{self, Nacos};
use super::options::{COMPAT, LaunchOptions, Network};
use super::ports::CONSOLE_OFFSET;
use super::process::CommandLine;
use super::reference::FIRST_VERSION;
use super::rnacos::Rnacos;
use super::runtime::Runtime;
use super::seat::{DISTRIBUTION_PROPERTIES, Seat};
use super::spec::is_first_generation;
use super::tandem::Tandem;
use super::{Cluster, Node, NodeKind, disclosure, is_of_jraft, nacos2};
use crate::nemesis::{self, Clocks};
use crate::network::Endpoint;

const CONSOLE_PORT: &str = "nacos.console.port";

/// The server of a node: a program that runs as a process, or an image that runs as a container or a pod.
pub(super) enum Launcher {
    Tandem(Tandem),
    Nacos(Nacos),
    Rnacos(Rnacos),
    Image { image: String, contents: Contents },
}

impl Launcher {
    pub(super) fn ip(&self) -> &'static str {
        match self {
            Self::Nacos(nacos) => nacos::ip_for(&nacos.version),
            Self::Image { contents, .. } => nacos::ip_for(&contents.version),
            Self::Tandem(_) | Self::Rnacos(_) => nacos::ip_for(""),
        }
    }

    pub(super) fn is_tandem(&self) -> bool {
        matches!(self, Self::Tandem(_) | Self::Image { contents: Contents { kind: NodeKind::Tandem, .. }, .. })
    }

    /// The version that a Tandem node responds as beside this server, if that is real Nacos.
    pub(super) fn official_version(&self) -> Option<&str> {
        let version = match self {
            Self::Nacos(nacos) => &nacos.version,
            Self::Image { contents, .. } if contents.kind == NodeKind::Nacos => &contents.version,
            _ => return None,
        };
        Some(if is_first_generation(version) { FIRST_VERSION } else { version })
    }

    /// Whether the server needs a leader of its JRaft groups to start, like real Nacos.
    pub(super) fn has_own_consensus(&self) -> bool {
        match self {
            Self::Nacos(nacos) => is_of_jraft(&nacos.version),
            Self::Image { contents, .. } => contents.kind == NodeKind::Nacos && is_of_jraft(&contents.version),
            Self::Tandem(_) | Self::Rnacos(_) => false,
        }
    }

    pub(super) fn base_properties(&self) -> &'static [(&'static str, &'static str)] {
        match self {
            Self::Nacos(nacos) => nacos.base_properties(),
            Self::Tandem(_) | Self::Image { .. } => &DISTRIBUTION_PROPERTIES,
            Self::Rnacos(_) => &[],
        }
    }

    /// Starts a node for a cluster, in the runtime that suits both.
    pub(super) async fn start(
        &self,
        seat: &Seat,
        first_members: Option<&BTreeSet<String>>,
        options: &LaunchOptions,
        cluster: &Cluster,
    ) -> anyhow::Result<(Node, Box<dyn Runtime>)> {
        let guard = cluster.guard.as_ref().context("the cluster has no clean-up process, so it cannot start nodes")?;
        let mut node = self.describe(seat, options)?;
        let runtime: Box<dyn Runtime> = if let Self::Image { image, contents } = self {
            ensure!(!options.record, "cannot record the traffic between containers");
            node.settings = Some(disclosure::of_container(&docker::variables(contents, seat, options)?, seat));
            match &cluster.namespace {
                Some(namespace) => Box::new(Pod::create(namespace, image, contents, seat, options).await?),
                None => Box::new(Container::create(image, contents, seat, first_members, options, guard).await?),
            }
        } else {
            let command = self.command(seat, options, cluster)?;
            let defaults = if let Self::Nacos(nacos) = self { nacos.official_settings(seat) } else { Vec::new() };
            node.settings = Some(disclosure::of_process(node.kind, &command, seat, &defaults));
            Box::new(Process::spawn(command, guard)?)
        };
        node.pid = runtime.pid();
        Ok((node, runtime))
    }

    /// The command of a node that is a process.
    pub(super) fn command(
        &self,
        seat: &Seat,
        options: &LaunchOptions,
        cluster: &Cluster,
    ) -> anyhow::Result<CommandLine> {
        let fabric = cluster.fabric.as_ref();
        let mut command = match self {
            Self::Tandem(tandem) => tandem.command(seat),
            Self::Nacos(nacos) => nacos.command(seat),
            Self::Rnacos(rnacos) => rnacos.command(seat, options)?,
            Self::Image { image, .. } => bail!("{image} is not a local program"),
        };
        if let Some(setup) = &options.setup {
            // A Tandem node must learn the zone of 2.x and 3.x members. Beside 1.4, its operator gives it theirs.
            let zone =
                if matches!(self, Self::Nacos(_)) || !cluster.is_nacos_2() { setup.jvm_zone.as_str() } else { "UTC" };
            command.variables.push(("TZ".into(), zone.into()));
        }
        if let Network::Own { clocks: Clocks::Settable, .. } = &options.network {
            nemesis::set_clock(&seat.home, 0)?;
            command.variables.extend(nemesis::clock_variables(&seat.home).map_err(|why| anyhow!(why))?);
        }
        if let (Self::Tandem(_), Some(fabric)) = (self, fabric) {
            // The harness changes leaders and switches from an address that is in no member list.
            command.args.push(format!("-Dtandem.peer.trusted={}", fabric.address(Endpoint::Clients)).into());
        }
        let names_port = options.properties_of(seat.index).any(|(key, _)| key == CONSOLE_PORT);
        if self.opens_console(seat, options) {
            // Java takes its flags before the main class.
            let at = if matches!(self, Self::Nacos(_)) { 0 } else { command.args.len() };
            command.args.insert(at, format!("-D{CONSOLE_PORT}={}", seat.port + CONSOLE_OFFSET).into());
        } else if matches!(self, Self::Tandem(_)) && self.is_of_nacos_3(seat, options) && !names_port {
            // All nodes would want the port 8080, which the run has not reserved.
            command.args.push("-Dnacos.deployment.type=server".into());
        }
        command.namespace = fabric.and_then(|fabric| fabric.namespace(seat.index)).cloned();
        Ok(command)
    }

    /// Whether a node is Nacos 3, or a process that stands in for it.
    fn is_of_nacos_3(&self, seat: &Seat, options: &LaunchOptions) -> bool {
        match self {
            Self::Nacos(nacos) => nacos.version.starts_with("3."),
            Self::Tandem(_) => {
                options.properties_of(seat.index).any(|(key, version)| key == COMPAT && version.starts_with("3."))
            }
            Self::Image { contents, .. } => contents.is_nacos_3(),
            Self::Rnacos(_) => false,
        }
    }

    pub(super) fn opens_console(&self, seat: &Seat, options: &LaunchOptions) -> bool {
        let lacks_port = match self {
            Self::Tandem(tandem) => tandem.is_former(),
            // Only the launcher of the Maven artifacts starts the console by its port.
            _ => options.nacos_home.is_some(),
        };
        options.with_console && self.is_of_nacos_3(seat, options) && !lacks_port
    }

    /// A node before its start.
    pub(super) fn describe(&self, seat: &Seat, options: &LaunchOptions) -> anyhow::Result<Node> {
        let (kind, version, mut launch, artifact) = match self {
            Self::Tandem(tandem) => (NodeKind::Tandem, &tandem.version, tandem.launch(), tandem.artifact()),
            Self::Nacos(nacos) => (NodeKind::Nacos, &nacos.version, nacos.launch(seat), nacos.artifact()),
            Self::Rnacos(rnacos) => (NodeKind::Rnacos, &rnacos.version, "process".to_owned(), rnacos.artifact()),
            Self::Image { contents, .. } => {
                (contents.kind, &contents.version, contents.launch.to_owned(), contents.artifact.clone())
            }
        };
        let is_former = matches!(self, Self::Tandem(tandem) if tandem.is_former());
        let stated = options.properties_of(seat.index).filter(|(key, _)| *key == COMPAT).last();
        if let Some((_, version)) = stated.filter(|_| kind == NodeKind::Tandem && !is_former) {
            let key = if options.properties.contains_key(nacos2::MEMBER_OF) { nacos2::MEMBER_OF } else { COMPAT };
            launch = format!("{launch}, with {key}={version}");
        }
        if let Some(setup) = options.setup.as_ref().filter(|_| !matches!(self, Self::Image { .. })) {
            launch = format!("{launch}, set-up {setup}");
        }
        Ok(Node {
            kind,
            version: version.clone(),
            launch,
            artifact,
            storage: disclosure::storage(kind, version, seat, options),
            settings: None,
            is_former,
            address: seat.address(),
            context_path: CONTEXT_PATH.to_owned(),
            access: seat.access.clone(),
            pid: None,
            logs: Some(seat.logs()),
        })
    }
}
