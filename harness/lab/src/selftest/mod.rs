//! Tests the checks of the harness: plants one bug for each in running Tandem nodes, and sees whether it is noticed.
//!
//! The server has no switches for faults. A relay before a node makes it look wrong to every client, in one way at a
//! time. Runs without a bug show that a check does not complain about everything. Each bug is tried over HTTP v1
//! and over gRPC, unless [`untried`] gives a reason.
//!
//! - `bugs`: the table of bugs; `operations`: the messages that they affect; `relay`: gives a node a bug
//! - `histories`, `partitions`: the checks of fault scenarios; `answers`: conformance, expectations and the baseline; `costs`:
//!   processor time

mod answers;
pub(crate) mod bugs;
pub(crate) mod command;
mod costs;
mod histories;
mod operations;
mod partitions;
mod relay;
#[cfg(test)]
mod tests;

use std::path::Path;

use anyhow::{Result, ensure};
use bugs::{BUGS, Bug, By};
use tandem::run::Record;
use tandem_client::Protocol;
use tandem_targets::reference::FIRST_VERSION;
use tandem_targets::{Cluster, LaunchOptions, launch, network};

/// The protocols of fault scenarios.
pub(crate) const PROTOCOLS: [Protocol; 2] = [Protocol::V1, Protocol::Grpc];

/// Something that a check finds wrong with a run.
#[derive(Debug, Clone)]
pub(crate) struct Complaint {
    /// The check; `None` when the run could not be judged.
    pub by: Option<By>,
    /// The problem in words.
    pub says: String,
}

/// A planted bug and the complaints about it.
#[derive(Debug)]
pub(crate) struct Trial {
    /// The protocol of the clients.
    pub protocol: Protocol,
    /// The planted bug; `None` for the runs without a bug.
    pub bug: Option<&'static Bug>,
    /// All complaints.
    pub complaints: Vec<Complaint>,
}

impl Trial {
    /// Whether the right check noticed the bug. Without a bug, no check may complain.
    pub(crate) fn is_right(&self) -> bool {
        match self.bug {
            Some(bug) => self.complaints.iter().any(|it| it.by == Some(bug.by)),
            None => self.complaints.is_empty(),
        }
    }
}

/// Plants the bugs of all checks whose name contains `only`. The first trial of each protocol is the one without a bug.
///
/// # Errors
/// When there is no such check, a cluster cannot be started, or a run cannot take place.
pub(crate) async fn run(compat: &Path, options: &LaunchOptions, only: &str) -> Result<Vec<Trial>> {
    ensure!(chosen(only).next().is_some(), "there is no check {only:?}");
    // The bugs of HTTP v1 and their checks are written for the rules of 1.x.
    let mut options = options.clone();
    options.stand_in_for(FIRST_VERSION);
    let options = &options;
    let node = launch(&"tandem".parse()?, options).await?;
    let mut trials = Vec::new();
    // One protocol after the other: the runs of both at once would overload two cores.
    for protocol in PROTOCOLS {
        let bugs: Vec<_> = chosen(only).filter(|it| it.obstacle(protocol).is_none()).collect();
        if !bugs.is_empty() {
            let mut over = run_over(protocol, &bugs, &node, compat, options).await?;
            let of_majority = Vec::from_iter(of_partitions(only));
            if !of_majority.is_empty() && network::check().is_ok() {
                options.progress.status(&format!("{}: running the bugs during partitions", protocol.name()));
                add(&mut over, &of_majority, partitions::complaints(protocol, options).await?);
            }
            trials.extend(over);
        }
    }
    node.shutdown().await?;
    Ok(trials)
}

/// The bugs that [`run`] leaves out in a protocol, each with the reason.
pub(crate) fn untried(only: &str) -> Vec<(Protocol, &'static Bug, &'static str)> {
    let over = |protocol| chosen(only).filter_map(move |bug| Some((protocol, bug, bug.obstacle(protocol)?)));
    let of_partitions = of_partitions(only).filter(|_| network::check().is_err());
    let without_network = of_partitions.flat_map(|bug| PROTOCOLS.map(|it| (it, bug, "it needs network namespaces")));
    PROTOCOLS.into_iter().flat_map(over).chain(without_network).collect()
}

fn of_partitions(only: &str) -> impl Iterator<Item = &'static Bug> {
    partitions::BUGS.iter().map(|(bug, _)| bug).filter(move |it| it.by.to_string().contains(only))
}

fn chosen(only: &str) -> impl Iterator<Item = &'static Bug> {
    BUGS.iter().filter(move |it| it.by.to_string().contains(only))
}

async fn run_over(
    protocol: Protocol,
    bugs: &[&'static Bug],
    node: &Cluster,
    compat: &Path,
    options: &LaunchOptions,
) -> Result<Vec<Trial>> {
    let of = |wanted: fn(By) -> bool| -> Vec<_> { bugs.iter().copied().filter(|it| wanted(it.by)).collect() };
    let answering = of(|by| matches!(by, By::Answers(_) | By::Expectations | By::Baseline));
    let replicating = of(|by| matches!(by, By::History(_)));
    let mut trials = vec![Trial { protocol, bug: None, complaints: Vec::new() }];
    // Processor time is measured alone, the rest side by side.
    for bug in of(|by| by == By::ProcessorTime) {
        options.progress.status(&format!("{}: measuring CPU time", protocol.name()));
        add(&mut trials, &[bug], costs::complaints(node, protocol, bug).await?);
    }
    options.progress.status(&format!("{}: running all other bugs side by side", protocol.name()));
    let histories = histories::complaints(protocol, &replicating, options);
    let (histories, answers) = futures::try_join!(histories, answers::complaints(node, protocol, &answering, compat))?;
    add(&mut trials, &replicating, histories);
    add(&mut trials, &answering, answers);
    Ok(trials)
}

/// Adds the complaints of a run without a bug to the first trial, and those of a run with each bug as a new one.
fn add(trials: &mut Vec<Trial>, bugs: &[&'static Bug], complaints: Vec<Vec<Complaint>>) {
    let mut complaints = complaints.into_iter();
    let Some((first, without)) = trials.first_mut().zip(complaints.next()) else { return };
    first.complaints.extend(without);
    let protocol = first.protocol;
    trials.extend(bugs.iter().zip(complaints).map(|(bug, complaints)| Trial { protocol, bug: Some(*bug), complaints }));
}

/// An empty record.
fn record() -> Record {
    Record::begin("selftest", "selftest", 1)
}
