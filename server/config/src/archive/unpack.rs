//! Checks a whole archive, and then reads its configurations.
//!
//! | entry | result |
//! |---|---|
//! | a file of an operating system, one that is not `group/dataId`, or one that `.metadata.yml` lacks | skipped, and named |
//! | a configuration that cannot be stored unchanged | nothing is imported, and each such entry is named |

use std::collections::{HashMap, HashSet};
use std::io::{Read, Seek};

use tandem_common::limits::{ARCHIVE_BYTES_MAX, ARCHIVE_ENTRIES_MAX, CONTENT_BYTES_MAX};
use zip::ZipArchive;

use super::meta::{Layout, Meta};
use super::{Findings, Imported, Refusal, Unusable, directory, names};
use crate::error::ConfigError;
use crate::validate;

/// Maximum bytes of the entry with the metadata: a base, a share for each file of the archive, and the most.
const META_BYTES_BASE: usize = 8 * 1024 * 1024;
const META_BYTES_PER_FILE: usize = 2 * 1024;
const META_BYTES_MAX: usize = 128 * 1024 * 1024;

/// The configurations of an archive, one after the other.
pub struct Unpacker<R> {
    archive: ZipArchive<R>,
    /// Place and metadata of the entries that are left.
    entries: std::vec::IntoIter<(usize, Imported)>,
    /// The entries that are no configurations.
    pub skipped: Findings,
    /// Whether its metadata describes each configuration, so that a missing attribute is one that the original lacked.
    pub has_attributes: bool,
}

/// A further check of each configuration.
type Fit<'a> = &'a dyn Fn(Imported) -> Result<(), ConfigError>;

/// The faults so far.
#[derive(Default)]
struct Faults {
    first: Option<Unusable>,
    findings: Findings,
}

impl Faults {
    fn add(&mut self, why: Unusable, name: &str, reason: impl ToString) {
        self.first.get_or_insert(why);
        self.findings.add(name, reason);
    }
}

impl From<Unusable> for Refusal {
    fn from(why: Unusable) -> Self {
        Refusal { why, findings: Findings::default() }
    }
}

impl<R: Read + Seek> Unpacker<R> {
    /// Reads all of an archive once, so that nothing is imported from one that is damaged further on.
    /// `fit` is a further check of each configuration.
    ///
    /// # Errors
    /// Why it is of no use, with the entries at fault.
    pub fn open(input: R, fit: Fit<'_>) -> Result<Self, Refusal> {
        let (mut faults, mut skipped) = (Faults::default(), Findings::default());
        let (mut archive, files) = files(input, &mut faults)?;
        let (meta_place, top, meta) = meta(&mut archive, &files)?;
        let (mut entries, mut seen, mut bytes) = (Vec::new(), HashSet::new(), 0);
        for (at, name) in files.iter().filter(|(at, _)| Some(*at) != meta_place) {
            let config = match identify(name, &top, &meta) {
                Ok(config) => config,
                Err(why) => {
                    skipped.add(name, why);
                    continue;
                }
            };
            if !seen.insert(format!("{}/{}", config.group, config.data_id)) {
                faults.add(Unusable::Name, name, "the archive has it twice");
            }
            match with_content(&mut archive, *at, config.clone(), &mut bytes) {
                Ok(whole) => match check(&whole).and_then(|()| fit(whole)) {
                    Ok(()) => entries.push((*at, config)),
                    Err(error) => faults.add(Unusable::Name, name, error),
                },
                Err((why, reason)) => faults.add(why, name, reason),
            }
            if bytes > ARCHIVE_BYTES_MAX || seen.len() > ARCHIVE_ENTRIES_MAX {
                return Err(Unusable::Large.into());
            }
        }
        let mut missing: Vec<_> = meta.listed().filter(|name| !seen.contains(*name)).collect();
        missing.sort();
        missing.into_iter().for_each(|name| skipped.add(name, ".metadata.yml lists it, but the archive lacks it"));
        match (faults.first, entries.is_empty(), skipped.count) {
            (Some(why), ..) => Err(Refusal { why, findings: faults.findings }),
            (None, true, 0) => Err(Unusable::Empty.into()),
            (None, true, _) => Err(Refusal { why: Unusable::Name, findings: skipped }),
            (None, false, _) => {
                let has_attributes = matches!(meta, Meta::V2(_));
                Ok(Unpacker { archive, entries: entries.into_iter(), skipped, has_attributes })
            }
        }
    }
}

impl<R: Read + Seek> Iterator for Unpacker<R> {
    type Item = Result<Imported, Unusable>;

    fn next(&mut self) -> Option<Self::Item> {
        let (at, config) = self.entries.next()?;
        Some(with_content(&mut self.archive, at, config, &mut 0).map_err(|(why, _)| why))
    }
}

/// The places and names of entries.
type Files = Vec<(usize, String)>;

/// Opens an archive, and lists the entries that are no folders.
fn files<R: Read + Seek>(input: R, faults: &mut Faults) -> Result<(ZipArchive<R>, Files), Unusable> {
    let ((mut archive, repeated), mut files) = (directory::open(input)?, Vec::new());
    for name in repeated {
        faults.add(Unusable::Name, &name, "the archive has it twice");
    }
    for at in 0..archive.len() {
        let entry = match archive.by_index_raw(at) {
            Ok(entry) => entry,
            Err(error) => {
                faults.add(Unusable::Empty, &format!("entry {}", at + 1), error);
                continue;
            }
        };
        match names::normal(entry.name_raw()) {
            _ if entry.is_dir() => {}
            Some(name) if entry.is_symlink() => faults.add(Unusable::Name, &name, "it is a symbolic link"),
            Some(name) => files.push((at, name)),
            None => faults.add(Unusable::Name, &String::from_utf8_lossy(entry.name_raw()), "its name is not UTF-8"),
        }
    }
    Ok((archive, files))
}

/// The place of the metadata, the folder with the groups, and the metadata.
fn meta<R: Read + Seek>(archive: &mut ZipArchive<R>, files: &Files) -> Result<(Option<usize>, String, Meta), Refusal> {
    let of_layout = |layout: Layout| {
        let folders = files.iter().filter_map(|(at, name)| Some((*at, name.strip_suffix(layout.entry())?, layout)));
        folders.filter(|(_, folder, _)| folder.is_empty() || folder.ends_with('/')).min_by_key(|it| it.1.len())
    };
    let found = [Layout::V2, Layout::V1].into_iter().filter_map(of_layout).min_by_key(|(_, folder, _)| folder.len());
    // A configuration may have the name of the metadata. Then it is in a group beside others.
    let names: Vec<_> = files.iter().map(|(_, name)| &**name).filter(|name| !names::is_of_system(name)).collect();
    let has_groups = |folder: &str| names.iter().any(|it| it.strip_prefix(folder).is_some_and(|it| it.contains('/')));
    let Some((at, folder, layout)) = found.filter(|(_, folder, _)| folder.is_empty() || has_groups(folder)) else {
        return Ok((None, names::top_folder(&names).to_owned(), Meta::V1(HashMap::new())));
    };
    let bytes_max = (META_BYTES_BASE + META_BYTES_PER_FILE * files.len()).min(META_BYTES_MAX);
    let read = bytes(archive, at, bytes_max).and_then(|found| match found {
        Some((bytes, _)) => layout.read(&bytes),
        None => Err(format!("it has more than {} MiB", bytes_max >> 20)),
    });
    read.map(|meta| (Some(at), folder.to_owned(), meta)).map_err(|reason| {
        let mut findings = Findings::default();
        findings.add(layout.entry(), reason);
        Refusal { why: Unusable::Meta, findings }
    })
}

/// The configuration in an entry, without its content, or why there is none.
fn identify(name: &str, top: &str, meta: &Meta) -> Result<Imported, &'static str> {
    let parts = name.strip_prefix(top).and_then(|rest| rest.split_once('/')).filter(|(_, rest)| !rest.contains('/'));
    let config = parts.map(|(group, data_id)| meta.config(group, data_id));
    match (config, meta) {
        (Some(Some(listed)), Meta::V2(_)) => Ok(listed),
        _ if names::is_of_system(name) => Err("it is a file of the operating system"),
        (Some(config), _) => config.ok_or(".metadata.yml does not list it"),
        (None, _) => Err("it is not named GROUP/DATA_ID"),
    }
}

/// Reads a content, and adds its length to `total`.
fn with_content<R: Read + Seek>(
    archive: &mut ZipArchive<R>,
    at: usize,
    config: Imported,
    total: &mut u64,
) -> Result<Imported, (Unusable, String)> {
    let read = bytes(archive, at, CONTENT_BYTES_MAX).map_err(|reason| (Unusable::Empty, reason));
    let read = read.and_then(|found| found.ok_or_else(|| (Unusable::LargeContent, validate::too_large())));
    *total += read.as_ref().map_or(CONTENT_BYTES_MAX, |(content, _)| content.len()) as u64;
    let (content, comment) = read?;
    let content = String::from_utf8(content).map_err(|error| {
        let line =
            error.as_bytes().iter().take(error.utf8_error().valid_up_to()).filter(|byte| **byte == b'\n').count();
        (Unusable::Name, format!("line {}: it is not UTF-8; convert the file", line + 1))
    })?;
    super::comment::read(&comment, Imported { content, ..config }).map_err(|why| (Unusable::Meta, why))
}

/// The bytes of an entry, and its comment. `None` if it has more than `bytes_max`.
fn bytes<R: Read + Seek>(
    archive: &mut ZipArchive<R>,
    at: usize,
    bytes_max: usize,
) -> Result<Option<(Vec<u8>, String)>, String> {
    let entry = archive.by_index(at).map_err(|error| format!("it cannot be read: {error}"))?;
    let Some(size) = usize::try_from(entry.size()).ok().filter(|size| *size <= bytes_max) else { return Ok(None) };
    let (comment, mut bytes) = (entry.comment().to_owned(), Vec::with_capacity(size + 1));
    entry.take(size as u64 + 1).read_to_end(&mut bytes).map_err(|error| format!("it is damaged: {error}"))?;
    match bytes.len() <= size {
        true => Ok(Some((bytes, comment))),
        false => Err("it is damaged: it is larger than the archive's directory states".to_owned()),
    }
}

/// The rules of a publication, with the lengths of the official columns.
fn check(config: &Imported) -> Result<(), ConfigError> {
    validate::names(&config.data_id, &config.group)?;
    if config.data_id.trim() != config.data_id {
        return Err(ConfigError::Refused("a dataId must not start or end with a space".to_owned()));
    }
    validate::content(&config.content)?;
    validate::config_tags(config.config_tags.as_deref().unwrap_or_default())?;
    validate::data_key(config.data_key.as_deref())?;
    validate::note("desc", config.desc.as_deref(), 256)?;
    validate::note("appName", config.app_name.as_deref(), 128)?;
    // Readers get the type in a header.
    match config.file_type.as_ref().is_none_or(|it| it.len() <= 64 && it.bytes().all(|byte| byte.is_ascii_graphic())) {
        true => Ok(()),
        false => Err(ConfigError::Refused("invalid type".to_owned())),
    }
}
