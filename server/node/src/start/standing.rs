//! Whether a node brings anything into its cluster. That decides how much its settings count when members differ.

use tandem_nacos2::comparison::profile::Standing;
use tandem_nacos2::{Stored, survey};
use tandem_persistent::disk::folder::Folder;
use tandem_persistent::disk::salvage::Salvage;
use tandem_settings::Settings;

/// The standing of the node with these settings. Changes nothing. Blocks.
pub(super) fn of(settings: &Settings) -> Standing {
    let has_history = match settings.compat.member_of() {
        // The groups are created when the node has been admitted for the first time.
        Some(_) => !matches!(Stored::version_in(&survey::folder(&settings.home)), Ok(None)),
        None => !settings.standalone && has_history(&Folder::of_home(&settings.home)),
    };
    if has_history { Standing::Returning } else { Standing::New }
}

/// Whether a folder has data, or the log of a cluster. One that is damaged or in use counts as having either.
fn has_history(folder: &Folder) -> bool {
    if !folder.exists() {
        return false;
    }
    if folder.cluster().is_some() {
        return true;
    }
    match Salvage::of(folder).and_then(|salvage| salvage.outline()) {
        Ok(outline) => outline.has_data || outline.voters.voters().count() > 1,
        Err(_) => true,
    }
}
