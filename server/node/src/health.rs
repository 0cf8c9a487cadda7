//! Raises and clears the alarms of a node (docs/monitor.md). Log, metrics, console and probes all show these.
//!
//! A node sheds its clients only if a quorum of other members does not have its fault, so a fault that all members
//! share leaves all of them ready. Members tell each other their alarms for that.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tandem_cluster::member::{ALARMS, Member, MemberState};
use tandem_cluster::members::Members;
use tandem_cluster::reach::Reach;
use tandem_common::telemetry::alarm::Alarm::{
    self, Certificate, CutOff, Database, DiskLow, ForeignMember, Isolated, Locks, NoQuorum, OldRelease, OtherSettings,
    OtherVersion, StaleRights, Storage, Unreadable,
};
use tandem_common::telemetry::logs::Seldom;
use tandem_common::telemetry::metrics;
use tandem_common::{certificates, clock};
use tandem_persistent::member::{RaftHost, leader_of};
use tokio::time::Instant;
use tracing::{debug, info, warn};

use super::Node;

const PERIOD: Duration = Duration::from_secs(1);
/// How long an election and the reports about it may take: among Tandem members that run, and otherwise.
const SETTLING: [Duration; 2] = [Duration::from_secs(5), Duration::from_secs(15)];
/// How long a node that was isolated needs to get the instances of the others.
const CATCHING_UP: Duration = Duration::from_secs(5);
/// Time between two log lines about an alarm that lasts.
pub(crate) const REMINDER: Duration = Duration::from_secs(300);
/// A disk is nearly full below both this share of its size and these bytes.
const LOW_SHARE: u64 = 5;
const LOW_BYTES: u64 = 10 << 30;

/// Whether the clients of a node with this alarm are better off at these other members.
fn is_own_fault(alarm: Alarm, peers: &[Member], has_majority_elsewhere: bool) -> bool {
    let is_spared = |peer: &&Member| {
        let is_known = peer.is_tandem() || alarm == Storage;
        peer.state == MemberState::Up && is_known && !peer.has_alarm(alarm.name())
    };
    match alarm {
        CutOff => true,
        Isolated => has_majority_elsewhere,
        Storage | Database => peers.iter().filter(is_spared).count() * 2 > peers.len() + 1,
        NoQuorum | DiskLow | ForeignMember | OtherVersion | OtherSettings | OldRelease | Unreadable | StaleRights
        | Certificate | Locks => false,
    }
}

/// The alarms of a node, each with a sentence.
#[derive(Debug)]
pub(crate) struct Health {
    raised: Mutex<BTreeMap<Alarm, String>>,
    /// Why the node sheds its clients. Every request looks at the flag.
    shedding: Mutex<Option<String>>,
    is_shedding: AtomicBool,
    /// As the replication has last found it.
    has_majority_elsewhere: AtomicBool,
}

impl Health {
    pub(crate) fn new(members: &Members) -> Self {
        if !members.is_standalone() {
            members.say(ALARMS, "".into());
        }
        Health {
            raised: Mutex::default(),
            shedding: Mutex::default(),
            is_shedding: false.into(),
            has_majority_elsewhere: false.into(),
        }
    }
}

/// Since when a condition holds.
#[derive(Default)]
struct Lasting(Option<Instant>);

impl Lasting {
    /// Notes whether it holds now. Returns whether it has held for this long.
    fn has_lasted(&mut self, holds: bool, time: Duration) -> bool {
        self.0 = holds.then(|| self.0.unwrap_or_else(Instant::now));
        self.0.is_some_and(|since| since.elapsed() >= time)
    }

    /// A finding, once there has been one for this long.
    fn after(&mut self, finding: Option<String>, time: Duration) -> Option<String> {
        self.has_lasted(finding.is_some(), time).then_some(finding)?
    }
}

/// The state that is kept between two health checks.
#[derive(Default)]
struct Watch {
    leaderless: Lasting,
    led_elsewhere: Lasting,
    isolated: Lasting,
    rejoined: Lasting,
    unreadable: Lasting,
    stale_rights: Lasting,
    own_fault: Lasting,
    shared_fault: Lasting,
}

impl Node {
    /// The present alarms.
    pub fn alarms(&self) -> Vec<(Alarm, String)> {
        self.health.raised.lock().clone().into_iter().collect()
    }

    /// Whether this node has no Raft leader, so that its persistent data may be stale.
    pub fn lacks_leader(&self) -> bool {
        self.health.raised.lock().keys().any(|alarm| matches!(alarm, NoQuorum | CutOff))
    }

    pub(crate) fn has_isolation_alarm(&self) -> bool {
        self.health.raised.lock().contains_key(&Isolated)
    }

    /// Whether this node sheds its clients because it lacks the instances of the other members.
    pub fn is_isolated(&self) -> bool {
        [&self.health.is_shedding, &self.health.has_majority_elsewhere].iter().all(|it| it.load(Ordering::Relaxed))
    }

    /// Why this node sends its clients to the other members, if it does.
    pub fn shedding(&self) -> Option<String> {
        self.health.is_shedding.load(Ordering::Relaxed).then(|| self.health.shedding.lock().clone())?
    }

    /// Adds readiness, alarms and disk space to the metrics.
    pub fn measure_health(&self) {
        let raised = self.health.raised.lock().clone();
        metrics::health(self.is_ready(), Alarm::ALL.map(|alarm| (alarm.name(), raised.contains_key(&alarm))));
        self.disk().into_iter().for_each(|(available, size)| metrics::disk(available, size));
    }

    pub(crate) fn start_health(&self) {
        let this = self.this.clone();
        self.tasks.keep("alarms", async move {
            let (mut watch, reminder) = (Watch::default(), Seldom::every(REMINDER));
            loop {
                clock::next_tick(PERIOD).await;
                this.upgrade().into_iter().for_each(|node| node.look(&mut watch, reminder.is_due()));
            }
        });
        let this = self.this.clone();
        self.tasks.keep("isolation", async move {
            loop {
                clock::next_tick(PERIOD).await;
                let Some(node) = this.upgrade() else { continue };
                node.raft().inspect(|raft| node.members.note_voters(raft.voters()));
                let is_own_fault = node.replication.has_majority_elsewhere(&node).await;
                node.health.has_majority_elsewhere.store(is_own_fault, Ordering::Relaxed);
            }
        });
    }

    /// Whether this node has served, and now knows the clients of a minority at most.
    pub(crate) fn lacks_majority(&self) -> bool {
        self.has_joined.load(Ordering::Relaxed) && !self.is_leaving() && self.members.reach() == Reach::Minority
    }

    fn look(&self, watch: &mut Watch, reminds: bool) {
        let peers = self.members.peers();
        let has_served = self.has_joined.load(Ordering::Relaxed);
        let settling = SETTLING[usize::from(!has_served || !self.members.all_are_tandem())];
        if let Some(why) = self.members.later_nacos().filter(|_| !has_served) {
            self.tasks.fail(why);
        }
        let found = self.find_alarms(&peers, settling, watch);
        let has_majority_elsewhere = self.health.has_majority_elsewhere.load(Ordering::Relaxed);
        let own_fault = found.iter().find(|(alarm, _)| is_own_fault(**alarm, &peers, has_majority_elsewhere));
        let has_lasted = watch.own_fault.has_lasted(own_fault.is_some(), settling);
        let is_shared_fault = own_fault.is_none() && found.contains_key(&Storage);
        if watch.shared_fault.has_lasted(is_shared_fault, settling) {
            debug!("this node keeps its clients, because most other members cannot store data either");
        }
        let shedding = own_fault.filter(|(alarm, _)| has_lasted || **alarm == CutOff).map(|(_, why)| why.clone());
        match (self.health.is_shedding.swap(shedding.is_some(), Ordering::Relaxed), &shedding) {
            (false, Some(why)) => {
                warn!("this node is not ready, and redirects its clients to the other members: {why}")
            }
            (true, None) => info!("this node serves clients again"),
            _ => {}
        }
        self.members.note_isolation(shedding.is_some() && (found.contains_key(&Isolated) || self.lacks_majority()));
        *self.health.shedding.lock() = shedding;

        let former = std::mem::replace(&mut *self.health.raised.lock(), found.clone());
        for (alarm, why) in found.iter().filter(|(alarm, _)| reminds || !former.contains_key(alarm)) {
            warn!(alarm = alarm.name(), "{why}");
        }
        former
            .keys()
            .filter(|it| !found.contains_key(it))
            .for_each(|it| info!(alarm = it.name(), "the alarm has ended"));
        if !former.keys().eq(found.keys()) && !self.settings.standalone {
            self.members.say(ALARMS, found.keys().map(|alarm| alarm.name()).collect::<Vec<_>>().join(",").into());
        }
    }

    fn find_alarms(&self, peers: &[Member], settling: Duration, watch: &mut Watch) -> BTreeMap<Alarm, String> {
        let raft = self.raft();
        // A new node that waits for its members has not opened its Raft groups yet.
        let has_leader = raft.map_or(self.is_admitted(), RaftHost::has_leaders);
        let is_leaderless = !has_leader && !self.is_leaving();
        let witness = peers.iter().find(|peer| peer.state == MemberState::Up && leader_of(peer).is_some());
        let has_lasted = watch.leaderless.has_lasted(is_leaderless, settling);
        let is_cut_off = watch.led_elsewhere.has_lasted(is_leaderless && witness.is_some(), settling);
        let up = 1 + peers.iter().filter(|peer| peer.state == MemberState::Up).count();
        let no_quorum = || {
            let size = peers.len() + 1;
            let cause = if up * 2 > size {
                "no leader is elected, so check the logs and the Raft ports of all members".to_owned()
            } else {
                format!("this node reaches {up} of {size} members")
            };
            format!(
                "the Raft group has no quorum: {cause}. Persistent data cannot change, and may be out of date on \
                 this node"
            )
        };
        let cut_off = |peer: &Member| {
            format!(
                "this node cannot reach the Raft leader of {}: check the Raft ports and the member lists",
                peer.address
            )
        };
        let disk_low = |(available, size): (u64, u64)| {
            let (folder, mebibytes) = (self.settings.home.join("data"), available >> 20);
            (available < (size / LOW_SHARE).min(LOW_BYTES))
                .then(|| format!("the disk of {} has {mebibytes} MiB left", folder.display()))
        };
        let is_isolated = watch.isolated.has_lasted(has_leader && self.lacks_majority(), settling);
        let is_catching_up = !watch.rejoined.has_lasted(!is_isolated, CATCHING_UP) && self.has_isolation_alarm();
        let isolated = || {
            let port = if self.members.owns_by_address() { "port for members" } else { "HTTP port" };
            format!(
                "this node does not receive the clients of most members, although Raft works: check their {port} and \
                 their certificates"
            )
        };
        let unreadable = self.configs.get().and_then(|it| it.unreadable()).or(self.replication.unreadable(self));
        let stale_rights = self.auth.get().and_then(|auth| auth.stale_rights());
        let stale_rights = stale_rights.map(|why| format!("users and permissions cannot be refreshed: {why}"));
        let locks = raft.and_then(RaftHost::trouble_of_optional_group);
        let alarms = [
            (Isolated, (is_isolated || is_catching_up).then(isolated)),
            (Unreadable, watch.unreadable.after(unreadable, SETTLING[0])),
            (StaleRights, watch.stale_rights.after(stale_rights, SETTLING[0])),
            (Certificate, certificates::warnings().into_iter().next()),
            (NoQuorum, (has_lasted && !is_cut_off).then(no_quorum)),
            (CutOff, witness.filter(|_| is_cut_off).map(cut_off)),
            (Storage, raft.and_then(RaftHost::trouble).map(|why| format!("this node cannot apply changes: {why}"))),
            (Locks, locks.map(|why| format!("the Raft group of locks has stopped on this node: {why}"))),
            (Database, self.lacks_database().then(|| "the database does not respond".to_owned())),
            (DiskLow, self.disk().and_then(disk_low)),
            (ForeignMember, self.members.later_nacos().or(raft.and_then(RaftHost::foreign_member))),
            (OtherVersion, self.other_version()),
            (OtherSettings, self.other_settings()),
            (OldRelease, peers.iter().filter(|peer| peer.state != MemberState::Down).find_map(Member::upgrade_advice)),
        ];
        alarms.into_iter().filter_map(|(alarm, why)| Some((alarm, why?))).collect()
    }

    /// Free space and size of the disk with the data, bytes.
    fn disk(&self) -> Option<(u64, u64)> {
        let disk = rustix::fs::statvfs(self.settings.home.join("data")).ok()?;
        Some((disk.f_bavail.saturating_mul(disk.f_frsize), disk.f_blocks.saturating_mul(disk.f_frsize)))
    }
}
