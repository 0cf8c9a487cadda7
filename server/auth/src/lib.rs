//! Authentication and authorisation: users, roles and permissions, stored and checked as Nacos does it
//! (compat/spec/config-auth-console.md §5). This crate knows neither HTTP nor the node.
//!
//! An adapter passes the [`Credentials`] of a request to [`Auth::identify`], and gets a [`User`]. It then asks that user
//! for each permission. An *operator* is a caller on a member of the cluster or on a trusted address.
//!
//! # Layout
//! | subject | modules |
//! |---|---|
//! | logging in | `login`, [`passwords`], `login_throttle`, `first_password` |
//! | tokens | [`token`], `verified_token`, [`sessions`] |
//! | permissions | `user`, [`account`], `role`, [`resource`], `permission_regex`, `denied` |
//! | the copy of all users in memory | `account_store`, `account_cache`, `change_subject`, `tables` |
//! | changing and listing users | [`manage`], `conditional_writes` |
//! | LDAP | `ldap`, [`directory`], `ldap_recheck` |
//! | checks before a migration | [`lockouts`] |

pub mod account;
mod account_cache;
mod account_store;
mod change_subject;
mod conditional_writes;
mod denied;
pub mod directory;
mod first_password;
mod ldap;
mod ldap_recheck;
pub mod lockouts;
mod login;
mod login_throttle;
pub mod manage;
pub mod passwords;
mod permission_regex;
pub mod resource;
mod role;
pub mod sessions;
mod tables;
pub mod token;
mod user;
mod verified_token;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::RwLock;
use tandem_common::tasks::Tasks;
use tandem_common::telemetry::logs::Seldom;
use tandem_database::{Database, DatabaseError};
use tandem_settings::Settings;
use tandem_settings::auth::AuthSettings;
use tandem_settings::exceptions::Allowance;

use self::account_store::AccountStore;
pub use self::denied::{Denied, not_allowed};
use self::first_password::PendingFirstPassword;
use self::ldap::LdapLogins;
pub use self::login::Credentials;
use self::passwords::PasswordChecker;
use self::sessions::SessionState;
use self::token::TokenSigner;
pub use self::user::User;

/// The name of the user that the schemas of Nacos create. It is also that user's default password.
pub const DEFAULT_USER: &str = "nacos";

/// The shortest time between two warnings of this crate in the log.
const WARNING_PERIOD: Duration = Duration::from_secs(30);

/// The maximum length of a user name, a role name, and the resource and the action of a permission. The tables of Nacos
/// hold less.
const NAME_BYTES_MAX: usize = 1024;

/// The service that authenticates requests, and that manages users, roles and permissions.
#[derive(Debug)]
pub struct Auth {
    database: Arc<Database>,
    accounts: Arc<AccountStore>,
    passwords: PasswordChecker,
    tokens: RwLock<TokenSigner>,
    sessions: SessionState,
    /// `None` unless an LDAP directory is configured.
    ldap: Option<LdapLogins>,
    /// Whether authentication is enabled for at least one API.
    is_enabled: AtomicBool,
    /// The unsafe behaviours of Nacos that the operator has allowed.
    allowances: Vec<Allowance>,
    first_password: PendingFirstPassword,
    warning_limit: Seldom,
}

impl Auth {
    /// Reads all users, and starts the task that keeps them current.
    ///
    /// # Errors
    /// When the database does not respond.
    pub async fn open(database: Arc<Database>, settings: &Settings, tasks: &Tasks) -> Result<Arc<Self>, DatabaseError> {
        let accounts = AccountStore::open(Arc::clone(&database), settings.auth.is_cached, &settings.allowances).await?;
        let accounts = Arc::new(accounts);
        tasks.keep("users and permissions", Arc::clone(&accounts).keep_reloading());
        let auth = Arc::new(Auth {
            database,
            accounts,
            passwords: PasswordChecker::new(settings.limits.password_hashes),
            tokens: RwLock::new(TokenSigner::new(settings.auth.key.clone(), settings.auth.valid_seconds)),
            sessions: SessionState::new(),
            ldap: settings.ldap.clone().map(LdapLogins::new),
            is_enabled: AtomicBool::new(settings.auth.has_logins()),
            allowances: settings.allowances.clone(),
            first_password: PendingFirstPassword::default(),
            warning_limit: Seldom::every(WARNING_PERIOD),
        });
        auth.provide_first_password(&settings.auth, tasks).await;
        Ok(auth)
    }

    /// Applies settings that have changed while the node runs.
    pub async fn reconfigure(self: &Arc<Self>, settings: &AuthSettings, tasks: &Tasks) {
        self.provide_first_password(settings, tasks).await;
        *self.tokens.write() = TokenSigner::new(settings.key.clone(), settings.valid_seconds);
        self.is_enabled.store(settings.has_logins(), Ordering::Relaxed);
        self.accounts.set_cached(settings.is_cached);
        self.accounts.increase_revision();
    }

    /// Returns the reason why users, roles or permissions cannot be refreshed although the database responds.
    pub fn stale_rights(&self) -> Option<DatabaseError> {
        if self.database.is_unreachable() {
            return None;
        }
        self.accounts.refresh_error()
    }

    fn is_enabled(&self) -> bool {
        self.is_enabled.load(Ordering::Relaxed)
    }

    fn allows(&self, allowance: Allowance) -> bool {
        self.allowances.contains(&allowance)
    }
}

#[cfg(test)]
mod tests;
