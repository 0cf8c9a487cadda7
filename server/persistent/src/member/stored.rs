//! Opens log and snapshots when the node starts, and decides what becomes of damage that the folder cannot mend by
//! itself ([`disk::open`](crate::disk)).
//!
//! | the node | what happens |
//! |---|---|
//! | has other members | once they have a leader without it, and so all committed data, it sets its folder aside and joins empty |
//! | is alone, and no entry is lost | it makes a new folder of the intact parts |
//! | is alone otherwise | it does not start, and names the commands that help |

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, bail};
use tandem_cluster::member::HAS_LOG;
use tandem_cluster::members::Members;
use tandem_common::telemetry::logs::Seldom;
use tandem_common::telemetry::metrics::{self, Repair};
use tandem_raft::core::store::{Store as _, StoreError};
use tandem_raft::core::{Configuration, PeerId};
use tandem_raft::snapshot::Archive;
use tandem_raft::store::Journal;
use tandem_raft::transport::client::RaftClient;
use tandem_settings::Settings;
use tokio::task::spawn_blocking;
use tracing::{error, warn};

use super::carry_over::carry_over;
use super::membership::named_leader;
use super::{admission, identity, listed, peer_of};
use crate::disk::folder::{ANY_NAME, Folder};
use crate::disk::open::open;
use crate::disk::salvage::Salvage;
use crate::entries::GROUP;

/// Time between two questions for a leader, and between two messages that there is none.
const ASK_PERIOD: Duration = Duration::from_millis(250);
const SAY_PERIOD: Duration = Duration::from_secs(30);

/// The opened log and snapshots of this node.
#[derive(Debug)]
pub struct Stored {
    pub(super) me: PeerId,
    pub(super) folder: Folder,
    pub(super) store: Journal,
    pub(super) archive: Archive,
}

impl Stored {
    /// Opens log and snapshots, and adds to the member reports whether there is a log.
    /// It reaches members from DNS as well, if damaged files must be got from their leader.
    ///
    /// # Errors
    /// One sentence with the way out, if the files cannot be used or belong to another kind of node.
    pub async fn open(settings: &Settings, members: &Arc<Members>) -> anyhow::Result<Self> {
        let (folder, listed) = (Folder::of_home(&settings.home), Arc::clone(members));
        if let Some(why) = spawn_blocking(move || identity::obstacle(&folder, &listed)).await? {
            bail!(why);
        }
        let folder = Folder::of_home(&settings.home);
        let client = admission::client(members, None);
        let me = peer_of(&settings.ip, i32::from(settings.port));
        if settings.standalone {
            let (store, archive) = opened(&folder, settings, None).await?;
            let me = alone(settings, store.configuration()?.as_ref())?;
            return Stored { me, folder, store, archive }.claimed(settings);
        }
        let me = me.with_context(|| {
            format!("{} cannot take part in Raft, because its port must be above 1000", settings.address())
        })?;
        // Members from DNS may not have been found yet.
        let expects_others = settings.members.discovery.as_ref().is_some_and(|discovery| discovery.size > 1);
        let others = Some((&me, &**members, &client)).filter(|_| expects_others || !members.peers().is_empty());
        let (store, archive) = opened(&folder, settings, others).await?;
        let carried = spawn_blocking(move || carry_over(&store, &me).map(|has_log| (me, store, has_log)));
        let (me, store, has_log) = carried.await??;
        members.say(HAS_LOG, has_log.to_string().into());
        Stored { me, folder, store, archive }.claimed(settings)
    }

    /// Gives the log the present format, which older releases refuse.
    fn claimed(self, settings: &Settings) -> anyhow::Result<Self> {
        let written = self.store.write(&[]).map_err(anyhow::Error::new);
        let written = written.and_then(|()| Ok(self.folder.note_port(settings.port)?));
        written.with_context(|| {
            format!("free some space in {}, or let this user write there", self.folder.path().display())
        })?;
        Ok(self)
    }
}

/// `others` are the name of this node, the member list and a client for it, if that has other members.
async fn opened(
    folder: &Folder,
    settings: &Settings,
    others: Option<(&PeerId, &Members, &RaftClient)>,
) -> anyhow::Result<(Journal, Archive)> {
    let attempt = || {
        let folder = folder.clone();
        spawn_blocking(move || open(&folder))
    };
    let way_out = |error: StoreError| match error {
        StoreError::Io(why) => anyhow::anyhow!(
            "persistent data cannot be loaded: {why}; a node needs its own writable home directory with free space \
             (--home)"
        ),
        error => anyhow::Error::new(error).context("persistent data cannot be loaded"),
    };
    let difference = std::fs::read_to_string(folder.difference()).ok().filter(|_| others.is_some());
    match (attempt().await?, difference) {
        (Ok(opened), None) => return Ok(opened),
        (Ok(_) | Err(StoreError::Damaged(_)), Some(why)) => reload(folder, &why)?,
        (Err(StoreError::Damaged(why)), None) => {
            let damaged = folder.clone();
            let salvage = spawn_blocking(move || Salvage::of(&damaged).and_then(|it| Ok((it.outline()?, it))));
            let (outline, salvage) = salvage.await?.map_err(way_out)?;
            let is_alone = outline.voters.voters().count() == 1;
            match (others, salvage.loss()) {
                (None, None) if is_alone => {
                    let former = spawn_blocking(|| salvage.recover()).await??;
                    warn!(why, ?former, "the Raft log was damaged and has been rewritten; nothing was lost");
                    metrics::repaired(Repair::Log);
                }
                (None, loss) => bail!(
                    "persistent data is damaged: {why}. Restore a backup with `tandem-server restore FILE --force`, or \
                     keep what is intact with `{}`{}",
                    recover_command(settings),
                    loss.map(|loss| format!(", to which you must add --force, because {loss}")).unwrap_or_default()
                ),
                (Some((me, members, client)), _) => {
                    wait_for_leader(GROUP, me, members, client, &why, settings).await;
                    drop(salvage);
                    reload(folder, &why)?;
                }
            }
        }
        (Err(error), _) => return Err(way_out(error)),
    }
    attempt().await?.map_err(way_out)
}

/// Sets the folder of a further group aside if its state differs from that of the others. A damaged folder goes aside once
/// they have a leader of that group.
///
/// # Errors
/// If another node runs in the folder, the disk fails, or the data is of a newer release.
pub async fn reload_if_damaged(
    group: &str,
    folder: &Folder,
    me: &PeerId,
    members: &Members,
    settings: &Settings,
) -> anyhow::Result<()> {
    if let Ok(why) = std::fs::read_to_string(folder.difference()) {
        return reload(folder, &why);
    }
    let examined = folder.clone();
    let damage = spawn_blocking(move || Salvage::of_group(&examined).map(|it| it.damage)).await??;
    let Some(why) = damage.into_iter().next().filter(|_| folder.exists()) else { return Ok(()) };
    wait_for_leader(group, me, members, &RaftClient::default(), &why, settings).await;
    reload(folder, &why)
}

async fn wait_for_leader(
    group: &str,
    me: &PeerId,
    members: &Members,
    client: &RaftClient,
    why: &str,
    settings: &Settings,
) {
    let saying = Seldom::every(SAY_PERIOD);
    while named_leader(group, client, me, &listed(members)).await.is_none() {
        if saying.is_due() {
            error!(
                "persistent data is damaged: {why}. This node waits until the other members have a leader, and then \
                 fetches the data from the leader. If they cannot elect a leader, stop this node and keep what is \
                 intact with `{}`",
                recover_command(settings)
            );
        }
        tokio::time::sleep(ASK_PERIOD).await;
    }
}

fn reload(folder: &Folder, why: &str) -> anyhow::Result<()> {
    let former = folder.set_aside_for_reload().with_context(|| format!("cannot move {}", folder.path().display()))?;
    warn!(why, former = %former.display(), "this node moves its persistent data aside, and fetches all data from the \
        leader");
    metrics::repaired(Repair::Replica);
    Ok(())
}

fn recover_command(settings: &Settings) -> String {
    format!("tandem-server recover --home {}", settings.home.display())
}

/// The name of a standalone node: the name in its log, even if its address has changed.
fn alone(settings: &Settings, stored: Option<&Configuration>) -> anyhow::Result<PeerId> {
    match stored.map(|configuration| configuration.voters().cloned().collect::<Vec<_>>()).as_deref() {
        None | Some([]) => peer_of(&settings.ip, i32::from(settings.port))
            .or_else(|| PeerId::parse(ANY_NAME))
            .context("a standalone node needs a name"),
        Some([me]) => Ok(me.clone()),
        Some(voters) => bail!(
            "the persistent data in {} belongs to a cluster of {}: start this node as a member of that cluster, or \
             make it a single node with `{}`",
            settings.home.display(),
            voters.iter().map(PeerId::as_str).collect::<Vec<_>>().join(", "),
            recover_command(settings)
        ),
    }
}
