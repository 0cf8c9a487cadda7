//! The two writes of a user that several nodes may attempt at the same moment. The database lets only one of them succeed.

use tandem_database::{DatabaseError, Dialect, sql};

use super::Auth;
use super::change_subject::ChangeSubject;

/// The end of a query that finds the user only if this transaction has added it. Every hash has its own random salt.
const FROM_ADDED_USER: &str = "FROM users WHERE username = ? AND password = ?";

impl Auth {
    /// Adds a user that has at most this one role. Returns false, and changes nothing, if the name is taken.
    pub(crate) async fn add_user(&self, name: &str, hash: &str, role: Option<&str>) -> Result<bool, DatabaseError> {
        let insert = sql("INSERT INTO users (username, password, enabled) ").bind(name).bind(hash);
        let mut statements = Vec::new();
        if self.database.dialect() == Dialect::Postgres {
            // The schema of Nacos for PostgreSQL has no unique key on the user name.
            statements.push(sql("LOCK TABLE users IN SHARE ROW EXCLUSIVE MODE"));
            statements.push(
                insert.and("SELECT ?, ?, TRUE WHERE NOT EXISTS (SELECT 1 FROM users WHERE username = ?)").bind(name),
            );
        } else {
            statements.push(insert.and("VALUES (?, ?, TRUE)"));
        }
        let index_of_insert = statements.len() - 1;

        // Nacos leaves the roles of a deleted user behind. A new user with the same name must not inherit them.
        let delete_old_roles =
            sql(format!("DELETE FROM roles WHERE username = ? AND EXISTS (SELECT 1 {FROM_ADDED_USER})"));
        statements.push(delete_old_roles.bind(name).bind(name).bind(hash));
        if let Some(role) = role {
            let grant = sql(format!("INSERT INTO roles (username, role) SELECT username, ? {FROM_ADDED_USER}"));
            statements.push(grant.bind(role).bind(name).bind(hash));
        }

        match self.accounts.write(vec![ChangeSubject::User(name.into())], statements).await {
            Ok(matched_rows) => Ok(matched_rows.get(index_of_insert).is_some_and(|rows| *rows > 0)),
            Err(DatabaseError::Duplicate(_)) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Replaces the password hash of a user. Returns false, and changes nothing, if the user no longer has `old_hash`.
    pub(crate) async fn replace_hash(&self, name: &str, old_hash: &str, new_hash: &str) -> Result<bool, DatabaseError> {
        let update = sql("UPDATE users SET password = ? WHERE username = ? AND password = ?");
        let update = update.bind(new_hash).bind(name).bind(old_hash);
        let matched_rows = self.accounts.write(vec![ChangeSubject::User(name.into())], vec![update]).await?;
        Ok(matched_rows.first().is_some_and(|rows| *rows > 0))
    }
}
