//! Starts and stops the targets of a run, and asks them the API cases.

use std::path::{Path, PathBuf};

use anyhow::{Error, Result};
use tandem_conformance::case::{Topology, sequences_of};
use tandem_conformance::runner::Withheld;
use tandem_conformance::session::{Outcome, Session, subject_kinds};
use tandem_results::{Level, NO_START};
use tandem_targets::guest::sweep_runs;
use tandem_targets::spec::Kind;
use tandem_targets::{Cluster, LaunchOptions, NodeKind, Step, TargetSpec, launch, missing_tools, obtain};

use crate::run::{Record, Run};

/// How the targets of a run are started, and the folder with the API cases.
#[derive(Clone)]
pub struct Parts {
    /// How targets are launched.
    pub options: LaunchOptions,
    /// Folder with `cases`, `recordings` and `differences.toml`.
    pub compat: PathBuf,
}

impl Parts {
    /// Announces the steps of a run, and gets everything that its targets are started from, and this version of Nacos.
    /// A missing JDK is named before anything else.
    pub(crate) async fn prepare(&self, targets: &[TargetSpec], version: Option<&str>, steps: Vec<Step>, run: &mut Run) {
        let reference = version.map(|it| Kind::Nacos(Some(it.to_owned())));
        let mut kinds: Vec<&Kind> = targets.iter().flat_map(TargetSpec::node_kinds).chain(&reference).collect();
        kinds.dedup();
        if let Some(advice) = missing_tools(&kinds, &self.options).await {
            run.progress.line(&advice);
        }
        run.progress.plan(steps);
        run.stop.run_until_cancelled(self.obtain(kinds)).await;
        run.record.settle().await;
    }

    /// Downloads run beside the builds.
    pub async fn obtain(&self, kinds: Vec<&Kind>) {
        let (fetched, built) = kinds.into_iter().partition(|it| matches!(it, Kind::Nacos(_)));
        let each = async |kinds: Vec<&Kind>| {
            for kind in kinds {
                obtain(&TargetSpec::of(1, kind.clone()), &self.options).await;
            }
        };
        futures::join!(each(fetched), each(built));
    }

    /// Starts a target.
    ///
    /// # Errors
    /// When something is missing; the error says what would help.
    pub(crate) async fn launch(&self, target: &TargetSpec) -> Result<Cluster> {
        let mut options = self.options.clone();
        if !target.has_nacos() {
            options.open_to_operators();
            options.keep_old_apis();
        }
        launch(target, &options).await
    }

    /// Records why a target did not start. That fails the run, unless this machine lacks the tools for real Nacos.
    pub(crate) async fn record_failed_launch(&self, target: &TargetSpec, error: &Error, record: &mut Record) {
        let lacks_tools = missing_tools(&Vec::from_iter(target.node_kinds()), &self.options).await.is_some();
        let reason = if lacks_tools { format!("{error:#}") } else { format!("{NO_START}: {error:#}") };
        record.skip(&target.to_string(), &reason);
    }

    /// The reason why no instance expires at a cluster, if so.
    pub(crate) fn keeps_all(&self, cluster: &Cluster) -> Option<&'static str> {
        let has_one_time = cluster.nodes.iter().any(|it| it.kind == NodeKind::Rnacos);
        (has_one_time && self.options.keep_instances.is_some()).then_some(
            "the server has a single expiry time for all instances, which the harness raises while it measures \
             latencies; use `tandem fault`, which starts the server with the usual expiry time",
        )
    }

    /// At a cluster that lives on, removes all that has the name of this run: empty services, and whatever an interrupted
    /// experiment left. The record gets a failure.
    pub(crate) async fn sweep(&self, cluster: &Cluster, record: &mut Record) {
        if !super::outlives_the_run(cluster) {
            return;
        }
        self.options.progress.status(&format!("removing the data of this run from {}", cluster.target));
        let tag = format!("t{}-", record.stamp());
        let failure =
            match sweep_runs(&cluster.nodes, &cluster.access().api().namespace, |name| name.starts_with(&tag)).await {
                Ok(swept) if swept.left.is_empty() => return,
                Ok(swept) => format!("{} services or configurations named {tag}… remain", swept.left.len()),
                Err(error) => format!("{error:#}"),
            };
        record.skip(&format!("clean-up of {}", cluster.target), &format!("{failure}; run tandem clean to try again"));
    }

    /// Stops a cluster, and keeps the logs of its nodes in `logs` if there is such a folder.
    ///
    /// # Errors
    /// When a node cannot be stopped or a log cannot be copied.
    pub(crate) async fn shut_down(&self, cluster: Cluster, logs: Option<&Path>) -> Result<()> {
        if let Some(logs) = logs {
            cluster.keep_logs(&cluster.logs_below(logs)).await?;
        }
        cluster.shutdown().await
    }

    /// Asks one standalone node of each kind among the targets, with this version of Nacos as the reference. Where real Nacos
    /// cannot be started, its recordings are the reference.
    ///
    /// # Errors
    /// When the cases cannot be read.
    pub(super) async fn conformance(&self, targets: &[TargetSpec], version: &str) -> Result<Outcome> {
        let session = Session {
            subjects: subject_kinds(targets),
            live_reference: true,
            sequences: sequences_of(version).to_vec(),
            topologies: vec![Topology::Standalone],
            only: Vec::new(),
            level: Level::Meaning,
            version: version.to_owned(),
            compat: self.compat.clone(),
            launch: LaunchOptions { with_mariadb: false, ..self.options.clone() },
        };
        session.run(Withheld::new()).await
    }
}
