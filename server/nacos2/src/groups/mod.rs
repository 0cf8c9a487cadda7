//! The four Raft groups of naming, and from Nacos 3.0 on the group of locks (compat/spec/members-2.md §5). A [`RaftHost`] runs them.
//! Their entries and snapshots keep the official form for good, so that an official member can always return.
//!
//! # Layout
//! - `group`: this node in one group; `machine`: its entries and snapshots; `replica`: what the host needs of them
//! - `persistent`, `services`, `overrides`, `switches`, `locks`: the records of each group; `beans`: objects that they share
//! - `writes`: turns the writes of this node into entries; `health`: orders changes of health among them
//! - `upkeep`: the writes that no client asks for; `rescue`: those that undo a mistake of official members
//! - `stored`: the groups of a stopped node

mod beans;
mod group;
mod health;
pub(crate) mod locks;
pub(crate) mod machine;
pub(crate) mod overrides;
pub(crate) mod persistent;
mod replica;
mod rescue;
pub(crate) mod services;
pub(crate) mod stored;
mod switches;
#[cfg(test)]
mod tests;
mod upkeep;
mod writes;

use std::path::Path;
use std::sync::Arc;

use anyhow::{Context as _, bail};
use bytes::Bytes;
use prost::Message as _;
use tandem_common::compat::{Behaviour, Version};
use tandem_common::tasks::{self, Tasks};
use tandem_database::Database;
use tandem_persistent::backup::{self, Source};
use tandem_persistent::disk::folder::Folder;
use tandem_persistent::member::{RaftHost, identity, peer_of_member, reload_if_damaged};
use tandem_persistent::messages::{self, Response, WriteRequest};
use tandem_raft::PeerId;
use tandem_raft::transport::server::{Application, ApplicationCall};
use tandem_settings::Settings;

use self::group::{Common, Group};
use self::machine::{Records as _, Shown};
use crate::{Parts, finish};

/// The groups that every version has.
const NAMES: [&str; 4] = [
    persistent::Persistent::GROUP,
    services::Services::GROUP,
    overrides::Overrides::GROUP,
    switches::SwitchRecord::GROUP,
];

/// This node in the groups.
pub struct Groups {
    common: Arc<Common>,
    host: Arc<RaftHost>,
    tasks: Tasks,
    persistent: Group,
    services: Group,
    overrides: Group,
    switches: Group,
    locks: Option<Group>,
}

impl std::fmt::Debug for Groups {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Groups").field("me", &self.common.me).finish_non_exhaustive()
    }
}

impl Groups {
    /// Starts the groups in the folders below this one. A damaged group waits until it can get its data from a leader.
    pub(crate) async fn open(
        version: Version,
        settings: &Settings,
        parts: &Parts,
        folder: &Path,
        tasks: &Tasks,
    ) -> anyhow::Result<Arc<Self>> {
        let me = parts.members.own().as_ref().and_then(peer_of_member).context("server.port must be above 1000")?;
        identity::announce(&Folder::at(folder.to_owned()), &parts.members);
        if let Some(why) = identity::obstacle_of_groups(&Folder::at(folder.to_owned()), &parts.members) {
            bail!(why);
        }
        let has_locks = version.has(Behaviour::Locks);
        for name in NAMES.into_iter().chain(has_locks.then_some(locks::Locks::GROUP)) {
            reload_if_damaged(name, &Folder::at(folder.join(name)), &me, &parts.members, settings).await?;
        }
        tasks::wait(|| Groups::start(me, has_locks, settings, parts, folder, tasks))
    }

    /// Loads the groups, and opens the Raft port. Blocks.
    fn start(
        me: PeerId,
        has_locks: bool,
        settings: &Settings,
        parts: &Parts,
        folder: &Path,
        tasks: &Tasks,
    ) -> anyhow::Result<Arc<Self>> {
        let mut host =
            RaftHost::new(me.clone(), Folder::at(folder.to_owned()), settings, &parts.members, &parts.callers)?;
        let common = Arc::new(Common {
            me,
            members: Arc::clone(&parts.members),
            client: Arc::clone(host.client()),
            forward_timeout: settings.raft.request_timeout,
            shown: Shown {
                registry: Arc::clone(&parts.registry),
                switches: Arc::clone(&parts.switches),
                ..Shown::default()
            },
            instances: health::InstanceLocks::new(),
            applying: Default::default(),
            is_frozen: finish::is_frozen(&settings.home)?.into(),
        });
        let groups = [
            Group::start::<persistent::Persistent>(&mut host, &common, folder)?,
            Group::start::<services::Services>(&mut host, &common, folder)?,
            Group::start::<overrides::Overrides>(&mut host, &common, folder)?,
            Group::start::<switches::SwitchRecord>(&mut host, &common, folder)?,
        ];
        let locks = has_locks.then(|| Group::start::<locks::Locks>(&mut host, &common, folder)).transpose()?;
        Folder::at(folder.to_owned()).note_port(settings.port)?;
        let has_log = groups.iter().any(|group| group.had_log);
        let host = host.run(has_log, Arc::new(Calls(groups.iter().chain(&locks).cloned().collect())), tasks);
        let [persistent, services, overrides, switches] = groups;
        Ok(Arc::new(Groups { common, host, tasks: tasks.clone(), persistent, services, overrides, switches, locks }))
    }

    /// The host of the groups.
    pub fn host(&self) -> &RaftHost {
        &self.host
    }

    /// Waits until all that the groups have committed is applied here, locks included. Returns false without a leader.
    pub(crate) async fn has_every_write(&self) -> bool {
        let Some(locks) = &self.locks else { return self.host.is_current().await };
        self.host.is_current().await && locks.raft.read().await.is_ok()
    }

    /// Waits for the writes that this node leads, and takes no further ones.
    pub(crate) async fn freeze(&self) {
        *self.common.is_frozen.write().await = true;
    }

    /// The data of the groups at one moment, with the tables of this database. `address` names the node.
    ///
    /// # Errors
    /// If the node does not have the data yet, or the database does not respond.
    pub async fn backup(&self, database: &Database, address: String) -> anyhow::Result<Source> {
        let caveat = backup::confirm(&self.host).await?;
        let Common { shown, applying, .. } = &*self.common;
        tasks::wait(|| {
            let tables = database.view()?;
            let _still = applying.write();
            Ok(Source::of_registry(&shown.registry, &shown.switches.get(), tables, address)?.with_caveat(caveat))
        })
    }
}

/// The writes that other members send to this node as the leader.
struct Calls(Arc<[Group]>);

impl Application for Calls {
    fn call(&self, path: &str, message: Bytes) -> Option<ApplicationCall> {
        let groups = (path.strip_prefix(messages::PREFIX)? == "WriteRequest").then(|| Arc::clone(&self.0))?;
        Some(Box::pin(async move {
            let request = WriteRequest::decode(message)?;
            let response = match groups.iter().find(|group| group.raft.name() == request.group) {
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
