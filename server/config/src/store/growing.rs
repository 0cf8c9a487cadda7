//! Changes of a content that grows with each of them, such as the list of the versions of a prompt. A whole copy for each change
//! would take the square of its size. So the history keeps only the latest copies, and the Raft log gets only the changed end.

use tandem_database::{DatabaseError, Statement, sql};

use super::place::Place;
use super::write::{Formal, Source, placeholders};
use super::{KEY, Store, of_key};
use crate::key::ConfigKey;
use crate::releases;

/// Former contents that stay in the history, besides the first one and that of the present change.
const COPIES_KEPT: i64 = 3;
/// Maximum number of former contents that one change removes.
const REMOVED_MAX: i64 = 100;

impl Store {
    /// The statements that replace the content `present`. The attributes of `next` must be the present ones, and the transaction
    /// must have checked that the row still has that content.
    pub(super) async fn change_of_growing(
        &self,
        place: &Place,
        present: &[u8],
        next: &Formal,
        source: &Source,
    ) -> Result<Vec<Statement>, DatabaseError> {
        let mut statements = if self.database.is_shared() || place.twin.is_some() {
            self.change_at(place, next, None, source).await?
        } else {
            self.change_of_end(&place.stored, present, next, source).await?
        };
        statements.extend(self.removal_of_old_copies(&place.key).await?);
        Ok(statements)
    }

    /// The statements for the embedded database that keep the common beginning of both contents.
    async fn change_of_end(
        &self,
        stored: &ConfigKey,
        present: &[u8],
        next: &Formal,
        source: &Source,
    ) -> Result<Vec<Statement>, DatabaseError> {
        let common_bytes = present.iter().zip(next.content.bytes()).take_while(|(old, new)| *old == new).count();
        let (kept, end) = next.content.split_at(next.content.floor_char_boundary(common_bytes));
        let condition = format!("WHERE {KEY}");
        let mut statements =
            self.remember_version(stored, Some(next), &condition, source, |it| of_key(it, stored)).await?;
        let update = sql(format!(
            "UPDATE config_info SET content = CAST(substr(CAST(content AS BLOB), 1, ?) AS TEXT) || ?, md5 = ?, src_ip = ?, \
             src_user = ? {condition}"
        ));
        let update = update
            .bind(kept.len() as i64)
            .bind(end)
            .bind(releases::md5(next.content.as_bytes()))
            .bind(self.layout().address(&source.address))
            .bind(source.user.clone());
        statements.push(of_key(update, stored));
        Ok(statements)
    }

    /// The statement that removes old updates from the history. It names their ids, because MySQL would otherwise lock ranges of an
    /// index into which other transactions insert.
    async fn removal_of_old_copies(&self, key: &ConfigKey) -> Result<Option<Statement>, DatabaseError> {
        let (condition, values) = self.any_spelling(key);
        let select = sql(format!(
            "SELECT nid FROM his_config_info WHERE {condition} AND op_type LIKE 'U%' ORDER BY nid DESC \
             LIMIT {REMOVED_MAX} OFFSET {COPIES_KEPT}"
        ));
        let rows = self.database.query(select.bind_all(values)).await?;
        if rows.is_empty() {
            return Ok(None);
        }
        let ids = rows.iter().map(|row| row.integer("nid")).collect::<Result<Vec<_>, _>>()?;
        Ok(Some(sql(format!("DELETE FROM his_config_info WHERE nid IN ({})", placeholders(ids.len()))).bind_all(ids)))
    }
}
