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

/// Test API compatibility: send every recorded request to a server, and compare its responses with the responses of
/// Nacos.
///
/// If you specify a file of cases, only these cases are sent, and their data stays on a running server.
///
/// Otherwise, the harness removes the data of the cases from a running server afterwards, and restores its switches.
/// If the server has data or clients, the harness limits the request rate, and sends only cases that touch nothing but
/// their own services and configurations.
///
/// Exits with 1 if a client would notice a difference that is not listed, and with 2 if there is no verdict. A Nacos
/// target whose version differs from `--as` shows what an upgrade would break, and does not affect the exit code.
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
    /// Test with programs that use the official SDKs
    Clients(clients::ClientsArgs),
    /// Send randomly generated requests, and reduce each difference to the shortest sequence that shows it
    Random(random::RandomArgs),
}

/// Flags for what a run of API cases keeps and prints.
#[derive(Debug, Args)]
pub struct OutputArgs {
    /// Print every case that did not pass
    #[arg(long, short)]
    pub verbose: bool,
    /// Directory for the results [default: tandem-results/ID]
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
                bail!("leave out the suffix of `{target}`, because the cases choose their own protocols and settings")
            }
            [group] if group.count == 1 => Ok(group.kind.clone()),
            _ => bail!(
                "the recorded cases need one kind of server, such as `tandem`, and not `{target}`; use --topology \
                 cluster to start three nodes"
            ),
        })
        .collect()
}
