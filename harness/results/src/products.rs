//! What the products document about themselves, and the known causes of their findings.
//!
//! No check of a scenario reads this module. It supplies the one deadline of all products, names the faults that a product
//! does not claim to survive, and explains findings.

use std::ops::Range;
use std::time::Duration;

use crate::TargetNode;

/// How long every product may take to recover from a fault, unless the scenario sets a limit.
///
/// The longest documented timer is that of Nacos 2.x and 3.x: a node keeps the clients of another member for 180 s
/// (`nacos.naming.client.expired.time`). One more minute covers the periodic check and the replication of the removal.
pub const RECOVERY_DEADLINE: Duration = Duration::from_secs(240);

/// A version as major, minor and patch number.
type Version = [u32; 3];

const FIRST: Version = [0, 0, 0];
const LAST: Version = [u32::MAX; 3];

/// A range of versions of one product.
#[derive(Debug)]
struct Releases {
    /// The product, as in [`TargetNode::kind`].
    kind: &'static str,
    versions: Range<Version>,
}

impl Releases {
    /// Whether any of these nodes runs one of the releases.
    fn run_on(&self, nodes: &[TargetNode]) -> bool {
        nodes.iter().any(|node| node.kind == self.kind && self.versions.contains(&version_of(node)))
    }
}

/// Parts of a version that are missing or are no numbers count as 0.
fn version_of(node: &TargetNode) -> Version {
    let mut parts = node.version.trim_start_matches('v').split(['.', '-']);
    [(); 3].map(|()| parts.next().and_then(|part| part.parse().ok()).unwrap_or_default())
}

/// A fault that a product does not claim to survive.
struct Unsupported {
    releases: Releases,
    /// The action, as in scenario files.
    action: &'static str,
    reason: &'static str,
}

const UNSUPPORTED: [Unsupported; 2] = [
    // The maintainers closed https://github.com/alibaba/nacos/issues/12132 as a question.
    Unsupported {
        releases: Releases { kind: "nacos", versions: FIRST..LAST },
        action: "restore-database",
        reason: "Nacos does not support changes that are made directly in its database",
    },
    // The README of r-nacos says so in its description of `RNACOS_RAFT_NODE_ADDR`.
    Unsupported {
        releases: Releases { kind: "rnacos", versions: FIRST..LAST },
        action: "new-address",
        reason: "r-nacos documents that a member keeps the address with which it joined the cluster",
    },
];

/// The reason why a cluster of these nodes does not support an action of a scenario, if it does not.
pub fn unsupported(nodes: &[TargetNode], action: &str) -> Option<&'static str> {
    let entry = UNSUPPORTED.iter().find(|entry| entry.action == action && entry.releases.run_on(nodes))?;
    Some(entry.reason)
}

/// What a run of a scenario shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Symptom<'a> {
    /// The nodes took long to agree after the fault.
    SlowRecovery,
    /// The check with this name failed.
    Violation(&'a str),
}

/// A known cause of findings.
#[derive(Debug)]
pub struct Cause {
    /// What a user notices, in one sentence.
    pub finding: &'static str,
    /// Why it happens.
    pub explanation: &'static str,
    /// The version that fixes it, or what else helps.
    pub remedy: &'static str,
    /// The URL of the evidence.
    pub source: &'static str,
    affected: &'static [Releases],
    scenarios: &'static [&'static str],
    symptoms: &'static [Symptom<'static>],
}

const CONFIGURATIONS_DIFFER: [Symptom<'static>; 2] =
    [Symptom::Violation("no-lost-config"), Symptom::Violation("equal-replicas")];

/// Where several causes fit a symptom, the first one explains it.
static CAUSES: [Cause; 4] = [
    Cause {
        finding: "After a restart of all nodes, live instances stay missing.",
        explanation: "A starting node loads a peer's snapshot, which overwrites the registrations of its own clients.",
        remedy: "Fixed in Nacos 2.5.5 and 3.3.0.",
        source: "https://github.com/alibaba/nacos/issues/15857",
        affected: &[
            Releases { kind: "nacos", versions: [2, 0, 0]..[2, 5, 5] },
            Releases { kind: "nacos", versions: [3, 0, 0]..[3, 3, 0] },
        ],
        scenarios: &["all-restart", "kill-all"],
        symptoms: &[Symptom::Violation("no-lost-instance"), Symptom::Violation("agreement")],
    },
    Cause {
        finding: "After a node has stopped, deregistered instances stay listed for about three minutes.",
        explanation: "The other nodes keep their copies of that node's clients for the documented 180 s.",
        remedy: "No version up to 3.3.2 changes this. The setting nacos.naming.client.expired.time shortens it.",
        source: "https://github.com/alibaba/nacos/blob/2.3.2/distribution/conf/application.properties#L88",
        affected: &[Releases { kind: "nacos", versions: [2, 0, 0]..LAST }],
        scenarios: &[
            "all-restart",
            "disk-lost",
            "empty-node",
            "kill-and-restart",
            "leader-dead",
            "leader-with-clients",
            "majority-down",
            "one-by-one-restart",
            "other-address",
            "rolling-restart",
        ],
        symptoms: &[Symptom::SlowRecovery],
    },
    Cause {
        finding: "A node misses a configuration change that another node acknowledged just before it stopped.",
        explanation: "A scan repairs lost notifications every 30 s, but it fails on rows without an author. It also \
            overlooks rows if the node and the database have different time zones.",
        remedy: "Nacos 3.1.1 fixes the scan. Set serverTimezone in the JDBC URL to the time zone of the database.",
        source: "https://github.com/alibaba/nacos/pull/13861",
        affected: &[Releases { kind: "nacos", versions: [3, 1, 0]..[3, 1, 1] }],
        scenarios: &["killed-before-notifying", "majority-down"],
        symptoms: &CONFIGURATIONS_DIFFER,
    },
    Cause {
        finding: "After a node fails, the nodes serve different configurations.",
        explanation: "A publish is acknowledged even if its Raft write has failed. This is the likely cause according \
            to the source code, but it has not been confirmed by a test.",
        remedy: "r-nacos 0.8.10 has the same code.",
        source: "https://github.com/nacos-group/r-nacos/blob/v0.8.8/src/raft/cluster/route.rs",
        affected: &[Releases { kind: "rnacos", versions: [0, 8, 8]..[0, 8, 11] }],
        scenarios: &[
            "half-partition",
            "leader-dead",
            "leader-isolated",
            "majority-down",
            "node-frozen",
            "one-by-one-restart",
        ],
        symptoms: &CONFIGURATIONS_DIFFER,
    },
];

/// The known cause of a symptom in a scenario on a cluster of these nodes.
pub fn cause(nodes: &[TargetNode], scenario: &str, symptom: Symptom<'_>) -> Option<&'static Cause> {
    CAUSES.iter().find(|cause| {
        let is_affected = cause.affected.iter().any(|releases| releases.run_on(nodes));
        is_affected && cause.scenarios.contains(&scenario) && cause.symptoms.contains(&symptom)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(kind: &str, version: &str) -> [TargetNode; 1] {
        [TargetNode { kind: kind.into(), version: version.into(), ..TargetNode::default() }]
    }

    #[test]
    fn a_cause_applies_only_to_the_versions_that_have_it() {
        let has_cause =
            |version| cause(&nodes("nacos", version), "all-restart", Symptom::Violation("no-lost-instance")).is_some();
        assert!(["2.3.2", "v2.5.4", "3.1.0", "3.2.4-slim"].into_iter().all(has_cause));
        assert!(!["1.4.1", "2.5.5", "3.3.0", "unknown"].into_iter().any(has_cause));
        assert!(cause(&nodes("tandem", "2.3.2"), "all-restart", Symptom::SlowRecovery).is_none());
        assert!(cause(&nodes("nacos", "2.3.2"), "node-frozen", Symptom::SlowRecovery).is_none());
    }

    #[test]
    fn a_cluster_does_not_support_what_one_member_does_not_support() {
        let mixed = [nodes("tandem", "0.4.0"), nodes("nacos", "2.3.2")].concat();
        assert!(unsupported(&mixed, "restore-database").is_some());
        assert_eq!(unsupported(&mixed, "new-address"), None);
        assert_eq!(unsupported(&nodes("tandem", "0.4.0"), "restore-database"), None);
        assert!(unsupported(&nodes("rnacos", "0.8.8"), "new-address").is_some());
    }
}
