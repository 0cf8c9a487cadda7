//! Issues tokens, and decides what a signed token is still worth.
//!
//! | the token | counts |
//! |---|---|
//! | of this program, sealed by the user's password | until the password changes, the user is deleted, or it logs out |
//! | of an official node or an earlier release, without a seal | unless it was issued before the password changed |
//! | without a seal, signed with a public key | for services and configurations alone, by the user's permissions |
//! | of a user whom the LDAP directory no longer has | not at all |
//!
//! Applications often log in as the administrator. So that an upgrade logs none of them out, the last row gives an
//! administrator all services and configurations while such tokens can be genuine: for one lifetime of a token after
//! another kind of member was seen, and after a start with a password that this release has not set.

use std::collections::HashMap;
use std::fmt;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, OnceLock};

use futures::future::BoxFuture;
use parking_lot::Mutex;
use tandem_common::clock::now_ms;
use tandem_common::telemetry::audit;

use super::account::Account;
use super::passwords::{self, DEFAULT_HASH};
use super::token::TokenClaims;
use super::verified_token::VerifiedToken;
use super::{Auth, Denied, User};

/// Maximum number of logouts whose tokens have not expired yet.
pub const LOGOUTS_MAX: usize = 10_000;

/// The logouts of all members.
pub trait Logouts: fmt::Debug + Send + Sync {
    /// Whether the login with this id has ended.
    fn contains(&self, login: &str) -> bool;
    /// Ends a login whose token expires at this time, seconds since the epoch. The error says why it is not stored.
    fn add<'a>(&'a self, login: &'a str, expires_s: i64) -> BoxFuture<'a, Result<(), String>>;
}

#[derive(Debug)]
pub(crate) struct SessionState {
    /// Seals in the place of the default password, which everybody knows.
    secret: [u8; 32],
    started_s: i64,
    /// When a member that issues tokens without a seal was last seen, seconds since the epoch.
    unsealed_s: AtomicI64,
    shared: OnceLock<Arc<dyn Logouts>>,
    /// The logouts that the other members could not be told of, with their expiry.
    logouts: Mutex<HashMap<String, i64>>,
}

impl SessionState {
    pub(crate) fn new() -> Self {
        let (unsealed_s, shared, logouts) = Default::default();
        SessionState { secret: rand::random(), started_s: now_ms() / 1000, unsealed_s, shared, logouts }
    }

    fn has_ended(&self, login: &str) -> bool {
        self.logouts.lock().contains_key(login) || self.shared.get().is_some_and(|it| it.contains(login))
    }
}

impl Auth {
    /// A token for a user, and how many seconds a new one is valid. A token is no way to get a later one.
    pub fn token(&self, user: &User) -> (String, i64) {
        self.issue(user, None)
    }

    /// As [`Auth::token`], for a login that [`Auth::log_out`] can end.
    pub fn session(&self, user: &User) -> (String, i64) {
        self.issue(user, Some(format!("{:032x}", rand::random::<u128>())))
    }

    fn issue(&self, user: &User, sid: Option<String>) -> (String, i64) {
        let tokens = self.tokens.read();
        if let Some(token) = &user.token {
            return (token.text.to_string(), tokens.valid_seconds);
        }
        audit::admitted("login", &user.name);
        let claims = TokenClaims { sid, open: user.is_open, ..tokens.new_claims(&user.name, now_ms()) };
        let pwd = claims.seal(self.secret_of(&user.account, tokens.is_key_public));
        (tokens.sign_claims(&TokenClaims { pwd, ..claims }), tokens.valid_seconds)
    }

    fn secret_of<'a>(&'a self, account: &'a Account, is_key_public: bool) -> &'a [u8] {
        if is_key_public && *account.password == *DEFAULT_HASH {
            &self.sessions.secret
        } else {
            account.password.as_bytes()
        }
    }

    /// The user of a token.
    pub(crate) async fn bearer(&self, token: &str) -> Result<User, Denied> {
        let claims = self.tokens.read().valid_claims(token, now_ms())?;
        audit::identified(&claims.sub);
        let mut account = self.accounts.get(&claims.sub).await.map(|account| self.worth(&claims, account));
        if !matches!(account, Some(Ok(_))) {
            // Another member may just have created the user, or changed its password.
            self.accounts.catch_up(&claims.sub).await;
            account = self.accounts.in_memory(&claims.sub).map(|account| self.worth(&claims, account));
        }
        // A deleted user has no permission left, although the token is still valid.
        let account = account.transpose()?.unwrap_or_else(|| Arc::new(Account::default().for_data(false)));
        Ok(User { name: claims.sub.clone(), is_open: claims.open, token: Some(claims), account })
    }

    /// The rights that a token has in this account.
    fn worth(&self, claims: &VerifiedToken, account: Arc<Account>) -> Result<Arc<Account>, Denied> {
        let (is_key_public, valid_s) = {
            let tokens = self.tokens.read();
            (tokens.is_key_public, tokens.valid_seconds)
        };
        if claims.open && self.is_enabled.load(Ordering::Relaxed)
            || account.is_suspended()
            || claims.sid.as_deref().is_some_and(|login| self.sessions.has_ended(login))
        {
            return Err(Denied::TokenExpired);
        }
        let is_current = match &claims.pwd {
            Some(_) if claims.is_sealed_by(self.secret_of(&account, is_key_public)) => return Ok(account),
            // Only the member that issued it has the secret.
            Some(_) => is_key_public && *account.password == *DEFAULT_HASH,
            None => claims.exp.saturating_sub(valid_s) >= account.changed_s,
        };
        match (is_current, is_key_public) {
            (false, _) => Err(Denied::TokenExpired),
            (true, false) => Ok(account),
            (true, true) => {
                let started_s = passwords::changed_s(&account.password).map_or(self.sessions.started_s, |_| 0);
                let genuine_s = started_s.max(self.sessions.unsealed_s.load(Ordering::Relaxed));
                Ok(Arc::new(account.for_data(now_ms() / 1000 <= genuine_s.saturating_add(valid_s))))
            }
        }
    }

    /// A user with its present rights, whether its token has expired or not. `None` if its access was ended.
    pub fn renewed(&self, user: &User) -> Option<User> {
        if let Some(token) = &user.token {
            return self.holder_of(&token.text);
        }
        let account =
            self.accounts.in_memory(&user.name).filter(|account| account.password == user.account.password)?;
        Some(User { account, ..user.clone() })
    }

    /// The user of a token with its present rights, whether the token has expired or not.
    pub fn holder_of(&self, token: &str) -> Option<User> {
        let claims = self.tokens.read().claims(token)?;
        let account = self.worth(&claims, self.accounts.in_memory(&claims.sub)?).ok()?;
        Some(User { name: claims.sub.clone(), is_open: claims.open, token: Some(claims), account })
    }

    /// A number that grows with every change of a user, a role, a permission or the settings.
    pub fn revision(&self) -> u64 {
        self.accounts.revision()
    }

    /// Records that a running member issues tokens without a seal.
    pub fn note_unsealed_member(&self) {
        self.sessions.unsealed_s.store(now_ms() / 1000, Ordering::Relaxed);
    }

    /// From now on, logouts reach the other members.
    pub fn share_logouts(&self, logouts: Arc<dyn Logouts>) {
        self.sessions.shared.get_or_init(|| logouts);
    }

    /// Ends the login that the user's token belongs to. If replication fails, the logout holds at this node only.
    pub async fn log_out(&self, user: &User) {
        let Some(TokenClaims { sid: Some(login), exp, .. }) = user.token.as_deref().map(|token| &**token) else {
            return;
        };
        audit::admitted("logout", &user.name);
        let Some(shared) = self.sessions.shared.get() else { return self.log_out_here(login, *exp) };
        if let Err(why) = shared.add(login, *exp).await {
            tracing::warn!(why, user = user.name, "the logout takes effect only on this node");
            self.log_out_here(login, *exp);
        }
    }

    fn log_out_here(&self, login: &str, expires_s: i64) {
        let mut logouts = self.sessions.logouts.lock();
        logouts.retain(|_, expires_s| *expires_s >= now_ms() / 1000);
        if logouts.len() < LOGOUTS_MAX {
            logouts.insert(login.to_owned(), expires_s);
        }
    }
}
