//! `cargo lab keep`.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Result;
use clap::Args;
use tandem::cli::LaunchArgs;
use tandem::run::stop;
use tandem::say;
use tandem_conformance::case::{SEQUENCES, Topology};
use tandem_conformance::random::keep::keep;
use tandem_conformance::session;
use tandem_targets::reference::FIRST_VERSION;
use tandem_targets::spec::Kind;

/// Add a difference that `tandem conform random --as 1.4.1` has found to the cases, with the responses of Nacos.
#[derive(Debug, Args)]
pub(crate) struct KeepArgs {
    /// The case file that the run has written
    file: PathBuf,
    #[command(flatten)]
    launch: LaunchArgs,
}

pub(crate) async fn run(args: KeepArgs) -> Result<ExitCode> {
    let options = session::options_of_sequence(SEQUENCES[0], &args.launch.options());
    let stop = stop::on_signal(&options.progress)?;
    let work = async {
        let nacos = Kind::Nacos(Some(FIRST_VERSION.to_owned()));
        let reference = session::start(&nacos, Topology::Standalone, &options).await?;
        let kept = keep(&args.file, &reference, FIRST_VERSION, Path::new("compat")).await;
        reference.shutdown().await?;
        kept
    };
    let kept = stop::unless_stopped(&stop, work).await?;
    say!("{kept} cases of {} kept", args.file.display());
    Ok(ExitCode::SUCCESS)
}
