//! The folder of a node whose cluster began as Tandem or as Nacos 1.4.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use tandem_persistent::backup::Source;
use tandem_persistent::backup::restore::restore;
use tandem_persistent::disk::folder::Folder;
use tandem_persistent::disk::salvage::Salvage;
use tandem_raft::format::UNNUMBERED;
use tandem_settings::storage::StorageSettings;

use super::{StoredData, accept_damage, ensure_whole, inspect_group};
use crate::progress::reading;

pub(super) struct OwnData(pub(super) Folder);

impl StoredData for OwnData {
    fn folder(&self) -> &Folder {
        &self.0
    }

    fn is_in_use(&self) -> bool {
        self.0.is_in_use()
    }

    fn inspect(&self) -> anyhow::Result<Vec<String>> {
        let salvage = Salvage::of(&self.0)?;
        let format = if salvage.format() > UNNUMBERED { salvage.format().to_string() } else { "1 or 2".to_owned() };
        println!("{}: data of format {format}", self.0.path().display());
        let mut damage = inspect_group(&salvage, &salvage.outline()?.voters);
        salvage.cluster()?.into_iter().for_each(|id| println!("Cluster: {id}"));
        let source = Source::of_folder(&salvage, &StorageSettings::Embedded, &std::env::temp_dir())
            .context("the database cannot be rebuilt; set TMPDIR to a directory with enough free space")?;
        match source.contents() {
            Ok(contents) => print!("{contents}"),
            Err(error) => damage.push(format!("{error:#}")),
        }
        Ok(damage)
    }

    fn backup(&self, storage: &StorageSettings, scratch: &Path) -> anyhow::Result<Source> {
        let salvage = Salvage::of(&self.0)?;
        ensure_whole(&salvage)?;
        Source::of_folder(&salvage, storage, scratch)
    }

    fn recover(&self, home: &Path, is_forced: bool) -> anyhow::Result<Option<PathBuf>> {
        let salvage = Salvage::of(&self.0)?;
        accept_damage(&salvage, is_forced)?;
        let last = salvage.last;
        let former = salvage.recover()?;
        println!("{} is now a single-member cluster with the changes up to number {last}.", home.display());
        Ok(former)
    }

    fn restore(
        &self,
        _: &Path,
        file: &Path,
        storage: &StorageSettings,
        replaces: bool,
    ) -> anyhow::Result<Option<PathBuf>> {
        restore(&mut reading(file, "restoring")?, &self.0, storage, replaces)
    }

    fn start_order(&self) -> &'static str {
        "standalone or with other members"
    }
}
