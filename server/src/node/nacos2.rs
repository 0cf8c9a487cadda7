//! The node as a member of a Nacos 2.x or 3.x cluster ([`tandem_nacos2`]).

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::Context as _;
use tandem_cluster::lookup;
use tandem_common::compat::Version;
use tandem_common::settings::Settings;
use tandem_common::settings::auth::Access;
use tandem_common::settings::safeguards::Safeguards;
use tandem_common::settings::sources::Sources;
use tandem_database::Database;
use tandem_nacos2::survey::Cluster;
use tandem_nacos2::watch::Watch;
use tandem_nacos2::{Groups, Membership, Parts};
use tandem_persistent::backup::Source;

use super::Node;
use crate::connections::Balancing;

/// The variable of `tandem.cluster.nacos`.
const VARIABLE: &str = "TANDEM_CLUSTER_NACOS";

/// Asks the listed members whether theirs is such a cluster. If so, its version is added to the variables: it decides
/// defaults, also those of authentication, so the settings must be read again.
///
/// # Errors
/// If the settings or the home cannot be read.
pub async fn find(sources: &Sources, environment: &mut BTreeMap<String, String>) -> anyhow::Result<Option<Cluster>> {
    let (mut settings, stated) = (sources.settings()?, sources.compat()?.member_of());
    lookup::take_listed_name(&mut settings);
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
        self.membership().map(|membership| membership.groups())
    }

    pub(crate) fn membership(&self) -> Option<&Arc<Membership>> {
        self.membership.get()
    }

    /// The offset from UTC at which official members write times, seconds.
    pub(crate) fn zone_of_members(&self) -> Option<i32> {
        self.watch.get()?.zone_s()
    }

    /// The settings with the changes to authentication since the start.
    fn present_settings(&self) -> (Settings, Safeguards) {
        let (mut settings, mut safeguards) = (self.settings.clone(), self.safeguards.clone());
        if let Some(Access { auth, identity }) = self.changed_access.lock().clone() {
            (settings.auth, settings.identity, safeguards.open_side) = (auth, identity, *self.open_side.lock());
        }
        (settings, safeguards)
    }

    async fn watch_members(&self, version: Version, database: &Arc<Database>) {
        let (members, database) = (Arc::clone(&self.members), Arc::clone(database));
        let watch = Watch::begin((&self.settings, &self.safeguards), version, members, database).await;
        let (watch, this) = (Arc::clone(self.watch.get_or_init(|| watch.into())), self.this.clone());
        self.tasks.spawn("settings of members", async move {
            watch.run(|| this.upgrade().map(|node| node.present_settings())).await;
        });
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
        self.watch_members(version, &database).await;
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
        membership.balance_by(Box::new(Balancing(self.this.clone())));
        self.naming.write_through(Arc::clone(membership.groups()));
        self.start_services(database).await?;
        membership.join(&self.settings, &self.status, &self.tasks).await
    }
}
