//! All persistent data in one file, which seeds a cluster of any size on any kind of storage (docs/backup.md).
//! Everything here blocks, on a blocking thread of the runtime.
//!
//! # Layout
//! - [`mod@file`]: the format of the file
//! - `contents`: what it holds; [`inventory`]: whether a later backup has lost that
//! - [`restore`]: seeds a node
//! - here: reads a running node or a stopped folder

pub(crate) mod contents;
pub mod file;
pub mod inventory;
pub mod restore;

use std::io::{BufRead, Write};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use tandem_common::clock::now_ms;
use tandem_database::tables::{NAMES, Tables};
use tandem_database::{Database, Value};
use tandem_naming::datum::keys::{SWITCH_KEY, list_key, meta_key};
use tandem_naming::datum::{overrides, record};
use tandem_naming::registry::Registry;
use tandem_naming::switches::SwitchDomain;
use tandem_raft::format::FORMAT;
use tandem_settings::storage::StorageSettings;
use tempfile::TempDir;

use self::contents::Contents;
use self::file::{Header, Piece, Take};
use crate::disk::salvage::Salvage;
use crate::member::{GroupMember, RaftHost};
use crate::replica::DatabaseView;
use crate::state::KeyValues;
use crate::writer::notes::is_note;

/// The table with the naming data. Its keys and values are those of official members (compat/spec/jraft.md §7). Both
/// are in base64 where one is not UTF-8.
const NAMING: &str = "naming";
const NAMING_COLUMNS: [&str; 3] = ["key", "value", "is_base64"];
/// How long a node waits for the leader to confirm that it has all changes.
const CONFIRMATION_MAX: Duration = Duration::from_secs(5);

/// All data at one moment.
pub struct Source {
    header: Header,
    naming: KeyValues,
    tables: Tables,
    _scratch: Option<TempDir>,
}

impl Source {
    fn new(source: String, naming: KeyValues, tables: Tables) -> Self {
        let storage = match (tables.is_shared(), tables.is_postgres()) {
            (false, _) => "embedded",
            (true, false) => "mysql",
            (true, true) => "postgresql",
        };
        let header = Header {
            format: FORMAT,
            created_ms: now_ms(),
            source,
            storage: storage.to_owned(),
            caveat: None,
            cluster: None,
            responds_as: None,
        };
        Source { header, naming, tables, _scratch: None }
    }

    /// The data of a running node, with everything that was acknowledged before this call. Does not block.
    ///
    /// # Errors
    /// If the node does not have the data yet, or its database does not answer.
    pub async fn of_node(member: &GroupMember, database: &Arc<Database>, address: String) -> anyhow::Result<Self> {
        let caveat = confirm(&member.host).await?;
        let (replica, database) = (Arc::clone(&member.replica), Arc::clone(database));
        let source = tokio::task::spawn_blocking(move || {
            let view = replica.view()?;
            let tables = match view.database {
                DatabaseView::Shared => database.view()?,
                DatabaseView::Untouched => Tables::of_file(Path::new(":memory:"))?,
                DatabaseView::Tables(tables) => tables,
            };
            anyhow::Ok(Source::new(address, view.naming, tables))
        })
        .await??;
        Ok(source.with_caveat(caveat))
    }

    /// The same data with what [`confirm`] has returned.
    #[must_use]
    pub fn with_caveat(mut self, caveat: Option<String>) -> Self {
        self.header.caveat = caveat;
        self
    }

    /// The same data with the id of its cluster, and the version of Nacos that this responds as.
    #[must_use]
    pub fn of_cluster(mut self, id: Option<String>, responds_as: Option<String>) -> Self {
        (self.header.cluster, self.header.responds_as) = (id, responds_as);
        self
    }

    /// The data of a node that keeps naming in other groups, from what it shows. `source` names the node.
    ///
    /// # Errors
    /// If the switches cannot be written as JSON.
    pub fn of_registry(
        registry: &Registry,
        switches: &SwitchDomain,
        tables: Tables,
        source: String,
    ) -> anyhow::Result<Self> {
        Ok(Source::new(source, naming_of(registry, switches)?, tables))
    }

    /// The data of a stopped node. An embedded database is put together below `scratch`.
    ///
    /// # Errors
    /// If the disk or the database server fails.
    pub fn of_folder(salvage: &Salvage, storage: &StorageSettings, scratch: &Path) -> anyhow::Result<Self> {
        let name = salvage.folder().path().display().to_string();
        if *storage != StorageSettings::Embedded {
            return Ok(Source::new(name, salvage.replay(None)?.naming, Tables::of_servers(storage)?));
        }
        let scratch = tempfile::Builder::new().prefix(".tandem-").tempdir_in(scratch)?;
        let path = scratch.path().join("database");
        let source = Source::new(name, salvage.replay(Some(&path))?.naming, Tables::of_file(&path)?);
        Ok(Source { _scratch: Some(scratch), ..source })
    }

    /// Writes the backup.
    ///
    /// # Errors
    /// If the data cannot be read or is damaged, and those of `out`.
    pub fn write(mut self, out: &mut dyn Write) -> anyhow::Result<()> {
        file::write(out, &self.header.clone(), |take| self.give(take))
    }

    /// Reads and counts everything.
    ///
    /// # Errors
    /// If the data cannot be read or is damaged.
    pub fn contents(mut self) -> anyhow::Result<Contents> {
        let mut contents = Contents::default();
        self.give(&mut |piece| contents.count(piece)).map(|()| contents)
    }

    fn give(&mut self, take: Take<'_>) -> anyhow::Result<()> {
        take(Piece::Table(NAMING, &NAMING_COLUMNS.map(str::to_owned)))?;
        for (key, value) in self.naming.iter().filter(|(key, _)| !is_note(key)) {
            take(Piece::Row(&match (std::str::from_utf8(key), std::str::from_utf8(value)) {
                (Ok(key), Ok(value)) => [key.into(), value.into(), false.into()],
                _ => [STANDARD.encode(key).into(), STANDARD.encode(value).into(), true.into()],
            }))?;
        }
        let is_shared = self.tables.is_shared();
        for table in NAMES {
            let columns = self.tables.columns(table)?;
            if columns.is_empty() {
                continue;
            }
            take(Piece::Table(table, &columns.iter().map(|it| it.name.clone()).collect::<Vec<_>>()))?;
            self.tables.read(table, &columns, &mut |row| {
                // In MySQL, people edit contents and leave the sum.
                if !is_shared {
                    row.check_content()?;
                }
                take(Piece::Row(row.values()))
            })?;
        }
        Ok(())
    }
}

/// Waits until a running node has every acknowledged write. Returns a caveat if no leader confirms that.
///
/// # Errors
/// If the node does not have the data yet.
pub async fn confirm(host: &RaftHost) -> anyhow::Result<Option<String>> {
    ensure!(
        host.has_served(),
        "this node has not loaded its data, because that needs a quorum: stop the node, and back up its home \
         directory"
    );
    let is_confirmed = tokio::time::timeout(CONFIRMATION_MAX, host.is_current()).await == Ok(true);
    Ok((!is_confirmed).then(|| "no leader confirmed that the node had all changes".to_owned()))
}

/// The records of what a node shows.
fn naming_of(registry: &Registry, switches: &SwitchDomain) -> anyhow::Result<KeyValues> {
    let mut naming = KeyValues::new();
    let mut put = |key: String, value: &[u8]| naming.insert(key.clone().into(), record::wrap(&key, value).into());
    put(SWITCH_KEY.to_owned(), &serde_json::to_vec(switches)?);
    for service in registry.services() {
        let (id, state) = (service.id(), service.read());
        if state.declared || !state.persistent.is_empty() {
            put(meta_key(id), &record::write_meta(id, &state, ""));
            put(list_key(id), &record::write_instances(state.persistent.values()));
        }
    }
    for (id, all) in registry.all_overrides() {
        naming.insert(overrides::key(&id).into(), overrides::write(&all).into());
    }
    Ok(naming)
}

/// Verifies a backup, and counts what it holds.
///
/// # Errors
/// If it is no backup, is damaged, or is of a newer release.
pub fn verify(input: &mut dyn BufRead) -> anyhow::Result<(Header, Contents)> {
    let mut contents = Contents::default();
    file::read(input, &mut |piece| contents.count(piece)).map(|header| (header, contents))
}

/// The naming data in a backup.
///
/// # Errors
/// As [`verify`].
pub fn naming(input: &mut dyn BufRead) -> anyhow::Result<KeyValues> {
    split(input, &mut |_| Ok(()))
}

/// Returns the naming data of a backup, and gives its other tables to `take`.
fn split(input: &mut dyn BufRead, take: Take<'_>) -> anyhow::Result<KeyValues> {
    let (mut naming, mut is_naming) = (KeyValues::new(), false);
    file::read(input, &mut |piece| {
        if let Piece::Table(name, _) = piece {
            is_naming = name == NAMING;
        }
        match piece {
            Piece::Table(..) if is_naming => Ok(()),
            Piece::Row(values) if is_naming => naming_pair(values).map(|pair| naming.extend([pair])),
            other => take(other),
        }
    })?;
    Ok(naming)
}

fn naming_pair(values: &[Value]) -> anyhow::Result<(Bytes, Bytes)> {
    let [Value::Text(key), Value::Text(value), Value::Integer(is_base64)] = values else {
        bail!("a row of naming data is damaged");
    };
    let bytes = |text: &str| match is_base64 {
        0 => Ok(Bytes::copy_from_slice(text.as_bytes())),
        _ => STANDARD.decode(text).map(Bytes::from).context("a row of naming data is damaged"),
    };
    Ok((bytes(key)?, bytes(value)?))
}
