//! Users with their permissions, read from the tables `users`, `roles` and `permissions`. The cache is refreshed every
//! 15 s, as in official nodes, and after each change through this node.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::RwLock;
use tandem_database::{Database, DatabaseError, sql};
use tracing::warn;

use super::DEFAULT_USER;
use super::passwords::DEFAULT_HASH;
use super::resource::{self, Action};

/// The role of administrators, who need no permissions.
pub const ADMIN: &str = "ROLE_ADMIN";
/// Time between two refreshes, which find the changes of other nodes.
const RELOAD_PERIOD: Duration = Duration::from_secs(15);

/// A user with all permissions of its roles.
#[derive(Default)]
pub struct Account {
    /// BCrypt hash.
    pub password: Arc<str>,
    /// Whether the user has the role [`ADMIN`].
    pub is_admin: bool,
    permissions: Vec<Permission>,
}

struct Permission {
    /// A pattern, see [`resource::is_match`].
    resource: Arc<str>,
    /// `r`, `w` or `rw`.
    action: Arc<str>,
}

impl fmt::Debug for Account {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Account").field("is_admin", &self.is_admin).finish_non_exhaustive()
    }
}

impl Account {
    /// Whether any permission concerns this namespace. A pattern begins with the namespace.
    pub fn has_permission_in(&self, namespace: &str) -> bool {
        let concerns = |given: &Permission| {
            resource::is_match(given.resource.split(':').next().unwrap_or_default(), resource::namespace(namespace))
        };
        self.is_admin || self.permissions.iter().any(concerns)
    }

    /// Whether the user may do this.
    pub fn may(&self, resource: &str, action: Action) -> bool {
        if self.is_admin || resource == resource::PASSWORD {
            return true;
        }
        let is_given = |given: &Permission| {
            given.action.contains(action.letter()) && resource::is_match(&given.resource, resource)
        };
        !resource.starts_with(resource::CONSOLE) && self.permissions.iter().any(is_given)
    }
}

type ByName = HashMap<Arc<str>, Arc<Account>>;

/// All users, in memory.
#[derive(Debug)]
pub struct Accounts {
    database: Arc<Database>,
    /// `None` when every question goes to the database (`nacos.core.auth.caching.enabled=false`).
    known: RwLock<Option<ByName>>,
}

impl Accounts {
    /// Reads them.
    ///
    /// # Errors
    /// When the database does not answer.
    pub async fn open(database: Arc<Database>, is_cached: bool) -> Result<Self, DatabaseError> {
        let accounts = Accounts { database, known: RwLock::default() };
        accounts.set_cached(is_cached).await.map(|()| accounts)
    }

    /// Begins or ends to keep them in memory.
    pub(crate) async fn set_cached(&self, is_cached: bool) -> Result<(), DatabaseError> {
        let known = if is_cached { Some(read(&self.database, None).await?) } else { None };
        *self.known.write() = known;
        Ok(())
    }

    /// A user, if there is one of this name.
    ///
    /// # Errors
    /// When the database is asked and does not answer.
    pub async fn get(&self, name: &str) -> Result<Option<Arc<Account>>, DatabaseError> {
        if let Some(known) = &*self.known.read() {
            return Ok(known.get(name).cloned());
        }
        Ok(read(&self.database, Some(name)).await?.remove(name))
    }

    /// Reads them again. Failure leaves the old ones in place.
    pub async fn reload(&self) {
        if self.known.read().is_none() {
            return;
        }
        match (read(&self.database, None).await, &mut *self.known.write()) {
            (Ok(read), Some(known)) => *known = read,
            (Ok(_), None) => {}
            (Err(error), _) => warn!(%error, "users and permissions cannot be read: those of the last time count"),
        }
    }

    /// Keeps reading them.
    pub async fn keep_reloading(self: Arc<Self>) {
        loop {
            tokio::time::sleep(RELOAD_PERIOD).await;
            self.reload().await;
        }
    }
}

/// Reads a single user, or all users. An embedded database without any change is not opened: it has the default user.
async fn read(database: &Database, name: Option<&str>) -> Result<ByName, DatabaseError> {
    if database.is_untouched() {
        let default = Account { password: DEFAULT_HASH.into(), is_admin: true, permissions: Vec::new() };
        return Ok(HashMap::from([(DEFAULT_USER.into(), Arc::new(default))]));
    }
    let filter = if name.is_some() { " WHERE users.username = ?" } else { "" };
    // The outer joins keep users without a role and roles without a permission.
    let statement = sql(format!(
        "SELECT users.username, users.password, roles.role, permissions.resource, permissions.action FROM users \
         LEFT JOIN roles ON roles.username = users.username \
         LEFT JOIN permissions ON permissions.role = roles.role{filter}"
    ));
    let mut accounts: HashMap<Arc<str>, Account> = HashMap::new();
    for row in database.query(statement.bind_all(name)).await? {
        let account = accounts.entry(row.text("username")?).or_default();
        account.password = row.text("password")?;
        account.is_admin |= row.optional("role")?.as_deref() == Some(ADMIN);
        if let (Some(resource), Some(action)) = (row.optional("resource")?, row.optional("action")?) {
            account.permissions.push(Permission { resource, action });
        }
    }
    Ok(accounts.into_iter().map(|(name, account)| (name, Arc::new(account))).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn account(is_admin: bool, permissions: &[(&str, &str)]) -> Account {
        let permission =
            |(resource, action): &(&str, &str)| Permission { resource: (*resource).into(), action: (*action).into() };
        Account { password: "".into(), is_admin, permissions: permissions.iter().map(permission).collect() }
    }

    #[test]
    fn rights_are_those_of_official_nodes() {
        use Action::{Read, Write};
        let admin = account(true, &[]);
        let user = account(false, &[("dev:*:*", "r"), (":*:*", "rw"), ("console/*", "rw"), ("naming/switches", "w")]);
        for (resource, action, is_allowed) in [
            ("dev:G:config/a", Read, true),
            ("dev:G:config/a", Write, false),
            (":G:naming/s", Write, true),
            ("test:G:naming/s", Read, false),
            ("naming/switches", Write, true),
            ("console/users", Read, false),
            ("console/user/password", Write, true),
        ] {
            assert_eq!(user.may(resource, action), is_allowed, "{resource}");
            assert!(admin.may(resource, action), "{resource}");
        }
    }
}
