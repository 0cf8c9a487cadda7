//! `tandem conform --area grpc`: conversations of clients from 2.0 on, compared with both later generations at once.

use std::process::ExitCode;

use anyhow::{Result, bail};

use super::{Conform, Shape, finish, record, subjects};
use crate::cluster::interrupted;
use crate::cluster::spec::is_first_generation;
use crate::conformance::case::{CaseSet, GRPC, GRPC_REFERENCES, Topology};
use crate::conformance::runner;
use crate::conformance::runner::Withheld;
use crate::conformance::session::{Outcome as Verdicts, Session};
use crate::doctor::is_reference_required;

/// Whether an area or a case of gRPC clients is asked for, and `--as` names no version that has them.
///
/// # Errors
/// When other cases are asked for, too.
pub(super) fn is_asked_for(args: &Conform) -> Result<bool> {
    if args.areas.is_empty() && args.cases.is_empty() || !args.stated_version.as_deref().is_none_or(is_first_generation)
    {
        return Ok(false);
    }
    let cases = CaseSet::load(&args.compat()?.join("cases").join(GRPC))?;
    let is_own = |id: &String| cases.cases.iter().any(|case| case.id == *id);
    let wanted = args.areas.iter().map(|area| area.starts_with(GRPC)).chain(args.cases.iter().map(is_own));
    let wanted: Vec<bool> = wanted.collect();
    if !wanted.contains(&true) {
        return Ok(false);
    }
    let is_alone = !wanted.contains(&false) && args.topology == Shape::Standalone;
    if !is_alone && is_first_generation(&args.version) {
        bail!("cases of gRPC clients are for one server, and run with other cases only after --as 2.3.2 or --as 3.1.0");
    }
    Ok(is_alone)
}

pub(super) async fn run(args: &Conform) -> Result<ExitCode> {
    let record = record();
    let mut verdicts = Verdicts::default();
    let mut results = Vec::new();
    for version in GRPC_REFERENCES {
        let session = Session {
            subjects: subjects(&args.targets)?,
            live_reference: !args.recordings_only,
            sequences: vec![GRPC],
            topologies: vec![Topology::Standalone],
            shown: args.cases.clone(),
            version: version.to_owned(),
            compat: args.compat()?,
            launch: args.options()?,
        };
        let judged = tokio::select! {
            done = session.run(Withheld::new()) => done?,
            signal = interrupted() => bail!("{signal}: stopped before the verdicts were in"),
        };
        let reference = judged.conformance.reference;
        let is_subject = args.targets.iter().any(|it| it.to_string() == reference);
        let of_subjects = judged.conformance.cases.into_iter().filter(|case| is_subject || case.target != reference);
        results.extend(of_subjects.filter(|case| args.asks_for(case)).map(|mut case| {
            case.id = format!("{}@{version}", case.id);
            case
        }));
        verdicts.skipped.extend(judged.skipped);
        for target in judged.targets {
            if !verdicts.targets.iter().any(|it| it.target == target.target) {
                verdicts.targets.push(target);
            }
        }
    }
    if is_reference_required()
        && let Some(skipped) = verdicts.skipped.first()
    {
        bail!("real Nacos is required; {}: {}", skipped.what, skipped.reason);
    }
    let kind = if args.recordings_only { "recordings/" } else { "nacos@" };
    let references = GRPC_REFERENCES.map(|version| format!("{kind}{version}")).join(" and ");
    verdicts.conformance = runner::summarised(references, results);
    let is_whole = verdicts.skipped.is_empty();
    let code = finish(args, &verdicts, record)?;
    Ok(if is_whole { code } else { ExitCode::from(1) })
}
