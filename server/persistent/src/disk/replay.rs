//! Makes the state after an entry from a snapshot and the entries that follow it. Both have checksums, which the
//! working copy of the database lacks. So snapshots, and working copies that were damaged, are made this way.

use std::fs::File;
use std::io::{self, BufReader};
use std::path::Path;

use tandem_database::tables::Tables;
use tandem_raft::core::store::StoreError;
use tandem_raft::format::Format;
use tandem_raft::snapshot::{Archive, Snapshot};
use tandem_raft::store::Journal;
use tandem_raft::{Entry, Index, Payload, SnapshotMeta, paced, private};

use super::snapshots::{self, DATABASE_FILE, failed};
use crate::state::KeyValues;
use crate::state::command::{Command, Understood};
use crate::state::table::Table;

const COPY_BYTES: usize = 256 * 1024;
/// Transactions are executed together until they have this many bytes, counting at least 1 KiB for each.
const BATCH_BYTES: usize = 1024 * 1024;

/// The state after an entry.
#[derive(Debug, Default)]
pub(crate) struct Replayed {
    /// That entry, and the voters at it.
    pub(crate) meta: SnapshotMeta,
    pub(crate) naming: KeyValues,
    /// Whether the log ever changed the embedded database.
    pub(crate) has_database: bool,
    pub(crate) format: Format,
}

/// Applies the entries after `base` up to `last`. The embedded database goes to the file `database`, which is only
/// created if there is one.
pub(crate) fn replay(
    base: Option<&Snapshot>,
    entry: &dyn Fn(Index) -> Result<Entry, StoreError>,
    last: Index,
    database: Option<&Path>,
) -> Result<Replayed, StoreError> {
    let mut state = Replayed { format: 1, ..Replayed::default() };
    if let Some(base) = base {
        let (meta, naming, former) = (base.meta.clone(), snapshots::naming(base)?, snapshots::database(base));
        state = Replayed { meta, naming, has_database: former.is_some(), format: snapshots::format(base) };
        if let Some((from, to)) = former.zip(database) {
            copy(&from, to).map_err(|error| failed(error).at(to))?;
        }
    }
    let mut naming = Table::from(std::mem::take(&mut state.naming));
    let (mut tables, mut batch, mut batch_bytes) = (None, Vec::new(), 0);
    for index in state.meta.last_included_index + 1..=last {
        let Entry { term, payload, .. } = entry(index)?;
        (state.meta.last_included_index, state.meta.last_included_term) = (index, term);
        let Understood { format, command } = match payload {
            Payload::Data(data) => Understood::read(index, &data)?,
            Payload::Configuration(voters) => {
                state.meta.configuration = voters;
                continue;
            }
            Payload::NoOp => continue,
        };
        state.format = state.format.max(format);
        match command {
            Ok(Command::Write(pairs)) => pairs.into_iter().for_each(|(key, value)| naming.set(&key, Some(value))),
            Ok(Command::Delete(keys)) => keys.iter().for_each(|key| naming.set(key, None)),
            Ok(Command::Instance(change)) => _ = naming.change(&change),
            Ok(Command::Transaction(transaction)) => {
                state.has_database = true;
                if tables.is_none() {
                    tables = database.map(Tables::of_file).transpose().map_err(failed)?;
                }
                batch_bytes += transaction.text_bytes().max(1024);
                batch.push(transaction);
                if batch_bytes >= BATCH_BYTES {
                    tables.iter_mut().try_for_each(|tables| tables.apply(&batch)).map_err(failed)?;
                    (batch, batch_bytes) = (Vec::new(), 0);
                }
            }
            Ok(Command::Check) | Err(_) => {}
        }
    }
    tables.map(|mut tables| tables.apply(&batch).and_then(|()| tables.close())).transpose().map_err(failed)?;
    Ok(Replayed { naming: naming.all(), ..state })
}

/// As [`replay`], from the newest intact snapshot.
pub(crate) fn up_to(archive: &Archive, log: &Journal, last: Index, database: &Path) -> Result<Replayed, StoreError> {
    let (base, mut damage) = snapshots::newest_intact(archive, last)?;
    match replay(base.as_ref(), &|index| log.entry(index), last, Some(database)) {
        Ok(state) => {
            for why in damage {
                tracing::warn!(
                    why,
                    "a snapshot is damaged; this node uses the previous snapshot and the Raft log instead"
                );
            }
            Ok(state)
        }
        Err(StoreError::Damaged(what)) => {
            damage.push(what);
            Err(StoreError::Damaged(damage.join(", and ")))
        }
        Err(error) => Err(error),
    }
}

/// Makes the snapshot of `meta` from an older one and the log, or makes it again.
pub(crate) fn make_snapshot(archive: &Archive, log: &Journal, meta: &SnapshotMeta) -> Result<(), StoreError> {
    archive.make(meta, |folder| {
        let state = up_to(archive, log, meta.last_included_index, &folder.join(DATABASE_FILE))?;
        Ok((state.format, snapshots::complete(folder, &state.naming)?))
    })
}

fn copy(from: &Path, to: &Path) -> io::Result<()> {
    let (from, to) = (File::open(from)?, private::create(to)?);
    let length = from.metadata()?.len();
    match io::copy(&mut BufReader::with_capacity(COPY_BYTES, from), &mut paced::Writer::new(&to))? {
        copied if copied == length => Ok(()),
        _ => Err(io::Error::other("its source was removed meanwhile")),
    }
}
