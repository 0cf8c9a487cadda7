//! The zip files that people export and import (compat/spec/config-auth-console.md §2.8).
//!
//! An archive has an entry `group/dataId` for each configuration, and one with their metadata. Only one content is in
//! memory at a time. Its limits are in [`tandem_common::limits`].
//!
//! No official layout has a place for all attributes, or for the key of an encrypted content. They are in the comment of the entry,
//! which official nodes ignore.
//!
//! # Layout
//! - `comment`: what the layout has no place for
//! - `directory`: the limits that hold before anything is unpacked
//! - `meta`: the metadata in both official layouts
//! - `names`: the names of entries, as people's tools write them
//! - `unpack`: checks and reads an archive
//! - here: writes one

mod comment;
mod directory;
mod meta;
mod names;
mod unpack;

use std::io::{Cursor, Seek, Write};

use serde::Serialize;
use tandem_common::limits::{ARCHIVE_BYTES_MAX, ARCHIVE_ENTRIES_MAX};
use zip::ZipWriter;
use zip::result::ZipResult;
use zip::write::FullFileOptions;

pub use self::meta::Layout;
pub use self::names::decoded_name;
pub use self::unpack::Unpacker;
use super::store::search::Exported;
use super::store::write::Formal;

/// Maximum number of entries that a response names.
const NAMED_MAX: usize = 1_000;

/// A configuration out of an archive.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Imported {
    /// Its group.
    pub group: String,
    /// Its data id.
    pub data_id: String,
    /// Its content.
    pub content: String,
    /// Its application.
    pub app_name: Option<String>,
    /// The type of its content.
    pub file_type: Option<String>,
    /// Its description.
    pub desc: Option<String>,
    /// Its tags, comma-separated.
    pub config_tags: Option<String>,
    /// Its purpose.
    pub usage: Option<String>,
    /// Its effect.
    pub effect: Option<String>,
    /// The schema of its content.
    pub schema: Option<String>,
    /// The key of an encrypted content.
    pub data_key: Option<String>,
}

impl From<Imported> for Formal {
    fn from(config: Imported) -> Self {
        let Imported { content, app_name, file_type, desc, config_tags, usage, effect, schema, data_key, .. } = config;
        Formal { content: content.into(), app_name, file_type, desc, config_tags, usage, effect, schema, data_key }
    }
}

/// Entries that are not imported, under the official names of Nacos 2.x.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Findings {
    /// Their number.
    #[serde(rename = "unrecognizedCount")]
    pub count: usize,
    /// The first of them.
    #[serde(rename = "unrecognizedData")]
    pub named: Vec<Finding>,
}

/// An entry that is not imported.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Finding {
    /// Its name in the archive.
    pub item_name: String,
    /// Why.
    pub reason: String,
}

impl Findings {
    fn add(&mut self, name: &str, reason: impl ToString) {
        const SHOWN_BYTES_MAX: usize = 1_100;
        let shown = |text: &str| tandem_common::limits::truncated(text, SHOWN_BYTES_MAX).to_owned();
        self.count += 1;
        if self.named.len() < NAMED_MAX {
            self.named.push(Finding { item_name: shown(name), reason: shown(&reason.to_string()) });
        }
    }
}

/// An archive of which nothing is imported.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    /// The kind of the first fault.
    pub why: Unusable,
    /// The entries at fault.
    pub findings: Findings,
}

/// Why an archive is of no use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unusable {
    /// The metadata cannot be read.
    Meta,
    /// An entry cannot become a configuration.
    Name,
    /// There is nothing in it, or it is no archive.
    Empty,
    /// A content is too large.
    LargeContent,
    /// All of it is [too large](too_large).
    Large,
}

/// The message for an archive beyond its limits.
pub fn too_large() -> String {
    format!("an archive may have at most {ARCHIVE_ENTRIES_MAX} configurations and {} GiB", ARCHIVE_BYTES_MAX >> 30)
}

/// An archive that is being written.
pub struct Packer<W: Write + Seek> {
    archive: ZipWriter<W>,
    layout: Layout,
    meta: String,
}

impl<W: Write + Seek> Packer<W> {
    /// An empty archive.
    pub fn new(out: W, layout: Layout) -> Self {
        Packer { archive: ZipWriter::new(out), layout, meta: String::new() }
    }

    /// Adds configurations.
    ///
    /// # Errors
    /// When they cannot be written.
    pub fn add(&mut self, configs: &[Exported]) -> ZipResult<()> {
        for config in configs {
            let [data_id, group, _] = config.key.parts();
            self.meta += &self.layout.lines(config);
            let comment = comment::write(config, self.layout)?;
            self.archive
                .start_file(format!("{group}/{data_id}"), FullFileOptions::default().with_file_comment(comment))?;
            self.archive.write_all(config.formal.content.as_bytes())?;
        }
        Ok(())
    }

    /// Completes the archive.
    ///
    /// # Errors
    /// When it cannot be written.
    pub fn finish(mut self) -> ZipResult<W> {
        if let Some(text) = self.layout.text(&self.meta) {
            self.archive.start_file(self.layout.entry(), FullFileOptions::default())?;
            self.archive.write_all(text.as_bytes())?;
        }
        self.archive.finish()
    }
}

/// Packs configurations in memory.
///
/// # Errors
/// When there is too much for the format.
pub fn write(configs: &[Exported]) -> ZipResult<Vec<u8>> {
    let mut packer = Packer::new(Cursor::new(Vec::new()), Layout::V1);
    packer.add(configs)?;
    Ok(packer.finish()?.into_inner())
}

/// Unpacks configurations into memory.
///
/// # Errors
/// Why there are none.
pub fn read(bytes: &[u8]) -> Result<Vec<Imported>, Unusable> {
    Unpacker::open(Cursor::new(bytes), &|_| Ok(())).map_err(|refusal| refusal.why)?.collect()
}

#[cfg(test)]
mod tests;
