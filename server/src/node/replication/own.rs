//! Distro for ephemeral instances, and one Raft group for persistent data. The group is the field [`Node::persistent`].
//!
//! Members share small facts as notes in its log: their logouts, and that they lack the clients of the others.

use std::sync::{Arc, Weak};
use std::time::Duration;

use anyhow::Context as _;
use futures::future::BoxFuture;
use tandem_auth::sessions::{LOGOUTS_MAX, Logouts};
use tandem_cluster::phase::Phase;
use tandem_cluster::reach::Reach;
use tandem_common::clock::now_ms;
use tandem_common::settings::auth::Access;
use tandem_common::telemetry::logs::Seldom;
use tandem_config::notices::Messenger;
use tandem_database::Database;
use tandem_nacos2::Membership;
use tandem_nacos2::watch::remembered_zone;
use tandem_naming::expiry::Expiry;
use tandem_naming::health_check::HealthCheck;
use tandem_persistent::backup::Source;
use tandem_persistent::entries::GROUP;
use tandem_persistent::member::{Dependencies, GroupMember, Stored};

use super::{RaftCommand, ReplicaState, Replication};
use crate::node::Node;
use crate::node::health::REMINDER;

/// Time between two questions to members that have not reported, and between two reads of the certificates.
const SURVEY_PERIOD: Duration = Duration::from_secs(5);
/// The beginning of the names of the notes about isolation. The address of a member follows.
const ISOLATED: &str = "isolated.";
/// The beginning of the names of the notes about logouts. A note's value is the expiry of its token.
const LOGOUT: &str = "logout.";
/// Expired notes that one logout removes.
const REMOVED_MAX: usize = 4;

#[derive(Debug)]
pub(super) struct OwnReplication;

impl Replication for OwnReplication {
    fn start<'a>(&'a self, node: &'a Node) -> BoxFuture<'a, anyhow::Result<()>> {
        Box::pin(async move {
            node.reporter.survey().await;
            if let Some(why) = node.members.later_nacos() {
                anyhow::bail!(why);
            }
            let stored = Stored::open_among(&node.settings, &node.members).await?;
            if !node.settings.standalone {
                node.start_reporter();
            }
            let database = node.open_database(node.compat.stated()).await?;
            // Old rows of a cluster that has finished are dated in this zone.
            remembered_zone(&node.settings.home).inspect(|offset_s| database.follow_zone_of_members(*offset_s));
            if let Some(version) = node.version_of_tables() {
                tracing::warn!("{}", version.advice("tables"));
            }
            start_group(node, stored, &database).await?;
            if !node.settings.standalone {
                start_survey(node);
            }
            node.start_services(database).await?;
            node.distro.start(&node.tasks, Arc::clone(&node.status)).await;
            Ok(())
        })
    }

    fn start_expiry(&self, node: &Node) {
        let (distro, members) = (Arc::clone(&node.distro), Arc::clone(&node.members));
        // A node that joins may be in its own ring without being in those of the others, and then gets no heartbeats.
        let responsible = move |service: &str| members.phase() == Phase::Serving && distro.responsible(service);
        let members = Arc::clone(&node.members);
        let health_is_replicated = Box::new(move || members.all_stream());
        let members = Arc::clone(&node.members);
        let expiry = Expiry::new(
            Arc::clone(&node.registry),
            Box::new(responsible),
            health_is_replicated,
            Arc::clone(&node.switches),
            node.settings.naming.expire_instance,
        )
        .local_while(move || members.reach() == Reach::Minority);
        node.tasks.keep("expiry", expiry.run(node.members.subscribe()));
    }

    fn share_checks(&self, checks: HealthCheck) -> HealthCheck {
        checks
    }

    fn messenger(&self) -> Option<Arc<dyn Messenger>> {
        None
    }

    fn logouts(&self, node: &Node) -> Option<Arc<dyn Logouts>> {
        Some(Arc::new(SharedLogouts(node.this.clone())))
    }

    fn reconfigure(&self, _: &Access) {}

    fn hand_over<'a>(&'a self, node: &'a Node) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            if let Some(group) = node.persistent.get() {
                group.hand_over(&node.members).await;
            }
            node.distro.flush().await;
        })
    }

    fn resign<'a>(&'a self, node: &'a Node) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            node.distro.flush().await;
            if let Some(group) = node.persistent.get() {
                group.resign(&node.members).await;
            }
        })
    }

    fn replica(&self, node: &Node) -> Option<ReplicaState> {
        node.persistent.get().map(|group| ReplicaState {
            lacks_leader: !group.has_leader(),
            is_leader: group.is_leader(),
            trouble: group.trouble(),
            unreadable: group.writer.unreadable(),
            foreign_member: group.foreign_member(),
            other_settings: None,
            wants_restart: group.wants_restart(),
        })
    }

    fn port_for_clients(&self) -> &'static str {
        "HTTP port"
    }

    /// Keeps the note of this node in line with its alarm. The fault is its own if it has one, and a majority has none.
    fn has_majority_elsewhere<'a>(&'a self, node: &'a Node) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            let Some(group) = node.persistent.get() else { return false };
            node.members.note_voters(group.voters());
            let (own, is_raised) = ([ISOLATED, node.members.self_address()].concat(), node.has_isolation_alarm());
            if group.writer.note(&own).is_some() != is_raised
                && let Err(error) = group.writer.change_note(&own, is_raised.then_some("true")).await
            {
                tracing::debug!(%error, "the note about the isolation of this node is not changed yet");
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
            let group = node.persistent.get().context("this node still starts")?;
            Source::of_node(group, database, node.settings.address()).await
        })
    }

    /// A standalone node makes snapshots, and otherwise answers as if it had no group.
    fn maintain<'a>(&'a self, node: &'a Node, command: RaftCommand<'a>) -> BoxFuture<'a, Result<(), String>> {
        Box::pin(async move {
            let is_ours = command.group.is_none_or(|group| group == GROUP);
            let is_possible = !node.settings.standalone || command.name == "doSnapshot";
            match (node.persistent.get().filter(|_| is_ours && is_possible), command.group) {
                (Some(raft), _) => raft.maintain(command.name, command.value).await,
                (None, Some(group)) => Err(format!("not this raft group : {group}")),
                (None, None) => Err(format!("Not support command : {}", command.name)),
            }
        })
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
    node.naming.join(Arc::clone(&member));
    let catch_up = Arc::clone(&member).catch_up(Arc::clone(&node.members), Arc::clone(&node.status));
    // The log fills an embedded database.
    let waiting = (!database.is_shared())
        .then(|| (node.start_auth(Arc::clone(database)), node.start_configs(Arc::clone(database))));
    let tasks = node.tasks.clone();
    node.tasks.spawn("raft catching up", async move {
        let is_complete = catch_up.await;
        let Some((start_auth, start_configs)) = waiting else { return };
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
                tracing::warn!("the former certificates stay in use, and the next start would fail: {error}");
            }
        }
    });
}

#[derive(Debug)]
struct SharedLogouts(Weak<Node>);

impl Logouts for SharedLogouts {
    fn contains(&self, login: &str) -> bool {
        self.0.upgrade().and_then(|node| node.persistent.get()?.writer.note(&[LOGOUT, login].concat())).is_some()
    }

    fn add<'a>(&'a self, login: &'a str, expires_s: i64) -> BoxFuture<'a, Result<(), String>> {
        Box::pin(async move {
            let writer = self.0.upgrade().and_then(|node| Some(Arc::clone(&node.persistent.get()?.writer)));
            let (writer, name) = (writer.ok_or("the node does not run")?, [LOGOUT, login].concat());
            let (expired, valid): (Vec<_>, Vec<_>) = writer.notes(LOGOUT).into_iter().partition(|(_, expiry)| {
                str::from_utf8(expiry).ok().and_then(|it| it.parse().ok()).is_none_or(|it: i64| it < now_ms() / 1000)
            });
            if valid.len() >= LOGOUTS_MAX {
                return Err(format!("there are {LOGOUTS_MAX} logouts already"));
            }
            writer.change_note(&name, Some(&expires_s.to_string())).await.map_err(|error| error.to_string())?;
            for (name, _) in expired.iter().take(REMOVED_MAX) {
                let _ = writer.change_note(name, None).await;
            }
            Ok(())
        })
    }
}
