//! `tandem compare`: every experiment at every target, alternating, then the report.

use std::process::ExitCode;

use clap::Args;

use super::measure::{self, MeasureArgs, Output};
use crate::profile::{Profile, ProfileName};

/// Measure every target with every experiment, alternating, and write a report.
#[derive(Debug, Args)]
pub(super) struct CompareArgs {
    /// Length and depth of the run
    #[arg(long, value_enum, default_value_t = ProfileName::Quick)]
    profile: ProfileName,
    /// Leave out the byte-for-byte API cases
    #[arg(long)]
    no_conformance: bool,
    /// Print every figure at the end, not only the headline ones
    #[arg(long, short)]
    verbose: bool,
    #[command(flatten)]
    measure: MeasureArgs,
}

pub(super) async fn run(args: CompareArgs) -> anyhow::Result<ExitCode> {
    let mut profile = Profile::named(args.profile);
    if args.no_conformance {
        profile.conformance = None;
    }
    let mut begun = measure::prepare(args.measure, profile).await?;
    if !args.verbose && matches!(begun.output, Output::Full) {
        begun.output = Output::Brief;
    }
    begun.run(|_| true).await
}
