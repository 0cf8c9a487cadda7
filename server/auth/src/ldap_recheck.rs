//! Asks the directory periodically about the users that have logged in through it (docs/ldap.md).
//!
//! A user whom the directory no longer has is suspended: its password hash gets a mark. That is a change of the password, so
//! it ends the tokens, console logins and pushes of the user at every member, and outlasts restarts. The user keeps its roles.
//! When the entry returns, the user gets a new random password, so that the former tokens stay void.

use futures::future::BoxFuture;
use tandem_common::budget::Asker;
use tandem_common::telemetry::audit;
use tandem_database::{DatabaseError, sql};
use tandem_settings::ldap::LdapSettings;
use tracing::{info, warn};

use super::account::Account;
use super::change_subject::ChangeSubject;
use super::ldap::{LdapLogins, PREFIX};
use super::passwords::THIS_NODE;
use super::{Auth, Denied, directory};

/// The beginning of the password hash of a suspended user. No password matches such a hash.
const SUSPENDED: char = '!';

impl Account {
    /// Whether the directory no longer has this user.
    pub(crate) fn is_suspended(&self) -> bool {
        self.password.starts_with(SUSPENDED)
    }
}

impl Auth {
    /// Compares the local users with the directory, until it is dropped. Without a directory it returns at once.
    pub fn keep_rechecking(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            let Some(LdapLogins { settings, .. }) = &self.ldap else { return };
            loop {
                if let Err(why) = self.recheck(settings).await
                    && self.warning.is_due()
                {
                    warn!(?why, "the users cannot be checked against the LDAP directory, so their tokens stay valid");
                }
                tokio::time::sleep(settings.recheck_period).await;
            }
        })
    }

    async fn recheck(&self, settings: &LdapSettings) -> Result<(), String> {
        let names = self.accounts.names(|name| name.starts_with(PREFIX));
        let users: Vec<_> = names.iter().filter_map(|name| Some((name, self.accounts.in_memory(name)?))).collect();
        if users.is_empty() {
            return Ok(());
        }
        let entries: Vec<_> = users.iter().map(|(name, _)| name.strip_prefix(PREFIX).unwrap_or(name)).collect();
        let verdicts = directory::look_up(settings, &entries).await?;
        for ((name, account), roles) in users.iter().zip(verdicts) {
            // A login that has changed the account meanwhile has had a later verdict.
            if self.accounts.in_memory(name).as_ref() == Some(account) {
                self.apply_verdict(settings, name, account, roles).await.map_err(|error| error.to_string())?;
            }
        }
        Ok(())
    }

    /// `roles` are those of the groups, or `None` if the directory does not have the user.
    async fn apply_verdict(
        &self,
        settings: &LdapSettings,
        name: &str,
        account: &Account,
        roles: Option<Vec<String>>,
    ) -> Result<(), Denied> {
        let Some(roles) = roles else { return Ok(self.suspend(name, account).await?) };
        self.reinstate(name, account, THIS_NODE).await?;
        // Only a login grants roles. A user that is deleted at this moment must not leave any behind.
        Ok(self.revoke_lost_groups(settings, name, &roles).await?)
    }

    async fn suspend(&self, name: &str, account: &Account) -> Result<(), DatabaseError> {
        if account.is_suspended() {
            return Ok(());
        }
        if self.replace_hash(name, account, &format!("{SUSPENDED}{}", account.password)).await? {
            info!(user = ?name, "the LDAP directory no longer has this user, so the user's tokens are revoked");
            audit::done("user.suspend", name);
        }
        Ok(())
    }

    /// Ends the suspension of a user that the directory has again. Other users stay as they are.
    pub(crate) async fn reinstate(&self, name: &str, account: &Account, asker: Asker) -> Result<(), Denied> {
        if !account.is_suspended() {
            return Ok(());
        }
        let hash = self.unknown_password(true, asker).await?;
        if self.replace_hash(name, account, &hash).await? {
            audit::done("user.reinstate", name);
        }
        Ok(())
    }

    /// Returns false if the user no longer has the hash of this account, because another member was first.
    async fn replace_hash(&self, name: &str, account: &Account, hash: &str) -> Result<bool, DatabaseError> {
        let update = sql("UPDATE users SET password = ? WHERE username = ? AND password = ?");
        let update = update.bind(hash).bind(name).bind(&*account.password);
        let matched = self.accounts.write(vec![ChangeSubject::User(name.into())], vec![update]).await?;
        Ok(matched.first().is_some_and(|rows| *rows > 0))
    }
}
