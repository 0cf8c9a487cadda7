//! Finds a cluster that was unwell before the first fault. What it does afterwards says nothing about that fault.

use std::collections::BTreeMap;

use tandem_results::history::{Ended, Event, LOCK, OpKind, Outcome, Phase, Us};

use super::history_index::HistoryIndex;
use super::lifetimes::VISIBLE_WITHIN;

/// A sentence for each problem. A run without faults has none, because its checks judge the healthy cluster.
pub(super) fn problems_before_the_fault(history: &HistoryIndex<'_>) -> Vec<String> {
    let Some(first_fault) = history.faults.first().map(|spell| spell.fault.at) else { return Vec::new() };
    let of_nodes = (0..history.nodes.len()).filter_map(|node| problem_of_node(history, node, first_fault));
    let problems = failing_writes(history, first_fault).into_iter().chain(of_nodes);
    problems.map(|problem| format!("the cluster was unhealthy before the fault: {problem}")).collect()
}

/// The kinds of write of which more than half failed.
fn failing_writes(history: &HistoryIndex<'_>, first_fault: Us) -> Vec<String> {
    let mut successes_by_kind = BTreeMap::<&str, Vec<bool>>::new();
    for event in history.events {
        let (kind, done, has_succeeded) = match event {
            Event::Op(op) if op.kind == OpKind::Register => ("registrations", op.done, op.ended == Ended::Acknowledged),
            Event::Publish(publish) if !publish.is_invalid => {
                ("publishes", publish.done, publish.outcome == Outcome::Ok)
            }
            Event::Persistent(op) if op.on != LOCK => {
                ("operations on persistent data", op.done, matches!(op.outcome, Outcome::Ok | Outcome::Value(_)))
            }
            Event::Change(change) => ("writes of the probe", change.done, change.is_made),
            _ => continue,
        };
        if done < first_fault {
            successes_by_kind.entry(kind).or_default().push(has_succeeded);
        }
    }
    let mut problems = Vec::new();
    for (kind, successes) in successes_by_kind {
        let failed = successes.iter().filter(|has_succeeded| !**has_succeeded).count();
        if 2 * failed > successes.len() {
            problems.push(format!("{failed} of {} {kind} failed", successes.len()));
        }
    }
    problems
}

/// Whether a node answered no query under full load, or lacked live instances in its last answers.
fn problem_of_node(history: &HistoryIndex<'_>, node: usize, first_fault: Us) -> Option<String> {
    let looks = history.nodes.get(node)?;
    let name = history.node_name(node);
    let full_load = history.began(Phase::Before)?..first_fault;
    let has_answered = looks.answered().any(|(_, look)| full_load.contains(&look.sent));
    let has_failed = looks.unanswered.iter().any(|(sent, _)| full_load.contains(sent));
    if has_failed && !has_answered {
        return Some(format!("{name} responded to no query"));
    }
    // Where clients fall silent, `no-lost-instance` judges the instances that are missing before the fault.
    if history.header.clients_fall_silent {
        return None;
    }
    let last_looks = looks.services.iter().filter_map(|looks| looks.iter().rfind(|look| look.done < first_fault));
    let missing: usize = last_looks.map(|look| look.short(VISIBLE_WITHIN).count()).sum();
    (missing > 0).then(|| format!("{name} was missing {missing} of the live instances"))
}
