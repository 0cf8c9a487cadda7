//! The record of the state in which source and target last had each item in common.
//!
//! With it, a repeated migration tells a change at the source from one at the target, and needs no clock. Each pair of servers has
//! a file on the host of the command. A line has the hash of an item's name and the hash of its fields, and the last line for a
//! name counts. Lines are added as items are copied, so an interrupted run loses nothing.

use std::collections::HashMap;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use tandem_config::releases::md5;

use super::item::Item;
use crate::Environment;

/// What the record says about an item of the target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Recorded {
    /// No migration has seen it at both sides.
    Never,
    Unchanged,
    Changed,
}

pub(super) struct Record {
    hashes: Mutex<HashMap<String, String>>,
    /// `None` in a dry run, and if no file can be written.
    file: Option<File>,
}

/// The folders that may have the record, in the order in which they are tried. The user of a container has no state folder.
pub(super) fn folders(environment: &Environment, node_home: Option<&Path>) -> Vec<PathBuf> {
    let absolute = |name: &str| environment.get(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let state = absolute("XDG_STATE_HOME").or_else(|| Some(absolute("HOME")?.join(".local/state")));
    let own = state.map(|state| state.join("tandem/migrations"));
    own.into_iter().chain(node_home.map(|home| home.join("data/migrations"))).collect()
}

impl Record {
    /// Opens the record of two servers, which is the same for both directions.
    pub(super) fn open(folders: &[PathBuf], mut servers: [&str; 2], is_dry: bool) -> Self {
        servers.sort_unstable();
        let name = md5(servers.join(" ").as_bytes());
        let paths: Vec<_> = folders.iter().map(|folder| folder.join(&name)).collect();
        let mut hashes = HashMap::new();
        // The file that is written is read last.
        for file in paths.iter().rev().filter_map(|path| File::open(path).ok()) {
            for line in BufReader::new(file).lines().map_while(Result::ok) {
                if let Some((name, fields)) = line.split_once(' ') {
                    hashes.insert(name.to_owned(), fields.to_owned());
                }
            }
        }
        let file = if is_dry { None } else { paths.iter().find_map(|path| appending(path).ok()) };
        if file.is_none() && !is_dry {
            eprintln!(
                "warning: none of {folders:?} can be written, so the next run cannot tell which side has changed"
            );
        }
        Record { hashes: Mutex::new(hashes), file }
    }

    /// Compares an item with its state in the record.
    pub(super) fn compare(&self, item: &Item) -> Recorded {
        match self.hashes.lock().get(&hash_of_name(item)) {
            None => Recorded::Never,
            Some(fields) if *fields == hash_of_fields(item) => Recorded::Unchanged,
            Some(_) => Recorded::Changed,
        }
    }

    /// Notes that both sides have this item.
    pub(super) fn note(&self, item: &Item) -> io::Result<()> {
        let Some(mut file) = self.file.as_ref() else { return Ok(()) };
        let name = hash_of_name(item);
        let fields = hash_of_fields(item);
        if self.hashes.lock().insert(name.clone(), fields.clone()).as_ref() == Some(&fields) {
            return Ok(());
        }
        // The line break comes first, so that a line that was cut short cannot spoil this one.
        file.write_all(format!("\n{name} {fields}").as_bytes())
    }
}

fn appending(path: &Path) -> io::Result<File> {
    tandem_raft::private::folders_above(path)?;
    File::options().append(true).create(true).mode(0o600).open(path)
}

fn hash_of_name(item: &Item) -> String {
    md5(&serde_json::to_vec(&(item.kind.name(), &item.key)).unwrap_or_default())
}

fn hash_of_fields(item: &Item) -> String {
    md5(&serde_json::to_vec(&item.fields).unwrap_or_default())
}
