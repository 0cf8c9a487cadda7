//! `tandem conform`: the responses of a server beside those of real Nacos.
//!
//! - `cases`: the recorded requests; `own`: those of a user's files; `clients`: official SDKs; `random`: generated requests
//! - [`guest`]: guards a running server; [`verdicts`]: prints and judges

mod cases;
mod clients;
pub mod guest;
mod own;
mod random;
pub mod verdicts;

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Result, bail};
use clap::{Args, Subcommand};
use tandem_conformance::case::GRPC_REFERENCES;
use tandem_targets::reference::{DEFAULT_VERSION, FIRST_VERSION};
use tandem_targets::spec::Kind;
use tandem_targets::{LaunchOptions, TargetSpec, remote};

use crate::run::{Beginning, Run};

/// Compare the responses of a server to every recorded request with those of real Nacos.
///
/// With a file of cases, only those are sent, and they stay at a running server.
///
/// Exits with 1 when a client would notice a difference that is not listed, and with 2 without a verdict. Real Nacos of
/// another version than `--as` shows what an upgrade breaks, and does not affect the exit code.
///
/// A running server gets its switches back, and the data of the cases is removed. If it holds data or has clients, it gets
/// only the cases that concern their own services and configurations, at a gentle rate.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, disable_help_subcommand = true)]
pub(super) struct ConformArgs {
    #[command(subcommand)]
    other_requests: Option<OtherRequests>,
    #[command(flatten)]
    cases: cases::CasesArgs,
}

#[derive(Debug, Subcommand)]
enum OtherRequests {
    /// Run programs on the official SDKs instead
    Clients(clients::ClientsArgs),
    /// Send generated requests instead, and shrink each difference to the shortest sequence
    Random(random::RandomArgs),
}

/// Flags for what a run of API cases keeps and prints.
#[derive(Debug, Args)]
pub struct OutputArgs {
    /// Print every case that did not pass
    #[arg(long, short)]
    pub verbose: bool,
    /// Folder for the results [default: tandem-results/ID]
    #[arg(long, value_name = "DIR")]
    pub out: Option<PathBuf>,
    /// Print the verdicts as JSON on standard output
    #[arg(long, hide_short_help = true)]
    pub json: bool,
}

impl OutputArgs {
    /// Begins a run of API cases at these targets.
    ///
    /// # Errors
    /// As [`Run::begin`].
    pub fn begin(&self, targets: &[TargetSpec], options: &LaunchOptions) -> Result<Run> {
        let beginning = Beginning { name: "conform", targets, out: self.out.as_deref(), ..Beginning::default() };
        Run::begin(&beginning, &options.progress)
    }
}

pub(super) async fn run(args: ConformArgs) -> Result<ExitCode> {
    match args.other_requests {
        None => cases::run(args.cases).await,
        Some(OtherRequests::Clients(args)) => clients::run(args).await,
        Some(OtherRequests::Random(args)) => random::run(args).await,
    }
}

/// The version that was asked for, or else the reference of the generation that the first running server says it is of.
async fn reference_version(asked: Option<&str>, targets: &[TargetSpec], options: &LaunchOptions) -> Result<String> {
    let Some(urls) = targets.iter().find_map(TargetSpec::urls).filter(|_| asked.is_none()) else {
        return Ok(asked.unwrap_or(DEFAULT_VERSION).to_owned());
    };
    let nodes = remote::reach(urls, &options.access).await?;
    let generation = nodes.first().and_then(|node| node.version.split_inclusive('.').next());
    let mut references = GRPC_REFERENCES.into_iter().chain([FIRST_VERSION]);
    let nearest = generation.and_then(|start| references.find(|version| version.starts_with(start)));
    Ok(nearest.unwrap_or(DEFAULT_VERSION).to_owned())
}

/// The kind of server of each target.
///
/// # Errors
/// For a cluster that the harness would have to start, and for a target with a suffix.
pub fn subjects(targets: &[TargetSpec]) -> Result<Vec<Kind>> {
    targets
        .iter()
        .map(|target| match target.groups.as_slice() {
            _ if target.has_logins || target.has_database || target.is_tuned || target.protocol.is_some() => {
                bail!("the cases choose their own protocols and settings, so leave out the suffix of `{target}`")
            }
            [group] if group.count == 1 => Ok(group.kind.clone()),
            _ => bail!("the recorded cases are for one kind of server, such as `tandem`, not `{target}`; --topology cluster starts three"),
        })
        .collect()
}
