//! The time of a row. An official node ignores a row that is older than its copy, and reports nothing
//! (compat/spec/members-2.md §6). So a time never goes back, and comes from the clock that official nodes use: a time
//! ahead of theirs would make them ignore their own next write.

use tandem_database::Parameter;

use super::Store;
use super::write::Source;

/// `NOW(3)` in the zone that the sessions of official nodes have.
const DATABASE_CLOCK: &str = "CONVERT_TZ(UTC_TIMESTAMP(3), '+00:00', @@global.time_zone)";

/// The time of a write, as SQL.
pub(super) struct Dating {
    /// The expression for a new row.
    pub(super) created: &'static str,
    /// The expression for `gmt_modified` in an update.
    pub(super) modified: String,
    /// The value of the placeholder in each, if they have one.
    pub(super) value: Option<Parameter>,
}

impl Source {
    /// Returns the time of the write, as the parameter for a `datetime` column.
    pub(super) fn time(&self) -> Parameter {
        Parameter::time(self.now_ms)
    }
}

impl Store {
    /// Returns the column `modified` of a query, which is `gmt_modified` in milliseconds since the epoch.
    pub(super) fn modified_column(&self) -> String {
        format!("{} AS modified", self.database.dialect().millis_of("gmt_modified"))
    }

    pub(super) fn dating(&self, source: &Source) -> Dating {
        let (created, value) = match self.layout().has_database_clock() {
            true => (DATABASE_CLOCK, None),
            false => ("?", Some(source.time())),
        };
        Dating { created, modified: self.never_back(created), value }
    }

    /// The later of a time and that of the row. The embedded database has no official readers.
    pub(super) fn never_back(&self, time: &str) -> String {
        if self.database.is_shared() { format!("GREATEST(gmt_modified, {time})") } else { time.to_owned() }
    }
}
