//! `tandem doctor`: what this machine has, and real Nacos for other programs.

use std::process::ExitCode;
use std::sync::Arc;

use anyhow::{Context as _, Result};
use clap::Args;
use tandem_targets::guard::Guard;
use tandem_targets::reference::{ARTIFACTS, Artifact, DEFAULT_VERSION};

use crate::doctor;
use crate::run::progress;

/// Check which tools and privileges the harness has on this machine
#[derive(Debug, Args)]
pub(super) struct DoctorArgs {
    /// Skip the checks. Download this Nacos version, verify every jar against its pinned hash, and print the directory
    /// that contains `lib/`
    #[arg(long, value_name = "VERSION", num_args = 0..=1, default_missing_value = DEFAULT_VERSION)]
    fetch: Option<String>,
    #[command(flatten)]
    machine: doctor::MachineArgs,
}

pub(super) async fn run(args: DoctorArgs) -> Result<ExitCode> {
    match args.fetch {
        Some(version) => fetch(&version).await,
        None => doctor::run(args.machine).await,
    }
}

async fn fetch(version: &str) -> Result<ExitCode> {
    let artifact = Artifact::of(version).with_context(|| {
        let known: Vec<&str> = ARTIFACTS.iter().map(|artifact| artifact.version).collect();
        format!("cannot download Nacos {version} from Maven; the available versions are {}", known.join(", "))
    })?;
    let guard = Arc::new(Guard::start(None)?);
    let fetched = tokio::task::spawn_blocking(move || artifact.resolve(&guard, progress::on_stderr().as_ref()));
    println!("{}", fetched.await.context("the download task panicked")??.display());
    Ok(ExitCode::SUCCESS)
}
