//! The zip files that people export and import (compat/spec/config-auth-console.md §2.8).
//!
//! An archive has an entry `group/dataId` for each configuration, and one with their applications. Only one content is
//! in memory at a time. Its limits are in [`tandem_common::limits`].

use std::collections::HashMap;
use std::io::{Cursor, Read, Seek, Write};

use tandem_common::java;
use tandem_common::limits::{ARCHIVE_BYTES_MAX, ARCHIVE_ENTRIES_MAX, CONTENT_BYTES_MAX};
use zip::result::ZipResult;
use zip::write::SimpleFileOptions;
use zip::{ZipArchive, ZipWriter};

use super::store::search::Exported;

/// Name of the entry with the applications.
const META: &str = ".meta.yml";
/// Maximum bytes of that entry.
const META_BYTES_MAX: usize = 64 * 1024 * 1024;

/// A configuration out of an archive.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Imported {
    /// Its group.
    pub group: String,
    /// Its data id.
    pub data_id: String,
    /// Its content.
    pub content: String,
    /// Its application.
    pub app_name: Option<String>,
}

/// Why an archive is of no use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unusable {
    /// A line about an application has another form.
    Meta,
    /// An entry is not named `group/dataId`.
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
    format!("an archive holds at most {ARCHIVE_ENTRIES_MAX} configurations and {} GiB", ARCHIVE_BYTES_MAX >> 30)
}

/// The name under which an application stands in the archive: the last dot of the data id becomes a tilde.
fn meta_key(group: &str, data_id: &str) -> String {
    let data_id = data_id.rsplit_once('.').map_or(data_id.to_owned(), |(name, ending)| format!("{name}~{ending}"));
    format!("{group}.{data_id}.app")
}

/// An archive that is being written.
pub struct Packer<W: Write + Seek> {
    archive: ZipWriter<W>,
    meta: String,
}

impl<W: Write + Seek> Packer<W> {
    /// An empty archive.
    pub fn new(out: W) -> Self {
        Packer { archive: ZipWriter::new(out), meta: String::new() }
    }

    /// Adds configurations.
    ///
    /// # Errors
    /// When they cannot be written.
    pub fn add(&mut self, configs: &[Exported]) -> ZipResult<()> {
        for config in configs {
            let [data_id, group, _] = config.key.parts();
            if !java::is_blank(&config.app_name) {
                // The format has no way to write a line break.
                self.meta += &format!("{}={}\r\n", meta_key(&group, &data_id), config.app_name.replace("\r\n", " "));
            }
            self.archive.start_file(format!("{group}/{data_id}"), SimpleFileOptions::default())?;
            self.archive.write_all(config.content.as_bytes())?;
        }
        Ok(())
    }

    /// Completes the archive.
    ///
    /// # Errors
    /// When it cannot be written.
    pub fn finish(mut self) -> ZipResult<W> {
        if !self.meta.is_empty() {
            self.archive.start_file(META, SimpleFileOptions::default())?;
            self.archive.write_all(self.meta.as_bytes())?;
        }
        self.archive.finish()
    }
}

/// Packs configurations in memory.
///
/// # Errors
/// When there is too much for the format.
pub fn write(configs: &[Exported]) -> ZipResult<Vec<u8>> {
    let mut packer = Packer::new(Cursor::new(Vec::new()));
    packer.add(configs)?;
    Ok(packer.finish()?.into_inner())
}

/// The configurations of an archive, one after the other.
pub struct Unpacker<R> {
    archive: ZipArchive<R>,
    /// Place and name of the entries that are left.
    entries: std::vec::IntoIter<(usize, String)>,
    apps: HashMap<String, String>,
}

impl<R: Read + Seek> Unpacker<R> {
    /// Reads all of an archive once, so that nothing is imported from one that is damaged further on.
    ///
    /// # Errors
    /// Why it is of no use.
    pub fn open(input: R) -> Result<Self, Unusable> {
        let mut archive = ZipArchive::new(input).map_err(|_| Unusable::Empty)?;
        let (mut entries, mut meta, mut bytes) = (Vec::new(), String::new(), 0);
        for at in 0..archive.len() {
            let Some(entry) = archive.by_index(at).ok().filter(|entry| !entry.is_dir()) else { continue };
            let name = entry.name().map_err(|_| Unusable::Name)?.into_owned();
            if name == META {
                meta = text(entry, META_BYTES_MAX).map_err(|_| Unusable::Meta)?;
                continue;
            }
            bytes += text(entry, CONTENT_BYTES_MAX)?.len() as u64;
            entries.push((at, name));
            if bytes > ARCHIVE_BYTES_MAX || entries.len() > ARCHIVE_ENTRIES_MAX {
                return Err(Unusable::Large);
            }
        }
        let mut apps = HashMap::new();
        for line in java::split(&meta, "\r\n").into_iter().filter(|_| !meta.is_empty()) {
            let (key, app) = line.split_once('=').filter(|(_, app)| !app.is_empty()).ok_or(Unusable::Meta)?;
            apps.insert(key.to_owned(), app.to_owned());
        }
        entries.iter().try_for_each(|(_, name)| names(name).map(drop))?;
        if entries.is_empty() {
            Err(Unusable::Empty)
        } else {
            Ok(Unpacker { archive, entries: entries.into_iter(), apps })
        }
    }

    fn config(&mut self, at: usize, name: &str) -> Result<Imported, Unusable> {
        let (group, data_id) = names(name)?;
        let content = text(self.archive.by_index(at).map_err(|_| Unusable::Empty)?, CONTENT_BYTES_MAX)?;
        let app_name = self.apps.get(&meta_key(group, data_id)).cloned();
        Ok(Imported { group: group.to_owned(), data_id: data_id.to_owned(), content, app_name })
    }
}

impl<R: Read + Seek> Iterator for Unpacker<R> {
    type Item = Result<Imported, Unusable>;

    fn next(&mut self) -> Option<Self::Item> {
        self.entries.next().map(|(at, name)| self.config(at, &name))
    }
}

/// Group and data id of an entry.
fn names(name: &str) -> Result<(&str, &str), Unusable> {
    match *java::split(name, "/").as_slice() {
        [group, data_id] => Ok((group, data_id)),
        _ => Err(Unusable::Name),
    }
}

fn text(entry: impl Read, bytes_max: usize) -> Result<String, Unusable> {
    let mut content = Vec::new();
    // The sizes in the directory of an archive may be wrong.
    match entry.take(bytes_max as u64 + 1).read_to_end(&mut content) {
        Ok(bytes) if bytes > bytes_max => Err(Unusable::LargeContent),
        Ok(_) => Ok(String::from_utf8_lossy(&content).into_owned()),
        Err(_) => Err(Unusable::Empty),
    }
}

/// Unpacks configurations into memory.
///
/// # Errors
/// Why there are none.
pub fn read(bytes: &[u8]) -> Result<Vec<Imported>, Unusable> {
    Unpacker::open(Cursor::new(bytes))?.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::ConfigKey;

    fn packed(entries: &[(&str, &str)]) -> Vec<u8> {
        let mut archive = ZipWriter::new(Cursor::new(Vec::new()));
        for (name, content) in entries {
            archive.start_file(*name, SimpleFileOptions::default()).unwrap();
            archive.write_all(content.as_bytes()).unwrap();
        }
        archive.finish().unwrap().into_inner()
    }

    #[test]
    fn what_is_exported_can_be_imported() {
        let config = |data_id: &str, app_name: &str| Exported {
            id: 1,
            key: ConfigKey::new(data_id, "G1", "ns"),
            content: "内容".into(),
            app_name: app_name.to_owned(),
            file_type: None,
        };
        let archive = write(&[config("h6.full", "app1"), config("plain", "")]).unwrap();
        let mut entries = ZipArchive::new(Cursor::new(&archive)).unwrap();
        let mut meta = String::new();
        entries.by_name(META).unwrap().read_to_string(&mut meta).unwrap();
        // export-ids
        assert_eq!(meta, "G1.h6~full.app=app1\r\n");
        let imported = |data_id: &str, app_name: Option<&str>| Imported {
            group: "G1".to_owned(),
            data_id: data_id.to_owned(),
            content: "内容".to_owned(),
            app_name: app_name.map(str::to_owned),
        };
        assert_eq!(read(&archive), Ok(vec![imported("h6.full", Some("app1")), imported("plain", None)]));
    }

    #[test]
    fn archives_of_no_use_are_refused() {
        for (archive, why) in [
            (b"hello".to_vec(), Unusable::Empty),
            (packed(&[]), Unusable::Empty),
            (packed(&[("nogroup", "x")]), Unusable::Name),
            (packed(&[("a/b/c", "x")]), Unusable::Name),
            (packed(&[("G/a", "x"), (META, "G.a.app")]), Unusable::Meta),
        ] {
            assert_eq!(read(&archive), Err(why));
        }
    }
}
