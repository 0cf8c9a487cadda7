//! Receives a snapshot from the leader into a temporary folder until it is complete.

use std::collections::HashMap;
use std::fs::{self, File};
use std::io::Write as _;

use super::meta::FilesMeta;
use super::{Archive, RECEIVING, Unfinished, failed, is_file_name, verify};
use crate::core::SnapshotMeta;
use crate::core::store::{Incoming, StoreError};
use crate::{format, private};

/// Maximum number of files. No snapshot comes near it.
const FILES_MAX: usize = 64;

/// A snapshot that is being received.
pub(super) struct Receiving {
    archive: Archive,
    aside: Unfinished,
    files: HashMap<String, File>,
}

impl Receiving {
    /// Starts in a temporary folder next to the snapshots.
    pub(super) fn start(archive: Archive) -> Result<Self, StoreError> {
        Ok(Receiving { aside: Unfinished::create(&archive.folder, RECEIVING)?, archive, files: HashMap::new() })
    }

    /// Keeps the files of the own snapshot that the leader's lacks, as that of an official member lacks the database.
    fn keep_what_is_lacking(&self) -> Result<(), StoreError> {
        let Some(index) = self.archive.indices()?.pop() else { return Ok(()) };
        let Ok(Some(own)) = self.archive.record(index) else { return Ok(()) };
        for (name, _) in own.files().filter(|(name, _)| is_file_name(name) && !self.files.contains_key(*name)) {
            let kept = self.archive.folder.join(format!("kept_{index}_{name}"));
            if !kept.exists() {
                let copied = fs::copy(self.archive.place(index).join(name), &kept);
                copied.map_err(|error| failed("cannot keep", &kept, &error))?;
                tracing::warn!(kept = %kept.display(), "the leader's snapshot lacks a file of this member's");
            }
        }
        Ok(())
    }
}

impl Incoming for Receiving {
    fn write(&mut self, file: &str, data: &[u8]) -> Result<(), StoreError> {
        if !is_file_name(file) {
            return Err(StoreError::Damaged(format!("{file:?} is not a valid name for a snapshot file")));
        }
        let path = self.aside.0.join(file);
        if !self.files.contains_key(file) {
            if self.files.len() >= FILES_MAX {
                return Err(StoreError::Damaged(format!("a snapshot of more than {FILES_MAX} files")));
            }
            let opened = private::create(&path).map_err(|error| failed("cannot make", &path, &error))?;
            self.files.insert(file.to_owned(), opened);
        }
        match self.files.get_mut(file) {
            Some(opened) => opened.write_all(data).map_err(|error| failed("cannot write", &path, &error)),
            None => Ok(()),
        }
    }

    fn finish(self: Box<Self>, meta_file: &[u8]) -> Result<SnapshotMeta, StoreError> {
        let record = FilesMeta::from_wire(meta_file)
            .map_err(|error| StoreError::Damaged(format!("the leader's record of its snapshot: {error}")))?;
        format::check(record.format().unwrap_or_default(), "the leader's snapshot")?;
        let meta = record.snapshot()?;
        for (name, _) in record.files() {
            let file = self.files.get(name).filter(|_| is_file_name(name)).ok_or_else(|| {
                StoreError::Damaged(format!("the snapshot names the file {name}, which did not come"))
            })?;
            file.sync_all().map_err(|error| failed("cannot make durable", &self.aside.0.join(name), &error))?;
        }
        verify(&self.aside.0, &record)?;
        self.keep_what_is_lacking()?;
        self.archive.put_in_place(&self.aside.0, meta.last_included_index, &record)?;
        Ok(meta)
    }
}
