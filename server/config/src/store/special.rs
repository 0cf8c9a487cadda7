//! Publishes and removes beta and tag releases, which leave no entry in the history. A database that was upgraded to
//! Nacos 2.5 has two kinds of tables for them. Official nodes write to both, and so does this node. A release by labels
//! is only in the newer table, or among the tag releases of the embedded database ([`tandem_database::label_rule`]).

use std::sync::Arc;

use tandem_database::layout::{GRAY, GrayRule, Layout, TWIN_USER};
use tandem_database::{DatabaseError, Statement, sql};

use super::write::{ATTEMPTS, Formal, Source, Special, contested};
use super::{KEY, Store, of_key};
use crate::error::ConfigError;
use crate::key::ConfigKey;
use crate::labels::LabelRule;
use crate::releases;

impl Special {
    /// The table, and the column that tells its clients.
    fn place(&self) -> (&'static str, &'static str, &str) {
        match self {
            Special::Beta(addresses) => ("config_info_beta", "beta_ips", addresses),
            Special::Tag(tag) => ("config_info_tag", "tag_id", tag),
        }
    }

    fn rule(&self) -> GrayRule {
        match self {
            Special::Beta(addresses) => GrayRule::beta(addresses),
            Special::Tag(tag) => GrayRule::tag(tag),
        }
    }

    fn on_labels(&self) -> Option<LabelRule<'_>> {
        if let Special::Tag(tag) = self { LabelRule::of_tag(tag) } else { None }
    }

    /// The condition for its row in that table. A configuration has one beta release, and a release for each tag and for
    /// each name of a rule.
    fn row(&self, key: &ConfigKey) -> (String, Vec<String>) {
        let (condition, value) = match (self, self.on_labels()) {
            (Special::Beta(_), _) => ("", None),
            (Special::Tag(_), Some(rule)) => (" AND instr(tag_id, ?) = 1", Some(format!("{} ", rule.name))),
            (Special::Tag(tag), None) => (" AND tag_id = ?", Some(tag.clone())),
        };
        (format!("{KEY}{condition}"), key.parts().into_iter().chain(value).collect())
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

    /// Whether a release has a row in the older tables.
    fn is_in_older_table(&self, special: &Special) -> bool {
        self.layout().has_beta_tables && (special.on_labels().is_none() || !self.database.is_shared())
    }

    /// Publishes a version for some clients.
    ///
    /// # Errors
    /// Errors of the database.
    pub async fn publish_special(
        &self,
        key: &ConfigKey,
        special: &Special,
        content: &Arc<str>,
        app_name: &str,
        source: &Source,
    ) -> Result<(), DatabaseError> {
        let formal = Formal { content: Arc::clone(content), app_name: Some(app_name.to_owned()), ..Formal::default() };
        self.publish_release(key, special, &formal, source).await
    }

    /// The same with the content, the application and the key of `formal`.
    pub(crate) async fn publish_release(
        &self,
        key: &ConfigKey,
        special: &Special,
        formal: &Formal,
        source: &Source,
    ) -> Result<(), DatabaseError> {
        if special.on_labels().is_some() {
            for _ in 0..ATTEMPTS {
                if self.replace_release(key, special, formal, None, source).await? {
                    return Ok(());
                }
            }
            return Err(contested());
        }
        let (layout, keys) = (self.layout(), [self.normal(key)]);
        let [key] = &keys;
        let gray =
            if layout.has_gray_table { self.gray_writes(key, special, formal, None, source)? } else { Vec::new() };
        let mut transactions = match layout.has_beta_tables {
            true => self.beta_writes(key, special, formal, source)?.into(),
            false => vec![Vec::new()],
        };
        transactions.iter_mut().for_each(|transaction| transaction.extend(gray.clone()));
        for transaction in transactions.iter().cycle().take(2 * ATTEMPTS) {
            match self.write(&keys, transaction.clone()).await {
                Ok(matched) if layout.has_beta_tables && matched.first() == Some(&0) => {}
                Err(DatabaseError::Duplicate(_)) => {}
                done => return done.map(drop),
            }
        }
        Err(contested())
    }

    /// The same if the present release has this MD5, if any is given, or if there is no release. Returns whether it did.
    pub(crate) async fn replace_release(
        &self,
        key: &ConfigKey,
        special: &Special,
        formal: &Formal,
        md5: Option<&str>,
        source: &Source,
    ) -> Result<bool, DatabaseError> {
        let (key, mut transaction) = (self.normal(key), Vec::new());
        // A row with another MD5 stays, and the unique key then rejects the new one.
        if self.is_in_older_table(special) {
            let ((table, _, tag), (row, of_row)) = (special.place(), special.row(&key));
            if special.on_labels().is_some() {
                // The rule is part of that key, and may have changed.
                transaction.push(sql(format!("UPDATE {table} SET tag_id = ? WHERE {row}")).bind(tag).bind_all(&of_row));
            }
            transaction.push(with_md5(sql(format!("DELETE FROM {table} WHERE {row}")).bind_all(of_row), md5));
            let [_, created] = self.beta_writes(&key, special, formal, source)?;
            transaction.extend(created);
        }
        if self.layout().has_gray_table {
            transaction.extend(self.gray_writes(&key, special, formal, md5, source)?);
        }
        match self.write(&[key], transaction).await {
            Err(DatabaseError::Duplicate(_)) => Ok(false),
            done => done.map(|_| true),
        }
    }

    /// The transaction that changes the row in the older tables, and the one that creates it.
    fn beta_writes(
        &self,
        key: &ConfigKey,
        special: &Special,
        formal: &Formal,
        source: &Source,
    ) -> Result<[Vec<Statement>; 2], DatabaseError> {
        let ((table, column, clients), (row, of_row)) = (special.place(), special.row(key));
        let (key_column, no_key, forget_key) = self.key_column(table);
        let changed = format!(
            "UPDATE {table} SET content = ?, md5 = ?, app_name = ?, src_ip = ?, gmt_modified = FROM_MILLIS(?), \
             {column} = ?{forget_key} WHERE {row}"
        );
        let changed = release(self.layout(), sql(changed), formal, source).bind(clients).bind_all(&of_row);
        let created = format!(
            "INSERT INTO {table} (content, md5, app_name, src_ip, gmt_modified, {column}, data_id, group_id, tenant_id, \
             gmt_create{key_column}) VALUES (?, ?, ?, ?, FROM_MILLIS(?), ?, ?, ?, ?, FROM_MILLIS(?){no_key})"
        );
        let created =
            of_key(release(self.layout(), sql(created), formal, source).bind(clients), key).bind(source.now_ms);
        // The gray table keeps the key where an older one cannot.
        let data_key =
            formal.data_key.as_deref().filter(|_| self.layout().has_key(table) || !self.layout().has_gray_table);
        let keyed = self.set_key(table, &row, data_key)?.map(|statement| statement.bind_all(&of_row));
        Ok([changed, created].map(|first| [first].into_iter().chain(keyed.clone()).collect()))
    }

    fn gray_writes(
        &self,
        key: &ConfigKey,
        special: &Special,
        formal: &Formal,
        present_md5: Option<&str>,
        source: &Source,
    ) -> Result<Vec<Statement>, DatabaseError> {
        let (rule, mut statements) = (special.rule(), vec![with_md5(self.gray_removal(key, special), present_md5)]);
        for (spelling, user) in self.spellings(key).iter().zip([source.user.as_deref(), Some(TWIN_USER)]) {
            let text = format!(
                "INSERT INTO {GRAY} (content, md5, app_name, src_ip, gmt_modified, data_id, group_id, tenant_id, gray_name, \
                 gray_rule, src_user, gmt_create) VALUES (?, ?, ?, ?, FROM_MILLIS(?), ?, ?, ?, ?, ?, ?, FROM_MILLIS(?))"
            );
            let created = of_key(release(self.layout(), sql(text), formal, source), spelling);
            statements.push(created.bind(rule.name()).bind(rule.json()).bind(user).bind(source.now_ms));
        }
        let (condition, values) = self.any_spelling(key);
        let keyed = self.set_key(GRAY, &format!("{condition} AND gray_name = ?"), formal.data_key.as_deref())?;
        statements.extend(keyed.map(|statement| statement.bind_all(values).bind(rule.name())));
        Ok(statements)
    }

    fn gray_removal(&self, key: &ConfigKey, special: &Special) -> Statement {
        let (condition, values) = self.any_spelling(key);
        sql(format!("DELETE FROM {GRAY} WHERE {condition} AND gray_name = ?"))
            .bind_all(values)
            .bind(special.rule().name())
    }

    /// Removes a version for some clients, if there is one.
    ///
    /// # Errors
    /// Errors of the database.
    pub async fn remove_special(&self, key: &ConfigKey, special: &Special) -> Result<(), DatabaseError> {
        let (layout, key) = (self.layout(), self.normal(key));
        let ((table, ..), (row, of_row)) = (special.place(), special.row(&key));
        let older =
            self.is_in_older_table(special).then(|| sql(format!("DELETE FROM {table} WHERE {row}")).bind_all(of_row));
        let gray = layout.has_gray_table.then(|| self.gray_removal(&key, special));
        self.write(&[key], older.into_iter().chain(gray).collect()).await.map(drop)
    }
}

/// Limits a removal to the row with this MD5, if one is given.
fn with_md5(removal: Statement, md5: Option<&str>) -> Statement {
    match md5 {
        Some(md5) => removal.and(" AND md5 = ?").bind(md5),
        None => removal,
    }
}

/// Binds content, MD5, application, address and time.
fn release(layout: &Layout, statement: Statement, formal: &Formal, source: &Source) -> Statement {
    let statement = statement.bind(Arc::clone(&formal.content)).bind(releases::md5(formal.content.as_bytes()));
    statement
        .bind(formal.app_name.as_deref().unwrap_or_default())
        .bind(layout.address(&source.address))
        .bind(source.now_ms)
}
