//! Issues tokens, and decides which permissions a token with a valid signature still has.
//!
//! Tandem *seals* each token: it adds a MAC whose key is the user's password hash. A sealed token is valid until the
//! password changes, the user is deleted, or the user logs out.
//!
//! The tokens of Nacos and of earlier releases have no seal. Such a token is valid unless it was issued before the password
//! changed. If the cluster's key is publicly known, anybody could have forged the token. It then gives access only to the
//! data in namespaces, by the permissions of the user's roles.
//!
//! Applications often log in as the administrator, who has no such permissions. So that an upgrade does not lock them out,
//! an administrator's unsealed token gives access to all that data while it can still be genuine. That is for one token
//! lifetime after a member that does not seal was seen, or after a start with a password that Tandem has not hashed.
//!
//! No token is valid for a user whom the LDAP directory no longer has.

use std::collections::HashMap;
use std::fmt;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, OnceLock};

use futures::future::BoxFuture;
use parking_lot::Mutex;
use tandem_common::clock::now_ms;
use tandem_common::telemetry::audit;

use super::account::Account;
use super::token::TokenClaims;
use super::verified_token::VerifiedToken;
use super::{Auth, Denied, User, passwords};

/// The maximum number of logouts whose tokens have not expired yet.
pub const LOGOUTS_MAX: usize = 10_000;

/// The logouts that all members of the cluster share.
pub trait Logouts: fmt::Debug + Send + Sync {
    /// Whether the session with this id has ended.
    fn contains(&self, session_id: &str) -> bool;
    /// Ends a session whose token expires at `expires_s`, in seconds since the epoch. The error says why the logout was
    /// not stored.
    fn add<'a>(&'a self, session_id: &'a str, expires_s: i64) -> BoxFuture<'a, Result<(), String>>;
}

/// What a node needs, besides the accounts, to decide whether a token is still valid.
#[derive(Debug)]
pub(crate) struct SessionState {
    /// Seals tokens when both the cluster's key and the user's password hash are publicly known.
    node_secret: [u8; 32],
    /// When this node started, in seconds since the epoch.
    started_s: i64,
    /// When a member that issues unsealed tokens was last seen, in seconds since the epoch.
    unsealed_member_seen_s: AtomicI64,
    shared_logouts: OnceLock<Arc<dyn Logouts>>,
    /// The logouts that could not be replicated: the expiry time of the token, by session id.
    local_logouts: Mutex<HashMap<String, i64>>,
}

impl SessionState {
    pub(crate) fn new() -> Self {
        SessionState {
            node_secret: rand::random(),
            started_s: now_ms() / 1000,
            unsealed_member_seen_s: AtomicI64::new(0),
            shared_logouts: OnceLock::new(),
            local_logouts: Mutex::default(),
        }
    }

    fn has_logged_out(&self, session_id: &str) -> bool {
        if self.local_logouts.lock().contains_key(session_id) {
            return true;
        }
        self.shared_logouts.get().is_some_and(|logouts| logouts.contains(session_id))
    }

    fn log_out_locally(&self, session_id: &str, expires_s: i64) {
        let mut logouts = self.local_logouts.lock();
        let now_s = now_ms() / 1000;
        logouts.retain(|_, expires_s| *expires_s >= now_s);
        if logouts.len() < LOGOUTS_MAX {
            logouts.insert(session_id.to_owned(), expires_s);
        }
    }

    /// Returns the secret that seals the tokens of an account.
    fn sealing_secret<'a>(&'a self, account: &'a Account, is_key_public: bool) -> &'a [u8] {
        if is_key_public && account.has_default_hash() { &self.node_secret } else { account.password_hash.as_bytes() }
    }

    /// Whether an unsealed token of this account may have been issued by a real member, and not have expired yet.
    fn may_be_genuine(&self, account: &Account, token_lifetime_s: i64) -> bool {
        let mut last_issued_s = self.unsealed_member_seen_s.load(Ordering::Relaxed);
        let is_hashed_by_tandem = passwords::changed_s(&account.password_hash).is_some();
        if !is_hashed_by_tandem {
            last_issued_s = last_issued_s.max(self.started_s);
        }
        now_ms() / 1000 <= last_issued_s.saturating_add(token_lifetime_s)
    }
}

impl Auth {
    /// Returns a token for a user, and the lifetime of new tokens in seconds.
    ///
    /// A user that was authenticated by a token gets the same token back, so a token cannot be used to extend itself.
    pub fn token(&self, user: &User) -> (String, i64) {
        self.issue_token(user, None)
    }

    /// As [`Auth::token`], for a console session that [`Auth::log_out`] can end.
    pub fn session(&self, user: &User) -> (String, i64) {
        let session_id = format!("{:032x}", rand::random::<u128>());
        self.issue_token(user, Some(session_id))
    }

    fn issue_token(&self, user: &User, session_id: Option<String>) -> (String, i64) {
        let signer = self.tokens.read();
        if let Some(token) = &user.token {
            return (token.text.to_string(), signer.valid_seconds);
        }
        audit::admitted("login", &user.name);
        let mut claims =
            TokenClaims { sid: session_id, open: user.is_public_login, ..signer.new_claims(&user.name, now_ms()) };
        claims.pwd = claims.seal(self.sessions.sealing_secret(&user.account, signer.is_key_public));
        (signer.sign_claims(&claims), signer.valid_seconds)
    }

    /// Authenticates a request by its token.
    pub(crate) async fn authenticate_token(&self, token: &str) -> Result<User, Denied> {
        let token = self.tokens.read().verify_unexpired(token, now_ms())?;
        let name = &token.claims.sub;
        audit::identified(name);
        if let Some(account) = self.accounts.get(name).await
            && let Ok(account) = self.account_for_token(&token, account)
        {
            return Ok(User::of_token(token, account));
        }

        // Another member may just have created the user, or changed its password.
        self.accounts.refresh_user(name).await;
        let account = match self.accounts.in_memory(name) {
            Some(account) => self.account_for_token(&token, account)?,
            // The token of a deleted user is still valid, but has no permissions.
            None => Arc::new(Account::default().limited_to_data()),
        };
        Ok(User::of_token(token, account))
    }

    /// Returns the account with the permissions that this token has, or an error if the token was revoked.
    fn account_for_token(&self, token: &VerifiedToken, account: Arc<Account>) -> Result<Arc<Account>, Denied> {
        let claims = &token.claims;
        if claims.open && self.is_enabled() {
            return Err(Denied::TokenExpired);
        }
        if account.is_suspended() {
            return Err(Denied::TokenExpired);
        }
        if claims.sid.as_deref().is_some_and(|session_id| self.sessions.has_logged_out(session_id)) {
            return Err(Denied::TokenExpired);
        }

        let signer = self.tokens.read();
        let is_key_public = signer.is_key_public;
        let lifetime_s = signer.valid_seconds;
        drop(signer);

        if claims.pwd.is_some() {
            if token.is_sealed_by(self.sessions.sealing_secret(&account, is_key_public)) {
                return Ok(account);
            }
            // Another member may have sealed the token with its own secret. The token then counts as unsealed.
            let is_sealed_by_nodes = is_key_public && account.has_default_hash();
            if !is_sealed_by_nodes {
                return Err(Denied::TokenExpired);
            }
        } else {
            let issued_s = claims.exp.saturating_sub(lifetime_s);
            if issued_s < account.password_changed_s {
                return Err(Denied::TokenExpired);
            }
        }

        if !is_key_public {
            return Ok(account);
        }
        if self.sessions.may_be_genuine(&account, lifetime_s) {
            return Ok(Arc::new(account.limited_to_data_keeping_admin_access()));
        }
        Ok(Arc::new(account.limited_to_data()))
    }

    /// Returns a user with its present permissions, even if its token has expired. Returns `None` if the user was deleted,
    /// has logged out, or has another password now.
    pub fn refreshed_user(&self, user: &User) -> Option<User> {
        if let Some(token) = &user.token {
            return self.user_of_token(&token.text);
        }
        let account = self.accounts.in_memory(&user.name)?;
        if account.password_hash != user.account.password_hash {
            return None;
        }
        Some(User { account, ..user.clone() })
    }

    /// Returns the user of a token with its present permissions, even if the token has expired. Returns `None` if the token
    /// is invalid or was revoked.
    pub fn user_of_token(&self, token: &str) -> Option<User> {
        let token = self.tokens.read().verify(token)?;
        let account = self.accounts.in_memory(&token.claims.sub)?;
        let account = self.account_for_token(&token, account).ok()?;
        Some(User::of_token(token, account))
    }

    /// Returns a number that increases with every change of a user, a role, a permission or the settings.
    pub fn revision(&self) -> u64 {
        self.accounts.revision()
    }

    /// Records that a running member issues unsealed tokens.
    pub fn note_unsealed_member(&self) {
        self.sessions.unsealed_member_seen_s.store(now_ms() / 1000, Ordering::Relaxed);
    }

    /// Sets the store through which logouts reach the other members. Only the first call has an effect.
    pub fn share_logouts(&self, logouts: Arc<dyn Logouts>) {
        self.sessions.shared_logouts.get_or_init(|| logouts);
    }

    /// Ends the session that the user's token belongs to. If replication fails, the logout holds only on this node.
    pub async fn log_out(&self, user: &User) {
        let Some(token) = &user.token else { return };
        let Some(session_id) = &token.claims.sid else { return };
        let expires_s = token.claims.exp;
        audit::admitted("logout", &user.name);
        let Some(shared_logouts) = self.sessions.shared_logouts.get() else {
            self.sessions.log_out_locally(session_id, expires_s);
            return;
        };
        if let Err(why) = shared_logouts.add(session_id, expires_s).await {
            tracing::warn!(why, user = user.name, "the logout takes effect only on this node");
            self.sessions.log_out_locally(session_id, expires_s);
        }
    }
}
