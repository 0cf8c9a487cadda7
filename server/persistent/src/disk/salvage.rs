//! The data in the folder of a stopped node, damaged or not: the intact snapshot from which the log leads furthest.
//!
//! The last entries of a member's log may never have been committed. They count, because they may have been.

use std::path::{Path, PathBuf};

use anyhow::ensure;
use tandem_raft::core::store::StoreError;
use tandem_raft::format::Format;
use tandem_raft::snapshot::{Archive, Snapshot};
use tandem_raft::store::remains::Remains;
use tandem_raft::{Configuration, Index};

use super::folder::{Folder, Seed};
use super::replay::{self, Replayed};
use super::snapshots;
use crate::cluster_id::{self, ClusterId};
use crate::writer::notes;

/// The usable part of a folder. No node can start in it while this exists.
#[derive(Debug)]
pub struct Salvage {
    /// The damage found in its files.
    pub damage: Vec<String>,
    /// The last entry that can be applied.
    pub last: Index,
    folder: Folder,
    log: Remains,
    base: Option<Snapshot>,
    /// The last entry that any file knows of.
    known: Index,
}

/// A summary of the data in a folder.
#[derive(Debug)]
pub struct Outline {
    /// The voters of its cluster.
    pub voters: Configuration,
    /// Whether anything was ever written.
    pub has_data: bool,
    /// Whether anything was written to the embedded database.
    pub has_database: bool,
}

impl Salvage {
    /// Verifies all files, and changes none.
    ///
    /// # Errors
    /// If a node runs in the folder, the disk fails, or the data is of a newer release.
    pub fn of(folder: &Folder) -> Result<Self, StoreError> {
        Salvage::with(folder, snapshots::intact)
    }

    /// As [`Salvage::of`], for a group with another state machine. The caller replays [`Salvage::base`] and
    /// [`Salvage::log`] by itself.
    ///
    /// # Errors
    /// As there.
    pub fn of_group(folder: &Folder) -> Result<Self, StoreError> {
        Salvage::with(folder, Archive::verified)
    }

    fn with(folder: &Folder, verify: fn(&Archive, Index) -> Result<Snapshot, StoreError>) -> Result<Self, StoreError> {
        let log = Remains::read(&folder.log())?;
        let archive = Archive::at(folder.snapshots());
        let (mut damage, mut intact) = (Vec::from_iter(log.damage.clone()), Vec::new());
        let mut indices = archive.indices()?;
        indices.extend(Some(log.snapshot.last_included_index).filter(|it| *it > 0 && !indices.contains(it)));
        for index in &indices {
            match verify(&archive, *index) {
                Ok(snapshot) => intact.push(snapshot),
                Err(StoreError::Damaged(what)) => damage.push(what),
                Err(error) => return Err(error),
            }
        }
        let reach =
            |base: &Option<Snapshot>| log.unbroken_after(base.as_ref().map_or(0, |it| it.meta.last_included_index));
        let base = std::iter::once(None).chain(intact.into_iter().map(Some)).max_by_key(reach).flatten();
        let (last, known) = (reach(&base), indices.into_iter().fold(log.last, Index::max));
        Ok(Salvage { damage, last, folder: folder.clone(), log, base, known })
    }

    /// The folder.
    pub fn folder(&self) -> &Folder {
        &self.folder
    }

    /// The snapshot that is used.
    pub fn base(&self) -> Option<&Snapshot> {
        self.base.as_ref()
    }

    /// The intact entries.
    pub fn log(&self) -> &Remains {
        &self.log
    }

    /// The format of the log.
    pub fn format(&self) -> Format {
        self.log.format
    }

    /// The last entry in the snapshot that is used. 0 for none.
    pub fn snapshot(&self) -> Index {
        self.base.as_ref().map_or(0, |it| it.meta.last_included_index)
    }

    /// The data lost to the damage, if any.
    pub fn loss(&self) -> Option<String> {
        match self.known {
            known if known > self.last => Some(format!("the changes {} to {known} are lost", self.last + 1)),
            _ if !self.log.is_end_known => Some(format!("changes after number {} may be lost", self.last)),
            _ => None,
        }
    }

    pub(crate) fn replay(&self, database: Option<&Path>) -> Result<Replayed, StoreError> {
        replay::replay(self.base.as_ref(), &|index| self.log.entry(index), self.last, database)
    }

    /// Reads the naming data, and no database.
    ///
    /// # Errors
    /// As [`Salvage::of`].
    pub fn outline(&self) -> Result<Outline, StoreError> {
        let state = self.replay(None)?;
        let (has_database, has_naming) = (state.has_database, state.naming.keys().any(|key| !notes::is_note(key)));
        Ok(Outline { voters: state.meta.configuration, has_data: has_database || has_naming, has_database })
    }

    /// The id of the cluster that the folder belongs to.
    ///
    /// # Errors
    /// As [`Salvage::of`].
    pub fn cluster(&self) -> Result<Option<ClusterId>, StoreError> {
        if let Some(id) = self.folder.cluster() {
            return Ok(Some(id));
        }
        Ok(self.replay(None)?.naming.get(notes::key(cluster_id::NOTE).as_bytes()).and_then(|id| ClusterId::parse(id)))
    }

    /// Makes the folder that of a new cluster of one with this data. Returns where the former folder is now.
    ///
    /// # Errors
    /// If nothing is left, or the disk fails.
    pub fn recover(mut self) -> anyhow::Result<Option<PathBuf>> {
        ensure!(self.last > 0, "nothing in {} can be used: restore a backup", self.folder.path().display());
        self.log.unlock();
        self.folder.seed("recover", |database| {
            let Replayed { meta, naming, format, .. } = self.replay(Some(database))?;
            Ok(Seed { naming, format, entry: (meta.last_included_index, meta.last_included_term), term: self.log.term })
        })
    }
}
