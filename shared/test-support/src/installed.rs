//! The data folder of a database server is installed once and then copied, because an installation takes seconds of CPU time.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::process::Command;

/// Gives `data` the folder that the installer makes there. The original is kept beside the test program, until that
/// program or the installer is replaced.
pub(crate) fn install_or_copy(installer: &mut Command, data: &Path) {
    let test_program = std::env::current_exe().unwrap();
    let installer_program = Path::new(installer.get_program()).to_owned();
    let original = test_program.with_added_extension(installer_program.file_name().unwrap());
    let is_complete = original.with_added_extension("complete");
    let turn = File::create(original.with_added_extension("lock")).unwrap();
    turn.lock().unwrap();
    if changed_at(&is_complete) > changed_at(&test_program).max(changed_at(&installer_program)) {
        drop(turn);
        return copy(&original, data);
    }
    succeed(installer);
    succeed(Command::new("rm").arg("-rf").arg(&is_complete).arg(&original));
    copy(data, &original);
    File::create(is_complete).unwrap();
}

/// Packages keep the modification times of their build, so this is the time of the inode.
fn changed_at(path: &Path) -> Option<(i64, i64)> {
    fs::metadata(path).ok().map(|file| (file.ctime(), file.ctime_nsec()))
}

/// Keeps owners and modes, on which PostgreSQL insists.
fn copy(from: &Path, to: &Path) {
    succeed(Command::new("cp").arg("--archive").arg(from).arg(to));
}

fn succeed(command: &mut Command) {
    let done = command.output().unwrap();
    assert!(done.status.success(), "{command:?}: {}", String::from_utf8_lossy(&done.stderr));
}
