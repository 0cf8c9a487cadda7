//! Gives the administrator `nacos` a first password of its own.
//!
//! The schemas before Nacos 2.4 create that user with a publicly known password, and later schemas create no user. The first
//! password comes from the setting `tandem.auth.password`, or from an operator's request. In a database that Tandem has
//! created, the node generates a password if it has no setting.

use std::fmt;
use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tandem_common::budget::Asker;
use tandem_common::tasks::Tasks;
use tandem_common::telemetry::audit;
use tandem_database::{DatabaseError, sql};
use tandem_settings::auth::{AuthSettings, PASSWORD};
use tandem_settings::exceptions::Allowance;
use tracing::{info, warn};

use super::account::ADMIN;
use super::manage::{InvalidChange, UserChangeError};
use super::passwords::{self, DEFAULT_HASH, NewPassword, THIS_NODE};
use super::{Auth, DEFAULT_USER, tables};

/// The time between two attempts to store the password. The database may not accept writes yet.
const RETRY_PERIOD: Duration = Duration::from_millis(500);

/// The first password that this node still has to store, if there is one.
#[derive(Default)]
pub(crate) struct PendingFirstPassword(Mutex<Option<PasswordSource>>);

impl PendingFirstPassword {
    fn get(&self) -> Option<PasswordSource> {
        self.0.lock().clone()
    }

    /// Returns the previous value.
    fn replace(&self, source: Option<PasswordSource>) -> Option<PasswordSource> {
        std::mem::replace(&mut *self.0.lock(), source)
    }
}

/// Omits the password.
impl fmt::Debug for PendingFirstPassword {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("PendingFirstPassword")
    }
}

#[derive(Clone)]
enum PasswordSource {
    /// The value of the setting.
    Configured(String),
    /// The file from which the operator reads a generated password. The file is written before the password is stored.
    Generated(PathBuf),
}

impl Auth {
    /// Whether this node still has a first password to store. Until it has done so, nobody can use the default password.
    pub fn lacks_first_password(&self) -> bool {
        self.first_password.0.lock().is_some()
    }

    /// Starts the task that stores the first password, if the settings provide one and the database needs one.
    pub(crate) async fn provide_first_password(self: &Arc<Self>, settings: &AuthSettings, tasks: &Tasks) {
        let has_default = self.accounts.in_memory(DEFAULT_USER).is_some_and(|account| account.has_default_hash());
        let has_no_users = matches!(self.has_users().await, Ok(false));
        let source = self.password_source(settings);
        if source.is_none() && has_no_users && settings.has_logins() {
            warn!("the database has no user, so nobody can log in: set {PASSWORD} to create the user {DEFAULT_USER}");
        }
        let needs_password = has_default || has_no_users;
        if source.is_none() || !needs_password {
            self.first_password.replace(None);
            return;
        }
        let is_task_running = self.first_password.replace(source).is_some();
        if !is_task_running {
            tasks.spawn("first password", Arc::clone(self).store_pending_password());
        }
    }

    fn password_source(&self, settings: &AuthSettings) -> Option<PasswordSource> {
        if let Some(password) = &settings.first_password {
            return Some(PasswordSource::Configured(password.clone()));
        }
        // In a database of Nacos, applications may still log in with the default password.
        if !settings.has_logins() || !self.database.layout().is_own {
            return None;
        }
        settings.password_file.clone().map(PasswordSource::Generated)
    }

    /// Tries to store the pending password until that succeeds, or the settings no longer provide one.
    async fn store_pending_password(self: Arc<Self>) {
        while let Some(source) = self.first_password.get() {
            let Err(error) = self.store_password_from(source).await else { break };
            if self.warning_limit.is_due() {
                warn!("the first password of the user {DEFAULT_USER} is not stored yet: {error}");
            }
            tokio::time::sleep(RETRY_PERIOD).await;
        }
        self.first_password.replace(None);
    }

    /// Members that start together all call this, and the password of one of them is stored.
    async fn store_password_from(&self, source: PasswordSource) -> Result<(), UserChangeError> {
        let password = match &source {
            PasswordSource::Configured(password) => password.clone(),
            PasswordSource::Generated(path) => read_or_generate(path).map_err(|error| file_error(path, &error))?,
        };
        self.replace_default_password(&password, THIS_NODE).await?;
        self.accounts.refresh_user(DEFAULT_USER).await;
        match source {
            PasswordSource::Configured(_) => Ok(()),
            PasswordSource::Generated(path) => self.keep_file_if_stored(&path, &password).await,
        }
    }

    /// Tells the operator where the generated password is, and removes this node's file if another member's password won.
    async fn keep_file_if_stored(&self, path: &Path, password: &str) -> Result<(), UserChangeError> {
        // A write that has reported a failure may still have been committed, so only the stored hash shows who won.
        let hash = tables::read_hash(&self.database, DEFAULT_USER).await?;
        if hash.as_deref() == Some(DEFAULT_HASH) {
            return Err(UserChangeError::Failed(
                "this node has not received the password from the other members".to_owned(),
            ));
        }
        if self.passwords.verify(DEFAULT_USER, hash.as_deref(), password, THIS_NODE).await? {
            warn!("a password was generated for the user {DEFAULT_USER}, and written to {}", path.display());
            return Ok(());
        }
        info!(
            "another member has generated the password of the user {DEFAULT_USER}; read data/initial-password on \
             that member"
        );
        fs::remove_file(path).map_err(|error| file_error(path, &error))
    }

    async fn has_users(&self) -> Result<bool, DatabaseError> {
        // The embedded database always starts with the default user.
        if !self.database.is_shared() {
            return Ok(true);
        }
        self.finds_row(sql("SELECT 1 FROM users LIMIT 1")).await
    }

    /// Whether the database has users, and the user `nacos` no longer has the default password.
    ///
    /// # Errors
    /// When the database does not respond.
    pub async fn is_set_up(&self) -> Result<bool, DatabaseError> {
        if !self.has_users().await? {
            return Ok(false);
        }
        let with_default = sql("SELECT username FROM users WHERE username = ? AND password = ?");
        let has_default = self.finds_row(with_default.bind(DEFAULT_USER).bind(DEFAULT_HASH)).await?;
        Ok(!has_default)
    }

    /// Sets the first password at a caller's request, and creates the user `nacos` in a database without users.
    ///
    /// Returns false if the administrator is set up already, or this node is about to do that itself.
    ///
    /// # Errors
    /// [`UserChangeError::Illegal`] if the caller is no operator ([`crate::Credentials::is_operator`]), or if nobody could log
    /// in with the password. Also when the database fails.
    pub async fn set_up_admin(
        &self,
        password: &str,
        caller: Asker,
        is_operator: bool,
    ) -> Result<bool, UserChangeError> {
        if self.lacks_first_password() || self.is_set_up().await? {
            return Ok(false);
        }
        if !is_operator && !self.allows(Allowance::FirstPassword) {
            if self.warning_limit.is_due() {
                let address = caller.address;
                let setting = Allowance::FirstPassword.line(&self.allowances);
                warn!(%address, "refused: only operators may set the first password; set {PASSWORD}, or add {setting}");
            }
            return Err(UserChangeError::Illegal(InvalidChange::NotAnOperator(format!(
                "the first password of the user {DEFAULT_USER} can be set only by {PASSWORD}, by `tandem-server reset-password`, \
                 or from an address in tandem.peer.trusted"
            ))));
        }
        self.check_new_password(DEFAULT_USER, password)?;
        self.replace_default_password(password, caller).await
    }

    /// Stores the first password, unless there is one already. Returns whether this call has stored it.
    async fn replace_default_password(&self, password: &str, caller: Asker) -> Result<bool, UserChangeError> {
        let has_users = self.has_users().await?;
        if self.is_set_up().await? {
            return Ok(false);
        }
        let may_have_tokens = has_users && !self.database.is_untouched();
        let kind = if may_have_tokens { NewPassword::Replacement } else { NewPassword::First };
        let hash = self.passwords.hash(password, kind, caller).await?;
        let is_stored = if has_users {
            self.replace_hash(DEFAULT_USER, DEFAULT_HASH, &hash).await?
        } else {
            self.add_user(DEFAULT_USER, &hash, Some(ADMIN)).await?
        };
        if is_stored {
            audit::done("user.password", DEFAULT_USER);
        }
        Ok(is_stored)
    }
}

/// Returns the password in a file. If the file is missing or empty, it generates a password and writes it there.
fn read_or_generate(path: &Path) -> io::Result<String> {
    let mut file = OpenOptions::new().read(true).append(true).create(true).mode(0o600).open(path)?;
    let mut password = io::read_to_string(&file)?.trim().to_owned();
    if password.is_empty() {
        password = passwords::generate();
        writeln!(file, "{password}")?;
        file.sync_all()?;
    }
    Ok(password)
}

fn file_error(path: &Path, error: &io::Error) -> UserChangeError {
    UserChangeError::Failed(format!("{}: {error}", path.display()))
}
