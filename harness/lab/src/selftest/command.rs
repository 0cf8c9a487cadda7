//! `cargo lab selftest`.

use std::process::ExitCode;

use anyhow::Result;
use clap::Args;
use tandem::compat;
use tandem::run::{pass_if, progress, stop};
use tandem_targets::LaunchOptions;

use crate::selftest::{self, Trial};

/// Plant one bug for every check in running Tandem nodes, over HTTP v1 and over gRPC, and see each noticed.
///
/// Exits with 1 when a check misses its bug, or complains about nodes without one.
#[derive(Debug, Args)]
pub(crate) struct SelftestArgs {
    /// Only checks with this text in their name
    #[arg(default_value = "", hide_default_value = true)]
    check: String,
    /// Show all complaints
    #[arg(long, short)]
    verbose: bool,
}

pub(crate) async fn run(args: SelftestArgs) -> Result<ExitCode> {
    let options = LaunchOptions { progress: progress::on_stderr(), ..LaunchOptions::default() };
    let compat = compat::folder(None)?;
    let stop = stop::on_signal(&options.progress)?;
    let trials = stop::unless_stopped(&stop, selftest::run(&compat, &options, &args.check)).await?;
    options.progress.clear();
    for trial in &trials {
        println!("{}: {}", trial.protocol.name(), outcome(trial));
        for complaint in trial.complaints.iter().filter(|_| args.verbose || !trial.is_right()) {
            println!("    {}", complaint.says);
        }
    }
    let untried = selftest::untried(&args.check);
    for (protocol, bug, reason) in &untried {
        println!("{}: {} → NOT TRIED for {}: {reason}", protocol.name(), bug.what, bug.by);
    }
    for protocol in selftest::PROTOCOLS {
        let bugs = trials.iter().filter(|it| it.protocol == protocol && it.bug.is_some());
        let (caught, tried) = (bugs.clone().filter(|it| it.is_right()).count(), bugs.count());
        let left = untried.iter().filter(|it| it.0 == protocol).count();
        println!("{}: {caught} of {tried} bugs caught, {left} not tried", protocol.name());
    }
    Ok(pass_if(trials.iter().all(Trial::is_right)))
}

fn outcome(trial: &Trial) -> String {
    match (trial.bug, trial.is_right()) {
        (None, true) => "no bug → no complaint".to_owned(),
        (None, false) => "no bug → COMPLAINTS".to_owned(),
        (Some(bug), true) => format!("{} → caught by {}", bug.what, bug.by),
        (Some(bug), false) => format!("{} → MISSED by {}", bug.what, bug.by),
    }
}
