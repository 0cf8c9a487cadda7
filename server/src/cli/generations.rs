//! The backups in a folder. A cluster that has lost its data has another id, so its backups never displace the last good one.

use std::collections::HashSet;
use std::fs::{self, File};
use std::io::BufReader;
use std::num::NonZeroU16;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use tandem_persistent::backup::file::Header;

const BEGINNING: &str = "tandem-";
const ENDING: &str = ".backup";

/// The name for a backup that is made now.
pub(super) fn next_in(folder: &Path) -> anyhow::Result<PathBuf> {
    ensure!(folder.is_dir(), "{} is no folder, which --keep needs", folder.display());
    let now = jiff::Timestamp::now().strftime("%Y%m%dT%H%M%S%.3fZ");
    Ok(folder.join(format!("{BEGINNING}{now}{ENDING}")))
}

fn header_of(file: &Path) -> Option<Header> {
    Header::read(&mut BufReader::new(File::open(file).ok()?)).ok()
}

/// Removes the backups that [`next_in`] has named, but for the newest `count` and the newest of each cluster.
pub(super) fn prune(folder: &Path, count: NonZeroU16) -> anyhow::Result<()> {
    let mut generations = Vec::new();
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let time = name.strip_prefix(BEGINNING).and_then(|rest| rest.strip_suffix(ENDING));
        if time.is_some_and(|time| time.parse::<jiff::Timestamp>().is_ok()) {
            generations.extend(header_of(&path).map(|header| (path.clone(), header.cluster)));
        }
    }
    generations.sort_unstable();
    let mut clusters = HashSet::new();
    for (newer, (path, cluster)) in generations.into_iter().rev().enumerate() {
        let is_last_of_cluster = clusters.insert(cluster);
        if newer >= count.get().into() && !is_last_of_cluster {
            fs::remove_file(&path).with_context(|| format!("cannot remove {}", path.display()))?;
            println!("Removed {}.", path.display());
        }
    }
    Ok(())
}

/// Renames the backup in `file` unless it is of the same cluster as the one that is to replace it.
pub(super) fn spare_other_cluster(file: &Path, next: &Header) -> anyhow::Result<()> {
    let Some(former) = header_of(file).filter(|former| former.cluster != next.cluster) else { return Ok(()) };
    let spared = file.with_added_extension(former.created_ms.to_string());
    fs::rename(file, &spared).with_context(|| format!("cannot rename {}", file.display()))?;
    println!("The former file is of another cluster, and is kept as {}.", spared.display());
    Ok(())
}
