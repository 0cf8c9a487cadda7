//! Handles pushes of callers that may not be members, for example official members behind address translation. Their
//! lists are not used. Their keys tell which lists changed, and this node fetches those lists from the members that own
//! them.

use std::collections::HashMap;

use indexmap::IndexSet;
use tandem_naming::datum::instances::read_keys;
use tandem_naming::datum::keys::ephemeral_service;

use super::Distro;
use super::merge::Trust;
use super::receive::{PULL_KEYS_MAX, ReceiveError, Sender};

/// The keys of a push.
///
/// # Errors
/// As for the push of a member.
pub fn keys(body: &[u8]) -> Result<IndexSet<String>, ReceiveError> {
    read_keys(body)?.ok_or(ReceiveError::Empty)
}

impl Distro {
    /// Fetches these lists from the members that own them.
    pub async fn ask_owners(&self, keys: IndexSet<String>) {
        let mut by_owner: HashMap<(String, bool), Vec<String>> = HashMap::new();
        for key in keys {
            let Some(id) = ephemeral_service(&key) else { continue };
            let is_own = self.responsible(&id.name);
            // An official member pushes a list that this node owns if it considers this node dead.
            let owner = if is_own { self.owner_to_ask(&id, Trust::Stranger) } else { self.members.owner(&id.name) };
            if let Some(owner) = owner {
                by_owner.entry((owner, is_own)).or_default().push(key);
            }
        }
        for ((owner, is_own), keys) in by_owner {
            // As a copy, the fetched list can add instances to an owned list, but remove none.
            let sender =
                if is_own || self.members.is_tandem(&owner) { Sender::tandem(&owner) } else { Sender::Official };
            for keys in keys.chunks(PULL_KEYS_MAX) {
                if let Err(error) = self.pull(&owner, keys, sender).await {
                    tracing::debug!(owner, lists = keys.len(), %error, "the owner of the pushed instance lists does \
                        not respond");
                    break;
                }
            }
        }
    }
}
