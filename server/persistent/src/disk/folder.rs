//! The folder with log and snapshots. It is never removed: a new one takes its place, and it stays beside that.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use tandem_common::clock::now_ms;
use tandem_raft::core::HardState;
use tandem_raft::core::store::{Change, Store as _, StoreError};
use tandem_raft::format::Format;
use tandem_raft::snapshot::Archive;
use tandem_raft::store::Journal;
use tandem_raft::{Configuration, Index, PeerId, SnapshotMeta, Term, private};

use super::snapshots::{self, DATABASE_FILE};
use crate::cluster_id::{self, ClusterId};
use crate::entries::GROUP;
use crate::state::KeyValues;
use crate::writer::notes;

/// Peer name of a node that no other calls: a standalone one without a usable address, or a seed.
pub(crate) const ANY_NAME: &str = "127.0.0.1:7848";
/// The file by which `tandem-server backup` finds the running node.
const PORT: &str = "port";
/// The file with the id of the cluster.
const CLUSTER: &str = "cluster";
/// The reason for which a node sets its folder aside by itself, and how many such folders it keeps.
const RELOAD: &str = "reload";
const RELOADS_KEPT: usize = 2;
/// A seed's term is this far ahead of its data, so that no member of the former cluster has entries of that term.
const TERMS_SKIPPED: Term = 1_000;

/// The folder of one Raft group at one node, or a folder of such folders.
#[derive(Debug, Clone)]
pub struct Folder(PathBuf);

/// The state with which a new cluster begins.
pub(crate) struct Seed {
    pub(crate) naming: KeyValues,
    pub(crate) format: Format,
    /// The entry that the state is the result of, and its term.
    pub(crate) entry: (Index, Term),
    /// The highest term of the former cluster.
    pub(crate) term: Term,
}

impl Folder {
    /// The folder of the node with this home directory.
    pub fn of_home(home: &Path) -> Self {
        Folder(home.join("data/protocol/raft").join(GROUP).join("tandem"))
    }

    /// The folder at this path.
    pub fn at(path: PathBuf) -> Self {
        Folder(path)
    }

    /// The folder that a path means: a home directory, its `data`, or the folder itself. `None` if there is none.
    pub fn find(path: &Path) -> Option<Self> {
        let below_data = path.join("protocol/raft").join(GROUP).join("tandem");
        [Folder::of_home(path), Folder(below_data), Folder(path.to_owned())].into_iter().find(Folder::exists)
    }

    /// The path of the folder.
    pub fn path(&self) -> &Path {
        &self.0
    }

    /// Whether a node has begun to use it.
    pub fn exists(&self) -> bool {
        Journal::is_in(&self.log()) || self.snapshots().is_dir()
    }

    /// Whether a node runs in it.
    pub fn is_in_use(&self) -> bool {
        Journal::is_in_use(&self.log())
    }

    /// The folder of the journal.
    pub fn log(&self) -> PathBuf {
        self.0.join("log")
    }

    /// The folder of the snapshots.
    pub fn snapshots(&self) -> PathBuf {
        self.0.join("snapshot")
    }

    /// The HTTP port of the node that used it last.
    pub fn port(&self) -> Option<u16> {
        fs::read_to_string(self.0.join(PORT)).ok()?.parse().ok()
    }

    /// Writes what [`Folder::port`] reads.
    ///
    /// # Errors
    /// Those of the disk.
    pub fn note_port(&self, port: u16) -> io::Result<()> {
        fs::write(self.0.join(PORT), port.to_string())
    }

    /// The id of the cluster that it belongs to. Snapshots and log have it as well, so a damaged file is no loss.
    pub fn cluster(&self) -> Option<ClusterId> {
        let has_groups = || fs::read_dir(&self.0).is_ok_and(|all| all.flatten().any(|it| Folder(it.path()).exists()));
        let id = ClusterId::parse(&fs::read(self.0.join(CLUSTER)).ok()?);
        id.filter(|id| id.is_named() && (self.exists() || has_groups()))
    }

    /// Gives a folder of groups the id of the new cluster that this command begins.
    ///
    /// # Errors
    /// Those of the disk.
    pub fn note_new_cluster(&self, command: &str) -> io::Result<()> {
        self.note_cluster(&ClusterId::seeded_by(command))
    }

    /// Gives this folder an empty log that only the leaders of that cluster may fill.
    ///
    /// # Errors
    /// Those of the disk.
    pub fn reserve_for(&self, cluster: &ClusterId) -> anyhow::Result<()> {
        private::folder(&self.0)?;
        Journal::open(&self.log())?;
        Ok(self.note_cluster(cluster)?)
    }

    pub(crate) fn note_cluster(&self, id: &ClusterId) -> io::Result<()> {
        private::replace(&self.0.join(CLUSTER), format!("{id}\n").as_bytes())
    }

    /// The file that says why the data here differs from that of the other members, if it does.
    pub(crate) fn difference(&self) -> PathBuf {
        self.0.join("differs")
    }

    /// Makes this folder that of a new cluster of one with the state that `fill` returns. `fill` gets the path for the embedded
    /// database. Returns where the former folder is now. After an error of `fill` nothing has changed.
    pub(crate) fn seed(
        &self,
        reason: &str,
        fill: impl FnOnce(&Path) -> anyhow::Result<Seed>,
    ) -> anyhow::Result<Option<PathBuf>> {
        self.replace(reason, |new| new.fill(&ClusterId::seeded_by(reason), fill))
    }

    /// Replaces this folder by one that `fill` writes. Returns where the former folder is now.
    ///
    /// # Errors
    /// Those of `fill`, after which nothing has changed, and those of the disk.
    pub fn replace(
        &self,
        reason: &str,
        fill: impl FnOnce(&Folder) -> anyhow::Result<()>,
    ) -> anyhow::Result<Option<PathBuf>> {
        ensure!(!self.is_in_use(), "a node is running in {}: stop it first", self.0.display());
        let new = Folder(self.0.with_extension("unfinished"));
        let _ = fs::remove_dir_all(&new.0);
        private::folder(&new.0).with_context(|| format!("cannot make {}", new.0.display()))?;
        let filled = fill(&new).and_then(|()| Ok(File::open(&new.0)?.sync_all()?));
        filled.inspect_err(|_| drop(fs::remove_dir_all(&new.0)))?;
        let finished = rename(&new.0, &self.seeded()).and_then(|()| self.take_seed(reason));
        finished.with_context(|| format!("cannot replace {}", self.0.display()))
    }

    fn fill(&self, id: &ClusterId, fill: impl FnOnce(&Path) -> anyhow::Result<Seed>) -> anyhow::Result<()> {
        let database = self.0.join(DATABASE_FILE);
        let Seed { mut naming, format, entry, term } = fill(&database)?;
        naming.insert(notes::key(cluster_id::NOTE).into(), id.to_string().into());
        self.note_cluster(id)?;
        self.begin(entry, term, |archive, meta| {
            archive.make(meta, |folder| {
                if database.exists() {
                    fs::rename(&database, folder.join(DATABASE_FILE)).map_err(snapshots::failed)?;
                }
                Ok((format, snapshots::complete(folder, &naming)?))
            })
        })
    }

    /// Writes the log of a group of one into this new folder. `save` writes its snapshot, which is the result of the entry
    /// with this index and term. `term` is the highest one of the former group.
    ///
    /// # Errors
    /// Those of `save` and of the disk.
    pub fn begin(
        &self,
        (last_included_index, last_included_term): (Index, Term),
        term: Term,
        save: impl FnOnce(Archive, &SnapshotMeta) -> Result<(), StoreError>,
    ) -> anyhow::Result<()> {
        private::folder(&self.0)?;
        let me = PeerId::parse(ANY_NAME);
        let meta =
            SnapshotMeta { last_included_index, last_included_term, configuration: Configuration::of(me.clone()) };
        save(Archive::open(self.snapshots())?, &meta)?;
        let hard = HardState { term: term.max(last_included_term) + TERMS_SKIPPED, voted_for: me, newcomer: false };
        Journal::open(&self.log())?.write(&[Change::HardState(hard), Change::Reset(meta)])?;
        Ok(File::open(&self.0)?.sync_all()?)
    }

    fn seeded(&self) -> PathBuf {
        self.0.with_extension("seed")
    }

    /// Puts a complete seed in place, also one whose command was interrupted at this step.
    ///
    /// # Errors
    /// Those of the disk.
    pub fn take_seed(&self, reason: &str) -> io::Result<Option<PathBuf>> {
        if !self.seeded().exists() {
            return Ok(None);
        }
        let former = self.0.exists().then(|| self.set_aside(reason)).transpose()?;
        rename(&self.seeded(), &self.0).map(|()| former)
    }

    /// Moves the folder to a name with this reason, and returns that.
    ///
    /// # Errors
    /// Those of the disk.
    pub fn set_aside(&self, reason: &str) -> io::Result<PathBuf> {
        let aside = self.0.with_extension(format!("before-{reason}-{}", now_ms()));
        rename(&self.0, &aside).map(|()| aside)
    }

    /// Sets the folder aside, so that the node gets all data from the leader. Returns where it is now.
    pub(crate) fn set_aside_for_reload(&self) -> io::Result<PathBuf> {
        let aside = self.set_aside(RELOAD)?;
        let beside = fs::read_dir(self.0.parent().unwrap_or(&self.0))?.flatten().map(|entry| entry.path());
        let is_such = |it: &std::ffi::OsStr| it.to_string_lossy().starts_with(&format!("before-{RELOAD}-"));
        let mut all: Vec<_> = beside.filter(|path| path.extension().is_some_and(is_such) && *path != aside).collect();
        all.sort();
        all.iter().rev().skip(RELOADS_KEPT - 1).try_for_each(fs::remove_dir_all)?;
        Ok(aside)
    }
}

/// Renames durably.
fn rename(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)?;
    File::open(to.parent().unwrap_or(to))?.sync_all()
}
