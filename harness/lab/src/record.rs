//! `cargo lab record`: asks a fresh real server every case and keeps its answers.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Result, bail, ensure};
use clap::Args;
use tandem::cli::conform::guest::{AtUsed, Hosts};
use tandem::cli::{LaunchArgs, has_user_in_url};
use tandem::run::stop;
use tandem_conformance::case::{ALL_SEQUENCES, CaseSet};
use tandem_conformance::record::{Recording, record};
use tandem_conformance::session::launch_options;
use tandem_targets::reference::{DEFAULT_VERSION, FIRST_VERSION};
use tandem_targets::spec::Kind;
use tandem_targets::{TargetSpec, launch};

/// Record what a real server answers to every case.
#[derive(Debug, Args)]
pub(crate) struct RecordArgs {
    /// Target to record: one server or a cluster of three, for example nacos or 3xnacos@1.4.1
    #[arg(value_name = "TARGET", default_value = "nacos", value_parser = TargetSpec::of_user)]
    target: TargetSpec,
    /// Folder of `compat/cases` whose cases are sent
    #[arg(long, value_name = "SEQUENCE", default_value = ALL_SEQUENCES[0], value_parser = ALL_SEQUENCES)]
    sequence: String,
    /// Ids of the cases whose responses are replaced; all cases are sent, since they build on each other
    #[arg(long = "case", value_name = "ID", value_delimiter = ',')]
    cases: Vec<String>,
    /// Version the recordings are filed under [default: that of the target, with 1.4.1 for all of 1.x, else 2.3.2]
    #[arg(long = "as", value_name = "VERSION")]
    version: Option<String>,
    /// Folder with the conformance cases, which also takes the recordings
    #[arg(long, value_name = "DIR", default_value = "compat")]
    compat: PathBuf,
    /// Send the cases also to a running server that holds data
    #[arg(long)]
    all_cases: bool,
    #[command(flatten)]
    launch: LaunchArgs,
}

pub(crate) async fn run(args: RecordArgs) -> Result<ExitCode> {
    let of_target = args.target.node_kinds().find_map(|kind| match kind {
        _ if kind.is_nacos_1() => Some(FIRST_VERSION),
        Kind::Nacos(version) => version.as_deref(),
        _ => None,
    });
    let version = args.version.as_deref().or(of_target).unwrap_or(DEFAULT_VERSION);
    let cases = CaseSet::load_as(&args.compat, &args.sequence, version)?;
    let unknown = args.cases.iter().find(|id| !cases.cases.iter().any(|case| case.id == **id));
    if let Some(id) = unknown {
        bail!("there is no case {id:?} in {}", args.sequence);
    }
    ensure!(
        !has_user_in_url(),
        "recordings come from servers without a user for the harness; the sequence auth logs in by itself"
    );
    let out = args.compat.join("recordings").join(version);
    let recording = Recording { sequence: &args.sequence, only: &args.cases, version, folder: &out };
    let usual = args.launch.options();
    let options = launch_options(&args.sequence, version, &args.compat, &usual)?;
    let stop = stop::on_signal(&options.progress)?;
    let work = async {
        let cluster = launch(&args.target, &options).await?;
        let answers = record(&cluster, &cases, &recording).await;
        cluster.shutdown().await?;
        answers
    };
    let hosts = Hosts { targets: std::slice::from_ref(&args.target), compat: &args.compat, options: &usual, only: &[] };
    let at_used = if args.all_cases { AtUsed::All } else { AtUsed::Nothing };
    let answers = hosts.guard(at_used, async |_| stop::unless_stopped(&stop, work).await).await?;
    println!("{answers} responses of {} recorded in {}", args.target, out.display());
    Ok(ExitCode::SUCCESS)
}
