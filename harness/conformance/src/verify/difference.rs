//! A difference that has lasted, in words.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::fmt;

use indexmap::IndexMap;
use jiff::{SignedDuration, Timestamp};

use super::item::{Item, Kind, NO_LEADER};
use super::reader::Reader;
use super::suspect::Track;

/// What it means that nodes are standalone.
pub(super) const NO_CLUSTER: &str = "These nodes do not form a cluster: a standalone node is not notified of changes \
    on another node, even if they share a database";

const WITHOUT_LEADER: &str = "The node knows no leader, so persistent writes fail on it. A majority of the Raft group \
    is down or unreachable (port 7848), or the group still has the members' previous addresses.";

const STANDALONE_WITHOUT_LEADER: &str = "The node knows no leader, so persistent writes fail on it. Its data \
    directory may come from a node with a different address.";

/// An item that nodes serve differently.
#[derive(Debug)]
pub struct Difference {
    pub(super) item: Item,
    /// The nodes that differ from their database, or else from most others.
    at: Vec<String>,
    since: Option<Timestamp>,
    /// Who has which state.
    states: Vec<String>,
    /// The likely cause, and its remedy. `None` if the cause is that the nodes are no cluster, which is said once.
    cause: Option<String>,
}

impl Difference {
    pub(super) fn of(Track { item, values, stored, .. }: Track, readers: &[Reader]) -> Self {
        let address = |node: &usize| readers.get(*node).map_or_else(String::new, |it| it.node.address.clone());
        let cluster = |node: &usize| readers.get(*node).map(|it| it.cluster);
        let mut groups = IndexMap::<&Option<String>, Vec<usize>>::new();
        values.iter().for_each(|(node, value)| groups.entry(value).or_default().push(*node));
        let is_between_clusters =
            groups.values().map(|it| BTreeSet::from_iter(it.iter().map(cluster)).len()).sum::<usize>()
                == BTreeSet::from_iter(values.keys().map(cluster)).len();
        if !is_between_clusters {
            groups.sort_by_key(|_, nodes| Reverse(nodes.len()));
        }
        let missing = if item.kind == Kind::ServiceSetting { "the default" } else { "missing" };
        let state = |who: String, value: &Option<String>| format!("{who}: {}", value.as_deref().unwrap_or(missing));
        let names = |nodes: &[usize]| Vec::from_iter(nodes.iter().map(address));
        let mut states = Vec::from_iter(groups.iter().map(|(value, nodes)| state(names(nodes).join(", "), value)));
        let leaderless = groups.get(&Some(NO_LEADER.to_owned())).filter(|_| item.kind == Kind::Leader);
        if let Some(nodes) = leaderless {
            let are_standalone = nodes.iter().filter_map(|node| readers.get(*node)).all(|it| it.is_standalone);
            let cause = if are_standalone { STANDALONE_WITHOUT_LEADER } else { WITHOUT_LEADER };
            return Difference { item, at: names(nodes), since: None, states, cause: Some(cause.to_owned()) };
        }
        let is_apart = |node: &usize| readers.get(*node).is_some_and(|it| it.is_apart);
        let Some(row) = stored.values().next() else {
            let at = groups.values().skip(1).flat_map(|nodes| names(nodes)).collect();
            let cause = if is_between_clusters { between_clusters(item.kind) } else { within_cluster(item.kind) };
            let values_in_clusters = groups.values().filter(|nodes| !nodes.iter().all(is_apart)).count();
            let comes_from_standalone = values_in_clusters <= 1 && !is_between_clusters && item.kind != Kind::GrpcPort;
            return Difference {
                item,
                at,
                since: None,
                states,
                cause: (!comes_from_standalone).then(|| cause.to_owned()),
            };
        };
        states.push(state("the database".to_owned(), &row.value));
        let back_ms = row.copy_ms.zip(row.modified_ms).map(|(copy, row)| copy.saturating_sub(row)).filter(|it| *it > 0);
        let cause = match back_ms {
            Some(ms) => format!(
                "The database row is {:#} older than the node's copy, so the node ignores it. The database was \
                 restored, or the nodes' clocks or time zones differ. Restart the node.",
                SignedDuration::from_secs((ms + 999) / 1000)
            ),
            None if row.value.is_none() => {
                "The database row no longer exists: the database was restored or edited, or the node has missed a \
                 deletion. Restart the node."
                    .to_owned()
            }
            None => "The node has missed a change, or the database was restored or edited. Publish the configuration \
                 again, or restart the node."
                .to_owned(),
        };
        let since = row.modified_ms.filter(|_| back_ms.is_none()).and_then(|ms| Timestamp::from_second(ms / 1000).ok());
        let cause = (!stored.keys().all(is_apart)).then_some(cause);
        Difference { item, at: stored.keys().map(address).collect(), since, states, cause }
    }

    /// The finding that these nodes are standalone, although they were named or listed together with others.
    pub(super) fn no_cluster(standalone: &[&Reader]) -> Self {
        let state = |reader: &&Reader| {
            let state = if reader.reports_standalone_mode { "runs in standalone mode" } else { "lists only itself" };
            format!("{}: {state}", reader.node.address)
        };
        Difference {
            item: Item { kind: Kind::Member, name: "list".to_owned() },
            at: standalone.iter().map(|reader| reader.node.address.clone()).collect(),
            since: None,
            states: standalone.iter().map(state).collect(),
            cause: Some(format!("{NO_CLUSTER}. Run all nodes in cluster mode, with the same member list.")),
        }
    }

    /// The item and the nodes, which name a difference from one comparison to the next.
    pub fn subject(&self) -> String {
        format!("{} differs on {}", self.item, self.at.join(", "))
    }

    /// The difference in one line, for a report.
    pub fn one_line(&self) -> String {
        self.to_string().replace("\n  ", " – ")
    }
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Names come from the servers, and must not begin a line of their own.
        let flat = |text: &str| text.replace(['\n', '\t'], " ");
        f.write_str(&flat(&self.subject()))?;
        self.since.iter().try_for_each(|since| write!(f, ", since {since}"))?;
        self.states.iter().chain(&self.cause).try_for_each(|line| write!(f, "\n  {}", flat(line)))
    }
}

fn within_cluster(kind: Kind) -> &'static str {
    match kind {
        Kind::Member => {
            "The member lists differ, or a port between members is blocked. Compare conf/cluster.conf on the nodes, \
             and check the firewalls."
        }
        Kind::Leader => {
            "The Raft group is split, or a node is cut off from it. Open the Raft port (7848) in both directions."
        }
        Kind::GrpcPort => {
            "The node is starting, or its gRPC port is blocked. If its gRPC port is not the HTTP port + 1000, add \
             ?grpc=PORT to its URL."
        }
        Kind::Namespace
        | Kind::Configuration
        | Kind::Attribute
        | Kind::User
        | Kind::Password
        | Kind::Role
        | Kind::Permission => {
            "The nodes use different databases, or a node's embedded storage is behind. Compare db.url, and check \
             that there is a Raft leader."
        }
        Kind::GrayRelease => {
            "The node has missed the gray release, or it is a Nacos node. Nacos shows gray releases by label only from \
             3.2.2 on, and only while its history contains them. Publish the release again, or stop it."
        }
        Kind::Switch | Kind::Service | Kind::ServiceSetting | Kind::PersistentInstance => {
            "The node has missed an entry of the Raft log, or a change of health. Repeat the change, or restart the node."
        }
        Kind::EphemeralInstance | Kind::Availability => {
            "Replication to or from the node fails. Open its ports to the other members (8848, 9849). If they are \
             open, restart the node."
        }
        Kind::Request => {
            "The nodes have different data or versions. Send this request to each node, and compare the responses."
        }
    }
}

fn between_clusters(kind: Kind) -> &'static str {
    match kind {
        Kind::User | Kind::Role | Kind::Permission => {
            "`tandem-server migrate` cannot copy users, roles and permissions. Create them again."
        }
        Kind::Switch | Kind::Availability => {
            "An operator has set this in only one cluster. Set it in the other cluster too."
        }
        Kind::Request => within_cluster(kind),
        _ => "The item was not copied, or has changed since the copy. Run `tandem-server migrate` again.",
    }
}
