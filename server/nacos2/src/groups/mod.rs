//! The four Raft groups of naming (compat/spec/members-2.md §5). This node votes and leads in them like an official
//! member, and keeps their entries and snapshots in the official form for good, so that one can always return.
//!
//! # Layout
//! - `group`: this node in one group; `machine`: its entries and snapshots
//! - `persistent`, `services`, `overrides`, `switches`: the records of each group; `beans`: objects that they share
//! - `writes`: turns the writes of this node into entries
//! - `upkeep`: the writes that no client asks for; `rescue`: those that undo a mistake of official members
//! - `stored`: the groups of a stopped node
//! - here: the port

mod beans;
mod group;
pub(crate) mod machine;
pub(crate) mod overrides;
pub(crate) mod persistent;
mod rescue;
pub(crate) mod services;
pub(crate) mod stored;
mod switches;
#[cfg(test)]
mod tests;
mod upkeep;
mod writes;

use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use bytes::Bytes;
use futures::future::{join_all, select_all};
use prost::Message as _;
use serde_json::json;
use tandem_cluster::callers::Callers;
use tandem_common::settings::Settings;
use tandem_common::tasks::{self, Tasks};
use tandem_common::{clock, listener};
use tandem_persistent::disk::folder::Folder;
use tandem_persistent::member::{peer_of_member, reload_if_damaged};
use tandem_persistent::messages::{self, Response, WriteRequest};
use tandem_raft::PeerId;
use tandem_raft::driver::Condition;
use tandem_raft::transport::cli_client;
use tandem_raft::transport::server::{Admission, Application, ApplicationCall, CONNECTIONS_MAX, RaftServer};

use self::group::{Common, Group, RAFT_META_DATA};
use self::machine::{Records as _, Shown};
use crate::{Parts, finish};

const NAMES: [&str; 4] = [
    persistent::Persistent::GROUP,
    services::Services::GROUP,
    overrides::Overrides::GROUP,
    switches::SwitchRecord::GROUP,
];
const PORT_OFFSET: u16 = 1000;
/// How long calls may take to finish when the node stops.
const DRAIN_MAX: Duration = Duration::from_secs(2);
/// Time between two looks at the state of the groups.
const PERIOD: Duration = Duration::from_millis(500);

/// This node in the four groups.
pub struct Groups {
    common: Arc<Common>,
    callers: Arc<Callers>,
    tasks: Tasks,
    persistent: Group,
    services: Group,
    overrides: Group,
    switches: Group,
}

impl std::fmt::Debug for Groups {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Groups").field("me", &self.common.me).finish_non_exhaustive()
    }
}

impl Groups {
    /// Starts the groups in the folders below this one. A damaged group waits until it can get its data from a leader.
    pub(crate) async fn open(
        settings: &Settings,
        parts: &Parts,
        folder: &Path,
        tasks: &Tasks,
    ) -> anyhow::Result<Arc<Self>> {
        let me = parts.members.own().as_ref().and_then(peer_of_member).context("server.port must be above 1000")?;
        for name in NAMES {
            reload_if_damaged(name, &Folder::at(folder.join(name)), &me, &parts.members, settings).await?;
        }
        tasks::wait(|| Groups::start(me, settings, parts, folder, tasks))
    }

    /// Loads the groups, and opens the Raft port. Blocks.
    fn start(
        me: PeerId,
        settings: &Settings,
        parts: &Parts,
        folder: &Path,
        tasks: &Tasks,
    ) -> anyhow::Result<Arc<Self>> {
        let port = settings.port.saturating_sub(PORT_OFFSET);
        let listener = listener::listen(settings.listen, port)
            .with_context(|| format!("cannot listen on port {port}, for Raft (server.port less 1000)"))?;
        let shown = Shown {
            registry: Arc::clone(&parts.registry),
            switches: Arc::clone(&parts.switches),
            rescue: Arc::default(),
        };
        let (members, settings) = (Arc::clone(&parts.members), settings.clone());
        let is_frozen = finish::is_frozen(&settings.home)?.into();
        let (client, readers) = (Arc::default(), Arc::default());
        let common = Arc::new(Common { me, members, client, readers, shown, settings, is_frozen });
        let this = Arc::new(Groups {
            persistent: Group::start::<persistent::Persistent>(&common, folder)?,
            services: Group::start::<services::Services>(&common, folder)?,
            overrides: Group::start::<overrides::Overrides>(&common, folder)?,
            switches: Group::start::<switches::SwitchRecord>(&common, folder)?,
            callers: Arc::clone(&parts.callers),
            tasks: tasks.clone(),
            common,
        });
        Folder::at(folder.to_owned()).note_port(this.common.settings.port)?;
        let (rafts, calls) = (this.all().map(|group| Arc::clone(&group.raft)), Arc::new(Calls(Arc::clone(&this))));
        let server = Arc::new(RaftServer::new(rafts, Arc::clone(&this.common.readers), calls, Arc::clone(&this) as _));
        let (groups, stopping) = (Arc::clone(&this), tasks.stopping());
        tasks.keep_until_done("raft port", async move {
            // The port stays open while leaders hand over.
            let stopped = async {
                stopping.await;
                join_all(groups.all().map(|group| group.raft.stop())).await;
            };
            let connection = |stream, peer, stop| server.connection(stream, peer, stop);
            listener::serve(listener, CONNECTIONS_MAX, DRAIN_MAX, stopped, connection).await;
        });
        let groups = Arc::clone(&this);
        tasks.keep("raft groups", async move {
            tokio::select! {
                _ = join_all(groups.all().map(Group::follow_members)) => {}
                _ = select_all(groups.all().map(|group| Box::pin(group.raft.panicked()))) => {}
                () = groups.describe() => {}
            }
        });
        Ok(this)
    }

    fn all(&self) -> [&Group; 4] {
        [&self.persistent, &self.services, &self.overrides, &self.switches]
    }

    /// Adds the groups to the reports of this node, and stops the node if it cannot stay in one.
    async fn describe(&self) {
        let mut said = None;
        loop {
            let groups: serde_json::Map<_, _> =
                self.all().into_iter().map(|group| (group.raft.name().to_owned(), group.described())).collect();
            if said.as_ref() != Some(&groups) {
                self.common.members.say(RAFT_META_DATA, json!({"metaDataMap": said.insert(groups)}));
            }
            if let Some((name, why)) = self.all().iter().find_map(|it| Some((it.raft.name(), it.raft.failure()?))) {
                self.tasks.fail(format!("the Raft group {name} cannot go on here: {why}"));
            }
            clock::next_tick(PERIOD).await;
        }
    }

    /// Whether all that the groups have committed is applied here, after a wait of some seconds at most.
    pub async fn is_current(&self) -> bool {
        join_all(self.all().map(Group::read)).await.iter().all(Result::is_ok)
    }

    /// Waits for the writes that this node leads, and takes no further ones.
    pub(crate) async fn freeze(&self) {
        *self.common.is_frozen.write().await = true;
    }

    /// Whether this node knows a leader of each group.
    pub fn have_leaders(&self) -> bool {
        self.all().iter().all(|group| group.raft.status().leader.is_some())
    }

    /// Whether this node leads the group of persistent instances.
    pub fn is_leader(&self) -> bool {
        self.persistent.raft.status().leader.as_ref() == Some(&self.common.me)
    }

    /// Why a log cannot be written at the moment.
    pub fn trouble(&self) -> Option<String> {
        self.all().iter().find_map(|group| match group.raft.condition() {
            Condition::Working => None,
            Condition::Unwritable(why) | Condition::Failed(why) | Condition::NotUnderstood(why) => Some(why),
        })
    }

    /// Runs an operator's command in one group, or in all.
    ///
    /// # Errors
    /// The message of the member that refused it.
    pub async fn maintain(&self, group: Option<&str>, command: &str, value: &str) -> Result<(), String> {
        let meant: Vec<_> =
            self.all().into_iter().filter(|it| group.is_none_or(|name| name == it.raft.name())).collect();
        if meant.is_empty() {
            return Err(format!("not this raft group : {}", group.unwrap_or_default()));
        }
        for Group { raft, .. } in meant {
            cli_client::maintain(&self.common.client, raft, command, value).await?;
        }
        Ok(())
    }
}

impl Admission for Groups {
    fn admits(&self, address: IpAddr) -> bool {
        let is_voter = |group: &&Group| group.raft.any_voter(|voter| self.callers.is_host(voter.host(), address));
        let is_admitted =
            self.callers.is_known(address) || self.callers.is_translated(address) || self.all().iter().any(is_voter);
        if !is_admitted {
            self.callers.log_stranger(address, "a call to the raft port");
        }
        is_admitted
    }

    fn knows(&self, peer: &PeerId) -> bool {
        self.common.listed().contains(peer)
    }
}

/// The writes that other members send to this node as the leader.
struct Calls(Arc<Groups>);

impl Application for Calls {
    fn call(&self, path: &str, message: Bytes) -> Option<ApplicationCall> {
        let groups = (path.strip_prefix(messages::PREFIX)? == "WriteRequest").then(|| Arc::clone(&self.0))?;
        Some(Box::pin(async move {
            let request = WriteRequest::decode(message)?;
            let response = match groups.all().into_iter().find(|group| group.raft.name() == request.group) {
                Some(group) => group.on_write(request).await,
                None => Response {
                    err_msg: format!("Could not find the corresponding Raft Group : {}", request.group),
                    ..Response::default()
                },
            };
            Ok(response.encode_to_vec())
        }))
    }
}
