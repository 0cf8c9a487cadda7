//! Pushes to clients that subscribed over a connection. Their message with a list is made once for all of them.

use std::fmt;

use bytes::Bytes;
use tokio::sync::OwnedSemaphorePermit;

use super::fingerprint::Fingerprint;
use crate::model::ServiceId;

/// The connection of a subscriber.
pub trait Connection: fmt::Debug + Send + Sync {
    /// Makes the message that brings this list, in JSON, to any client. The acknowledgement repeats `number`.
    fn message(&self, list: &[u8], number: u64) -> Vec<u8>;

    /// Sends a message with the list of this service. It replaces an earlier one that still waits.
    fn send(&self, service: &ServiceId, message: &ListMessage);

    /// As [`Connection::send`], unless the client has this list. Returns whether it is sent.
    fn offer(&self, service: &ServiceId, message: &ListMessage, _list: Fingerprint) -> bool {
        self.send(service, message);
        true
    }

    /// Tries to give a message without room a share of other memory, once for all who get it.
    fn find_room(&self, _message: &mut ListMessage) {}

    /// Notes that the list of this service has changed. The connection has to make its message itself.
    fn postpone(&self, _service: &ServiceId) {}
}

/// A message with a list.
#[derive(Debug, Clone)]
pub struct ListMessage {
    /// The number in the acknowledgement.
    pub number: u64,
    /// The whole message, shared by all who get it.
    pub bytes: Bytes,
    /// Whether it has a share of memory. Otherwise a connection must not keep it, and sends the list when there is room.
    pub has_room: bool,
}

struct Held {
    bytes: Vec<u8>,
    _room: Option<OwnedSemaphorePermit>,
}

impl AsRef<[u8]> for Held {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl ListMessage {
    /// Ties the memory share to the message. It is given back when the last client has got the message.
    pub(super) fn new(bytes: Vec<u8>, number: u64, room: Option<OwnedSemaphorePermit>) -> Self {
        let has_room = room.is_some();
        ListMessage { number, bytes: Bytes::from_owner(Held { bytes, _room: room }), has_room }
    }
}
