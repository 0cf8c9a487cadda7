//! A user with the permissions of its roles, and what they allow.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use tandem_common::telemetry::logs::Seldom;
use tandem_settings::exceptions::Allowance;
use tracing::warn;

use super::account_cache::StoredPassword;
use super::permission_regex;
use super::resource::{self, Action, ResourceKind};
use super::role::{self, Permission, Role};
use super::tables::ByName;

/// The role of administrators, who need no permissions.
pub const ADMIN: &str = "ROLE_ADMIN";

static NEEDS_EXPRESSIONS: Seldom = Seldom::every(Duration::from_secs(30));

/// A user with all permissions of its roles.
#[derive(Default, Clone, PartialEq)]
pub(crate) struct Account {
    /// BCrypt hash.
    pub(crate) password: Arc<str>,
    /// Whether the user has the role [`ADMIN`].
    pub(crate) is_admin: bool,
    roles: Vec<Role>,
    /// When the password replaced another one, seconds since the epoch. 0 if that is not known.
    pub(crate) changed_s: i64,
    /// Whether the permissions count for services and configurations alone.
    is_for_data: bool,
    /// Whether permissions are regular expressions too.
    has_expressions: bool,
}

impl fmt::Debug for Account {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Account").field("is_admin", &self.is_admin).finish_non_exhaustive()
    }
}

impl Account {
    /// The account of a user that has the `held` ones of these roles.
    pub(crate) fn new(password: StoredPassword, held: Option<&Vec<Arc<str>>>, roles: &ByName<Role>) -> Self {
        let held = held.map_or(&[][..], Vec::as_slice);
        Account {
            password: password.hash,
            is_admin: held.iter().any(|role| **role == *ADMIN),
            roles: held.iter().filter_map(|name| roles.get(name)).filter(|role| !role.is_empty()).cloned().collect(),
            changed_s: password.changed_s,
            is_for_data: false,
            has_expressions: false,
        }
    }

    pub(crate) fn with_expressions(self, has_expressions: bool) -> Self {
        Account { has_expressions, ..self }
    }

    /// Whether any permission concerns this namespace. A pattern begins with the namespace.
    pub(crate) fn has_permission_in(&self, namespace: &str) -> bool {
        let concerns = |given: &Permission| {
            resource::is_match(given.resource.split(':').next().unwrap_or_default(), resource::namespace(namespace))
                || self.has_expressions && given.expression.reaches(&given.resource, namespace)
        };
        self.is_admin || self.permissions_in(Some(resource::namespace(namespace))).any(concerns)
    }

    /// Whether the user may do this.
    pub(crate) fn may(&self, resource: &str, action: Action) -> bool {
        if self.is_for_data && resource::parts(resource).is_none() {
            return false;
        }
        if self.is_admin || resource == resource::PASSWORD {
            return true;
        }
        let covers = |it: &Permission| {
            resource::covers(&it.resource, resource)
                || self.has_expressions && it.expression.covers(&it.resource, resource)
        };
        !resource.starts_with(resource::CONSOLE)
            && self.permissions_to(action, Some(role::first_part(resource))).any(covers)
    }

    /// Whether one permission covers everything of a kind in a namespace. Only a star matches the stars in that name, but a
    /// regular expression might do so without covering all.
    pub(crate) fn may_all(&self, kind: ResourceKind, namespace: &str, action: Action) -> bool {
        let all = resource::of(namespace, "", kind, "");
        let mut permissions = self.permissions_to(action, Some(role::first_part(&all)));
        self.is_admin || permissions.any(|permission| resource::covers(&permission.resource, &all))
    }

    pub(crate) fn may_some(&self, kind: ResourceKind, namespace: Option<&str>, action: Action) -> bool {
        let reaches = |it: &Permission| {
            resource::reaches(&it.resource, kind, namespace)
                || self.has_expressions
                    && resource::reaches(&it.resource, kind, None)
                    && namespace.is_some_and(|namespace| it.expression.reaches(&it.resource, namespace))
        };
        self.is_admin || self.permissions_to(action, namespace.map(resource::namespace)).any(reaches)
    }

    /// Tells the operator if a denial may be due to a regular expression that does not count.
    pub(crate) fn explain_denial(&self, user: &str, action: Action) {
        let meant = self
            .permissions_to(action, None)
            .find(|it| !self.has_expressions && permission_regex::is_meant(&it.resource));
        if let Some(permission) = meant.filter(|_| NEEDS_EXPRESSIONS.is_due()) {
            let (resource, line) = (&permission.resource, Allowance::RegexPermissions.line(&[]));
            warn!(
                "refused: the permission {resource:?} of the user {user:?} is a regular expression, but only the \
                 wildcard * is supported; to allow regular expressions, add {line}"
            );
        }
    }

    /// The permissions that can concern a namespace. A regular expression can concern any.
    fn permissions_in<'a>(&'a self, namespace: Option<&'a str>) -> impl Iterator<Item = &'a Permission> {
        self.roles.iter().flat_map(move |role| role.permissions_in(namespace.filter(|_| !self.has_expressions)))
    }

    fn permissions_to<'a>(
        &'a self,
        action: Action,
        namespace: Option<&'a str>,
    ) -> impl Iterator<Item = &'a Permission> {
        self.permissions_in(namespace).filter(move |it| it.action.contains(action.letter()))
    }

    /// The account without any right beyond services and configurations. An administrator keeps all of those, or none.
    pub(crate) fn for_data(&self, keeps_all: bool) -> Self {
        let mut account = Account { is_admin: false, is_for_data: true, ..self.clone() };
        account
            .roles
            .extend((self.is_admin && keeps_all).then(|| Role::new(vec![Permission::new("*:*:*", "rw".into())])));
        account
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
            let user = account(false, &[(pattern, "r")]).with_expressions(true);
            assert_eq!(user.may_all(ResourceKind::Service, "dev", Action::Read), covers_all, "{pattern}");
            assert!(!user.may_all(ResourceKind::Service, "dev", Action::Write), "{pattern}");
        }
    }

    #[test]
    fn rights_are_those_of_official_nodes() {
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
