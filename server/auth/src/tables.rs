//! The queries that read the tables `users`, `roles` and `permissions`, completely or in parts.
//!
//! The table `roles` has one row for each role of each user. Such a row is called a *grant* here. The queries let the
//! database join the tables, because MySQL may ignore the case of names, and only it knows whether it does.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use tandem_database::{Database, DatabaseError, Dialect, Row, Statement, sql};

use super::DEFAULT_USER;
use super::account::ADMIN;
use super::change_subject::ChangeSubject;
use super::passwords::DEFAULT_HASH;
use super::role::{Permission, Role};

/// A map whose keys are the names of users or of roles.
pub(crate) type ByName<T> = HashMap<Arc<str>, T>;
/// The password hash of each user.
pub(crate) type Hashes = ByName<Arc<str>>;
/// The sorted names of the roles of each user.
pub(crate) type Grants = ByName<Vec<Arc<str>>>;

/// The rows of all users, or of one user.
///
/// Each table has its own result, so that a deleted user loses its access even if the permissions cannot be read.
pub(crate) struct TableRows {
    pub(crate) hashes: Result<Hashes, DatabaseError>,
    pub(crate) grants: Result<Grants, DatabaseError>,
    pub(crate) roles: Result<ByName<Role>, DatabaseError>,
}

impl TableRows {
    /// Reads the rows of one user, or of all users.
    pub(crate) async fn read(database: &Database, user: Option<&str>) -> Self {
        // An embedded database that was never written has only the default user, so it need not be opened.
        if database.is_untouched() {
            return TableRows {
                hashes: Ok(HashMap::from([(DEFAULT_USER.into(), DEFAULT_HASH.into())])),
                grants: Ok(HashMap::from([(DEFAULT_USER.into(), vec![ADMIN.into()])])),
                roles: Ok(HashMap::new()),
            };
        }
        let users = user.as_ref().map(std::slice::from_ref);
        let (hashes, grants, roles) = futures::join!(
            read_hashes(database, users),
            read_grants(database, users),
            read_granted_roles(database, users)
        );
        TableRows {
            hashes: hashes.map_err(|error| error_in_table("users", &error)),
            grants: grants.map_err(|error| error_in_table("roles", &error)),
            roles: roles.map_err(|error| error_in_table("permissions", &error)),
        }
    }

    /// Whether at least one table could be read.
    pub(crate) fn has_any_table(&self) -> bool {
        self.hashes.is_ok() || self.grants.is_ok() || self.roles.is_ok()
    }

    /// Returns the error of the first table that could not be read.
    pub(crate) fn first_error(&self) -> Option<DatabaseError> {
        let errors = [self.hashes.as_ref().err(), self.grants.as_ref().err(), self.roles.as_ref().err()];
        errors.into_iter().flatten().next().cloned()
    }
}

fn error_in_table(table: &str, error: &DatabaseError) -> DatabaseError {
    DatabaseError::failed(format!("the table {table}: {error}"))
}

/// The present rows of the users and roles that some writes have changed.
#[derive(Default)]
pub(crate) struct ChangedRows {
    /// The users that were queried. A user that is missing from `hashes` does not exist.
    pub(crate) users: Vec<Arc<str>>,
    pub(crate) hashes: Hashes,
    pub(crate) grants: Grants,
    /// The roles whose permissions were queried, and the roles of the queried users.
    pub(crate) roles: ByName<Role>,
    /// The users that have each of the roles whose holders were queried.
    pub(crate) holders: ByName<HashSet<Arc<str>>>,
}

impl ChangedRows {
    pub(crate) async fn read(database: &Database, subjects: &BTreeSet<ChangeSubject>) -> Result<Self, DatabaseError> {
        let mut changed = ChangedRows::default();
        let mut role_names = BTreeSet::new();
        for subject in subjects {
            match subject {
                ChangeSubject::User(name) => changed.users.push(Arc::clone(name)),
                ChangeSubject::Permissions(role) => {
                    role_names.insert(Arc::clone(role));
                }
                ChangeSubject::Holders(role) => {
                    changed.holders.insert(Arc::clone(role), HashSet::new());
                }
            }
        }
        if !changed.users.is_empty() {
            let names: Vec<&str> = changed.users.iter().map(AsRef::as_ref).collect();
            changed.hashes = read_hashes(database, Some(&names)).await?;
            changed.grants = read_grants(database, Some(&names)).await?;
            role_names.extend(changed.grants.values().flatten().cloned());
        }
        for name in role_names {
            let role = read_role(database, &name).await?;
            changed.roles.insert(name, role);
        }
        for (role, holders) in &mut changed.holders {
            *holders = read_holders(database, role).await?;
        }
        Ok(changed)
    }
}

/// Returns the SQL that joins the table `users`, as `u`, with the table `roles`, as `r`.
pub(crate) fn users_with_roles(database: &Database) -> String {
    let user = database.layout().collations.convert("u.username", "roles", "username");
    format!("users u JOIN roles r ON r.username = {user}")
}

/// Returns the SQL condition that some user has the role of a row in `permissions`.
pub(crate) fn role_is_granted(database: &Database) -> String {
    let role = database.layout().collations.convert("roles.role", "permissions", "role");
    format!("EXISTS (SELECT 1 FROM roles WHERE {role} = permissions.role)")
}

/// Returns a subject in all the spellings that the tables have. If MySQL ignores case, a write changes the rows of all of them.
pub(crate) async fn stored_spellings(
    database: &Database,
    subject: &ChangeSubject,
) -> Result<Vec<ChangeSubject>, DatabaseError> {
    const OF_USER: &str = "SELECT username AS name FROM users WHERE username = ?";
    const OF_ROLE: &str = "SELECT min(role) AS name FROM roles WHERE role = ? GROUP BY HEX(role)";
    if !may_ignore_case(database) {
        return Ok(Vec::new());
    }
    let query = match subject {
        ChangeSubject::User(name) => sql(OF_USER).bind(&**name),
        ChangeSubject::Permissions(role) | ChangeSubject::Holders(role) => sql(OF_ROLE).bind(&**role),
    };
    let rows = database.query(query).await?;
    rows.iter().map(|row| Ok(subject.with_name(row.text("name")?))).collect()
}

fn may_ignore_case(database: &Database) -> bool {
    database.dialect() == Dialect::MySql
}

/// Reads the password hash of one user from the database, and not from the cache.
pub(crate) async fn read_hash(database: &Database, user: &str) -> Result<Option<Arc<str>>, DatabaseError> {
    let rows = database.query(sql("SELECT password FROM users WHERE username = ?").bind(user)).await?;
    rows.first().map(|row| row.text("password")).transpose()
}

async fn read_hashes(database: &Database, users: Option<&[&str]>) -> Result<Hashes, DatabaseError> {
    let rows = database.query(for_users("SELECT username, password FROM users u", users, "")).await?;
    rows.iter().map(|row| Ok((row.text("username")?, row.text("password")?))).collect()
}

async fn read_grants(database: &Database, users: Option<&[&str]>) -> Result<Grants, DatabaseError> {
    let rows = database.query(for_users(&select_grants(database), users, "")).await?;
    let mut grants = group_by(&rows, "username", |row| row.text("role"))?;
    for roles in grants.values_mut() {
        roles.sort_unstable();
    }
    Ok(grants)
}

/// Reads the permissions of the roles that these users have, or that any user has.
async fn read_granted_roles(database: &Database, users: Option<&[&str]>) -> Result<ByName<Role>, DatabaseError> {
    // Each spelling of a role's name needs its own entry, because the grants refer to that spelling.
    let spelling = if may_ignore_case(database) { "HEX(role)" } else { "role" };
    let granted_role = database.layout().collations.convert("held.role", "permissions", "role");
    let head = "SELECT held.role, resource, action FROM (SELECT min(role) AS role FROM roles u";
    let tail = format!(" GROUP BY {spelling}) held JOIN permissions p ON p.role = {granted_role}");
    let rows = database.query(for_users(head, users, &tail)).await?;
    let permissions = group_by(&rows, "role", permission_of)?;
    Ok(permissions.into_iter().map(|(name, permissions)| (name, Role::new(permissions))).collect())
}

async fn read_role(database: &Database, role: &str) -> Result<Role, DatabaseError> {
    let query = sql("SELECT resource, action FROM permissions WHERE role = ?").bind(role);
    let rows = database.query(query.of_any_size()).await?;
    Ok(Role::new(rows.iter().map(permission_of).collect::<Result<_, _>>()?))
}

/// Reads the names of the users that have a role.
async fn read_holders(database: &Database, role: &str) -> Result<HashSet<Arc<str>>, DatabaseError> {
    let query = sql(select_grants(database)).and(" WHERE role = ?").bind(role);
    let rows = database.query(query.of_any_size()).await?;
    rows.iter().map(|row| row.text("username")).collect()
}

/// Returns the query for each user with each of its roles.
fn select_grants(database: &Database) -> String {
    format!("SELECT u.username, role FROM {}", users_with_roles(database))
}

/// Joins `head` and `tail` to a query. If `users` are given, a condition for them goes in between, so `head` must have a
/// table with the alias `u`.
fn for_users(head: &str, users: Option<&[&str]>, tail: &str) -> Statement {
    let statement = match users {
        None => sql(format!("{head}{tail}")),
        Some(names) => {
            let placeholders = vec!["?"; names.len()].join(", ");
            sql(format!("{head} WHERE u.username IN ({placeholders}){tail}")).bind_all(names.iter().copied())
        }
    };
    statement.of_any_size()
}

fn permission_of(row: &Row) -> Result<Permission, DatabaseError> {
    Ok(Permission::new(&row.text("resource")?, row.text("action")?))
}

fn group_by<T>(
    rows: &[Row],
    column: &str,
    value_of: impl Fn(&Row) -> Result<T, DatabaseError>,
) -> Result<ByName<Vec<T>>, DatabaseError> {
    let mut groups = HashMap::<_, Vec<T>>::new();
    for row in rows {
        groups.entry(row.text(column)?).or_default().push(value_of(row)?);
    }
    Ok(groups)
}
