//! What the members of a Nacos 2.x or 3.x cluster share when Tandem nodes may be among them: a database with the official
//! tables, an identity, and the version (`compat/spec/members-2.md`).

use std::sync::Arc;

use anyhow::Result;

use super::launch::Launcher;
use super::mariadb::{MariaDb, PLATFORM};
use super::network::Endpoint;
use super::spec::{Kind, is_first_generation};
use super::{Cluster, LaunchOptions, TargetSpec};

const MEMBER_OF: &str = "tandem.cluster.nacos";

/// Whether a target is such a cluster. Official nodes alone keep their embedded storage, unless a database is asked for.
pub(super) fn is_meant(spec: &TargetSpec, options: &LaunchOptions) -> bool {
    let is_later = |kind: &Kind| matches!(kind, Kind::Nacos(Some(version)) if !is_first_generation(version));
    spec.node_count() > 1 && spec.node_kinds().any(is_later) && (options.with_mariadb || !spec.is_all_nacos())
}

/// Starts the database, unless the options name one, and gives the cluster the properties of all its nodes.
pub(super) async fn share(cluster: &mut Cluster, launchers: &[Arc<Launcher>], options: &LaunchOptions) -> Result<()> {
    let official = launchers.iter().find_map(|it| if let Launcher::Nacos(nacos) = &**it { Some(nacos) } else { None });
    let Some(nacos) = official else { return Ok(()) };
    let mut shared = options.clone();
    shared.share_identity();
    shared.stand_in_for(&nacos.version);
    shared.open_to_operators();
    shared.keep_old_apis();
    // Nodes that start together cannot ask each other. One that comes later asks its members.
    if launchers.iter().any(|launcher| matches!(**launcher, Launcher::Tandem(_))) {
        shared.properties.entry(MEMBER_OF.to_owned()).or_insert_with(|| nacos.version.clone());
    }
    if !options.properties.contains_key(PLATFORM) {
        let host = cluster.fabric.as_ref().map(|fabric| fabric.address(Endpoint::Clients));
        cluster.database = Some(MariaDb::start_with(nacos.schema()?, host, &mut shared).await?);
    }
    cluster.shared = Some(shared.properties);
    Ok(())
}

impl Cluster {
    /// The options of a node, with what all members share.
    pub(super) fn with_shared(&self, options: &LaunchOptions) -> LaunchOptions {
        let mut properties = self.shared.clone().unwrap_or_default();
        properties.extend(options.properties.clone());
        LaunchOptions { properties, ..options.clone() }
    }
}
