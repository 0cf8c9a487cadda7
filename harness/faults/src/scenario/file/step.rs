//! A step of a scenario's timeline.

use std::fmt;

use anyhow::{Result, bail, ensure};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};
use tandem_targets::spec::Kind;

use super::{Seconds, Selector};

/// The action of a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Action {
    /// SIGKILL, and a restart at the end.
    Kill,
    /// SIGTERM, and a restart at the end.
    Stop,
    /// SIGSTOP, and SIGCONT at the end.
    Pause,
    /// Two sides cannot reach each other. Packets are dropped, not rejected.
    Partition,
    /// A node loses all connections, including those of clients.
    BlackHole,
    /// Traffic between two sides is delayed.
    Delay,
    /// Part of the traffic between two sides is lost.
    Loss,
    /// Part of the traffic between two sides is reordered.
    Reorder,
    /// The bandwidth between two sides is limited.
    SlowLink,
    /// The file system of a node's data is full.
    FullDisk,
    /// The data folder of a node is read-only.
    ReadOnly,
    /// A node's clock jumps.
    Clock,
    /// A node is killed and restarted without its data.
    Empty,
    /// A node is killed, and restarted with its data at another address.
    NewAddress,
    /// The host of a quarter of the permanent clients loses its network. These clients never return.
    CutHost,
    /// The database server gets SIGSTOP, and SIGCONT at the end.
    PauseDatabase,
    /// The database is dumped, and restored from that dump at the end.
    RestoreDatabase,
    /// The other nodes remove a node from their member lists.
    RemoveMember,
    /// The member lists of the nodes are rewritten; only a comment changes.
    TouchMembers,
    /// Another kind of server replaces a node, with the same address and an empty folder.
    Become,
    /// A node of a former commit is stopped, and started on its data with the program of this tree.
    Upgrade,
    /// The leader of the persistent group transfers its leadership.
    TransferLeader,
    /// Nodes take a snapshot of the persistent data, and shorten their log up to the snapshot before it.
    Snapshot,
    /// Ends all faults in force.
    Heal,
    /// Waits until every node is usable again.
    WaitReady,
    /// Random actions from `of`, chosen by the seed.
    Random,
}

impl Action {
    /// Whether the action is a fault of the database.
    pub(super) fn is_about_database(self) -> bool {
        matches!(self, Self::PauseDatabase | Self::RestoreDatabase)
    }

    /// Whether a step with this action can name nodes.
    fn takes_nodes(self) -> bool {
        !self.is_about_database() && !matches!(self, Self::Heal | Self::WaitReady | Self::Random | Self::CutHost)
    }

    /// Whether the nodes do not respond until the fault ends.
    pub(super) fn keeps_nodes_down(self) -> bool {
        matches!(self, Self::Kill | Self::Stop | Self::Empty | Self::NewAddress | Self::Pause)
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// The direction in which traffic is lost, seen from `nodes`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Direction {
    /// Both directions.
    #[default]
    Both,
    /// Traffic from `nodes` to `from` is lost.
    Outbound,
    /// Traffic from `from` to `nodes` is lost.
    Inbound,
}

/// A step, as written in the file. The fields that an action allows are checked when the file is read.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Step {
    /// Start time, relative to the start of the fault phase. The step never starts before the previous one is done.
    pub at: Option<Seconds>,
    /// Pause after the previous step, or after the start of the fault phase for the first step.
    pub after: Option<Seconds>,
    /// The action.
    #[serde(rename = "do")]
    pub action: Action,
    /// The nodes that the action affects.
    #[serde(default)]
    pub nodes: Vec<Selector>,
    /// The other side of a link; all other nodes by default.
    #[serde(default)]
    pub from: Vec<Selector>,
    /// Duration of the fault. A fault without a duration ends after the last step.
    #[serde(rename = "for")]
    pub lasts: Option<Seconds>,
    /// Whether the nodes are affected one after the other, each after the previous one has recovered.
    #[serde(default)]
    pub one_by_one: bool,
    /// Time limit until all nodes are usable (`wait-ready`, `one-by-one`).
    pub within: Option<Seconds>,
    /// For `partition`: the direction in which traffic is lost.
    pub direction: Option<Direction>,
    /// For `delay`: the minimum delay.
    pub delay: Option<Seconds>,
    /// For `delay`: the maximum additional delay.
    pub jitter: Option<Seconds>,
    /// For `loss` and `reorder`: the percentage of affected packets.
    #[serde(default, deserialize_with = "percent")]
    pub percent: Option<f64>,
    /// For `slow-link`: the bandwidth in kilobytes per second.
    pub rate: Option<u32>,
    /// For `clock`: the size of the jump in seconds, forward or backward.
    #[serde(default, deserialize_with = "super::seconds::shift")]
    pub by: Option<f64>,
    /// For `become`: the new kind of server, written as in targets: `tandem`, `nacos@1.4.1`.
    pub kind: Option<String>,
    /// For `partition`: the only port whose calls are lost.
    pub port: Option<String>,
    /// For `random`: the possible actions.
    #[serde(default)]
    pub of: Vec<Action>,
    /// For `random`: mean time between the starts of two actions.
    pub every: Option<Seconds>,
    /// How often the step is done in a row. A scenario that was read has these steps written out.
    pub times: Option<u32>,
}

/// Reads a percentage. A text such as `"1%"` is refused with the number to write instead.
fn percent<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<f64>, D::Error> {
    match toml::Value::deserialize(deserializer)? {
        toml::Value::Integer(number) => Ok(Some(number as f64)),
        toml::Value::Float(number) => Ok(Some(number)),
        other => {
            let intended = other.as_str().and_then(|text| text.trim_end_matches('%').trim().parse::<f64>().ok());
            Err(D::Error::custom(format!(
                "`percent` must be a number, without quotes or a percent sign; write percent = {}",
                intended.unwrap_or(1.0)
            )))
        }
    }
}

/// The ports that members call, with their distance from the HTTP port.
const PORTS: [(&str, i16); 3] = [("http", 0), ("raft", -1000), ("members", 1001)];

/// Default time limit until all nodes are usable. A JVM on a busy machine needs a minute.
pub(in crate::scenario) const READY_WITHIN: Seconds = Seconds::new(120);

impl Step {
    /// Creates a step of a random phase.
    pub(in crate::scenario) fn at_random(action: Action, lasts: std::time::Duration) -> Self {
        Self {
            at: None,
            after: None,
            action,
            nodes: Vec::new(),
            from: Vec::new(),
            lasts: Some(Seconds(lasts)),
            one_by_one: false,
            within: None,
            direction: None,
            delay: (action == Action::Delay).then_some(Seconds(std::time::Duration::from_millis(200))),
            jitter: (action == Action::Delay).then_some(Seconds(std::time::Duration::from_millis(100))),
            percent: (action == Action::Loss).then_some(20.0),
            rate: None,
            by: None,
            kind: None,
            port: None,
            of: Vec::new(),
            every: None,
            times: None,
        }
    }

    /// The name of the port that a partition is limited to, and its distance from the HTTP port.
    pub(in crate::scenario) fn port(&self) -> Option<(&'static str, i16)> {
        PORTS.into_iter().find(|(name, _)| self.port.as_deref() == Some(name))
    }

    /// Whether the action affects links, so that `from` matters.
    pub(in crate::scenario) fn is_about_links(action: Action) -> bool {
        matches!(action, Action::Partition | Action::Delay | Action::Loss | Action::Reorder | Action::SlowLink)
    }

    /// Whether the effect of the action lasts until it is ended.
    fn lasts_by_nature(action: Action) -> bool {
        !matches!(
            action,
            Action::TouchMembers
                | Action::TransferLeader
                | Action::Snapshot
                | Action::Heal
                | Action::WaitReady
                | Action::Become
                | Action::Upgrade
        )
    }

    pub(super) fn check(&self, services: u32) -> Result<()> {
        use Action as A;
        ensure!(self.at.is_none() || self.after.is_none(), "set either `at` or `after`, but not both");
        ensure!(self.times != Some(0), "`times` must be at least 1");
        let needs_nodes = self.action.takes_nodes() && self.action != A::TransferLeader;
        ensure!(!needs_nodes || !self.nodes.is_empty(), "`nodes` is missing");
        ensure!(!self.nodes.contains(&Selector::Others), "\"others\" is allowed only in `from`");
        for selector in self.nodes.iter().chain(&self.from) {
            if let Selector::OwnerOf(service) = selector {
                ensure!(*service < services, "there is no service {service}; [load] has {services}");
            }
        }
        self.check_fields()?;
        let percent = self.percent.unwrap_or(1.0);
        ensure!(percent > 0.0 && percent <= 100.0, "`percent` must be above 0 and at most 100");
        ensure!(self.rate != Some(0), "`rate` must be at least 1 kB/s");
        ensure!(
            self.by.is_none_or(|by| by.is_finite() && by.abs() <= 1e9),
            "`by` must be a duration of at most 1000000000 s, forward or backward"
        );
        if let Some(port) = &self.port {
            ensure!(
                self.port().is_some(),
                "there is no port {port:?}; `port` must be \"http\", \"raft\" or \"members\""
            );
        }
        if let Some(kind) = &self.kind {
            let kind: Kind = kind.parse()?;
            ensure!(
                matches!(kind, Kind::Tandem | Kind::Nacos(_)),
                "{kind} cannot replace a member; `kind` must be tandem or nacos"
            );
        }
        for action in &self.of {
            let random = [A::Kill, A::Stop, A::Pause, A::Partition, A::BlackHole, A::TransferLeader, A::Delay, A::Loss];
            ensure!(random.contains(action), "{action} is not allowed in `of`");
        }
        Ok(())
    }

    /// Refuses fields that the action does not use: they are mistakes, and ignoring them would hide these.
    fn check_fields(&self) -> Result<()> {
        use Action as A;
        let action = self.action;
        let fields = [
            ("nodes", !self.nodes.is_empty(), action.takes_nodes(), false),
            ("from", !self.from.is_empty(), Self::is_about_links(action), false),
            ("for", self.lasts.is_some(), Self::lasts_by_nature(action), action == A::Random),
            (
                "one-by-one",
                self.one_by_one,
                action.keeps_nodes_down() || matches!(action, A::Become | A::Upgrade | A::RemoveMember),
                false,
            ),
            ("within", self.within.is_some(), action == A::WaitReady || self.one_by_one, false),
            ("direction", self.direction.is_some(), action == A::Partition, false),
            ("delay", self.delay.is_some(), action == A::Delay, action == A::Delay),
            ("jitter", self.jitter.is_some(), action == A::Delay, false),
            (
                "percent",
                self.percent.is_some(),
                matches!(action, A::Loss | A::Reorder),
                matches!(action, A::Loss | A::Reorder),
            ),
            ("rate", self.rate.is_some(), action == A::SlowLink, action == A::SlowLink),
            ("by", self.by.is_some(), action == A::Clock, action == A::Clock),
            ("port", self.port.is_some(), action == A::Partition, false),
            ("kind", self.kind.is_some(), action == A::Become, action == A::Become),
            ("of", !self.of.is_empty(), action == A::Random, action == A::Random),
            ("every", self.every.is_some(), action == A::Random, action == A::Random),
        ];
        for (name, given, taken, needed) in fields {
            if given && !taken {
                bail!("{action} does not accept `{name}`");
            }
            if needed && !given {
                bail!("{action} needs `{name}`");
            }
        }
        if self.one_by_one && (action.keeps_nodes_down() || action == A::RemoveMember) {
            ensure!(self.lasts.is_some(), "`one-by-one` needs `for`, so that each fault ends before the next begins");
        }
        Ok(())
    }

    /// Whether the step selects nodes by leadership or transfers it.
    pub(super) fn needs_leader(&self) -> bool {
        let by_leading = |it: &Selector| matches!(it, Selector::Leader | Selector::Follower | Selector::Followers);
        matches!(self.action, Action::TransferLeader | Action::Snapshot)
            || self.nodes.iter().chain(&self.from).any(by_leading)
    }
}
