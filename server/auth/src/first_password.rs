//! The first password of the administrator. Every schema before Nacos 2.4 brings one that everybody knows, and later ones bring
//! no user. It is replaced by `tandem.auth.password`, by a generated one in a database of this program, or by an operator's call.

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
use super::change_subject::ChangeSubject;
use super::manage::{InvalidChange, UserChangeError};
use super::passwords::{self, DEFAULT_HASH, THIS_NODE};
use super::{Auth, DEFAULT_USER};

/// Time between two attempts to store it. The database may not take writes yet.
const RETRY_PERIOD: Duration = Duration::from_millis(500);

/// The password that this node still has to store.
#[derive(Default)]
pub(crate) struct FirstPassword(Mutex<Option<PasswordSource>>);

impl std::fmt::Debug for FirstPassword {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("FirstPassword")
    }
}

#[derive(Clone)]
enum PasswordSource {
    Stated(String),
    /// The one in this file, which is written first.
    Generated(PathBuf),
}

/// The password in a file, which gets a new one if it has none.
fn generated(path: &Path) -> io::Result<String> {
    let mut file = OpenOptions::new().read(true).append(true).create(true).mode(0o600).open(path)?;
    let mut password = io::read_to_string(&file)?.trim().to_owned();
    if password.is_empty() {
        password = passwords::generate();
        writeln!(file, "{password}")?;
        file.sync_all()?;
    }
    Ok(password)
}

impl Auth {
    /// Whether this node has a first password to store. Until then the default one counts for nobody.
    pub fn lacks_first_password(&self) -> bool {
        self.first_password.0.lock().is_some()
    }

    /// Begins to store the first password, if the settings ask for one and the database has none.
    pub(crate) async fn provide_first_password(self: &Arc<Self>, settings: &AuthSettings, tasks: &Tasks) {
        let has_default = self.accounts.in_memory(DEFAULT_USER).is_some_and(|it| *it.password == *DEFAULT_HASH);
        let is_empty = matches!(self.has_users().await, Ok(false));
        let file = settings.password_file.clone().filter(|_| settings.has_logins() && self.database.layout().is_own);
        let wanted =
            settings.first_password.clone().map(PasswordSource::Stated).or(file.map(PasswordSource::Generated));
        if wanted.is_none() && is_empty && settings.has_logins() {
            warn!("the database has no user, so nobody can log in: set {PASSWORD} to create the user {DEFAULT_USER}");
        }
        let wanted = wanted.filter(|_| has_default || is_empty);
        let is_due = wanted.is_some();
        let former = std::mem::replace(&mut *self.first_password.0.lock(), wanted);
        if is_due && former.is_none() {
            tasks.spawn("first password", Arc::clone(self).keep_trying());
        }
    }

    async fn keep_trying(self: Arc<Self>) {
        let wanted = || self.first_password.0.lock().clone();
        while let Some(wanted) = wanted() {
            let Err(error) = self.store(wanted).await else { break };
            if self.warning.is_due() {
                warn!("the first password of the user {DEFAULT_USER} is not stored yet: {error}");
            }
            tokio::time::sleep(RETRY_PERIOD).await;
        }
        *self.first_password.0.lock() = None;
    }

    /// Members that start together all try, and one of them succeeds.
    async fn store(&self, wanted: PasswordSource) -> Result<(), UserChangeError> {
        let unusable = |path: &Path, error| UserChangeError::Failed(format!("{}: {error}", path.display()));
        let password = match &wanted {
            PasswordSource::Stated(password) => password.clone(),
            PasswordSource::Generated(path) => generated(path).map_err(|error| unusable(path, error))?,
        };
        self.replace_default(&password, THIS_NODE).await?;
        self.accounts.catch_up(DEFAULT_USER).await;
        let PasswordSource::Generated(path) = wanted else { return Ok(()) };
        // A write that has failed earlier may still have been committed, so only the stored hash tells.
        let rows = self.database.query(sql("SELECT password FROM users WHERE username = ?").bind(DEFAULT_USER)).await?;
        let hash = rows.first().map(|row| row.text("password")).transpose()?;
        if hash.as_deref() == Some(DEFAULT_HASH) {
            return Err(UserChangeError::Failed(
                "this node has not received the password from the other members".to_owned(),
            ));
        }
        if self.passwords.is_right(DEFAULT_USER, hash.as_deref(), &password, THIS_NODE).await? {
            warn!("a password was generated for the user {DEFAULT_USER}, and written to {}", path.display());
            return Ok(());
        }
        info!(
            "another member has generated the password of the user {DEFAULT_USER}; read data/initial-password on \
             that member"
        );
        fs::remove_file(&path).map_err(|error| unusable(&path, error))
    }

    /// From Nacos 2.4 on, the official schema brings no user.
    async fn has_users(&self) -> Result<bool, DatabaseError> {
        Ok(!self.database.is_shared() || !self.database.query(sql("SELECT 1 FROM users LIMIT 1")).await?.is_empty())
    }

    /// Whether the administrator has a password of its own.
    ///
    /// # Errors
    /// When the database does not answer.
    pub async fn is_set_up(&self) -> Result<bool, DatabaseError> {
        let found = sql("SELECT username FROM users WHERE username = ? AND password = ?");
        let found = found.bind(DEFAULT_USER).bind(DEFAULT_HASH);
        Ok(self.has_users().await? && self.database.query(found).await?.is_empty())
    }

    /// Gives the user `nacos` its first own password, or creates it in a database without users. Returns false if the
    /// administrator is set up already, or this node is about to do that.
    ///
    /// # Errors
    /// [`UserChangeError::Illegal`] if the caller is no operator ([`crate::Credentials::is_operator`]), or nobody could log in with
    /// the password. Also when the database fails.
    pub async fn set_up_admin(&self, password: &str, asker: Asker, is_operator: bool) -> Result<bool, UserChangeError> {
        if self.lacks_first_password() || self.is_set_up().await? {
            return Ok(false);
        }
        if !is_operator && !self.allowed.contains(&Allowance::FirstPassword) {
            if self.warning.is_due() {
                let (address, line) = (asker.address, Allowance::FirstPassword.line(&self.allowed));
                warn!(%address, "refused: only operators may set the first password; set {PASSWORD}, or add {line}");
            }
            return Err(UserChangeError::Illegal(InvalidChange::Stranger(format!(
                "the first password of the user {DEFAULT_USER} can be set only by {PASSWORD}, by `tandem-server reset-password`, \
                 or from an address in tandem.peer.trusted"
            ))));
        }
        self.replace_default(self.usable(DEFAULT_USER, password)?, asker).await
    }

    /// Returns whether this call has set the first password.
    async fn replace_default(&self, password: &str, asker: Asker) -> Result<bool, UserChangeError> {
        let has_users = self.has_users().await?;
        if self.is_set_up().await? {
            return Ok(false);
        }
        let hash = self.passwords.hash(password, has_users && !self.database.is_untouched(), asker).await?;
        let update = sql("UPDATE users SET password = ? WHERE username = ? AND password = ?");
        let is_first = if has_users {
            let update = update.bind(hash).bind(DEFAULT_USER).bind(DEFAULT_HASH);
            let matched = self.accounts.write(vec![ChangeSubject::User(DEFAULT_USER.into())], vec![update]).await?;
            matched.first().is_some_and(|rows| *rows > 0)
        } else {
            self.add_user(DEFAULT_USER, &hash, Some(ADMIN)).await?
        };
        if is_first {
            audit::done("user.password", DEFAULT_USER);
        }
        Ok(is_first)
    }
}
