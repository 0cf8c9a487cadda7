//! Limits of groups and namespaces, and how much of them is used (compat/spec/config-auth-console.md §2.10). As at
//! official nodes the limits are shown and not enforced.

use serde::Serialize;
use tandem_database::layout::Layout;
use tandem_database::{DatabaseError, Parameter, Statement, Value, sql};

use super::{Store, number};

/// The group or namespace that a capacity belongs to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Owner {
    /// A group in the default namespace; the empty one is the whole cluster.
    Group(String),
    /// A namespace.
    Tenant(String),
}

/// Limits to set; `None` leaves one as it is.
#[derive(Debug, Clone, Copy, Default)]
pub struct Limits {
    /// Configurations.
    pub quota: Option<i32>,
    /// Bytes of a configuration.
    pub max_size: Option<i32>,
    /// Parts of an aggregate.
    pub max_aggr_count: Option<i32>,
    /// Bytes of a part of an aggregate.
    pub max_aggr_size: Option<i32>,
}

/// A capacity as operators see it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Capacity {
    id: String,
    quota: i64,
    usage: i64,
    max_size: i64,
    max_aggr_count: i64,
    max_aggr_size: i64,
    gmt_create: Option<String>,
    gmt_modified: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    group: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    tenant: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    group_name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    namespace_id: Option<String>,
}

impl Capacity {
    /// The same with the keys that `/v3` has for its owner.
    #[must_use]
    pub fn as_in_v3(self) -> Self {
        Capacity { group_name: self.group, namespace_id: self.tenant, group: None, tenant: None, ..self }
    }
}

impl Owner {
    /// Table, its column with the name, and the name.
    fn place(&self) -> (&'static str, &'static str, &str) {
        match self {
            Owner::Group(name) => ("group_capacity", "group_id", name),
            Owner::Tenant(name) => ("tenant_capacity", "tenant_id", name),
        }
    }

    /// How many configurations there may be when nothing was set.
    fn quota(&self) -> i64 {
        if *self == Owner::Group(String::new()) { 100_000 } else { 200 }
    }

    /// Counts the configurations.
    fn usage(&self, layout: &Layout) -> Statement {
        let counted = |condition: &str| sql(format!("SELECT count(*) AS total FROM config_info a WHERE {condition}"));
        let (condition, tenants) = layout.configs_in(if let Owner::Tenant(name) = self { name } else { "" });
        match self {
            Owner::Group(name) if name.is_empty() => counted("1 = 1"),
            Owner::Group(name) => counted(condition).and(" AND group_id = ?").bind_all(tenants).bind(name),
            Owner::Tenant(_) => counted(condition).bind_all(tenants),
        }
    }
}

impl Store {
    /// Reads a capacity. The first read creates it.
    ///
    /// # Errors
    /// Those of the database.
    pub async fn capacity(&self, owner: &Owner, now_ms: i64) -> Result<Option<Capacity>, DatabaseError> {
        let (table, column, name) = owner.place();
        let statement = || {
            let columns = "id, quota, max_size, max_aggr_count, max_aggr_size";
            sql(format!("SELECT {columns} FROM {table} WHERE {column} = ?")).bind(name)
        };
        let mut rows = self.database.query(statement()).await?;
        if rows.is_empty() {
            self.limit(owner, Limits::default(), now_ms).await?;
            rows = self.database.query(statement()).await?;
        }
        let Some(row) = rows.first() else { return Ok(None) };
        let usage = number(&self.database.query(owner.usage(self.layout())).await?, "total")?;
        // Zero stands for the default.
        let limit =
            |column: &str, default: i64| row.integer(column).map(|limit| if limit == 0 { default } else { limit });
        let name = Some(name.to_owned());
        let (group, tenant) = if table == "group_capacity" { (name, None) } else { (None, name) };
        Ok(Some(Capacity {
            id: row.integer("id")?.to_string(),
            quota: limit("quota", owner.quota())?,
            usage,
            max_size: limit("max_size", 102_400)?,
            max_aggr_count: limit("max_aggr_count", 10_000)?,
            max_aggr_size: limit("max_aggr_size", 1_024)?,
            gmt_create: None,
            gmt_modified: None,
            group,
            tenant,
            group_name: None,
            namespace_id: None,
        }))
    }

    /// Sets limits.
    ///
    /// # Errors
    /// Those of the database.
    pub async fn limit(&self, owner: &Owner, limits: Limits, now_ms: i64) -> Result<(), DatabaseError> {
        let (table, column, name) = owner.place();
        let Limits { quota, max_size, max_aggr_count, max_aggr_size } = limits;
        let limits = [quota, max_size, max_aggr_count, max_aggr_size].map(|limit| Value::from(limit.map(i64::from)));
        let changed = format!(
            "UPDATE {table} SET quota = COALESCE(?, quota), max_size = COALESCE(?, max_size), \
             max_aggr_count = COALESCE(?, max_aggr_count), max_aggr_size = COALESCE(?, max_aggr_size), \
             gmt_modified = ? WHERE {column} = ?"
        );
        let changed = sql(changed).bind_all(limits.clone()).bind(Parameter::time(now_ms)).bind(name);
        if self.database.write(vec![changed.clone()]).await?.first().is_some_and(|matched| *matched > 0) {
            return Ok(());
        }
        let usage = self.database.dialect().quote("usage");
        let created = format!(
            "INSERT INTO {table} (quota, max_size, max_aggr_count, max_aggr_size, {column}, gmt_create, gmt_modified, \
             {usage}, max_history_count) \
             VALUES (COALESCE(?, 0), COALESCE(?, 0), COALESCE(?, 0), COALESCE(?, 0), ?, ?, ?, 0, 0)"
        );
        let created =
            sql(created).bind_all(limits).bind(name).bind(Parameter::time(now_ms)).bind(Parameter::time(now_ms));
        match self.database.write(vec![created]).await {
            Err(DatabaseError::Duplicate(_)) => self.database.write(vec![changed]).await.map(drop),
            done => done.map(drop),
        }
    }
}
