//! `data/node.json`: what a home remembers of its earlier starts, for a start whose settings are silent.

use std::path::{Path, PathBuf};
use std::{fs, io};

use anyhow::Context as _;
use serde::{Deserialize, Serialize};
use tandem_common::compat::Version;
use tandem_persistent::disk::folder::Folder;

/// The content of the file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Memory {
    /// The version of Nacos that the node has responded as.
    pub responds_as: Option<String>,
    /// Whether its settings have asked for logins.
    pub had_authentication: bool,
    /// Whether it has met an official member.
    pub had_official_members: bool,
    /// Tells the data in this home from any that is later put in its place. A node alone has no id of a cluster for that.
    pub data_id: Option<String>,
}

fn path(home: &Path) -> PathBuf {
    home.join("data").join("node.json")
}

impl Memory {
    /// Reads the file. Data without one is of a release before 0.3.0, which responded as Nacos 1.4 unless it was told otherwise.
    ///
    /// # Errors
    /// If the file is damaged.
    pub fn of(home: &Path) -> anyhow::Result<Self> {
        let path = path(home);
        let read = || match fs::read(&path) {
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
                let responds_as = Folder::of_home(home).exists().then(|| Version::V1.to_string());
                anyhow::Ok(Memory { responds_as, ..Memory::default() })
            }
            json => Ok(serde_json::from_slice(&json?)?),
        };
        let way_out = "set tandem.compat and nacos.core.auth.enabled, and remove it";
        read().with_context(|| format!("{} cannot be read: {way_out}", path.display()))
    }

    /// [`Memory::responds_as`].
    pub fn version(&self) -> Option<Version> {
        Version::parse(self.responds_as.as_deref()?)
    }

    /// Writes the file unless it has this content. A full disk then does not prevent a start.
    ///
    /// # Errors
    /// If it cannot be written.
    pub fn store(&self, home: &Path) -> anyhow::Result<()> {
        let path = path(home);
        if path.exists() && Memory::of(home).is_ok_and(|stored| stored == *self) {
            return Ok(());
        }
        let write = || {
            tandem_raft::private::folders_above(&path)?;
            tandem_raft::private::replace(&path, &serde_json::to_vec(self)?)
        };
        write().with_context(|| format!("cannot write {}", path.display()))
    }
}
