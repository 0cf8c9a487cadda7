//! Examines the folder of a node that starts. Nothing in it changes before all of it is known to be understood.

use std::fs;

use tandem_common::telemetry::metrics::{self, Repair};
use tandem_raft::core::reconcile::reconcile;
use tandem_raft::core::store::{Snapshots as _, Store as _, StoreError};
use tandem_raft::snapshot::Archive;
use tandem_raft::store::Journal;
use tandem_raft::store::remains::Remains;
use tandem_raft::{Payload, private};

use super::folder::Folder;
use super::replay;
use super::snapshots::{self, failed};
use crate::state::command::Understood;

/// Opens log and snapshots, or creates them. A damaged snapshot is made again from the one before it and the log.
///
/// # Errors
/// [`StoreError::Damaged`] if the folder alone cannot mend the damage.
pub(crate) fn open(folder: &Folder) -> Result<(Journal, Archive), StoreError> {
    let unusable = |error| failed(error).at(folder.path());
    folder.take_seed("seed").map_err(unusable)?;
    private::folder(folder.path()).map_err(unusable)?;
    let archive = Archive::at(folder.snapshots());
    let (mut intact, mut damaged) = (Vec::new(), Vec::new());
    let log = match folder.exists() && !Journal::is_in(&folder.log()) {
        true => Err(StoreError::Damaged(Remains::read(&folder.log())?.damage.unwrap_or_default())),
        false => Journal::open(&folder.log()),
    };
    for index in archive.indices()? {
        match snapshots::intact(&archive, index) {
            Ok(snapshot) => intact.push(snapshot.meta),
            Err(StoreError::Damaged(why)) => damaged.push((index, why)),
            Err(error) => return Err(error),
        }
    }
    let log = log?;
    let stored = log.load()?;
    for index in stored.first_index..=stored.last_index {
        if let Payload::Data(data) = log.entry(index)?.payload {
            Understood::read(index, &data).map_err(|error| error.at(&folder.log()))?;
        }
    }

    let archive = Archive::open(folder.snapshots())?;
    let needed = stored.snapshot.last_included_index;
    if needed > 0 && !intact.iter().any(|meta| meta.last_included_index > needed || *meta == stored.snapshot) {
        let place = archive.place(needed);
        replay::make_snapshot(&archive, &log, &stored.snapshot).map_err(|error| error.at(&place))?;
        tracing::warn!(path = %place.display(), "a damaged or missing snapshot was rebuilt");
        metrics::repaired(Repair::Snapshot);
        damaged.retain(|(index, _)| *index != needed);
    }
    for (index, why) in damaged {
        tracing::warn!(why, "a damaged snapshot that is not needed is removed");
        let _ = fs::remove_dir_all(archive.place(index));
    }
    reconcile(&log, archive.latest()?.as_ref())?;
    Ok((log, archive))
}
