//! `tandem-server restore`.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use clap::Args;
use tandem_common::compat::Version;
use tandem_common::settings::Settings;
use tandem_common::settings::storage::StorageSettings;
use tandem_database::tables::Tables;
use tandem_nacos2::{Stored, survey};
use tandem_persistent::backup;
use tandem_persistent::backup::restore::{refill, restore};
use tandem_persistent::disk::folder::Folder;

use super::progress::reading;
use super::{Environment, Place, inspect, recover};

#[derive(Debug, Args)]
pub struct Restore {
    /// The backup
    file: PathBuf,
    /// Set the node's data aside, and delete that in its database server
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    place: Place,
}

impl Restore {
    pub(super) fn run(self, environment: Environment) -> anyhow::Result<()> {
        let Restore { file, force, place } = self;
        let stated = place.member_of(environment.clone())?;
        let settings = place.with_storage(environment)?;
        let unchanged = || format!("{} is not restored", file.display());
        let (header, contents) = backup::verify(&mut reading(&file, "verifying")?).with_context(unchanged)?;
        let (former, how) = match stated.or(survey::remembered(&settings.home)?) {
            Some(version) => (as_member(&file, version, &settings, force), recover::AS_MEMBER),
            None => {
                let folder = Folder::of_home(&settings.home);
                (restore(&mut reading(&file, "restoring")?, &folder, &settings.storage, force), recover::AS_ANY)
            }
        };
        let former = former.with_context(unchanged)?;
        print!("{}{contents}", inspect::of_header(&file, &header));
        println!("Restored to {} and its {} database.", settings.home.display(), settings.storage.kind());
        recover::say_next(former, how);
        Ok(())
    }
}

/// As [`restore`], for a member of a cluster of Nacos 2.x or 3.x.
fn as_member(file: &Path, version: Version, settings: &Settings, replaces: bool) -> anyhow::Result<Option<PathBuf>> {
    let (Settings { home, storage, .. }, folder) = (settings, survey::folder(&settings.home));
    ensure!(*storage != StorageSettings::Embedded, "a cluster of Nacos {version} needs a database server: set db.*");
    let own = Folder::of_home(home);
    ensure!(!Stored::is_in_use(&folder) && !own.is_in_use(), "a node runs in {}: stop it first", home.display());
    ensure!(!own.exists(), "{} is of another kind of cluster: move it away", own.path().display());
    ensure!(
        replaces || !folder.exists(),
        "{} has data: choose another --home, or add --force to set it aside",
        folder.display()
    );
    let stored = Stored::of_backup(version, &backup::naming(&mut reading(file, "converting")?)?)?;
    stored.seed(home, "restore", || {
        refill(&mut reading(file, "restoring")?, Tables::of_servers(storage)?, storage, replaces).map(drop)
    })
}
