//! `tandem compare`: the experiments of a profile at every target, then the report.

use std::process::ExitCode;

use clap::{Args, ValueEnum};
use tandem_bench::profile::Profile;
use tandem_conformance::case::GRPC_REFERENCES;
use tandem_results::{Fault, Results};
use tandem_targets::TargetSpec;
use tandem_targets::reference::FIRST_VERSION;
use tandem_targets::spec::Kind;

use super::measure::{MeasureArgs, Measuring, Output};

/// Compare Tandem with Nacos, or any targets with each other, and write a report.
///
/// Add /grpc or /v1 to a target to choose the protocol of its clients. Add /tuned to a Nacos target to turn off its
/// replication delay and push delay.
///
/// Exits with 1 if a target did not start, or if every sample of a measurement failed. It also exits with 1 if a
/// server other than Nacos fails a fault scenario, or has a difference that compat/DIFFERENCES.md does not list.
#[derive(Debug, Args)]
#[command(mut_arg("targets", |targets| targets.default_values(["3xtandem", "3xnacos", "3xnacos/tuned"])))]
pub(super) struct CompareArgs {
    /// Length and depth of the run
    #[arg(long, value_enum, default_value_t = ProfileName::Overview)]
    profile: ProfileName,
    /// Print every figure at the end, and not only the headline figures
    #[arg(long, short)]
    verbose: bool,
    #[command(flatten)]
    measure: MeasureArgs,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum ProfileName {
    /// Takes minutes. Covers latency, convergence, one fault, memory and API compatibility
    Overview,
    /// Takes about an hour. Starts each target three times, and also has load after a warm-up and four fault scenarios
    Full,
}

pub(super) async fn run(args: CompareArgs) -> anyhow::Result<ExitCode> {
    let profile = match args.profile {
        ProfileName::Overview => Profile::overview(),
        ProfileName::Full => Profile::full(),
    };
    let mut measuring = Measuring::of_profile(args.measure, profile).await?;
    measuring.plan.version = version_of_cases(&measuring.plan.targets);
    if !args.verbose && measuring.output == Output::Full {
        measuring.output = Output::Brief;
    }
    measuring.measure(has_passed).await
}

/// The version of the API cases: that of the real Nacos whose speed is measured, and 1.4.1 if any target has 1.x.
fn version_of_cases(targets: &[TargetSpec]) -> &'static str {
    let kinds = || targets.iter().flat_map(TargetSpec::node_kinds);
    if kinds().any(Kind::is_nacos_1) {
        return FIRST_VERSION;
    }
    let [second, third] = GRPC_REFERENCES;
    let measured = kinds().find_map(|kind| match kind {
        Kind::Nacos(Some(version)) => Some(if version.starts_with("2.") { second } else { third }),
        _ => None,
    });
    measured.unwrap_or(second)
}

/// Whether every server other than real Nacos passed its fault scenarios, and has only listed differences.
fn has_passed(results: &Results) -> bool {
    results.faults.iter().all(Fault::is_acceptable) && tandem_report::unexplained(results).is_empty()
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use crate::cli::{Cli, Command};

    /// The profile, the targets and the version of the API cases.
    fn plan(arguments: &str) -> String {
        let cli = Cli::parse_from(format!("tandem compare {arguments}").split_whitespace());
        let Command::Compare(args) = cli.command else { panic!("another command") };
        let targets = args.measure.targets;
        let names: Vec<_> = targets.iter().map(ToString::to_string).collect();
        format!("{:?}: {} as {}", args.profile, names.join(" "), version_of_cases(&targets))
    }

    #[test]
    fn only_its_own_flag_changes_the_profile() {
        for arguments in ["", "--auth --heap 2048", "--protocol v1", "--expect f", "3xtandem 3xnacos 3xnacos/tuned"] {
            assert_eq!(plan(arguments), "Overview: 3xtandem 3xnacos@2.3.2 3xnacos@2.3.2/tuned as 2.3.2", "{arguments}");
        }
        assert_eq!(plan("--profile full 3xtandem 3xnacos@3.1.0"), "Full: 3xtandem 3xnacos@3.1.0 as 3.1.0");
        assert_eq!(plan("3xnacos 2xnacos@1.4.1+tandem"), "Overview: 3xnacos@2.3.2 2xnacos@1.4.1+tandem as 1.4.1");
    }
}
