//! Adds lines with secrets to a file of the settings.
//!
//! The file is changed in place, so that a link or a mount stays what it is. A running node reads only files that have not
//! changed for a second, and therefore sees neither half of the lines nor lines that are taken back.

use std::fs::{self, File, Permissions};
use std::io::{Read as _, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _, fchown};
use std::path::Path;

use anyhow::{Context as _, ensure};

const PRIVATE: u32 = 0o600;

/// Adds lines to a file in the folder `conf` of a home, and takes them back unless `verify` passes.
pub(crate) fn append(path: &Path, lines: &str, verify: impl FnOnce() -> anyhow::Result<()>) -> anyhow::Result<()> {
    let conf = path.parent().context("it has no parent directory")?;
    fs::create_dir_all(conf)?;
    let has_existed = path.exists();
    let mut file = File::options().read(true).append(true).create(true).mode(PRIVATE).open(path)?;
    let mut former = Vec::new();
    file.read_to_end(&mut former)?;
    let write = |mut file: &File| {
        make_private(file, path, conf)?;
        file.write_all(&encoded_like(&former, lines))?;
        file.sync_all()?;
        verify()
    };
    let Err(error) = write(&file) else { return Ok(()) };
    if has_existed {
        file.set_len(former.len() as u64)?;
    } else {
        fs::remove_file(path)?;
    }
    Err(error)
}

/// Lets only the user of the node read the file. Root may run the command for that user, who owns the data.
fn make_private(file: &File, path: &Path, conf: &Path) -> anyhow::Result<()> {
    let owner = conf.with_file_name("data").metadata().or_else(|_| conf.metadata())?.uid();
    let metadata = file.metadata()?;
    if metadata.uid() != owner {
        // Otherwise a link could make root hand any file to that user.
        ensure!(
            !path.is_symlink() && metadata.nlink() == 1,
            "it is a link to a file of another user: give that file to the user {owner}, who runs the node"
        );
        fchown(file, Some(owner), None)?;
    }
    Ok(file.set_permissions(Permissions::from_mode(PRIVATE))?)
}

/// A text in the encoding that the byte order mark of a file names.
fn encoded_like(file: &[u8], text: &str) -> Vec<u8> {
    match file {
        [0xff, 0xfe, ..] => text.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        [0xfe, 0xff, ..] => text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        _ => text.into(),
    }
}
