//! Changes and lists of users, roles and permissions, with the checks and sentences of official nodes
//! (compat/spec/config-auth-console.md §5.4).

use std::sync::Arc;

use tandem_common::budget::Asker;
use tandem_common::telemetry::audit;
use tandem_database::page::Page;
use tandem_database::statement::md5;
use tandem_database::{Database, DatabaseError, Parameter, Row, Statement, sql};
use tandem_settings::exceptions::Allowance;

use super::account::ADMIN;
use super::change_subject::ChangeSubject;
use super::{Auth, DEFAULT_USER, Denied, NAME_BYTES_MAX, is_default, tables};

/// A change that was not made.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UserChangeError {
    /// Refused: a name that is taken, unknown or reserved.
    #[error("{0}")]
    Illegal(InvalidChange),
    /// The database or the hashing failed.
    #[error("{0}")]
    Failed(String),
}

/// Why a change is refused. The texts are those of the APIs.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs, reason = "each has its text")]
pub enum InvalidChange {
    #[error("user '{0}' already exist!")]
    UserExists(String),
    #[error("user {0} not exist!")]
    NoUser(String),
    #[error("user '{0}' not found!")]
    NoUserForRole(String),
    #[error("role {0} not found!")]
    NoRole(String),
    #[error("cannot delete admin: {0}")]
    AdminStays(String),
    #[error("role '{ADMIN}' is not permitted to create!")]
    ReservedRole,
    #[error("role '{ADMIN}' is not permitted to delete: at least one administrator must remain")]
    LastAdmin,
    #[error("the password of {0} is kept in the LDAP directory")]
    InDirectory(String),
    #[error("the password is empty")]
    EmptyPassword,
    /// With the line of the settings that allows it.
    #[error(
        "this password is publicly known, so logins with it are refused: choose another password, or start the node \
         with {0}"
    )]
    KnownPassword(String),
    /// A caller who is no operator wants to set the first password.
    #[error("{0}")]
    Stranger(String),
    /// A value that the tables cannot hold, or a page that no list has.
    #[error("{0}")]
    Unfit(String),
}

impl From<InvalidChange> for UserChangeError {
    fn from(refusal: InvalidChange) -> Self {
        UserChangeError::Illegal(refusal)
    }
}

impl From<DatabaseError> for UserChangeError {
    fn from(error: DatabaseError) -> Self {
        if error.is_unfit() {
            InvalidChange::Unfit(error.to_string()).into()
        } else {
            UserChangeError::Failed(error.to_string())
        }
    }
}

impl From<Denied> for UserChangeError {
    fn from(error: Denied) -> Self {
        UserChangeError::Failed(error.to_string())
    }
}

/// A user as lists show it.
#[derive(Debug, PartialEq, Eq, serde::Serialize)]
pub struct ListedUser {
    /// The name.
    pub username: Arc<str>,
    /// As long as a hash, which official nodes send. The console shows a star for each character of either.
    pub password: &'static str,
}

const HIDDEN: &str = "************************************************************";

/// A role of a user.
#[derive(Debug, PartialEq, Eq, serde::Serialize)]
pub struct ListedRole {
    /// Its name.
    pub role: Arc<str>,
    /// Name of the user.
    pub username: Arc<str>,
}

/// A right of a role.
#[derive(Debug, PartialEq, Eq, serde::Serialize)]
pub struct ListedPermission {
    /// The role.
    pub role: Arc<str>,
    /// Pattern of the resources.
    pub resource: Arc<str>,
    /// `r`, `w` or `rw`.
    pub action: Arc<str>,
}

/// Narrows a list. An empty text narrows nothing.
#[derive(Debug, Clone, Copy, Default)]
pub struct NameFilter<'a> {
    /// The name of a user.
    pub user: &'a str,
    /// The name of a role.
    pub role: &'a str,
    /// Whether the names are patterns with `*`.
    pub is_blur: bool,
}

/// Selects the users that are administrators.
fn admins(database: &Database) -> String {
    format!("SELECT DISTINCT u.username FROM {} WHERE r.role = '{ADMIN}'", tables::users_with_roles(database))
}

fn roles_of(user: &str) -> Statement {
    sql("DELETE FROM roles WHERE username = ?").bind(user)
}

/// Deletes the permissions of a role that nobody has.
fn orphans_of(database: &Database, role: &str) -> Statement {
    sql(format!("DELETE FROM permissions WHERE role = ? AND NOT {}", tables::is_held(database))).bind(role)
}

fn password_of(user: &str, hash: &str) -> Statement {
    sql("UPDATE users SET password = ? WHERE username = ?").bind(hash).bind(user)
}

fn check_lengths(texts: &[&str]) -> Result<(), UserChangeError> {
    match texts.iter().any(|text| text.len() > NAME_BYTES_MAX) {
        true => {
            Err(InvalidChange::Unfit(format!("a name, resource or action has at most {NAME_BYTES_MAX} bytes")).into())
        }
        false => Ok(()),
    }
}

impl Auth {
    /// A page of the users with the name in the filter.
    ///
    /// # Errors
    /// A page or size that is not positive, or no answer of the database.
    pub async fn users(
        &self,
        filter: NameFilter<'_>,
        page: i32,
        size: i32,
    ) -> Result<Page<ListedUser>, UserChangeError> {
        let user = |row: &Row| Ok(ListedUser { username: row.text("username")?, password: HIDDEN });
        // The second column keeps SQLite from reading the index, which has another order than official nodes.
        self.page("username, enabled", "users", NameFilter { role: "", ..filter }, page, size, user).await
    }

    /// A page of the roles that pass a filter.
    ///
    /// # Errors
    /// As [`Auth::users`].
    pub async fn roles(
        &self,
        filter: NameFilter<'_>,
        page: i32,
        size: i32,
    ) -> Result<Page<ListedRole>, UserChangeError> {
        let role = |row: &Row| Ok(ListedRole { role: row.text("role")?, username: row.text("username")? });
        self.page("role, username", "roles", filter, page, size, role).await
    }

    /// A page of the permissions of the role in the filter.
    ///
    /// # Errors
    /// As [`Auth::users`].
    pub async fn permissions(
        &self,
        filter: NameFilter<'_>,
        page: i32,
        size: i32,
    ) -> Result<Page<ListedPermission>, UserChangeError> {
        let permission = |row: &Row| {
            Ok(ListedPermission {
                role: row.text("role")?,
                resource: row.text("resource")?,
                action: row.text("action")?,
            })
        };
        self.page("role, resource, action", "permissions", NameFilter { user: "", ..filter }, page, size, permission)
            .await
    }

    /// Whether a role has this permission, or one to read and write the resource.
    ///
    /// # Errors
    /// When the database does not answer.
    pub async fn has_permission(&self, role: &str, resource: &str, action: &str) -> Result<bool, UserChangeError> {
        let found = sql("SELECT role FROM permissions WHERE role = ? AND resource = ? AND action IN (?, 'rw')");
        Ok(!self.database.query(found.bind(role).bind(resource).bind(action)).await?.is_empty())
    }

    /// Names of users that contain a text.
    ///
    /// # Errors
    /// When the database does not answer.
    pub async fn users_like(&self, part: &str) -> Result<Vec<Arc<str>>, UserChangeError> {
        self.names_containing("users", "username", part).await
    }

    /// Names of roles that contain a text, repeated for each user with the role.
    ///
    /// # Errors
    /// When the database does not answer.
    pub async fn roles_like(&self, part: &str) -> Result<Vec<Arc<str>>, UserChangeError> {
        self.names_containing("roles", "role", part).await
    }

    /// Adds a user without any role.
    ///
    /// # Errors
    /// A name that is taken, or a password that nobody could log in with.
    pub async fn create_user(&self, name: &str, password: &str, asker: Asker) -> Result<(), UserChangeError> {
        let create = async {
            check_lengths(&[name])?;
            let taken = || UserChangeError::from(InvalidChange::UserExists(name.to_owned()));
            if self.user_exists(name).await? {
                return Err(taken());
            }
            let hash =
                self.passwords.hash(self.usable(name, password)?, self.accounts.was_deleted(name), asker).await?;
            if self.add_user(name, &hash, None).await? { Ok(()) } else { Err(taken()) }
        };
        audit::changed("user.create", name, create.await)
    }

    /// Removes a user with its roles, if there is one. A role that nobody else has takes its permissions with it. A user of a
    /// directory is removed in all its spellings.
    ///
    /// # Errors
    /// An administrator stays.
    pub async fn delete_user(&self, name: &str) -> Result<(), UserChangeError> {
        let others = self.other_spellings(name).await;
        let names = || others.iter().map(|other| &**other).chain([name]);
        let delete = async {
            let (mut subjects, mut statements) = (Vec::new(), Vec::new());
            for name in names() {
                // The database decides, because MySQL ignores the case of names when it deletes.
                if self.finds(sql(admins(&self.database)).and(" AND u.username = ?").bind(name)).await? {
                    return Err(UserChangeError::from(InvalidChange::AdminStays(name.to_owned())));
                }
                subjects.push(ChangeSubject::User(name.into()));
                statements.extend([sql("DELETE FROM users WHERE username = ?").bind(name), roles_of(name)]);
                for row in self.database.query(sql("SELECT role FROM roles WHERE username = ?").bind(name)).await? {
                    let role = row.text("role")?;
                    statements.push(orphans_of(&self.database, &role));
                    subjects.push(ChangeSubject::Permissions(role));
                }
            }
            self.accounts.write(subjects, statements).await?;
            others.iter().for_each(|other| audit::done("user.delete", other));
            Ok(())
        };
        audit::changed("user.delete", name, delete.await)
    }

    /// Gives a user another password, which ends its tokens.
    ///
    /// # Errors
    /// An unknown user, or a password that nobody could log in with.
    pub async fn change_password(&self, name: &str, password: &str, asker: Asker) -> Result<(), UserChangeError> {
        let change = async {
            self.need_user(name).await?;
            if self.has_directory() && super::ldap::is_of_directory(name) {
                return Err(UserChangeError::from(InvalidChange::InDirectory(name.to_owned())));
            }
            let hash = self.passwords.hash(self.usable(name, password)?, true, asker).await?;
            Ok(self.change(ChangeSubject::User(name.into()), vec![password_of(name, &hash)]).await?)
        };
        audit::changed("user.password", name, change.await)
    }

    /// A text that changes with the password of a user and tells nothing of it. Empty for an unknown user.
    ///
    /// # Errors
    /// When the database does not answer.
    pub async fn password_version(&self, name: &str) -> Result<String, UserChangeError> {
        let rows = self.database.query(sql("SELECT password FROM users WHERE username = ?").bind(name)).await?;
        let Some(row) = rows.first() else { return Ok(String::new()) };
        Ok(md5(row.text("password")?.as_bytes()))
    }

    /// Stores the hash of a password that an operator has set on the node's host. In a database without an
    /// administrator, the user becomes one, and is created if it is missing.
    ///
    /// # Errors
    /// An unknown user beside an administrator, or no answer of the database.
    pub async fn reset_password(&self, name: &str, hash: &str) -> Result<(), UserChangeError> {
        let mut statements = vec![password_of(name, hash)];
        if self.finds(sql(admins(&self.database))).await? {
            self.need_user(name).await?;
        } else if self.user_exists(name).await? {
            statements.push(sql("INSERT INTO roles (username, role) VALUES (?, ?)").bind(name).bind(ADMIN));
        } else {
            let added = self.add_user(name, hash, Some(ADMIN)).await;
            return Ok(audit::changed("user.password", name, added).map(drop)?);
        }
        Ok(audit::changed("user.password", name, self.change(ChangeSubject::User(name.into()), statements).await)?)
    }

    /// Gives a user a role.
    ///
    /// # Errors
    /// An unknown user, or the role of administrators.
    pub async fn add_role(&self, role: &str, user: &str) -> Result<(), UserChangeError> {
        let add = async {
            check_lengths(&[role])?;
            if !self.user_exists(user).await? {
                return Err(InvalidChange::NoUserForRole(user.to_owned()).into());
            }
            if role.trim_end().eq_ignore_ascii_case(ADMIN) {
                return Err(InvalidChange::ReservedRole.into());
            }
            let insert = sql("INSERT INTO roles (role, username) VALUES (?, ?)").bind(role).bind(user);
            self.add(ChangeSubject::User(user.into()), insert).await
        };
        let added = add.await;
        audit::changed("role.grant", format_args!("{role} to {user}"), added)
    }

    /// Takes a role from a user, or from everybody. A role that nobody has any more takes its permissions with it.
    ///
    /// # Errors
    /// When no administrator would be left, or it was not written.
    pub async fn delete_role(&self, role: &str, user: Option<&str>) -> Result<(), UserChangeError> {
        let delete = async {
            let of_user = if user.is_some() { " AND username = ?" } else { "" };
            let matched = |verb: &str, more: &str| {
                sql(format!("{verb} FROM roles WHERE role = ?{of_user} AND {more}")).bind(role).bind_all(user)
            };
            // One statement, so that two administrators cannot remove each other. MySQL needs the derived table.
            let others = format!(" OR EXISTS (SELECT 1 FROM ({} AND u.username <> ?) admins)", admins(&self.database));
            let is_allowed = format!("(role <> '{ADMIN}'{})", if user.is_some() { &*others } else { "" });
            let subject =
                user.map_or_else(|| ChangeSubject::Holders(role.into()), |user| ChangeSubject::User(user.into()));
            let statements = vec![matched("DELETE", &is_allowed).bind_all(user), orphans_of(&self.database, role)];
            self.accounts.write(vec![subject, ChangeSubject::Permissions(role.into())], statements).await?;
            match self.finds(matched("SELECT role", &format!("role = '{ADMIN}'"))).await? {
                true => Err(InvalidChange::LastAdmin.into()),
                false => Ok(()),
            }
        };
        let deleted = delete.await;
        audit::changed("role.revoke", format_args!("{role} from {}", user.unwrap_or("all users")), deleted)
    }

    /// Gives a role a permission.
    ///
    /// # Errors
    /// A role without users.
    pub async fn add_permission(&self, role: &str, resource: &str, action: &str) -> Result<(), UserChangeError> {
        let add = async {
            check_lengths(&[resource, action])?;
            if !self.finds(sql("SELECT role FROM roles WHERE role = ? LIMIT 1").bind(role)).await? {
                return Err(InvalidChange::NoRole(role.to_owned()).into());
            }
            let insert = sql("INSERT INTO permissions (role, resource, action) VALUES (?, ?, ?)");
            self.add(ChangeSubject::Permissions(role.into()), insert.bind(role).bind(resource).bind(action)).await
        };
        let added = add.await;
        audit::changed("permission.grant", format_args!("{resource} ({action}) to {role}"), added)
    }

    /// Takes a permission from a role.
    ///
    /// # Errors
    /// When it was not written.
    pub async fn delete_permission(&self, role: &str, resource: &str, action: &str) -> Result<(), UserChangeError> {
        let delete = sql("DELETE FROM permissions WHERE role = ? AND resource = ? AND action = ?");
        let delete = delete.bind(role).bind(resource).bind(action);
        let deleted = self.change(ChangeSubject::Permissions(role.into()), vec![delete]).await;
        Ok(audit::changed("permission.revoke", format_args!("{resource} ({action}) from {role}"), deleted)?)
    }

    /// A new password, unless every login with it would be refused.
    pub(crate) fn usable<'a>(&self, name: &str, password: &'a str) -> Result<&'a str, UserChangeError> {
        if password.is_empty() {
            return Err(InvalidChange::EmptyPassword.into());
        }
        let is_allowed = self.allowed.contains(&Allowance::DefaultPassword);
        let is_of_admin = name.trim_end().eq_ignore_ascii_case(DEFAULT_USER);
        if is_default(password) && (is_of_admin && !is_allowed || super::ldap::is_of_directory(name)) {
            return Err(InvalidChange::KnownPassword(Allowance::DefaultPassword.line(&self.allowed)).into());
        }
        Ok(password)
    }

    async fn need_user(&self, name: &str) -> Result<(), UserChangeError> {
        let unknown = || InvalidChange::NoUser(name.to_owned()).into();
        self.user_exists(name).await?.then_some(()).ok_or_else(unknown)
    }

    async fn finds(&self, query: Statement) -> Result<bool, DatabaseError> {
        Ok(!self.database.query(query).await?.is_empty())
    }

    async fn user_exists(&self, name: &str) -> Result<bool, DatabaseError> {
        self.finds(sql("SELECT username FROM users WHERE username = ?").bind(name)).await
    }

    /// Inserts a row unless it exists.
    async fn add(&self, subject: ChangeSubject, insert: Statement) -> Result<(), UserChangeError> {
        match self.change(subject, vec![insert]).await {
            Err(DatabaseError::Duplicate(_)) => Ok(()),
            done => Ok(done?),
        }
    }

    /// Writes, then refreshes the cache.
    async fn change(&self, subject: ChangeSubject, statements: Vec<Statement>) -> Result<(), DatabaseError> {
        self.accounts.write(vec![subject], statements).await.map(drop)
    }

    /// Returns the values of a column that contain a text.
    async fn names_containing(&self, table: &str, column: &str, part: &str) -> Result<Vec<Arc<str>>, UserChangeError> {
        let position = self.database.dialect().position(column, "?");
        let text = format!("SELECT {column} AS name FROM {table} WHERE {position} > 0");
        let rows = self.database.query(sql(text).bind(part)).await?;
        Ok(rows.iter().map(|row| row.text("name")).collect::<Result<_, _>>()?)
    }

    /// A page of a table.
    async fn page<T>(
        &self,
        columns: &str,
        table: &str,
        filter: NameFilter<'_>,
        page: i32,
        size: i32,
        read: impl Fn(&Row) -> Result<T, DatabaseError>,
    ) -> Result<Page<T>, UserChangeError> {
        if page <= 0 || size <= 0 {
            return Err(InvalidChange::Unfit("pageNo and pageSize must be greater than zero".to_owned()).into());
        }
        let named = [("username", filter.user), ("role", filter.role)].into_iter().filter(|(_, text)| !text.is_empty());
        let operator = if filter.is_blur { "LIKE" } else { "=" };
        let condition: String = named.clone().map(|(column, _)| format!(" AND {column} {operator} ?")).collect();
        let values = named
            .map(|(_, text)| if filter.is_blur { Parameter::pattern(text.replace('*', "%")) } else { text.into() });
        let select =
            |what: &str| sql(format!("SELECT {what} FROM {table} WHERE 1 = 1{condition}")).bind_all(values.clone());
        // The order of the other databases is that of official nodes.
        let order = match table {
            _ if !self.database.layout().is_postgres => "",
            "permissions" => " ORDER BY role, resource, action",
            "roles" => " ORDER BY username, role",
            _ => " ORDER BY username",
        };
        Ok(self.database.page(select("count(*) AS total"), select(columns).and(order), page, size, read).await?)
    }
}
