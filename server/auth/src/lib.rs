//! Authentication and authorisation: users, roles and permissions as official nodes keep and check them
//! (compat/spec/config-auth-console.md §5). This module knows neither HTTP nor the node.
//!
//! # Layout
//! - [`accounts`]: the permissions of a user; `role`: those of one role
//! - `known`: all of them in memory; `cache`: keeps that current, by the `subject` of each write; `tables`: the queries
//! - [`manage`]: changes and lists of users, roles and permissions; `new_user`: adds a user once
//! - [`passwords`]: BCrypt hashes; `guesses`: slows wrong passwords
//! - `first_password`: replaces the one that everybody knows
//! - `ldap`: logins of the users of a [`directory`]; `recheck`: ends their access when it no longer has them
//! - [`token`]: JSON Web Tokens; `verified`: those that were checked; [`sessions`]: when they end
//! - [`resource`]: names of what is guarded, and the patterns of permissions; `expression`: those as official nodes read them
//! - [`lockouts`]: users whom only official nodes let in

pub mod account;
mod account_cache;
mod account_store;
mod change_subject;
pub mod directory;
mod first_password;
mod ldap;
mod ldap_recheck;
pub mod lockouts;
mod login_throttle;
pub mod manage;
mod new_user;
pub mod passwords;
mod permission_regex;
pub mod resource;
mod role;
pub mod sessions;
mod tables;
pub mod token;
mod verified_token;

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use account::Account;
use account_store::AccountStore;
use first_password::FirstPassword;
use futures::FutureExt as _;
use parking_lot::RwLock;
use passwords::{DEFAULT_HASH, PasswordChecker};
use resource::{Action, ResourceKind};
use sessions::SessionState;
use tandem_common::budget::Asker;
use tandem_common::tasks::Tasks;
use tandem_common::telemetry::logs::Seldom;
use tandem_common::telemetry::{audit, metrics};
use tandem_database::{Database, DatabaseError};
use tandem_settings::Settings;
use tandem_settings::auth::AuthSettings;
use tandem_settings::exceptions::Allowance;
use token::TokenSigner;
use tracing::warn;
use verified_token::VerifiedToken;

/// Time between two lines of the log about the default password.
const WARNING_PERIOD: Duration = Duration::from_secs(30);
/// Name and first password of the user that every database has from the start.
pub const DEFAULT_USER: &str = "nacos";
/// Maximum length of the name of a user or a role, and of the resource and the action of a permission. The official tables hold
/// less.
const NAME_BYTES_MAX: usize = 1024;

/// Reasons to refuse a request. The texts are those of official nodes.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Denied {
    /// No token and no password, or a wrong one.
    #[error("unknown user!")]
    UnknownUser,
    /// A token that was not signed with the key of this cluster.
    #[error("token invalid!")]
    TokenInvalid,
    /// A token from too long ago.
    #[error("token expired!")]
    TokenExpired,
    /// The user has no permission.
    #[error("authorization failed!")]
    NotAllowed,
    /// The endpoint has no resource that a permission could name.
    #[error("resource name invalid!")]
    NoResource,
    /// The check itself failed.
    #[error("{0}")]
    Failed(String),
}

impl From<DatabaseError> for Denied {
    fn from(error: DatabaseError) -> Self {
        Denied::Failed(error.to_string())
    }
}

/// Token or password of a request. A token wins over a password.
#[derive(Clone, Copy)]
pub struct Credentials<'a> {
    /// A token of an earlier login.
    pub token: Option<&'a str>,
    /// Name and password.
    pub login: Option<(&'a str, &'a str)>,
    /// Address of the client.
    pub asker: Asker,
    /// Whether an operator sends the request. The default password is accepted from operators only.
    pub is_operator: bool,
}

/// An authenticated user.
#[derive(Clone)]
pub struct User {
    /// The name.
    pub name: String,
    /// The token of the request, if it had one.
    token: Option<Arc<VerifiedToken>>,
    /// Whether a stranger has logged in with the default password, which only an open node allows.
    is_open: bool,
    account: Arc<Account>,
}

impl fmt::Debug for User {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("User").field("name", &self.name).finish_non_exhaustive()
    }
}

impl User {
    /// Whether the user has the role `ROLE_ADMIN`.
    pub fn is_admin(&self) -> bool {
        self.account.is_admin
    }

    /// Whether the password is still the one that everybody knows.
    pub fn has_default_password(&self) -> bool {
        self.is_open || *self.account.password == *DEFAULT_HASH
    }

    /// False for the token of a user that was deleted.
    pub fn exists(&self) -> bool {
        !self.account.password.is_empty()
    }

    /// Whether both have the same credentials and rights.
    pub fn is_same(&self, other: &User) -> bool {
        self.token.as_ref().map(|it| &it.text) == other.token.as_ref().map(|it| &it.text)
            && self.account == other.account
    }

    /// Whether any permission of the user concerns this namespace.
    pub fn has_permission_in(&self, namespace: &str) -> bool {
        self.account.has_permission_in(namespace)
    }

    /// Whether the user has the permission for this. Lists use it to leave entries out.
    pub fn may(&self, resource: &str, action: Action) -> bool {
        self.account.may(resource, action)
    }

    /// Whether one permission covers everything of a kind in a namespace, so that a list need not ask for each entry.
    pub fn may_all(&self, kind: ResourceKind, namespace: &str, action: Action) -> bool {
        self.account.may_all(kind, namespace, action)
    }

    /// Whether the user has a permission for anything of a kind, in one namespace or in any.
    pub fn may_some(&self, kind: ResourceKind, namespace: Option<&str>, action: Action) -> bool {
        self.account.may_some(kind, namespace, action)
    }

    /// Checks the permission for this. The audit log gets a denial.
    ///
    /// # Errors
    /// [`Denied::NotAllowed`].
    pub fn check(&self, resource: &str, action: Action) -> Result<(), Denied> {
        if self.may(resource, action) { Ok(()) } else { Err(self.denial(resource, action)) }
    }

    fn denial(&self, resource: &str, action: Action) -> Denied {
        self.account.explain_denial(&self.name, action);
        not_allowed(resource, action)
    }

    /// As [`User::check`], for [`User::may_some`].
    ///
    /// # Errors
    /// [`Denied::NotAllowed`].
    pub fn check_some(&self, kind: ResourceKind, namespace: Option<&str>, action: Action) -> Result<(), Denied> {
        match self.may_some(kind, namespace, action) {
            true => Ok(()),
            false => Err(self.denial(&resource::of(namespace.unwrap_or("*"), "", kind, ""), action)),
        }
    }
}

/// Writes the denial of a resource to the audit log, and returns it.
pub fn not_allowed(resource: &str, action: Action) -> Denied {
    audit::denied(if action == Action::Read { "read" } else { "write" }, resource, Denied::NotAllowed);
    Denied::NotAllowed
}

/// Checks credentials and permissions.
#[derive(Debug)]
pub struct Auth {
    database: Arc<Database>,
    accounts: Arc<AccountStore>,
    passwords: PasswordChecker,
    tokens: RwLock<TokenSigner>,
    sessions: SessionState,
    ldap: Option<ldap::LdapLogins>,
    /// Whether any caller must log in.
    is_enabled: AtomicBool,
    allowed: Vec<Allowance>,
    first_password: FirstPassword,
    warning: Seldom,
}

impl Auth {
    /// Reads all users.
    ///
    /// # Errors
    /// When the database does not answer.
    pub async fn open(database: Arc<Database>, settings: &Settings, tasks: &Tasks) -> Result<Arc<Self>, DatabaseError> {
        let own = &settings.auth;
        let accounts = Arc::new(AccountStore::open(Arc::clone(&database), own.is_cached, &settings.allowances).await?);
        tasks.keep("users and permissions", Arc::clone(&accounts).keep_reloading());
        let auth = Arc::new(Auth {
            database,
            accounts,
            passwords: PasswordChecker::new(settings.limits.password_hashes),
            tokens: TokenSigner::new(own.key.clone(), own.valid_seconds).into(),
            sessions: SessionState::new(),
            ldap: settings.ldap.clone().map(ldap::LdapLogins::new),
            is_enabled: own.has_logins().into(),
            allowed: settings.allowances.clone(),
            first_password: FirstPassword::default(),
            warning: Seldom::every(WARNING_PERIOD),
        });
        auth.provide_first_password(own, tasks).await;
        Ok(auth)
    }

    /// Applies changed settings.
    pub async fn reconfigure(self: &Arc<Self>, settings: &AuthSettings, tasks: &Tasks) {
        self.provide_first_password(settings, tasks).await;
        *self.tokens.write() = TokenSigner::new(settings.key.clone(), settings.valid_seconds);
        self.is_enabled.store(settings.has_logins(), Ordering::Relaxed);
        self.accounts.set_cached(settings.is_cached);
        self.accounts.touch();
    }

    /// Why users, roles or permissions cannot be refreshed although the database responds.
    pub fn stale_rights(&self) -> Option<DatabaseError> {
        self.accounts.failure().filter(|_| !self.database.is_unreachable())
    }

    /// Authenticates a request.
    ///
    /// # Errors
    /// Any [`Denied`] but those about permissions.
    pub async fn identify(&self, credentials: Credentials<'_>) -> Result<User, Denied> {
        match (credentials.token, credentials.login) {
            (Some(token), _) => self.bearer(token).await.inspect_err(|denied| audit::denied("token", "", denied)),
            (None, Some((name, password))) => {
                audit::identified(name);
                let user = self.log_in(name, password, credentials).await;
                metrics::login(user.is_ok());
                user.inspect_err(|denied| audit::denied("login", name, denied))
            }
            (None, None) => Err(Denied::UnknownUser),
        }
    }

    /// As [`Auth::identify`], for a login at APIs that need none. Some clients do not start when their login fails, so the
    /// default password counts from every host. The token of such a user opens nothing that needs a login.
    ///
    /// # Errors
    /// As there.
    pub async fn identify_at_open_api(&self, credentials: Credentials<'_>) -> Result<User, Denied> {
        let mut user = self.identify(Credentials { is_operator: true, ..credentials }).await?;
        let login = credentials.login.filter(|_| credentials.token.is_none());
        user.is_open |= login.is_some_and(|(name, password)| self.is_open_login(name, password, credentials));
        Ok(user)
    }

    /// Whether a stranger logs in with the password that everybody knows.
    fn is_open_login(&self, name: &str, password: &str, credentials: Credentials<'_>) -> bool {
        let is_operator = credentials.is_operator && !self.lacks_first_password();
        let is_trusted = is_operator || self.allowed.contains(&Allowance::DefaultPassword);
        name == DEFAULT_USER && is_default(password) && !is_trusted
    }

    async fn log_in(&self, name: &str, password: &str, credentials: Credentials<'_>) -> Result<User, Denied> {
        match &self.ldap {
            _ if name.len() > NAME_BYTES_MAX => Err(Denied::UnknownUser),
            // Boxed, so that other requests need no room for it.
            Some(logins) => self.log_in_with(logins, (name, password), credentials).boxed().await,
            None => self.log_in_locally(name, password, credentials).await,
        }
    }

    async fn log_in_locally(&self, name: &str, password: &str, credentials: Credentials<'_>) -> Result<User, Denied> {
        let account = self.accounts.get(name).await;
        let hash = account.as_ref().map(|account| &*account.password);
        let is_right = self.passwords.is_right(name, hash, password, credentials.asker).await?;
        let account = account.filter(|_| is_right).ok_or(Denied::UnknownUser)?;
        let is_of_ldap = ldap::is_of_directory(name);
        let is_open = self.is_open_login(name, password, credentials);
        if is_default(password) && is_of_ldap || is_open && self.is_enabled.load(Ordering::Relaxed) {
            if self.warning.is_due() {
                let advice = match is_of_ldap {
                    true => "; give this previous LDAP user a password".to_owned(),
                    false => format!(
                        " and which is accepted only from members and trusted addresses; set tandem.auth.password to \
                         another password, or add {}",
                        Allowance::DefaultPassword.line(&self.allowed)
                    ),
                };
                let address = credentials.asker.address;
                warn!(%address, "refused: the user {name:?} still has the default password, which is publicly \
                    known{advice}");
            }
            return Err(Denied::UnknownUser);
        }
        Ok(User { name: name.to_owned(), token: None, is_open, account })
    }
}

/// BCrypt repeats a password with a zero byte after it, so such repetitions are the same password.
fn is_default(password: &str) -> bool {
    password.split('\0').next() == Some(DEFAULT_USER)
}

#[cfg(test)]
mod tests;
