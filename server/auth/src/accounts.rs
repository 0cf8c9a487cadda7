//! Users with their permissions, read from the tables `users`, `roles` and `permissions`. They are read again after
//! each change through this node, and every few seconds for the changes of other nodes.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::RwLock;
use tandem_common::clock::{self, now_ms};
use tandem_common::settings::exceptions::Allowance;
use tandem_common::telemetry::logs::Seldom;
use tandem_database::{Database, DatabaseError, sql};
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep_until};
use tracing::warn;

use super::DEFAULT_USER;
use super::expression::{self, Expression};
use super::passwords::{self, DEFAULT_HASH};
use super::resource::{self, Action, Kind};

/// The role of administrators, who need no permissions.
pub const ADMIN: &str = "ROLE_ADMIN";
/// Time between two looks at the embedded database, and at a database server. Official nodes take 15 s.
const RELOAD_PERIODS: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(3)];
/// Shortest time between two reads that requests cause.
const CATCH_UP_PERIOD: Duration = Duration::from_millis(200);

static NEEDS_EXPRESSIONS: Seldom = Seldom::every(Duration::from_secs(30));

/// A user with all permissions of its roles.
#[derive(Default, Clone, PartialEq)]
pub struct Account {
    /// BCrypt hash.
    pub password: Arc<str>,
    /// Whether the user has the role [`ADMIN`].
    pub is_admin: bool,
    permissions: Vec<Permission>,
    /// When the password replaced another one, seconds since the epoch. 0 if that is not known.
    pub(crate) changed_s: i64,
    /// Whether the permissions count for services and configurations alone.
    is_for_data: bool,
    /// Whether permissions are regular expressions too.
    has_expressions: bool,
}

#[derive(Clone, PartialEq)]
struct Permission {
    /// A pattern, see [`resource::covers`].
    resource: Arc<str>,
    /// `r`, `w` or `rw`.
    action: Arc<str>,
    expression: Expression,
}

impl Permission {
    /// Nacos 3 calls the default namespace `public`.
    fn new(resource: &str, action: Arc<str>) -> Self {
        let resource = resource.strip_prefix("public").filter(|rest| rest.starts_with(':')).unwrap_or(resource);
        Permission { resource: resource.into(), action, expression: Expression::default() }
    }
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
                || self.has_expressions && given.expression.reaches(&given.resource, namespace)
        };
        self.is_admin || self.permissions.iter().any(concerns)
    }

    /// Whether the user may do this.
    pub fn may(&self, resource: &str, action: Action) -> bool {
        if self.is_for_data && resource::parts(resource).is_none() {
            return false;
        }
        if self.is_admin || resource == resource::PASSWORD {
            return true;
        }
        let covers = |it: &Permission| {
            resource::covers(&it.resource, resource)
                || self.has_expressions && it.expression.covers(&it.resource, resource)
        };
        !resource.starts_with(resource::CONSOLE) && self.permissions_to(action).any(covers)
    }

    pub(crate) fn may_some(&self, kind: Kind, namespace: Option<&str>, action: Action) -> bool {
        let reaches = |it: &Permission| {
            resource::reaches(&it.resource, kind, namespace)
                || self.has_expressions
                    && resource::reaches(&it.resource, kind, None)
                    && namespace.is_some_and(|namespace| it.expression.reaches(&it.resource, namespace))
        };
        self.is_admin || self.permissions_to(action).any(reaches)
    }

    /// Tells the operator if a denial may be due to a regular expression that does not count.
    pub(crate) fn explain_denial(&self, user: &str, action: Action) {
        let meant = self.permissions_to(action).find(|it| !self.has_expressions && expression::is_meant(&it.resource));
        if let Some(permission) = meant.filter(|_| NEEDS_EXPRESSIONS.is_due()) {
            let (resource, line) = (&permission.resource, Allowance::RegexPermissions.line(&[]));
            warn!(
                "refused: the permission {resource:?} of the user {user:?} is a regular expression, and only stars count; add {line}"
            );
        }
    }

    fn permissions_to(&self, action: Action) -> impl Iterator<Item = &Permission> {
        self.permissions.iter().filter(move |it| it.action.contains(action.letter()))
    }

    /// The account without any right beyond services and configurations. An administrator keeps all of those, or none.
    pub(crate) fn for_data(&self, keeps_all: bool) -> Self {
        let mut account = Account { is_admin: false, is_for_data: true, ..self.clone() };
        account.permissions.extend((self.is_admin && keeps_all).then(|| Permission::new("*:*:*", "rw".into())));
        account
    }
}

type ByName = HashMap<Arc<str>, Arc<Account>>;

#[derive(Debug, Default)]
struct Known {
    accounts: ByName,
    /// When they were read, seconds since the epoch.
    read_s: i64,
    /// Users that were deleted while this node ran, with the time.
    deleted: HashMap<Arc<str>, i64>,
}

impl Known {
    /// An account that was just read, with the time at which its password changed. An unchanged one stays the same value.
    fn dated(&self, name: &str, mut account: Account) -> Arc<Account> {
        let former = self.accounts.get(name);
        // Official members note no time, so the change counts from the last look before it.
        let observed = match former {
            Some(former) if former.password == account.password => former.changed_s,
            Some(_) => self.read_s,
            None => self.deleted.get(name).copied().unwrap_or_default(),
        };
        account.changed_s = passwords::changed_s(&account.password).unwrap_or(observed);
        former.filter(|former| ***former == account).cloned().unwrap_or_else(|| Arc::new(account))
    }
}

/// All users, in memory.
#[derive(Debug)]
pub struct Accounts {
    database: Arc<Database>,
    known: RwLock<Known>,
    /// False when every question goes to the database while that responds (`nacos.core.auth.caching.enabled=false`).
    is_cached: AtomicBool,
    /// When the last read began. Locked during a read, so that an older result never replaces a newer one.
    reading: Mutex<Instant>,
    revision: AtomicU64,
    has_expressions: bool,
    warning: Seldom,
}

impl Accounts {
    /// Reads them.
    ///
    /// # Errors
    /// When the database does not answer.
    pub async fn open(database: Arc<Database>, is_cached: bool) -> Result<Self, DatabaseError> {
        Self::open_allowing(database, is_cached, &[]).await
    }

    pub(crate) async fn open_allowing(
        database: Arc<Database>,
        is_cached: bool,
        allowed: &[Allowance],
    ) -> Result<Self, DatabaseError> {
        let accounts = Accounts {
            has_expressions: allowed.contains(&Allowance::RegexPermissions),
            database,
            known: RwLock::default(),
            is_cached: is_cached.into(),
            reading: Instant::now().into(),
            revision: AtomicU64::new(0),
            warning: Seldom::every(Duration::from_secs(60)),
        };
        accounts.read_all().await.map(|()| accounts)
    }

    pub(crate) fn set_cached(&self, is_cached: bool) {
        self.is_cached.store(is_cached, Ordering::Relaxed);
    }

    /// A number that grows with every change of an account.
    pub(crate) fn revision(&self) -> u64 {
        self.revision.load(Ordering::Acquire)
    }

    /// A user, if there is one of this name. While the database is away, the last known state counts.
    ///
    /// # Errors
    /// None at present.
    pub async fn get(&self, name: &str) -> Result<Option<Arc<Account>>, DatabaseError> {
        if !self.is_cached.load(Ordering::Relaxed)
            && !self.database.is_unreachable()
            && let Ok(mut read) = read(&self.database, Some(name), self.has_expressions).await
        {
            return Ok(read.remove(name).map(|account| self.known.read().dated(name, account)));
        }
        Ok(self.in_memory(name))
    }

    pub(crate) fn in_memory(&self, name: &str) -> Option<Arc<Account>> {
        self.known.read().accounts.get(name).cloned()
    }

    /// Whether a user of this name was deleted lately.
    pub(crate) fn was_deleted(&self, name: &str) -> bool {
        self.known.read().deleted.contains_key(name)
    }

    /// Reads them again. Failure leaves the old ones in place.
    pub async fn reload(&self) {
        self.reload_after(Duration::ZERO).await;
    }

    /// As [`Accounts::reload`], for a request whose credentials may be newer than the accounts. Many share one read.
    pub(crate) async fn catch_up(&self) {
        if !self.database.is_unreachable() {
            self.reload_after(CATCH_UP_PERIOD).await;
        }
    }

    async fn reload_after(&self, pause: Duration) {
        let asked = Instant::now();
        let mut begun = self.reading.lock().await;
        if *begun > asked {
            return;
        }
        sleep_until(*begun + pause).await;
        let now = Instant::now();
        if let Err(error) = self.read_all().await
            && self.warning.is_due()
        {
            warn!(%error, "users and permissions cannot be read: those of the last time count");
        }
        *begun = now;
    }

    async fn read_all(&self) -> Result<(), DatabaseError> {
        /// Longer than tokens are valid by any usual setting.
        const DELETED_KEPT_S: i64 = 30 * 86_400;
        let read_s = now_ms() / 1000;
        let read = read(&self.database, None, self.has_expressions).await?;
        let mut known = self.known.write();
        let accounts: ByName = read.into_iter().map(|(name, it)| (Arc::clone(&name), known.dated(&name, it))).collect();
        let former = std::mem::replace(&mut known.accounts, accounts);
        let Known { accounts, deleted, .. } = &mut *known;
        deleted.retain(|name, at| !accounts.contains_key(name) && read_s - *at < DELETED_KEPT_S);
        deleted.extend(former.keys().filter(|name| !accounts.contains_key(*name)).map(|it| (Arc::clone(it), read_s)));
        if former != *accounts {
            self.revision.fetch_add(1, Ordering::Release);
        }
        known.read_s = read_s;
        Ok(())
    }

    /// Keeps reading them.
    pub async fn keep_reloading(self: Arc<Self>) {
        let mut seen = None;
        loop {
            clock::next_tick(RELOAD_PERIODS[usize::from(self.database.is_shared())]).await;
            let revision = self.database.revision();
            if revision.is_none() || std::mem::replace(&mut seen, revision) != revision {
                self.reload().await;
            }
        }
    }
}

/// Reads a single user, or all users. An embedded database without any change is not opened: it has the default user.
async fn read(
    database: &Database,
    name: Option<&str>,
    has_expressions: bool,
) -> Result<HashMap<Arc<str>, Account>, DatabaseError> {
    if database.is_untouched() {
        let default = Account { password: DEFAULT_HASH.into(), is_admin: true, ..Account::default() };
        return Ok(HashMap::from([(DEFAULT_USER.into(), default)]));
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
        (account.password, account.has_expressions) = (row.text("password")?, has_expressions);
        account.is_admin |= row.optional("role")?.as_deref() == Some(ADMIN);
        if let (Some(resource), Some(action)) = (row.optional("resource")?, row.optional("action")?) {
            account.permissions.push(Permission::new(&resource, action));
        }
    }
    Ok(accounts)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn account(is_admin: bool, permissions: &[(&str, &str)]) -> Account {
        let permission = |(resource, action): &(&str, &str)| Permission::new(resource, (*action).into());
        Account { is_admin, permissions: permissions.iter().map(permission).collect(), ..Account::default() }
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
