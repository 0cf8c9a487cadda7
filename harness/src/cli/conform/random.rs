//! `tandem conform random`: generated sequences of calls at a target and at real Nacos beside it.

use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use clap::{Args, value_parser};
use tandem_conformance::case::{SEQUENCES, Topology};
use tandem_conformance::random::later;
use tandem_conformance::random::session::{self as sequences, Options};
use tandem_conformance::session;
use tandem_report as report;
use tandem_results::Random;
use tandem_targets::options::PUSH_DELAY;
use tandem_targets::spec::{Kind, is_first_generation};
use tandem_targets::{Cluster, LaunchOptions, TargetSpec};

use super::guest::{AtUsed, Hosts, require_plain};
use super::{reference_version, subjects};
use crate::cli::LaunchArgs;
use crate::run::stop::unless_stopped;
use crate::run::{Beginning, Record, Run, pass_if};
use crate::{compat, say};

/// Characters of a body that are printed.
const BODY_CHARS: usize = 600;

/// Send randomly generated request sequences to a server and to Nacos, and reduce each difference to the shortest
/// sequence that shows it.
///
/// With --as 2.3.2, the sequences contain requests of gRPC clients and HTTP clients, and changes by an operator.
#[derive(Debug, Args)]
pub(super) struct RandomArgs {
    /// Servers to test, such as tandem or http://host:8848
    #[arg(value_name = "TARGET", default_value = "tandem", value_parser = TargetSpec::of_user)]
    targets: Vec<TargetSpec>,
    /// Number of requests to generate
    #[arg(long, default_value_t = 10_000, value_parser = value_parser!(u64).range(1..=10_000_000))]
    samples: u64,
    /// Nacos version to compare with: 1.4.1 or 2.3.2 [default: the version closest to a running server, otherwise
    /// 2.3.2]
    #[arg(long = "as", value_name = "VERSION")]
    version: Option<String>,
    /// Random seed. The same seed generates the same sequences [default: a new seed]
    #[arg(long)]
    seed: Option<u64>,
    /// Encode every request in the usual way, instead of choosing an encoding at random
    #[arg(long)]
    plain: bool,
    /// Send the requests even to a running server that has data
    #[arg(long, hide_short_help = true)]
    all_cases: bool,
    /// Directory for the results [default: tandem-results/ID]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Print the verdicts as JSON on standard output
    #[arg(long, hide_short_help = true)]
    json: bool,
    #[command(flatten)]
    launch: LaunchArgs,
}

pub(super) async fn run(args: RandomArgs) -> Result<ExitCode> {
    require_plain(&args.targets)?;
    args.launch.check(&args.targets, true)?;
    let kinds = subjects(&args.targets)?;
    let mut launch = args.launch.options();
    let version = reference_version(args.version.as_deref(), &args.targets, &launch).await?;
    ensure!(!version.starts_with("3."), "generated sequences support only --as 1.4.1 and --as 2.3.2");
    if !is_first_generation(&version) {
        // Otherwise, every call would have to wait for this delay until queries show it.
        launch.properties.entry(PUSH_DELAY.to_owned()).or_insert_with(|| "0".to_owned());
    }
    launch.stand_in_for(&version);

    let seed = args.seed.unwrap_or_else(|| u64::from(rand::random::<u32>()));
    let beginning =
        Beginning { name: "random", seed, targets: &args.targets, out: args.out.as_deref(), is_private: false };
    let mut run = Run::begin(&beginning, &launch.progress)?;
    let progress = run.progress.clone();
    let options = Options {
        seed,
        operations: args.samples,
        plain: args.plain,
        sequences: None,
        out: Some(run.folder.join("cases")),
        progress: Some(Arc::new(move |done, all| progress.status(&format!("{done} of {all} sequences")))),
    };
    let hosts = Hosts { targets: &args.targets, compat: &compat::folder(None)?, options: &launch, only: &[] };
    let play_all = async |_| {
        for kind in &kinds {
            unless_stopped(&run.stop, play(kind, &version, &options, &launch, &mut run.record)).await?;
        }
        Ok(())
    };
    hosts.guard(if args.all_cases { AtUsed::All } else { AtUsed::Nothing }, play_all).await?;

    let results = run.report()?;
    if args.json {
        println!("{}", serde_json::to_string_pretty(&results.random)?);
    } else {
        results.random.iter().for_each(print);
        results.skipped.iter().for_each(|skipped| say!("skipped: {}: {}", skipped.what, skipped.reason));
        say!("{}", run.place());
    }
    ensure!(results.skipped.is_empty(), "some servers were not tested: {}", run.record.reasons());
    Ok(pass_if(results.random.iter().all(|random| random.differing == 0 && random.errors.is_empty())))
}

/// Plays the sequences at one kind of server and at a reference of its own.
async fn play(
    kind: &Kind,
    version: &str,
    options: &Options,
    launch: &LaunchOptions,
    record: &mut Record,
) -> Result<()> {
    let is_of_nacos_1 = is_first_generation(version);
    let subject = start(kind, launch).await?;
    if is_of_nacos_1 && let Err(error) = sequences::check(&subject).await {
        record.skip(&format!("generated sequences on {kind}"), &format!("{error:#}"));
        return subject.shutdown().await;
    }
    let reference = start(&Kind::Nacos(Some(version.to_owned())), launch).await;
    let reference = reference.context("generated sequences need a running Nacos reference")?;
    record.target(&reference);
    record.target(&subject);
    let random = if is_of_nacos_1 {
        sequences::run(&reference, &subject, options).await
    } else {
        later::run(&reference, &subject, options).await
    };
    subject.shutdown().await?;
    reference.shutdown().await?;
    record.found.random.push(random?);
    Ok(())
}

/// A single server, as conformance cases have it.
async fn start(kind: &Kind, options: &LaunchOptions) -> Result<Cluster> {
    session::start(kind, Topology::Standalone, &session::options_of_sequence(SEQUENCES[0], options)).await
}

fn print(random: &Random) {
    for (number, difference) in random.differences.iter().enumerate() {
        say!("difference {} (sequence {}): {}", number + 1, difference.sequence, difference.reason);
        for step in &difference.steps {
            say!("    {step}");
        }
        let body = |text: &str| report::one_line(text, BODY_CHARS);
        say!("  {}: {} {}", random.reference, difference.expected.status, body(&difference.expected.body));
        if let Some(observed) = &difference.observed {
            say!("  {}: {} {}", random.target, observed.status, body(&observed.body));
        }
        if let Some(file) = &difference.case_file {
            say!("  to add it to the cases, run this in a checkout: cargo lab keep {file}");
        }
    }
    for line in
        random.unrepeated.iter().map(|it| format!("seen once, but not reproducible: {it}")).chain(random.errors.clone())
    {
        say!("{line}");
    }
    say!("{}", report::random_text(random));
}
