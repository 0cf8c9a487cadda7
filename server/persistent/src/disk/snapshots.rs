//! The files of a snapshot: naming data in the official archive, and the embedded database.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use tandem_raft::Index;
use tandem_raft::core::store::StoreError;
use tandem_raft::format::Format;
use tandem_raft::snapshot::{Archive, META_FILE, Snapshot};

use crate::state::{KeyValues, archive};

/// The file with the embedded database, once the log has changed it. Official members leave it alone.
pub(crate) const DATABASE_FILE: &str = "tandem.db";
const KNOWN: [&str; 2] = [archive::FILE, DATABASE_FILE];

/// An error of the database or of a file, as one of the store.
pub(crate) fn failed(error: impl Into<anyhow::Error>) -> StoreError {
    let error = error.into();
    error.downcast().unwrap_or_else(|error| StoreError::Io(format!("{error:#}")))
}

/// The snapshot of this index, if it is whole and this program knows all of its files.
pub(crate) fn intact(archive: &Archive, index: Index) -> Result<Snapshot, StoreError> {
    let snapshot = archive.verified(index)?;
    let mut present = Vec::new();
    for entry in fs::read_dir(&snapshot.folder).map_err(failed)? {
        present.push(entry.map_err(failed)?.file_name().to_string_lossy().into_owned());
    }
    if let Some(name) = present.iter().find(|name| *name != META_FILE && !KNOWN.contains(&name.as_str())) {
        let what = format!(
            "this program does not know the file {name:?}; move it away if it was put there by accident, or else"
        );
        return Err(StoreError::Newer(what).at(&snapshot.folder));
    }
    // The records of formats 1 and 2 have no checksum of their own.
    let is_expected = |name: &&str| *name == archive::FILE || present.iter().any(|it| it == name);
    match KNOWN.into_iter().filter(is_expected).find(|name| !snapshot.files.iter().any(|it| it == name)) {
        Some(name) => Err(StoreError::Damaged(format!("it does not name {name}")).at(&snapshot.folder.join(META_FILE))),
        None => database(&snapshot).map_or(Ok(()), |path| tandem_database::check_schema(&path)).map(|()| snapshot),
    }
}

/// The newest intact snapshot up to entry `last`, and what is wrong with newer ones.
pub(crate) fn newest_intact(archive: &Archive, last: Index) -> Result<(Option<Snapshot>, Vec<String>), StoreError> {
    let mut damage = Vec::new();
    for index in archive.indices()?.into_iter().rev().filter(|index| *index <= last) {
        match intact(archive, index) {
            Ok(snapshot) => return Ok((Some(snapshot), damage)),
            Err(StoreError::Damaged(what)) => damage.push(what),
            Err(error) => return Err(error),
        }
    }
    Ok((None, damage))
}

/// The format that was in force at a snapshot.
pub(crate) fn format(snapshot: &Snapshot) -> Format {
    snapshot.format.unwrap_or(if database(snapshot).is_some() { 2 } else { 1 })
}

pub(crate) fn naming(snapshot: &Snapshot) -> Result<KeyValues, StoreError> {
    let path = snapshot.folder.join(archive::FILE);
    archive::read(&path).map_err(|error| StoreError::Damaged(error.to_string()).at(&path))
}

pub(crate) fn database(snapshot: &Snapshot) -> Option<PathBuf> {
    snapshot.files.iter().any(|name| name == DATABASE_FILE).then(|| snapshot.folder.join(DATABASE_FILE))
}

/// Adds the naming data to a folder that may have the database, and makes both durable. Returns their names.
pub(crate) fn complete(folder: &Path, held: &KeyValues) -> Result<Vec<&'static str>, StoreError> {
    let written = || {
        archive::write(&folder.join(archive::FILE), held)?;
        let names: Vec<_> = KNOWN.into_iter().filter(|name| folder.join(name).exists()).collect();
        names.iter().try_for_each(|name| File::open(folder.join(name))?.sync_all()).map(|()| names)
    };
    written().map_err(|error| failed(error).at(folder))
}
