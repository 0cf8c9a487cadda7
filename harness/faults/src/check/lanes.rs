//! What each node did over time: its faults, its view of the cluster, the writes that it took, the instances that it lacked.

use tandem_results::history::{Action, Ended, Event, OpKind, Outcome, Us, View};
use tandem_results::{Lane, TimelineEvent};

use super::curves::{interval, missing};
use super::finding::ms;
use super::history_index::{HistoryIndex, Spell, latest, node_of};

/// A lane for each node.
pub(super) fn lanes(history: &HistoryIndex<'_>) -> Vec<Lane> {
    let lane = |(node, looks)| Lane {
        name: history.node_name(node),
        faults: history.faults.iter().filter(|spell| spell.involves(node)).map(fault).collect(),
        leaders: stretches(history, node, |view| Some(leadership(view?, node))),
        members: stretches(history, node, membership),
        writes: writes(history, node),
        missing: missing(history, looks).into_iter().map(Option::unwrap_or_default).collect(),
    };
    history.nodes.iter().enumerate().map(lane).collect()
}

fn fault(spell: &Spell<'_>) -> TimelineEvent {
    TimelineEvent {
        at_ms: ms(spell.fault.at),
        event: spell.fault.what.clone(),
        until_ms: spell.healed.map(|(at, _)| ms(at)),
    }
}

fn leadership(view: &View, node: usize) -> String {
    match view.leader {
        Some(leader) if leader == node => Lane::LEADS.to_owned(),
        Some(leader) => format!("follows node {leader}"),
        None => Lane::NO_LEADER.to_owned(),
    }
}

fn membership(view: Option<&View>) -> Option<String> {
    let Some(view) = view else { return Some("no response".to_owned()) };
    let missed: Vec<String> = view.missed.iter().map(|node| format!("node {node}")).collect();
    (!missed.is_empty()).then(|| format!("does not see {}", missed.join(", ")))
}

/// The times in which a node's view had the same description.
fn stretches(
    history: &HistoryIndex<'_>,
    node: usize,
    describe: impl Fn(Option<&View>) -> Option<String>,
) -> Vec<TimelineEvent> {
    let mut changes: Vec<(Us, Option<String>)> = Vec::new();
    for event in history.events {
        if let Event::View { at, node: of, view } = event
            && *of == node
        {
            changes.push((*at, describe(view.as_ref())));
        }
    }
    changes.dedup_by(|next, before| next.1 == before.1);
    let ends: Vec<Us> = changes.iter().skip(1).map(|(at, _)| *at).chain([history.end]).collect();
    let stretch = |((at, words), end): ((Us, Option<String>), Us)| {
        Some(TimelineEvent { at_ms: ms(at), event: words?, until_ms: Some(ms(end.max(at))) })
    };
    changes.into_iter().zip(ends).filter_map(stretch).collect()
}

fn writes(history: &HistoryIndex<'_>, node: usize) -> Vec<u64> {
    let length = interval(history);
    let mut counts = vec![0; (history.end / length) as usize + 1];
    for event in history.events.iter().filter(|event| is_acknowledged_write(event) && node_of(event) == Some(node)) {
        if let Some(count) = counts.get_mut((latest(event) / length) as usize) {
            *count += 1;
        }
    }
    counts
}

fn is_acknowledged_write(event: &Event) -> bool {
    match event {
        Event::Op(op) => matches!(op.kind, OpKind::Register | OpKind::Deregister) && op.ended == Ended::Acknowledged,
        Event::Persistent(op) => op.action != Action::Read && op.outcome == Outcome::Ok,
        Event::Publish(publish) => publish.outcome == Outcome::Ok,
        _ => false,
    }
}
