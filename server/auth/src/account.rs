//! A user's password hash and the permissions of its roles, and the rules that decide what they allow.
//!
//! A permission has a pattern, in which a star stands for any text ([`crate::resource`]). Nacos reads a pattern as a
//! regular expression. Tandem does so too only if the operator has allowed that.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use tandem_common::telemetry::logs::Seldom;
use tandem_settings::exceptions::Allowance;
use tracing::warn;

use super::account_cache::StoredPassword;
use super::passwords::DEFAULT_HASH;
use super::permission_regex;
use super::resource::{self, Action, ResourceKind};
use super::role::{Permission, Role};
use super::tables::ByName;

/// The role of administrators, who need no permissions.
pub const ADMIN: &str = "ROLE_ADMIN";

static REGEX_WARNING_LIMIT: Seldom = Seldom::every(Duration::from_secs(30));

/// A user's password hash, and all permissions of its roles.
#[derive(Default, Clone, PartialEq)]
pub(crate) struct Account {
    /// The BCrypt hash of the password.
    pub(crate) password_hash: Arc<str>,
    /// When the password replaced another one, in seconds since the epoch. 0 if that is not known.
    pub(crate) password_changed_s: i64,
    /// Whether the user has the role [`ADMIN`].
    pub(crate) is_admin: bool,
    roles: Vec<Role>,
    /// Whether the account gives access only to the data in namespaces, and not to users, settings or members.
    is_limited_to_data: bool,
    /// Whether the patterns of permissions also count as regular expressions.
    allows_regex: bool,
}

impl fmt::Debug for Account {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Account").field("is_admin", &self.is_admin).finish_non_exhaustive()
    }
}

impl Account {
    /// Creates the account of a user that has the roles with these names.
    pub(crate) fn new(password: StoredPassword, role_names: &[Arc<str>], all_roles: &ByName<Role>) -> Self {
        let roles = role_names.iter().filter_map(|name| all_roles.get(name));
        Account {
            password_hash: password.hash,
            password_changed_s: password.changed_s,
            is_admin: role_names.iter().any(|name| **name == *ADMIN),
            roles: roles.filter(|role| !role.is_empty()).cloned().collect(),
            is_limited_to_data: false,
            allows_regex: false,
        }
    }

    pub(crate) fn with_regex(self, allows_regex: bool) -> Self {
        Account { allows_regex, ..self }
    }

    /// Returns this account without any access beyond the data in namespaces. An administrator keeps only the
    /// permissions of its other roles.
    pub(crate) fn limited_to_data(&self) -> Self {
        Account { is_admin: false, is_limited_to_data: true, ..self.clone() }
    }

    /// As [`Account::limited_to_data`], but an administrator keeps access to all that data.
    pub(crate) fn limited_to_data_keeping_admin_access(&self) -> Self {
        let mut account = self.limited_to_data();
        if self.is_admin {
            account.roles.push(Role::new(vec![Permission::new("*:*:*", "rw".into())]));
        }
        account
    }

    /// Whether the password hash is the one in the schemas of Nacos.
    pub(crate) fn has_default_hash(&self) -> bool {
        *self.password_hash == *DEFAULT_HASH
    }

    /// Whether any permission concerns this namespace.
    pub(crate) fn has_permission_in(&self, namespace: &str) -> bool {
        if self.is_admin {
            return true;
        }
        // In patterns, the default namespace is the empty text, and not `public`.
        let namespace = resource::namespace(namespace);
        self.permissions_in(Some(namespace)).any(|permission| {
            if resource::is_match(resource::namespace_part(&permission.pattern), namespace) {
                return true;
            }
            self.allows_regex && permission.regex_covers_any_in(namespace)
        })
    }

    /// Whether the user may access a resource.
    pub(crate) fn may(&self, resource: &str, action: Action) -> bool {
        if self.is_limited_to_data && !resource::is_namespaced(resource) {
            return false;
        }
        if self.is_admin {
            return true;
        }
        // The endpoint itself checks that the password is the user's own.
        if resource == resource::PASSWORD {
            return true;
        }
        if resource.starts_with(resource::ADMIN_ONLY_PREFIX) {
            return false;
        }
        self.permissions_to(action, Some(resource::namespace_part(resource))).any(|permission| {
            if resource::covers(&permission.pattern, resource) {
                return true;
            }
            self.allows_regex && permission.regex_covers(resource)
        })
    }

    /// Whether one permission covers all resources of a kind in a namespace.
    ///
    /// Regular expressions do not count here. A regular expression could match the stars in the name of "all resources" without
    /// matching every resource.
    pub(crate) fn may_all(&self, kind: ResourceKind, namespace: &str, action: Action) -> bool {
        if self.is_admin {
            return true;
        }
        let all = resource::all_of(kind, namespace);
        let mut permissions = self.permissions_to(action, Some(resource::namespace_part(&all)));
        permissions.any(|permission| resource::covers(&permission.pattern, &all))
    }

    /// Whether any permission can cover a resource of this kind. Without a namespace, any namespace counts.
    pub(crate) fn may_some(&self, kind: ResourceKind, namespace: Option<&str>, action: Action) -> bool {
        if self.is_admin {
            return true;
        }
        self.permissions_to(action, namespace.map(resource::namespace)).any(|permission| {
            let pattern = &permission.pattern;
            if resource::can_cover(pattern, kind, namespace) {
                return true;
            }
            // Reading the pattern as a regular expression can only add namespaces. The kind is always read literally.
            let Some(namespace) = namespace else { return false };
            self.allows_regex && resource::can_cover(pattern, kind, None) && permission.regex_covers_any_in(namespace)
        })
    }

    /// Logs a warning if a denial may be due to a permission that was written as a regular expression.
    pub(crate) fn warn_of_ignored_regex(&self, user: &str, action: Action) {
        if self.allows_regex {
            return;
        }
        let mut patterns = self.permissions_to(action, None).map(|permission| &permission.pattern);
        let Some(pattern) = patterns.find(|pattern| permission_regex::looks_like_regex(pattern)) else { return };
        if REGEX_WARNING_LIMIT.is_due() {
            // This is the line of the settings that allows regular expressions, and nothing else.
            let setting = Allowance::RegexPermissions.line(&[]);
            warn!(
                "refused: the permission {pattern:?} of the user {user:?} is a regular expression, but only the \
                 wildcard * is supported; to allow regular expressions, add {setting}"
            );
        }
    }

    /// Returns the permissions that can concern a namespace. Without a namespace, it returns all permissions.
    fn permissions_in<'a>(&'a self, namespace: Option<&'a str>) -> impl Iterator<Item = &'a Permission> {
        // A regular expression can concern any namespace.
        let namespace = if self.allows_regex { None } else { namespace };
        self.roles.iter().flat_map(move |role| role.permissions_in(namespace))
    }

    /// Returns the permissions for an action that can concern a namespace.
    fn permissions_to<'a>(
        &'a self,
        action: Action,
        namespace: Option<&'a str>,
    ) -> impl Iterator<Item = &'a Permission> {
        self.permissions_in(namespace).filter(move |permission| permission.action.contains(action.letter()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn account(is_admin: bool, permissions: &[(&str, &str)]) -> Account {
        let permission = |(resource, action): &(&str, &str)| Permission::new(resource, (*action).into());
        Account { is_admin, roles: vec![Role::new(permissions.iter().map(permission).collect())], ..Account::default() }
    }

    #[test]
    fn only_stars_cover_a_whole_namespace() {
        for (pattern, covers_all) in [
            ("dev:*:*", true),
            ("*:*:naming/*", true),
            ("dev:G:*", false),
            ("dev:*:naming/a*", false),
            ("dev:*:config/*", false),
            ("dev:[^S].*:*", false),
            ("test:*:*", false),
        ] {
            let user = account(false, &[(pattern, "r")]).with_regex(true);
            assert_eq!(user.may_all(ResourceKind::Service, "dev", Action::Read), covers_all, "{pattern}");
            assert!(!user.may_all(ResourceKind::Service, "dev", Action::Write), "{pattern}");
        }
    }

    #[test]
    fn permissions_allow_the_same_as_in_nacos() {
        use Action::{Read, Write};
        let admin = account(true, &[]);
        let user = account(false, &[("dev:*:*", "r"), (":*:*", "rw"), ("console/*", "rw"), ("naming/switches", "w")]);
        for (resource, action, is_allowed) in [
            ("dev:G:config/a", Read, true),
            ("dev:G:config/a", Write, false),
            (":G:naming/s", Write, true),
            ("test:G:naming/s", Read, false),
            ("naming/switches", Write, true),
            ("console/users", Read, false),
            ("console/user/password", Write, true),
        ] {
            assert_eq!(user.may(resource, action), is_allowed, "{resource}");
            assert!(admin.may(resource, action), "{resource}");
        }
    }
}
