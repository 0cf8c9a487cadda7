//! Publishing. A write reads the old state in its own transaction, because other nodes write as well.

use std::sync::Arc;

use tandem_database::{DatabaseError, Statement, Value, sql};

use super::dating::Dating;
use super::place::Place;
use super::{KEY, Store, of_key};
use crate::key::ConfigKey;
use crate::labels::LabelRule;
use crate::{file_type, releases};

/// Attempts at a write while others create and remove the same configuration.
pub(super) const ATTEMPTS: usize = 10;

/// The configuration with this key and content: only then were the statements before in a transaction effective.
pub(super) const WRITTEN: &str = "data_id = ? AND group_id = ? AND tenant_id = ? AND md5 = ?";

/// The origin of a change, for the history.
#[derive(Debug, Clone)]
pub struct Source {
    /// The client's address.
    pub address: String,
    /// The user, when the client logged in.
    pub user: Option<String>,
    /// The time, ms since the epoch.
    pub now_ms: i64,
}

/// A formal version to publish. An attribute that is `None` keeps its present value.
#[derive(Debug, Clone, Default)]
pub struct Formal {
    /// Its content.
    pub content: Arc<str>,
    /// The application it belongs to.
    pub app_name: Option<String>,
    /// Tags for searching, comma-separated.
    pub config_tags: Option<String>,
    /// A description.
    pub desc: Option<String>,
    /// The purpose.
    pub usage: Option<String>,
    /// The effect.
    pub effect: Option<String>,
    /// The type of the content.
    pub file_type: Option<String>,
    /// A schema of the content.
    pub schema: Option<String>,
    /// `encryptedDataKey`, if a client has encrypted the content. It belongs to the content, and is never kept.
    pub data_key: Option<String>,
}

/// A version that only some clients get.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Special {
    /// Clients at these comma-separated addresses.
    Beta(String),
    /// Clients with this tag.
    Tag(String),
    /// Clients that this rule matches.
    Labels(LabelRule),
}

impl Store {
    /// Publishes a formal version: changes the present one, or creates the configuration.
    ///
    /// # Errors
    /// Those of the database.
    pub async fn publish(&self, key: &ConfigKey, formal: &Formal, source: &Source) -> Result<(), DatabaseError> {
        let mut place = self.find(key).await?.own()?;
        let mut exists = place.exists;
        for _ in 0..ATTEMPTS {
            let written = match exists {
                true => self.update_at(&place, formal, None, source).await,
                false => self.create_at(&place, &formal.typed(), source).await.map(|()| true),
            };
            match written {
                Ok(false) | Err(DatabaseError::Duplicate(_)) => {}
                done => return done.map(drop),
            }
            (place, exists) = (self.find(key).await?.own()?, !exists);
        }
        Err(contested())
    }

    /// As [`Store::publish`], for a configuration that probably exists.
    pub(crate) async fn republish(
        &self,
        key: &ConfigKey,
        formal: &Formal,
        source: &Source,
    ) -> Result<(), DatabaseError> {
        match self.usual_place(key) {
            Some(place) if self.update_at(&place, formal, None, source).await? => Ok(()),
            _ => self.publish(key, formal, source).await,
        }
    }

    /// Publishes a formal version if the present one has this MD5, or if there is none. Returns whether it did.
    ///
    /// # Errors
    /// Those of the database.
    pub async fn replace(
        &self,
        key: &ConfigKey,
        formal: &Formal,
        md5: &str,
        source: &Source,
    ) -> Result<bool, DatabaseError> {
        let place = self.place(key).await?.own()?;
        match self.create_at(&place, &formal.typed(), source).await {
            Err(DatabaseError::Duplicate(_)) => self.update(key, formal, Some(md5), source).await,
            created => created.map(|()| true),
        }
    }

    /// Changes a configuration, if it has this MD5. False when there is none.
    ///
    /// # Errors
    /// Those of the database.
    pub async fn update(
        &self,
        key: &ConfigKey,
        formal: &Formal,
        present_md5: Option<&str>,
        source: &Source,
    ) -> Result<bool, DatabaseError> {
        for _ in 0..ATTEMPTS {
            match self.update_at(&self.place(key).await?.own()?, formal, present_md5, source).await {
                // Another node has created the twin.
                Err(DatabaseError::Duplicate(_)) => {}
                done => return done,
            }
        }
        Err(contested())
    }

    async fn update_at(
        &self,
        place: &Place,
        formal: &Formal,
        present_md5: Option<&str>,
        source: &Source,
    ) -> Result<bool, DatabaseError> {
        let transaction = self.change_at(place, formal, present_md5, source).await?;
        Ok(self.write(std::slice::from_ref(&place.key), transaction).await?.first().is_some_and(|matched| *matched > 0))
    }

    /// The statements of an update. The first one tells whether there was such a row.
    pub(super) async fn change_at(
        &self,
        place: &Place,
        formal: &Formal,
        present_md5: Option<&str>,
        source: &Source,
    ) -> Result<Vec<Statement>, DatabaseError> {
        let (key, dating) = (&place.stored, self.dating(source));
        let condition =
            format!("WHERE {KEY}{}{}", place.assumption, if present_md5.is_some() { " AND md5 = ?" } else { "" });
        let bind = |statement: Statement| of_key(statement, key).bind_all(present_md5);
        // The embedded database executes one transaction at a time.
        let mut transaction = Vec::from_iter(self.database.is_shared().then(|| lock(&condition, &dating, bind)));
        transaction.extend(self.remember_version(key, Some(formal), &condition, source, bind).await?);
        transaction.push(bind(
            self.change_of_row(formal, source, &dating.modified, &condition).bind_all(dating.value.clone()),
        ));
        transaction.extend(self.key_and_tags(key, formal)?);
        transaction.extend(self.twin_writes(place, formal, source)?);
        Ok(transaction)
    }

    /// The update of a row. The placeholders of its time and its condition are left.
    pub(super) fn change_of_row(&self, formal: &Formal, source: &Source, time: &str, condition: &str) -> Statement {
        let (.., forget_key) = self.key_column("config_info");
        let text = format!(
            "UPDATE config_info SET content = ?, md5 = ?, src_ip = ?, src_user = ?, app_name = COALESCE(?, app_name), \
             c_desc = COALESCE(?, c_desc), c_use = COALESCE(?, c_use), effect = COALESCE(?, effect), type = COALESCE(?, type), \
             c_schema = COALESCE(?, c_schema), gmt_modified = {time}{forget_key} {condition}"
        );
        sql(text)
            .bind(Arc::clone(&formal.content))
            .bind(releases::md5(formal.content.as_bytes()))
            .bind(self.layout().address(&source.address))
            .bind(source.user.clone())
            .bind(formal.app_name.clone())
            .bind_all(formal.notes())
    }

    /// The statements that follow the update of a row.
    pub(super) fn key_and_tags(&self, key: &ConfigKey, formal: &Formal) -> Result<Vec<Statement>, DatabaseError> {
        let mut statements = Vec::from_iter(self.key_of_written(key, formal)?);
        if formal.config_tags.is_some() {
            let text =
                format!("DELETE FROM config_tags_relation WHERE id IN (SELECT id FROM config_info WHERE {WRITTEN})");
            statements.push(of_key(sql(text), key).bind(releases::md5(formal.content.as_bytes())));
            statements.extend(formal.tag_relations(key));
        }
        Ok(statements)
    }

    /// Creates a configuration.
    ///
    /// # Errors
    /// [`DatabaseError::Duplicate`] when there is one.
    pub async fn create(&self, key: &ConfigKey, formal: &Formal, source: &Source) -> Result<(), DatabaseError> {
        self.create_at(&self.place(key).await?.own()?, formal, source).await
    }

    async fn create_at(&self, place: &Place, formal: &Formal, source: &Source) -> Result<(), DatabaseError> {
        self.write(std::slice::from_ref(&place.key), self.creation(place, formal, source)?).await.map(drop)
    }

    pub(super) fn creation(
        &self,
        place: &Place,
        formal: &Formal,
        source: &Source,
    ) -> Result<Vec<Statement>, DatabaseError> {
        let (key, (key_column, no_key, _)) = (&place.stored, self.key_column("config_info"));
        let Dating { created: now, value, .. } = self.dating(source);
        let created = of_key(
            sql(format!(
                "INSERT INTO config_info (data_id, group_id, tenant_id, app_name, content, md5, src_ip, src_user, gmt_create, \
                 gmt_modified, c_desc, c_use, effect, type, c_schema{key_column}) \
                 VALUES (?, ?, ?, ?, ?, ?, ?, ?, {now}, {now}, ?, ?, ?, ?, ?{no_key})",
            )),
            key,
        )
        .bind(formal.app_name.as_deref().unwrap_or_default())
        .bind(Arc::clone(&formal.content))
        .bind(releases::md5(formal.content.as_bytes()))
        .bind(self.layout().address(&source.address))
        .bind(source.user.clone())
        .bind_all(value.clone())
        .bind_all(value)
        .bind_all(formal.notes());
        let mut transaction = vec![created];
        transaction.extend(self.key_of_written(key, formal)?);
        transaction.push(self.remember_creation(key, source, self.first_attributes(formal, source)));
        transaction.extend(formal.tag_relations(key).chain(self.twin_writes(place, formal, source)?));
        Ok(transaction)
    }

    /// Copies a new row into the history.
    pub(super) fn remember_creation(&self, key: &ConfigKey, source: &Source, attributes: Option<String>) -> Statement {
        self.remember("I", &format!("WHERE {KEY}"), source, attributes, |it| of_key(it, key))
    }

    /// Stores the key of an encrypted content, in the transaction that wrote the content.
    fn key_of_written(&self, key: &ConfigKey, formal: &Formal) -> Result<Option<Statement>, DatabaseError> {
        let statement = self.set_key("config_info", WRITTEN, formal.data_key.as_deref())?;
        Ok(statement.map(|statement| of_key(statement, key).bind(releases::md5(formal.content.as_bytes()))))
    }

    /// Copies configurations into the history: before they change, or after their creation. The entry of a creation has no id.
    pub(super) fn remember(
        &self,
        operation: &str,
        condition: &str,
        source: &Source,
        attributes: Option<String>,
        bind: impl Fn(Statement) -> Statement,
    ) -> Statement {
        let (key_column, ..) = self.key_column("his_config_info");
        let id = if operation == "I" { "0" } else { "id" };
        let (ext_column, ext_value) = if attributes.is_some() { (", ext_info", ", ?") } else { ("", "") };
        let text = format!(
            "INSERT INTO his_config_info (id, data_id, group_id, tenant_id, app_name, content, md5, src_ip, src_user, gmt_create, \
             gmt_modified, op_type{ext_column}{key_column}) SELECT {id}, data_id, group_id, tenant_id, COALESCE(app_name, ''), \
             content, md5, ?, ?, ?, ?, ?{ext_value}{key_column} FROM config_info {condition}"
        );
        let statement = sql(text).bind(self.layout().address(&source.address)).bind(source.user.clone());
        bind(statement.bind(source.time()).bind(source.time()).bind(operation).bind_all(attributes))
    }
}

impl Formal {
    /// The same for a configuration that a client creates, which always gets a type.
    pub(super) fn typed(&self) -> Formal {
        Formal { file_type: self.file_type.clone().or_else(|| Some(file_type::DEFAULT.to_owned())), ..self.clone() }
    }

    fn notes(&self) -> [Value; 5] {
        [&self.desc, &self.usage, &self.effect, &self.file_type, &self.schema].map(|note| note.clone().into())
    }

    /// The tags, in the transaction that wrote the configuration itself.
    pub(super) fn tag_relations(&self, key: &ConfigKey) -> impl Iterator<Item = Statement> {
        let tags = self.config_tags.as_deref().unwrap_or_default().split(',').filter(|tag| !tag.is_empty());
        let text = format!(
            "INSERT INTO config_tags_relation (id, tag_name, tag_type, data_id, group_id, tenant_id) \
             SELECT id, ?, NULL, data_id, group_id, tenant_id FROM config_info WHERE {WRITTEN}"
        );
        let md5 = releases::md5(self.content.as_bytes());
        tags.map(move |tag| of_key(sql(text.clone()).bind(tag), key).bind(&md5))
    }
}

/// The error after [`ATTEMPTS`].
pub(super) fn contested() -> DatabaseError {
    DatabaseError::Conflict(
        "the configuration was not written, because other writers kept creating and deleting it at the same time: \
         try again"
            .to_owned(),
    )
}

/// `?, ?, ?`
pub(super) fn placeholders(count: usize) -> String {
    vec!["?"; count].join(", ")
}

/// Stamps configurations with the time. As the first statement of a transaction, it locks the rows. Two transactions
/// that began by reading could each wait for the other.
pub(super) fn lock(condition: &str, dating: &Dating, bind: impl Fn(Statement) -> Statement) -> Statement {
    bind(
        sql(format!("UPDATE config_info SET gmt_modified = {} {condition}", dating.modified))
            .bind_all(dating.value.clone()),
    )
}
