//! Logs in the users of an LDAP directory (docs/ldap.md).
//!
//! As in Nacos, each of them gets a *local user*: a row in the table `users` whose name begins with [`LOCAL_PREFIX`]. The
//! roles and the tokens belong to that local user.
//!
//! A directory accepts many spellings of one name. So both the local user and the count of wrong passwords depend on the
//! directory entry that was found, and not on the spelling. Nacos and earlier releases create a local user for each
//! spelling. Such users stay, and are deleted together.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tandem_common::budget::{Asker, Budget, Shares};
use tandem_common::telemetry::audit;
use tandem_common::telemetry::logs::Seldom;
use tandem_database::{DatabaseError, Statement, sql};
use tandem_settings::ldap::LdapSettings;
use tokio::time::Instant;
use tracing::{info, warn};

use super::change_subject::ChangeSubject;
use super::directory::{self, BindResult, DirectoryUser, normalise_name};
use super::passwords::{NewPassword, PasswordDigest};
use super::{Auth, Credentials, Denied, User};

/// The beginning of the name of every local user. Nacos gives such a user the password `nacos`.
pub(crate) const LOCAL_PREFIX: &str = "LDAP_";
/// How long a right password is accepted without asking the directory. Some clients send theirs with every request.
const LOGIN_CACHE_TIME: Duration = Duration::from_secs(10);
/// The number of logins that may ask the directory at the same time.
const CONCURRENT_LOGINS: Shares = Shares { all: 64, reserved: 0 };
/// How long a further login waits until one of those has finished.
const QUEUE_WAIT_MAX: Duration = Duration::from_secs(10);
/// The maximum number of characters in the name of a local user, as in the table of Nacos.
const NAME_CHARS_MAX: usize = 50;
/// The shortest time between two log lines about failed logins.
const LOG_PERIOD: Duration = Duration::from_secs(1);

/// Whether this is the name of the local user of an LDAP user. The case of the prefix is ignored, as MySQL does.
pub(crate) fn is_ldap_user(name: &str) -> bool {
    name.get(..LOCAL_PREFIX.len()).is_some_and(|prefix| prefix.eq_ignore_ascii_case(LOCAL_PREFIX))
}

/// The settings of the directory, and the state of the logins through it.
#[derive(Debug)]
pub(crate) struct LdapLogins {
    pub(crate) settings: LdapSettings,
    /// Limits the logins that ask the directory.
    concurrency: Arc<Budget>,
    /// The recent successful logins, by the digest of their name and password.
    recent: Mutex<HashMap<PasswordDigest, RecentLogin>>,
    log_limit: Seldom,
}

#[derive(Debug)]
struct RecentLogin {
    local_name: String,
    at: Instant,
}

impl RecentLogin {
    fn is_fresh(&self) -> bool {
        self.at.elapsed() < LOGIN_CACHE_TIME
    }
}

impl LdapLogins {
    pub(crate) fn new(settings: LdapSettings) -> Self {
        LdapLogins {
            settings,
            concurrency: Budget::new(CONCURRENT_LOGINS),
            recent: Mutex::default(),
            log_limit: Seldom::every(LOG_PERIOD),
        }
    }

    /// Returns the name of the local user that has recently logged in with this name and password.
    fn recent_login(&self, digest: &PasswordDigest) -> Option<String> {
        let recent = self.recent.lock();
        recent.get(digest).filter(|login| login.is_fresh()).map(|login| login.local_name.clone())
    }

    fn remember_login(&self, digest: PasswordDigest, local_name: String) {
        let mut recent = self.recent.lock();
        recent.retain(|_, login| login.is_fresh());
        recent.insert(digest, RecentLogin { local_name, at: Instant::now() });
    }

    /// Asks the directory for the user with this name and password. The cause of a failure goes only to the log.
    async fn ask_directory(
        &self,
        name: &str,
        password: &str,
        attempt: LoginAttempt<'_>,
    ) -> Result<DirectoryUser, Denied> {
        let mut slot = self.concurrency.open(attempt.caller);
        let has_slot = slot.grow_within(1, QUEUE_WAIT_MAX).await;
        if !has_slot {
            return Err(Denied::Failed("too many logins at once".to_owned()));
        }
        match directory::verify(&self.settings, name, password, &attempt).await {
            Ok(BindResult::Accepted(user)) => Ok(user),
            Ok(BindResult::Throttled) => Err(Denied::TooManyAttempts),
            Ok(BindResult::Rejected(why)) => {
                if self.log_limit.is_due() {
                    info!(user = ?name, ?why, "the LDAP directory rejected a login");
                }
                Err(Denied::UnknownUser)
            }
            Err(why) => {
                if self.log_limit.is_due() {
                    warn!(?why, "the LDAP directory is unavailable, so only local users can log in");
                }
                Err(Denied::Failed(
                    "the LDAP directory is unavailable; see the log of the node for the cause".to_owned(),
                ))
            }
        }
    }
}

impl Auth {
    /// Whether an LDAP directory is configured.
    pub fn has_directory(&self) -> bool {
        self.ldap.is_some()
    }

    /// Checks a password against the table `users`, and then against the directory.
    pub(crate) async fn log_in_with_ldap(
        &self,
        ldap: &LdapLogins,
        name: &str,
        password: &str,
        credentials: Credentials<'_>,
    ) -> Result<User, Denied> {
        let name = if ldap.settings.is_case_sensitive { name.to_owned() } else { name.to_lowercase() };
        let caller = credentials.asker;
        // Nobody may log in as a local user directly, because its password would outlast the entry in the directory.
        if is_ldap_user(&name) {
            return Err(Denied::UnknownUser);
        }

        let digest = self.passwords.ldap_digest(&name, password);
        if let Some(local_name) = ldap.recent_login(&digest)
            && self.passwords.may_skip_delay(&name, caller)
            && !self.accounts.in_memory(&local_name).is_some_and(|account| account.is_suspended())
        {
            return self.load_local_user(local_name).await;
        }

        // The local check also counts the attempt, and so slows down guessing.
        match self.log_in_locally(&name, password, credentials).await {
            Err(Denied::UnknownUser) => {}
            outcome => return outcome,
        }

        let user = ldap.ask_directory(&name, password, LoginAttempt { auth: self, caller }).await?;
        self.passwords.record_ldap_success(&name, caller);
        self.passwords.record_ldap_success(&throttle_name(&user.dn), caller);

        let local_name = self.find_or_create_local_user(&ldap.settings, &user.name, caller).await?;
        if let Some(account) = self.accounts.get(&local_name).await {
            self.reinstate(&local_name, &account, caller).await?;
        }
        self.revoke_lost_group_roles(&ldap.settings, &local_name, &user.roles).await?;
        self.grant_group_roles(&local_name, &user.roles).await?;
        ldap.remember_login(digest, local_name.clone());
        self.load_local_user(local_name).await
    }

    /// Returns the other local users whose names are spellings of the same directory name. The list is empty unless
    /// `local_name` is the local user of an LDAP user.
    pub(crate) async fn other_spellings(&self, local_name: &str) -> Vec<Arc<str>> {
        if !self.has_directory() {
            return Vec::new();
        }
        let Some(wanted) = normalised_directory_name(local_name) else { return Vec::new() };
        self.accounts.reload().await;
        self.accounts.names(|other| other != local_name && normalised_directory_name(other).as_ref() == Some(&wanted))
    }

    async fn load_local_user(&self, name: String) -> Result<User, Denied> {
        let account = self.accounts.get(&name).await.ok_or(Denied::UnknownUser)?;
        Ok(User { name, token: None, is_public_login: false, account })
    }

    /// Returns the name of the local user. The first login creates that user, with a password that nobody knows.
    async fn find_or_create_local_user(
        &self,
        settings: &LdapSettings,
        name: &str,
        caller: Asker,
    ) -> Result<String, Denied> {
        let mut local_name = format!("{LOCAL_PREFIX}{name}");
        if self.accounts.get(&local_name).await.is_some() {
            return Ok(local_name);
        }
        if !settings.is_case_sensitive {
            local_name = format!("{LOCAL_PREFIX}{}", name.to_lowercase());
        }
        if local_name.chars().count() > NAME_CHARS_MAX {
            return Err(Denied::Failed(format!(
                "a name has at most {} characters",
                NAME_CHARS_MAX - LOCAL_PREFIX.len()
            )));
        }
        let hash = self.hash_random_password(self.password_kind_of_new_user(&local_name), caller).await?;
        let is_added = self.add_user(&local_name, &hash, None).await?;
        if is_added {
            audit::done("user.create", &local_name);
            return Ok(local_name);
        }
        // Another member has just created the user, or MySQL has the name in another case.
        let rows = self.database.query(sql("SELECT username FROM users WHERE username = ?").bind(local_name)).await?;
        let row = rows.first().ok_or(Denied::UnknownUser)?;
        Ok(row.text("username")?.to_string())
    }

    /// Returns the hash of a password that nobody knows.
    pub(crate) async fn hash_random_password(&self, kind: NewPassword, caller: Asker) -> Result<String, Denied> {
        let password = format!("{:032x}", rand::random::<u128>());
        self.passwords.hash(&password, kind, caller).await
    }

    /// Grants the roles that the settings assign to the user's LDAP groups.
    async fn grant_group_roles(&self, user: &str, group_roles: &[String]) -> Result<(), DatabaseError> {
        if group_roles.is_empty() {
            return Ok(());
        }
        let granted = self.read_granted_roles(user).await?;
        for role in BTreeSet::from_iter(group_roles) {
            if !granted.contains(role.as_str()) {
                let grant = sql("INSERT INTO roles (username, role) VALUES (?, ?)").bind(user).bind(role);
                self.change_group_role(grant, "role.grant", user, role).await?;
            }
        }
        Ok(())
    }

    /// Revokes each role that the settings assign to an LDAP group, unless it is one of the user's `group_roles`. Roles that
    /// belong to no group stay.
    pub(crate) async fn revoke_lost_group_roles(
        &self,
        settings: &LdapSettings,
        user: &str,
        group_roles: &[String],
    ) -> Result<(), DatabaseError> {
        let all_group_roles = settings.groups.iter().map(|(role, _group)| role);
        let lost: BTreeSet<_> = all_group_roles.filter(|role| !group_roles.contains(role)).collect();
        if lost.is_empty() {
            return Ok(());
        }
        let granted = self.read_granted_roles(user).await?;
        for role in lost {
            if granted.contains(role.as_str()) {
                let revoke = sql("DELETE FROM roles WHERE username = ? AND role = ?").bind(user).bind(role);
                self.change_group_role(revoke, "role.revoke", user, role).await?;
            }
        }
        Ok(())
    }

    async fn read_granted_roles(&self, user: &str) -> Result<BTreeSet<Arc<str>>, DatabaseError> {
        let rows = self.database.query(sql("SELECT role FROM roles WHERE username = ?").bind(user)).await?;
        rows.iter().map(|row| row.text("role")).collect()
    }

    /// Executes a statement that grants or revokes a role, and records it in the audit log.
    async fn change_group_role(
        &self,
        statement: Statement,
        audit_action: &'static str,
        user: &str,
        role: &str,
    ) -> Result<(), DatabaseError> {
        match self.accounts.write(vec![ChangeSubject::User(user.into())], vec![statement]).await {
            Ok(_) => audit::done(audit_action, format_args!("{role} of {user}, by its group")),
            // Another member has just granted the role.
            Err(DatabaseError::Duplicate(_)) => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }
}

/// Returns the directory name within the name of a local user, normalised. Returns `None` for any other user.
fn normalised_directory_name(local_name: &str) -> Option<String> {
    local_name.strip_prefix(LOCAL_PREFIX).map(normalise_name)
}

/// Returns the name under which the wrong passwords for a directory entry are counted. Nobody can log in with such a name.
fn throttle_name(dn: &str) -> String {
    format!("{LOCAL_PREFIX}{dn}")
}

/// A login that is in progress. It gives the directory client access to the throttle and to the local users.
struct LoginAttempt<'a> {
    auth: &'a Auth,
    caller: Asker,
}

impl directory::LoginContext for LoginAttempt<'_> {
    async fn wait_for_throttle(&self, dn: &str) -> bool {
        self.auth.passwords.count_attempt_and_wait(&throttle_name(dn), self.caller).await.is_ok()
    }

    fn existing_spellings(&self, names: &[String]) -> Vec<String> {
        let wanted: Vec<String> = names.iter().map(|name| normalise_name(name)).collect();
        let local_names = self
            .auth
            .accounts
            .names(|local| normalised_directory_name(local).is_some_and(|name| wanted.contains(&name)));
        let mut spellings: Vec<String> =
            local_names.iter().filter_map(|local| local.strip_prefix(LOCAL_PREFIX)).map(str::to_owned).collect();
        spellings.sort_by_key(|spelling| names.iter().position(|name| name == spelling).unwrap_or(usize::MAX));
        spellings
    }
}
