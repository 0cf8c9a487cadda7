//! The file with the stage of a member. After the last stage, the file keeps the version and time zone of the former cluster.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail};
use serde::{Deserialize, Serialize};
use tandem_common::compat::Version;

use crate::survey;

/// The field in the state of a node with its stage.
pub const STAGE: &str = "tandem_finish";

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Stage {
    Asked,
    Frozen,
    Decided,
    Finished,
}

impl Stage {
    pub(super) fn as_str(self) -> &'static str {
        match self {
            Stage::Asked => "asked",
            Stage::Frozen => "frozen",
            Stage::Decided => "decided",
            Stage::Finished => "finished",
        }
    }

    pub(super) fn parse(text: &str) -> Option<Self> {
        serde_json::from_value(text.into()).ok()
    }
}

/// How far the member in a home is.
#[derive(Debug, Serialize, Deserialize)]
pub struct Progress {
    pub(super) stage: Stage,
    version: String,
    /// The offset from UTC at which the members wrote times, seconds.
    pub(crate) zone_s: Option<i32>,
    /// The other members. At its start, a node with an address server has no list yet.
    pub(super) peers: Vec<String>,
    /// Whether this member seeds the new cluster.
    pub(super) is_first: bool,
}

impl Progress {
    fn path(home: &Path) -> PathBuf {
        home.join("data/protocol/finish.json")
    }

    /// `None` before `tandem-server finish` has run, or if `restore` has made the home a member again.
    ///
    /// # Errors
    /// If the file is damaged.
    pub fn read(home: &Path) -> anyhow::Result<Option<Self>> {
        let path = Self::path(home);
        let read = || match fs::read(&path) {
            Err(error) if [ErrorKind::NotFound, ErrorKind::NotADirectory].contains(&error.kind()) => Ok(None),
            json => anyhow::Ok(Some(serde_json::from_slice::<Self>(&json?)?)),
        };
        let progress = read().with_context(|| format!("{} cannot be read: restore or delete it", path.display()))?;
        Ok(progress.filter(|it| it.stage != Stage::Finished || !survey::folder(home).exists()))
    }

    /// Asks the member in a home to finish, unless it is further.
    ///
    /// # Errors
    /// If it is no such member, or the disk fails.
    pub fn ask(home: &Path) -> anyhow::Result<Self> {
        if let Some(progress) = Self::read(home)? {
            return Ok(progress);
        }
        let Some(version) = survey::remembered(home)?.map(|it| it.to_string()) else {
            bail!(
                "{} is not a member of a Nacos 2.x or 3.x cluster: specify the home directory of a member with \
                 --home DIR",
                home.display()
            );
        };
        let progress = Progress { stage: Stage::Asked, version, zone_s: None, peers: Vec::new(), is_first: false };
        progress.write(home).map(|()| progress)
    }

    /// The Nacos version of the former cluster of a home that has finished.
    pub fn former_version(home: &Path) -> Option<Version> {
        Version::parse(&Self::read(home).ok()?.filter(Self::has_finished)?.version)
    }

    /// The stage, in one word.
    pub fn stage(&self) -> &'static str {
        self.stage.as_str()
    }

    /// Whether the node is a member of an ordinary cluster now.
    pub fn has_finished(&self) -> bool {
        self.stage == Stage::Finished
    }

    pub(super) fn write(&self, home: &Path) -> anyhow::Result<()> {
        let path = Self::path(home);
        let write = || tandem_raft::private::replace(&path, &serde_json::to_vec(self)?);
        write().with_context(|| format!("cannot write {}: run this as the node's user", path.display()))
    }
}
