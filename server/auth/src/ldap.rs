//! Logins of the users of a directory (docs/ldap.md). As in Nacos, each gets a local user with the prefix [`PREFIX`], which
//! carries its roles.
//!
//! A directory takes many spellings for one name. So the local user and the count of wrong passwords go by the entry that was
//! found. Official nodes and earlier releases create a user for each spelling: such users stay, and are deleted together.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tandem_common::budget::{Asker, Budget, Shares};
use tandem_common::telemetry::audit;
use tandem_common::telemetry::logs::Seldom;
use tandem_database::{DatabaseError, sql};
use tandem_settings::ldap::LdapSettings;
use tokio::time::Instant;
use tracing::{info, warn};

use super::change_subject::ChangeSubject;
use super::directory::{self, BindResult, DirectoryUser, folded};
use super::passwords::TOO_MANY_GUESSES;
use super::{Auth, Denied, User};

/// The beginning of the local name. Official nodes store such a user with the password `nacos`.
pub(crate) const PREFIX: &str = "LDAP_";
/// How long a right password counts without the directory. Some clients send theirs with every request.
const REMEMBERED: Duration = Duration::from_secs(10);
/// Logins that ask the directory at a time, and how long a further one waits.
const AT_ONCE: Shares = Shares { all: 64, reserved: 0 };
const PATIENCE: Duration = Duration::from_secs(10);
/// Maximum characters of a local name, as in the official table.
const NAME_CHARS_MAX: usize = 50;
const LOG_PERIOD: Duration = Duration::from_secs(1);

/// Whether a local name is that of a user of a directory. MySQL ignores its case.
pub(crate) fn is_of_directory(name: &str) -> bool {
    name.get(..PREFIX.len()).is_some_and(|it| it.eq_ignore_ascii_case(PREFIX))
}

#[derive(Debug)]
pub(crate) struct LdapLogins {
    pub(crate) settings: LdapSettings,
    asking: Arc<Budget>,
    /// The local name and the time of recent logins, by the digest of name and password.
    recent: Mutex<HashMap<[u8; 32], (String, Instant)>>,
    log: Seldom,
}

impl Auth {
    /// Whether users are looked up in a directory.
    pub fn has_directory(&self) -> bool {
        self.ldap.is_some()
    }

    /// Logs in a local user, or else one of the directory.
    pub(crate) async fn log_in_with(
        &self,
        logins: &LdapLogins,
        (name, password): (&str, &str),
        credentials: super::Credentials<'_>,
    ) -> Result<User, Denied> {
        let name = &if logins.settings.is_case_sensitive { name.to_owned() } else { name.to_lowercase() };
        // The local password of such a user would outlast its entry in the directory.
        if is_of_directory(name) {
            return Err(Denied::UnknownUser);
        }
        let (digest, asker) = (self.passwords.digest(name, password), credentials.asker);
        let recent = logins.recent.lock().get(&digest).filter(|(_, at)| at.elapsed() < REMEMBERED).cloned();
        if let Some((local, _)) = recent
            && self.passwords.is_trusted(name, asker)
            && !self.accounts.in_memory(&local).is_some_and(|account| account.is_suspended())
        {
            return self.user_of_directory(local).await;
        }
        // That check also slows guesses.
        match self.log_in_locally(name, password, credentials).await {
            Err(Denied::UnknownUser) => {}
            decided => return decided,
        }
        let DirectoryUser { dn, name: known, roles } =
            logins.ask(name, password, LoginAttempt { auth: self, asker }).await?;
        [name, &of_entry(&dn)].into_iter().for_each(|counted| self.passwords.accept(counted, asker));
        let local = self.local_user(&known, logins.settings.is_case_sensitive, asker).await?;
        if let Some(account) = self.accounts.get(&local).await {
            self.reinstate(&local, &account, asker).await?;
        }
        self.revoke_lost_groups(&logins.settings, &local, &roles).await?;
        self.grant_groups(&local, &roles).await?;
        {
            let mut recent = logins.recent.lock();
            recent.retain(|_, (_, at)| at.elapsed() < REMEMBERED);
            recent.insert(digest, (local.clone(), Instant::now()));
        }
        self.user_of_directory(local).await
    }

    /// The other local users that stand for the same person as this one.
    pub(crate) async fn other_spellings(&self, local: &str) -> Vec<Arc<str>> {
        let Some(name) = local.strip_prefix(PREFIX).filter(|_| self.has_directory()).map(folded) else {
            return Vec::new();
        };
        self.accounts.reload().await;
        self.accounts.names(|other| other != local && other.strip_prefix(PREFIX).is_some_and(|it| folded(it) == name))
    }

    async fn user_of_directory(&self, name: String) -> Result<User, Denied> {
        let account = self.accounts.get(&name).await.ok_or(Denied::UnknownUser)?;
        Ok(User { name, token: None, is_open: false, account })
    }

    /// The name of the local user, which the first login creates. Nobody knows its password.
    async fn local_user(&self, name: &str, keeps_case: bool, asker: Asker) -> Result<String, Denied> {
        let local = format!("{PREFIX}{name}");
        if self.accounts.get(&local).await.is_some() {
            return Ok(local);
        }
        let local = if keeps_case { local } else { format!("{PREFIX}{}", name.to_lowercase()) };
        if local.chars().count() > NAME_CHARS_MAX {
            return Err(Denied::Failed(format!("a name has at most {} characters", NAME_CHARS_MAX - PREFIX.len())));
        }
        let hash = self.unknown_password(self.accounts.was_deleted(&local), asker).await?;
        if self.add_user(&local, &hash, None).await? {
            audit::done("user.create", &local);
            return Ok(local);
        }
        // Another member was first, or MySQL has the name in another case.
        let found = self.database.query(sql("SELECT username FROM users WHERE username = ?").bind(local)).await?;
        Ok(found.first().ok_or(Denied::UnknownUser)?.text("username")?.to_string())
    }

    /// The hash of a random password. One that `replaces` a password ends the tokens of official members too.
    pub(crate) async fn unknown_password(&self, replaces: bool, asker: Asker) -> Result<String, Denied> {
        self.passwords.hash(&format!("{:032x}", rand::random::<u128>()), replaces, asker).await
    }

    /// Grants the `roles` of the user's groups.
    async fn grant_groups(&self, user: &str, roles: &[String]) -> Result<(), DatabaseError> {
        if roles.is_empty() {
            return Ok(());
        }
        let held = self.held_roles(user).await?;
        for role in BTreeSet::from_iter(roles).into_iter().filter(|role| !held.contains(role.as_str())) {
            self.change_role("role.grant", "INSERT INTO roles (username, role) VALUES (?, ?)", user, role).await?;
        }
        Ok(())
    }

    /// Revokes the roles that belong to groups, except the `roles` of the user's groups. Other roles of the user stay.
    pub(crate) async fn revoke_lost_groups(
        &self,
        settings: &LdapSettings,
        user: &str,
        roles: &[String],
    ) -> Result<(), DatabaseError> {
        let of_groups = settings.groups.iter().map(|(role, _)| role);
        let lost: BTreeSet<_> = of_groups.filter(|role| !roles.contains(role)).collect();
        if lost.is_empty() {
            return Ok(());
        }
        let held = self.held_roles(user).await?;
        for role in lost.into_iter().filter(|role| held.contains(role.as_str())) {
            self.change_role("role.revoke", "DELETE FROM roles WHERE username = ? AND role = ?", user, role).await?;
        }
        Ok(())
    }

    async fn held_roles(&self, user: &str) -> Result<BTreeSet<Arc<str>>, DatabaseError> {
        let rows = self.database.query(sql("SELECT role FROM roles WHERE username = ?").bind(user)).await?;
        rows.iter().map(|row| row.text("role")).collect()
    }

    /// Runs a statement about a user and a role, and writes `action` to the audit log.
    async fn change_role(
        &self,
        action: &'static str,
        statement: &'static str,
        user: &str,
        role: &str,
    ) -> Result<(), DatabaseError> {
        match self
            .accounts
            .write(vec![ChangeSubject::User(user.into())], vec![sql(statement).bind(user).bind(role)])
            .await
        {
            Ok(_) => audit::done(action, format_args!("{role} of {user}, by its group")),
            Err(DatabaseError::Duplicate(_)) => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }
}

/// The name under which the wrong passwords of an entry count. No login has such a name.
fn of_entry(dn: &str) -> String {
    format!("{PREFIX}{dn}")
}

/// A login that is under way.
struct LoginAttempt<'a> {
    auth: &'a Auth,
    asker: Asker,
}

impl directory::LoginContext for LoginAttempt<'_> {
    async fn take_turn(&self, dn: &str) -> bool {
        self.auth.passwords.take_turn(&of_entry(dn), self.asker).await.is_ok()
    }

    fn known_like(&self, names: &[String]) -> Vec<String> {
        let wanted = Vec::from_iter(names.iter().map(|name| folded(name)));
        let is_like = |local: &str| local.strip_prefix(PREFIX).is_some_and(|name| wanted.contains(&folded(name)));
        let like = self.auth.accounts.names(is_like);
        let mut known = Vec::from_iter(like.iter().filter_map(|local| local.strip_prefix(PREFIX)).map(str::to_owned));
        known.sort_by_key(|known| names.iter().position(|name| name == known).unwrap_or(usize::MAX));
        known
    }
}

impl LdapLogins {
    pub(crate) fn new(settings: LdapSettings) -> Self {
        LdapLogins { settings, asking: Budget::new(AT_ONCE), recent: Mutex::default(), log: Seldom::every(LOG_PERIOD) }
    }

    /// The person with this name and password. Only the log gets the cause of a failure.
    async fn ask(&self, name: &str, password: &str, attempt: LoginAttempt<'_>) -> Result<DirectoryUser, Denied> {
        let mut place = self.asking.open(attempt.asker);
        if !place.grow_within(1, PATIENCE).await {
            return Err(Denied::Failed("too many logins at once".to_owned()));
        }
        match directory::verify(&self.settings, name, password, &attempt).await {
            Ok(BindResult::Right(person)) => Ok(person),
            Ok(BindResult::NotAsked) => Err(Denied::Failed(TOO_MANY_GUESSES.to_owned())),
            Ok(BindResult::Wrong(why)) => {
                if self.log.is_due() {
                    info!(user = ?name, ?why, "the LDAP directory rejected a login");
                }
                Err(Denied::UnknownUser)
            }
            Err(why) => {
                if self.log.is_due() {
                    warn!(?why, "the LDAP directory is unavailable, so only local users can log in");
                }
                Err(Denied::Failed(
                    "the LDAP directory is unavailable; see the log of the node for the cause".to_owned(),
                ))
            }
        }
    }
}
