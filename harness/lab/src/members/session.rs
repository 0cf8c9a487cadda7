//! Runs conformance between members, from the launch of the cluster to the verdicts.

use std::path::PathBuf;

use anyhow::{Result, bail, ensure};
use tandem_conformance::difference::Differences;
use tandem_conformance::members::case;
use tandem_conformance::members::roles::{Assignment, SubjectRoles};
use tandem_results::CaseResult;
use tandem_targets::spec::{Group, Kind};
use tandem_targets::{Cluster, LaunchOptions, NodeKind, ReferenceChoice, TargetSpec, launch};
use tokio::time::Instant;

use super::foreign::Foreign;
use super::play::Stage;
use super::{consensus, failures, membership, traffic};

/// Subject and options of a run between members.
#[derive(Debug)]
pub(crate) struct MixedSession {
    /// Kind of the judged node.
    pub subject: Kind,
    /// Version of the two real nodes, which the subject must match.
    pub version: String,
    /// Folder with `cases/cluster` and `differences.toml`.
    pub compat: PathBuf,
    /// Texts that select areas by their name; empty for all areas.
    pub areas: Vec<String>,
    /// Launch options of the servers.
    pub launch: LaunchOptions,
}

/// Result of a run.
#[derive(Debug)]
pub(crate) struct Judged {
    /// Description of the reference.
    pub reference: String,
    /// A result for every case and role of the subject.
    pub cases: Vec<CaseResult>,
}

impl MixedSession {
    /// Starts the cluster, runs the selected areas, and stops the cluster.
    ///
    /// # Errors
    /// When the cases cannot be read, or when the cluster cannot start.
    pub(crate) async fn run(&self) -> Result<Judged> {
        let files = case::load(&self.compat.join("cases/cluster"))?;
        let wanted = |area: &str| self.areas.is_empty() || self.areas.iter().any(|text| area.contains(text.as_str()));
        let known =
            files.iter().map(|file| file.area.as_str()).chain([consensus::AREA, membership::AREA, failures::AREA]);
        let known: Vec<&str> = known.collect();
        for text in &self.areas {
            let fits = known.iter().any(|area| area.contains(text.as_str()));
            ensure!(fits, "no area has {text:?} in its name; there are {}", known.join(", "));
        }
        let differences = Differences::load(&self.compat)?;
        let differences = Some(&differences).filter(|_| self.subject == Kind::Tandem);
        let mut cluster = self.start().await?;
        let ready = Instant::now();
        let (real, subject) = roles(&cluster)?;
        let members: Vec<String> = cluster.nodes.iter().map(|node| node.address.clone()).collect();
        let foreign = Foreign::open().await?;
        let mut names = 0;
        let mut cases = Vec::new();
        let progress = self.launch.progress.clone();
        for file in files.iter().filter(|file| wanted(&file.area)) {
            progress.status(&format!("{}: {} cases", file.area, file.cases.len()));
            let assignments = file.roles.assignments(real, subject);
            let assigned = |filled| Assignment::new(filled, &members, &foreign.address, file, &mut names);
            let assignments = assignments.into_iter().map(assigned).collect::<Result<Vec<_>>>()?;
            let (recorder, foreign, version) = (cluster.recorder()?, &foreign, self.version.as_str());
            let stage = Stage { cluster: &cluster, recorder, foreign, differences, version };
            cases.extend(match file.roles {
                SubjectRoles::Traffic => traffic::watch(&stage, file, &assignments, ready).await,
                SubjectRoles::Forward | SubjectRoles::Member => stage.play(file, &assignments).await,
            });
        }
        if wanted(membership::AREA) {
            progress.status("membership: lists edited live, and a member that the harness simulates");
            cases.extend(membership::run(&cluster, real, subject, differences).await?);
        }
        if wanted(consensus::AREA) {
            progress.status("raft: questions to the raft port in every role");
            cases.extend(consensus::run(&mut cluster, real, subject, differences).await?);
        }
        if wanted(failures::AREA) {
            progress.status("failures: owners that are unresponsive or dead");
            cases.extend(failures::run(&mut cluster, real, subject, differences, &mut names).await?);
        }
        cluster.shutdown().await?;
        Ok(Judged { reference: format!("nacos@{} in the same cluster", self.version), cases })
    }

    /// Two real nodes and the subject.
    pub(crate) fn target(&self) -> TargetSpec {
        let real = Group { count: 2, kind: Kind::Nacos(Some(self.version.clone())) };
        TargetSpec::of_groups(vec![real, Group { count: 1, kind: self.subject.clone() }])
    }

    async fn start(&self) -> Result<Cluster> {
        let mut options = LaunchOptions { record: true, quick_java: true, ..self.launch.clone() };
        if options.reference == ReferenceChoice::Auto {
            // The traffic of containers cannot be recorded.
            options.reference = ReferenceChoice::Maven;
        }
        let cluster = launch(&self.target(), &options).await?;
        cluster.wait_consensus_switch().await?;
        Ok(cluster)
    }
}

/// Indexes of the two real nodes and of the subject.
fn roles(cluster: &Cluster) -> Result<([usize; 2], usize)> {
    let of = |real: bool| {
        let nodes = cluster.nodes.iter().enumerate();
        nodes.filter(move |(_, node)| (node.kind == NodeKind::Nacos) == real).map(|(index, _)| index)
    };
    match (of(true).collect::<Vec<_>>().as_slice(), of(false).next()) {
        ([one, two], Some(subject)) => Ok(([*one, *two], subject)),
        _ => bail!("{} does not have two Nacos nodes and one other node", cluster.target),
    }
}
