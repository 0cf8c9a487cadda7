//! `tandem conform clients`: the official SDKs at targets of any shape.

use std::process::ExitCode;

use anyhow::{Result, ensure};
use clap::Args;
use tandem_conformance::clients::sdk::Sdk;
use tandem_conformance::clients::session::ClientSession;
use tandem_targets::TargetSpec;

use super::OutputArgs;
use super::guest::{AtUsed, Hosts, require_plain};
use super::verdicts::{Showing, finish};
use crate::cli::LaunchArgs;
use crate::compat;
use crate::run::stop::unless_stopped;

/// Run the same test script with each official SDK against every target, and compare what the SDKs observe.
///
/// The script uses unique names for its data, and changes no switches. Each SDK needs its toolchain; `tandem doctor`
/// shows which toolchains are installed.
#[derive(Debug, Args)]
pub(super) struct ClientsArgs {
    /// Servers or clusters to test, such as 2xnacos+tandem or http://host:8848
    #[arg(value_name = "TARGET", default_value = "tandem", value_parser = TargetSpec::of_user)]
    targets: Vec<TargetSpec>,
    /// SDKs to run, separated by commas. java, go, python and node use HTTP. java2, java3, go2 and python3 use gRPC
    /// [default: all]
    #[arg(long = "sdk", value_name = "SDK", value_enum, value_delimiter = ',', hide_possible_values = true)]
    sdks: Vec<Sdk>,
    /// Start the servers with authentication enabled, so that the SDKs log in
    #[arg(long)]
    auth: bool,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    launch: LaunchArgs,
}

pub(super) async fn run(args: ClientsArgs) -> Result<ExitCode> {
    require_plain(&args.targets)?;
    args.launch.check(&args.targets, false)?;
    let starts_all = args.targets.iter().all(|target| target.urls().is_none());
    ensure!(!args.auth || starts_all, "--auth is for servers that the harness starts, and not for a running server");
    let mut sdks = if args.sdks.is_empty() { <Sdk as clap::ValueEnum>::value_variants().to_vec() } else { args.sdks };
    sdks.sort_unstable();
    sdks.dedup();
    let mut options = args.launch.options();
    options.stand_in_beside(&args.targets);
    let run = args.output.begin(&args.targets, &options)?;
    let session = ClientSession {
        sdks,
        targets: args.targets.clone(),
        stamp: run.record.stamp().to_owned(),
        with_logins: args.auth,
        launch: options.clone(),
    };
    let hosts = Hosts { targets: &args.targets, compat: &compat::folder(None)?, options: &options, only: &[] };
    let verdicts = hosts.guard(AtUsed::All, async |_| unless_stopped(&run.stop, session.run()).await).await?;
    finish(run, verdicts, &args.output, &Showing::default())
}
