//! One member as this node sees it, and when it counts as down.
//!
//! | a report to the member | its state |
//! |---|---|
//! | is answered | `UP` |
//! | fails | `SUSPICIOUS`; `DOWN` after more than `nacos.core.member.fail-access-cnt` failures in a row (3), if it was `DOWN`, or if it is leaving |
//! | is refused, because no process listens | `DOWN` |
//!
//! Members that are `UP` or `SUSPICIOUS` own services ([`super::ring`]), unless they join or leave ([`super::phase`]).
//! How often reports are sent stands in [`super::reporter`].

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;
use tandem_common::compat::Version;
use tandem_common::peers::headers;
use tandem_java::jackson::{Jackson, bean};

use crate::phase::{PHASE, Phase};

/// `extendInfo` key that marks a Tandem node. Official nodes keep and ignore it.
pub const TANDEM: &str = "tandem";
/// `extendInfo` key with the newest version of the peer stream that a Tandem node speaks. Nodes without it speak plain
/// Distro only.
const TANDEM_STREAM: &str = "tandemStream";
/// `extendInfo` key of Tandem nodes: whether the node has a log of persistent data, `true` or `false`.
pub const HAS_LOG: &str = "tandemLog";
/// `extendInfo` key with the newest data format that a Tandem node can apply.
pub const DATA_FORMAT: &str = "tandemFormat";
/// `extendInfo` key with the hash of a Tandem node's persistent data at the latest check.
pub const DIGEST: &str = "tandemDigest";
/// `extendInfo` key with the names of a Tandem node's alarms, separated by commas.
pub const ALARMS: &str = "tandemAlarms";
/// `extendInfo` key with the version of Nacos that a Tandem node stands in for, if its settings state one.
pub const COMPAT: &str = "tandemCompat";
/// `extendInfo` key of a member of a Nacos 2.x cluster that takes no more writes because of `finish`. Members that have finished
/// are no strangers to it, nor is it to them.
pub const FINISHING: &str = "tandemFinishing";
/// The version of the peer stream that this program speaks.
const STREAM_VERSION: u32 = 6;
/// The value of [`TANDEM`] that every release before 0.2.0 reports.
const OUTDATED_VERSION: &str = "0.1.0";
/// `extendInfo` key that orders the reports of one process: its start in ms since the epoch, and a counter.
pub(crate) const REVISION: &str = "tandemRevision";
/// `extendInfo` key of a Tandem member of a Nacos 2.x cluster, while it knows that all members speak the peer stream.
pub(crate) const ALL_STREAM: &str = "tandemAllStream";
const RAFT_PORT: &str = "raftPort";
pub(crate) const VERSION: &str = "version";
/// `extendInfo` key with the time of the last report. In the own entry of a node, the time of the last change of its
/// properties.
pub(crate) const LAST_REFRESH_TIME: &str = "lastRefreshTime";
/// Keys whose change official nodes announce to their parts (compat/spec/membership.md §3).
const BASIC_KEYS: [&str; 9] =
    ["site", "adWeight", RAFT_PORT, "weight", VERSION, TANDEM, TANDEM_STREAM, PHASE, ALL_STREAM];

/// State of a member, as this node sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
#[allow(missing_docs, reason = "the official names")]
pub enum MemberState {
    Starting,
    Up,
    Suspicious,
    Down,
    Isolation,
}

impl MemberState {
    /// Whether a member in this state is in the ring.
    pub fn is_healthy(self) -> bool {
        matches!(self, MemberState::Up | MemberState::Suspicious)
    }
}

/// One member. Field order is that of the official JSON (compat/spec/membership.md §3).
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Member {
    /// Address or host name.
    pub ip: String,
    /// HTTP port; −1 when a report names none.
    pub port: i32,
    /// State.
    pub state: MemberState,
    /// Properties that the member reports about itself, sorted by key.
    pub extend_info: BTreeMap<String, Value>,
    /// `ip:port`: the identity, compared as a string.
    pub address: String,
    /// Consecutive failed reports.
    pub fail_access_cnt: u32,
}

// Defaults of the official constructor for missing fields. The failure count of a report is ignored.
bean!(Member = Member {
        ip: String::new(), port: -1, state: MemberState::Up, address: String::new(), fail_access_cnt: 0,
        extend_info: [("adWeight", "0"), ("site", "unknow"), ("weight", "1")]
            .map(|(key, value)| (key.to_owned(), Value::from(value)))
            .into(),
    };
    "ip" => ip, "port" => port, "state" => state, "extendInfo" => extend_info, "address" => address);

impl<'de> Jackson<'de> for MemberState {
    fn read<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        Self::deserialize(json)
    }
}

impl Member {
    /// A member that is known only from the member list: its state is UP until a report fails.
    pub fn listed(ip: &str, port: u16) -> Self {
        Member {
            ip: ip.to_owned(),
            port: i32::from(port),
            state: MemberState::Up,
            extend_info: [(RAFT_PORT.to_owned(), Value::from((i32::from(port) - 1000).to_string()))].into(),
            address: format!("{ip}:{port}"),
            fail_access_cnt: 0,
        }
    }

    /// This node.
    pub fn own(ip: &str, port: u16) -> Self {
        let mut own = Self::listed(ip, port);
        own.extend_info.insert(VERSION.to_owned(), headers::VERSION.into());
        own.extend_info.insert(TANDEM.to_owned(), env!("CARGO_PKG_VERSION").into());
        own
    }

    /// The same, announcing that this node accepts the peer stream, and writes in batches.
    pub fn streaming(mut self) -> Self {
        self.extend_info.insert(TANDEM_STREAM.to_owned(), STREAM_VERSION.to_string().into());
        self
    }

    /// This node without peers. It needs no unique label, and official nodes add a timestamp when they start.
    pub(crate) fn alone(ip: &str, port: u16, now_ms: i64) -> Self {
        let mut own = Self::own(ip, port);
        own.extend_info.remove(TANDEM);
        own.extend_info.insert(LAST_REFRESH_TIME.to_owned(), now_ms.into());
        own
    }

    /// The property of this name, if it is text.
    pub fn extend_text(&self, key: &str) -> Option<&str> {
        self.extend_info.get(key).and_then(Value::as_str)
    }

    /// The member as official members show it, without the properties that only Tandem nodes use.
    pub fn as_official(self) -> Self {
        let mut shown = self.for_clients();
        shown.extend_info.retain(|key, _| !key.starts_with(TANDEM));
        shown
    }

    /// The member with the version that it stands in for, instead of that of its protocol.
    pub fn for_clients(mut self) -> Self {
        if let Some(version) = self.extend_info.get(COMPAT).cloned() {
            self.extend_info.insert(VERSION.to_owned(), version);
        }
        self
    }

    /// Undoes [`Self::for_clients`] for a Tandem member, which speaks the protocol of the `own` one.
    pub fn for_members(mut self, own: &Member) -> Self {
        if self.is_tandem() {
            self.extend_info.insert(VERSION.to_owned(), own.version().into());
        }
        self
    }

    /// The version of Nacos by whose rules the member responds. `None` before its first report.
    pub fn responds_as(&self) -> Option<Version> {
        Version::parse(self.extend_text(COMPAT).or_else(|| self.version())?)
    }

    /// The version that the member last reported.
    pub fn version(&self) -> Option<&str> {
        self.extend_text(VERSION)
    }

    /// Whether the member speaks the protocol of Nacos 2.x or 3.x with official members.
    pub fn speaks_nacos_2(&self) -> bool {
        self.version().is_some_and(crate::later_nacos::is_later)
    }

    /// Whether it says [`FINISHING`].
    pub fn is_finishing(&self) -> bool {
        self.extend_info.contains_key(FINISHING)
    }

    /// Whether the member has reported its properties yet. The member list contains only its address.
    pub fn has_reported(&self) -> bool {
        self.extend_info.contains_key(VERSION) || self.extend_info.contains_key(LAST_REFRESH_TIME)
    }

    /// Whether the member has reported that it is a Tandem node.
    pub fn is_tandem(&self) -> bool {
        self.extend_text(TANDEM).is_some()
    }

    /// Whether the member runs a release of Tandem before 0.2.0, with which this node cannot form a full cluster.
    pub(crate) fn is_outdated(&self) -> bool {
        self.extend_text(TANDEM) == Some(OUTDATED_VERSION)
    }

    /// Whether it has reported as a node that knows no owners of locks: an official one, or Tandem before 0.3.0.
    pub fn lacks_lock_owners(&self) -> bool {
        let is_earlier = |version: &str| ["0.1.", "0.2."].iter().any(|earlier| version.starts_with(earlier));
        self.extend_text(TANDEM).map_or(self.has_reported(), is_earlier)
    }

    /// Whether the member has reported that it runs Tandem 0.2.0 or later.
    pub fn is_supported_tandem(&self) -> bool {
        self.is_tandem() && !self.is_outdated()
    }

    /// A sentence with the remedy, if the member runs a release of Tandem before 0.2.0.
    pub fn upgrade_advice(&self) -> Option<String> {
        self.is_outdated().then(|| {
            format!(
                "the member {} runs a Tandem release before 0.2.0, which this node does not support: upgrade all \
                 members to 0.2.0 first, or stop all nodes and upgrade them together (docs/upgrade.md)",
                self.address
            )
        })
    }

    /// Whether the member has a log of persistent data; `None` while that is unknown. Official members do not report
    /// it, and count as members without a log.
    pub fn has_log(&self) -> Option<bool> {
        match self.extend_text(HAS_LOG) {
            Some(text) => Some(text == "true"),
            None if self.may_be_tandem() => None,
            None => Some(false),
        }
    }

    /// The newest data format that the member can apply: 0 for an official one, `None` before its first report.
    pub fn data_format(&self) -> Option<u32> {
        if !self.is_tandem() {
            return self.has_reported().then_some(0);
        }
        // Every Tandem node can apply the first format.
        Some(self.extend_text(DATA_FORMAT).and_then(|number| number.parse().ok()).unwrap_or(1))
    }

    /// Whether the member may be a Tandem node: it has reported so, or has not reported yet.
    pub fn may_be_tandem(&self) -> bool {
        self.is_tandem() || !self.has_reported()
    }

    /// Whether the member speaks the peer stream: changes of lists, digests, batches of writes, and connected clients.
    /// Log entries depend on its [data format](Self::data_format) instead.
    pub fn streams(&self) -> bool {
        let version = self.extend_text(TANDEM_STREAM).and_then(|version| version.parse().ok());
        self.is_tandem() && version >= Some(STREAM_VERSION)
    }

    /// Whether the member reports the alarm of this name.
    pub fn has_alarm(&self, name: &str) -> bool {
        self.extend_text(ALARMS).is_some_and(|names| names.split(',').any(|it| it == name))
    }

    /// Whether a report is usable.
    pub fn is_valid(&self) -> bool {
        !self.ip.trim().is_empty() && !self.address.trim().is_empty() && self.port != -1
    }

    pub(super) fn revision(&self) -> Option<(i64, u64)> {
        let (start, counter) = self.extend_text(REVISION)?.split_once('.')?;
        start.parse().ok().zip(counter.parse().ok())
    }

    /// When its process began, by its own clock. Official members do not tell.
    pub fn start_ms(&self) -> Option<i64> {
        self.revision().map(|(start, _)| start)
    }

    /// Applies a report that the member sent about itself: it is UP, and the reported properties replace all earlier
    /// ones. Returns true if another part of the node must learn of the change.
    pub(super) fn accept(&mut self, mut report: Member, now_ms: i64) -> bool {
        // Reports and replies overtake each other.
        if self.revision().zip(report.revision()).is_some_and(|(known, its)| its.0 == known.0 && its.1 < known.1) {
            report.extend_info.clone_from(&self.extend_info);
        }
        let changed = self.state != MemberState::Up
            || (&self.ip, self.port, &self.address) != (&report.ip, report.port, &report.address)
            || BASIC_KEYS.iter().any(|key| self.extend_info.get(*key) != report.extend_info.get(*key));
        *self = Member { state: MemberState::Up, fail_access_cnt: 0, ..report };
        self.extend_info.insert(LAST_REFRESH_TIME.to_owned(), now_ms.into());
        changed
    }

    /// Applies the outcome of a report sent to the member. Returns true if its state changed.
    pub(super) fn judge(&mut self, outcome: Outcome, fail_access_max: u32) -> bool {
        let max = if self.phase() == Some(Phase::Leaving) { 0 } else { fail_access_max };
        let (state, count) = next(self.state, self.fail_access_cnt, outcome, max);
        let changed = state != self.state;
        (self.state, self.fail_access_cnt) = (state, count);
        changed
    }
}

/// The outcome of a report sent to a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// The member answered with code 0 or 200.
    Accepted,
    /// The member answered 404 or 501: its version has no reports. This does not change its state.
    Unsupported,
    /// Any other answer, a timeout, a broken connection.
    Failed,
    /// Nothing listens on the port.
    Refused,
}

impl Outcome {
    /// The outcome of an answer, by the HTTP status and then by the `code` in the body. A missing `code` counts as 0
    /// (compat/spec/membership.md §3.2).
    pub fn of_answer(status: u16, body: &[u8]) -> Self {
        let code = match status {
            200 => match serde_json::from_slice::<Value>(body) {
                Ok(Value::Object(fields)) => fields.get("code").map_or(Some(0), Value::as_i64),
                _ => None,
            },
            other => Some(i64::from(other)),
        };
        match code {
            Some(0 | 200) => Outcome::Accepted,
            Some(404 | 501) => Outcome::Unsupported,
            _ => Outcome::Failed,
        }
    }
}

/// The next state and number of failures, by the table above.
fn next(state: MemberState, count: u32, outcome: Outcome, max: u32) -> (MemberState, u32) {
    let failed = count.saturating_add(1);
    match outcome {
        Outcome::Accepted => (MemberState::Up, 0),
        Outcome::Unsupported => (state, count),
        Outcome::Refused => (MemberState::Down, failed),
        Outcome::Failed if failed > max || state == MemberState::Down => (MemberState::Down, failed),
        Outcome::Failed => (MemberState::Suspicious, failed),
    }
}

#[cfg(test)]
mod tests {
    use MemberState::{Down, Suspicious, Up};
    use tandem_java::jackson;

    use super::*;

    #[test]
    fn states_follow_the_official_rules() {
        // compat/spec/membership.md §12: M08, M09, M10, M12
        let mut member = Member::listed("127.0.0.1", 9202);
        let mut seen = Vec::new();
        for _ in 0..5 {
            let changed = member.judge(Outcome::Failed, 3);
            seen.push((member.state, member.fail_access_cnt, changed));
        }
        assert_eq!(
            seen,
            [(Suspicious, 1, true), (Suspicious, 2, false), (Suspicious, 3, false), (Down, 4, true), (Down, 5, false)]
        );
        assert!(!member.judge(Outcome::Unsupported, 3));
        assert_eq!((member.state, member.fail_access_cnt), (Down, 5));
        assert!(member.judge(Outcome::Accepted, 3));
        assert_eq!((member.state, member.fail_access_cnt), (Up, 0));
        assert!(!member.judge(Outcome::Unsupported, 3));
        assert_eq!(member.state, Up);
        assert!(member.judge(Outcome::Refused, 3));
        assert_eq!((member.state, member.fail_access_cnt), (Down, 1));
    }

    #[test]
    fn answers_are_read_status_first() {
        for (status, body, outcome) in [
            (200, r#"{"code":200,"message":null,"data":"true"}"#, Outcome::Accepted),
            (200, r#"{"code":200,"message":null,"data":"false"}"#, Outcome::Accepted),
            (200, r#"{"hello":1}"#, Outcome::Accepted),
            (200, r#"{"code":500}"#, Outcome::Failed),
            (200, r#"{"code":"x"}"#, Outcome::Failed),
            (200, "ok", Outcome::Failed),
            (200, "", Outcome::Failed),
            (404, r#"{"code":200}"#, Outcome::Unsupported),
            (501, "", Outcome::Unsupported),
            (500, r#"{"code":200}"#, Outcome::Failed),
            (503, "", Outcome::Failed),
        ] {
            assert_eq!(Outcome::of_answer(status, body.as_bytes()), outcome, "{status} {body}");
        }
    }

    #[test]
    fn a_report_replaces_all_and_lifts_to_up() {
        // M05, M06, M11
        let mut member = Member::listed("127.0.0.1", 9202);
        member.judge(Outcome::Refused, 3);
        let report = r#"{"ip":"127.0.0.1","port":9202,"state":"DOWN","extendInfo":{"version":"1.4.1","raftPort":"8202"},
            "address":"127.0.0.1:9202","failAccessCnt":7,"abilities":{}}"#;
        let report: Member = jackson::read(report).unwrap();
        assert!(member.accept(report.clone(), 5));
        assert_eq!((member.state, member.fail_access_cnt), (Up, 0));
        assert!(!member.accept(report.clone(), 6), "only lastRefreshTime differs");
        assert_eq!(member.extend_info.get("lastRefreshTime"), Some(&Value::from(6)));
        let fewer = Member { extend_info: [("raftPort".to_owned(), "8202".into())].into(), ..report };
        assert!(member.accept(fewer, 7));
        assert_eq!(member.extend_text("version"), None);
    }

    #[test]
    fn json_is_the_official_one() {
        let text = serde_json::to_string(&Member::listed("127.0.0.1", 8848)).unwrap();
        let expected = r#"{"ip":"127.0.0.1","port":8848,"state":"UP","extendInfo":{"raftPort":"7848"},"address":"127.0.0.1:8848","failAccessCnt":0}"#;
        assert_eq!(text, expected);
        let own = serde_json::to_value(Member::own("127.0.0.1", 8848)).unwrap();
        assert_eq!(own["extendInfo"]["version"], "1.4.1");
        assert_eq!(own["extendInfo"]["tandem"], env!("CARGO_PKG_VERSION"));
        let alone = serde_json::to_value(Member::alone("127.0.0.1", 8848, 7)).unwrap();
        let expected = serde_json::json!({"lastRefreshTime": 7, "raftPort": "7848", "version": "1.4.1"});
        assert_eq!(alone["extendInfo"], expected);
        for illegal in [
            "{}",
            r#"{"ip":"h","address":"h:1"}"#,
            r#"{"ip":"h","port":1}"#,
            r#"{"ip":" ","port":1,"address":"h:1"}"#,
            r#"{"ip":null,"port":1,"address":"h:1"}"#,
        ] {
            assert!(!jackson::read::<Member>(illegal).unwrap().is_valid(), "{illegal}");
        }
        let bare: Member = jackson::read(r#"{"ip":"h","port":1,"address":"h:1"}"#).unwrap();
        assert!(bare.is_valid());
        assert_eq!(bare.extend_text("site"), Some("unknow"));
        assert!(jackson::read::<Member>(r#"{"state":"WEIRD"}"#).is_err());
    }

    #[test]
    fn only_releases_before_0_2_0_must_be_upgraded() {
        let own = Member::own("10.0.0.1", 8848);
        for (version, is_supported) in [("0.1.0", false), ("0.2.0", true), (env!("CARGO_PKG_VERSION"), true)] {
            let mut member = own.clone();
            member.extend_info.insert(TANDEM.to_owned(), version.into());
            assert_eq!(member.is_supported_tandem(), is_supported, "{version}");
            assert_eq!(member.upgrade_advice().is_none(), is_supported, "{version}");
        }
        let official = own.as_official();
        assert!(!official.is_supported_tandem() && official.upgrade_advice().is_none());
    }

    #[test]
    fn a_failed_report_never_improves_the_state() {
        let mut member = Member::listed("10.0.0.1", 8848);
        member.judge(Outcome::Refused, 3);
        assert!(!member.judge(Outcome::Failed, 3));
        assert_eq!(member.state, Down);
    }

    #[test]
    fn an_overtaken_report_changes_no_property() {
        let report = |revision: &str, phase: Phase| {
            let mut member = Member::own("10.0.0.1", 8848);
            member.extend_info.insert(REVISION.to_owned(), revision.into());
            member.extend_info.insert(PHASE.to_owned(), phase.as_str().into());
            member
        };
        let mut member = report("7.2", Phase::Leaving);
        member.accept(report("7.1", Phase::Serving), 0);
        assert_eq!(member.phase(), Some(Phase::Leaving));
        member.accept(report("6.0", Phase::Joining), 0);
        assert_eq!(member.phase(), Some(Phase::Joining), "another process, even if its clock is behind");
    }
}
