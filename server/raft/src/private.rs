//! Files that only the user of this node may read, because persistent records contain the passwords of MySQL checks.

use std::fs::{self, DirBuilder, File, OpenOptions, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::Path;

use crate::folders;

const FILE_MODE: u32 = 0o600;
const FOLDER_MODE: u32 = 0o700;

/// Creates an empty file, or replaces an existing one.
pub fn create(path: &Path) -> io::Result<File> {
    OpenOptions::new().read(true).write(true).create(true).truncate(true).mode(FILE_MODE).open(path)
}

/// Writes a file, or replaces it, so that a crash leaves the former content or the new one.
pub fn replace(path: &Path, content: &[u8]) -> io::Result<()> {
    let unfinished = path.with_extension("unfinished");
    let mut file = create(&unfinished)?;
    file.write_all(content).and_then(|()| file.sync_all())?;
    fs::rename(unfinished, path)?;
    File::open(path.parent().unwrap_or(path))?.sync_all()
}

/// Creates the folders above a path, so that they outlast a loss of power.
pub fn folders_above(path: &Path) -> io::Result<()> {
    path.parent().map_or(Ok(()), folders::create)
}

/// Creates a folder, or closes an existing one for other users. The folders above it stay as they are.
pub fn folder(path: &Path) -> io::Result<()> {
    folders_above(path)?;
    match DirBuilder::new().mode(FOLDER_MODE).create(path) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
        made => return made.and_then(|()| folders::sync_above(path)),
    }
    if fs::metadata(path)?.permissions().mode() & 0o077 != 0
        && let Err(error) = fs::set_permissions(path, Permissions::from_mode(FOLDER_MODE))
    {
        tracing::warn!(path = %path.display(), %error, "other users of this host may be able to read persistent data");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_users_cannot_read_the_files() {
        let home = tempfile::tempdir().unwrap();
        let (new, old) = (home.path().join("a/new"), home.path().join("old"));
        fs::create_dir(&old).unwrap();
        fs::set_permissions(&old, Permissions::from_mode(0o755)).unwrap();
        let file = new.join("file");
        folder(&new).unwrap();
        folder(&old).unwrap();
        create(&file).unwrap();
        let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
        assert_eq!((mode(&new), mode(&old), mode(&file)), (0o700, 0o700, 0o600));
    }
}
