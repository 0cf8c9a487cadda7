//! Whether the ring names the owners of services, or those of addresses as in Nacos 2.x.
//!
//! The members of such a cluster go by services while all of them speak the peer stream, and then replicate as in any cluster
//! of Tandem nodes. A node that has never heard from one member takes the word of the others for that.

use std::collections::BTreeMap;

use super::Members;
use crate::member::{ALL_STREAM, Member, VERSION};

impl Members {
    /// Whether the instances with heartbeats at one address have one owner, whatever their services.
    pub fn owns_by_address(&self) -> bool {
        *self.owns_by_address.borrow()
    }

    /// Runs the work that `begin` makes whenever services have owners, and drops it while addresses have. Returns when that
    /// work ends by itself.
    pub async fn while_services_have_owners<F: Future<Output = ()>>(&self, mut begin: impl FnMut() -> F) {
        // The sender lives as long as the members.
        let mut by_address = self.owns_by_address.subscribe();
        loop {
            let _ = by_address.wait_for(|by_address| !by_address).await;
            tokio::select! {
                biased;
                _ = by_address.wait_for(|by_address| *by_address) => {}
                () = begin() => return,
            }
        }
    }

    /// Whether a member holds instances by the rules of Nacos 2.x: by its own report, as the owner of addresses, or by the
    /// word of the others.
    pub fn is_known_to_have_later_rules(&self, address: &str) -> bool {
        let is_vouched_for = || self.list.read().values().any(|it| it.extend_info.contains_key(ALL_STREAM));
        self.streams_with(address) || self.owns_by_address() || is_vouched_for()
    }

    /// Notes that an official node starts at the address of a member. Such a node sends no report before it serves.
    pub fn note_official(&self, address: &str) {
        let mut list = self.list.write();
        let version = list.get(&self.self_address).and_then(|own| own.extend_info.get(VERSION).cloned());
        if let Some(member) = list.get_mut(address) {
            member.extend_info = version.map(|version| (VERSION.to_owned(), version)).into_iter().collect();
            self.announce(&mut list);
        }
    }

    pub(super) fn decide_ownership(&self, list: &mut BTreeMap<String, Member>) {
        let is_vouched_for = list.values().any(|it| it.extend_info.contains_key(ALL_STREAM));
        let all_stream = list.values().all(|it| it.streams() || is_vouched_for && !it.has_reported());
        let has_peers = list.len() > 1;
        let Some(own) = list.get_mut(&self.self_address).filter(|own| own.speaks_nacos_2()) else { return };
        if all_stream && has_peers {
            own.extend_info.insert(ALL_STREAM.to_owned(), "true".into());
        } else {
            own.extend_info.remove(ALL_STREAM);
        }
        if self.owns_by_address.send_if_modified(|it| std::mem::replace(it, !all_stream) == all_stream) {
            let protocol = if all_stream { "Tandem's own protocol" } else { "the protocol of Nacos 2.x" };
            tracing::info!("the members now replicate instances with {protocol}");
        }
    }
}

#[cfg(test)]
mod tests {
    use tandem_common::compat::Version;
    use tandem_settings::Settings;

    use super::*;
    use crate::conf_syntax::Entry;

    fn member_at(port: u16) -> Members {
        let settings = Settings { standalone: false, ..Settings::loopback("/nowhere", port) };
        let members = Members::new(&settings).of_nacos(Some(Version::V2));
        members.replace(&[2001, 2002, 2003].map(|port| Entry { host: "127.0.0.1".to_owned(), port }));
        members
    }

    #[test]
    fn services_have_owners_while_no_member_may_be_official() {
        let [first, second, third] = [2001, 2002, 2003].map(member_at);
        let tell = |from: &Members, to: &Members| to.accept_report(from.own().unwrap(), 0);
        tell(&second, &first);
        assert!(first.owns_by_address(), "the third is unknown");
        tell(&third, &first);
        tell(&first, &second);
        assert!(!first.owns_by_address() && !second.owns_by_address());

        second.note_official(third.self_address());
        tell(&first, &second);
        assert!(second.owns_by_address(), "its own knowledge counts more");
    }
}
