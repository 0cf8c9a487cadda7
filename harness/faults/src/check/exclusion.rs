//! *mutual-exclusion*: no two clients hold a lock at the same time, and no lock stays held for ever.
//!
//! A client certainly holds a lock from the response that grants it until the first of these moments:
//! - its lease ends, counted from its request;
//! - a release is sent after the grant;
//! - a *late* release may take effect. At official nodes a lock has no owner, so a release can free the next holder if its response did not come
//!   within the lease of the holder before.
//!
//! The check fails if two such times overlap. It also fails if a lock is refused [`LEASES_MAX`] leases after the last request that may have
//! acquired it. It is unknown unless a lock was refused, and one was granted after the last fault. In a mixed cluster, every violation
//! counts as one of Tandem.

use std::collections::BTreeMap;

use tandem_results::history::{Action, Event, LOCK, Outcome, Persistent, Us};

use super::finding::{Finding, seconds};
use super::history_index::{HistoryIndex, Line};

/// After a change of the leader, a refused request may count as granted (`compat/spec/members-2.md` §5), and so once more after the next.
const LEASES_MAX: Us = 3;

/// An operation on a lock.
type Operation<'a> = (Line, &'a Persistent);

/// The time in which a client certainly holds a lock. It begins when the grant is done.
struct Tenure<'a> {
    grant: Operation<'a>,
    until: Us,
}

/// Whether the history has operations on locks.
pub(super) fn applies(history: &HistoryIndex<'_>) -> bool {
    history.events.iter().any(|event| matches!(event, Event::Persistent(op) if op.on == LOCK))
}

/// Adds the verdict on the locks to a finding.
pub(super) fn check(history: &HistoryIndex<'_>, mut finding: Finding) -> Finding {
    let mut locks = BTreeMap::<u32, Vec<Operation<'_>>>::new();
    for (position, event) in history.events.iter().enumerate() {
        if let Event::Persistent(op) = event
            && op.on == LOCK
        {
            locks.entry(op.register).or_default().push((position + 1, op));
        }
    }
    let (former_count, mut has_tenure) = (finding.count, false);
    for operations in locks.values_mut() {
        operations.sort_by_key(|(_, op)| op.done);
        let tenures = tenures(operations);
        let grants = operations.iter().filter(|(_, op)| lease(op).is_some() && op.outcome == Outcome::Ok).count();
        finding.examined_of(tenures.len(), grants, "the lock may have expired before its grant arrived");
        has_tenure |= !tenures.is_empty();
        overlaps(history, &tenures, &mut finding);
        never_expired(history, operations, &mut finding);
    }
    if (0..history.header.nodes.len()).any(|node| history.was_tandem(node, 0)) {
        finding.of_tandem += finding.count - former_count;
    }
    let acquisitions = || locks.values().flatten().map(|(_, op)| *op).filter(|op| lease(op).is_some());
    if !acquisitions().any(|op| op.outcome == Outcome::Value(None)) {
        finding.unknown("no client was refused a lock");
    }
    if !acquisitions().any(|op| op.outcome == Outcome::Ok && Some(op.sent) >= history.healed()) {
        finding.unknown("no lock was granted after the last fault");
    }
    if !has_tenure {
        finding.unknown("no client is known to have held a lock");
    }
    finding
}

/// The lease that an acquisition asks for. `None` for a release.
fn lease(op: &Persistent) -> Option<Us> {
    if let Action::Set(lease) = op.action { Some(lease) } else { None }
}

/// The tenures of one lock, in the order of their beginning.
fn tenures<'a>(operations: &[Operation<'a>]) -> Vec<Tenure<'a>> {
    let all = || operations.iter().copied();
    let grants = || all().filter_map(|it| Some((it, it.1.sent + lease(it.1).filter(|_| it.1.outcome == Outcome::Ok)?)));
    let releases = || all().map(|(_, op)| op).filter(|op| op.action == Action::Remove && op.outcome != Outcome::Failed);
    let last_effect = |op: &Persistent| if op.outcome == Outcome::Indefinite { Us::MAX } else { op.done };
    // A client releases at the node that has granted the lock, and each node has one client of a lock.
    let own_lease_end = |op: &Persistent| grants().rfind(|((_, it), _)| it.node == op.node && it.done <= op.sent);
    let late: Vec<_> =
        releases().filter(|op| own_lease_end(op).is_none_or(|(_, end)| last_effect(op) >= end)).collect();
    let tenure = |(grant @ (_, op), lease_end): (Operation<'a>, Us)| {
        let ends = releases()
            .filter(|it| it.sent >= op.done)
            .chain(late.iter().copied().filter(|it| last_effect(it) >= op.sent));
        Tenure { grant, until: ends.map(|it| it.sent).fold(lease_end, Us::min) }
    };
    grants().map(tenure).filter(|it| it.grant.1.done < it.until).collect()
}

fn overlaps(history: &HistoryIndex<'_>, tenures: &[Tenure<'_>], finding: &mut Finding) {
    let mut longest: Option<&Tenure<'_>> = None;
    for tenure in tenures {
        let (line, second) = tenure.grant;
        if let Some(Tenure { grant: (first_line, first), .. }) = longest.filter(|it| second.done < it.until) {
            finding.violated(history, || {
                let says = format!(
                    "lock {}: {} grants it at {}, while the client that got it from {} at {} still holds it",
                    second.register,
                    history.node_name(second.node),
                    seconds(second.done),
                    history.node_name(first.node),
                    seconds(first.done)
                );
                (says, vec![*first_line, line])
            });
        }
        longest = longest.filter(|it| it.until > tenure.until).or(Some(tenure));
    }
}

/// Reports the first refusal that no acquisition explains.
fn never_expired(history: &HistoryIndex<'_>, operations: &[Operation<'_>], finding: &mut Finding) {
    let acquisitions = || operations.iter().filter_map(|(line, op)| Some((*line, *op, lease(op)?)));
    let possible: Vec<_> =
        acquisitions().filter(|it| matches!(it.1.outcome, Outcome::Ok | Outcome::Indefinite)).collect();
    let is_explained = |refusal: &Persistent| {
        possible
            .iter()
            .rev()
            .any(|(_, op, lease)| op.sent <= refusal.done && refusal.sent <= op.done + LEASES_MAX * lease)
    };
    if let Some((line, op, _)) = acquisitions().find(|it| it.1.outcome == Outcome::Value(None) && !is_explained(it.1)) {
        finding.violated(history, || {
            let (node, at) = (history.node_name(op.node), seconds(op.done));
            (
                format!("lock {}: {node} refuses it at {at}, although no client can be holding it", op.register),
                vec![line],
            )
        });
    }
}
