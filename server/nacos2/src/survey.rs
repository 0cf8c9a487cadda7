//! Finds out, before a node starts, whether its cluster is one of Nacos 2.x or 3.x, and whether the node may join it.
//! Nothing here changes the cluster: in particular, no report is sent.
//!
//! The version is that of `tandem.cluster.nacos`, else the oldest among the members that respond, else the one of the
//! last start.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use futures::future::{join, join_all};
use serde::de::IgnoredAny;
use tandem_cluster::member::TANDEM;
use tandem_common::compat::{Behaviour, MEMBER_KEY, Version};
use tandem_common::peers::transport::PeerHttp;
use tandem_persistent::cluster_id::ClusterId;
use tandem_persistent::disk::folder::Folder;
use tandem_persistent::disk::salvage::Salvage;
use tandem_raft::transport::client::RaftClient;
use tandem_settings::Settings;
use tandem_settings::storage::StorageSettings;

use crate::distro::data::{Operation, Request};
use crate::finish::{NEW_CLUSTER, STAGE};
use crate::link::{CALL_MAX, CallError, Links, port_of};
use crate::questions::Asked;

/// The field in the state of a Tandem node with the version of such a cluster.
pub const MEMBER_OF: &str = "tandem_member_of";
/// The field there with the offset from UTC at which official members write times, in seconds.
pub const ZONE: &str = "tandem_zone_of_members";
/// The place of [`folder`] in the data folder.
pub const BELOW_DATA: &str = "protocol/tandem";
/// The routes with the version of a server: that of 3.x, and that of all earlier versions.
pub const STATE_PATHS: [&str; 2] = ["/v3/admin/core/state", "/v1/console/server/state"];
pub(crate) const OTHER_IDENTITY: &str = "the member rejects the identity of this node: give both nodes the same \
    nacos.core.auth.server.identity.key and .value";
const MIGRATE: &str =
    "Give Tandem a separate member list, and copy the data with `tandem-server migrate` (docs/move-from-nacos.md)";
const FINISH: &str = "complete the migration with `tandem-server finish` first (docs/move-from-nacos.md)";
const TESTED: [Version; 3] = [Version::V2_2, Version::V2, Version::V3];
/// How long a host may take to show whether it has a port for members.
pub(crate) const REACH_MAX: Duration = Duration::from_millis(500);

/// A cluster of Nacos 2.x or 3.x.
#[derive(Debug)]
pub struct Cluster {
    /// The version that this node reports in it.
    pub version: Version,
    /// The members that have responded.
    pub members: Vec<Seen>,
    is_stated: bool,
}

/// A member that has responded.
#[derive(Debug, Clone)]
pub struct Seen {
    /// Its HTTP address.
    pub address: String,
    /// The version of Nacos that it speaks with members. `None` before 1.4.
    pub version: Option<Version>,
    /// The version by whose rules it responds to clients. `None` before 1.4.
    pub responds_as: Option<Version>,
    /// Whether it is a Tandem node.
    pub is_tandem: bool,
    /// Whether it serves clients.
    pub(crate) is_ready: bool,
    /// [`ZONE`].
    pub(crate) zone_s: Option<i32>,
    /// [`STAGE`].
    pub(crate) finish: Option<String>,
    /// [`NEW_CLUSTER`].
    pub(crate) new_cluster: Option<ClusterId>,
}

/// The folder with the groups, and with the version of their cluster.
pub fn folder(home: &Path) -> PathBuf {
    home.join("data").join(BELOW_DATA)
}

/// The version of the cluster that this home belongs to, if that is one of 2.x or 3.x.
///
/// # Errors
/// If its file is damaged.
pub fn remembered(home: &Path) -> anyhow::Result<Option<Version>> {
    version_in(&folder(home))
}

pub(crate) fn version_in(folder: &Path) -> anyhow::Result<Option<Version>> {
    let path = folder.join("version");
    let read = || Version::parse(std::fs::read_to_string(&path).ok()?.trim());
    let why = || format!("{} cannot be read: write the version of the cluster into it, such as 2.3.2", path.display());
    path.exists().then(|| read().with_context(why)).transpose()
}

pub(crate) fn note_version(folder: &Path, version: Version) -> std::io::Result<()> {
    tandem_raft::private::folder(folder)?;
    tandem_raft::private::replace(&folder.join("version"), format!("{version}\n").as_bytes())
}

pub(crate) async fn ask(settings: &Settings, address: &str) -> Option<Seen> {
    let asked = Asked { settings, address };
    let probes = ["/v3/admin/core/state/readiness", "/v1/console/health/readiness"];
    let (states, probes) =
        join(join_all(STATE_PATHS.map(|it| asked.as_stranger(it))), join_all(probes.map(|it| asked.as_stranger(it))))
            .await;
    let is_ready = probes.into_iter().flatten().any(|(status, _)| status == 200);
    let parse = |text: &str| text.split('-').next().and_then(Version::parse);
    states.into_iter().flatten().find_map(|(_, state)| {
        let state = state.get("data").unwrap_or(&state);
        let (is_tandem, own) = (state.get(TANDEM).is_some(), state.get("version")?.as_str()?);
        let spoken = if is_tandem { state[MEMBER_OF].as_str().unwrap_or("1.4") } else { own };
        Some(Seen {
            address: address.to_owned(),
            version: parse(spoken),
            responds_as: parse(own),
            is_tandem,
            is_ready,
            zone_s: state[ZONE].as_str().and_then(|it| it.parse().ok()),
            finish: state[STAGE].as_str().map(str::to_owned),
            new_cluster: state[NEW_CLUSTER].as_str().and_then(|id| ClusterId::parse(id.as_bytes())),
        })
    })
}

/// Those of these members that respond, in any kind of cluster.
pub async fn responding(settings: &Settings, addresses: &[String]) -> Vec<Seen> {
    let asked = addresses.iter().map(async |address| {
        PeerHttp::new(REACH_MAX, None).reach(address, REACH_MAX).await.ok()?;
        ask(settings, address).await
    });
    join_all(asked).await.into_iter().flatten().collect()
}

impl Cluster {
    /// Asks the members with these addresses. `None` for any other kind of cluster.
    ///
    /// # Errors
    /// As [`remembered`], if nothing else names the version.
    pub async fn find(settings: &Settings, stated: Option<Version>, listed: &[String]) -> anyhow::Result<Option<Self>> {
        let former = remembered(&settings.home);
        let is_known = stated.is_some() || !matches!(former, Ok(None));
        let asked = listed.iter().filter(|address| **address != settings.address()).map(async |address| {
            // Members of other clusters lack this port, and are not asked further.
            if !is_known {
                PeerHttp::new(REACH_MAX, None).reach(&port_of(address)?, REACH_MAX).await.ok()?;
            }
            ask(settings, address).await
        });
        let members: Vec<_> = join_all(asked).await.into_iter().flatten().collect();
        let oldest = |is_tandem| {
            let versions = members.iter().filter(|it| it.is_tandem == is_tandem).filter_map(|it| it.version);
            versions.filter(|version| version.has(Behaviour::LaterV1)).min()
        };
        let version = stated.or(oldest(false)).or(oldest(true)).map_or(former, |version| Ok(Some(version)))?;
        Ok(version.map(|version| Cluster { version, members, is_stated: stated.is_some() }))
    }

    /// Checks that this node can be a member.
    ///
    /// # Errors
    /// One sentence with the way out.
    pub async fn admit(&self, settings: &Settings) -> anyhow::Result<()> {
        let version = self.version;
        let cluster = format!("a cluster of Nacos {version}");
        ensure!(
            !settings.standalone,
            "this node belongs to {cluster}, and cannot run standalone; use a backup to move its data \
             (docs/backup.md)"
        );
        for Seen { address, version: its, .. } in &self.members {
            let its = its.filter(|its| its.has(Behaviour::LaterV1));
            let its = its.with_context(|| {
                format!(
                    "the member {address} belongs to a cluster that began as Nacos 1.4 or as Tandem, but this node \
                 belongs to {cluster}: correct the member list, or {MEMBER_KEY}"
                )
            })?;
            ensure!(
                its.is_joinable(),
                "the member {address} runs Nacos {its}, but Tandem can join only 2.2.0 and later. Upgrade the \
                 members to {} one by one{}. Otherwise: {MIGRATE}",
                Version::V2_2,
                if its.has(Behaviour::ZoneOfJvm) {
                    ""
                } else {
                    ", after adding the column encrypted_data_key to config_info, config_info_beta and his_config_info"
                }
            );
            ensure!(
                self.is_stated || !its.has(Behaviour::UnknownMembers),
                "the member {address} runs Nacos {its}, but Tandem knows the member protocol only up to 3.1. \
                 {MEMBER_KEY}={its} tries to join anyway, which fails from 3.2.4 on. {MIGRATE}"
            );
        }
        for member in self.members.iter().filter(|member| !member.is_tandem) {
            let address = &member.address;
            ensure!(
                !has_derby(address).await,
                "the member {address} stores configurations in Derby, which Tandem cannot share. {MIGRATE}"
            );
        }
        ensure!(
            settings.storage != StorageSettings::Embedded,
            "a member of {cluster} needs the database server of that cluster: give it the db.* settings of the other \
             members. If they use Derby: {MIGRATE}"
        );
        ensure!(settings.members.tls.is_none(), "a member of {cluster} cannot use tandem.peer.tls.*; {FINISH}");
        ensure!(
            settings.members.discovery.is_none(),
            "a member of {cluster} needs a member list, and cannot use tandem.cluster.dns; {FINISH}"
        );
        let own = Folder::of_home(&settings.home);
        if own.exists() && Salvage::of(&own)?.outline()?.has_data {
            bail!(
                "{} contains persistent data that does not belong to {cluster}: move it away, or correct the member \
                 list",
                own.path().display()
            );
        }
        for Seen { address, .. } in &self.members {
            ensure!(!self.rejects_identity(settings, address).await, "{address}: {OTHER_IDENTITY}");
        }
        Ok(())
    }

    /// 2.x looks at the identity in forwarded HTTP requests while authentication is on, and 3.x in every call of a member.
    async fn rejects_identity(&self, settings: &Settings, address: &str) -> bool {
        if self.version.has(Behaviour::MembersSendIdentity) {
            let (links, request) =
                (Links::new(self.version, settings.identity.clone()), Request::new(Operation::Query, "", &[]));
            let called = links.call::<IgnoredAny>(address, crate::distro::REQUEST, &request, CALL_MAX).await;
            return matches!(called, Err(CallError::Rejected(403, _)));
        }
        Asked { settings, address }
            .as_member("/v1/ns/instance/list?serviceName=tandem-survey")
            .await
            .is_some_and(|it| it.0 == 403)
    }

    /// Remarks for the operator before this node joins.
    pub fn caveats(&self) -> Vec<String> {
        let version = self.version;
        let untested = format!(
            "Tandem is tested in mixed clusters with Nacos {}, {} and {}, but not with {version}",
            TESTED[0], TESTED[1], TESTED[2]
        );
        (!TESTED.contains(&version)).then_some(untested).into_iter().collect()
    }

    /// Notes on the disk that this home belongs to such a cluster, also when no official member is left.
    ///
    /// # Errors
    /// If the folder cannot be written.
    pub fn remember(&self, home: &Path) -> anyhow::Result<()> {
        let folder = folder(home);
        let write = || Folder::at(folder.clone()).take_seed("seed").and_then(|_| note_version(&folder, self.version));
        write().with_context(|| format!("cannot write to {}", folder.display()))
    }
}

/// Only members on Derby have this Raft group.
async fn has_derby(address: &str) -> bool {
    let raft_port =
        address.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse::<u16>().ok()?.checked_sub(1000)?)));
    let Some((host, port)) = raft_port else { return false };
    matches!(RaftClient::default().leader(&format!("{host}:{port}"), "nacos_config", CALL_MAX).await, Ok(Some(_)))
}
