//! Tells the operator when `tandem.compat` differs between members.

use tandem_cluster::member::{Member, MemberState};
use tandem_common::compat::{Compat, KEY, Version};

use super::Node;

impl Node {
    /// The version of Nacos that this node stands in for.
    pub fn compat(&self) -> &Compat {
        &self.settings.compat
    }

    /// A sentence about a member that responds as another version.
    pub(super) fn other_version(&self, peers: &[Member]) -> Option<String> {
        let own = self.compat().version();
        let mut running = peers.iter().filter(|peer| peer.state != MemberState::Down);
        let (peer, version) = running.find_map(|peer| {
            // Official nodes of later versions differ during their own upgrades.
            let is_of_1_4 = || peer.has_reported() && !peer.speaks_nacos_2();
            let version = if peer.is_tandem() { peer.responds_as()? } else { is_of_1_4().then_some(Version::V1)? };
            (!version.is_like(own)).then_some((peer, version))
        })?;
        Some(format!(
            "the member {} responds as Nacos {version} and this node as {own}, so clients meet different rules: give \
             all members the same {KEY}",
            peer.address
        ))
    }
}
