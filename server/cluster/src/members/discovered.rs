//! Members that come from DNS: they join by a proof of the secret, and are called where they gave it.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::time::Duration;

use parking_lot::RwLock;
use tandem_common::clock::now_ms;
use tandem_settings::Settings;
use tandem_settings::discovery::{self, MEMBERS_MAX};
use tracing::info;

use super::Members;
use crate::member::{LAST_REFRESH_TIME, Member, MemberState};
use crate::phase::Phase;
use crate::reach::Reach;
use crate::secret::Secret;

#[derive(Debug)]
pub(super) struct Discovered {
    secret: Secret,
    /// Where each member last proved the secret, by its address in the list. Locked after the list.
    places: RwLock<HashMap<String, SocketAddr>>,
}

impl Discovered {
    pub(super) fn of(settings: &Settings) -> Option<Self> {
        let own = &settings.members.discovery.as_ref()?.own;
        let secret = Secret::new(discovery::secret(settings.identity.as_ref())?, own);
        Some(Discovered { secret, places: RwLock::default() })
    }
}

impl Members {
    /// The secret of members from DNS. `None` if the members come from a list.
    pub fn secret(&self) -> Option<&Secret> {
        self.discovered.as_ref().map(|discovered| &discovered.secret)
    }

    /// Applies the report of a node that has proved the secret at this place. Returns whether it is a member now.
    pub(crate) fn join(&self, report: Member, place: SocketAddr) -> bool {
        let Some(discovered) = &self.discovered else { return false };
        if report.address != self.self_address {
            let mut list = self.list.write();
            if !list.contains_key(&report.address) {
                if list.len() >= MEMBERS_MAX {
                    return false;
                }
                info!(member = report.address, %place, "a member joins");
                list.insert(report.address.clone(), report.clone());
                discovered.places.write().insert(report.address.clone(), place);
                self.announce(&mut list);
            }
            let mut places = discovered.places.write();
            places.retain(|address, _| list.contains_key(address));
            places.insert(report.address.clone(), place);
        }
        self.accept_report(report, now_ms())
    }

    /// Where a member was last, even if it is down.
    pub(crate) fn last_place(&self, address: &str) -> Option<SocketAddr> {
        self.discovered.as_ref()?.places.read().get(address).copied()
    }

    /// Where a member is. `None` while it is down, because a stranger may have inherited its address.
    pub fn place(&self, address: &str) -> Option<SocketAddr> {
        self.list.read().get(address).filter(|member| member.state.is_healthy()).and(self.last_place(address))
    }

    /// The places of all other members that are not down.
    pub fn places(&self) -> Vec<SocketAddr> {
        let list = self.list.read();
        list.values().filter(|it| it.state.is_healthy()).filter_map(|it| self.last_place(&it.address)).collect()
    }

    /// Removes the members that are down and said that they leave, or were last heard this long ago. A node in a minority
    /// keeps those that may still run: without them it would take itself for the whole cluster.
    pub(crate) fn forget_gone(&self, silence: Duration) {
        let has_majority = self.reach() > Reach::Minority;
        let is_gone = |member: &Member| {
            let heard = member.extend_info.get(LAST_REFRESH_TIME).and_then(|it| it.as_i64()).unwrap_or_default();
            let is_silent = u128::from(now_ms().abs_diff(heard)) >= silence.as_millis()
                && (has_majority || self.contacts.refuses(&member.address));
            member.state == MemberState::Down && (is_silent || member.phase() == Some(Phase::Leaving))
        };
        let gone: Vec<_> = self.peers().into_iter().filter(is_gone).map(|member| member.address).collect();
        self.leave(&gone);
    }
}
