//! The abilities of a member, by the version of the peer stream that it reports. Official nodes have none of them.
//! Log entries depend on the member's [data format](crate::member::Member::data_format) instead.

use crate::member::{LATER_RULES_SINCE, Member};

/// A part of the protocol between Tandem nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Ability {
    /// Takes the changes of a list instead of the whole list.
    Stream,
    /// Compares one digest instead of a checksum per service.
    Digests,
    /// Takes batches of forwarded writes and of answered heartbeats.
    Batches,
    /// Holds instances by the rules of Nacos 2.x, and takes typed writes.
    LaterRules,
    /// Replicates connected clients.
    Clients,
    /// Sends and understands status 421 for a write that has missed its owner.
    Misdirection,
}

impl Ability {
    /// The first version of the peer stream with this ability.
    const fn since(self) -> u32 {
        match self {
            Ability::Stream => 1,
            Ability::Digests => 2,
            Ability::Batches => 4,
            Ability::LaterRules => LATER_RULES_SINCE,
            Ability::Clients | Ability::Misdirection => 6,
        }
    }
}

impl Member {
    /// Whether the member has reported this ability.
    pub fn can(&self, ability: Ability) -> bool {
        self.stream_version() >= Some(ability.since())
    }
}
