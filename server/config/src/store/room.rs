//! The limits on the tag and gray releases of one configuration.
//!
//! Several nodes may write at once, so the transaction itself checks the limits. SQL has no portable way to abort one. The
//! last statement therefore inserts the release a second time if a limit is exceeded, which the unique key refuses.

use std::collections::HashMap;

use tandem_database::layout::GRAY;
use tandem_database::{Statement, sql};
use tandem_java as java;
use tokio::sync::MutexGuard;

use super::read::{Audience, TAG};
use super::special::ReleaseRow;
use super::{KEY, Store, of_key};
use crate::error::ConfigError;
use crate::key::ConfigKey;

/// Maximum number of releases by labels, as in Nacos, and of releases by tags.
const BY_LABELS_MAX: usize = 10;
const BY_TAGS_MAX: usize = 1_000;
/// Maximum bytes of the contents of both kinds together.
const BYTES_MAX: usize = 128 << 20;

/// What tells a release from the others of its configuration: its tag, or the name of its rule.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum GrayName<'a> {
    Tag(&'a str),
    Labels(&'a str),
}

impl GrayName<'_> {
    fn is_by_labels(self) -> bool {
        matches!(self, GrayName::Labels(_))
    }
}

impl Store {
    /// Checks that a configuration has room for this release, in place of the one with its name.
    pub(super) async fn check_room(&self, key: &ConfigKey, own: GrayName<'_>, bytes: usize) -> Result<(), ConfigError> {
        let (stored, mut others) = (self.list_releases(key, false).await?, HashMap::new());
        for release in &stored {
            let name = match &release.audience {
                Audience::Tag(tag) => GrayName::Tag(tag),
                Audience::Labels(rule) => GrayName::Labels(&rule.name),
                Audience::Formal | Audience::Beta(_) => continue,
            };
            others.insert(name, release.row.integer("bytes")? as usize);
        }
        let is_by_labels = own.is_by_labels();
        let mebibytes = BYTES_MAX >> 20;
        let (max, kind) =
            if is_by_labels { (BY_LABELS_MAX, "gray releases by labels") } else { (BY_TAGS_MAX, "tag releases") };
        if others.remove(&own).is_none()
            && others.keys().filter(|other| other.is_by_labels() == is_by_labels).count() >= max
        {
            return Err(ConfigError::Illegal(format!("a configuration has at most {max} {kind}")));
        }
        match others.values().sum::<usize>() + bytes <= BYTES_MAX {
            true => Ok(()),
            false => Err(ConfigError::Illegal(format!(
                "the tag and gray releases of a configuration have at most {mebibytes} MiB together"
            ))),
        }
    }

    /// Lets one writer of this node at a time change the releases of a configuration. At MySQL, insertions deadlock in each
    /// other's locks on gaps, and among many writers one would lose all its attempts.
    pub(super) async fn turn_for_releases(&self, key: &ConfigKey) -> Option<MutexGuard<'_, ()>> {
        let turn = self.release_turns.get(java::bucket(key.as_str(), self.release_turns.len()));
        Some(turn.filter(|_| self.database.is_shared())?.lock().await)
    }

    /// Makes other writers of the configuration's releases wait. At MySQL it locks the rows that exist, and the gaps
    /// between them only in some isolation levels, so it must stand before and after an insertion.
    pub(super) fn lock_releases(&self, ReleaseRow { table, key, .. }: &ReleaseRow) -> Option<Statement> {
        self.database.is_shared().then(|| match self.layout().is_postgres {
            true => sql(format!("LOCK TABLE {table} IN SHARE ROW EXCLUSIVE MODE")),
            false => of_key(sql(format!("UPDATE {table} SET md5 = md5 WHERE {KEY}")), key),
        })
    }

    /// The statement that fails as a duplicate if the release in this row exceeds a limit. Counts matter only for a new one.
    pub(super) fn guard_room(&self, row: &ReleaseRow, own: GrayName<'_>, is_new: bool) -> Statement {
        let (ReleaseRow { table, condition, .. }, (key_column, no_key, _)) = (row, self.key_column(row.table));
        let first_space = self.database.dialect().position("tag_id", "' '");
        let (of_kind, max) = match (*table, own.is_by_labels()) {
            (TAG, true) => (format!("{first_space} > 0"), BY_LABELS_MAX),
            (TAG, false) => (format!("{first_space} = 0"), BY_TAGS_MAX),
            (_, true) => ("SUBSTR(gray_name, 1, 4) <> 'tag_'".to_owned(), BY_LABELS_MAX),
            (_, false) => ("SUBSTR(gray_name, 1, 4) = 'tag_'".to_owned(), BY_TAGS_MAX),
        };
        let but_beta = if *table == GRAY { " AND gray_name <> 'beta'" } else { "" };
        let too_many = if is_new { format!(" OR used.releases > {max}") } else { String::new() };
        let clients: String = row.clients.iter().map(|(column, _)| format!("{column}, ")).collect();
        let copied = format!("md5, app_name, src_ip, {clients}data_id, group_id, tenant_id, gmt_create, gmt_modified");
        let text = format!(
            "INSERT INTO {table} (content, {copied}{key_column}) SELECT '', {copied}{no_key} FROM \
             (SELECT count(CASE WHEN {of_kind} THEN 1 END) AS releases, sum(octet_length(content)) AS bytes \
             FROM {table} WHERE {KEY}{but_beta}) used, {table} own WHERE {condition} AND (used.bytes > {BYTES_MAX}{too_many})"
        );
        of_key(sql(text), &row.key).bind_all(&row.values)
    }
}
