//! The protocol of Nacos 2.x ([`tandem_nacos2`]): whole clients, and the official Raft groups for persistent data.

use std::sync::{Arc, OnceLock};

use anyhow::Context as _;
use futures::future::{BoxFuture, join_all};
use tandem_common::compat::{Behaviour, Version};
use tandem_common::telemetry::alarm::Alarm;
use tandem_config::notices::Messenger;
use tandem_database::Database;
use tandem_nacos2::watch::Watch;
use tandem_nacos2::{Membership, Parts, survey};
use tandem_naming::health_check::HealthCheck;
use tandem_persistent::backup::Source;
use tandem_persistent::locks::{LockOperation, LockTable};
use tandem_persistent::member::RaftHost;
use tandem_settings::auth::Access;

use super::{LockOutcome, Replication, still_starting};
use crate::Node;
use crate::connections::Balancing;

#[derive(Debug)]
pub(super) struct Nacos2Replication {
    version: Version,
    membership: OnceLock<Arc<Membership>>,
    /// What the node knows about the time zone of the other members.
    watch: OnceLock<Arc<Watch>>,
}

impl Nacos2Replication {
    pub(super) fn new(version: Version) -> Self {
        Nacos2Replication { version, membership: OnceLock::new(), watch: OnceLock::new() }
    }

    async fn watch_members(&self, node: &Node, database: Arc<Database>) {
        let members = Arc::clone(&node.members);
        let watch = Watch::begin(&node.settings, members, database).await;
        // An official member would take a report for a sign that this node serves.
        join_all(watch.tandem_members().iter().map(|address| node.reporter.introduce(address))).await;
        let (watch, this) = (Arc::clone(self.watch.get_or_init(|| watch.into())), node.this.clone());
        node.tasks.spawn("time zone of members", async move {
            watch.run(|| this.upgrade().map(|node| node.present_settings())).await;
        });
    }
}

impl Replication for Nacos2Replication {
    fn start<'a>(&'a self, node: &'a Node) -> BoxFuture<'a, anyhow::Result<()>> {
        Box::pin(async move {
            let database = node.open_database().await?;
            node.await_right_to_replicate().await?;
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
            node.start_reporter();
            node.start_services(database).await?;
            node.distro.replicate(&node.tasks, Arc::clone(&node.status)).await;
            membership.join(&node.settings, &node.status, &node.tasks).await
        })
    }

    fn raft<'a>(&'a self, _: &'a Node) -> Option<&'a RaftHost> {
        self.membership.get().map(|membership| membership.groups().host())
    }

    fn share_checks(&self, checks: HealthCheck) -> HealthCheck {
        match self.membership.get() {
            Some(membership) => checks.by_address(Arc::clone(membership.groups()) as _),
            None => checks,
        }
    }

    fn messenger(&self) -> Option<Arc<dyn Messenger>> {
        self.membership.get().map(|membership| membership.messenger())
    }

    fn reconfigure(&self, access: &Access) {
        self.membership.get().inspect(|membership| membership.set_identity(access.identity.clone()));
    }

    fn take_leave(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            if let Some(membership) = self.membership.get() {
                membership.hand_over().await;
            }
        })
    }

    /// A group stops at an entry that it cannot read.
    fn unreadable(&self, _: &Node) -> Option<String> {
        None
    }

    fn changes_kind(&self) -> bool {
        self.membership.get().is_some_and(|membership| membership.wants_restart())
    }

    /// Clients travel by one of two ports, and the members are asked at the other.
    fn has_majority_elsewhere<'a>(&'a self, node: &'a Node) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            let Some((watch, membership)) = self.watch.get().zip(self.membership.get()) else { return false };
            if node.members.owns_by_address() {
                return node.lacks_majority() && watch.has_majority_elsewhere(&node.settings).await;
            }
            node.has_isolation_alarm()
                && membership.members_without(Alarm::Isolated.name()).await * 2 > node.members.all().len()
        })
    }

    fn backup<'a>(&'a self, node: &'a Node) -> BoxFuture<'a, anyhow::Result<Source>> {
        Box::pin(async move {
            let groups = self.membership.get().context("this node is still starting")?.groups();
            groups.backup(node.database()?, node.settings.address()).await
        })
    }

    fn has_locks(&self) -> bool {
        self.version.has(Behaviour::Locks)
    }

    fn obstacle_to_lock_owners(&self, _: &Node) -> Option<String> {
        let version = self.version;
        Some(format!(
            "a cluster of Nacos {version} does not support locks with owners: complete the migration with \
             `tandem-server finish` first"
        ))
    }

    fn look_at_locks(&self, _: &Node, look: &mut dyn FnMut(&LockTable)) {
        if let Some(membership) = self.membership.get() {
            membership.groups().look_at_locks(look);
        }
    }

    fn remove_expired_locks<'a>(&'a self, _: &'a Node) -> BoxFuture<'a, ()> {
        Box::pin(async {
            if let Some(membership) = self.membership.get() {
                membership.groups().remove_expired_locks().await;
            }
        })
    }

    fn lock<'a>(&'a self, _: &'a Node, key: &'a str, operation: &'a LockOperation) -> LockOutcome<'a> {
        Box::pin(async move {
            let is_done = self.membership.get().ok_or_else(still_starting)?.groups().lock(key, operation).await?;
            Ok(is_done.then(|| operation.grant().is_some().into()))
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
