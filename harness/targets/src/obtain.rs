//! Finds, builds or downloads the servers of a target.

use std::sync::Arc;

use anyhow::{Context, anyhow, bail, ensure};

use super::docker::{self, fallback};
use super::former::Source;
use super::java;
use super::launcher::Launcher;
use super::nacos::{self, Nacos};
use super::options::{LaunchOptions, Network, ReferenceChoice};
use super::reference::{Artifact, CacheState, FIRST_VERSION};
use super::rnacos::Rnacos;
use super::spec::{Kind, TargetSpec};
use super::tandem::Tandem;
use crate::guard::Guard;

/// Builds and downloads the servers of a target, so that a later launch begins at once. The launch reports what is
/// missing.
pub async fn obtain(spec: &TargetSpec, options: &LaunchOptions) {
    let Ok(guard) = Guard::start(options.guard_program.as_deref()) else { return };
    if let Err(error) = find_launchers(spec, options, &Arc::new(guard)).await {
        tracing::debug!(%spec, error = format!("{error:#}"), "cannot be obtained");
    }
}

/// Finds one launcher per kind of node. Builds and downloads use this machine's own network.
pub(super) async fn find_launchers(
    spec: &TargetSpec,
    options: &LaunchOptions,
    guard: &Arc<Guard>,
) -> anyhow::Result<Vec<Arc<Launcher>>> {
    spec.check_members().map_err(|why| anyhow!(why))?;
    let Network::Own { side, .. } = &options.network else { return find_launchers_here(spec, options, guard).await };
    if !spec.is_of_processes() {
        bail!("{spec} cannot run in an isolated network, because its nodes are not local processes");
    }
    if options.record {
        bail!("traffic between members can be recorded only on loopback, and not in an isolated network");
    }
    ensure!(
        options.reference != ReferenceChoice::Docker || !spec.has_nacos(),
        "--reference docker cannot run the nodes of {spec} in an isolated network; use `tandem fault --loopback`, \
         which needs none"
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
            bail!("a running server cannot join a cluster that the harness starts; use {kind} as a separate target")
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
    (!can_start).then(|| format!("Nacos cannot be started on this machine: {}.", java::ADVICE))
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
