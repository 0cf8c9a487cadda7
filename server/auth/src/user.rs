//! The authenticated sender of a request, and the permission checks that adapters and services make on it.

use std::fmt;
use std::sync::Arc;

use crate::account::Account;
use crate::denied::{Denied, not_allowed};
use crate::resource::{self, Action, ResourceKind};
use crate::verified_token::VerifiedToken;

/// An authenticated user, with the permissions that it had when it was authenticated.
#[derive(Clone)]
pub struct User {
    /// The user name.
    pub name: String,
    /// The token of the request. `None` if the request had a password.
    pub(crate) token: Option<Arc<VerifiedToken>>,
    /// Whether a caller that is no operator has logged in with the default password. Only a node without authentication
    /// accepts that.
    pub(crate) is_public_login: bool,
    pub(crate) account: Arc<Account>,
}

impl fmt::Debug for User {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("User").field("name", &self.name).finish_non_exhaustive()
    }
}

impl User {
    /// Returns the user that a token names.
    pub(crate) fn of_token(token: Arc<VerifiedToken>, account: Arc<Account>) -> Self {
        User { name: token.claims.sub.clone(), is_public_login: token.claims.open, token: Some(token), account }
    }

    /// Whether the user has the role `ROLE_ADMIN`.
    pub fn is_admin(&self) -> bool {
        self.account.is_admin
    }

    /// Whether the user still has the default password, which is publicly known.
    pub fn has_default_password(&self) -> bool {
        self.is_public_login || self.account.has_default_hash()
    }

    /// Whether the user still exists. The token of a deleted user authenticates a user without any permission.
    pub fn exists(&self) -> bool {
        !self.account.password_hash.is_empty()
    }

    /// Whether both users have the same token, password and permissions.
    pub fn is_same(&self, other: &User) -> bool {
        self.token_text() == other.token_text() && self.account == other.account
    }

    fn token_text(&self) -> Option<&str> {
        self.token.as_ref().map(|token| &*token.text)
    }

    /// Whether any permission of the user concerns this namespace.
    pub fn has_permission_in(&self, namespace: &str) -> bool {
        self.account.has_permission_in(namespace)
    }

    /// Whether the user may access a resource. Unlike [`User::check`], this records nothing, so it suits filtering a list.
    pub fn may(&self, resource: &str, action: Action) -> bool {
        self.account.may(resource, action)
    }

    /// Whether one permission covers all resources of a kind in a namespace. A list then needs no check for each entry.
    pub fn may_all(&self, kind: ResourceKind, namespace: &str, action: Action) -> bool {
        self.account.may_all(kind, namespace, action)
    }

    /// Whether the user may access at least one resource of a kind. Without a namespace, any namespace counts.
    pub fn may_some(&self, kind: ResourceKind, namespace: Option<&str>, action: Action) -> bool {
        self.account.may_some(kind, namespace, action)
    }

    /// Checks that the user may access a resource, and records a denial in the audit log.
    ///
    /// # Errors
    /// [`Denied::NotAllowed`].
    pub fn check(&self, resource: &str, action: Action) -> Result<(), Denied> {
        if self.may(resource, action) {
            return Ok(());
        }
        Err(self.deny(resource, action))
    }

    /// Checks [`User::may_some`], and records a denial in the audit log.
    ///
    /// # Errors
    /// [`Denied::NotAllowed`].
    pub fn check_some(&self, kind: ResourceKind, namespace: Option<&str>, action: Action) -> Result<(), Denied> {
        if self.may_some(kind, namespace, action) {
            return Ok(());
        }
        let all_of_kind = resource::all_of(kind, namespace.unwrap_or("*"));
        Err(self.deny(&all_of_kind, action))
    }

    fn deny(&self, resource: &str, action: Action) -> Denied {
        self.account.warn_of_ignored_regex(&self.name, action);
        not_allowed(resource, action)
    }
}
