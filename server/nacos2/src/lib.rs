//! A node as a member of a Nacos 2.x or 3.x cluster (compat/spec/members-2.md). This crate translates between that
//! protocol and the parts of the node. Tandem members speak their own protocols with each other where they can:
//!
//! | data | between Tandem members beside official ones | once no official member is left |
//! |---|---|---|
//! | gRPC clients | Tandem's logs of clients | the same |
//! | instances with heartbeats, reports | this protocol | Tandem's ([`Members::owns_by_address`]) |
//! | persistent data | the official Raft groups | the same, so that an official member can return |
//!
//! # Layout
//! - [`survey`]: recognises such a cluster, and says why a node cannot join it; `questions`: its requests
//! - [`comparison`]: the differences between a node and its members, in any kind of cluster
//! - [`watch`]: the time zone of the members
//! - `protocol`: all but the Raft groups; `port`: takes the calls of members; `link`: makes them
//! - `reports`: the state of members; `notices`: changed configurations; [`balance`]: their gRPC clients
//! - `distro`: ephemeral instances; `groups`: persistent data; `instances`: the names and fields that both have
//! - [`finish`]: turns the cluster into an ordinary one
//! - `hessian`: the encoding of the groups; [`fuzz`]: its fuzz target

pub mod balance;
pub mod comparison;
mod distro;
pub mod finish;
pub mod fuzz;
mod groups;
mod hessian;
mod instances;
mod link;
mod notices;
mod port;
mod protocol;
mod questions;
mod reports;
pub mod survey;
pub mod watch;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::Context as _;
use tandem_cluster::callers::Callers;
use tandem_cluster::members::Members;
use tandem_cluster::readiness::Status;
use tandem_common::compat::Version;
use tandem_common::listener;
use tandem_common::tasks::Tasks;
use tandem_config::Configs;
use tandem_naming::clients::Clients;
use tandem_naming::registry::Registry;
use tandem_naming::switches::Switches;
use tandem_settings::Settings;

pub use self::groups::Groups;
pub use self::groups::stored::Stored;
use self::link::PORT_OFFSET;
pub use self::protocol::MemberProtocol;

/// Time between two questions whether this node has caught up with the groups.
const CATCH_UP_PAUSE: Duration = Duration::from_millis(50);

/// The parts of a node that a member works with.
#[derive(Debug, Clone)]
#[allow(missing_docs, reason = "the types explain them")]
pub struct Parts {
    pub members: Arc<Members>,
    pub callers: Arc<Callers>,
    pub registry: Arc<Registry>,
    pub clients: Arc<Clients>,
    pub switches: Arc<Switches>,
    pub configs: Arc<OnceLock<Arc<Configs>>>,
}

/// This node as a member.
#[derive(Debug)]
pub struct Membership {
    protocol: Arc<MemberProtocol>,
    groups: Arc<Groups>,
    wants_restart: OnceLock<()>,
}

impl Membership {
    /// Loads the stored data and takes part in the Raft groups. Members count the node as down until [`Self::join`].
    ///
    /// # Errors
    /// One sentence about the Raft port or the disk.
    pub async fn open(version: Version, settings: &Settings, parts: Parts, tasks: &Tasks) -> anyhow::Result<Arc<Self>> {
        let groups = Groups::open(version, settings, &parts, &survey::folder(&settings.home), tasks).await?;
        let protocol = MemberProtocol::new(version, settings, parts);
        Ok(Arc::new(Membership { protocol, groups, wants_restart: OnceLock::new() }))
    }

    /// Opens the port for members, reports to them, and loads their clients. `status` learns when the groups have
    /// caught up.
    ///
    /// # Errors
    /// One sentence about the port.
    pub async fn join(
        self: &Arc<Self>,
        settings: &Settings,
        status: &Arc<Status>,
        tasks: &Tasks,
    ) -> anyhow::Result<()> {
        let port = settings
            .port
            .checked_add(PORT_OFFSET)
            .context("server.port is too high, because members use the port server.port + 1001")?;
        let listener = listener::listen(settings.listen, port).with_context(|| {
            format!("cannot listen on port {port}, which members use to call each other (server.port + 1001)")
        })?;
        tasks.keep("port for members", port::serve(Arc::clone(&self.protocol), listener));
        tasks.keep("calls to members", Arc::clone(&self.protocol).run());
        let (groups, protocol) = (Arc::clone(&self.groups), Arc::clone(&self.protocol));
        tasks.keep("upkeep of overrides", async move {
            tokio::join!(groups.remind_returning_members(&protocol.reporter.member_starts), groups.rescue_overrides());
        });
        let (this, own, all) = (Arc::clone(self), settings.clone(), tasks.clone());
        tasks.keep("finish", async move { this.finish(&own, &all).await });
        let (groups, ready) = (Arc::clone(&self.groups), Arc::clone(status));
        tasks.spawn("raft catching up", async move {
            while !(groups.host().is_current().await && groups.host().begin_serving()) {
                tokio::time::sleep(CATCH_UP_PAUSE).await;
            }
            tracing::info!("persistent data is loaded");
            ready.consensus_is_ready();
        });
        self.protocol.load().await;
        status.data_is_ready();
        Ok(())
    }

    /// Takes the writes to persistent data.
    pub fn groups(&self) -> &Arc<Groups> {
        &self.groups
    }

    /// Tells members about changed configurations.
    pub fn messenger(&self) -> Arc<dyn tandem_config::notices::Messenger> {
        Arc::clone(&self.protocol.links) as _
    }

    /// Replaces the header by which members know each other.
    pub fn set_identity(&self, identity: Option<(String, String)>) {
        *self.protocol.links.identity.write() = identity;
    }

    /// How many other members respond at their port for members without this alarm.
    pub async fn members_without(&self, alarm: &str) -> usize {
        let MemberProtocol { parts, links, .. } = &*self.protocol;
        reports::ask_all(&parts.members, links).await.iter().filter(|it| !it.has_alarm(alarm)).count()
    }

    /// Sends the last changes and the last report. Call it after the last client was served.
    pub async fn hand_over(&self) {
        let MemberProtocol { parts, links, .. } = &*self.protocol;
        tokio::join!(self.protocol.hand_over_clients(), self.groups.remind_successor());
        reports::send_last(&parts.members, links).await;
    }
}
