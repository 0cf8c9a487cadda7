//! Reads the tables `users`, `roles` and `permissions`, at a cost that is the sum of their sizes.
//!
//! Each table is read by itself, so a deleted user loses its access even if the permissions cannot be read. The database
//! matches the names of one table with those of another, because MySQL may ignore their case.

use std::collections::HashMap;
use std::sync::Arc;

use tandem_database::{Database, DatabaseError, Row, sql};

use super::DEFAULT_USER;
use super::accounts::ADMIN;
use super::passwords::DEFAULT_HASH;
use super::role::{Permission, Role};

type By<T> = Arc<HashMap<Arc<str>, T>>;

/// The rows of all users, or of one.
#[derive(Clone, Default)]
pub(crate) struct Tables {
    /// The hash of each user.
    pub(crate) passwords: By<Arc<str>>,
    /// The names of the roles of each user, sorted.
    pub(crate) grants: By<Vec<Arc<str>>>,
    pub(crate) roles: By<Role>,
}

impl Tables {
    /// Reads the tables. One that cannot be read keeps its rows, and the first such error is returned. An embedded database
    /// without any change is not opened: it has the default user.
    pub(crate) async fn read(&mut self, database: &Database, user: Option<&str>) -> Result<(), DatabaseError> {
        if database.is_untouched() {
            self.passwords = HashMap::from([(DEFAULT_USER.into(), DEFAULT_HASH.into())]).into();
            self.grants = HashMap::from([(DEFAULT_USER.into(), vec![ADMIN.into()])]).into();
            self.roles = By::default();
            return Ok(());
        }
        let filter = if user.is_some() { " WHERE u.username = ?" } else { "" };
        let spelling = if database.is_shared() && !database.layout().is_postgres { "HEX(role)" } else { "role" };
        let query = async |text: String| database.query(sql(text).bind_all(user).of_any_size()).await;
        let (users, grants, permissions) = futures::join!(
            query(format!("SELECT username, password FROM users u{filter}")),
            query(format!("SELECT u.username, role FROM users u JOIN roles r ON r.username = u.username{filter}")),
            query(format!(
                "SELECT held.role, resource, action FROM (SELECT min(role) AS role FROM roles u{filter} GROUP BY {spelling}) held \
                 JOIN permissions p ON p.role = held.role"
            )),
        );
        let failed = |table: &'static str| move |error| DatabaseError::failed(format!("the table {table}: {error}"));
        let users = users.and_then(|rows| self.take_users(&rows)).map_err(failed("users"));
        let grants = grants.and_then(|rows| self.take_grants(&rows)).map_err(failed("roles"));
        let permissions = permissions.and_then(|rows| self.take_permissions(&rows)).map_err(failed("permissions"));
        users.and(grants).and(permissions)
    }

    fn take_users(&mut self, rows: &[Row]) -> Result<(), DatabaseError> {
        let user = |row: &Row| Ok((row.text("username")?, row.text("password")?));
        self.passwords = Arc::new(rows.iter().map(user).collect::<Result<_, DatabaseError>>()?);
        Ok(())
    }

    fn take_grants(&mut self, rows: &[Row]) -> Result<(), DatabaseError> {
        let mut grants = grouped(rows, "username", |row| row.text("role"))?;
        grants.values_mut().for_each(|roles| roles.sort_unstable());
        self.grants = grants.into();
        Ok(())
    }

    /// An unchanged role stays the same value, which its users compare at once.
    fn take_permissions(&mut self, rows: &[Row]) -> Result<(), DatabaseError> {
        let read = grouped(rows, "role", |row| Ok(Permission::new(&row.text("resource")?, row.text("action")?)))?;
        let role = |(name, permissions)| {
            let role = Role::new(permissions);
            let role = self.roles.get(&name).filter(|known| **known == role).cloned().unwrap_or(role);
            (name, role)
        };
        self.roles = Arc::new(read.into_iter().map(role).collect());
        Ok(())
    }
}

fn grouped<T>(
    rows: &[Row],
    column: &str,
    value: impl Fn(&Row) -> Result<T, DatabaseError>,
) -> Result<HashMap<Arc<str>, Vec<T>>, DatabaseError> {
    let mut groups = HashMap::<_, Vec<T>>::new();
    for row in rows {
        groups.entry(row.text(column)?).or_default().push(value(row)?);
    }
    Ok(groups)
}
