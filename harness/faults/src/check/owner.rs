//! Finds the owner of an instance. Every node may show the same wrong list, so a violation names the owner.

use tandem_results::history::addresses::client_address;
use tandem_results::history::{Ownership, Us};
use tandem_targets::ring::responsible;

use super::history_index::HistoryIndex;

/// The owner of an instance at a time. Ownership by a hash assumes that all members are up.
pub(super) fn at(history: &HistoryIndex<'_>, instance: u32, time: Us) -> Option<usize> {
    match history.header.ownership? {
        Ownership::Connection => history.holders(instance, time).last().map(|(_, node)| *node),
        Ownership::Address => of_address(history, instance),
        Ownership::Service => {
            let service = history.header.services.get((instance % history.services()) as usize)?;
            of_key(history, &format!("DEFAULT_GROUP@@{service}"))
        }
    }
}

/// The node that owns the address of the instance while all members are up.
pub(super) fn of_address(history: &HistoryIndex<'_>, instance: u32) -> Option<usize> {
    of_key(history, &client_address(instance))
}

fn of_key(history: &HistoryIndex<'_>, key: &str) -> Option<usize> {
    let members: Vec<&str> = history.header.addresses.iter().map(String::as_str).collect();
    let owner = responsible(key, &members)?;
    members.iter().position(|it| *it == owner)
}

/// The end of a sentence about the instance. Empty if its owner is unknown.
pub(super) fn clause(history: &HistoryIndex<'_>, instance: u32, time: Us) -> String {
    let Some(node) = at(history, instance, time) else { return String::new() };
    let name = history.node_name_at(node, time);
    match history.header.ownership {
        Some(Ownership::Connection) => format!("; {name} held its client's connection"),
        _ => format!("; {name} is its owner while all members are up"),
    }
}
