//! *no-stale-list*: a gRPC subscriber has the list that its node serves.
//!
//! Like the SDKs for Go, Python and Rust, a subscriber drops a list whose `lastRefTime` is not later than that of the list it
//! holds, whichever node has sent it. The check fails if a subscriber still has another list [`STALE_MAX`] after it has dropped one,
//! or at the end, when its node has served one list for that long. So does an official SDK with a wrong list.
//! The verdict is unknown unless a subscriber has moved to another node.

use std::collections::BTreeMap;

use tandem_results::history::{Event, Push, Us};

use super::finding::{Finding, seconds};
use super::history_index::{HistoryIndex, Line};

/// The time in which a subscriber must have the list of its node.
pub(crate) const STALE_MAX: Us = 5_000_000;

/// A list with its line.
type Pushed<'a> = (Line, &'a Push);

/// Adds the verdict on the subscribers to a finding.
pub(super) fn check(history: &HistoryIndex<'_>, mut finding: Finding) -> Finding {
    let mut subscribers = BTreeMap::<u32, Vec<Pushed<'_>>>::new();
    for (position, event) in history.events.iter().enumerate() {
        match event {
            Event::Push(push) => subscribers.entry(push.subscriber).or_default().push((position + 1, push)),
            Event::SdkList { sdk, held, registered, .. } if held != registered => {
                let says =
                    format!("the official client {sdk} still lists the ports {held:?} instead of {registered:?}");
                finding.violated(history, || (says, vec![position + 1]));
            }
            _ => {}
        }
    }
    for pushes in subscribers.values() {
        let Some(((held_line, held), (node, since, line))) = first_stale(history, pushes) else { continue };
        finding.of_tandem += u64::from(history.was_tandem(node, since));
        finding.violated(history, || {
            let says = format!(
                "subscriber {} keeps its list of {} for over {}, although {} has had a different list since {}",
                held.subscriber,
                seconds(held.at),
                seconds(STALE_MAX),
                history.node_name_at(node, since),
                seconds(since)
            );
            (says, vec![held_line, line])
        });
    }
    if !subscribers.values().any(|pushes| pushes.windows(2).any(|pair| pair[0].1.node != pair[1].1.node)) {
        finding.unknown("no subscriber has moved to another node");
    }
    finding
}

/// The first list that a subscriber has kept for too long. With it the node that had another one, since when, and the line.
fn first_stale<'a>(history: &HistoryIndex<'_>, pushes: &[Pushed<'a>]) -> Option<(Pushed<'a>, (usize, Us, Line))> {
    let (mut held, mut dropped) = (*pushes.first()?, None);
    let lifetime = history.lifetimes.get(held.1.subscriber as usize)?;
    let lives = |at: Us| at <= history.end && lifetime.owed.iter().any(|it| it.from <= at && at < it.until);
    for &(line, push) in pushes {
        if let Some(other) = dropped.filter(|(_, since, _)| push.at > since + STALE_MAX) {
            return Some((held, other));
        }
        if push.last_ref_time > held.1.last_ref_time {
            held = (line, push);
        }
        dropped = dropped.or(push.node.map(|node| (node, push.at, line))).filter(|_| push.present != held.1.present);
    }
    let at_end = || {
        let (_, last) = pushes.last()?;
        let looks = history.nodes.get(last.node?)?.services.get(last.service as usize)?;
        let end = looks.last().filter(|it| it.present != held.1.present && it.sent >= last.at + STALE_MAX)?;
        let first = looks.iter().rev().take_while(|it| it.present == end.present).last()?;
        (first.done + STALE_MAX <= end.sent && lives(end.sent)).then_some((last.node?, first.done, first.line))
    };
    dropped.filter(|(_, since, _)| lives(since + STALE_MAX)).or_else(at_end).map(|other| (held, other))
}
