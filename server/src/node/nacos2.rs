//! The node as a member of a Nacos 2.x or 3.x cluster ([`tandem_nacos2`]).

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::Context as _;
use tandem_cluster::lookup;
use tandem_common::compat::Version;
use tandem_common::settings::sources::Sources;
use tandem_database::Database;
use tandem_nacos2::survey::Cluster;
use tandem_nacos2::{Groups, Membership, Parts};
use tandem_persistent::backup::Source;

use super::Node;

/// The variable of `tandem.cluster.nacos`.
const VARIABLE: &str = "TANDEM_CLUSTER_NACOS";

/// Asks the listed members whether theirs is such a cluster. If so, its version is added to the variables: it decides
/// defaults, also those of authentication, so the settings must be read again.
///
/// # Errors
/// If the settings or the home cannot be read.
pub async fn find(sources: &Sources, environment: &mut BTreeMap<String, String>) -> anyhow::Result<Option<Cluster>> {
    let (settings, stated) = (sources.settings()?, sources.compat()?.member_of());
    // The node reports a list that it cannot read.
    let listed = lookup::listed(&settings).unwrap_or_default();
    let cluster = Cluster::find(&settings, stated, &listed).await?;
    if let Some(version) = cluster.as_ref().map(|it| it.version).filter(|it| stated.is_none() && it.is_joinable()) {
        environment.insert(VARIABLE.to_owned(), version.to_string());
    }
    Ok(cluster)
}

impl Node {
    /// The Raft groups of such a cluster.
    pub(crate) fn groups(&self) -> Option<&Arc<Groups>> {
        self.membership.get().map(|membership| membership.groups())
    }

    /// Whether this node leads the Raft group of persistent instances.
    pub(crate) fn is_leader(&self) -> bool {
        self.persistent.get().is_some_and(|it| it.is_leader()) || self.groups().is_some_and(|it| it.is_leader())
    }

    /// Why this node applies no changes of persistent data.
    pub(crate) fn storage_trouble(&self) -> Option<String> {
        self.persistent.get().and_then(|member| member.trouble()).or_else(|| self.groups()?.trouble())
    }

    /// The persistent data of this node, from whichever groups it has.
    pub(crate) async fn backup_source(&self) -> anyhow::Result<Source> {
        let (database, address) = (self.database()?, self.settings.address());
        let Some(groups) = self.groups() else {
            return Source::of_node(self.persistent.get().context("this node still starts")?, database, address).await;
        };
        anyhow::ensure!(groups.is_current().await, "no leader has confirmed that this node has all persistent data");
        tandem_common::tasks::wait(|| {
            Source::of_registry(&self.registry, &self.switches.get(), database.view()?, address)
        })
    }

    /// Starts the parts in place of Distro, the reports and the Raft group of Nacos 1.4.
    pub(super) async fn start_as_member(&self, version: Version) -> anyhow::Result<()> {
        let database = Database::open_beside(&self.settings, &self.tasks, Some(version)).await?;
        anyhow::ensure!(self.database.set(Arc::clone(&database)).is_ok(), "this node was started twice");
        let parts = Parts {
            members: Arc::clone(&self.members),
            callers: Arc::clone(&self.callers),
            registry: Arc::clone(&self.registry),
            clients: self.distro.shared_clients(),
            switches: Arc::clone(&self.switches),
            configs: Arc::clone(&self.configs),
        };
        let opened = Membership::open(version, &self.settings, parts, &self.tasks).await?;
        let membership = self.membership.get_or_init(|| opened);
        self.naming.write_through(Arc::clone(membership.groups()));
        self.start_services(database).await?;
        membership.join(&self.settings, &self.status, &self.tasks).await
    }
}
