//! Changes and lists of users, roles and permissions, with the checks and sentences of official nodes
//! (compat/spec/config-auth-console.md §5.4).

use std::sync::Arc;

use tandem_common::budget::Asker;
use tandem_database::page::Page;
use tandem_database::{DatabaseError, Row, Statement, sql};

use super::accounts::ADMIN;
use super::{Auth, Denied};

/// A change that was not made.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ManageError {
    /// Refused: a name that is taken, unknown or reserved.
    #[error("{0}")]
    Illegal(String),
    /// The database or the hashing failed.
    #[error("{0}")]
    Failed(String),
}

impl From<DatabaseError> for ManageError {
    fn from(error: DatabaseError) -> Self {
        ManageError::Failed(error.to_string())
    }
}

impl From<Denied> for ManageError {
    fn from(error: Denied) -> Self {
        ManageError::Failed(error.to_string())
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
pub struct Role {
    /// Its name.
    pub role: Arc<str>,
    /// Name of the user.
    pub username: Arc<str>,
}

/// A right of a role.
#[derive(Debug, PartialEq, Eq, serde::Serialize)]
pub struct Permission {
    /// The role.
    pub role: Arc<str>,
    /// Pattern of the resources.
    pub resource: Arc<str>,
    /// `r`, `w` or `rw`.
    pub action: Arc<str>,
}

/// Narrows a list. An empty text narrows nothing.
#[derive(Debug, Clone, Copy, Default)]
pub struct Filter<'a> {
    /// The name of a user.
    pub user: &'a str,
    /// The name of a role.
    pub role: &'a str,
    /// Whether the names are patterns with `*`.
    pub is_blur: bool,
}

impl Auth {
    /// A page of all users.
    ///
    /// # Errors
    /// A page or size that is not positive, or no answer of the database.
    pub async fn users(&self, page: i32, size: i32) -> Result<Page<ListedUser>, ManageError> {
        self.users_by(Filter::default(), page, size).await
    }

    /// A page of all roles, or of those of one user.
    ///
    /// # Errors
    /// As [`Auth::users`].
    pub async fn roles(&self, user: &str, page: i32, size: i32) -> Result<Page<Role>, ManageError> {
        self.roles_by(Filter { user, ..Filter::default() }, page, size).await
    }

    /// A page of all permissions, or of those of one role.
    ///
    /// # Errors
    /// As [`Auth::users`].
    pub async fn permissions(&self, role: &str, page: i32, size: i32) -> Result<Page<Permission>, ManageError> {
        self.permissions_by(Filter { role, ..Filter::default() }, page, size).await
    }

    /// A page of the users with the name in the filter.
    ///
    /// # Errors
    /// As [`Auth::users`].
    pub async fn users_by(&self, filter: Filter<'_>, page: i32, size: i32) -> Result<Page<ListedUser>, ManageError> {
        let user = |row: &Row| Ok(ListedUser { username: row.text("username")?, password: HIDDEN });
        // The second column keeps SQLite from reading the index, which has another order than official nodes.
        self.page("username, enabled", "users", Filter { role: "", ..filter }, page, size, user).await
    }

    /// A page of the roles that pass a filter.
    ///
    /// # Errors
    /// As [`Auth::users`].
    pub async fn roles_by(&self, filter: Filter<'_>, page: i32, size: i32) -> Result<Page<Role>, ManageError> {
        let role = |row: &Row| Ok(Role { role: row.text("role")?, username: row.text("username")? });
        self.page("role, username", "roles", filter, page, size, role).await
    }

    /// A page of the permissions of the role in the filter.
    ///
    /// # Errors
    /// As [`Auth::users`].
    pub async fn permissions_by(
        &self,
        filter: Filter<'_>,
        page: i32,
        size: i32,
    ) -> Result<Page<Permission>, ManageError> {
        let permission = |row: &Row| {
            Ok(Permission { role: row.text("role")?, resource: row.text("resource")?, action: row.text("action")? })
        };
        self.page("role, resource, action", "permissions", Filter { user: "", ..filter }, page, size, permission).await
    }

    /// Whether a role has this permission, or one to read and write the resource.
    ///
    /// # Errors
    /// When the database does not answer.
    pub async fn has_permission(&self, role: &str, resource: &str, action: &str) -> Result<bool, ManageError> {
        let found = sql("SELECT role FROM permissions WHERE role = ? AND resource = ? AND action IN (?, 'rw')");
        Ok(!self.database.query(found.bind(role).bind(resource).bind(action)).await?.is_empty())
    }

    /// Names of users that contain a text.
    ///
    /// # Errors
    /// When the database does not answer.
    pub async fn users_like(&self, part: &str) -> Result<Vec<Arc<str>>, ManageError> {
        self.names("SELECT username AS name FROM users WHERE INSTR(username, ?) > 0", part).await
    }

    /// Names of roles that contain a text, repeated for each user with the role.
    ///
    /// # Errors
    /// When the database does not answer.
    pub async fn roles_like(&self, part: &str) -> Result<Vec<Arc<str>>, ManageError> {
        self.names("SELECT role AS name FROM roles WHERE INSTR(role, ?) > 0", part).await
    }

    /// Adds a user without any role.
    ///
    /// # Errors
    /// A name that is taken.
    pub async fn create_user(&self, name: &str, password: &str, asker: Asker) -> Result<(), ManageError> {
        let taken = || ManageError::Illegal(format!("user '{name}' already exist!"));
        if self.user_exists(name).await? {
            return Err(taken());
        }
        let hash = self.passwords.hash(password, asker).await?;
        let insert = sql("INSERT INTO users (username, password, enabled) VALUES (?, ?, TRUE)");
        match self.change(insert.bind(name).bind(hash)).await {
            Err(DatabaseError::Duplicate(_)) => Err(taken()),
            done => Ok(done?),
        }
    }

    /// Removes a user, if there is one. The roles stay, as in official nodes.
    ///
    /// # Errors
    /// An administrator stays.
    pub async fn delete_user(&self, name: &str) -> Result<(), ManageError> {
        // The database decides, because MySQL ignores the case of names when it deletes.
        let admin = sql(
            "SELECT role FROM roles JOIN users ON users.username = roles.username WHERE users.username = ? AND role = ?",
        );
        if !self.database.query(admin.bind(name).bind(ADMIN)).await?.is_empty() {
            return Err(ManageError::Illegal(format!("cannot delete admin: {name}")));
        }
        Ok(self.change(sql("DELETE FROM users WHERE username = ?").bind(name)).await?)
    }

    /// Gives a user another password.
    ///
    /// # Errors
    /// An unknown user.
    pub async fn change_password(&self, name: &str, password: &str, asker: Asker) -> Result<(), ManageError> {
        if !self.user_exists(name).await? {
            return Err(ManageError::Illegal(format!("user {name} not exist!")));
        }
        let hash = self.passwords.hash(password, asker).await?;
        Ok(self.change(sql("UPDATE users SET password = ? WHERE username = ?").bind(hash).bind(name)).await?)
    }

    /// Gives a user a role.
    ///
    /// # Errors
    /// An unknown user, or the role of administrators.
    pub async fn add_role(&self, role: &str, user: &str) -> Result<(), ManageError> {
        if !self.user_exists(user).await? {
            return Err(ManageError::Illegal(format!("user '{user}' not found!")));
        }
        if role.trim_end().eq_ignore_ascii_case(ADMIN) {
            return Err(ManageError::Illegal(format!("role '{ADMIN}' is not permitted to create!")));
        }
        let insert = sql("INSERT INTO roles (role, username) VALUES (?, ?)").bind(role).bind(user);
        self.add(insert).await
    }

    /// Takes a role from a user, or from everybody.
    ///
    /// # Errors
    /// When it was not written.
    pub async fn delete_role(&self, role: &str, user: Option<&str>) -> Result<(), ManageError> {
        let delete = match user {
            None => sql("DELETE FROM roles WHERE role = ?").bind(role),
            Some(user) => sql("DELETE FROM roles WHERE role = ? AND username = ?").bind(role).bind(user),
        };
        Ok(self.change(delete).await?)
    }

    /// Gives a role a permission.
    ///
    /// # Errors
    /// A role without users.
    pub async fn add_permission(&self, role: &str, resource: &str, action: &str) -> Result<(), ManageError> {
        let found = self.database.query(sql("SELECT role FROM roles WHERE role = ? LIMIT 1").bind(role)).await?;
        if found.is_empty() {
            return Err(ManageError::Illegal(format!("role {role} not found!")));
        }
        let insert = sql("INSERT INTO permissions (role, resource, action) VALUES (?, ?, ?)");
        self.add(insert.bind(role).bind(resource).bind(action)).await
    }

    /// Takes a permission from a role.
    ///
    /// # Errors
    /// When it was not written.
    pub async fn delete_permission(&self, role: &str, resource: &str, action: &str) -> Result<(), ManageError> {
        let delete = sql("DELETE FROM permissions WHERE role = ? AND resource = ? AND action = ?");
        Ok(self.change(delete.bind(role).bind(resource).bind(action)).await?)
    }

    async fn user_exists(&self, name: &str) -> Result<bool, DatabaseError> {
        let found = self.database.query(sql("SELECT username FROM users WHERE username = ?").bind(name)).await?;
        Ok(!found.is_empty())
    }

    /// Inserts a row unless it exists.
    async fn add(&self, insert: Statement) -> Result<(), ManageError> {
        match self.change(insert).await {
            Err(DatabaseError::Duplicate(_)) => Ok(()),
            done => Ok(done?),
        }
    }

    /// Writes, then refreshes the cache.
    async fn change(&self, statement: Statement) -> Result<(), DatabaseError> {
        self.database.write(vec![statement]).await?;
        self.accounts.reload().await;
        Ok(())
    }

    /// The column `name` of all rows.
    async fn names(&self, text: &'static str, part: &str) -> Result<Vec<Arc<str>>, ManageError> {
        let rows = self.database.query(sql(text).bind(part)).await?;
        Ok(rows.iter().map(|row| row.text("name")).collect::<Result<_, _>>()?)
    }

    /// A page of a table.
    async fn page<T>(
        &self,
        columns: &str,
        table: &str,
        filter: Filter<'_>,
        page: i32,
        size: i32,
        read: impl Fn(&Row) -> Result<T, DatabaseError>,
    ) -> Result<Page<T>, ManageError> {
        if page <= 0 || size <= 0 {
            return Err(ManageError::Illegal("pageNo and pageSize must be greater than zero".to_owned()));
        }
        let named = [("username", filter.user), ("role", filter.role)].into_iter().filter(|(_, text)| !text.is_empty());
        let operator = if filter.is_blur { "LIKE" } else { "=" };
        let condition: String = named.clone().map(|(column, _)| format!(" AND {column} {operator} ?")).collect();
        let values = named.map(|(_, text)| if filter.is_blur { text.replace('*', "%") } else { text.to_owned() });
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
