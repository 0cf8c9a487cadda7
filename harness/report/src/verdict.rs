//! The sentences at the top of a report, for readers who read nothing else. All of them are computed from the figures.

use indexmap::IndexSet;
use tandem_results::experiments::foreign_cpu;
use tandem_results::experiments::load::{DURABLE, LOST};
use tandem_results::host::BUSY_SHARE_MAX;
use tandem_results::{Measurement, Outcome, Results};

use super::coverage::{self, coverage};
use super::figures::{self, Group};
use super::format;
use super::levels;
use super::score::{self, Score};

/// The verdict on one target.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Verdict {
    /// The target as written on the command line.
    pub(super) target: String,
    /// Statements about the target, the most important first; never empty.
    said: Vec<String>,
}

impl Verdict {
    /// The verdict as a sentence that starts with the target's name.
    pub(super) fn sentence(&self) -> String {
        let (lead, rest) = self.clauses();
        format!("{}{lead}{rest}", self.target)
    }

    /// The sentence after the target's name, split after the first clause.
    pub(super) fn clauses(&self) -> (String, String) {
        let (lead, rest) = self.said.split_first().map_or(("", &[][..]), |(lead, rest)| (lead.as_str(), rest));
        let rest: String = rest.iter().map(|it| format!("; it {it}")).collect();
        (format!(" {lead}"), format!("{rest}."))
    }
}

/// The verdicts on all targets, in their order.
pub(super) fn verdicts(results: &Results, groups: &[Group], score: Option<&Score<'_>>) -> Vec<Verdict> {
    let reference = figures::reference(results);
    figures::target_names(results)
        .into_iter()
        .map(|target| {
            let is_reference = reference.as_deref() == Some(target.as_str());
            let compared_with = figures::reference_for(results, &target);
            let mut said: Vec<String> = [
                speed(results, groups, &target, compared_with.as_deref()),
                answers(results, score, &target),
                agreement(results, &target),
                generated(results, &target),
                attacks(results, &target),
                faults(results, &target),
                is_reference.then(|| "is the reference".to_owned()),
            ]
            .into_iter()
            .flatten()
            .collect();
            if said.is_empty() {
                said.push("was not measured: see what was skipped".to_owned());
            }
            Verdict { target, said }
        })
        .collect()
}

/// The main latency in words, compared with the reference.
fn speed(results: &Results, groups: &[Group], target: &str, reference: Option<&str>) -> Option<String> {
    let (group, value) = figures::leading(groups, target)?;
    let mut words = format!("{} {value}", group.experiment.does);
    // The words of an experiment are about its latency, which a run at full speed lacks.
    if group.experiment.title.is_empty() || group.unit == "1/s" {
        words = format!("measures {value} for {}", group.title());
    }
    if group.of(target).is_some_and(|it| it.samples > 1) {
        words.push_str(&format!(" at {}", group.stat()));
    }
    if let Some(reference) = reference
        && let Some(standing) = group.standing(results, group.stat(), target, reference)
    {
        words.push_str(&format!(", {}", standing.words(group, reference)));
    }
    Some(words)
}

/// The share of API cases with the same answer as the reference.
fn answers(results: &Results, score: Option<&Score<'_>>, target: &str) -> Option<String> {
    let score = score?;
    let column = score.targets.iter().position(|it| it == target)?;
    let conformance = results.conformance.as_ref()?;
    let counts = score.total(column);
    let [recorded, field, _] = coverage(results).iter().find(|it| it.target == target).map(coverage::parts)?;
    let share = match (score::tried(&counts), field.starts_with("no ")) {
        (0, _) => field,
        (_, true) => recorded,
        (_, false) => format!("{recorded} and {field}"),
    };
    let meaning = levels::levels_of(target, conformance).and_then(|it| it.meaning());
    let mut words = match meaning {
        _ if conformance.reference == target => format!("repeats its own response in {share}"),
        None => format!("matches {} in {share}", conformance.reference),
        Some(meaning) => format!(
            "is equivalent to {} in {meaning} requests of official clients; it matches it byte for byte in \
             {share}",
            conformance.reference
        ),
    };
    if conformance.informative.iter().any(|it| it == target) {
        words.push_str(": another version, shown for information");
        return Some(words);
    }
    let shortfall = score::shortfall(&counts);
    if !shortfall.is_empty() {
        words.push_str(&format!(" – {shortfall}"));
    }
    Some(words)
}

/// Whether the nodes agreed after random operations.
fn agreement(results: &Results, target: &str) -> Option<String> {
    let it = results.agreements.iter().find(|it| it.target == target)?;
    if super::agreement::is_verification(results) {
        return Some(super::agreement::verified(it));
    }
    let after = format!("after {} random operations", format::count(it.acknowledged));
    Some(match (it.outcome, it.agreed_after_ms) {
        (Outcome::Error | Outcome::Skip, _) => format!("could not be judged on whether its nodes agree {after}"),
        (_, None) => format!("does not converge {after}"),
        (Outcome::Pass, Some(ms)) => format!("converges within {} {after}", format::value(ms, "ms")),
        (Outcome::Fail | Outcome::Kept, Some(_)) => {
            format!("has nodes that differ {after}")
        }
    })
}

/// Whether generated sequences of calls found a difference.
fn generated(results: &Results, target: &str) -> Option<String> {
    let it = results.random.iter().find(|it| it.target == target)?;
    let among = format!("{} generated requests", format::count(it.operations));
    Some(match it.differing {
        0 => format!("matches the reference in {among} of {}", format::plural(it.sequences, "sequence", "sequences")),
        differing => {
            format!("differs in {} among {among}", format::plural(differing, "sequence", "sequences"))
        }
    })
}

/// The number of attacks that the target passed. For a target that is not judged, the number that it survived.
fn attacks(results: &Results, target: &str) -> Option<String> {
    let made: Vec<_> = results.hostile.iter().filter(|it| it.target == target).collect();
    let judged = made.first()?.outcome.is_some();
    let (does, held) = match judged {
        true => ("keeps serving clients during", made.iter().filter(|it| it.outcome == Some(Outcome::Pass)).count()),
        false => ("survives", made.iter().filter(|it| it.survived).count()),
    };
    Some(format!("{does} {held} of {}", format::plural(made.len() as u64, "attack", "attacks")))
}

/// The number of passed fault scenarios.
fn faults(results: &Results, target: &str) -> Option<String> {
    let of_target: Vec<_> = results.faults.iter().filter(|it| it.target == target).collect();
    if of_target.is_empty() {
        return None;
    }
    let held = of_target.iter().filter(|it| it.outcome == Outcome::Pass).count() as u64;
    let unknown = of_target.iter().filter(|it| matches!(it.outcome, Outcome::Error | Outcome::Skip)).count() as u64;
    let mut words =
        format!("passes {} of {} fault scenarios", format::count(held), format::count(of_target.len() as u64));
    if unknown > 0 {
        words.push_str(&format!(", {} could not be judged", format::count(unknown)));
    }
    Some(words)
}

fn foreign_rows(results: &Results) -> impl Iterator<Item = &Measurement> {
    results.measurements.iter().filter(|it| it.experiment == foreign_cpu::NAME)
}

/// The signs that something else used the machine during a run.
pub(super) fn disturbances(results: &Results) -> Vec<String> {
    /// Limit for stolen processor time. Above this share, latencies depend on other virtual machines.
    const STEAL_SHARE_MAX: f64 = 0.05;
    /// Limit for the load per processor before the run. Above this value, the machine was busy.
    const LOAD_PER_CORE_MAX: f64 = 0.5;
    let run = &results.run;
    let mut warnings = Vec::new();
    if !run.load.generator_kept_up {
        let lag = run.load.generator_lag_p99_ms.map_or_else(
            || "by an unknown amount".to_owned(),
            |lag| format!("{} late at p99", format::value(lag, "ms")),
        );
        warnings.push(format!(
            "The load generator fell behind its schedule ({lag}). The load figures say more about this machine than \
             about the targets."
        ));
    }
    for row in &results.measurements {
        let lost = row.notes.iter().filter(|it| it.ends_with(LOST));
        warnings.extend(
            lost.map(|note| format::one_line(&format!("{} at {}, {note}.", row.experiment, row.target), usize::MAX)),
        );
    }
    for row in foreign_rows(results).filter(|it| it.max > foreign_cpu::PERCENT_MAX) {
        let (share, target) = (format::value(row.max, "%"), format::one_line(&row.target, 200));
        warnings.push(format!("Other processes took {share} of the CPU time in a turn of {target}."));
    }
    if run.load.cpu_steal_share > STEAL_SHARE_MAX {
        warnings.push(format!(
            "Other virtual machines took {} of the CPU time.",
            format::percent((run.load.cpu_steal_share * 1000.0) as u64, 1000)
        ));
    }
    let cores = format::plural(run.host.cores as u64, "core", "cores");
    match run.load.cpu_busy_share_before {
        Some(share) if share > BUSY_SHARE_MAX => warnings.push(format!(
            "The machine was busy before the run began: {} of {cores} in use.",
            format::percent((share * 1000.0) as u64, 1000)
        )),
        None if run.load.load_average_before / (run.host.cores.max(1) as f64) > LOAD_PER_CORE_MAX => {
            let load = format::number(run.load.load_average_before);
            warnings.push(format!("The machine was busy before the run began: load average {load} on {cores}."));
        }
        _ => {}
    }
    warnings
}

/// Warnings that limit the value of all figures, for the first lines of a report.
pub(super) fn warnings(results: &Results, score: Option<&Score<'_>>) -> Vec<String> {
    let (run, mut warnings) = (&results.run, disturbances(results));
    let has_jvm = results.targets.iter().any(|it| it.nodes.iter().all(|node| node.kind == "nacos"));
    let cold: IndexSet<&str> = results.measurements.iter().filter(|it| it.not_warm).map(|it| &*it.target).collect();
    if run.profile == "quick" && has_jvm && results.measurements.iter().any(|it| it.unit == "1/s") {
        warnings.push("The profile quick measures cold JVMs. Compare throughput with --profile full.".to_owned());
    } else if !cold.is_empty() && results.targets.len() > 1 {
        let targets = format::one_line(&Vec::from_iter(cold).join(", "), usize::MAX);
        warnings.push(format!("Load that is marked \"not warm\" had no steady rate, and has no ratio: {targets}."));
    }
    if let Some(conformance) = &results.conformance
        && conformance.reference.starts_with("recordings")
    {
        warnings.push(format!("Responses were compared with {}, not with a live reference.", conformance.reference));
    }
    if score.is_some_and(|it| it.disagrees) {
        warnings.push("The summary in results.json disagrees with its own cases; the cases are counted here.".into());
    }
    warnings
}

/// The protocol of the clients as a sentence; `None` for results that do not name it or have no clients.
pub(super) fn protocol(results: &Results) -> Option<String> {
    let has_clients = !results.measurements.is_empty() || !results.faults.is_empty();
    let first = results.targets.first().filter(|it| has_clients && !it.protocol.is_empty())?;
    let logins: Vec<&str> = results.targets.iter().filter(|it| it.authenticated).map(|it| &*it.target).collect();
    let login = match logins.len() {
        0 => "without authentication".to_owned(),
        all if all == results.targets.len() => "with authentication".to_owned(),
        _ => format!("with authentication at {}", logins.join(", ")),
    };
    let others = results.targets.iter().filter(|it| it.protocol != first.protocol);
    let others: Vec<String> = others.map(|it| format!("{} at {}", it.protocol, it.target)).collect();
    let others = if others.is_empty() { String::new() } else { format!(" ({})", others.join(", ")) };
    let speak = format::one_line(&format!("Clients speak {}{others}, {login}.", first.protocol), 400);
    Some(speak + &durability(results).unwrap_or_default())
}

/// Which targets make a publish durable before they acknowledge it; `None` for a run without such load.
fn durability(results: &Results) -> Option<String> {
    let answers = results
        .measurements
        .iter()
        .filter_map(|row| Some(format!("{}{}", row.target, row.notes.iter().find_map(|it| it.strip_prefix(DURABLE))?)));
    let answers = Some(answers.collect::<Vec<_>>()).filter(|it| !it.is_empty())?;
    Some(format!(" Whether {DURABLE} – {}.", format::one_line(&answers.join("; "), 800)))
}

/// The state of the load generator and the machine on one line, with or without warnings.
pub(super) fn machine(results: &Results) -> String {
    let load = &results.run.load;
    let generator = match (load.generator_kept_up, load.generator_lag_p99_ms) {
        (true, None) => "No open-loop load in this run.".to_owned(),
        (true, Some(lag)) => format!("Generator kept up (worst lag {} at p99).", format::value(lag, "ms")),
        (false, None) => "Generator fell behind.".to_owned(),
        (false, Some(lag)) => format!("Generator fell behind ({} late at p99).", format::value(lag, "ms")),
    };
    let share = |it: f64| format::percent((it.clamp(0.0, 1.0) * 1000.0) as u64, 1000);
    let protocol = protocol(results).map(|it| it + " ").unwrap_or_default();
    let foreign = foreign_rows(results).map(|it| it.max).max_by(f64::total_cmp);
    let foreign = foreign.map(|it| format!(" Other processes took at most {it:.1} % in a turn.")).unwrap_or_default();
    format!(
        "{protocol}{generator} Machine {} busy, {} stolen; load average {} before, {} after.{foreign}",
        share(load.cpu_busy_share),
        share(load.cpu_steal_share),
        format::number(load.load_average_before),
        format::number(load.load_average_after)
    )
}
