//! `cargo lab attack`.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use clap::Args;
use tandem::cli::LaunchArgs;
use tandem::cli::conform::{OutputArgs, subjects};
use tandem::cli::time::duration;
use tandem::run::pass_if;
use tandem::say;
use tandem_targets::TargetSpec;
use tandem_targets::reference::DEFAULT_VERSION;
use tandem_targets::spec::Kind;
use tandem_text::typos;

use super::catalogue::ATTACKS;
use super::sender::Attack;
use super::session::{Done, HostileSession, is_failure};

/// The longest attack.
const DURATION_MAX: Duration = Duration::from_secs(60);

/// Attack servers that this command starts, while a normal client uses them.
#[derive(Debug, Args)]
pub(crate) struct AttackArgs {
    /// Servers to attack, one after the other
    #[arg(value_name = "TARGET", default_value = "tandem", value_parser = TargetSpec::of_user)]
    targets: Vec<TargetSpec>,
    /// Only attacks with this text in their name; several separated by commas
    #[arg(long = "attack", value_name = "NAME", value_delimiter = ',')]
    attacks: Vec<String>,
    /// How long each attack lasts, at most 1m
    #[arg(long, value_name = "TIME", default_value = "5s", value_parser = duration)]
    duration: Duration,
    /// The API version that Tandem emulates
    #[arg(long = "as", value_name = "VERSION", default_value = DEFAULT_VERSION)]
    version: String,
    /// Afterwards, also attack that version of Nacos
    #[arg(long)]
    with_nacos: bool,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    launch: LaunchArgs,
}

pub(crate) async fn run(args: AttackArgs) -> Result<ExitCode> {
    ensure!(args.duration <= DURATION_MAX, "an attack lasts at most 1m");
    let mut launch = args.launch.options();
    launch.stand_in_for(&args.version);
    let session = HostileSession {
        subjects: subjects(&args.targets)?,
        reference: args.with_nacos.then(|| Kind::Nacos(Some(args.version.clone()))),
        attacks: chosen(&args.attacks)?,
        duration: args.duration,
        launch,
    };
    let mut run = args.output.begin(&args.targets, &session.launch)?;
    let mut done = Done::default();
    run.stop.run_until_cancelled(session.run(&mut done)).await.transpose()?;
    run.record.targets(done.targets);
    run.record.found.hostile = done.hostile;
    let results = run.report_so_far()?;
    if args.output.json {
        println!("{}", serde_json::to_string_pretty(&results.hostile)?);
    } else {
        say!("{}\n{}", tandem_report::hostile_text(&results), run.place());
    }
    ensure!(!run.stop.is_cancelled(), "the run was interrupted");
    Ok(pass_if(!results.hostile.iter().any(is_failure)))
}

/// The attacks whose names hold one of these texts; all without any.
fn chosen(wanted: &[String]) -> Result<Vec<Attack>> {
    for text in wanted {
        if !ATTACKS.iter().any(|attack| attack.name.contains(text.as_str())) {
            let nearest = typos::nearest(text, ATTACKS.iter().map(|attack| attack.name));
            bail!("no attack has {text:?} in its name; did you mean {:?}?", nearest.unwrap_or("form-names"));
        }
    }
    let is_chosen =
        |attack: &&Attack| wanted.is_empty() || wanted.iter().any(|text| attack.name.contains(text.as_str()));
    Ok(ATTACKS.iter().filter(is_chosen).copied().collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use tandem_targets::LaunchOptions;

    #[tokio::test]
    async fn foreign_targets_are_not_attacked() {
        for target in ["url:http://127.0.0.1:8848", "docker:nacos/nacos-server:1.4.1", "rnacos"] {
            let session = HostileSession {
                subjects: subjects(&[target.parse().unwrap()]).unwrap(),
                reference: None,
                attacks: chosen(&[]).unwrap(),
                duration: Duration::from_secs(1),
                launch: LaunchOptions::default(),
            };
            let error = session.run(&mut Done::default()).await.unwrap_err().to_string();
            assert!(error.starts_with("hostile inputs are sent only to") && !error.contains('\n'), "{error}");
        }
    }

    #[test]
    fn attacks_are_chosen_by_parts_of_their_names() {
        assert_eq!(chosen(&[]).unwrap().len(), ATTACKS.len());
        let raft = chosen(&["raft-".to_owned()]).unwrap();
        assert!(!raft.is_empty() && raft.iter().all(|attack| attack.name.starts_with("raft-")));
        assert!(chosen(&["form-nams".to_owned()]).unwrap_err().to_string().contains("form-names"));
    }
}
