//! The change stream between Tandem nodes: only the changes of a list are sent, not the whole list.
//!
//! Both sides announce the stream in their member metadata (`extendInfo.tandemStream`). With official nodes everything
//! stays plain Distro.
//!
//! # Protocol
//! A message is a `POST /v1/ns/distro/tandem/changes` with an `incoming::Message` as JSON. The answer is an [`Answer`].
//! A sender has one request per peer in progress. Each entry is one service: either its whole list, or the instances
//! that were put and removed since a *base*, with digests ([`tandem_naming::model::fingerprint`]) of the list before and
//! after. Instances are written [in brief](tandem_naming::datum::brief).
//!
//! # Why lost, duplicated, late or reordered messages leave no wrong list
//! 1. A message counts only in the session that the receiver issued last to this sender, and only with a higher
//!    sequence number than the previous one. Messages therefore apply in the order of sending, at most once. Only the
//!    sender that received the answer knows its session, so a message from before its restart is refused however late
//!    it arrives.
//! 2. Changes apply only to a list with the digest of the base, and only if the result has the digest that the sender
//!    computed. Otherwise the answer names the service as *behind*, and the sender sends its whole list. Other writes
//!    to the list (an official peer, a merge, a pull) therefore never mix with the changes.
//! 3. A service stays pending at the sender until an answer confirms it. After an unknown outcome it is sent again,
//!    even if the list has returned to the earlier state: the new message invalidates the old one, which may still
//!    arrive. If the old one had arrived, the digest shows it.
//! 4. The digests and checksums of [`super::verify`] are the last resort, as in plain Distro.
//!
//! Trust is the same as in plain Distro (`super::merge`): changes from a node that does not own the service are
//! answered as behind, and the whole list that follows is merged. For that purpose each entry also names recent
//! removals (`tandem_naming::model::removals`) with the last beat that they cover. To ask whether two lists are
//! equal, a node sends a change from the list to itself, whoever owns the service (`super::ownership_transfer`). A
//! former owner adds since when it received the beats of the clients ([`tandem_naming::expiry::beat_grace`]), and the
//! last beats.
//!
//! # Layout
//! - `outgoing`: the state that a peer has, and the next message to it
//! - `incoming`: messages from peers
//! - `snapshot`: all lists at once, for a node that starts

use serde::{Deserialize, Serialize};

pub(super) mod incoming;
pub(super) mod outgoing;
pub(super) mod snapshot;

/// The answer to a message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answer {
    /// The session for the next messages.
    pub session: String,
    /// False if the message was ignored, because it belongs to an earlier session or arrived too late.
    pub accepted: bool,
    /// Positions of entries with changes that do not fit the local list. The sender must send the whole list.
    #[serde(default)]
    pub behind: Vec<usize>,
}

#[cfg(test)]
mod tests;
