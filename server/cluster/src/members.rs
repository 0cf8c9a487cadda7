//! The list of members and their states. No other place keeps them.
//!
//! Invariants: this node is always in the list, and always UP there. The ring is rebuilt under the lock of the list, so
//! a reader that was notified of a change never sees an older ring.
//!
//! # Layout
//! - `discovered`: members that come from DNS
//! - `ownership`: whether the ring names the owners of services or of addresses

mod discovered;
mod ownership;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::{RwLock, RwLockWriteGuard};
use serde_json::Value;
use tandem_common::clock::now_ms;
use tandem_common::compat::{Behaviour, Version};
use tandem_common::peers::tls::PeerTls;
use tandem_settings::Settings;
use tokio::sync::watch;
use tracing::{error, info, warn};

use self::discovered::Discovered;
use super::conf_syntax::Entry;
use super::member::{LAST_REFRESH_TIME, Member, MemberState, Outcome, REVISION, VERSION};
use super::phase::{self, PHASE, Phase};
use super::reach::{Contacts, Reach};
use super::ring::Ring;

/// The members of the cluster, this node included.
#[derive(Debug)]
pub struct Members {
    self_address: String,
    standalone: bool,
    fail_access_max: u32,
    list: RwLock<BTreeMap<String, Member>>,
    /// Whether the list names this node. The node is a member in any case.
    is_named: AtomicBool,
    ring: watch::Sender<Arc<Ring>>,
    phase: RwLock<Phase>,
    contacts: Contacts,
    discovered: Option<Discovered>,
    tls: Option<Arc<PeerTls>>,
    owns_by_address: watch::Sender<bool>,
}

impl Members {
    /// Starts with this node alone, until a lookup finds a list.
    pub fn new(settings: &Settings) -> Self {
        let own = match settings.standalone {
            true => Member::alone(&settings.ip, settings.port, now_ms()),
            // Only the stream can hand services over.
            false if settings.distro.peer_stream => {
                let mut own = Member::own(&settings.ip, settings.port).streaming();
                own.extend_info.insert(PHASE.to_owned(), Phase::Joining.as_str().into());
                own.extend_info.insert(REVISION.to_owned(), format!("{}.0", now_ms()).into());
                own
            }
            false => Member::own(&settings.ip, settings.port),
        };
        let self_address = own.address.clone();
        let ring = Ring::new(vec![self_address.clone()]);
        Members {
            list: RwLock::new([(self_address.clone(), own)].into()),
            is_named: AtomicBool::new(true),
            self_address,
            standalone: settings.standalone,
            fail_access_max: settings.members.fail_access_count,
            ring: watch::Sender::new(Arc::new(ring)),
            phase: RwLock::new(if settings.standalone { Phase::Serving } else { Phase::Joining }),
            contacts: Contacts::default(),
            discovered: Discovered::of(settings),
            tls: settings.members.tls.clone(),
            owns_by_address: watch::Sender::new(false),
        }
        .of_nacos(settings.compat.member_of())
    }

    /// The same, for a cluster of this version of Nacos from 2.0 on.
    fn of_nacos(mut self, version: Option<Version>) -> Self {
        let (Some(version), Some(own)) = (version, self.list.get_mut().get_mut(&self.self_address)) else {
            return self;
        };
        own.extend_info.insert(VERSION.to_owned(), version.to_string().into());
        own.extend_info.insert("readyToUpgrade".to_owned(), true.into());
        own.extend_info.insert("supportGrayModel".to_owned(), version.has(Behaviour::GrayNames).into());
        self.owns_by_address.send_replace(true);
        self
    }

    /// Whether the members speak the protocol of Nacos 2.x with official members.
    pub fn is_of_nacos_2(&self) -> bool {
        self.own().is_some_and(|own| own.speaks_nacos_2())
    }

    /// The certificates of this member.
    pub fn tls(&self) -> Option<&Arc<PeerTls>> {
        self.tls.as_ref()
    }

    /// `ip:port` of this node.
    pub fn self_address(&self) -> &str {
        &self.self_address
    }

    /// Whether this node runs in standalone mode.
    pub fn is_standalone(&self) -> bool {
        self.standalone
    }

    /// The entry of this node, as it reports itself.
    pub fn own(&self) -> Option<Member> {
        self.get(&self.self_address)
    }

    /// Sets a property of this node for its reports, a key of `extendInfo`. Other parts of the node are not notified.
    pub fn say(&self, key: &str, value: Value) {
        if let Some(own) = self.list.write().get_mut(&self.self_address) {
            own.extend_info.insert(key.to_owned(), value);
            own.extend_info.insert(LAST_REFRESH_TIME.to_owned(), Value::from(now_ms()));
            if let Some((start, counter)) = own.revision() {
                own.extend_info.insert(REVISION.to_owned(), format!("{start}.{}", counter + 1).into());
            }
        }
    }

    /// The phase of this node.
    pub fn phase(&self) -> Phase {
        *self.phase.read()
    }

    /// Moves this node on to a later phase. The other members learn of it by the next report.
    pub fn enter(&self, phase: Phase) {
        let mut present = self.phase.write();
        *present = phase.max(*present);
        if self.own().is_some_and(|own| own.phase().is_some()) {
            self.say(PHASE, present.as_str().into());
        }
        self.announce(&mut self.list.write());
    }

    /// While this node is isolated, it reports that it joins. One direction of calls carries that, so all members move its services.
    pub fn note_isolation(&self, is_isolated: bool) {
        let present = self.phase.write();
        let phase = if is_isolated && *present == Phase::Serving { Phase::Joining } else { *present };
        if self.own().and_then(|own| own.phase()).is_some_and(|reported| reported != phase) {
            self.say(PHASE, phase.as_str().into());
            self.announce(&mut self.list.write());
        }
    }

    /// All members, this node included, sorted by address.
    pub fn all(&self) -> Vec<Member> {
        self.list.read().values().cloned().collect()
    }

    /// All members except this node, whatever their state, sorted by address.
    pub fn peers(&self) -> Vec<Member> {
        self.list.read().values().filter(|member| member.address != self.self_address).cloned().collect()
    }

    /// The member with this address.
    pub fn get(&self, address: &str) -> Option<Member> {
        self.list.read().get(address).cloned()
    }

    /// Whether the address belongs to a member.
    pub fn is_member(&self, address: &str) -> bool {
        self.list.read().contains_key(address)
    }

    /// Whether `is` holds for the host of any member, as it is written in the list.
    pub fn any_host(&self, mut is: impl FnMut(&str) -> bool) -> bool {
        self.list.read().values().any(|member| is(&member.ip))
    }

    /// The official check: any part of a member's address passes (compat/spec/membership.md §11 Q21).
    pub fn has_member(&self, text: &str) -> bool {
        self.list.read().keys().any(|address| address.contains(text))
    }

    /// Whether the member has reported its properties yet.
    pub fn has_reported(&self, address: &str) -> bool {
        self.list.read().get(address).is_some_and(Member::has_reported)
    }

    /// Whether the member has reported that it is a Tandem node.
    pub fn is_tandem(&self, address: &str) -> bool {
        self.list.read().get(address).is_some_and(Member::is_tandem)
    }

    /// Whether the member may be a Tandem node: it has reported so, or has not reported yet.
    pub fn may_be_tandem(&self, address: &str) -> bool {
        self.list.read().get(address).is_some_and(Member::may_be_tandem)
    }

    /// Whether all other members speak the peer stream.
    pub fn all_stream(&self) -> bool {
        let list = self.list.read();
        list.values().all(Member::streams)
    }

    /// Whether this node and that member both speak the peer stream.
    pub fn streams_with(&self, address: &str) -> bool {
        let list = self.list.read();
        [address, &self.self_address].iter().all(|address| list.get(*address).is_some_and(Member::streams))
    }

    /// A member that speaks only the Distro of Nacos 1.4. It knows neither connected clients nor the rules of Nacos 2.x.
    pub fn member_of_v1(&self) -> Option<String> {
        let is_of_v1 = |member: &&Member| member.has_reported() && !member.streams() && !member.speaks_nacos_2();
        self.list.read().values().find(is_of_v1).map(|member| member.address.clone())
    }

    /// Whether no other member is known to be an official node.
    pub fn all_may_be_tandem(&self) -> bool {
        let is_own = |address: &str| address == self.self_address;
        self.list.read().iter().all(|(address, member)| is_own(address) || member.may_be_tandem())
    }

    /// Whether every other member has reported that it is a Tandem node.
    pub fn all_are_tandem(&self) -> bool {
        self.list.read().iter().all(|(address, member)| *address == self.self_address || member.is_tandem())
    }

    /// The members that own services.
    pub fn ring(&self) -> Arc<Ring> {
        Arc::clone(&self.ring.borrow())
    }

    /// Subscribes to changes of the list, of a state or of a member's basic properties. The ring may be equal after
    /// such a change; see [`Members::peers`] for the details.
    pub fn subscribe(&self) -> watch::Receiver<Arc<Ring>> {
        self.ring.subscribe()
    }

    /// Whether the last report to this member was answered.
    pub fn is_up(&self, address: &str) -> bool {
        self.list.read().get(address).is_some_and(|member| member.state == MemberState::Up)
    }

    /// Address of the owner of a grouped service name. `None` if no member is healthy.
    pub fn owner(&self, grouped: &str) -> Option<String> {
        self.ring.borrow().owner(grouped).map(str::to_owned)
    }

    /// Whether this node owns a grouped service name (compat/spec/distro.md §4). `distro_enabled` is the switch
    /// `distroEnabled`.
    pub fn responsible(&self, grouped: &str, distro_enabled: bool) -> bool {
        if !distro_enabled || self.standalone {
            return true;
        }
        self.ring.borrow().owner(grouped) == Some(&self.self_address)
    }

    /// Whether the last list that was read names this node. The node is a member in any case.
    pub fn is_named(&self) -> bool {
        self.is_named.load(Ordering::Relaxed)
    }

    /// Replaces the member list. As in official nodes, every member of a changed list starts as UP, except those with a
    /// [`Phase`]. Unlike there, the reported properties stay. An empty list changes nothing. Returns true if the list changed, so that it should be
    /// written back.
    pub fn replace(&self, entries: &[Entry]) -> bool {
        if entries.is_empty() {
            return false;
        }
        let mut list = self.list.write();
        let mut next: BTreeMap<String, Member> = entries
            .iter()
            .map(|entry| Member::listed(&entry.host, entry.port))
            .map(|member| (member.address.clone(), member))
            .collect();
        let is_named = next.contains_key(&self.self_address);
        self.is_named.store(is_named, Ordering::Relaxed);
        if !is_named {
            warn!(
                address = self.self_address,
                "this node is not in the member list, and adds itself. If the list has another address of this node, \
                 start the node with --ip and that address"
            );
        }
        if let Some(own) = list.get(&self.self_address) {
            next.insert(self.self_address.clone(), own.clone());
        }
        if next.keys().eq(list.keys()) {
            return false;
        }
        for (address, member) in &mut next {
            match list.get(address) {
                Some(known) if known.phase().is_some() => member.clone_from(known),
                Some(known) => member.extend_info.clone_from(&known.extend_info),
                None => {}
            }
        }
        *list = next;
        info!(members = ?list.keys().collect::<Vec<_>>(), "members changed");
        self.announce(&mut list);
        true
    }

    /// Removes members from the list, except this node. Returns true if the list changed.
    pub fn leave(&self, addresses: &[String]) -> bool {
        let mut list = self.list.write();
        let before = list.len();
        list.retain(|address, _| *address == self.self_address || !addresses.contains(address));
        let changed = list.len() != before;
        if changed {
            info!(members = ?list.keys().collect::<Vec<_>>(), "members left");
            self.announce(&mut list);
        }
        changed
    }

    /// Applies a report that a member sent about itself. Returns false if the sender is no member.
    pub fn accept_report(&self, report: Member, now_ms: i64) -> bool {
        let mut list = self.list.write();
        let Some(member) = list.get_mut(&report.address) else { return false };
        if report.address == self.self_address {
            if !self.is_named() {
                // The list names this node under another address, and the report that was sent there came back.
                return true;
            }
            warn!(address = self.self_address, "another node sends reports with the address of this node");
            return true;
        }
        let before = member.state;
        let was_outdated = member.is_outdated();
        if member.accept(report, now_ms) {
            log_state(member, before);
            if !was_outdated && let Some(advice) = member.upgrade_advice() {
                error!("{advice}");
            }
            self.announce(&mut list);
        }
        true
    }

    /// How much of the cluster this node reaches.
    pub fn reach(&self) -> Reach {
        let list = self.list.read();
        self.contacts.reach(&Vec::from_iter(list.keys().map(String::as_str).filter(|it| *it != self.self_address)))
    }

    /// Lets the outcome of a report count for [`Members::reach`] alone.
    pub fn note_contact(&self, address: &str, outcome: Outcome) {
        let list = self.list.read();
        // Official members report too seldom to tell whether they reach this node.
        let is_deaf =
            list.get(address).is_some_and(Member::is_tandem) && !self.contacts.has_called(address, list.len());
        self.contacts.note(address, if is_deaf && outcome == Outcome::Accepted { Outcome::Failed } else { outcome });
    }

    /// Notes for [`Members::reach`] how many voters the Raft group has.
    pub fn note_voters(&self, count: usize) {
        self.contacts.voters.store(count, Ordering::Relaxed);
    }

    /// Notes for [`Members::reach`] that a member has sent a report.
    pub fn note_call(&self, address: &str) {
        if self.is_member(address) {
            self.contacts.note_call(address);
        }
    }

    /// Applies the outcome of a report sent to a member.
    pub fn judge(&self, address: &str, outcome: Outcome) {
        self.note_contact(address, outcome);
        let mut list = self.list.write();
        let Some(member) = list.get_mut(address) else { return };
        let before = member.state;
        let has_changed = member.judge(outcome, self.fail_access_max);
        log_state(member, before);
        // The first answer of an official member puts it into the ring.
        if has_changed || !member.has_reported() && self.ring_of(&list) != *self.ring() {
            self.announce(&mut list);
        }
    }

    fn ring_of(&self, list: &BTreeMap<String, Member>) -> Ring {
        Ring::new(phase::owners(list.values(), |address| self.contacts.answers(address)))
    }

    fn announce(&self, list: &mut RwLockWriteGuard<'_, BTreeMap<String, Member>>) {
        self.decide_ownership(list);
        self.ring.send_replace(Arc::new(self.ring_of(list)));
    }
}

fn log_state(member: &Member, before: MemberState) {
    if member.state != before {
        info!(member = member.address, from = ?before, to = ?member.state, "member state changed");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn three() -> Members {
        let members = Members::new(&Settings { standalone: false, ..Settings::loopback("/nowhere", 9201) });
        members.replace(&entries(&[9201, 9202, 9203]));
        members
    }

    fn entries(ports: &[u16]) -> Vec<Entry> {
        ports.iter().map(|port| Entry { host: "127.0.0.1".to_owned(), port: *port }).collect()
    }

    fn report(port: u16) -> Member {
        Member::own("127.0.0.1", port)
    }

    #[test]
    fn a_removed_node_stays_in_its_own_list_and_knows_it() {
        let members = three();
        assert!(members.is_named());
        members.replace(&entries(&[9202, 9203]));
        assert_eq!((members.is_named(), members.all().len()), (false, 3));
        members.replace(&entries(&[9201, 9202, 9203]));
        assert!(members.is_named(), "also when its own list is the same as before");
    }

    #[test]
    fn responsibility_follows_the_ring() {
        // compat/spec/membership.md §3.3, compat/spec/distro.md §4
        let members = three();
        let service = "DEFAULT_GROUP@@h2d2";
        assert_eq!(members.owner(service).as_deref(), Some("127.0.0.1:9202"));
        assert!(!members.responsible(service, true) && members.responsible(service, false));
        members.judge("127.0.0.1:9202", Outcome::Failed);
        assert!(members.ring().contains("127.0.0.1:9202"), "SUSPICIOUS stays");
        members.judge("127.0.0.1:9202", Outcome::Refused);
        assert_eq!(members.ring().addresses(), ["127.0.0.1:9201", "127.0.0.1:9203"]);
        assert!(members.accept_report(report(9202), 1));
        assert_eq!(members.ring().addresses().len(), 3);
        assert!(Members::new(&Settings::loopback("/nowhere", 1)).responsible(service, true));
    }

    #[test]
    fn a_member_that_is_listed_before_it_runs_enters_the_ring_with_its_first_answer() {
        let members = three();
        members.enter(Phase::Serving);
        for port in [9202, 9203] {
            let mut report = report(port);
            report.extend_info.insert(PHASE.to_owned(), Phase::Serving.as_str().into());
            members.accept_report(report, 1);
        }
        members.replace(&entries(&[9201, 9202, 9203, 9204]));
        members.judge("127.0.0.1:9204", Outcome::Failed);
        assert_eq!(members.ring().addresses().len(), 3);
        members.replace(&entries(&[9201, 9202, 9203, 9205]));
        members.judge("127.0.0.1:9205", Outcome::Accepted);
        assert!(members.ring().contains("127.0.0.1:9205"));
    }

    #[test]
    fn subscribers_hear_of_states_versions_and_lists_only() {
        let members = three();
        let mut changes = members.subscribe();
        members.judge("127.0.0.1:9202", Outcome::Accepted);
        assert!(!members.accept_report(report(9299), 1));
        assert!(!members.replace(&entries(&[9203, 9202, 9201])) && !members.replace(&[]));
        assert!(!changes.has_changed().unwrap());
        assert!(members.accept_report(report(9202), 1));
        assert!(changes.has_changed().unwrap() && members.is_tandem("127.0.0.1:9202"));
        changes.mark_unchanged();
        assert!(members.accept_report(report(9202), 2));
        assert!(!changes.has_changed().unwrap());
        assert!(members.replace(&entries(&[9202, 9201])));
        assert!(changes.has_changed().unwrap());
    }

    #[test]
    fn the_stream_is_spoken_when_both_members_report_it() {
        let members = three();
        let peer = "127.0.0.1:9202";
        assert!(!members.streams_with(peer), "not heard of yet");
        members.accept_report(report(9202), 1);
        assert!(!members.streams_with(peer), "switched off there");
        for (version, is_spoken) in [("1", false), ("5", false), ("6", true), ("11", true)] {
            let mut report = report(9202);
            report.extend_info.insert("tandemStream".to_owned(), version.into());
            let changes = members.subscribe();
            members.accept_report(report, 2);
            assert!(changes.has_changed().unwrap());
            assert_eq!(members.streams_with(peer), is_spoken, "{version}");
            assert_eq!(members.member_of_v1().is_none(), is_spoken, "{version}");
        }
        let mut settings = Settings { standalone: false, ..Settings::loopback("/nowhere", 9201) };
        settings.distro.peer_stream = false;
        let silent = Members::new(&settings);
        silent.replace(&entries(&[9201, 9202]));
        silent.accept_report(report(9202).streaming(), 1);
        assert!(!silent.streams_with(peer), "switched off here");
    }

    #[test]
    fn a_new_list_sets_all_members_up_and_keeps_their_reports() {
        // compat/spec/membership.md §11 Q5
        let members = three();
        members.accept_report(report(9202), 1);
        members.judge("127.0.0.1:9202", Outcome::Refused);
        assert!(members.replace(&entries(&[9202, 9203, 9204])));
        let all = members.all();
        assert_eq!(all.iter().map(|m| m.port).collect::<Vec<_>>(), [9201, 9202, 9203, 9204], "itself included (M17)");
        assert!(all.iter().all(|member| member.state == MemberState::Up));
        assert!(members.is_tandem("127.0.0.1:9202") && members.is_tandem("127.0.0.1:9201"));
        assert!(!members.is_tandem("127.0.0.1:9204"));
    }

    #[test]
    fn leave_removes_others_but_never_this_node() {
        let members = three();
        let gone = ["127.0.0.1:9201", "127.0.0.1:9203", "127.0.0.1:9999"].map(str::to_owned);
        assert!(members.leave(&gone));
        assert!(!members.leave(&gone));
        assert_eq!(members.all().len(), 2);
        assert_eq!(members.peers().len(), 1);
        assert!(members.has_member("127.0.0.1") && members.has_member("9202") && !members.has_member("9203"));
        assert!(members.is_member("127.0.0.1:9202") && !members.is_member("127.0.0.1"));
    }
}
