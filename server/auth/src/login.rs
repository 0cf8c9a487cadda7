//! Authenticates a request by its token or its password.
//!
//! The default password of Nacos is publicly known. So it is accepted only from operators, or at a node without
//! authentication. A login with it by anybody else is called a *public login*.

use futures::FutureExt as _;
use tandem_common::budget::Asker;
use tandem_common::telemetry::{audit, metrics};
use tandem_settings::exceptions::Allowance;
use tracing::warn;

use crate::passwords::is_default_password;
use crate::{Auth, DEFAULT_USER, Denied, NAME_BYTES_MAX, User, ldap};

/// The token or the password of a request. If a request has both, only the token counts.
#[derive(Clone, Copy)]
pub struct Credentials<'a> {
    /// The token from an earlier login.
    pub token: Option<&'a str>,
    /// The user name and the password.
    pub login: Option<(&'a str, &'a str)>,
    /// The caller's address, by which rate limits count.
    pub asker: Asker,
    /// Whether the caller is an operator: a member of the cluster, or a trusted address.
    pub is_operator: bool,
}

impl Auth {
    /// Authenticates a request, and records a failure in the audit log.
    ///
    /// # Errors
    /// When the credentials are missing or wrong, or cannot be checked.
    pub async fn identify(&self, credentials: Credentials<'_>) -> Result<User, Denied> {
        if let Some(token) = credentials.token {
            let user = self.authenticate_token(token).await;
            return user.inspect_err(|denied| audit::denied("token", "", denied));
        }
        let Some((name, password)) = credentials.login else {
            return Err(Denied::UnknownUser);
        };
        audit::identified(name);
        let user = self.log_in(name, password, credentials).await;
        metrics::login(user.is_ok());
        user.inspect_err(|denied| audit::denied("login", name, denied))
    }

    /// Authenticates a login at an API that needs no authentication.
    ///
    /// Some clients do not start when their login fails, so the default password is accepted from every host here. The
    /// token of such a login is worthless at every API that needs authentication.
    ///
    /// # Errors
    /// As for [`Auth::identify`].
    pub async fn identify_at_open_api(&self, credentials: Credentials<'_>) -> Result<User, Denied> {
        let mut user = self.identify(Credentials { is_operator: true, ..credentials }).await?;
        if credentials.token.is_none()
            && let Some((name, password)) = credentials.login
            && self.is_public_login(name, password, credentials)
        {
            user.is_public_login = true;
        }
        Ok(user)
    }

    /// Whether the default user logs in with the default password, and the caller is not trusted with it.
    fn is_public_login(&self, name: &str, password: &str, credentials: Credentials<'_>) -> bool {
        if name != DEFAULT_USER || !is_default_password(password) {
            return false;
        }
        if self.allows(Allowance::DefaultPassword) {
            return false;
        }
        // While the node is about to replace the default password, even operators must not use it.
        !credentials.is_operator || self.lacks_first_password()
    }

    async fn log_in(&self, name: &str, password: &str, credentials: Credentials<'_>) -> Result<User, Denied> {
        if name.len() > NAME_BYTES_MAX {
            return Err(Denied::UnknownUser);
        }
        match &self.ldap {
            // This future is large. Boxing it keeps the futures of all other requests small.
            Some(ldap) => self.log_in_with_ldap(ldap, name, password, credentials).boxed().await,
            None => self.log_in_locally(name, password, credentials).await,
        }
    }

    /// Checks a password against the table `users`.
    pub(crate) async fn log_in_locally(
        &self,
        name: &str,
        password: &str,
        credentials: Credentials<'_>,
    ) -> Result<User, Denied> {
        let account = self.accounts.get(name).await;
        let hash = account.as_ref().map(|account| &*account.password_hash);
        let is_right = self.passwords.verify(name, hash, password, credentials.asker).await?;
        let Some(account) = account else {
            return Err(Denied::UnknownUser);
        };
        if !is_right {
            return Err(Denied::UnknownUser);
        }
        // Nacos gives the default password to the local user that it creates for an LDAP user.
        if ldap::is_ldap_user(name) && is_default_password(password) {
            self.warn_of_default_password(name, credentials.asker, "; give this previous LDAP user a password");
            return Err(Denied::UnknownUser);
        }
        let is_public_login = self.is_public_login(name, password, credentials);
        if is_public_login && self.is_enabled() {
            let advice = format!(
                " and which is accepted only from members and trusted addresses; set tandem.auth.password to another \
                 password, or add {}",
                Allowance::DefaultPassword.line(&self.allowances)
            );
            self.warn_of_default_password(name, credentials.asker, &advice);
            return Err(Denied::UnknownUser);
        }
        Ok(User { name: name.to_owned(), token: None, is_public_login, account })
    }

    fn warn_of_default_password(&self, name: &str, caller: Asker, advice: &str) {
        if self.warning_limit.is_due() {
            let address = caller.address;
            warn!(%address, "refused: the user {name:?} still has the default password, which is publicly known{advice}");
        }
    }
}
