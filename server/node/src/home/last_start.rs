//! `data/last-start.json`: tells the commands where the node of a home listens, and which process it is.
//!
//! A command cannot learn that from the files of the settings, because it sees neither the flags nor the environment of the
//! node. The file stays when the node stops.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::{fs, io};

use serde::{Deserialize, Serialize};
use tandem_settings::Settings;
use tandem_settings::auth::{ENABLED, KEY};
use tandem_settings::layers::Origin;
use tandem_settings::sources::Sources;

/// The content of the file.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LastStart {
    /// The [`run_id`] of the process.
    pub run_id: String,
    /// `None` for all addresses.
    pub listen: Option<IpAddr>,
    /// The HTTP port.
    pub port: u16,
    /// The path below which the node serves HTTP.
    pub context_path: String,
    /// The [`fixed_keys`] of the process.
    pub fixed_keys: BTreeMap<String, String>,
    /// The inode of the folder `data`. A copy of the home has another one, and the file is not about that copy.
    inode: u64,
}

/// A random id of this process.
pub fn run_id() -> &'static str {
    static ID: LazyLock<String> = LazyLock::new(|| format!("{:032x}", rand::random::<u128>()));
    &ID
}

/// The keys of authentication that no file can change, each with the flag or the variable that sets it.
pub fn fixed_keys(sources: &Sources) -> BTreeMap<String, String> {
    let fixed = |key: &str| match sources.origin(key)? {
        origin @ (Origin::Environment(_) | Origin::Flag(_)) => Some((key.to_owned(), origin.to_string())),
        _ => None,
    };
    [ENABLED, KEY].into_iter().filter_map(fixed).collect()
}

fn path(home: &Path) -> PathBuf {
    home.join("data").join("last-start.json")
}

fn inode(home: &Path) -> io::Result<u64> {
    Ok(home.join("data").metadata()?.ino())
}

impl LastStart {
    /// Reads the file. `None` if it is missing, damaged, or was copied from another home.
    pub fn of(home: &Path) -> Option<Self> {
        let start: LastStart = serde_json::from_slice(&fs::read(path(home)).ok()?).ok()?;
        (start.inode == inode(home).ok()?).then_some(start)
    }

    /// Writes the file for this process, which has opened its port. If another node runs in the home, its file stays.
    ///
    /// # Errors
    /// Those of the disk.
    pub fn note(settings: &Settings, sources: &Sources) -> io::Result<()> {
        if super::is_in_use(&settings.home) {
            return Ok(());
        }
        let start = LastStart {
            run_id: run_id().to_owned(),
            listen: settings.listen,
            port: settings.port,
            context_path: settings.context_path.clone(),
            fixed_keys: fixed_keys(sources),
            inode: inode(&settings.home)?,
        };
        // In place, because a full disk has no room for a second file.
        fs::write(path(&settings.home), serde_json::to_vec(&start)?)
    }
}
