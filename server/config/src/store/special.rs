//! Publishes and removes beta and tag releases. A database that was upgraded to Nacos 2.5 has two kinds of tables for
//! them. Official nodes write to both, and so does this node. A release by labels is only in the newer table, or
//! among the tag releases of the embedded database ([`tandem_database::label_rule`]).

use std::sync::Arc;

use tandem_database::layout::{GRAY, GrayRule};
use tandem_database::{DatabaseError, Row, Statement, Value, sql};

use super::dating::Dating;
use super::room::GrayName;
use super::write::{ATTEMPTS, Formal, Source, Special, contested};
use super::{KEY, Store, of_key};
use crate::error::ConfigError;
use crate::key::ConfigKey;
use crate::labels::LabelRule;
use crate::releases;

/// One of the rows that hold a release.
pub(super) struct ReleaseRow {
    pub(super) table: &'static str,
    /// The name of its configuration in that table.
    pub(super) key: ConfigKey,
    /// The condition for the row, and its values.
    pub(super) condition: String,
    pub(super) values: Vec<String>,
    /// The columns that tell its clients, with their values.
    pub(super) clients: Vec<(&'static str, Value)>,
    pub(super) source: Source,
    /// Whether it stands for the release in a history that has one entry for all its rows.
    pub(super) is_main: bool,
}

impl Special {
    pub(super) fn rule(&self) -> GrayRule {
        match self {
            Special::Beta(addresses) => GrayRule::beta(addresses),
            Special::Tag(tag) => GrayRule::tag(tag),
            Special::Labels(rule) => GrayRule::tag(&rule.tag()),
        }
    }

    fn on_labels(&self) -> Option<&LabelRule> {
        if let Special::Labels(rule) = self { Some(rule) } else { None }
    }

    /// Its row in the older tables. A configuration has one beta release, and a release for each tag and for each name of
    /// a rule.
    fn older_row(&self, key: &ConfigKey, source: &Source) -> ReleaseRow {
        let (table, column, clients) = match self {
            Special::Beta(addresses) => ("config_info_beta", "beta_ips", addresses.clone()),
            Special::Tag(tag) => ("config_info_tag", "tag_id", tag.clone()),
            Special::Labels(rule) => ("config_info_tag", "tag_id", rule.tag()),
        };
        let (condition, value) = match self {
            Special::Beta(_) => ("", None),
            Special::Labels(rule) => (" AND instr(tag_id, ?) = 1", Some(format!("{} ", rule.name))),
            Special::Tag(tag) => (" AND tag_id = ?", Some(tag.clone())),
        };
        let (condition, values) = (format!("{KEY}{condition}"), key.parts().into_iter().chain(value).collect());
        ReleaseRow {
            table,
            key: key.clone(),
            condition,
            values,
            clients: vec![(column, clients.into())],
            source: source.clone(),
            is_main: true,
        }
    }

    fn gray_row(&self, key: ConfigKey, source: Source) -> ReleaseRow {
        let rule = self.rule();
        let (condition, values) =
            (format!("{KEY} AND gray_name = ?"), key.parts().into_iter().chain([rule.name()]).collect());
        let clients = vec![
            ("gray_name", rule.name().into()),
            ("gray_rule", rule.json().into()),
            ("src_user", source.user.clone().into()),
        ];
        ReleaseRow { table: GRAY, key, condition, values, clients, source, is_main: false }
    }
}

impl ReleaseRow {
    /// A statement that ends with the condition for this row, and for this MD5 if one is given.
    pub(super) fn at(&self, statement: Statement, md5: Option<&str>) -> Statement {
        statement.and(if md5.is_some() { " AND md5 = ?" } else { "" }).bind_all(&self.values).bind_all(md5)
    }
}

impl Store {
    /// Checks that the tables can hold releases by labels.
    pub(crate) fn check_labels(&self) -> Result<(), ConfigError> {
        match self.layout().has_gray_table || !self.database.is_shared() {
            true => Ok(()),
            false => Err(ConfigError::Illegal(format!(
                "gray releases by labels need the table {GRAY}, and the database has the tables of {}: add it from the \
                 schema of Nacos 2.5 or later, and restart the nodes",
                self.layout()
            ))),
        }
    }

    /// All rows of a release in this layout, each with what it holds now. A replica of the embedded database may lag, and
    /// is not asked.
    async fn release_rows(
        &self,
        key: &ConfigKey,
        special: &Special,
        source: &Source,
    ) -> Result<Vec<(ReleaseRow, Option<Row>)>, DatabaseError> {
        if !self.database.is_shared() {
            return Ok(vec![(special.older_row(key, source), None)]);
        }
        let (layout, written, mut rows) = (self.layout(), self.spellings(key), Vec::new());
        let older = (layout.has_beta_tables && special.on_labels().is_none()).then(|| special.older_row(key, source));
        let gray =
            self.read_names(key).into_iter().zip([source.clone(), source.of_twin()]).filter(|_| layout.has_gray_table);
        for row in older.into_iter().chain(gray.map(|(key, source)| special.gray_row(key, source))) {
            let rule = if row.table == GRAY { ", gray_rule, src_user" } else { "" };
            let select = sql(format!("SELECT md5{rule} FROM {} WHERE {}", row.table, row.condition));
            let present = self.database.query(row.at(select, None)).await?.pop();
            // A row that Nacos 2.5 has stored under `public` is kept equal, and none is created there.
            if present.is_some() || row.table != GRAY || written.contains(&row.key) {
                self.note_row(&row.key);
                rows.push((ReleaseRow { is_main: rows.is_empty(), ..row }, present));
            }
        }
        Ok(rows)
    }

    /// Publishes the content, the application and the key of `formal` for some clients, if the present release has this MD5 or
    /// there is none. Returns whether it did.
    pub(crate) async fn publish_release(
        &self,
        key: &ConfigKey,
        special: &Special,
        formal: &Formal,
        md5: Option<&str>,
        source: &Source,
    ) -> Result<bool, ConfigError> {
        let (key, is_shared) = (self.normal(key), self.database.is_shared());
        let gray = match special {
            Special::Beta(_) => None,
            Special::Tag(tag) => Some(GrayName::Tag(tag)),
            Special::Labels(rule) => Some(GrayName::Labels(&rule.name)),
        };
        let check_room = async || match gray {
            Some(gray) => self.check_room(&key, gray, formal.content.len()).await,
            None => Ok(()),
        };
        let _turn = self.turn_for_releases(&key).await;
        check_room().await?;
        let history = self.recorder(&key, formal.data_key.is_some()).await?;
        for attempt in 0..2 * ATTEMPTS {
            let rows = self.release_rows(&key, special, source).await?;
            let mut present = rows.iter().filter_map(|(_, present)| present.as_ref());
            if md5.is_some() && present.any(|row| row.text("md5").ok().as_deref() != md5) {
                return Ok(false);
            }
            let (mut transaction, mut updates) = (Vec::new(), Vec::new());
            for (row, present) in &rows {
                // At the embedded database, an update and an insertion take turns.
                let is_new = present.is_none() && (is_shared || attempt % 2 == 1);
                transaction.extend(gray.and(self.lock_releases(row)));
                if !is_new {
                    transaction.extend(history.record("U", row, special, present.as_ref(), md5)?);
                    updates.push(transaction.len());
                    transaction.push(self.release_update(row, formal, md5));
                    transaction.extend(self.key_of_release(row, formal)?);
                } else {
                    transaction.extend(self.release_creation(row, special, formal));
                    transaction.extend(self.key_of_release(row, formal)?);
                    transaction.extend(history.record("I", row, special, None, None)?);
                    transaction.extend(gray.and(self.lock_releases(row)));
                }
                transaction.extend(gray.map(|gray| self.guard_room(row, gray, is_new)));
            }
            match self.write(std::slice::from_ref(&key), transaction).await {
                Ok(matched) if updates.iter().any(|at| matched.get(*at) == Some(&0)) => {}
                Err(DatabaseError::Duplicate(_)) => {
                    check_room().await?;
                    if md5.is_some() && !is_shared {
                        return Ok(false);
                    }
                }
                done => return Ok(done.map(|_| true)?),
            }
        }
        Err(contested().into())
    }

    /// Binds content, MD5, application, address and clients.
    fn with_release(&self, statement: Statement, row: &ReleaseRow, formal: &Formal) -> Statement {
        statement
            .bind(Arc::clone(&formal.content))
            .bind(releases::md5(formal.content.as_bytes()))
            .bind(formal.app_name.clone())
            .bind(self.layout().address(&row.source.address))
            .bind_all(row.clients.iter().map(|(_, value)| value.clone()))
    }

    fn release_update(&self, row: &ReleaseRow, formal: &Formal, md5: Option<&str>) -> Statement {
        let (ReleaseRow { table, condition, .. }, Dating { modified, value, .. }) = (row, self.dating(&row.source));
        let (.., forget_key) = self.key_column(table);
        let clients: String = row.clients.iter().map(|(column, _)| format!("{column} = ?, ")).collect();
        let text = format!(
            "UPDATE {table} SET content = ?, md5 = ?, app_name = COALESCE(?, app_name), src_ip = ?, {clients}gmt_modified = {modified}{forget_key} \
             WHERE {condition}"
        );
        row.at(self.with_release(sql(text), row, formal).bind_all(value), md5)
    }

    fn release_creation(&self, row: &ReleaseRow, special: &Special, formal: &Formal) -> Vec<Statement> {
        let (ReleaseRow { table, condition, .. }, Dating { created, value, .. }) = (row, self.dating(&row.source));
        let (key_column, no_key, _) = self.key_column(table);
        let clients: String = row.clients.iter().map(|(column, _)| format!("{column}, ")).collect();
        let text = format!(
            "INSERT INTO {table} (content, md5, app_name, src_ip, {clients}data_id, group_id, tenant_id, gmt_create, \
             gmt_modified{key_column}) VALUES (?, ?, COALESCE(?, ''), ?, {}?, ?, ?, {created}, {created}{no_key})",
            "?, ".repeat(row.clients.len())
        );
        let insertion =
            of_key(self.with_release(sql(text), row, formal), &row.key).bind_all(value.clone()).bind_all(value);
        // The rule is part of the unique key, which must also reject a release with this name and another rule.
        let rule = special.on_labels().filter(|_| *table != GRAY);
        let same_rule =
            rule.map(|it| row.at(sql(format!("UPDATE {table} SET tag_id = ? WHERE {condition}")).bind(it.tag()), None));
        same_rule.into_iter().chain([insertion]).collect()
    }

    /// Stores the key of an encrypted content. The gray table keeps it where an older one cannot.
    fn key_of_release(&self, row: &ReleaseRow, formal: &Formal) -> Result<Option<Statement>, DatabaseError> {
        let has_place = self.layout().has_key(row.table) || row.table == GRAY || !self.layout().has_gray_table;
        let statement = self.set_key(row.table, &row.condition, formal.data_key.as_deref().filter(|_| has_place))?;
        Ok(statement.map(|statement| row.at(statement, Some(&releases::md5(formal.content.as_bytes())))))
    }

    /// Removes a version for some clients, if there is one.
    /// `source` is for the history.
    ///
    /// # Errors
    /// Errors of the database.
    pub async fn remove_special(
        &self,
        key: &ConfigKey,
        special: &Special,
        source: &Source,
    ) -> Result<(), DatabaseError> {
        let key = self.normal(key);
        let transaction = self.special_removal(&key, special, source).await?;
        self.write(&[key], transaction).await.map(drop)
    }

    pub(super) async fn special_removal(
        &self,
        key: &ConfigKey,
        special: &Special,
        source: &Source,
    ) -> Result<Vec<Statement>, DatabaseError> {
        let history = self.recorder(key, false).await?;
        let mut transaction = Vec::new();
        for (row, present) in self.release_rows(key, special, source).await? {
            if present.is_some() || !self.database.is_shared() {
                transaction.extend(history.record("D", &row, special, present.as_ref(), None)?);
            }
            transaction.push(row.at(sql(format!("DELETE FROM {} WHERE {}", row.table, row.condition)), None));
        }
        Ok(transaction)
    }
}
