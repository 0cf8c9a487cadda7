//! From a target and options to a running, usable cluster.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use anyhow::{Context, anyhow, bail, ensure};

use super::docker::fallback::{self, ImageCannotRun};
use super::docker::{self, Container, Contents};
use super::former::Source;
use super::java;
use super::kubernetes::{Namespace, Pod};
use super::local::Process;
use super::mariadb::MariaDb;
use super::nacos::{self, Nacos};
use super::options::{COMPAT, LaunchOptions, Mode, Network, ReferenceChoice};
use super::ports::{CONSOLE_OFFSET, Ports};
use super::process::{self, CommandLine};
use super::reference::{Artifact, CacheState, DEFAULT_VERSION, FIRST_VERSION};
use super::rnacos::Rnacos;
use super::runtime::Runtime;
use super::seat::{DISTRIBUTION_PROPERTIES, Seat, lines};
use super::spec::{Kind, TargetSpec, is_first_generation};
use super::tandem::Tandem;
use super::{Cluster, Node, NodeKind, disclosure, is_of_jraft, nacos2, remote};
use crate::guard::Guard;
use crate::nemesis::{self, Clocks};
use crate::network::{Endpoint, Fabric};
use crate::recorder::{Recorder, Wire};

/// Context path of everything this harness starts.
pub(super) const CONTEXT_PATH: &str = "/nacos";

const CONSOLE_PORT: &str = "nacos.console.port";

/// Address by which other members know a recorded node, and the address on which it listens.
const KNOWN_IP: &str = "127.0.0.2";
const LISTEN_IP: &str = "127.0.0.3";

/// The server of a node: a program that runs as a process, or an image that runs as a container or a pod.
pub(super) enum Launcher {
    Tandem(Tandem),
    Nacos(Nacos),
    Rnacos(Rnacos),
    Image { image: String, contents: Contents },
}

/// Starts a cluster and waits until every node is usable. After a failure nothing remains, except for the logs if
/// [`LaunchOptions::keep_logs`] names a folder. If the official image cannot run, real Nacos comes from Maven, unless
/// [`LaunchOptions::reference`] demands the image.
pub async fn launch(spec: &TargetSpec, options: &LaunchOptions) -> anyhow::Result<Cluster> {
    loop {
        match Box::pin(launch_once(spec, options)).await {
            // This ends, because no launch takes an image that has failed.
            Err(error) if error.is::<ImageCannotRun>() => {}
            launched => return launched,
        }
    }
}

async fn launch_once(spec: &TargetSpec, options: &LaunchOptions) -> anyhow::Result<Cluster> {
    let has_setup = options.setup.is_some() || spec.has_database;
    if let Some(urls) = spec.urls() {
        ensure!(!has_setup, "{spec} runs already, so it cannot be set up");
        let mut cluster = remote::join(spec, urls, options).await?;
        if let Some(kubernetes) = options.kubernetes.as_ref().filter(|it| it.workers.is_some()) {
            let guard = cluster.guard.insert(Arc::new(Guard::start(options.guard_program.as_deref())?));
            cluster.namespace = Some(Namespace::create(kubernetes, options, guard).await?);
        }
        return Ok(cluster);
    }
    let mut options = options.for_target(spec);
    let is_nacos_2 = nacos2::is_meant(spec, &options);
    if has_setup && options.with_mariadb {
        ensure!(spec.is_of_processes(), "{spec} cannot be set up: a container has the time zone of its image");
    }
    if is_nacos_2 || has_setup && options.with_mariadb {
        // The tables come from the jars, and only a process takes the time zone.
        ensure!(
            options.reference != ReferenceChoice::Docker || !has_nacos(spec),
            "--reference docker cannot start {spec}, because its database needs the Maven artifacts or --nacos-home"
        );
        options.reference = ReferenceChoice::Maven;
    }
    let options = &options;
    let is_local =
        options.with_mariadb || is_nacos_2 || options.record || matches!(options.network, Network::Own { .. });
    ensure!(
        !is_local || options.kubernetes.is_none(),
        "on Kubernetes the harness starts no database, records no messages and gives no network of its own"
    );
    let guard = Arc::new(Guard::start(options.guard_program.as_deref())?);
    let launchers = find_launchers(spec, options, &guard).await?;
    let mut cluster = prepare(spec, options, guard)?;
    if is_nacos_2 {
        Box::pin(nacos2::share(&mut cluster, spec, &launchers, options)).await?;
    }
    let mut options = cluster.with_shared(options);
    if options.with_mariadb && !is_nacos_2 {
        let host = cluster.fabric.as_ref().map(|fabric| fabric.address(Endpoint::Clients));
        cluster.database = Some(Box::pin(MariaDb::start_at(host, &mut options)).await?);
    }
    if launchers.iter().any(|launcher| launcher.is_tandem()) {
        options.stand_in_for(launchers.iter().find_map(|it| it.official_version()).unwrap_or(DEFAULT_VERSION));
    }
    let options = &options;
    super::secrets::remember_properties(options);
    let started = start(&mut cluster, spec, &launchers, options).await;
    let images = optional_images(spec, &launchers, options);
    if let Err(error) = started {
        if let Some(dest) = options.keep_logs.as_ref().filter(|_| !cluster.nodes.is_empty()) {
            let dest = if dest.join("node0").exists() { cluster.logs_below(dest) } else { dest.clone() };
            cluster.keep_logs(&dest).await.context("the logs of the failed launch cannot be kept")?;
            options.progress.line(&format!("{spec} did not start; its logs are in {}", dest.display()));
        }
        let mut falls_back = false;
        for image in images {
            falls_back |= fallback::record_failure(image, &error, options.progress.as_ref());
        }
        if !falls_back {
            return Err(error);
        }
        cluster.shutdown().await?;
        bail!(ImageCannotRun);
    }
    images.into_iter().for_each(fallback::record_success);
    Ok(cluster)
}

fn has_nacos(spec: &TargetSpec) -> bool {
    spec.node_kinds().any(|kind| matches!(kind, Kind::Nacos(_)))
}

/// The official images that the harness has chosen for `nacos` nodes, and that Maven can replace.
fn optional_images<'a>(
    spec: &TargetSpec,
    launchers: &'a [Arc<Launcher>],
    options: &LaunchOptions,
) -> BTreeSet<&'a str> {
    if options.reference != ReferenceChoice::Auto || options.kubernetes.is_some() {
        return BTreeSet::new();
    }
    let image_of = |(kind, launcher): (&Kind, &'a Arc<Launcher>)| match (kind, launcher.as_ref()) {
        (Kind::Nacos(_), Launcher::Image { image, .. }) => Some(image.as_str()),
        _ => None,
    };
    spec.node_kinds().zip(launchers).filter_map(image_of).collect()
}

/// Builds and downloads the servers of a target, so that a later launch begins at once. The launch reports what is
/// missing.
pub async fn obtain(spec: &TargetSpec, options: &LaunchOptions) {
    let Ok(guard) = Guard::start(options.guard_program.as_deref()) else { return };
    if let Err(error) = find_launchers(spec, options, &Arc::new(guard)).await {
        tracing::debug!(%spec, error = format!("{error:#}"), "cannot be obtained");
    }
}

// === launchers ===

/// Finds one launcher per kind of node. Builds and downloads use this machine's own network.
pub(super) async fn find_launchers(
    spec: &TargetSpec,
    options: &LaunchOptions,
    guard: &Arc<Guard>,
) -> anyhow::Result<Vec<Arc<Launcher>>> {
    spec.check_members().map_err(|why| anyhow!(why))?;
    let Network::Own { side, .. } = &options.network else { return find_launchers_here(spec, options, guard).await };
    if !spec.is_of_processes() {
        bail!("{spec} cannot be put into a network of its own: that is for nodes that are processes of this machine");
    }
    if options.record {
        bail!("what members say to each other is recorded on the loopback, not in a network of their own");
    }
    ensure!(
        options.reference != ReferenceChoice::Docker || !has_nacos(spec),
        "--reference docker cannot give the nodes of {spec} a network of their own; `tandem fault --loopback` needs none"
    );
    let options = LaunchOptions { reference: ReferenceChoice::Maven, ..options.clone() };
    let (spec, guard) = (spec.clone(), guard.clone());
    side.outside(async move { find_launchers_here(&spec, &options, &guard).await }).await
}

async fn find_launchers_here(
    spec: &TargetSpec,
    options: &LaunchOptions,
    guard: &Arc<Guard>,
) -> anyhow::Result<Vec<Arc<Launcher>>> {
    let mut launchers = Vec::with_capacity(spec.node_count());
    for group in &spec.groups {
        let launcher = Arc::new(find_launcher(&group.kind, options, guard).await?);
        launchers.extend(std::iter::repeat_n(launcher, group.count));
    }
    Ok(launchers)
}

async fn find_launcher(kind: &Kind, options: &LaunchOptions, guard: &Arc<Guard>) -> anyhow::Result<Launcher> {
    if let Some(kubernetes) = &options.kubernetes {
        return kubernetes.image_of(kind).map(|(image, contents)| Launcher::Image { image, contents });
    }
    match kind {
        Kind::Tandem => {
            let (guard, progress) = (guard.clone(), options.progress.clone());
            blocking(move || Tandem::find(&guard, progress.as_ref())).await.map(Launcher::Tandem)
        }
        Kind::Former(commit) => {
            let (commit, guard, progress) = (commit.clone(), guard.clone(), options.progress.clone());
            blocking(move || Tandem::former(&commit, &guard, progress.as_ref())).await.map(Launcher::Tandem)
        }
        Kind::Nacos(version) => find_nacos(version.clone(), options, guard).await,
        Kind::Docker(image) => {
            options.progress.status(&format!("looking for the image {image}"));
            find_image(image.clone()).await
        }
        Kind::Rnacos(version) => {
            let (version, guard, progress) = (version.clone(), guard.clone(), options.progress.clone());
            let find = move || Rnacos::find(version.as_deref(), &guard, progress.as_ref());
            blocking(find).await.map(Launcher::Rnacos)
        }
        Kind::Url(_) => {
            bail!("a running server cannot become a member of a cluster that is started here; use {kind} alone")
        }
    }
}

/// Checks that the versions of a target are available on this machine, without downloading or building them.
///
/// # Errors
/// When a version is not available.
pub async fn check_versions(spec: &TargetSpec, options: &LaunchOptions) -> anyhow::Result<()> {
    for group in &spec.groups {
        if let Some(kubernetes) = options.kubernetes.as_ref().filter(|_| spec.urls().is_none()) {
            kubernetes.image_of(&group.kind)?;
            continue;
        }
        if let Kind::Former(commit) = &group.kind {
            Source::find(commit)?;
        }
        let Kind::Nacos(Some(version)) = &group.kind else { continue };
        if options.nacos_home.is_some() || Artifact::of(version).is_some() {
            continue;
        }
        // An engine may have the image, or may pull it.
        if options.reference == ReferenceChoice::Maven || docker::Engine::connect().await.is_err() {
            return Err(nacos::unknown(version)).with_context(|| format!("the target {spec}"));
        }
    }
    Ok(())
}

/// What to install, if one of these kinds is real Nacos and this machine cannot start it.
pub async fn missing_tools(kinds: &[&Kind], options: &LaunchOptions) -> Option<String> {
    let artifact = |kind: &&Kind| match kind {
        Kind::Nacos(version) => Artifact::of(version.as_deref().unwrap_or(FIRST_VERSION)),
        _ => None,
    };
    let artifacts: Vec<_> = kinds.iter().filter_map(artifact).collect();
    if artifacts.is_empty() || options.kubernetes.is_some() || options.reference == ReferenceChoice::Docker {
        return None;
    }
    let is_absent = |it: &&Artifact| matches!(it.cache_state(), Ok(CacheState::Absent));
    let needs_maven = options.nacos_home.is_none() && artifacts.iter().any(is_absent);
    let has_tools = java::Java::find().is_ok() && (!needs_maven || java::ask("mvn".as_ref(), &["-version"]).is_ok());
    let may_use_image = options.nacos_home.is_none() && options.reference != ReferenceChoice::Maven;
    let can_start = has_tools || may_use_image && docker::Engine::connect().await.is_ok();
    (!can_start).then(|| format!("Real Nacos cannot start here: {}.", java::ADVICE))
}

/// Finds real Nacos: first in the given distribution, then as the official image, then as Maven artifacts.
async fn find_nacos(version: Option<String>, options: &LaunchOptions, guard: &Arc<Guard>) -> anyhow::Result<Launcher> {
    let image = format!("nacos/nacos-server:{}", docker::official_tag(version.as_deref().unwrap_or(FIRST_VERSION)));
    if options.nacos_home.is_none() && options.reference == ReferenceChoice::Docker {
        return find_image(image).await;
    }
    let may_use_image = options.nacos_home.is_none() && options.reference == ReferenceChoice::Auto;
    // A machine without an engine is usual, and worth no message.
    if may_use_image && fallback::failure_of(&image).is_none() && docker::Engine::connect().await.is_ok() {
        match find_image(image.clone()).await {
            Ok(launcher) => return Ok(launcher),
            Err(error) if fallback::record_failure(&image, &error, options.progress.as_ref()) => {}
            Err(error) => return Err(error),
        }
    }
    let (options, guard) = (options.clone(), guard.clone());
    let found = blocking(move || Nacos::find(version.as_deref(), &options, &guard)).await.map(Launcher::Nacos);
    match fallback::failure_of(&image) {
        Some(reason) => {
            found.with_context(|| format!("the image {image} cannot run ({reason}), and the fallback to Maven failed"))
        }
        None => found,
    }
}

/// Finds an image, and pulls it if necessary. Containers that earlier runs left behind are removed first.
async fn find_image(image: String) -> anyhow::Result<Launcher> {
    let engine = docker::Engine::connect().await?;
    docker::sweep(&engine).await;
    let contents = docker::contents(&engine, &image).await?;
    Ok(Launcher::Image { image, contents })
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> anyhow::Result<T> + Send + 'static) -> anyhow::Result<T> {
    tokio::task::spawn_blocking(work).await.context("a launcher panicked")?
}

// === start ===

/// Directory, ports and guard of a cluster without nodes yet.
fn prepare(spec: &TargetSpec, options: &LaunchOptions, guard: Arc<Guard>) -> anyhow::Result<Cluster> {
    let parent = options.work_dir.clone().unwrap_or_else(std::env::temp_dir);
    std::fs::create_dir_all(&parent).with_context(|| format!("cannot create {}", parent.display()))?;
    let parent = parent.canonicalize().with_context(|| format!("cannot find {}", parent.display()))?;
    let dir = tempfile::Builder::new()
        .prefix("tandem-")
        .tempdir_in(&parent)
        .with_context(|| format!("cannot create a directory in {}", parent.display()))?;
    guard.dir(dir.path());
    let nodes = spec.node_count();
    let (ports, fabric) = match &options.network {
        Network::Loopback if options.kubernetes.is_some() => (None, None),
        Network::Loopback => (Some(Ports::reserve(nodes, options.ports.as_ref())?), None),
        Network::Own { seed, .. } => {
            let data = |node: usize| home(dir.path(), node).join("data");
            for node in 0..nodes {
                std::fs::create_dir_all(data(node)).context("cannot create a data folder")?;
            }
            (Some(Ports::official(nodes)), Some(Fabric::new(nodes, *seed, |node| nemesis::mount_data(&data(node)))?))
        }
    };
    let mut cluster = Cluster::of_running(&spec.to_string(), Vec::new())?;
    cluster.access = options.access.of_started(CONTEXT_PATH);
    (cluster.dir, cluster._ports, cluster.guard, cluster.fabric) = (Some(dir), ports, Some(guard), fabric);
    Ok(cluster)
}

async fn start(
    cluster: &mut Cluster,
    spec: &TargetSpec,
    launchers: &[Arc<Launcher>],
    options: &LaunchOptions,
) -> anyhow::Result<()> {
    let addresses = addresses(cluster, launchers, options).await?;
    let seats = seats(cluster, &addresses, launchers, options)?;
    cluster.members = seats.iter().map(Seat::address).collect();
    cluster.recorder = options.record.then(|| record(&seats)).transpose()?;
    options.progress.status(&format!("starting {spec}"));
    // A start that had to be repeated is no part of the measured time.
    let mut begun = Instant::now();
    let places: Vec<_> = seats.iter().zip(launchers).collect();
    cluster.has_consoles = places.iter().all(|(seat, launcher)| launcher.opens_console(seat, options));
    let lonely = if cluster.needs_official_majority() { without_majority(&places) } else { Vec::new() };
    let (first, others): (Vec<_>, Vec<_>) = places.into_iter().partition(|(seat, _)| lonely.contains(&seat.index));
    if !first.is_empty() {
        ensure!(
            cluster.namespace.is_none(),
            "on Kubernetes the official nodes of {spec} must be a majority: a minority starts only with another member list"
        );
        let group: BTreeSet<String> = first.iter().map(|(seat, _)| seat.address()).collect();
        first.iter().try_for_each(|(seat, _)| seat.write_members(&group))?;
        start_at(cluster, &first, Some(&group), options).await?;
        let usable = cluster.wait_first_start(&group, options).await;
        begun += with_logs(usable, cluster, &seats).await?;
        for runtime in &cluster.runtimes {
            runtime.write_members(&lines(&cluster.members)).await?;
        }
    }
    let started = start_at(cluster, &others, None, options).await;
    with_logs(started, cluster, &seats).await?;
    cluster.sort(&seats.iter().map(Seat::address).collect::<Vec<_>>());
    let usable = cluster.wait_first_start(&cluster.members.clone(), options).await;
    begun += with_logs(usable, cluster, &seats).await?;
    cluster.ready = begun.elapsed();
    cluster.cpu_seconds = cluster.cpu_seconds();
    cluster.wait_for_peer_data(options.progress.as_ref()).await;
    with_logs(cluster.wait_consoles(options.ready_timeout).await, cluster, &seats).await
}

/// Starts the nodes with these seats.
async fn start_at(
    cluster: &mut Cluster,
    places: &[(&Seat, &Arc<Launcher>)],
    first_members: Option<&BTreeSet<String>>,
    options: &LaunchOptions,
) -> anyhow::Result<()> {
    for (seat, launcher) in places {
        let (node, runtime) = launcher.start(seat, first_members, options, cluster).await?;
        if let Some(recorder) = &cluster.recorder {
            recorder.set_process(seat.index, node.pid);
        }
        cluster.nodes.push(node);
        cluster.runtimes.push(runtime);
        if matches!(***launcher, Launcher::Rnacos(_)) {
            // A new member asks to join only once. A leader must answer, and accepts one member at a time.
            let running = cluster.nodes.iter().map(|node| node.address.clone()).collect();
            cluster.wait_members(&running, options.ready_timeout, options.progress.as_ref()).await?;
        }
    }
    Ok(())
}

/// Adds the last log lines of all nodes to the error of a failed start.
async fn with_logs<T>(outcome: anyhow::Result<T>, cluster: &mut Cluster, seats: &[Seat]) -> anyhow::Result<T> {
    match outcome {
        Ok(done) => Ok(done),
        Err(error) => {
            write_outputs(cluster, seats).await;
            bail!("{error:#}\n{}", log_tails(seats))
        }
    }
}

/// The official nodes, if they are no majority. With embedded storage, an official node does not listen before it knows
/// the leader of its config group. Only official nodes take part in this group, so a minority would wait for ever
/// (`compat/spec/membership.md` §8). They are therefore started first, as a cluster of their own. The others join their
/// group for persistent data afterwards.
fn without_majority(places: &[(&Seat, &Arc<Launcher>)]) -> Vec<usize> {
    let official = places.iter().filter(|(_, launcher)| launcher.has_own_consensus());
    let official: Vec<usize> = official.map(|(seat, _)| seat.index).collect();
    if official.len() * 2 > places.len() { Vec::new() } else { official }
}

/// IP address and HTTP port of each node. On Kubernetes this creates the namespace, whose services have them.
async fn addresses(
    cluster: &mut Cluster,
    launchers: &[Arc<Launcher>],
    options: &LaunchOptions,
) -> anyhow::Result<Vec<(String, u16)>> {
    if let (Some(kubernetes), Some(guard)) = (&options.kubernetes, &cluster.guard) {
        cluster.prober.calls_services = true;
        let namespace = cluster.namespace.insert(Namespace::create(kubernetes, options, guard).await?);
        return Ok(namespace.reserve(launchers.len()).await?.into_iter().map(|ip| (ip, Pod::PORT)).collect());
    }
    let ports = cluster._ports.as_ref().map(|ports| ports.http.as_slice()).unwrap_or_default();
    // All members use the same address. It must suit every version.
    let ip = launchers.iter().map(|launcher| launcher.ip()).max().unwrap_or("127.0.0.1");
    let ip_of = |index: usize| match &cluster.fabric {
        Some(fabric) => fabric.address(Endpoint::Node(index)).to_string(),
        None => if options.record { KNOWN_IP } else { ip }.to_owned(),
    };
    Ok(ports.iter().enumerate().map(|(index, port)| (ip_of(index), *port)).collect())
}

/// Creates the seats of all nodes, and writes their configuration.
fn seats(
    cluster: &Cluster,
    addresses: &[(String, u16)],
    launchers: &[Arc<Launcher>],
    options: &LaunchOptions,
) -> anyhow::Result<Vec<Seat>> {
    let dir = cluster.dir.as_ref().map(|dir| dir.path()).context("a cluster without a directory")?;
    let listen_ip = options.record.then_some(LISTEN_IP);
    let members: Vec<String> = addresses.iter().map(|(ip, port)| format!("{ip}:{port}")).collect();
    let standalone = addresses.len() == 1 && options.single_mode == Mode::Standalone;
    let mut seats = Vec::with_capacity(addresses.len());
    for (index, ((ip, port), launcher)) in addresses.iter().cloned().zip(launchers).enumerate() {
        let home = home(dir, index);
        let heap_mb = options.heap_mb;
        let (members, access) = (members.clone(), cluster.access.clone());
        let seat = Seat { index, ip, port, listen_ip, home, standalone, members, heap_mb, access };
        seat.write(launcher.base_properties(), options)?;
        seats.push(seat);
    }
    Ok(seats)
}

/// Directory of a node within the directory of the run.
pub(super) fn home(dir: &Path, index: usize) -> PathBuf {
    dir.join(format!("node{index}"))
}

/// Writes the output of containers and pods to the files where processes write theirs, as far as possible. Error messages show
/// the end of these files.
async fn write_outputs(cluster: &mut Cluster, seats: &[Seat]) {
    for (runtime, node) in cluster.runtimes.iter_mut().zip(&cluster.nodes) {
        let seat = seats.iter().find(|seat| seat.address() == node.address);
        if let Some(seat) = seat.filter(|_| runtime.as_process().is_none()) {
            let _ = std::fs::write(seat.output(), runtime.output().await);
        }
    }
}

/// Starts the recorder, before its members run.
fn record(seats: &[Seat]) -> anyhow::Result<Recorder> {
    let wire = |seat: &Seat| {
        let address = |ip: &str| format!("{ip}:{}", seat.port).parse().context("a recorded member needs an IP address");
        Ok(Wire { known_as: address(&seat.ip)?, listens_on: address(seat.listen_ip.unwrap_or(&seat.ip))? })
    };
    Ok(Recorder::start(&seats.iter().map(wire).collect::<anyhow::Result<Vec<_>>>()?))
}

/// The last log lines of all nodes, for the message of a failed start.
fn log_tails(seats: &[Seat]) -> String {
    let tail = |seat: &Seat, path: &Path| match process::tail(path, 8) {
        text if text.is_empty() => None,
        text => Some(format!("last lines of {} of {}:\n{text}", path.display(), seat.address())),
    };
    seats
        .iter()
        .flat_map(|seat| [tail(seat, &seat.output()), tail(seat, &seat.logs().join("nacos.log"))])
        .flatten()
        .collect::<Vec<_>>()
        .join("\n")
}

impl Launcher {
    fn ip(&self) -> &'static str {
        match self {
            Self::Nacos(nacos) => nacos::ip_for(&nacos.version),
            Self::Image { contents, .. } => nacos::ip_for(&contents.version),
            Self::Tandem(_) | Self::Rnacos(_) => nacos::ip_for(""),
        }
    }

    fn is_tandem(&self) -> bool {
        matches!(self, Self::Tandem(_) | Self::Image { contents: Contents { kind: NodeKind::Tandem, .. }, .. })
    }

    /// The version that a Tandem node responds as beside this server, if that is real Nacos.
    fn official_version(&self) -> Option<&str> {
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
        let guard = cluster.guard.as_ref().context("a cluster without a guard cannot start anything")?;
        let mut node = self.describe(seat, options)?;
        let runtime: Box<dyn Runtime> = if let Self::Image { image, contents } = self {
            ensure!(!options.record, "what containers say to each other cannot be recorded");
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
            Self::Image { image, .. } => bail!("{image} is no program of this machine"),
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

    fn opens_console(&self, seat: &Seat, options: &LaunchOptions) -> bool {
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
