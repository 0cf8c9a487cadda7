//! Clusters of Nacos 2.x or 3.x that Tandem nodes may join. Their members share a database with the official tables, an
//! identity, and the version (`compat/spec/members-2.md`).

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::Result;

use super::launcher::Launcher;
use super::mariadb::{MariaDb, PLATFORM};
use super::network::Endpoint;
use super::obtain::find_launchers;
use super::options::COMPAT;
use super::setup::Setup;
use super::spec::Kind;
use super::{Cluster, LaunchOptions, Node, NodeKind, TargetSpec};

pub(super) const MEMBER_OF: &str = "tandem.cluster.nacos";

/// The Raft group of persistent instances from Nacos 2.0 on.
const GROUP: &str = "naming_persistent_service_v2";

/// Whether a target has several nodes, and real Nacos 2.x or 3.x among them.
pub fn is_cluster(spec: &TargetSpec) -> bool {
    spec.node_count() > 1 && spec.later_nacos().is_some()
}

/// Whether a target is such a cluster. Official nodes alone keep their embedded storage, unless a database is asked for.
pub(super) fn is_meant(spec: &TargetSpec, options: &LaunchOptions) -> bool {
    is_cluster(spec) && (options.with_mariadb || !spec.is_all_nacos()) || former_version(spec, options).is_some()
}

/// The version of Nacos that a cluster of only Tandem nodes came from, if a property names one.
fn former_version<'a>(spec: &TargetSpec, options: &'a LaunchOptions) -> Option<&'a String> {
    options.properties.get(MEMBER_OF).filter(|it| spec.is_all_tandem() && spec.node_count() > 1 && !it.is_empty())
}

/// The options that all members have in common.
#[derive(Debug, Clone, Default)]
pub(super) struct Shared {
    properties: BTreeMap<String, String>,
    setup: Option<Setup>,
}

/// Starts the database, unless the options name one, and gives the cluster the properties of all its nodes.
pub(super) async fn share(
    cluster: &mut Cluster,
    spec: &TargetSpec,
    launchers: &[Arc<Launcher>],
    options: &LaunchOptions,
) -> Result<()> {
    let mut former = Vec::new();
    if let Some((version, guard)) = former_version(spec, options).zip(cluster.guard.as_ref()) {
        // The tables are those that the official nodes have left behind.
        former = find_launchers(&TargetSpec::of(1, Kind::Nacos(Some(version.clone()))), options, guard).await?;
    }
    let official = launchers
        .iter()
        .chain(&former)
        .find_map(|it| if let Launcher::Nacos(nacos) = &**it { Some(nacos) } else { None });
    let Some(nacos) = official else { return Ok(()) };
    let mut shared = options.clone();
    shared.share_identity();
    shared.stand_in_for(&nacos.version);
    shared.open_to_operators();
    shared.keep_old_apis();
    // Nodes that start together cannot ask each other for the version. A node that starts later asks the others.
    if launchers.iter().any(|launcher| matches!(**launcher, Launcher::Tandem(_))) {
        shared.properties.entry(MEMBER_OF.to_owned()).or_insert_with(|| nacos.version.clone());
    }
    if !options.properties.contains_key(PLATFORM) {
        let host = cluster.fabric.as_ref().map(|fabric| fabric.address(Endpoint::Clients));
        cluster.database = Some(MariaDb::start_with(nacos.schema()?, host, &mut shared).await?);
    }
    cluster.shared = Some(Shared { properties: shared.properties, setup: shared.setup });
    Ok(())
}

impl Cluster {
    /// Whether official nodes need a majority of their own. They do for their embedded storage, in which Tandem nodes
    /// take no part (`compat/spec/membership.md` §8).
    pub fn needs_official_majority(&self) -> bool {
        self.shared.is_none()
    }

    /// Whether the members speak the protocol of Nacos 2.x or 3.x with each other.
    pub fn is_nacos_2(&self) -> bool {
        self.shared.is_some() || self.nodes.iter().any(|node| node.kind == NodeKind::Nacos && node.serves_grpc())
    }

    /// Whether the cluster is known to offer no locks. One that came from Nacos 2.x has none before `finish`.
    pub fn lacks_locks(&self) -> bool {
        let came_from = self.shared.as_ref().and_then(|shared| shared.properties.get(MEMBER_OF));
        came_from.is_some_and(|version| version.starts_with("2.")) || self.nodes.iter().any(Node::lacks_locks)
    }

    /// The Raft group of persistent instances.
    pub fn raft_group(&self) -> &'static str {
        if self.is_nacos_2() { GROUP } else { tandem_client::raft::GROUP }
    }

    /// The kind of a further node. In such a cluster, real Nacos without a version is of the cluster's version.
    pub(super) fn with_version(&self, kind: &Kind) -> Kind {
        match (kind, &self.shared) {
            (Kind::Nacos(None), Some(shared)) => Kind::Nacos(shared.properties.get(COMPAT).cloned()),
            _ => kind.clone(),
        }
    }

    /// The options of a node, with what all members share.
    pub(super) fn with_shared(&self, options: &LaunchOptions) -> LaunchOptions {
        let Shared { mut properties, setup } = self.shared.clone().unwrap_or_default();
        properties.extend(options.properties.clone());
        LaunchOptions { properties, setup: options.setup.clone().or(setup), ..options.clone() }
    }
}
