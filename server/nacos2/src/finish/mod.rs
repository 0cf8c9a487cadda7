//! Turns a cluster of Nacos 2.x or 3.x that has only Tandem nodes into an ordinary one (docs/move-from-nacos.md).
//!
//! Each member keeps its stage in a file, and shows it in its state, where the others read it. A stage is entered only on
//! the responses of members, and never after a timeout, so any member may stop at any moment. Only the restart of the first member
//! takes a missing response for a stopped peer. A frozen member that starts beside it follows as soon as it responds.
//!
//! | stage | a member enters it when | then |
//! |---|---|---|
//! | asked | the operator runs `tandem-server finish` | nothing changes |
//! | frozen | all members are asked | it takes no persistent write |
//! | decided | the first member: all are frozen, and it has all their writes. The others: one has decided | it starts again; the first member does so last |
//! | finished | at that start. The others wait for the first member | the groups are set aside. The first member has seeded an ordinary cluster from them, and the others take its id |
//!
//! # Layout
//! - `progress`: the file; `clients`: the ephemeral instances, across the restart

mod clients;
mod progress;

use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use futures::future::join_all;
use tandem_cluster::member::FINISHING;
use tandem_cluster::members::Members;
use tandem_common::clock;
use tandem_common::tasks::{self, Tasks};
use tandem_common::telemetry::logs::Seldom;
use tandem_persistent::backup::restore::seed_from_registry;
use tandem_persistent::cluster_id::ClusterId;
use tandem_persistent::disk::folder::Folder;
use tandem_settings::Settings;
use tracing::{info, warn};

pub use self::clients::CarriedClients;
use self::progress::Stage::{self, Asked, Decided, Finished, Frozen};
pub use self::progress::{Progress, STAGE};
use crate::{Membership, Stored, survey, watch};

/// The field in the state of a node that has finished with the id of the ordinary cluster.
pub const NEW_CLUSTER: &str = "tandem_finish_cluster";

/// Time between two looks at the members: until all are asked, and afterwards.
const ASKED_PERIOD: Duration = Duration::from_secs(1);
const PERIOD: Duration = Duration::from_millis(200);
/// Time between two log lines about a wait.
const REMINDER: Duration = Duration::from_secs(30);
/// The word in the id of the new cluster, and in the name of the former folder.
const REASON: &str = "finish";
const CANCEL: &str = "cancel `tandem-server finish` on all members (docs/move-from-nacos.md)";

/// The result of one request for the state of another member.
struct Peer {
    address: String,
    responds: bool,
    stage: Option<Stage>,
    new_cluster: Option<ClusterId>,
}

async fn ask(settings: &Settings, addresses: Vec<String>) -> Vec<Peer> {
    let ask = async |address: String| {
        let seen = survey::ask(settings, &address).await;
        let stage = seen.as_ref().and_then(|it| Stage::parse(it.finish.as_deref()?));
        Peer { address, responds: seen.is_some(), stage, new_cluster: seen.and_then(|it| it.new_cluster) }
    };
    join_all(addresses.into_iter().map(ask)).await
}

impl Peer {
    /// Whether it still runs as a member of the former cluster.
    fn runs_as_before(&self) -> bool {
        self.responds && self.stage != Some(Finished)
    }
}

impl Membership {
    /// Follows the stages until dropped. At their end it stops the node, and [`Self::wants_restart`].
    pub(crate) async fn finish(&self, settings: &Settings, tasks: &Tasks) {
        let (mut period, reminder) = (ASKED_PERIOD, Seldom::every(REMINDER));
        loop {
            clock::next_tick(period).await;
            let step = async {
                let Some(progress) = Progress::read(&settings.home)? else { return Ok(None) };
                period = if progress.stage == Asked { ASKED_PERIOD } else { PERIOD };
                self.advance(progress, settings, tasks).await
            };
            match step.await {
                Ok(Some(awaited)) if reminder.is_due() => warn!("`tandem-server finish` waits for {awaited}"),
                Err(error) if reminder.is_due() => warn!("`tandem-server finish` cannot continue: {error:#}"),
                _ => {}
            }
        }
    }

    /// Takes the next step of the table, or returns what it waits for.
    async fn advance(
        &self,
        mut progress: Progress,
        settings: &Settings,
        tasks: &Tasks,
    ) -> anyhow::Result<Option<String>> {
        progress.peers = self.protocol.parts.members.peers().into_iter().map(|peer| peer.address).collect();
        if progress.stage < Decided {
            progress.is_first = progress.peers.iter().all(|peer| *peer > settings.address());
        }
        let peers = ask(settings, progress.peers.clone()).await;
        let awaited = |is_awaited: &dyn Fn(&Peer) -> bool, what: &str| {
            let addresses: Vec<_> = peers.iter().filter(|it| is_awaited(it)).map(|it| it.address.as_str()).collect();
            (!addresses.is_empty()).then(|| format!("{} {what}", addresses.join(", ")))
        };
        let awaited = match progress.stage {
            Asked => {
                awaited(&|it| !matches!(it.stage, Some(Asked | Frozen)), "to run, and to receive the same command")
            }
            Frozen if peers.iter().any(|it| it.stage >= Some(Decided)) => {
                progress.is_first = false;
                None
            }
            Frozen => match awaited(&|it| it.stage < Some(Frozen), "to run; persistent data cannot change meanwhile") {
                None if !progress.is_first => Some("the first member".to_owned()),
                None => (!self.groups.has_every_write().await).then(|| "a leader of each Raft group".to_owned()),
                awaited => awaited,
            },
            Decided | Finished => awaited(&|it| progress.is_first && it.runs_as_before(), "to stop"),
        };
        if awaited.is_some() {
            return Ok(awaited);
        }
        if progress.stage >= Decided {
            if progress.is_first {
                tasks::wait(|| clients::save(&settings.home, &self.protocol.distro.snapshot()?))?;
            }
            self.wants_restart.get_or_init(|| ());
            tasks.fail("the migration is being completed, and the node restarts for that".to_owned());
            return Ok(None);
        }
        self.groups.freeze().await;
        progress.stage = if progress.stage == Asked { Frozen } else { Decided };
        progress.zone_s = watch::remembered_zone(&settings.home);
        tasks::wait(|| progress.write(&settings.home))?;
        announce(&settings.home, &self.protocol.parts.members);
        info!(stage = progress.stage.as_str(), "`tandem-server finish` goes on");
        Ok(None)
    }

    /// Whether the node has stopped in order to start again.
    pub fn wants_restart(&self) -> bool {
        self.wants_restart.get().is_some()
    }
}

/// Takes the last step of the table if it is due, before the node starts.
///
/// # Errors
/// If the disk fails, or the groups of the first member are damaged. Nothing has changed then.
pub async fn before_start(settings: &Settings) -> anyhow::Result<()> {
    let (home, groups) = (&settings.home, Folder::at(survey::folder(&settings.home)));
    let Some(mut progress) = Progress::read(home)?.filter(|it| [Frozen, Decided].contains(&it.stage)) else {
        return Ok(());
    };
    let ordinary = Folder::of_home(home);
    let (is_seed, reminder) = (progress.stage == Decided && progress.is_first, Seldom::every(REMINDER));
    loop {
        let peers = ask(settings, progress.peers.clone()).await;
        if let Some(finished) = peers.iter().find(|it| it.stage == Some(Finished)) {
            // A former group has the name of the new one. Its leader may still run, and would fill a log without an id.
            if let Some(cluster) = &finished.new_cluster {
                ordinary.reserve_for(cluster).with_context(|| format!("cannot make {}", ordinary.path().display()))?;
            }
            break;
        }
        if is_seed && !peers.iter().any(Peer::runs_as_before) {
            seed(&groups, &ordinary)?;
            break;
        }
        if is_seed || progress.stage == Frozen {
            return Ok(());
        }
        if reminder.is_due() {
            info!("this node waits until the first member has restarted with Tandem's own replication");
        }
        tokio::time::sleep(PERIOD).await;
    }
    if groups.path().exists() {
        let former = groups.set_aside(REASON).with_context(|| format!("cannot move {}", groups.path().display()))?;
        info!(former = %former.display(), "the migration is complete, and this node uses Tandem's own replication");
    }
    progress.stage = Finished;
    progress.write(home)
}

/// Makes a cluster of one from the groups, unless an interrupted start has moved them already.
fn seed(groups: &Folder, ordinary: &Folder) -> anyhow::Result<()> {
    let Some(stored) = Stored::read(groups.path())? else {
        ensure!(ordinary.exists(), "{} is missing: {CANCEL}", groups.path().display());
        return Ok(());
    };
    for (name, salvage, _) in stored.groups() {
        ensure!(salvage.loss().is_none(), "the group {name} is damaged: {CANCEL}");
    }
    let (registry, switches) = stored.shown();
    seed_from_registry(ordinary, REASON, registry, &switches, &stored.locks()).map(drop)
}

/// Tells the members if this one is frozen or has decided. Call it before the port is served.
pub fn announce(home: &Path, members: &Members) {
    if Progress::read(home).ok().flatten().is_some_and(|progress| [Frozen, Decided].contains(&progress.stage)) {
        members.say(FINISHING, "true".into());
    }
}

/// Whether the member in this home takes no persistent write.
pub(crate) fn is_frozen(home: &Path) -> anyhow::Result<bool> {
    Ok(Progress::read(home)?.is_some_and(|progress| progress.stage >= Frozen))
}
