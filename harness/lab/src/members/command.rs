//! `cargo lab members`.

use std::process::ExitCode;

use anyhow::Result;
use clap::Args;
use tandem::cli::LaunchArgs;
use tandem::cli::conform::verdicts::{Showing, finish};
use tandem::cli::conform::{OutputArgs, subjects};
use tandem::compat;
use tandem::run::stop::unless_stopped;
use tandem_conformance::runner;
use tandem_conformance::session::Outcome as Verdicts;
use tandem_results::{Level, Skipped};
use tandem_targets::TargetSpec;
use tandem_targets::reference::FIRST_VERSION;

use super::session::MixedSession;

/// Run a server in a mixed cluster with two Nacos 1.4.1 nodes, and check the messages between the members.
#[derive(Debug, Args)]
pub(crate) struct MembersArgs {
    /// Servers to judge, one after the other
    #[arg(value_name = "TARGET", default_value = "tandem", value_parser = TargetSpec::of_user)]
    targets: Vec<TargetSpec>,
    /// Only areas with this text in their name; several separated by commas
    #[arg(long = "area", value_name = "AREA", value_delimiter = ',')]
    areas: Vec<String>,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    launch: LaunchArgs,
}

pub(crate) async fn run(args: MembersArgs) -> Result<ExitCode> {
    let options = args.launch.options();
    let run = args.output.begin(&args.targets, &options)?;
    let mut verdicts = Verdicts::default();
    let mut cases = Vec::new();
    for subject in subjects(&args.targets)? {
        let session = MixedSession {
            subject,
            version: FIRST_VERSION.to_owned(),
            compat: compat::folder(None)?,
            areas: args.areas.clone(),
            launch: options.clone(),
        };
        if let Err(reason) = session.target().check_members() {
            verdicts.skipped.push(Skipped { what: format!("{} between Nacos nodes", session.subject), reason });
            continue;
        }
        let judged = unless_stopped(&run.stop, session.run()).await?;
        verdicts.conformance.reference = judged.reference;
        cases.extend(judged.cases);
    }
    verdicts.conformance = runner::summarised(verdicts.conformance.reference, cases);
    verdicts.conformance.level = Level::Wire;
    finish(run, verdicts, &args.output, &Showing::default())
}
