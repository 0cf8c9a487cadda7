//! The backups in a folder.
//!
//! A number in the name orders them, because a clock can be wrong. Two kinds of backup are never displaced: the last one of
//! each cluster, and the last one before a loss of data. A cluster that has lost its embedded database has another id. A loss
//! in a database server shows only in the backups themselves ([`Inventory`]).

use std::collections::HashMap;
use std::fs::{self, File};
use std::io::BufReader;
use std::num::NonZeroU16;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use tandem_persistent::backup::file::Header;
use tandem_persistent::backup::inventory::Inventory;

use super::progress::reading;

const BEGINNING: &str = "tandem-";
const ENDING: &str = ".backup";
/// The value of [`Header::storage`] without a database server.
const EMBEDDED: &str = "embedded";

/// A backup with its first line.
struct Generation {
    path: PathBuf,
    header: Header,
}

impl Generation {
    fn at(path: PathBuf) -> Option<Self> {
        let header = Header::read(&mut BufReader::new(File::open(&path).ok()?)).ok()?;
        Some(Generation { path, header })
    }

    /// Whether it holds data that its cluster had lost at the time of a later backup.
    fn precedes_loss(&self, later: &Generation) -> bool {
        if self.header.storage == EMBEDDED && later.header.storage == EMBEDDED {
            return false;
        }
        // A backup that cannot be read replaces nothing, and one that is damaged saves nothing.
        let Ok(later) = later.inventory() else { return true };
        self.inventory().is_ok_and(|earlier| earlier.is_lost_in(&later))
    }

    fn inventory(&self) -> anyhow::Result<Inventory> {
        Inventory::of(&mut reading(&self.path, "comparing")?)
    }
}

/// The number in a name such as `tandem-20270110T030000.000Z-17.backup`. Names with only a time have the number 0.
fn number_in(name: &str) -> Option<u64> {
    let middle = name.strip_prefix(BEGINNING)?.strip_suffix(ENDING)?;
    let (time, number) = middle.split_once("Z-").unwrap_or((middle.trim_end_matches('Z'), "0"));
    format!("{time}Z").parse::<jiff::Timestamp>().ok()?;
    number.parse().ok()
}

/// The files that [`next_in`] has named, each with its number, the oldest first.
fn numbered(folder: &Path) -> anyhow::Result<Vec<(u64, PathBuf)>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if let Some(number) = number_in(&entry.file_name().to_string_lossy()) {
            files.push((number, entry.path()));
        }
    }
    files.sort_unstable();
    Ok(files)
}

/// The name for a backup that is made now.
pub(crate) fn next_in(folder: &Path) -> anyhow::Result<PathBuf> {
    let last = numbered(folder)?.last().map_or(0, |(number, _)| *number);
    let number = last.checked_add(1).context("the number of the last backup in the folder is too large")?;
    let now = jiff::Timestamp::now().strftime("%Y%m%dT%H%M%S%.3fZ");
    Ok(folder.join(format!("{BEGINNING}{now}-{number}{ENDING}")))
}

/// Removes the backups that [`next_in`] has named, except the newest `count` and those that are never displaced.
pub(crate) fn prune(folder: &Path, count: NonZeroU16) -> anyhow::Result<()> {
    let newest_first = numbered(folder)?.into_iter().rev().filter_map(|(_, path)| Generation::at(path));
    // For each cluster, the oldest backup that stays so far.
    let mut successors: HashMap<Option<String>, Generation> = HashMap::new();
    for (newer, generation) in newest_first.enumerate() {
        let shown = generation.path.display();
        if newer >= count.get().into()
            && let Some(successor) = successors.get(&generation.header.cluster)
        {
            if !generation.precedes_loss(successor) {
                fs::remove_file(&generation.path).with_context(|| format!("cannot remove {shown}"))?;
                println!("Removed {shown}.");
                continue;
            }
            println!("Kept {shown}: it has data that the later backups lack. Remove it when you no longer need it.");
        }
        successors.insert(generation.header.cluster.clone(), generation);
    }
    Ok(())
}

/// Renames the backup in `file`, unless the one in `next` may displace it.
pub(crate) fn spare_former(file: &Path, next: &Path) -> anyhow::Result<()> {
    let Some(former) = Generation::at(file.to_owned()) else { return Ok(()) };
    let next = Generation::at(next.to_owned()).context("the new backup cannot be read")?;
    let why = if former.header.cluster != next.header.cluster {
        "belongs to another cluster"
    } else if former.precedes_loss(&next) {
        "has data that the new backup lacks"
    } else {
        return Ok(());
    };
    let mut spared = file.with_added_extension(former.header.created_ms.to_string());
    while spared.exists() {
        spared.add_extension("1");
    }
    fs::rename(file, &spared).with_context(|| format!("cannot rename {}", file.display()))?;
    println!("The previous file {why}, and is kept as {}.", spared.display());
    Ok(())
}
