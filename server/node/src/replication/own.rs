//! Distro for ephemeral instances, and one Raft group for persistent data. The group is the field [`Node::persistent`].
//!
//! A member that lacks the clients of the others says so by a note in its log.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use futures::future::BoxFuture;
use tandem_common::telemetry::logs::Seldom;
use tandem_config::notices::Messenger;
use tandem_database::Database;
use tandem_nacos2::Membership;
use tandem_nacos2::watch::remembered_zone;
use tandem_naming::health_check::HealthCheck;
use tandem_persistent::backup::Source;
use tandem_persistent::locks::{LockOperation, LockTable};
use tandem_persistent::member::{Dependencies, GroupMember, RaftHost, Stored};
use tandem_settings::auth::Access;

use super::{LockOutcome, Replication, still_starting};
use crate::Node;
use crate::health::REMINDER;

/// Time between two questions to members that have not reported, and between two reads of the certificates.
const SURVEY_PERIOD: Duration = Duration::from_secs(5);
/// The beginning of the names of the notes about isolation. The address of a member follows.
const ISOLATED: &str = "isolated.";

#[derive(Debug)]
pub(super) struct OwnReplication;

impl Replication for OwnReplication {
    fn start<'a>(&'a self, node: &'a Node) -> BoxFuture<'a, anyhow::Result<()>> {
        Box::pin(async move {
            node.reporter.survey().await;
            if let Some(why) = node.members.later_nacos() {
                anyhow::bail!(why);
            }
            let stored = Stored::open(&node.settings, &node.members).await?;
            if !node.settings.standalone {
                node.start_reporter();
            }
            let database = node.open_database().await?;
            // Old rows of a cluster that has finished are dated in this zone.
            remembered_zone(&node.settings.home).inspect(|offset_s| database.follow_zone_of_members(*offset_s));
            node.await_right_to_replicate().await?;
            start_group(node, stored, &database).await?;
            if !node.settings.standalone {
                start_survey(node);
            }
            node.start_services(database).await?;
            node.distro.start(&node.tasks, Arc::clone(&node.status)).await;
            Ok(())
        })
    }

    fn raft<'a>(&'a self, node: &'a Node) -> Option<&'a RaftHost> {
        node.persistent.get().map(|group| group.host())
    }

    fn share_checks(&self, checks: HealthCheck) -> HealthCheck {
        checks
    }

    fn messenger(&self) -> Option<Arc<dyn Messenger>> {
        None
    }

    fn reconfigure(&self, _: &Access) {}

    fn take_leave(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }

    fn unreadable(&self, node: &Node) -> Option<String> {
        node.persistent.get()?.writer.unreadable()
    }

    fn changes_kind(&self) -> bool {
        false
    }

    /// Keeps the note of this node in line with its alarm. The fault is its own if it has one, and a majority has none.
    fn has_majority_elsewhere<'a>(&'a self, node: &'a Node) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            let Some(group) = node.persistent.get() else { return false };
            let (own, is_raised) = ([ISOLATED, node.members.self_address()].concat(), node.has_isolation_alarm());
            if group.writer.note(&own).is_some() != is_raised
                && let Err(error) = group.writer.change_note(&own, is_raised.then_some("true")).await
            {
                tracing::debug!(%error, "the record of this node's isolation could not be updated yet");
                return false;
            }
            is_raised && {
                let peers = node.members.peers();
                let spared =
                    peers.iter().filter(|peer| group.writer.note(&[ISOLATED, &peer.address].concat()).is_none());
                spared.count() * 2 > peers.len() + 1
            }
        })
    }

    fn backup<'a>(&'a self, node: &'a Node) -> BoxFuture<'a, anyhow::Result<Source>> {
        Box::pin(async move {
            let database = node.database()?;
            let group = node.persistent.get().context("this node is still starting")?;
            Source::of_node(group, database, node.settings.address()).await
        })
    }

    fn has_locks(&self) -> bool {
        true
    }

    fn obstacle_to_lock_owners(&self, node: &Node) -> Option<String> {
        let peers = node.members.peers();
        let member = peers.iter().find(|peer| peer.lacks_lock_owners())?;
        Some(format!(
            "the member {} does not support locks with owners: replace it with Tandem 0.3.0 or later",
            member.address
        ))
    }

    fn look_at_locks(&self, node: &Node, look: &mut dyn FnMut(&LockTable)) {
        if let Some(group) = node.persistent.get() {
            group.writer.look_at_locks(look);
        }
    }

    fn remove_expired_locks<'a>(&'a self, node: &'a Node) -> BoxFuture<'a, ()> {
        Box::pin(async {
            if let Some(group) = node.persistent.get() {
                group.writer.remove_expired_locks().await;
            }
        })
    }

    fn lock<'a>(&'a self, node: &'a Node, key: &'a str, operation: &'a LockOperation) -> LockOutcome<'a> {
        Box::pin(async move { node.persistent.get().ok_or_else(still_starting)?.writer.lock(key, operation).await })
    }

    fn state_fields(&self) -> Vec<(&'static str, String)> {
        Vec::new()
    }

    fn balancing(&self) -> Option<&Membership> {
        None
    }
}

async fn start_group(node: &Node, stored: Stored, database: &Arc<Database>) -> anyhow::Result<()> {
    let dependencies = Dependencies {
        settings: &node.settings,
        members: &node.members,
        callers: &node.callers,
        registry: &node.registry,
        switches: &node.switches,
        before_jraft: &node.before_jraft,
        database,
    };
    let member = GroupMember::start(stored, dependencies, &node.tasks).await?;
    node.naming.write_through(Arc::clone(&member.writer));
    node.naming.wait_for(Arc::clone(&member) as _);
    let catch_up = Arc::clone(&member).catch_up(Arc::clone(&node.members), Arc::clone(&node.status));
    // The log fills an embedded database.
    let waiting = (!database.is_shared())
        .then(|| (node.start_auth(Arc::clone(database)), node.start_configs(Arc::clone(database))));
    let tasks = node.tasks.clone();
    let admission = node.agreement.admission();
    node.tasks.spawn("raft catching up", async move {
        let is_complete = catch_up.await;
        let Some((start_auth, start_configs)) = waiting else { return };
        admission.await;
        let started = async {
            start_auth.await?;
            if is_complete {
                start_configs.await?;
            }
            anyhow::Ok(())
        };
        if let Err(error) = started.await {
            tasks.fail(format!("{error:#}"));
        }
    });
    node.persistent.get_or_init(|| member);
    Ok(())
}

fn start_survey(node: &Node) {
    let (reporter, tls) = (node.reporter.clone(), node.members.tls().cloned());
    node.tasks.keep("unknown members and certificates", async move {
        let warning = Seldom::every(REMINDER);
        loop {
            tokio::time::sleep(SURVEY_PERIOD).await;
            reporter.survey().await;
            if let Some(Err(error)) = tls.as_ref().map(|tls| tandem_common::tasks::wait(|| tls.reload()))
                && warning.is_due()
            {
                tracing::warn!("the previous certificates stay in use, and the next start would fail: {error}");
            }
        }
    });
}
