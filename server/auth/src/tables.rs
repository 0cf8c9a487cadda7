//! Reads the tables `users`, `roles` and `permissions`, whole or in parts.
//!
//! The database matches the names of one table with those of another, because MySQL may ignore their case.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use tandem_database::{Database, DatabaseError, Row, Statement, sql};

use super::DEFAULT_USER;
use super::account::ADMIN;
use super::change_subject::ChangeSubject;
use super::passwords::DEFAULT_HASH;
use super::role::{Permission, Role};

pub(crate) type ByName<T> = HashMap<Arc<str>, T>;
/// The hash of each user.
pub(crate) type Hashes = ByName<Arc<str>>;
/// The names of the roles of each user, sorted.
pub(crate) type Grants = ByName<Vec<Arc<str>>>;

/// The rows of all users, or of one. Each table is read by itself, so a deleted user loses its access even if the
/// permissions cannot be read.
pub(crate) struct TableRows {
    pub(crate) hashes: Result<Hashes, DatabaseError>,
    pub(crate) grants: Result<Grants, DatabaseError>,
    pub(crate) roles: Result<ByName<Role>, DatabaseError>,
}

impl TableRows {
    /// Reads the tables. An embedded database without any change is not opened: it has the default user.
    pub(crate) async fn read(database: &Database, user: Option<&str>) -> Self {
        if database.is_untouched() {
            return TableRows {
                hashes: Ok(HashMap::from([(DEFAULT_USER.into(), DEFAULT_HASH.into())])),
                grants: Ok(HashMap::from([(DEFAULT_USER.into(), vec![ADMIN.into()])])),
                roles: Ok(HashMap::new()),
            };
        }
        let users = user.as_ref().map(std::slice::from_ref);
        let (hashes, grants, roles) =
            futures::join!(hashes(database, users), grants(database, users), held_roles(database, users));
        let failed = |table: &'static str| move |error| DatabaseError::failed(format!("the table {table}: {error}"));
        TableRows {
            hashes: hashes.map_err(failed("users")),
            grants: grants.map_err(failed("roles")),
            roles: roles.map_err(failed("permissions")),
        }
    }

    /// Whether any table could be read.
    pub(crate) fn has_any(&self) -> bool {
        self.hashes.is_ok() || self.grants.is_ok() || self.roles.is_ok()
    }

    /// The first table that could not be read.
    pub(crate) fn failure(&self) -> Option<DatabaseError> {
        self.hashes.as_ref().err().or(self.grants.as_ref().err()).or(self.roles.as_ref().err()).cloned()
    }
}

/// The rows of some [`ChangeSubject`]s.
#[derive(Default)]
pub(crate) struct ChangedRows {
    /// The users that were asked for. Those without a hash do not exist.
    pub(crate) users: Vec<Arc<str>>,
    pub(crate) hashes: Hashes,
    pub(crate) grants: Grants,
    /// The roles that were asked for, and those of the users.
    pub(crate) roles: ByName<Role>,
    /// The users that still have a role.
    pub(crate) holders: ByName<HashSet<Arc<str>>>,
}

impl ChangedRows {
    pub(crate) async fn read(database: &Database, subjects: &BTreeSet<ChangeSubject>) -> Result<Self, DatabaseError> {
        let mut parts = ChangedRows::default();
        let mut roles = BTreeSet::new();
        for subject in subjects {
            match subject {
                ChangeSubject::User(name) => parts.users.push(Arc::clone(name)),
                ChangeSubject::Permissions(role) => _ = roles.insert(Arc::clone(role)),
                ChangeSubject::Holders(role) => _ = parts.holders.insert(Arc::clone(role), HashSet::new()),
            }
        }
        if !parts.users.is_empty() {
            let names: Vec<&str> = parts.users.iter().map(AsRef::as_ref).collect();
            parts.hashes = hashes(database, Some(&names)).await?;
            parts.grants = grants(database, Some(&names)).await?;
            roles.extend(parts.grants.values().flatten().cloned());
        }
        for role in roles {
            let rows = database.query(sql(PERMISSIONS).bind(&*role).of_any_size()).await?;
            parts.roles.insert(role, Role::new(rows.iter().map(permission).collect::<Result<_, _>>()?));
        }
        for (role, holders) in &mut parts.holders {
            let of_role = sql(all_grants(database)).and(" WHERE role = ?").bind(&**role);
            let rows = database.query(of_role.of_any_size()).await?;
            *holders = rows.iter().map(|row| row.text("username")).collect::<Result<_, _>>()?;
        }
        Ok(parts)
    }
}

const PERMISSIONS: &str = "SELECT resource, action FROM permissions WHERE role = ?";

/// The tables `users u` and `roles r`, joined.
pub(crate) fn users_with_roles(database: &Database) -> String {
    let user = database.layout().collations.convert("u.username", "roles", "username");
    format!("users u JOIN roles r ON r.username = {user}")
}

/// Selects each user with each of its roles.
fn all_grants(database: &Database) -> String {
    format!("SELECT u.username, role FROM {}", users_with_roles(database))
}

/// The condition that somebody has the role of a row in `permissions`.
pub(crate) fn is_held(database: &Database) -> String {
    let role = database.layout().collations.convert("roles.role", "permissions", "role");
    format!("EXISTS (SELECT 1 FROM roles WHERE {role} = permissions.role)")
}

/// The subject in the other spellings that the tables have. A write to MySQL changes the rows of all of them.
pub(crate) async fn stored_spellings(
    database: &Database,
    subject: &ChangeSubject,
) -> Result<Vec<ChangeSubject>, DatabaseError> {
    const OF_USER: &str = "SELECT username AS name FROM users WHERE username = ?";
    const OF_ROLE: &str = "SELECT min(role) AS name FROM roles WHERE role = ? GROUP BY HEX(role)";
    if !may_ignore_case(database) {
        return Ok(Vec::new());
    }
    let (text, name, same_kind): (_, _, fn(_) -> _) = match subject {
        ChangeSubject::User(name) => (OF_USER, name, ChangeSubject::User),
        ChangeSubject::Permissions(role) => (OF_ROLE, role, ChangeSubject::Permissions),
        ChangeSubject::Holders(role) => (OF_ROLE, role, ChangeSubject::Holders),
    };
    let rows = database.query(sql(text).bind(&**name)).await?;
    rows.iter().map(|row| row.text("name").map(same_kind)).collect()
}

fn may_ignore_case(database: &Database) -> bool {
    database.is_shared() && !database.layout().is_postgres
}

/// A query of the rows of these users, or of all. `head` ends with a table under the name `u`.
fn of_users(head: &str, users: Option<&[&str]>, tail: &str) -> Statement {
    let filter = users.map(|names| format!(" WHERE u.username IN ({})", vec!["?"; names.len()].join(", ")));
    let text = format!("{head}{}{tail}", filter.unwrap_or_default());
    sql(text).bind_all(users.unwrap_or_default().iter().copied()).of_any_size()
}

async fn hashes(database: &Database, users: Option<&[&str]>) -> Result<Hashes, DatabaseError> {
    let rows = database.query(of_users("SELECT username, password FROM users u", users, "")).await?;
    rows.iter().map(|row| Ok((row.text("username")?, row.text("password")?))).collect()
}

async fn grants(database: &Database, users: Option<&[&str]>) -> Result<Grants, DatabaseError> {
    let rows = database.query(of_users(&all_grants(database), users, "")).await?;
    let mut grants = grouped(&rows, "username", |row| row.text("role"))?;
    grants.values_mut().for_each(|roles| roles.sort_unstable());
    Ok(grants)
}

async fn held_roles(database: &Database, users: Option<&[&str]>) -> Result<ByName<Role>, DatabaseError> {
    let spelling = if may_ignore_case(database) { "HEX(role)" } else { "role" };
    let head = "SELECT held.role, resource, action FROM (SELECT min(role) AS role FROM roles u";
    let held = database.layout().collations.convert("held.role", "permissions", "role");
    let tail = format!(" GROUP BY {spelling}) held JOIN permissions p ON p.role = {held}");
    let rows = database.query(of_users(head, users, &tail)).await?;
    let permissions = grouped(&rows, "role", permission)?;
    Ok(permissions.into_iter().map(|(name, permissions)| (name, Role::new(permissions))).collect())
}

fn permission(row: &Row) -> Result<Permission, DatabaseError> {
    Ok(Permission::new(&row.text("resource")?, row.text("action")?))
}

fn grouped<T>(
    rows: &[Row],
    column: &str,
    value: impl Fn(&Row) -> Result<T, DatabaseError>,
) -> Result<ByName<Vec<T>>, DatabaseError> {
    let mut groups = HashMap::<_, Vec<T>>::new();
    for row in rows {
        groups.entry(row.text(column)?).or_default().push(value(row)?);
    }
    Ok(groups)
}
