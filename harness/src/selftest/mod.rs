//! Tests the checks of the harness: plants one bug for each in running Tandem nodes, and sees whether it is noticed.
//!
//! The server has no switches for faults. A relay before a node makes it look wrong to every client, in one way at a
//! time. Runs without a bug show that a check does not complain about everything.
//!
//! - [`bugs`]: the table of bugs; `relay`: gives a node a bug
//! - `histories`: the checks of fault scenarios; `answers`: conformance, expectations and the baseline; `costs`:
//!   processor time

mod answers;
pub mod bugs;
mod costs;
mod histories;
mod relay;

use std::path::Path;

use anyhow::{Result, ensure};

use crate::cluster::{LaunchOptions, launch};
use crate::compare::record::Record;
use bugs::{BUGS, Bug, By};

/// Something that a check finds wrong with a run.
#[derive(Debug, Clone)]
pub struct Complaint {
    /// The check; `None` when the run could not be judged.
    pub by: Option<By>,
    /// The problem in words.
    pub says: String,
}

/// A planted bug and the complaints about it.
#[derive(Debug)]
pub struct Trial {
    /// The planted bug; `None` for the runs without a bug.
    pub bug: Option<&'static Bug>,
    /// All complaints.
    pub complaints: Vec<Complaint>,
}

impl Trial {
    /// Whether the right check noticed the bug. Without a bug, no check may complain.
    pub fn is_right(&self) -> bool {
        match self.bug {
            Some(bug) => self.complaints.iter().any(|it| it.by == Some(bug.by)),
            None => self.complaints.is_empty(),
        }
    }
}

/// Plants the bugs of all checks whose name contains `only`. The first trial is the one without a bug.
///
/// # Errors
/// When there is no such check, a cluster cannot be started, or a run cannot take place.
pub async fn run(compat: &Path, options: &LaunchOptions, only: &str) -> Result<Vec<Trial>> {
    let of = |wanted: fn(By) -> bool| -> Vec<&'static Bug> {
        BUGS.iter().filter(|it| wanted(it.by) && it.by.to_string().contains(only)).collect()
    };
    let costly = of(|by| by == By::ProcessorTime);
    let answering = of(|by| matches!(by, By::Answers(_) | By::Expectations | By::Baseline));
    let replicating = of(|by| matches!(by, By::History(_)));
    ensure!(!(costly.is_empty() && answering.is_empty() && replicating.is_empty()), "there is no check {only:?}");

    let node = launch(&"tandem".parse()?, options).await?;
    let mut trials = vec![Trial { bug: None, complaints: Vec::new() }];
    // Processor time is measured alone, the rest side by side.
    for bug in costly {
        options.progress.status("measuring CPU time");
        add(&mut trials, &[bug], costs::complaints(&node, bug).await?);
    }
    options.progress.status("running all other bugs side by side");
    let histories = histories::complaints(&replicating, options);
    let (histories, answers) = futures::try_join!(histories, answers::complaints(&node, &answering, compat))?;
    add(&mut trials, &replicating, histories);
    add(&mut trials, &answering, answers);
    node.shutdown().await?;
    Ok(trials)
}

/// Adds the complaints of a run without a bug to the first trial, and those of a run with each bug as a new one.
fn add(trials: &mut Vec<Trial>, bugs: &[&'static Bug], complaints: Vec<Vec<Complaint>>) {
    let mut complaints = complaints.into_iter();
    if let Some((first, without)) = trials.first_mut().zip(complaints.next()) {
        first.complaints.extend(without);
    }
    trials.extend(bugs.iter().zip(complaints).map(|(bug, complaints)| Trial { bug: Some(*bug), complaints }));
}

/// An empty record.
fn record() -> Record {
    Record::begin("selftest", "selftest", 1)
}
