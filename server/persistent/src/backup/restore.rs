//! Seeds a node from a backup. It becomes a cluster of one, which takes in the members that start without data.

use std::collections::BTreeMap;
use std::io::BufRead;
use std::path::PathBuf;

use anyhow::{bail, ensure};
use tandem_database::refill::Refill;
use tandem_database::tables::Tables;
use tandem_naming::registry::Registry;
use tandem_naming::switches::SwitchDomain;
use tandem_raft::format::FORMAT;
use tandem_settings::storage::StorageSettings;

use super::file::Piece;
use crate::disk::folder::{Folder, Seed};
use crate::disk::salvage::Salvage;
use crate::locks::Grant;
use crate::state::{KeyValues, locks};

/// Replaces the data of a stopped node, and of its database server if it has one. Returns where its former folder is now.
///
/// # Errors
/// If there is data and `replaces` is false, the backup is damaged, or a row does not fit. Nothing has changed then,
/// unless the error says so.
pub fn restore(
    backup: &mut dyn BufRead,
    folder: &Folder,
    storage: &StorageSettings,
    replaces: bool,
) -> anyhow::Result<Option<PathBuf>> {
    let shown = folder.path().display();
    ensure!(!folder.is_in_use(), "a node runs in {shown}: stop it first");
    let is_unused =
        || Salvage::of(folder).is_ok_and(|it| it.damage.is_empty() && it.outline().is_ok_and(|it| !it.has_data));
    if !replaces && folder.exists() && !is_unused() {
        bail!("{shown} has data: choose another --home, or add --force to move the data aside");
    }
    let mut is_server_changed = false;
    let seeded = folder.seed("restore", |database| {
        let tables = match storage {
            StorageSettings::Embedded => Tables::of_file(database)?,
            _ => Tables::of_servers(storage)?,
        };
        let naming = refill(backup, tables, storage, replaces)?;
        is_server_changed = *storage != StorageSettings::Embedded;
        Ok(Seed { naming, format: FORMAT, entry: (1, 1), term: 1 })
    });
    seeded.map_err(|error| match is_server_changed {
        true => error.context(
            "the backup was restored to the database server, but not to the home directory: repeat the command \
                 with --force",
        ),
        false => error,
    })
}

/// Seeds a stopped node with the naming data that another kind of member shows, and with the keys and expiries of its locks.
/// Its database server stays as it is. Returns where its former folder is now.
///
/// # Errors
/// Those of the disk.
pub fn seed_from_registry(
    folder: &Folder,
    reason: &str,
    registry: &Registry,
    switches: &SwitchDomain,
    grants: &BTreeMap<String, Grant>,
) -> anyhow::Result<Option<PathBuf>> {
    let mut naming = super::naming_of(registry, switches)?;
    let records = grants.iter().flat_map(|(key, grant)| locks::records(key, Some(grant)));
    naming.extend(records.filter_map(|(key, value)| Some((key.into(), value?.into()))));
    folder.seed(reason, |_| Ok(Seed { naming, format: FORMAT, entry: (1, 1), term: 1 }))
}

/// Replaces the rows of a database by those of a backup, in one transaction. Returns the naming data of the backup.
///
/// # Errors
/// If there is data and `replaces` is false, the backup is damaged, or a row does not fit.
pub fn refill(
    backup: &mut dyn BufRead,
    mut tables: Tables,
    storage: &StorageSettings,
    replaces: bool,
) -> anyhow::Result<KeyValues> {
    if !replaces && let Some(table) = tables.first_with_data()? {
        let kind = storage.kind();
        bail!("the {kind} database has data in {table}: choose another one, or add --force to delete its data");
    }
    let mut refill = Refill::begin(tables)?;
    let naming = super::split(backup, &mut |piece| match piece {
        Piece::Table(name, columns) => refill.table(name, columns),
        Piece::Row(values) => refill.row(values.to_vec()),
    })?;
    refill.commit()?;
    Ok(naming)
}
