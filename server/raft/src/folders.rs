//! Folders that outlast a loss of power. A synced file is lost with its folder, unless the folder above was synced too.

use std::fs::{self, File};
use std::io;
use std::path::{self, Path};

/// Creates a folder and the missing ones above it.
pub(crate) fn create(path: &Path) -> io::Result<()> {
    let path = path::absolute(Path::new(".").join(path))?;
    let missing: Vec<&Path> = path.ancestors().take_while(|folder| !folder.exists()).collect();
    fs::create_dir_all(&path)?;
    missing.into_iter().try_for_each(sync_above)
}

/// Makes the name of a new folder durable.
pub(crate) fn sync_above(folder: &Path) -> io::Result<()> {
    File::open(folder.join(".."))?.sync_all()
}
