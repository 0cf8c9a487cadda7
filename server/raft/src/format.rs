//! The version of the stored data: of the journal, of snapshots, and of what the application keeps in both
//! (docs/upgrade.md).
//!
//! | format | adds |
//! |---|---|
//! | 1 | journal and snapshots, with naming data |
//! | 2 | the embedded database: its transactions in the log, its file in snapshots |
//! | 3 | this number in every file, entries over 3 MiB, entries that compare replicas, keys of encrypted contents, an operator's changes to instances, and entries of single instances |
//! | 4 | a record for the changes to each instance, entries with a health that was set by hand, and the groups of a Nacos 2.x cluster in a folder of their own |

use crate::core::store::StoreError;

/// A version of the stored data.
pub type Format = u32;

/// The newest format that this program reads and writes.
pub const FORMAT: Format = 4;
/// The newest format whose files carry no number.
pub const UNNUMBERED: Format = 2;
/// Maximum bytes of an entry. It holds the largest configuration even if JSON needs six bytes for each of its own.
pub const ENTRY_BYTES_MAX: usize = 62 * 1024 * 1024;

/// Checks that this program can read `what`, which has this format.
///
/// # Errors
/// [`StoreError::Newer`].
pub fn check(format: Format, what: impl std::fmt::Display) -> Result<(), StoreError> {
    match format {
        ..=FORMAT => Ok(()),
        _ => Err(StoreError::Newer(format!("{what} has format {format}, and this program reads up to {FORMAT}"))),
    }
}
