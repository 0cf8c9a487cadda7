//! Lists and changes users, roles and permissions, with the same checks and messages as Nacos
//! (compat/spec/config-auth-console.md §5.4).
//!
//! These methods do not check the caller's permissions; the adapters do. Every change is recorded in the audit log.

mod error;
mod lists;
mod roles;
mod users;

use tandem_database::{Database, DatabaseError, Statement, sql};

pub use self::error::{InvalidChange, UserChangeError};
pub use self::lists::{ListedPermission, ListedRole, ListedUser, NameFilter};
use crate::account::ADMIN;
use crate::change_subject::ChangeSubject;
use crate::{Auth, NAME_BYTES_MAX, tables};

impl Auth {
    /// Whether a query finds at least one row.
    pub(crate) async fn finds_row(&self, query: Statement) -> Result<bool, DatabaseError> {
        Ok(!self.database.query(query).await?.is_empty())
    }

    async fn user_exists(&self, name: &str) -> Result<bool, DatabaseError> {
        self.finds_row(sql("SELECT username FROM users WHERE username = ?").bind(name)).await
    }

    /// Executes statements that change only the rows of one subject, and refreshes the cached accounts.
    async fn write(&self, subject: ChangeSubject, statements: Vec<Statement>) -> Result<(), DatabaseError> {
        self.accounts.write(vec![subject], statements).await?;
        Ok(())
    }
}

/// Returns the query for the names of all administrators. Its table `users` has the alias `u`.
fn select_admins(database: &Database) -> String {
    format!("SELECT DISTINCT u.username FROM {} WHERE r.role = '{ADMIN}'", tables::users_with_roles(database))
}

/// Returns the statement that deletes the permissions of a role if no user has that role.
fn delete_permissions_if_unused(database: &Database, role: &str) -> Statement {
    sql(format!("DELETE FROM permissions WHERE role = ? AND NOT {}", tables::role_is_granted(database))).bind(role)
}

fn check_length(text: &str) -> Result<(), InvalidChange> {
    if text.len() > NAME_BYTES_MAX {
        return Err(InvalidChange::InvalidValue(format!(
            "a name, resource or action has at most {NAME_BYTES_MAX} bytes"
        )));
    }
    Ok(())
}
