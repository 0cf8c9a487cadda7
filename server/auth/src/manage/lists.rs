//! Lists and searches users, roles and permissions. These queries read the database, and not the cached accounts.

use std::sync::Arc;

use serde::Serialize;
use tandem_database::page::Page;
use tandem_database::{DatabaseError, Dialect, Parameter, Row, Statement, sql};

use super::{InvalidChange, UserChangeError};
use crate::Auth;

/// What a list shows instead of a password hash. Nacos sends the hash, and its console shows a star for each character.
const HIDDEN_HASH: &str = "************************************************************";

/// An entry in the list of users.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct ListedUser {
    /// The user name.
    pub username: Arc<str>,
    /// As many stars as a hash has characters.
    pub password: &'static str,
}

/// An entry in the list of roles: one role of one user.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct ListedRole {
    /// The name of the role.
    pub role: Arc<str>,
    /// The name of the user.
    pub username: Arc<str>,
}

/// An entry in the list of permissions.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct ListedPermission {
    /// The name of the role.
    pub role: Arc<str>,
    /// The pattern of the resources.
    pub resource: Arc<str>,
    /// `r`, `w` or `rw`.
    pub action: Arc<str>,
}

/// Restricts a list to a user, a role, or both. An empty name restricts nothing.
#[derive(Debug, Clone, Copy, Default)]
pub struct NameFilter<'a> {
    /// The name of a user.
    pub user: &'a str,
    /// The name of a role.
    pub role: &'a str,
    /// Whether a star in the names stands for any text. Nacos calls this a "blur" search.
    pub is_blur: bool,
}

impl NameFilter<'_> {
    /// Returns the query for these columns of the rows that pass the filter.
    fn select(self, columns: &str, table: &str) -> Statement {
        let mut condition = "1 = 1".to_owned();
        let mut parameters = Vec::new();
        for (column, name) in [("username", self.user), ("role", self.role)] {
            if name.is_empty() {
                continue;
            }
            if self.is_blur {
                condition += &format!(" AND {column} LIKE ?");
                parameters.push(Parameter::pattern(name.replace('*', "%")));
            } else {
                condition += &format!(" AND {column} = ?");
                parameters.push(Parameter::from(name));
            }
        }
        sql(format!("SELECT {columns} FROM {table} WHERE {condition}")).bind_all(parameters)
    }
}

/// The query for one of the three lists.
struct ListQuery {
    table: &'static str,
    columns: &'static str,
    /// Without an `ORDER BY`, SQLite and MySQL return the rows in the same order as Nacos. PostgreSQL needs this clause.
    postgres_order: &'static str,
}

const USERS: ListQuery = ListQuery {
    table: "users",
    // The second column keeps SQLite from reading only the index, whose order differs from that of Nacos.
    columns: "username, enabled",
    postgres_order: " ORDER BY username",
};
const ROLES: ListQuery =
    ListQuery { table: "roles", columns: "role, username", postgres_order: " ORDER BY username, role" };
const PERMISSIONS: ListQuery = ListQuery {
    table: "permissions",
    columns: "role, resource, action",
    postgres_order: " ORDER BY role, resource, action",
};

impl Auth {
    /// Returns a page of the users. Only the user name in the filter counts. Pages are numbered from 1.
    ///
    /// # Errors
    /// When the page number or size is not positive, or the database does not respond.
    pub async fn users(
        &self,
        filter: NameFilter<'_>,
        page: i32,
        size: i32,
    ) -> Result<Page<ListedUser>, UserChangeError> {
        let read = |row: &Row| Ok(ListedUser { username: row.text("username")?, password: HIDDEN_HASH });
        self.read_page(USERS, NameFilter { role: "", ..filter }, page, size, read).await
    }

    /// Returns a page of the roles that pass a filter.
    ///
    /// # Errors
    /// As for [`Auth::users`].
    pub async fn roles(
        &self,
        filter: NameFilter<'_>,
        page: i32,
        size: i32,
    ) -> Result<Page<ListedRole>, UserChangeError> {
        let read = |row: &Row| Ok(ListedRole { role: row.text("role")?, username: row.text("username")? });
        self.read_page(ROLES, filter, page, size, read).await
    }

    /// Returns a page of the permissions. Only the role in the filter counts.
    ///
    /// # Errors
    /// As for [`Auth::users`].
    pub async fn permissions(
        &self,
        filter: NameFilter<'_>,
        page: i32,
        size: i32,
    ) -> Result<Page<ListedPermission>, UserChangeError> {
        let read = |row: &Row| {
            Ok(ListedPermission {
                role: row.text("role")?,
                resource: row.text("resource")?,
                action: row.text("action")?,
            })
        };
        self.read_page(PERMISSIONS, NameFilter { user: "", ..filter }, page, size, read).await
    }

    /// Whether a role has a permission with exactly this resource, for this action or for both actions.
    ///
    /// # Errors
    /// When the database does not respond.
    pub async fn has_permission(&self, role: &str, resource: &str, action: &str) -> Result<bool, UserChangeError> {
        let query = sql("SELECT role FROM permissions WHERE role = ? AND resource = ? AND action IN (?, 'rw')");
        Ok(self.finds_row(query.bind(role).bind(resource).bind(action)).await?)
    }

    /// Returns the user names that contain a text.
    ///
    /// # Errors
    /// When the database does not respond.
    pub async fn users_like(&self, part: &str) -> Result<Vec<Arc<str>>, UserChangeError> {
        self.names_containing("users", "username", part).await
    }

    /// Returns the role names that contain a text. A name is repeated for each user with that role, as in Nacos.
    ///
    /// # Errors
    /// When the database does not respond.
    pub async fn roles_like(&self, part: &str) -> Result<Vec<Arc<str>>, UserChangeError> {
        self.names_containing("roles", "role", part).await
    }

    async fn names_containing(&self, table: &str, column: &str, part: &str) -> Result<Vec<Arc<str>>, UserChangeError> {
        let position = self.database.dialect().position(column, "?");
        let query = sql(format!("SELECT {column} AS name FROM {table} WHERE {position} > 0")).bind(part);
        let rows = self.database.query(query).await?;
        Ok(rows.iter().map(|row| row.text("name")).collect::<Result<_, _>>()?)
    }

    async fn read_page<T>(
        &self,
        list: ListQuery,
        filter: NameFilter<'_>,
        page: i32,
        size: i32,
        read: impl Fn(&Row) -> Result<T, DatabaseError>,
    ) -> Result<Page<T>, UserChangeError> {
        if page <= 0 || size <= 0 {
            return Err(InvalidChange::InvalidValue("pageNo and pageSize must be greater than zero".to_owned()).into());
        }
        let count = filter.select("count(*) AS total", list.table);
        let mut rows = filter.select(list.columns, list.table);
        if self.database.dialect() == Dialect::Postgres {
            rows = rows.and(list.postgres_order);
        }
        Ok(self.database.page(count, rows, page, size, read).await?)
    }
}
