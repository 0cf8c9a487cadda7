//! The folder of a member of a Nacos 2.x or 3.x cluster.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use tandem_common::compat::Version;
use tandem_database::tables::Tables;
use tandem_nacos2::Stored;
use tandem_persistent::backup::restore::refill;
use tandem_persistent::backup::{self, Source};
use tandem_persistent::disk::folder::Folder;
use tandem_settings::storage::StorageSettings;

use super::{StoredData, accept_damage, ensure_whole, inspect_group};
use crate::progress::reading;

pub(super) struct Nacos2Data {
    pub(super) folder: Folder,
    pub(super) version: Version,
}

impl Nacos2Data {
    fn read(&self) -> anyhow::Result<Stored> {
        let path = self.folder.path();
        Stored::read(path)?.with_context(|| format!("{} contains no Tandem data", path.display()))
    }
}

impl StoredData for Nacos2Data {
    fn folder(&self) -> &Folder {
        &self.folder
    }

    fn is_in_use(&self) -> bool {
        Stored::is_in_use(self.folder.path())
    }

    fn inspect(&self) -> anyhow::Result<Vec<String>> {
        let stored = self.read()?;
        println!("{}: data of a cluster of Nacos {}", self.folder.path().display(), self.version);
        self.folder.cluster().into_iter().for_each(|id| println!("Cluster: {id}"));
        let mut damage = Vec::new();
        for (name, salvage, voters) in stored.groups() {
            println!("Group {name}, of format {}", salvage.format());
            damage.extend(inspect_group(salvage, voters).iter().map(|what| format!("{name}: {what}")));
        }
        let (registry, switches) = stored.shown();
        let tables = Tables::of_file(Path::new(":memory:"))?;
        print!("{}", Source::of_registry(registry, &switches, tables, String::new())?.contents()?.without_tables());
        println!("Configurations and users are in the database server. To count them, inspect a backup.");
        Ok(damage)
    }

    fn backup(&self, storage: &StorageSettings, _: &Path) -> anyhow::Result<Source> {
        let stored = self.read()?;
        stored.groups().try_for_each(|(_, salvage, _)| ensure_whole(salvage))?;
        let (registry, switches) = stored.shown();
        Source::of_registry(registry, &switches, Tables::of_servers(storage)?, self.folder.path().display().to_string())
    }

    fn recover(&self, home: &Path, is_forced: bool) -> anyhow::Result<Option<PathBuf>> {
        let stored = self.read()?;
        for (name, salvage, _) in stored.groups() {
            ensure!(
                salvage.last > 0 || is_forced,
                "nothing of {name} can be used: use another member or a backup, or add --force"
            );
            accept_damage(salvage, is_forced).with_context(|| name.to_owned())?;
        }
        let former = stored.seed(home, "recover", || Ok(()))?;
        println!("{} is now a single-member cluster of Nacos {}.", home.display(), self.version);
        Ok(former)
    }

    fn restore(
        &self,
        home: &Path,
        file: &Path,
        storage: &StorageSettings,
        replaces: bool,
    ) -> anyhow::Result<Option<PathBuf>> {
        let (version, folder) = (self.version, self.folder.path());
        ensure!(
            *storage != StorageSettings::Embedded,
            "a cluster of Nacos {version} needs a database server: set db.*, or first complete the migration with \
             `tandem-server finish` (docs/move-from-nacos.md)"
        );
        let own = Folder::of_home(home);
        ensure!(!self.is_in_use() && !own.is_in_use(), "a node is running in {}: stop it first", home.display());
        ensure!(!own.exists(), "{} belongs to another kind of cluster: move it away", own.path().display());
        ensure!(
            replaces || !folder.exists(),
            "{} has data: choose another --home, or add --force to move the data aside",
            folder.display()
        );
        let stored = Stored::of_backup(version, &backup::naming(&mut reading(file, "converting")?)?)?;
        stored.seed(home, "restore", || {
            refill(&mut reading(file, "restoring")?, Tables::of_servers(storage)?, storage, replaces).map(drop)
        })
    }

    /// Two empty official nodes could found groups of their own.
    fn start_order(&self) -> &'static str {
        "and then one by one the other members,"
    }
}
