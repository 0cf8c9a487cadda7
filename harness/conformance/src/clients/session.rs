//! Runs official clients against targets and collects the verdicts.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result};
use futures::future::join_all;
use tandem_results::{Outcome, Skipped};
use tandem_targets::guard::Guard;
use tandem_targets::mariadb::{MariaDb, PLATFORM};
use tandem_targets::ring::responsible;
use tandem_targets::spec::Kind;
use tandem_targets::{Cluster, LaunchOptions, Node, NodeKind, TargetSpec, launch};

use super::install::{self, Installed};
use super::judge::{self, Ran, Unable, Visit};
use super::meeting::{Meeting, Met};
use super::pairs::{Pair, pairs};
use super::program::{self, Errand};
use super::script::CONFIG;
use super::sdk::Sdk;
use super::toolchain;
use super::witness::{self, Control, PushState};
use crate::logins;
use crate::runner;
use crate::session::Outcome as Verdicts;

/// Context path that is fixed in every client.
const CONTEXT: &str = "/nacos";

/// Group of the programs' services.
const GROUP: &str = "clients";

/// Number of service names that are tried to find one that another node is responsible for.
const NAMES_TRIED: usize = 100;

/// Name of the reference in a run without real Nacos.
const OWN_WORD: &str = "the expectations of the client script";

/// Clients and targets of a run.
#[derive(Debug)]
pub struct ClientSession {
    /// The clients.
    pub sdks: Vec<Sdk>,
    /// The clusters.
    pub targets: Vec<TargetSpec>,
    /// Unique id of the run. Every namespace and service contains it, so a long-running server can be judged
    /// repeatedly.
    pub stamp: String,
    /// Whether the clients must log in. The harness itself does not, so it then sees less of the servers.
    pub with_logins: bool,
    /// Launch options of the servers.
    pub launch: LaunchOptions,
}

/// A client, either installed or with the reason why it cannot run.
type Ready = (Sdk, Result<Installed, Unable>);

impl ClientSession {
    /// Installs the clients, runs them against every target, and judges their reports. Targets with a single node run
    /// in parallel, larger ones one by one.
    ///
    /// # Errors
    /// When the harness itself fails. Clusters that cannot start and clients that cannot run become part of the result.
    pub async fn run(&self) -> Result<Verdicts> {
        let guard = Arc::new(Guard::start(self.launch.guard_program.as_deref())?);
        let dir = tempfile::Builder::new().prefix("tandem-clients-").tempdir().context("cannot create a directory")?;
        guard.dir(dir.path());
        let clients = self.clients(&guard).await;
        let stage = Stage { session: self, clients: &clients, guard: &guard, dir: dir.path() };
        let mut verdicts = Verdicts::default();
        let missing = clients.iter().filter_map(|(sdk, ready)| Some((sdk, ready.as_ref().err()?)));
        let skipped = |(sdk, unable): (&Sdk, &Unable)| Skipped {
            what: format!("the {sdk} client"),
            reason: unable.reason.clone(),
        };
        verdicts.skipped.extend(missing.map(skipped));
        let (mut visits, mut met) = (Vec::new(), Met::default());
        let (small, large): (Vec<_>, Vec<_>) = self.targets.iter().partition(|target| target.node_count() == 1);
        let groups = [small].into_iter().chain(large.into_iter().map(|target| vec![target]));
        for (number, group) in groups.enumerate() {
            let done = group
                .into_iter()
                .enumerate()
                .map(|(position, target)| stage.at(target, format!("{number}-{position}")));
            for visited in join_all(done).await {
                visits.extend(visited.visits);
                met.cases.extend(visited.met.cases);
                met.runs.extend(visited.met.runs);
                verdicts.targets.extend(visited.target);
                verdicts.skipped.extend(visited.skipped);
            }
        }
        let reference = visits.iter().find(|it| it.is_reference && it.ran.is_ok()).map(|it| it.target.clone());
        let (mut cases, mut runs) = judge::judge(&visits);
        cases.extend(met.cases);
        runs.extend(met.runs);
        verdicts.conformance = runner::summarised(reference.unwrap_or_else(|| OWN_WORD.to_owned()), cases);
        verdicts.clients = runs;
        Ok(verdicts)
    }

    async fn clients(&self, guard: &Arc<Guard>) -> Vec<Ready> {
        let mut clients = Vec::new();
        for &sdk in &self.sdks {
            let (guard, progress) = (guard.clone(), self.launch.progress.clone());
            progress.status(&format!("the {sdk} client"));
            let work = move || {
                let runtime = toolchain::find(sdk).map_err(|reason| Unable { outcome: Outcome::Skip, reason })?;
                install::install(sdk, runtime, &guard, progress.as_ref()).map_err(|error| Unable {
                    outcome: Outcome::Error,
                    reason: format!("the {sdk} client could not be installed: {error:#}"),
                })
            };
            let ready = tokio::task::spawn_blocking(work).await.unwrap_or_else(|error| {
                Err(Unable {
                    outcome: Outcome::Error,
                    reason: format!("the {sdk} client could not be installed: {error}"),
                })
            });
            clients.push((sdk, ready));
        }
        clients
    }
}

/// Data that all visits share.
struct Stage<'a> {
    session: &'a ClientSession,
    clients: &'a [Ready],
    guard: &'a Guard,
    dir: &'a Path,
}

/// Results of one target.
#[derive(Default)]
struct Visited {
    visits: Vec<Visit>,
    met: Met,
    target: Option<tandem_results::Target>,
    skipped: Option<Skipped>,
}

impl Stage<'_> {
    /// Starts a target, runs the clients with all its pairs of nodes, and stops the target.
    async fn at(&self, target: &TargetSpec, folder: String) -> Visited {
        match self.started(target, &folder).await {
            Ok(visited) => visited,
            Err(error) => {
                let what = format!("official clients on {target}");
                // The lines after the first are log output.
                let reason = format!("{error:#}").lines().next().unwrap_or_default().to_owned();
                let skipped = Some(Skipped { what, reason });
                Visited { skipped, ..Visited::default() }
            }
        }
    }

    async fn started(&self, target: &TargetSpec, folder: &str) -> Result<Visited> {
        if self.clients.iter().all(|(_, ready)| ready.is_err()) {
            // Do not start a cluster when no client can run.
            let pair = Pair { write: 0, subscribe: 0, suffix: String::new(), direction: None };
            let visits = self.clients.iter().filter_map(|(sdk, ready)| {
                Some(self.unable(*sdk, &target.to_string(), false, &pair, ready.as_ref().err()?.clone()))
            });
            return Ok(Visited { visits: visits.collect(), ..Visited::default() });
        }
        let mut options = LaunchOptions { quick_java: true, ..self.session.launch.clone() };
        if self.session.with_logins {
            logins::require_at_all_versions(&mut options);
        }
        let _database = match needs_database(target, &options) && MariaDb::is_installed() {
            true => Some(MariaDb::start_for(&mut options).await?),
            false => None,
        };
        let cluster = launch(target, &options).await?;
        cluster.wait_consensus_switch().await?;
        let mut visits = Vec::new();
        for (number, pair) in pairs(&cluster.nodes).iter().enumerate() {
            visits.extend(self.along(&cluster, pair, &format!("{folder}-{number}")).await?);
        }
        if !options.properties.contains_key(PLATFORM) {
            let mixed = visits.iter_mut().filter(|visit| visit.pair.direction.is_some());
            mixed.flat_map(|visit| &mut visit.ran).for_each(skip_configs);
        }
        let met = self.meeting(&cluster, folder).await;
        let target = Some(cluster.described());
        cluster.shutdown().await?;
        Ok(Visited { visits, met, target, skipped: None })
    }

    /// Lets both generations of the Java client meet, when both are asked for.
    async fn meeting(&self, cluster: &Cluster, folder: &str) -> Met {
        let ready = |wanted: Sdk| {
            let client = self.clients.iter().find(|(sdk, _)| *sdk == wanted)?;
            Some((wanted, client.1.as_ref().ok()?))
        };
        let has_context = cluster.nodes.iter().all(|node| node.context_path == CONTEXT);
        match (ready(Sdk::Java), ready(Sdk::Java3)) {
            (Some(older), Some(newer)) if has_context && !self.session.with_logins => {
                self.session.launch.progress.status(&format!("{}: testing both Java clients together", cluster.target));
                let stamp = format!("{}-{folder}", self.session.stamp);
                let clients = [older, newer];
                let meeting =
                    Meeting { cluster, clients, dir: self.dir, stamp: &stamp, group: GROUP, guard: self.guard };
                meeting.both_ways().await
            }
            _ => Met::default(),
        }
    }

    /// Runs all clients in parallel with one pair of nodes.
    async fn along(&self, cluster: &Cluster, pair: &Pair, folder: &str) -> Result<Vec<Visit>> {
        let (write, subscribe) = (cluster.node(pair.write)?, cluster.node(pair.subscribe)?);
        let way = pair.direction.as_ref().map(|it| format!(", {it}")).unwrap_or_default();
        self.session.launch.progress.status(&format!(
            "{}: {} official clients{way}",
            cluster.target,
            self.clients.len()
        ));
        let stamp = format!("{}-{folder}", self.session.stamp);
        let visits =
            || join_all(self.clients.iter().map(|ready| self.visit(cluster, pair, ready, &stamp, (write, subscribe))));
        if self.session.with_logins {
            return Ok(visits().await);
        }
        let control = Control::begin(write, &format!("clients-control-{stamp}")).await;
        let before = PushState::read(subscribe).await;
        let mut visits = visits().await;
        let control = match control {
            Ok(control) => control.removed().await,
            Err(error) => Err(error),
        };
        let acks = match before {
            Ok(before) => before.acks_since(subscribe).await,
            Err(error) => Err(error),
        };
        for visit in &mut visits {
            (visit.control, visit.acks) = (control.clone(), acks.clone());
        }
        Ok(visits)
    }

    async fn visit(
        &self,
        cluster: &Cluster,
        pair: &Pair,
        (sdk, ready): &Ready,
        stamp: &str,
        (write, subscribe): (&Node, &Node),
    ) -> Visit {
        let is_reference = cluster.nodes.iter().all(|node| node.kind == NodeKind::Nacos);
        let unable = |unable| self.unable(*sdk, &cluster.target, is_reference, pair, unable);
        let installed = match ready {
            Ok(installed) => installed,
            Err(why) => return unable(why.clone()),
        };
        if [write, subscribe].iter().any(|node| node.context_path != CONTEXT) {
            let reason = format!("official clients require the context path {CONTEXT}");
            return unable(Unable { outcome: Outcome::Skip, reason });
        }
        let is_served = |node: &&Node| !sdk.speaks_grpc() || node.serves_grpc();
        let served: Vec<&Node> = cluster.nodes.iter().filter(is_served).collect();
        let Some(first) = served.first() else {
            let reason = "nodes before 2.0 do not support gRPC".to_owned();
            return unable(Unable { outcome: Outcome::Skip, reason });
        };
        let [write, subscribe] = [write, subscribe].map(|node| if is_served(&node) { node } else { first });
        let (namespace, service) = (format!("clients-{stamp}-{sdk}"), format!("client-{sdk}"));
        let nodes: Vec<&str> = cluster.nodes.iter().map(|node| node.address.as_str()).collect();
        let is_elsewhere = |name: &String| responsible(&format!("{GROUP}@@{name}"), &nodes) != Some(&write.address);
        let names = || (0..NAMES_TRIED).map(|number| format!("{service}-large-{number}"));
        let large = names().find(is_elsewhere).or_else(|| names().next()).unwrap_or_default();
        let errand = Errand {
            write: &write.address,
            subscribe: &subscribe.address,
            namespace: &namespace,
            service: &service,
            group: GROUP,
            large: &large,
            nodes: &served.iter().map(|node| node.address.as_str()).collect::<Vec<_>>().join(","),
            login: self.session.with_logins.then_some(logins::DEFAULT),
            meet: None,
        };
        let dir = self.dir.join(format!("{stamp}-{sdk}"));
        match program::run(installed, &errand, &dir, self.guard).await {
            Err(error) => unable(Unable { outcome: Outcome::Error, reason: format!("{error:#}") }),
            Ok(ran) => Visit {
                runtime: installed.runtime.clone(),
                left: match self.session.with_logins {
                    true => Ok(Vec::new()),
                    false => witness::left(cluster, &namespace, GROUP, &service).await,
                },
                ran: Ok(ran),
                ..self.unable(*sdk, &cluster.target, is_reference, pair, NOT_RUN)
            },
        }
    }

    fn unable(&self, sdk: Sdk, target: &str, is_reference: bool, pair: &Pair, why: Unable) -> Visit {
        Visit {
            sdk,
            runtime: String::new(),
            target: target.to_owned(),
            is_reference,
            pair: pair.clone(),
            ran: Err(why),
            with_logins: self.session.with_logins,
            control: Ok(()),
            acks: Err("it was not checked".to_owned()),
            left: Ok(Vec::new()),
        }
    }
}

/// Whether the target mixes Tandem with official 1.4 nodes, and the user has named no database.
fn needs_database(target: &TargetSpec, options: &LaunchOptions) -> bool {
    let can_share = |kind: &Kind| match kind {
        Kind::Nacos(version) => version.as_ref().is_none_or(|version| version.starts_with("1.4.")),
        kind => *kind == Kind::Tandem,
    };
    let is_mixed = !target.is_all_tandem() && !target.is_all_nacos();
    is_mixed && target.node_kinds().all(can_share) && !options.properties.contains_key(PLATFORM)
}

/// Official members without a MySQL server keep configurations by a consensus of their own, so those of a mixed cluster
/// are not shared (`compat/DIFFERENCES.md`, B38).
fn skip_configs(ran: &mut Ran) {
    for line in ran.lines.iter_mut().filter(|line| line.step.starts_with(CONFIG)) {
        line.skip = Some("without a MySQL server, a mixed cluster shares no configurations".to_owned());
    }
}

const NOT_RUN: Unable = Unable { outcome: Outcome::Error, reason: String::new() };
