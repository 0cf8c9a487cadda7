//! The rows of a configuration in the layout of this database ([`tandem_database::layout`]).

use std::sync::atomic::Ordering;

use tandem_database::layout::{DATA_KEY, DefaultTenant, PUBLIC};
use tandem_database::{DatabaseError, Statement, sql};

use super::Store;
use super::twin::{Twin, TwinContent};
use super::write::{Formal, placeholders};
use crate::error::ConfigError;
use crate::key::ConfigKey;
use crate::validate;

/// The condition that a row of `config_info` has no twin under `public`.
const NO_TWIN: &str = " AND NOT EXISTS (SELECT 1 FROM config_info twin WHERE twin.data_id = config_info.data_id \
    AND twin.group_id = config_info.group_id AND twin.tenant_id = 'public')";

/// The destination of a formal version.
pub(super) struct Place {
    /// Its name for clients.
    pub(super) key: ConfigKey,
    /// Its name in the table.
    pub(super) stored: ConfigKey,
    /// Whether there was a row, if the database was asked.
    pub(super) exists: bool,
    /// The name of another configuration that the database takes for the same.
    pub(super) collision: Option<ConfigKey>,
    /// Its row under the other spelling of the default namespace, if a write must keep that row equal.
    pub(super) twin: Option<Twin>,
    /// A further condition for an update, where the database was not asked.
    pub(super) assumption: &'static str,
}

impl Place {
    fn new(key: ConfigKey, stored: ConfigKey) -> Self {
        Place { key, stored, exists: false, collision: None, twin: None, assumption: "" }
    }

    /// The same place, unless a write would replace another configuration.
    pub(super) fn own(self) -> Result<Self, DatabaseError> {
        let Some(other) = &self.collision else { return Ok(self) };
        let [key, other] = [&self.key, other].map(ConfigKey::as_str);
        Err(DatabaseError::Failed(format!(
            "the collation of the table config_info does not distinguish {key:?} from {other:?}"
        )))
    }
}

impl Store {
    /// The name under which the cache has a configuration.
    pub fn normal(&self, key: &ConfigKey) -> ConfigKey {
        let [data_id, group, tenant] = key.parts();
        ConfigKey::new(&data_id, &group, self.layout().namespace(&tenant))
    }

    /// The names under which a configuration is written, the main one first.
    pub(super) fn spellings(&self, key: &ConfigKey) -> Vec<ConfigKey> {
        let [data_id, group, tenant] = key.parts();
        self.layout().tenants(&tenant).into_iter().map(|tenant| ConfigKey::new(&data_id, &group, tenant)).collect()
    }

    /// The names under which a configuration is read, the main one first.
    pub(super) fn read_names(&self, key: &ConfigKey) -> Vec<ConfigKey> {
        let [data_id, group, tenant] = key.parts();
        self.layout().spellings(&tenant).into_iter().map(|tenant| ConfigKey::new(&data_id, &group, tenant)).collect()
    }

    /// Notes that a write changes the row with this name.
    pub(super) fn note_row(&self, name: &ConfigKey) {
        let [.., tenant] = name.parts();
        self.has_met_public.fetch_or(tenant == PUBLIC, Ordering::Relaxed);
    }

    /// The names of all rows that a write may have changed. Official nodes keep a copy of each.
    pub(crate) fn changed_names(&self, key: &ConfigKey) -> Vec<ConfigKey> {
        if self.has_met_public.load(Ordering::Relaxed) { self.read_names(key) } else { self.spellings(key) }
    }

    /// The condition for the rows under all names that are read, and the values of its placeholders.
    pub(super) fn any_spelling(&self, key: &ConfigKey) -> (String, Vec<String>) {
        let [data_id, group, tenant] = key.parts();
        let tenants = self.layout().spellings(&tenant);
        let condition = format!("data_id = ? AND group_id = ? AND tenant_id IN ({})", placeholders(tenants.len()));
        (condition, [data_id, group].into_iter().chain(tenants.into_iter().map(str::to_owned)).collect())
    }

    /// The name of the row that counts. Asks the database only if there can be two.
    pub(super) async fn stored(&self, key: &ConfigKey) -> Result<ConfigKey, DatabaseError> {
        Ok(match self.only_place(key) {
            Some(place) => place.stored,
            None => self.find(key).await?.stored,
        })
    }

    /// The place of a write. The embedded database tells all names apart, and is asked only if there can be two rows.
    pub(super) async fn place(&self, key: &ConfigKey) -> Result<Place, DatabaseError> {
        match self.only_place(key).filter(|_| !self.database.is_shared()) {
            Some(place) => Ok(place),
            None => self.find(key).await,
        }
    }

    fn only_place(&self, key: &ConfigKey) -> Option<Place> {
        let [data_id, group, tenant] = key.parts();
        let [only] = self.layout().spellings(&tenant).try_into().ok()?;
        Some(Place::new(self.normal(key), ConfigKey::new(&data_id, &group, only)))
    }

    /// The place that nearly every configuration has in the embedded database. An update there matches nothing otherwise.
    pub(super) fn usual_place(&self, key: &ConfigKey) -> Option<Place> {
        let in_default_namespace = || Place { assumption: NO_TWIN, ..Place::new(self.normal(key), self.normal(key)) };
        (!self.database.is_shared()).then(|| self.only_place(key).unwrap_or_else(in_default_namespace))
    }

    /// Asks the database for the place of a configuration.
    pub(super) async fn find(&self, key: &ConfigKey) -> Result<Place, DatabaseError> {
        let key = self.normal(key);
        let [data_id, group, namespace] = key.parts();
        let (condition, tenants) = self.layout().configs_in(&namespace);
        let text = format!(
            "SELECT data_id, group_id, tenant_id, md5, (SELECT COALESCE(twin.md5, '') FROM config_info twin \
             WHERE twin.data_id = a.data_id AND twin.group_id = a.group_id \
             AND twin.tenant_id = CASE a.tenant_id WHEN '' THEN '{PUBLIC}' ELSE '' END) AS twin_md5 \
             FROM config_info a WHERE data_id = ? AND group_id = ? AND {condition}"
        );
        let rows = self.database.look_up(sql(text).bind(&data_id).bind(&group).bind_all(tenants.clone())).await?;
        let found = rows.first().map(|row| self.key(row)).transpose()?;
        let tenant = rows.first().map(|row| row.text("tenant_id")).transpose()?;
        let stored =
            ConfigKey::new(&data_id, &group, tenant.as_deref().or(tenants.first().copied()).unwrap_or_default());
        let of_twin = rows.first().map(|row| row.optional("twin_md5")).transpose()?.flatten();
        // Rows that a script has inserted may lack their MD5.
        let own = rows.first().map(|row| row.text("md5")).transpose()?.filter(|md5| !md5.is_empty());
        let content = match of_twin {
            None => TwinContent::Missing,
            Some(_) if of_twin == own => TwinContent::Same,
            Some(_) => TwinContent::Other,
        };
        // Only Nacos 3 expects a twin of every row. The others serve the row with the empty tenant.
        let is_kept =
            content != TwinContent::Missing || self.layout().default_tenant == DefaultTenant::Both || stored != key;
        let twin = tenants.iter().map(|it| ConfigKey::new(&data_id, &group, it)).find(|it| is_kept && *it != stored);
        twin.iter().chain([&stored]).for_each(|name| self.note_row(name));
        let (exists, collision) = (found.is_some(), found.filter(|found| *found != key));
        Ok(Place { exists, collision, twin: twin.map(|key| Twin { key, content }), ..Place::new(key, stored) })
    }

    /// The suffixes of a statement's columns, values and assignments for a content without a key. The
    /// embedded database has defaults and triggers for that.
    pub(super) fn key_column(&self, table: &str) -> (&'static str, &'static str, &'static str) {
        match self.database.is_shared() && self.layout().has_key(table) {
            true => (", encrypted_data_key", ", ''", ", encrypted_data_key = ''"),
            false => ("", "", ""),
        }
    }

    /// The statement that gives the rows with this condition their key, once the condition is bound.
    pub(super) fn set_key(
        &self,
        table: &str,
        condition: &str,
        data_key: Option<&str>,
    ) -> Result<Option<Statement>, DatabaseError> {
        self.check_key(table, data_key)?;
        Ok(data_key.map(|key| sql(format!("UPDATE {table} SET {DATA_KEY} = ? WHERE {condition}")).bind(key)))
    }

    fn check_key(&self, table: &str, data_key: Option<&str>) -> Result<(), DatabaseError> {
        match data_key.is_none() || self.layout().has_key(table) {
            true => Ok(()),
            false => Err(DatabaseError::Failed(format!(
                "encrypted content cannot be stored, because the table {table} has no column {DATA_KEY} for its key"
            ))),
        }
    }

    /// Checks that the tables can hold a configuration, so that an import does not fail halfway.
    ///
    /// # Errors
    /// The value that does not fit.
    pub fn check_fit(&self, key: &ConfigKey, formal: &Formal) -> Result<(), ConfigError> {
        let [data_id, group, _] = key.parts();
        self.check_key("config_info", formal.data_key.as_deref())?;
        if self.database.is_shared() {
            validate::note("dataId", Some(&data_id), 255)?;
            validate::note("group", Some(&group), 128)?;
        }
        self.check_characters(formal)
    }

    /// Checks that the tables can hold every character of a configuration.
    pub(crate) fn check_characters(&self, formal: &Formal) -> Result<(), ConfigError> {
        let layout = self.layout();
        if layout.char_max == char::MAX && !layout.is_postgres {
            return Ok(());
        }
        let Formal { desc, app_name, file_type, config_tags, usage, effect, schema, data_key, .. } = formal;
        let notes = [desc, app_name, file_type, config_tags, usage, effect, schema, data_key];
        let mut characters =
            notes.into_iter().flatten().map(String::as_str).chain([&*formal.content]).flat_map(str::chars);
        match characters.find(|c| *c > layout.char_max || layout.is_postgres && *c == '\0') {
            Some(c) => Err(ConfigError::Illegal(format!(
                "the character set of the database tables cannot store the character U+{:04X}",
                u32::from(c)
            ))),
            None => Ok(()),
        }
    }
}
