//! `tandem conform --random`: generated sequences of calls at a target and at real Nacos beside it.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

use anyhow::{Context, Result, bail, ensure};
use clap::Args;

use super::measure::run_id;
use crate::cluster::options::PUSH_DELAY;
use crate::cluster::spec::{Kind, is_first_generation};
use crate::cluster::{Cluster, LaunchOptions, interrupted};
use crate::compare::record::Record;
use crate::conformance::case::{SEQUENCES, Topology};
use crate::conformance::random::session::{Options, check, run as play};
use crate::conformance::random::{keep, later};
use crate::conformance::session;
use crate::report;
use crate::results::Random;

/// Characters of a body that are printed.
const BODY_CHARS: usize = 600;

/// Flags of generated sequences.
#[derive(Debug, Clone, Args)]
pub(super) struct RandomArgs {
    /// Instead of the recorded requests, make this many generated ones in sequences, beside real Nacos; differences are
    /// shrunk to the shortest sequence. With --as 2.3.2, they are calls of gRPC and HTTP clients, and changes by an operator
    #[arg(long, value_name = "OPERATIONS", value_parser = clap::value_parser!(u64).range(1..=10_000_000),
          conflicts_with_all = ["recordings_only", "areas"])]
    pub(super) random: Option<u64>,
    /// Seed of generated sequences: the same one makes the same sequences; a new one each time by default
    #[arg(long, value_name = "NUMBER", requires = "random")]
    seed: Option<u64>,
    /// Write every generated request in the usual way instead of one chosen at random
    #[arg(long, requires = "random")]
    plain: bool,
    /// Sequences that generated requests are spread over, of 40 calls each by default
    #[arg(long, value_name = "NUMBER", requires = "random", value_parser = clap::value_parser!(u64).range(1..))]
    sequences: Option<u64>,
    /// Case file written by --random: append it to the conformance cases, with what real Nacos answers now
    #[arg(long, value_name = "FILE", conflicts_with_all = ["random", "recordings_only", "areas"])]
    pub(super) keep: Option<PathBuf>,
}

/// Settings of a run besides its own flags.
pub(super) struct Around<'a> {
    pub(super) subjects: Vec<Kind>,
    pub(super) version: &'a str,
    pub(super) out: Option<&'a Path>,
    pub(super) json: bool,
    pub(super) launch: LaunchOptions,
}

pub(super) async fn run(args: &RandomArgs, operations: u64, context: Around<'_>) -> Result<ExitCode> {
    let seed = args.seed.unwrap_or_else(|| u64::from(rand::random::<u32>()));
    let progress = context.launch.progress.clone();
    let options = Options {
        seed,
        operations,
        plain: args.plain,
        sequences: args.sequences,
        out: context.out.map(|it| it.join("cases")),
        progress: Some(Arc::new(move |done, all| progress.status(&format!("{done} of {all} sequences")))),
    };
    let mut record = Record::begin(&run_id("random"), "random", seed);
    let is_later = !is_first_generation(context.version);
    ensure!(!context.version.starts_with("3."), "generated sequences are for --as 1.4.1 and --as 2.3.2");
    let mut launch = context.launch.clone();
    if is_later {
        // Otherwise, every call would have to wait for this delay until queries show it.
        launch.properties.entry(PUSH_DELAY.to_owned()).or_insert_with(|| "0".to_owned());
    }
    launch.stand_in_for(context.version);
    for kind in &context.subjects {
        let subject = start(kind, &launch).await?;
        if !is_later && let Err(error) = check(&subject).await {
            record.skip(&format!("generated sequences at {kind}"), &format!("{error:#}"));
            subject.shutdown().await?;
            continue;
        }
        let reference = start(&Kind::Nacos(Some(context.version.to_owned())), &launch)
            .await
            .context("generated sequences need real Nacos beside the target")?;
        record.target(&reference);
        record.target(&subject);
        let random = tokio::select! {
            random = play(&reference, &subject, &options), if !is_later => random,
            random = later::run(&reference, &subject, &options), if is_later => random,
            signal = interrupted() => bail!("{signal}: stopped before all sequences were played"),
        };
        subject.shutdown().await?;
        reference.shutdown().await?;
        record.found.random.push(random?);
    }
    let results = match context.out {
        Some(out) => record.report(out)?,
        None => record.results(),
    };
    if context.json {
        println!("{}", serde_json::to_string_pretty(&results.random)?);
    } else {
        results.random.iter().for_each(|it| print(it, context.out));
        results.skipped.iter().for_each(|it| say!("skipped: {}: {}", it.what, it.reason));
    }
    if results.random.is_empty() {
        bail!("nothing was judged: {}", record.reasons());
    }
    let is_good = results.random.iter().all(|it| it.differing == 0 && it.errors.is_empty());
    Ok(ExitCode::from(u8::from(!is_good)))
}

/// Appends a written difference to the cases of the project.
pub(super) async fn keep(file: &Path, compat: &Path, version: &str, launch: &LaunchOptions) -> Result<ExitCode> {
    let reference = start(&Kind::Nacos(Some(version.to_owned())), launch).await?;
    let kept = tokio::select! {
        kept = keep::keep(file, &reference, version, compat) => kept,
        signal = interrupted() => bail!("{signal}: nothing was kept"),
    };
    reference.shutdown().await?;
    say!("{} cases of {} kept", kept?, file.display());
    Ok(ExitCode::SUCCESS)
}

/// A single server, as conformance cases have it.
async fn start(kind: &Kind, options: &LaunchOptions) -> Result<Cluster> {
    session::start(kind, Topology::Standalone, &session::options_of_sequence(SEQUENCES[0], options)).await
}

fn print(random: &Random, out: Option<&Path>) {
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
            say!("  keep it: tandem conform --keep {file}");
        }
    }
    for line in random.unrepeated.iter().map(|it| format!("seen once, not again: {it}")).chain(random.errors.clone()) {
        say!("{line}");
    }
    say!("{}", report::random_text(random));
    if let Some(out) = out {
        say!("results and report: {}", out.display());
    }
}
