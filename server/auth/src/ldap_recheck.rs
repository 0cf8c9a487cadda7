//! Checks periodically that the LDAP directory still has the users that have logged in through it (docs/ldap.md).
//!
//! Each of them has a *local user* in the table `users`. If the directory no longer has the entry, the local user is
//! suspended: its password hash gets a prefix. The prefix changes the password, so it revokes the user's tokens on
//! every member, and it outlasts restarts. The user keeps its roles.
//!
//! When the entry returns, the local user gets a new random password, so that its earlier tokens stay invalid.

use futures::future::BoxFuture;
use tandem_common::budget::Asker;
use tandem_common::telemetry::audit;
use tandem_database::DatabaseError;
use tandem_settings::ldap::LdapSettings;
use tracing::{info, warn};

use super::account::Account;
use super::ldap::{LOCAL_PREFIX, LdapLogins};
use super::passwords::{NewPassword, THIS_NODE};
use super::{Auth, Denied, directory};

/// The beginning of the password hash of a suspended user. No password matches such a hash.
const SUSPENDED: char = '!';

impl Account {
    /// Whether the directory no longer has this user.
    pub(crate) fn is_suspended(&self) -> bool {
        self.password_hash.starts_with(SUSPENDED)
    }
}

impl Auth {
    /// Compares the local users with the directory periodically, until the future is dropped. Without a directory, the future
    /// completes at once.
    pub fn keep_rechecking(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            let Some(LdapLogins { settings, .. }) = &self.ldap else { return };
            loop {
                if let Err(why) = self.recheck(settings).await
                    && self.warning_limit.is_due()
                {
                    warn!(?why, "the users cannot be checked against the LDAP directory, so their tokens stay valid");
                }
                tokio::time::sleep(settings.recheck_period).await;
            }
        })
    }

    async fn recheck(&self, settings: &LdapSettings) -> Result<(), String> {
        let names = self.accounts.names(|name| name.starts_with(LOCAL_PREFIX));
        let users: Vec<_> = names.iter().filter_map(|name| Some((name, self.accounts.in_memory(name)?))).collect();
        if users.is_empty() {
            return Ok(());
        }
        let directory_names: Vec<_> =
            users.iter().map(|(name, _)| name.strip_prefix(LOCAL_PREFIX).unwrap_or(name)).collect();
        let results = directory::look_up(settings, &directory_names).await?;
        for ((name, account), group_roles) in users.iter().zip(results) {
            // If a login has changed the account meanwhile, that login had a newer result from the directory.
            if self.accounts.in_memory(name).as_ref() == Some(account) {
                self.apply_lookup(settings, name, account, group_roles).await.map_err(|error| error.to_string())?;
            }
        }
        Ok(())
    }

    /// Updates a local user. `group_roles` are the roles of its LDAP groups, or `None` if the directory has no entry for it.
    async fn apply_lookup(
        &self,
        settings: &LdapSettings,
        name: &str,
        account: &Account,
        group_roles: Option<Vec<String>>,
    ) -> Result<(), Denied> {
        let Some(group_roles) = group_roles else {
            self.suspend(name, account).await?;
            return Ok(());
        };
        self.reinstate(name, account, THIS_NODE).await?;
        // Only a login grants roles. A grant here could leave a role behind for a user that is being deleted.
        Ok(self.revoke_lost_group_roles(settings, name, &group_roles).await?)
    }

    async fn suspend(&self, name: &str, account: &Account) -> Result<(), DatabaseError> {
        if account.is_suspended() {
            return Ok(());
        }
        let suspended_hash = format!("{SUSPENDED}{}", account.password_hash);
        let is_replaced = self.replace_hash(name, &account.password_hash, &suspended_hash).await?;
        if is_replaced {
            info!(user = ?name, "the LDAP directory no longer has this user, so the user's tokens are revoked");
            audit::done("user.suspend", name);
        }
        Ok(())
    }

    /// Ends the suspension of a user that the directory has again. Other users stay as they are.
    pub(crate) async fn reinstate(&self, name: &str, account: &Account, caller: Asker) -> Result<(), Denied> {
        if !account.is_suspended() {
            return Ok(());
        }
        let hash = self.hash_random_password(NewPassword::Replacement, caller).await?;
        let is_replaced = self.replace_hash(name, &account.password_hash, &hash).await?;
        if is_replaced {
            audit::done("user.reinstate", name);
        }
        Ok(())
    }
}
