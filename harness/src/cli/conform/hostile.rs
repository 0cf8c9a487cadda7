//! `tandem conform --area hostile`: attacks at a target, while a normal client works at it.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Result, bail};
use clap::Args;

use super::{Conform, Shape, record, subjects};
use crate::cluster::interrupted;
use crate::cluster::spec::Kind;
use crate::conformance::hostile::attack::Attack;
use crate::conformance::hostile::catalogue::ATTACKS;
use crate::conformance::hostile::session::{Done, HostileSession, is_failure};
use crate::report;
use tandem_text::typos;

/// Name of the area.
pub(super) const AREA: &str = "hostile";

/// Flags of attacks.
#[derive(Debug, Args)]
pub(super) struct HostileArgs {
    /// Only attacks with this text in their name, several separated by commas (with --area hostile)
    #[arg(long = "attack", value_name = "NAME", value_delimiter = ',')]
    attacks: Vec<String>,
    /// How long each attack lasts, in seconds (with --area hostile)
    #[arg(long, value_name = "SECONDS", default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..=60))]
    attack_seconds: u64,
}

/// Whether attacks are to be made instead of comparisons.
///
/// # Errors
/// When other things are asked for, too.
pub(super) fn is_asked_for(args: &Conform) -> Result<bool> {
    if !args.areas.iter().any(|area| area == AREA) {
        if !args.hostile.attacks.is_empty() {
            bail!("--attack needs --area {AREA}");
        }
        return Ok(false);
    }
    if args.areas.len() > 1 || args.topology != Shape::Standalone {
        bail!("--area {AREA} attacks one server, so it cannot be run with other areas or with --topology");
    }
    Ok(true)
}

pub(super) async fn run(args: &Conform) -> Result<ExitCode> {
    let mut launch = args.launch.options();
    launch.stand_in_for(&args.version);
    let session = HostileSession {
        subjects: subjects(&args.targets)?,
        reference: (!args.recordings_only).then(|| Kind::Nacos(Some(args.version.clone()))),
        attacks: chosen(&args.hostile.attacks)?,
        duration: Duration::from_secs(args.hostile.attack_seconds),
        launch,
    };
    let mut record = record();
    let mut done = Done::default();
    let stopped = tokio::select! {
        made = session.run(&mut done) => made.map(|()| None)?,
        signal = interrupted() => Some(signal),
    };
    record.targets(done.targets);
    record.found.hostile = done.hostile;
    let results = match &args.out {
        Some(out) => record.report(out)?,
        None => record.results(),
    };
    if args.json {
        println!("{}", serde_json::to_string_pretty(&results.hostile)?);
    } else {
        print!("{}", report::hostile_text(&results));
        if let Some(out) = &args.out {
            say!("results and report: {}", out.display());
        }
    }
    if let Some(signal) = stopped {
        bail!("{signal}: stopped before all attacks were made");
    }
    Ok(ExitCode::from(u8::from(results.hostile.iter().any(is_failure))))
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
    use crate::cluster::LaunchOptions;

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
