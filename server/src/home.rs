//! Data of earlier runs in the home directory, and its effect on the choice of storage.

use std::fs;

use tandem_common::settings::storage::{Choice, StorageSettings};
use tandem_common::settings::{Note, Settings};
use tandem_persistent::disk::folder::Folder;
use tandem_persistent::disk::salvage::Salvage;

/// The files by which an official node's data is known, below `data`, each with what it holds.
const OFFICIAL: [(&str, &str); 3] = [
    ("derby-data", "the Derby database"),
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
            "db.url is not used, because this home has data in the embedded database. To move that data: run \
             `tandem-server backup FILE`, stop all nodes, set spring.datasource.platform, and run `tandem-server restore \
             FILE` with --force, which deletes the data at db.url (docs/backup.md)"
                .to_owned(),
        ));
    }
    if let Choice::Unclear(error) = &settings.storage_choice {
        return Err(error.clone().into());
    }
    let data = settings.home.join("data");
    for (name, what) in OFFICIAL {
        let is_needed = match name {
            "derby-data" => settings.storage == StorageSettings::Embedded,
            // A member of a 1.4 cluster gets them from its leader.
            "naming/data" => settings.standalone,
            // So does a member of a later one.
            _ => !tandem_nacos2::survey::folder(&settings.home).exists(),
        };
        if is_needed && fs::read_dir(data.join(name)).is_ok_and(|mut files| files.next().is_some()) {
            settings.notes.push(Note::Warning(format!(
                "{} has {what} of an official node, which this node does not read and leaves as it is. Copy its data from \
                 that node, while it runs, with `tandem-server migrate --from URL` (docs/move-from-nacos.md)",
                data.join(name).display()
            )));
        }
    }
    Ok(())
}

fn has_embedded_data(settings: &Settings) -> anyhow::Result<bool> {
    let folder = Folder::of_home(&settings.home);
    if !folder.exists() {
        return Ok(false);
    }
    if folder.is_in_use() {
        // A running node has a working copy as soon as it uses its embedded database.
        return Ok(fs::read_dir(settings.database_folder()).is_ok_and(|mut files| files.next().is_some()));
    }
    Ok(Salvage::of(&folder)?.outline()?.has_database)
}
