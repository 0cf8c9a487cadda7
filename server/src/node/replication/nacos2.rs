//! The protocol of Nacos 2.x ([`tandem_nacos2`]): whole clients, and four Raft groups for persistent data.

use std::sync::{Arc, OnceLock};

use futures::future::BoxFuture;
use tandem_auth::sessions::Logouts;
use tandem_common::compat::Version;
use tandem_common::settings::Settings;
use tandem_common::settings::auth::Access;
use tandem_common::settings::safeguards::Safeguards;
use tandem_config::notices::Messenger;
use tandem_database::Database;
use tandem_nacos2::watch::Watch;
use tandem_nacos2::{Membership, Parts, survey};
use tandem_naming::health_check::HealthCheck;
use tandem_persistent::backup::Source;

use super::{RaftCommand, ReplicaState, Replication};
use crate::connections::Balancing;
use crate::node::Node;

const STARTING: &str = "this node still starts";

#[derive(Debug)]
pub(super) struct Nacos2Replication {
    version: Version,
    membership: OnceLock<Arc<Membership>>,
    /// What the node knows about the settings of the other members.
    watch: OnceLock<Arc<Watch>>,
}

impl Nacos2Replication {
    pub(super) fn new(version: Version) -> Self {
        Nacos2Replication { version, membership: OnceLock::new(), watch: OnceLock::new() }
    }

    async fn watch_members(&self, node: &Node, database: Arc<Database>) {
        let members = Arc::clone(&node.members);
        let watch = Watch::begin((&node.settings, &node.safeguards), self.version, members, database).await;
        let (watch, this) = (Arc::clone(self.watch.get_or_init(|| watch.into())), node.this.clone());
        node.tasks.spawn("settings of members", async move {
            watch.run(|| this.upgrade().map(|node| present_settings(&node))).await;
        });
    }
}

/// The settings with the changes to authentication since the start.
fn present_settings(node: &Node) -> (Settings, Safeguards) {
    let (mut settings, mut safeguards) = (node.settings.clone(), node.safeguards.clone());
    if let Some(Access { auth, identity }) = node.changed_access.lock().clone() {
        (settings.auth, settings.identity, safeguards.open_side) = (auth, identity, *node.open_side.lock());
    }
    (settings, safeguards)
}

impl Replication for Nacos2Replication {
    fn start<'a>(&'a self, node: &'a Node) -> BoxFuture<'a, anyhow::Result<()>> {
        Box::pin(async move {
            let database = node.open_database(Some(self.version)).await?;
            self.watch_members(node, Arc::clone(&database)).await;
            let parts = Parts {
                members: Arc::clone(&node.members),
                callers: Arc::clone(&node.callers),
                registry: Arc::clone(&node.registry),
                clients: node.distro.shared_clients(),
                switches: Arc::clone(&node.switches),
                configs: Arc::clone(&node.configs),
            };
            let opened = Membership::open(self.version, &node.settings, parts, &node.tasks).await?;
            let membership = self.membership.get_or_init(|| opened);
            membership.balance_by(Box::new(Balancing(node.this.clone())));
            node.naming.write_through(Arc::clone(membership.groups()));
            node.start_services(database).await?;
            membership.join(&node.settings, &node.status, &node.tasks).await
        })
    }

    /// The membership has it already: the owner of an address judges heartbeats.
    fn start_expiry(&self, _: &Node) {}

    fn share_checks(&self, checks: HealthCheck) -> HealthCheck {
        match self.membership.get() {
            Some(membership) => checks.by_address(Arc::clone(membership.groups()) as _),
            None => checks,
        }
    }

    fn messenger(&self) -> Option<Arc<dyn Messenger>> {
        self.membership.get().map(|membership| membership.messenger())
    }

    fn logouts(&self, _: &Node) -> Option<Arc<dyn Logouts>> {
        None
    }

    fn reconfigure(&self, access: &Access) {
        self.membership.get().inspect(|membership| membership.set_identity(access.identity.clone()));
    }

    /// The groups hand their leadership over when they stop.
    fn hand_over<'a>(&'a self, _: &'a Node) -> BoxFuture<'a, ()> {
        Box::pin(async {})
    }

    fn resign<'a>(&'a self, _: &'a Node) -> BoxFuture<'a, ()> {
        Box::pin(async {
            if let Some(membership) = self.membership.get() {
                membership.hand_over().await;
            }
        })
    }

    fn replica(&self, _: &Node) -> Option<ReplicaState> {
        self.membership.get().map(|membership| ReplicaState {
            lacks_leader: !membership.groups().have_leaders(),
            is_leader: membership.groups().is_leader(),
            trouble: membership.groups().trouble(),
            unreadable: None,
            foreign_member: None,
            other_settings: self.watch.get().and_then(|watch| watch.difference()),
            wants_restart: membership.wants_restart(),
        })
    }

    fn port_for_clients(&self) -> &'static str {
        "port for members"
    }

    /// The fault is this node's if a member says at its HTTP port that it reaches a majority.
    fn has_majority_elsewhere<'a>(&'a self, node: &'a Node) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            let Some(watch) = self.watch.get().filter(|_| node.lacks_majority()) else { return false };
            watch.has_majority_elsewhere(&node.settings).await
        })
    }

    fn backup<'a>(&'a self, node: &'a Node) -> BoxFuture<'a, anyhow::Result<Source>> {
        Box::pin(async move {
            let database = node.database()?;
            let groups = self.membership.get().ok_or_else(|| anyhow::anyhow!(STARTING))?.groups();
            anyhow::ensure!(
                groups.is_current().await,
                "no leader has confirmed that this node has all persistent data"
            );
            tandem_common::tasks::wait(|| {
                Source::of_registry(&node.registry, &node.switches.get(), database.view()?, node.settings.address())
            })
        })
    }

    fn maintain<'a>(&'a self, _: &'a Node, command: RaftCommand<'a>) -> BoxFuture<'a, Result<(), String>> {
        Box::pin(async move {
            let groups = self.membership.get().ok_or(STARTING)?.groups();
            groups.maintain(command.group, command.name, command.value).await
        })
    }

    fn state_fields(&self) -> Vec<(&'static str, String)> {
        let zone = self.watch.get().and_then(|watch| Some((survey::ZONE, watch.zone_s()?.to_string())));
        [(survey::MEMBER_OF, self.version.to_string())].into_iter().chain(zone).collect()
    }

    fn balancing(&self) -> Option<&Membership> {
        self.membership.get().map(|membership| &**membership)
    }
}
