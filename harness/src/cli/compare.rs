//! `tandem compare`: every experiment at every target, alternating, then the report.

use std::process::ExitCode;

use clap::Args;

use super::measure::{self, MeasureArgs, Output};
use crate::compare::profile::{Profile, ProfileName};

/// The targets of a command line that names none: the generation of today's clients first, then that of 1.x.
const TARGETS: [&str; 6] =
    ["3xtandem/grpc", "3xnacos@2.3.2/grpc", "3xnacos@2.3.2/grpc/tuned", "3xtandem", "3xnacos@1.4.1", "2xnacos+tandem"];

const TARGETS_HELP: &str = "Clusters to measure, or the URLs of one that runs, separated by commas. /grpc or /v1 after a \
    cluster chooses its protocol, and /tuned switches off the delays of real Nacos. With another profile, --protocol or \
    --nacos-home, the default is the last three";

/// Measure every target with every experiment, alternating, and write a report.
#[derive(Debug, Args)]
#[command(mut_arg("targets", |it| it.default_values(TARGETS).help(TARGETS_HELP).long_help(None)))]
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

pub(super) async fn run(mut args: CompareArgs) -> anyhow::Result<ExitCode> {
    let mut profile = Profile::named(args.profile);
    // The other profiles take long enough, and these flags are about one protocol and one version.
    let run = &args.measure.run;
    let is_narrow = args.profile != ProfileName::Quick || run.protocol.is_some() || run.launch.nacos_home.is_some();
    if is_narrow && args.measure.targets.iter().map(ToString::to_string).eq(TARGETS) {
        args.measure.targets = measure::default_targets();
    }
    if args.no_conformance {
        profile.conformance = None;
    }
    let mut begun = measure::prepare(args.measure, profile).await?;
    if !args.verbose && matches!(begun.output, Output::Full) {
        begun.output = Output::Brief;
    }
    begun.run(|_| true).await
}
