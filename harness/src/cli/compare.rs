//! `tandem compare`: the experiments of a profile at every target, then the report.

use std::process::ExitCode;

use clap::builder::{PossibleValue, PossibleValuesParser};
use clap::{Args, ValueEnum as _};

use super::access_args::ProtocolName;
use super::measure::{self, MeasureArgs, Output};
use crate::cluster::TargetSpec;
use crate::cluster::reference::FIRST_VERSION;
use crate::cluster::spec::Kind;
use crate::compare::profile::{Profile, ProfileName};
use crate::conformance::case::GRPC_REFERENCES;
use crate::report;
use crate::results::{OVERVIEW, Outcome, Results};

const OVERVIEW_TARGETS: [&str; 2] = ["3xtandem", "3xnacos@2.3.2"];

/// The generation of today's clients first, then that of 1.x.
const QUICK_TARGETS: [&str; 6] = [
    "3xtandem/grpc",
    "3xnacos@2.3.2/grpc",
    "3xnacos@2.3.2/grpc/tuned",
    "3xtandem",
    "3xnacos@1.4.1",
    "2xnacos@1.4.1+tandem",
];

const TARGETS_HELP: &str = "Clusters to measure, or the URLs of one that runs, separated by commas. /grpc or /v1 after a \
    cluster chooses its protocol, and /tuned switches off the delays of real Nacos [default: 3xtandem 3xnacos; the \
    other profiles add 2xnacos+tandem, and quick adds Nacos 1.4.1 instead]";

/// Compare Tandem with Nacos 2.3.2, or any targets with each other, and write a report.
///
/// Exits with 1 when every sample of a measurement failed. The profile overview also does when a server other than real
/// Nacos fails the fault scenario, or has a difference that compat/DIFFERENCES.md does not list.
#[derive(Debug, Args)]
#[command(mut_arg("targets", |it| it.default_value(None).help(TARGETS_HELP).long_help(None)))]
pub(super) struct CompareArgs {
    /// Length and depth of the run [default: overview; quick with targets, --expect, --nacos-home or a --protocol of HTTP]
    #[arg(long, value_parser = profile_names())]
    profile: Option<String>,
    /// Leave out the API cases
    #[arg(long)]
    no_conformance: bool,
    /// Print every figure at the end, not only the headline ones
    #[arg(long, short)]
    verbose: bool,
    #[command(flatten)]
    measure: MeasureArgs,
}

fn profile_names() -> PossibleValuesParser {
    let overview =
        PossibleValue::new(OVERVIEW).help("Minutes: latency, convergence, one fault, memory and compatibility");
    let others = ProfileName::value_variants().iter().filter_map(ProfileName::to_possible_value);
    PossibleValuesParser::new(std::iter::once(overview).chain(others))
}

impl CompareArgs {
    /// The profile. `compat/expectations.toml` is about the targets and figures of `quick`.
    fn profile(&self) -> Profile {
        let MeasureArgs { targets, run } = &self.measure;
        let is_grpc = matches!(run.protocol, None | Some(ProtocolName::Grpc));
        let is_plain = targets.is_empty() && run.expect.is_none() && run.launch.nacos_home.is_none() && is_grpc;
        let name = match &self.profile {
            Some(name) => ProfileName::from_str(name, false).ok(),
            None => (!is_plain).then_some(ProfileName::Quick),
        };
        name.map_or_else(Profile::overview, Profile::named)
    }

    fn targets(&self, profile: &Profile) -> Vec<TargetSpec> {
        let MeasureArgs { targets, run } = &self.measure;
        let parsed = |names: &[&str]| names.iter().filter_map(|it| it.parse().ok()).collect();
        match profile.name.as_str() {
            _ if !targets.is_empty() => targets.clone(),
            OVERVIEW => parsed(&OVERVIEW_TARGETS),
            // These flags are about one protocol and one version.
            "quick" if run.protocol.is_none() && run.launch.nacos_home.is_none() => parsed(&QUICK_TARGETS),
            _ => measure::default_targets(),
        }
    }

    /// The version of the API cases: that of the real Nacos whose speed is measured. `compat/expectations.toml` is
    /// about 1.4.1.
    fn version(&self, profile: &Profile, targets: &[TargetSpec]) -> &'static str {
        let kinds = || targets.iter().flat_map(TargetSpec::node_kinds);
        let is_overview = profile.name == OVERVIEW;
        if kinds().any(Kind::is_nacos_1) || self.measure.run.expect.is_some() && !is_overview {
            return FIRST_VERSION;
        }
        let [second, third] = GRPC_REFERENCES;
        let measured = kinds().find_map(|it| match it {
            Kind::Nacos(Some(version)) => Some(if version.starts_with("2.") { second } else { third }),
            _ => None,
        });
        measured.unwrap_or(second)
    }
}

pub(super) async fn run(mut args: CompareArgs) -> anyhow::Result<ExitCode> {
    let mut profile = args.profile();
    args.measure.targets = args.targets(&profile);
    let (version, is_overview) = (args.version(&profile, &args.measure.targets), profile.name == OVERVIEW);
    if args.no_conformance {
        profile.conformance = None;
    }
    let mut begun = measure::prepare(args.measure, profile).await?;
    begun.version = version;
    if !args.verbose && matches!(begun.output, Output::Full) {
        begun.output = Output::Brief;
    }
    begun.run(|results| !is_overview || has_passed(results)).await
}

/// Whether every server other than real Nacos passed its fault scenarios, and has only listed differences.
fn has_passed(results: &Results) -> bool {
    let is_real = |name: &str| results.targets.iter().any(|it| it.target == name && it.nacos_release().is_some());
    results.faults.iter().all(|it| it.outcome == Outcome::Pass || is_real(&it.target))
        && report::unexplained(results).is_empty()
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
        let profile = args.profile();
        let targets = args.targets(&profile);
        let names: Vec<_> = targets.iter().map(ToString::to_string).collect();
        format!("{}: {} as {}", profile.name, names.join(" "), args.version(&profile, &targets))
    }

    #[test]
    fn the_default_run_has_one_opponent() {
        for arguments in ["", "--auth --heap 2048", "--protocol grpc", "--profile overview --expect f"] {
            assert_eq!(plan(arguments), "overview: 3xtandem 3xnacos@2.3.2 as 2.3.2", "{arguments}");
        }
        assert_eq!(plan("--profile warm 3xtandem 3xnacos@3.1.0"), "warm: 3xtandem 3xnacos@3.1.0 as 3.1.0");
    }

    #[test]
    fn expectations_get_the_targets_of_nacos_1() {
        let all = format!("quick: {} as 1.4.1", QUICK_TARGETS.join(" "));
        assert_eq!([plan("--expect f"), plan("--profile quick")], [all.as_str(); 2]);
        assert_eq!(plan("--protocol v1"), "quick: 3xtandem 3xnacos@2.3.2 2xnacos@2.3.2+tandem as 2.3.2");
        assert_eq!(plan("--profile full"), "full: 3xtandem 3xnacos@2.3.2 2xnacos@2.3.2+tandem as 2.3.2");
        assert_eq!(plan("3xtandem 3xnacos@2.3.2 --expect f"), "quick: 3xtandem 3xnacos@2.3.2 as 1.4.1");
    }
}
