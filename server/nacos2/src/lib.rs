//! A node as a member of a Nacos 2.x or 3.x cluster (compat/spec/members-2.md). This crate translates between that
//! protocol and the parts of the node. All members speak it with each other, also after the last official one has left.
//!
//! # Layout
//! - [`survey`]: recognises such a cluster, and says why a node cannot join it; `questions`: its requests
//! - [`comparison`]: the differences between this node and the members; [`watch`]: the same while it runs
//! - `port`: takes the calls of members; `link`: makes them; [`payload`]: their envelope, which clients use too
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
pub mod payload;
mod port;
mod questions;
mod reports;
pub mod survey;
pub mod watch;

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};

use anyhow::Context as _;
use tandem_cluster::callers::Callers;
use tandem_cluster::members::Members;
use tandem_cluster::readiness::Status;
use tandem_common::compat::Version;
use tandem_common::listener;
use tandem_common::settings::Settings;
use tandem_common::tasks::{self, Tasks};
use tandem_config::Configs;
use tandem_naming::clients::Clients;
use tandem_naming::registry::Registry;
use tandem_naming::switches::Switches;
use tokio_util::task::AbortOnDropHandle;

use self::distro::Distro;
pub use self::groups::Groups;
pub use self::groups::stored::Stored;
use self::link::{Links, PORT_OFFSET};
use self::reports::Reporter;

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
pub struct Membership {
    parts: Parts,
    links: Arc<Links>,
    distro: Distro,
    groups: Arc<Groups>,
    balancer: OnceLock<Box<dyn balance::Balancer>>,
    reporter: Reporter,
    wants_restart: OnceLock<()>,
}

impl std::fmt::Debug for Membership {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Membership").field("version", &self.links.version).finish_non_exhaustive()
    }
}

impl Membership {
    /// Loads the stored data and takes part in the Raft groups. Members count the node as down until [`Self::join`].
    ///
    /// # Errors
    /// One sentence about the Raft port or the disk.
    pub async fn open(version: Version, settings: &Settings, parts: Parts, tasks: &Tasks) -> anyhow::Result<Arc<Self>> {
        let groups = Groups::open(settings, &parts, &survey::folder(&settings.home), tasks).await?;
        let links = Arc::new(Links::new(version, settings.identity.clone()));
        let distro = Distro::new(parts.clone(), Arc::clone(&links), settings.naming.expire_instance);
        Ok(Arc::new(Membership {
            parts,
            links,
            distro,
            groups,
            balancer: OnceLock::new(),
            reporter: Reporter::new(settings),
            wants_restart: OnceLock::new(),
        }))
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
        let port = settings.port.checked_add(PORT_OFFSET).context("server.port is too high for a port for members")?;
        let listener = listener::listen(settings.listen, port).with_context(|| {
            format!("cannot listen on port {port}, where members call each other (server.port + 1001)")
        })?;
        tasks.keep("port for members", port::serve(Arc::clone(self), listener));
        let this = Arc::clone(self);
        tasks.keep("calls to members", async move {
            let Membership { distro, groups, .. } = &*this;
            tokio::join!(
                this.call_members(),
                distro.run(),
                groups.remind_returning_members(&this.reporter.member_starts),
                groups.rescue_overrides()
            );
        });
        let (this, own, all) = (Arc::clone(self), settings.clone(), tasks.clone());
        tasks.keep("finish", async move { this.finish(&own, &all).await });
        let (groups, ready) = (Arc::clone(&self.groups), Arc::clone(status));
        tasks.spawn("raft catching up", async move {
            while !groups.is_current().await {}
            tracing::info!("persistent data is here");
            ready.consensus_is_ready();
        });
        self.distro.load().await;
        status.data_is_ready();
        Ok(())
    }

    /// Keeps a task for each other member.
    async fn call_members(self: &Arc<Self>) {
        let (members, mut running) = (&self.parts.members, HashMap::new());
        let mut changes = members.subscribe();
        loop {
            for (address, task) in running.extract_if(|address: &String, _| !members.is_member(address)) {
                drop(task);
                self.distro.forget(&address);
                self.links.forget(&address);
            }
            for peer in members.peers() {
                let this = Arc::clone(self);
                running.entry(peer.address.clone()).or_insert_with(|| {
                    AbortOnDropHandle::new(tasks::spawn(async move {
                        let reporting = this.reporter.send(&this.parts.members, &this.links, &peer.address);
                        tokio::join!(this.distro.serve(&peer.address), reporting)
                    }))
                });
            }
            // The sender lives as long as the members.
            let _ = changes.changed().await;
        }
    }

    /// Takes the writes to persistent data.
    pub fn groups(&self) -> &Arc<Groups> {
        &self.groups
    }

    /// Tells members about changed configurations.
    pub fn messenger(&self) -> Arc<dyn tandem_config::notices::Messenger> {
        Arc::clone(&self.links) as _
    }

    /// Replaces the header by which members know each other.
    pub fn set_identity(&self, identity: Option<(String, String)>) {
        *self.links.identity.write() = identity;
    }

    /// Sends the last changes and the last report. Call it after the last client was served.
    pub async fn hand_over(&self) {
        tokio::join!(self.distro.hand_over(), self.groups.remind_successor());
        reports::send_last(&self.parts.members, &self.links).await;
    }
}
