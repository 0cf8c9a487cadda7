//! Adds a user exactly once, also when several nodes try at the same moment.

use tandem_database::{DatabaseError, sql};

use super::Auth;
use super::change_subject::ChangeSubject;

/// The user that this transaction has added: its hash has a salt of its own.
const ADDED: &str = "FROM users WHERE username = ? AND password = ?";

impl Auth {
    /// Adds a user with only this role. Returns false, and changes nothing, if the name is taken.
    pub(crate) async fn add_user(&self, name: &str, hash: &str, role: Option<&str>) -> Result<bool, DatabaseError> {
        let insert = sql("INSERT INTO users (username, password, enabled) ").bind(name).bind(hash);
        let mut statements = match self.database.layout().is_postgres {
            // The official schema for PostgreSQL has no unique key on users.
            true => vec![
                sql("LOCK TABLE users IN SHARE ROW EXCLUSIVE MODE"),
                insert.and("SELECT ?, ?, TRUE WHERE NOT EXISTS (SELECT 1 FROM users WHERE username = ?)").bind(name),
            ],
            false => vec![insert.and("VALUES (?, ?, TRUE)")],
        };
        let inserting = statements.len() - 1;
        // Official nodes leave the roles of a deleted user behind.
        let left_behind = sql(format!("DELETE FROM roles WHERE username = ? AND EXISTS (SELECT 1 {ADDED})"));
        statements.push(left_behind.bind(name).bind(name).bind(hash));
        let grant = sql(format!("INSERT INTO roles (username, role) SELECT username, ? {ADDED}"));
        statements.extend(role.map(|role| grant.bind(role).bind(name).bind(hash)));
        match self.accounts.write(vec![ChangeSubject::User(name.into())], statements).await {
            Err(DatabaseError::Duplicate(_)) => Ok(false),
            matched => Ok(matched?.get(inserting).is_some_and(|rows| *rows > 0)),
        }
    }
}
