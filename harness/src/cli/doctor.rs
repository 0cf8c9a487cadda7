//! `tandem doctor`: what this machine has, real Nacos for other programs, and a test of the harness' own checks.

use std::process::ExitCode;
use std::sync::Arc;

use anyhow::{Context as _, Result, bail};
use clap::Args;

use super::measure::NOT_HELD;
use crate::cluster::guard::Guard;
use crate::cluster::reference::{ARTIFACTS, Artifact, DEFAULT_VERSION};
use crate::cluster::{LaunchOptions, interrupted, stderr_progress};
use crate::doctor::selftest::{self, Trial};
use crate::{compat, doctor};

/// Say what this machine has for each part of the harness, and test the harness itself
#[derive(Debug, Args)]
pub(super) struct DoctorArgs {
    /// Instead, fetch real Nacos of this version, compare every jar with its pinned hash, and print the folder with
    /// `lib/`
    #[arg(long, value_name = "VERSION", num_args = 0..=1, default_missing_value = DEFAULT_VERSION)]
    fetch: Option<String>,
    /// Instead, plant one bug for every check in running Tandem nodes, over HTTP v1 and over gRPC, and see each
    /// noticed by the check that should; --selftest=TEXT does so for checks with this text in their name. Takes about
    /// four minutes on two cores, and exits with 1 when a check misses its bug, or complains about nodes without one
    #[arg(
        long,
        value_name = "TEXT",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "",
        conflicts_with = "fetch"
    )]
    selftest: Option<String>,
    /// With --selftest, show all complaints
    #[arg(long, short, requires = "selftest")]
    verbose: bool,
    #[command(flatten)]
    machine: doctor::MachineArgs,
}

pub(super) async fn run(args: DoctorArgs) -> Result<ExitCode> {
    match (args.fetch, args.selftest) {
        (Some(version), _) => fetch(&version).await,
        (None, Some(only)) => test_checks(&only, args.verbose).await,
        (None, None) => doctor::run(args.machine).await,
    }
}

async fn fetch(version: &str) -> Result<ExitCode> {
    let artifact = Artifact::of(version).with_context(|| {
        let known: Vec<&str> = ARTIFACTS.iter().map(|artifact| artifact.version).collect();
        format!("Nacos {version} cannot be fetched from Maven (known: {})", known.join(", "))
    })?;
    let guard = Arc::new(Guard::start(None)?);
    let fetched = tokio::task::spawn_blocking(move || artifact.resolve(&guard, stderr_progress().as_ref()));
    println!("{}", fetched.await.context("the fetch panicked")??.display());
    Ok(ExitCode::SUCCESS)
}

async fn test_checks(only: &str, verbose: bool) -> Result<ExitCode> {
    let options = LaunchOptions { progress: stderr_progress(), ..LaunchOptions::default() };
    let compat = compat::folder(None)?;
    let trials = tokio::select! {
        trials = selftest::run(&compat, &options, only) => trials?,
        signal = interrupted() => bail!("{signal}: stopped before every bug was tried"),
    };
    for trial in &trials {
        println!("{}: {}", trial.protocol.name(), outcome(trial));
        for complaint in trial.complaints.iter().filter(|_| verbose || !trial.is_right()) {
            println!("    {}", complaint.says);
        }
    }
    let untried = selftest::untried(only);
    for (protocol, bug, reason) in &untried {
        println!("{}: {} → NOT TRIED for {}: {reason}", protocol.name(), bug.what, bug.by);
    }
    for protocol in selftest::PROTOCOLS {
        let bugs = trials.iter().filter(|it| it.protocol == protocol && it.bug.is_some());
        let (caught, tried) = (bugs.clone().filter(|it| it.is_right()).count(), bugs.count());
        let left = untried.iter().filter(|it| it.0 == protocol).count();
        println!("{}: {caught} of {tried} bugs caught, {left} not tried", protocol.name());
    }
    Ok(if trials.iter().all(Trial::is_right) { ExitCode::SUCCESS } else { ExitCode::from(NOT_HELD) })
}

fn outcome(trial: &Trial) -> String {
    match (trial.bug, trial.is_right()) {
        (None, true) => "no bug → no complaint".to_owned(),
        (None, false) => "no bug → COMPLAINTS".to_owned(),
        (Some(bug), true) => format!("{} → caught by {}", bug.what, bug.by),
        (Some(bug), false) => format!("{} → MISSED by {}", bug.what, bug.by),
    }
}
