//! The hidden folder in which a backup is written before it gets its name.
//!
//! The folder goes when the command ends, also by Ctrl-C or SIGTERM. If the command is killed, the next backup beside it removes
//! the folder. A running command holds a lock on its file, which tells its folder from such remains.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use tempfile::{NamedTempFile, TempDir};
use tokio::signal::unix::{SignalKind, signal};

const PREFIX: &str = ".tandem-unfinished-";
const FILE: &str = "backup";
/// The exit code of a command that could not do its work.
const EXIT_INTERRUPTED: i32 = 2;

pub(crate) struct Unfinished {
    pub(crate) file: NamedTempFile,
    /// Also has room for a copy of the database.
    pub(crate) folder: TempDir,
}

impl Unfinished {
    /// Begins a backup in the folder `parent`, and removes the remains of killed commands there.
    pub(crate) fn begin(parent: &Path) -> io::Result<Self> {
        let _turn = take_turn(parent);
        remove_remains(parent);
        let folder = tempfile::Builder::new().prefix(PREFIX).tempdir_in(parent)?;
        tandem_raft::private::folder(folder.path())?;
        let file = tempfile::Builder::new().prefix(FILE).rand_bytes(0).tempfile_in(folder.path())?;
        // A file system without locks refuses the lock of `remove_remains` too.
        let _ = file.as_file().lock();
        remove_at_signal(folder.path().to_owned())?;
        Ok(Unfinished { file, folder })
    }
}

/// Keeps other commands from changing a folder until the result is dropped, where the file system has such locks.
pub(crate) fn take_turn(folder: &Path) -> Option<File> {
    let folder = File::open(folder).ok()?;
    folder.lock().ok().map(|()| folder)
}

/// Remains that cannot be removed, such as those of another user, do not prevent a backup.
fn remove_remains(parent: &Path) {
    for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
        if entry.file_name().to_string_lossy().starts_with(PREFIX) && is_abandoned(&entry.path()) {
            let _ = fs::remove_dir_all(entry.path());
        }
    }
}

fn is_abandoned(folder: &Path) -> bool {
    match File::options().write(true).open(folder.join(FILE)) {
        Ok(file) => file.try_lock().is_ok(),
        Err(error) => error.kind() == ErrorKind::NotFound,
    }
}

/// The command blocks its own thread, so the runtime's thread does this.
fn remove_at_signal(folder: PathBuf) -> io::Result<()> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::spawn(async move {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
        let _ = fs::remove_dir_all(folder);
        eprintln!("tandem-server: the backup was interrupted");
        std::process::exit(EXIT_INTERRUPTED);
    });
    Ok(())
}
