//! Data of earlier runs in the home directory, and its effect on the choice of storage. [`memory`] has what the node has
//! noted of its earlier settings, and [`last_start`] tells the commands how to reach it.

pub mod last_start;
pub mod memory;

use std::fs;
use std::path::Path;

use anyhow::{Context as _, ensure};
use rustix::fs::Access;
use tandem_nacos2::{Stored, survey};
use tandem_persistent::disk::folder::Folder;
use tandem_persistent::disk::salvage::Salvage;
use tandem_settings::storage::{Choice, StorageSettings};
use tandem_settings::{Note, Settings};

const DERBY: &str = "derby-data";
const MIGRATE: &str = "`tandem-server migrate --from URL` (docs/move-from-nacos.md)";
/// The files by which an official node's data is known, below `data`, each with what it holds.
const OFFICIAL: [(&str, &str); 3] = [
    (DERBY, "the Derby database"),
    ("protocol/raft/naming_persistent_service_v2", "the persistent instances"),
    ("naming/data", "the persistent instances"),
];

/// Decides on the storage of the node, and adds remarks on data that it does not serve. Blocks.
///
/// # Errors
/// If the settings have a `db.url` that cannot be used, and the home has no embedded data either.
pub fn settle(settings: &mut Settings) -> anyhow::Result<()> {
    if settings.storage_choice != Choice::Stated && has_embedded_data(settings)? {
        (settings.storage, settings.storage_choice) = (StorageSettings::Embedded, Choice::Stated);
        settings.notes.push(Note::Warning(
            "db.url is not used, because this home directory has data in the embedded database. To move that data, \
             run `tandem-server backup FILE`, stop all nodes, and set spring.datasource.platform. Then run \
             `tandem-server restore FILE` with --force, which deletes the data at db.url (docs/backup.md)"
                .to_owned(),
        ));
    }
    if let Choice::Unclear(error) = &settings.storage_choice {
        return Err(error.clone().into());
    }
    let data = settings.home.join("data");
    for (name, what) in OFFICIAL {
        let is_needed = match name {
            DERBY => settings.storage == StorageSettings::Embedded,
            // A member of a 1.4 cluster gets them from its leader.
            "naming/data" => settings.standalone,
            // So does a member of a later one.
            _ => !survey::folder(&settings.home).exists(),
        };
        if is_needed && has_files(&data.join(name)) {
            settings.notes.push(Note::Warning(format!(
                "{} contains {what} of a Nacos node, which Tandem neither reads nor changes. To copy the data, start \
                 that Nacos node and run {MIGRATE}",
                data.join(name).display()
            )));
        }
    }
    Ok(())
}

/// Checks that a node can write its data here, and would not hide that of an official node. Changes nothing. Blocks.
///
/// # Errors
/// One sentence with the way out.
pub fn admit(settings: &Settings) -> anyhow::Result<()> {
    let (home, own) = (&settings.home, Folder::of_home(&settings.home));
    let groups = Some(survey::folder(home)).filter(|_| settings.compat.member_of().is_some());
    let database = Some(settings.database_folder()).filter(|_| settings.storage == StorageSettings::Embedded);
    let folders = [Some(home.join("data")), groups.or(Some(own.log())), database];
    folders.iter().flatten().try_for_each(|folder| may_write(folder))?;
    let derby = home.join("data").join(DERBY);
    let would_hide = settings.storage == StorageSettings::Embedded && settings.function_mode.is_none();
    ensure!(
        !(would_hide && has_files(&derby)) || has_embedded_data(settings)?,
        "{} contains the configurations of a Nacos node. Tandem cannot read them, and would tell clients that they \
         were deleted. Start Tandem in another home directory, and copy them from the running Nacos node with \
         {MIGRATE}",
        derby.display()
    );
    Ok(())
}

/// Whether a node holds the data in a home.
pub fn is_in_use(home: &Path) -> bool {
    Folder::of_home(home).is_in_use() || Stored::is_in_use(&survey::folder(home))
}

/// The id of the cluster whose data is in a home, or of that data.
pub fn cluster_id(home: &Path) -> Option<String> {
    let id = Folder::at(survey::folder(home)).cluster().or_else(|| Folder::of_home(home).cluster());
    id.map(|id| id.to_string()).or_else(|| memory::Memory::of(home).ok()?.data_id)
}

fn may_write(folder: &Path) -> anyhow::Result<()> {
    let existing = folder.ancestors().find(|path| path.exists()).unwrap_or(Path::new("."));
    let user = rustix::process::getuid().as_raw();
    rustix::fs::access(existing, Access::WRITE_OK | Access::EXEC_OK).with_context(|| {
        format!(
            "the user {user} cannot write into {}: change the directory's owner with `chown -R {user}`, or in a pod \
             with fsGroup (docs/move-from-nacos.md)",
            existing.display()
        )
    })
}

fn has_files(folder: &Path) -> bool {
    fs::read_dir(folder).is_ok_and(|mut files| files.next().is_some())
}

fn has_embedded_data(settings: &Settings) -> anyhow::Result<bool> {
    let folder = Folder::of_home(&settings.home);
    if !folder.exists() {
        return Ok(false);
    }
    if folder.is_in_use() {
        // A running node has a working copy as soon as it uses its embedded database.
        return Ok(has_files(&settings.database_folder()));
    }
    Ok(Salvage::of(&folder)?.outline()?.has_database)
}
