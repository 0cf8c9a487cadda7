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
use tandem_database::{Database, DatabaseError};
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep_until};
use tracing::warn;

use super::resource::{self, Action, Kind};
use super::role::{self, Permission, Role};
use super::tables::Tables;
use super::{expression, passwords};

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
    roles: Vec<Role>,
    /// When the password replaced another one, seconds since the epoch. 0 if that is not known.
    pub(crate) changed_s: i64,
    /// Whether the permissions count for services and configurations alone.
    is_for_data: bool,
    /// Whether permissions are regular expressions too.
    has_expressions: bool,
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
        self.is_admin || self.permissions_in(Some(resource::namespace(namespace))).any(concerns)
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
        !resource.starts_with(resource::CONSOLE)
            && self.permissions_to(action, Some(role::first_part(resource))).any(covers)
    }

    pub(crate) fn may_some(&self, kind: Kind, namespace: Option<&str>, action: Action) -> bool {
        let reaches = |it: &Permission| {
            resource::reaches(&it.resource, kind, namespace)
                || self.has_expressions
                    && resource::reaches(&it.resource, kind, None)
                    && namespace.is_some_and(|namespace| it.expression.reaches(&it.resource, namespace))
        };
        self.is_admin || self.permissions_to(action, namespace.map(resource::namespace)).any(reaches)
    }

    /// Tells the operator if a denial may be due to a regular expression that does not count.
    pub(crate) fn explain_denial(&self, user: &str, action: Action) {
        let meant =
            self.permissions_to(action, None).find(|it| !self.has_expressions && expression::is_meant(&it.resource));
        if let Some(permission) = meant.filter(|_| NEEDS_EXPRESSIONS.is_due()) {
            let (resource, line) = (&permission.resource, Allowance::RegexPermissions.line(&[]));
            warn!(
                "refused: the permission {resource:?} of the user {user:?} is a regular expression, and only stars count; add {line}"
            );
        }
    }

    /// The permissions that can concern a namespace. A regular expression can concern any.
    fn permissions_in<'a>(&'a self, namespace: Option<&'a str>) -> impl Iterator<Item = &'a Permission> {
        self.roles.iter().flat_map(move |role| role.permissions_in(namespace.filter(|_| !self.has_expressions)))
    }

    fn permissions_to<'a>(
        &'a self,
        action: Action,
        namespace: Option<&'a str>,
    ) -> impl Iterator<Item = &'a Permission> {
        self.permissions_in(namespace).filter(move |it| it.action.contains(action.letter()))
    }

    /// The account without any right beyond services and configurations. An administrator keeps all of those, or none.
    pub(crate) fn for_data(&self, keeps_all: bool) -> Self {
        let mut account = Account { is_admin: false, is_for_data: true, ..self.clone() };
        account
            .roles
            .extend((self.is_admin && keeps_all).then(|| Role::new(vec![Permission::new("*:*:*", "rw".into())])));
        account
    }
}

type ByName = HashMap<Arc<str>, Arc<Account>>;

#[derive(Default)]
struct Known {
    tables: Tables,
    accounts: ByName,
    /// The revision of an embedded database before the last complete read.
    read_at: Option<u64>,
    failure: Option<DatabaseError>,
    /// When they were read, seconds since the epoch.
    read_s: i64,
    /// Users that were deleted while this node ran, with the time.
    deleted: HashMap<Arc<str>, i64>,
}

impl fmt::Debug for Known {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Known").field("users", &self.accounts.len()).finish_non_exhaustive()
    }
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

    /// Lets [`Accounts::revision`] grow.
    pub(crate) fn touch(&self) {
        self.revision.fetch_add(1, Ordering::Release);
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
        let is_current = self.is_cached.load(Ordering::Relaxed) && self.known.read().failure.is_none();
        if is_current || self.database.is_unreachable() {
            return Ok(self.in_memory(name));
        }
        let mut tables = self.known.read().tables.clone();
        // The refresh reports a table that cannot be read.
        let _ = tables.read(&self.database, Some(name)).await;
        Ok(self.account(&tables, name).map(|account| self.known.read().dated(name, account)))
    }

    fn account(&self, tables: &Tables, name: &str) -> Option<Account> {
        let held = tables.grants.get(name).map_or(&[][..], Vec::as_slice);
        Some(Account {
            password: Arc::clone(tables.passwords.get(name)?),
            is_admin: held.iter().any(|role| **role == *ADMIN),
            roles: held.iter().filter_map(|role| tables.roles.get(role)).cloned().collect(),
            has_expressions: self.has_expressions,
            ..Account::default()
        })
    }

    /// The names of the users for which a condition holds, sorted.
    pub(crate) fn names(&self, is_wanted: impl Fn(&str) -> bool) -> Vec<Arc<str>> {
        let mut names = Vec::from_iter(self.known.read().accounts.keys().filter(|name| is_wanted(name)).cloned());
        names.sort_unstable();
        names
    }

    /// Why the last refresh has failed.
    pub(crate) fn failure(&self) -> Option<DatabaseError> {
        self.known.read().failure.clone()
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
        let (revision, mut tables) = (self.database.rights_revision(), self.known.read().tables.clone());
        if revision.is_some() && revision == self.known.read().read_at {
            self.known.write().read_s = read_s;
            return Ok(());
        }
        let read = tables.read(&self.database, None).await;
        let mut known = self.known.write();
        let account = |name: &Arc<str>| Some((Arc::clone(name), known.dated(name, self.account(&tables, name)?)));
        let accounts: ByName = tables.passwords.keys().filter_map(account).collect();
        let former = std::mem::replace(&mut known.accounts, accounts);
        let Known { accounts, deleted, .. } = &mut *known;
        deleted.retain(|name, at| !accounts.contains_key(name) && read_s - *at < DELETED_KEPT_S);
        deleted.extend(former.keys().filter(|name| !accounts.contains_key(*name)).map(|it| (Arc::clone(it), read_s)));
        if former != *accounts {
            self.touch();
        }
        (known.tables, known.failure) = (tables, read.clone().err());
        read.map(|()| (known.read_at, known.read_s) = (revision, read_s))
    }

    /// Keeps reading them.
    pub async fn keep_reloading(self: Arc<Self>) {
        loop {
            clock::next_tick(RELOAD_PERIODS[usize::from(self.database.is_shared())]).await;
            self.reload().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn account(is_admin: bool, permissions: &[(&str, &str)]) -> Account {
        let permission = |(resource, action): &(&str, &str)| Permission::new(resource, (*action).into());
        Account { is_admin, roles: vec![Role::new(permissions.iter().map(permission).collect())], ..Account::default() }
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
