//! Compares the checksums of a peer with the local lists (compat/spec/distro.md §8.3).
//!
//! | a list that the peer owns | result |
//! |---|---|
//! | is named with another checksum than here | this node pulls it |
//! | is here but not named, by a Tandem node | this node sends it, because the owner never received it |
//! | the same, at a node that has been isolated for long | removed here, because the owner may have forgotten it |
//! | is here but not named, by an official node | removed here if the owner does not serve it either |
//!
//! A difference is therefore repaired within the time between two messages, 5 s ([`super::verify`]).

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use indexmap::IndexMap;
use tandem_common::clock::now_ms;
use tandem_common::tasks;
use tandem_naming::changes::Change;
use tandem_naming::datum::keys::ephemeral_service;
use tandem_naming::model::{Service, ServiceId, ServiceState};

use super::merge::{Trust, merge};
use super::receive::{PULL_KEYS_MAX, Sender};
use super::{Distro, FirstLoad};

/// Checksums of a Tandem peer do not count for lists that arrived within this time, because they may have been computed
/// before.
const RECENT: Duration = Duration::from_secs(5);

impl Distro {
    /// Compares the checksums of a peer with the local lists. Pulls lists that differ, and drops lists that the peer no
    /// longer serves (§8.3). Returns when that is done. Checksums of an address that is no member are ignored.
    /// `is_member` tells whether the caller is a member: messages of other callers must not displace those of the
    /// member itself.
    pub async fn receive_checksums(
        &self,
        source: &str,
        checksums: IndexMap<String, String>,
        sender: Sender<'_>,
        is_member: bool,
    ) {
        if !self.members.is_member(source) {
            tracing::debug!(source, "checksums from an unknown sender ignored");
            return;
        }
        // The lists arrive already, and to pull them as well would double the time until clients are served. The next
        // checksums come in seconds.
        if *self.first_load.borrow() == FirstLoad::Running {
            return;
        }
        let message = (source.to_owned(), is_member);
        if !self.verifying.lock().insert(message.clone()) {
            return;
        }
        // Removed in any case, because a peer may hang up at any await.
        let _done = Verifying { distro: self, message };
        let compared = tasks::apart(async { self.compare(source, &checksums, sender) }).await;
        let Some((differing, named)) = compared else { return };
        for keys in differing.chunks(PULL_KEYS_MAX) {
            if let Err(error) = self.pull(source, keys, sender).await {
                tracing::warn!(source, keys = keys.len(), %error, "lists that differ could not be pulled");
                return;
            }
        }
        if sender == Sender::Official {
            self.ask_about_unnamed(source, &named).await;
        }
    }

    /// The keys to pull, and the services that the message names. `None` if the message must be ignored.
    pub(super) fn compare(
        &self,
        source: &str,
        checksums: &IndexMap<String, String>,
        sender: Sender<'_>,
    ) -> Option<(Vec<String>, HashSet<ServiceId>)> {
        let tandem = sender != Sender::Official;
        let speaks_stream = tandem && self.members.streams_with(source);
        let ring = self.members.ring();
        let mut differing = Vec::new();
        let mut named = HashSet::with_capacity(checksums.len());
        for (key, theirs) in checksums {
            let Some(id) = ephemeral_service(key) else { continue };
            if self.responsible(&id.name) {
                if !tandem {
                    // The peer has another view of the cluster. As in official nodes, the whole message is ignored
                    // then.
                    tracing::debug!(
                        source,
                        key,
                        "a checksum message was ignored, because it covers an instance list that this node owns"
                    );
                    return None;
                }
                continue;
            }
            // A transfer to this peer is in progress. Its reply contains what this node misses, so do not pull.
            let is_exchanged = speaks_stream && self.ownership_transfer.is_transferring(source, &id, &ring);
            if !is_exchanged && self.checksum_of(&id).as_ref() != Some(theirs) {
                differing.push(key.clone());
            }
            named.insert(id);
        }
        if let Sender::Tandem { ring, .. } = sender
            && ring == self.ring_text()
        {
            self.offer_unnamed(source, &named);
        }
        Some((differing, named))
    }

    fn checksum_of(&self, id: &ServiceId) -> Option<String> {
        let service = self.registry.get(id)?;
        let state = service.read();
        state.has_datum.then(|| state.ephemeral.checksum())
    }

    /// The services owned by `source` that have a list here, but none in the message.
    fn unnamed(&self, source: &str, named: &HashSet<ServiceId>) -> Vec<Arc<Service>> {
        let ring = self.members.ring();
        let is_unnamed = |service: &Arc<Service>| {
            let id = service.id();
            ring.owner(&id.name) == Some(source) && !named.contains(id) && service.read().has_datum
        };
        self.registry.services().into_iter().filter(is_unnamed).collect()
    }

    /// Offers lists to a Tandem node that became their owner without ever receiving them. An owner remembers an emptied
    /// list for minutes and names it, so a list that is not named was not emptied there, unless this node missed those
    /// minutes.
    fn offer_unnamed(&self, source: &str, named: &HashSet<ServiceId>) {
        let is_stale = self.has_stale_lists();
        for service in self.unnamed(source, named) {
            if self.receipt(service.id()).is_some_and(|at| at.elapsed() < RECENT) {
                continue;
            }
            if is_stale || service.read().ephemeral.is_empty() {
                self.drop_list(&service, source, Trust::Owner { sends_removals: true });
            } else {
                self.registry.update(&service, |_| ((), Change { ephemeral_local: true, ..Change::default() }));
            }
        }
    }

    /// Removes lists that an official owner neither names nor serves. Version 1.4.1 drops lists from its checksums and
    /// keeps serving them (§8.4), so the served list decides.
    async fn ask_about_unnamed(&self, source: &str, named: &HashSet<ServiceId>) {
        for service in self.unnamed(source, named).into_iter().take(PULL_KEYS_MAX) {
            let id = service.id();
            let (before, is_empty) = (self.receipt(id), service.read().ephemeral.is_empty());
            let served = match is_empty {
                true => None,
                false => match self.served(source, id).await {
                    Ok(served) => served,
                    Err(error) => {
                        tracing::debug!(source, service = %id.name, %error, "an instance list is kept, because its \
                            owner did not respond");
                        continue;
                    }
                },
            };
            if self.receipt(id) != before {
                // A list that arrived meanwhile is as recent as the answer.
                continue;
            }
            let Some(served) = served.filter(|served| !served.is_empty()) else {
                self.drop_list(&service, source, Trust::Owner { sends_removals: false });
                continue;
            };
            self.registry.update(&service, |state| {
                let before = state.ephemeral.len();
                state.ephemeral.retain(|_, one| served.contains_key(&format!("{}:{}", one.ip, one.port)));
                let ephemeral_peer = state.ephemeral.len() < before;
                ((), Change { ephemeral_peer, ..Change::default() })
            });
        }
    }

    fn drop_list(&self, service: &Service, source: &str, trust: Trust) {
        let id = service.id();
        tracing::info!(service = %id.name, source, "an instance list is dropped, because its owner no longer has it");
        self.receipts.lock().remove(id);
        // The owner has removed the empty service.
        let idle = |state: &ServiceState| !state.declared && state.is_empty();
        if self.registry.remove_if(id, idle).is_some() {
            return;
        }
        self.registry.update(service, |state| {
            merge(state, Vec::new(), Vec::new(), trust, now_ms());
            state.has_datum = false;
            state.last_modified = now_ms();
            ((), Change { ephemeral_peer: true, ..Change::default() })
        });
    }
}

/// Marks a peer while its checksums are compared.
struct Verifying<'a> {
    distro: &'a Distro,
    message: (String, bool),
}

impl Drop for Verifying<'_> {
    fn drop(&mut self) {
        self.distro.verifying.lock().remove(&self.message);
    }
}
