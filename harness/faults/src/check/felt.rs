//! Measures what clients feel from the first fault on, whatever the cause is. No verdict depends on it.
//!
//! A *pause of publishes* is the time between two acknowledgements of a node that no fault of the run harms. Where all nodes are
//! harmed, it is the time between two acknowledgements of any node.
//!
//! An instance is *live* from its first acknowledged registration until its client deregisters it or ends, and *dead* afterwards.
//! A subscriber has the healthy instances of the list that it got last, also while it has no connection.

use std::collections::BTreeMap;
use std::ops::Range;

use tandem_results::FaultFigure;
use tandem_results::history::{Ended, Event, OpKind, Outcome, Phase, Us};

use super::finding::{Figure, ms};
use super::history_index::HistoryIndex;

/// A list of a subscriber, with the time of its arrival.
type List<'a> = (Us, &'a [u32]);

pub(super) fn figures(history: &HistoryIndex<'_>) -> Vec<Figure> {
    let Some(first_fault) = history.began(Phase::During) else { return Vec::new() };
    let pause = publish_pause(history, first_fault..history.began(Phase::Final).unwrap_or(history.end));
    let [kept, lacked] = wrong_lists(history, first_fault..history.began(Phase::End).unwrap_or(history.end));
    vec![
        Figure::new(FaultFigure::PUBLISH_PAUSE, "ms", pause.into_iter().map(ms).collect()),
        Figure::new(FaultFigure::KEPT_DEAD, "ms", kept),
        Figure::new(FaultFigure::LACKED_LIVE, "ms", lacked),
        Figure::new(FaultFigure::CLIENTS_HIT, "1", clients_hit(history).into_iter().map(|it| it as f64).collect()),
    ]
}

/// The number of live clients whose last acknowledgement before the first fault came from a node that this fault harms.
/// `None` without a fault of nodes.
fn clients_hit(history: &HistoryIndex<'_>) -> Option<usize> {
    let fault = history.faults.first()?.fault;
    if fault.nodes.is_empty() {
        return None;
    }
    let is_hit = |(instance, life): &(u32, Range<Us>)| {
        let last_node = history.holders(*instance, fault.at).last().map(|(_, node)| node);
        life.contains(&fault.at) && last_node.is_some_and(|node| fault.nodes.contains(node))
    };
    Some(lives(history).into_iter().filter(is_hit).count())
}

/// `None` in a run without publishes.
fn publish_pause(history: &HistoryIndex<'_>, window: Range<Us>) -> Option<Us> {
    let publishes = history.events.iter().filter_map(|it| if let Event::Publish(it) = it { Some(it) } else { None });
    publishes.clone().next()?;
    let longest = |node: Option<usize>| {
        let acknowledged = publishes.clone().filter(|it| it.outcome == Outcome::Ok && window.contains(&it.done));
        let of_node = acknowledged.filter(|publish| node.is_none_or(|node| publish.node == node));
        let mut moments = Vec::from_iter(of_node.map(|publish| publish.done).chain([window.start, window.end]));
        moments.sort_unstable();
        moments.array_windows().map(|[from, to]| to - from).max()
    };
    let unharmed = (0..history.nodes.len()).filter(|node| history.faults.iter().all(|spell| !spell.involves(*node)));
    unharmed.map(Some).chain([None]).filter_map(longest).max()
}

/// For each subscriber, the longest time with a dead instance, and the longest without a live one.
fn wrong_lists(history: &HistoryIndex<'_>, window: Range<Us>) -> [Vec<f64>; 2] {
    let mut subscribers = BTreeMap::<u32, Vec<List<'_>>>::new();
    for event in history.events {
        if let Event::Held { at, subscriber, healthy } = event {
            subscribers.entry(*subscriber).or_default().push((*at, healthy));
        }
    }
    let (lives, services) = (lives(history), history.services());
    let (mut kept, mut lacked) = (Vec::new(), Vec::new());
    for (subscriber, lists) in subscribers {
        let watched = lives.get(&subscriber).map_or(0..0, |life| overlap(life, &window));
        if watched.is_empty() {
            continue;
        }
        let (mut longest_kept, mut longest_lacked) = (0, 0);
        for (instance, life) in lives.iter().filter(|(instance, _)| *instance % services == subscriber % services) {
            let has = |list: &[u32]| list.binary_search(&(instance / services)).is_ok();
            let death = life.end..Us::MAX;
            longest_kept = longest_spell(&lists, &overlap(&death, &watched), has).max(longest_kept);
            longest_lacked = longest_spell(&lists, &overlap(life, &watched), |list| !has(list)).max(longest_lacked);
        }
        kept.push(ms(longest_kept));
        lacked.push(ms(longest_lacked));
    }
    [kept, lacked]
}

/// When each instance was live.
fn lives(history: &HistoryIndex<'_>) -> BTreeMap<u32, Range<Us>> {
    let mut lives = BTreeMap::<u32, Range<Us>>::new();
    for event in history.events {
        let Event::Op(op) = event else { continue };
        if op.kind == OpKind::Register && op.ended == Ended::Acknowledged {
            lives.entry(op.instance).or_insert(op.done..Us::MAX);
        }
        if let Some(life) = lives.get_mut(&op.instance).filter(|_| op.last || op.kind == OpKind::Deregister) {
            life.end = op.sent.min(life.end);
        }
    }
    lives
}

/// The longest time within a window in which one list after the other was wrong.
fn longest_spell(lists: &[List<'_>], window: &Range<Us>, is_wrong: impl Fn(&[u32]) -> bool) -> Us {
    let ends = lists.iter().skip(1).map(|(at, _)| *at).chain([Us::MAX]);
    let (mut longest, mut spell) = (0, 0);
    for (&(from, list), until) in lists.iter().zip(ends) {
        let held = overlap(&(from..until), window);
        spell = if is_wrong(list) { spell + held.end.saturating_sub(held.start) } else { 0 };
        longest = spell.max(longest);
    }
    longest
}

fn overlap(one: &Range<Us>, other: &Range<Us>) -> Range<Us> {
    one.start.max(other.start)..one.end.min(other.end)
}
