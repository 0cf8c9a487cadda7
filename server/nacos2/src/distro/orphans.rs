//! Ends the clients of a missing Tandem member at official members, whose copies would last another three minutes.
//!
//! | the instances of such a client | official members |
//! |---|---|
//! | are all hidden here, because newer connections claim their addresses | get the client without instances |
//! | have ended with their holder, whose process is known to be gone | the same |
//! | have ended with a holder that may still reach official members | get no request |

use std::collections::BTreeSet;

use smol_str::SmolStr;
use tandem_cluster::reach::Reach;
use tandem_common::clock;

use super::{Distro, Kind, TICK};

impl Distro {
    /// Follows the table of this module, until dropped.
    pub(super) async fn end_orphans(&self) {
        let mut listed = BTreeSet::<SmolStr>::new();
        loop {
            clock::next_tick(TICK).await;
            let orphans = self.clients().of_missing_holders();
            let has_ended = |id: &SmolStr| !self.clients().is_logged(id) && self.parts.members.reach() == Reach::All;
            let ended: Vec<_> = std::mem::take(&mut listed).into_iter().filter(has_ended).collect();
            let (hidden, shown): (Vec<_>, Vec<_>) = orphans.into_iter().partition(|(_, services)| services.is_empty());
            listed.extend(shown.into_iter().map(|(id, _)| id));
            let table = &mut *self.table.lock();
            for id in hidden.into_iter().map(|(id, _)| id).chain(ended) {
                if !table.clients.contains_key(&id) {
                    // A removal would take the overrides of its addresses along (`moves`).
                    let empty = table.begin(&id);
                    table.insert(&empty, Kind::Orphan);
                    self.announce(table, &id);
                }
            }
        }
    }
}
