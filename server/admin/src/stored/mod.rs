//! The persistent data of a stopped node, whatever its kind of cluster. Everything here blocks.
//!
//! # Layout
//! - `own`: one Raft group
//! - `nacos2`: the groups of a cluster of Nacos 2.x or 3.x

mod nacos2;
mod own;

use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};
use tandem_common::compat::Version;
use tandem_nacos2::{Stored, survey};
use tandem_persistent::backup::Source;
use tandem_persistent::disk::folder::Folder;
use tandem_persistent::disk::salvage::Salvage;
use tandem_raft::{Configuration, PeerId};
use tandem_settings::storage::StorageSettings;

use self::nacos2::Nacos2Data;
use self::own::OwnData;

/// The operations of the commands on a stopped node, implemented for each kind of cluster.
pub(super) trait StoredData {
    fn folder(&self) -> &Folder;

    /// Whether a node runs in it.
    fn is_in_use(&self) -> bool;

    /// Prints what it holds. Returns its damage.
    fn inspect(&self) -> anyhow::Result<Vec<String>>;

    /// All of it, with the tables of the storage. An embedded database is put together below `scratch`.
    fn backup(&self, storage: &StorageSettings, scratch: &Path) -> anyhow::Result<Source>;

    /// Makes it a cluster of one, and prints with what. Returns where the former data is now.
    fn recover(&self, home: &Path, is_forced: bool) -> anyhow::Result<Option<PathBuf>>;

    /// Makes it a cluster of one with the data of a backup. Returns where the former data is now.
    fn restore(
        &self,
        home: &Path,
        file: &Path,
        storage: &StorageSettings,
        replaces: bool,
    ) -> anyhow::Result<Option<PathBuf>>;

    /// How the members start after `recover` or `restore`, in words.
    fn start_order(&self) -> &'static str;
}

/// The data in a home.
pub(super) fn of_home(home: &Path) -> anyhow::Result<Box<dyn StoredData>> {
    let own = Some(Folder::of_home(home)).filter(Folder::exists);
    let found = of_member(survey::folder(home))?.or_else(|| Some(Box::new(OwnData(own?))));
    found.with_context(|| {
        format!("{} contains no Tandem data: specify the home directory of a node with --home DIR", home.display())
    })
}

/// The data that a path means: a home, its `data`, or a folder in that.
pub(super) fn find(path: &Path) -> anyhow::Result<Box<dyn StoredData>> {
    for place in [survey::folder(path), path.join(survey::BELOW_DATA), path.to_owned()] {
        if let Some(found) = of_member(place)? {
            return Ok(found);
        }
    }
    Ok(Box::new(OwnData(Folder::find(path).with_context(|| format!("{} contains no Tandem data", path.display()))?)))
}

/// The data that a home is to get, which may have none yet. `stated` is the version of a cluster of Nacos 2.x or 3.x.
pub(super) fn to_restore(home: &Path, stated: Option<Version>) -> anyhow::Result<Box<dyn StoredData>> {
    Ok(match stated.or(survey::remembered(home)?) {
        Some(version) => Box::new(Nacos2Data { folder: Folder::at(survey::folder(home)), version }),
        None => Box::new(OwnData(Folder::of_home(home))),
    })
}

fn of_member(folder: PathBuf) -> anyhow::Result<Option<Box<dyn StoredData>>> {
    Ok(Stored::version_in(&folder)?.map(|version| Box::new(Nacos2Data { folder: Folder::at(folder), version }) as _))
}

/// Prints the steps after the seeding of a node.
pub(super) fn say_next(data: &dyn StoredData, former: Option<PathBuf>) {
    if let Some(former) = former {
        println!("Its previous data is in {}.", former.display());
    }
    println!("This node forms a new cluster. Start it first, {} whose data/ you have moved away.", data.start_order());
}

/// Prints the state of a Raft group. Returns its damage.
fn inspect_group(salvage: &Salvage, voters: &Configuration) -> Vec<String> {
    let voters: Vec<_> = voters.voters().map(PeerId::to_string).collect();
    println!("Last change: number {}, with a snapshot at number {}", salvage.last, salvage.snapshot());
    println!("Members, by Raft port: {}", voters.join(", ").escape_debug());
    salvage.damage.iter().cloned().chain(salvage.loss()).collect()
}

/// Refuses a group whose damage has cost changes.
fn ensure_whole(salvage: &Salvage) -> anyhow::Result<()> {
    if let Some(loss) = salvage.loss() {
        let damage = salvage.damage.join("; ");
        bail!(
            "{damage}; {loss}: back up another member, or first accept the loss with `tandem-server recover --force`"
        );
    }
    salvage.damage.iter().for_each(|what| eprintln!("damaged, but nothing is lost: {what}"));
    Ok(())
}

/// Prints the damage of a group, and refuses a loss of changes unless it is forced.
fn accept_damage(salvage: &Salvage, is_forced: bool) -> anyhow::Result<()> {
    salvage.damage.iter().for_each(|what| println!("Damaged: {what}"));
    if let Some(loss) = salvage.loss() {
        ensure!(is_forced, "{loss}: use another member or a backup, or add --force to keep the rest");
        println!("Accepted: {loss}.");
    }
    Ok(())
}
