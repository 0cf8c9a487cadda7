//! From a target and options to a running, usable cluster.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use anyhow::{Context, bail, ensure};

use super::docker::fallback::{self, ImageCannotRun};
use super::kubernetes::{Namespace, Pod};
use super::launcher::Launcher;
use super::mariadb::MariaDb;
use super::obtain::find_launchers;
use super::options::{LaunchOptions, Mode, Network, ReferenceChoice};
use super::ports::Ports;
use super::process;
use super::reference::DEFAULT_VERSION;
use super::seat::{Seat, lines};
use super::spec::{Kind, TargetSpec};
use super::{Cluster, nacos2, remote};
use crate::guard::Guard;
use crate::nemesis;
use crate::network::{Endpoint, Fabric};
use crate::recorder::{Recorder, Wire};

/// Context path of everything this harness starts.
pub(super) const CONTEXT_PATH: &str = "/nacos";

/// Address by which other members know a recorded node, and the address on which it listens.
const KNOWN_IP: &str = "127.0.0.2";
const LISTEN_IP: &str = "127.0.0.3";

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
        ensure!(!has_setup, "--setup cannot be applied to {spec}, because it is already running");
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
        ensure!(
            spec.is_of_processes(),
            "--setup cannot be applied to {spec}, because a container uses the time zone of its image"
        );
    }
    if is_nacos_2 || has_setup && options.with_mariadb {
        // The tables come from the jars, and only a process takes the time zone.
        ensure!(
            options.reference != ReferenceChoice::Docker || !spec.has_nacos(),
            "--reference docker cannot start {spec}, because its database needs the Maven artifacts or --nacos-home"
        );
        options.reference = ReferenceChoice::Maven;
    }
    let options = &options;
    let is_local =
        options.with_mariadb || is_nacos_2 || options.record || matches!(options.network, Network::Own { .. });
    ensure!(
        !is_local || options.kubernetes.is_none(),
        "on Kubernetes, the harness cannot start a database, record messages between members, or isolate the network"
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
            cluster.keep_logs(&dest).await.context("cannot save the logs of the failed start")?;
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
                std::fs::create_dir_all(data(node)).context("cannot create a data directory")?;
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
            "on Kubernetes, the Nacos nodes of {spec} must be a majority, because a minority can start only with a \
             different member list"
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
    let dir = cluster.dir.as_ref().map(|dir| dir.path()).context("the cluster has no directory")?;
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
