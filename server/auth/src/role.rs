//! The permissions of a role, indexed by namespace. All users with the role share one copy.

use std::collections::HashMap;
use std::sync::Arc;

use super::permission_regex::PermissionRegex;
use super::resource;

/// A row of the table `permissions`, without its role.
#[derive(Clone, PartialEq)]
pub(crate) struct Permission {
    /// The pattern of the resources, such as `dev:*:*`.
    pub(crate) pattern: Arc<str>,
    /// `r`, `w` or `rw`.
    pub(crate) action: Arc<str>,
    /// Caches the pattern as a regular expression, which is compiled at its first use. Comparisons ignore this field.
    regex: PermissionRegex,
}

impl Permission {
    pub(crate) fn new(pattern: &str, action: Arc<str>) -> Self {
        // Nacos 3 calls the default namespace `public`. In the name of a resource, that namespace is empty.
        let pattern = match pattern.strip_prefix("public") {
            Some(rest) if rest.starts_with(':') => rest,
            _ => pattern,
        };
        Permission { pattern: pattern.into(), action, regex: PermissionRegex::default() }
    }

    /// Returns the only namespace that the pattern can match. `None` if that part of the pattern has a star.
    fn namespace(&self) -> Option<&str> {
        let namespace = resource::namespace_part(&self.pattern);
        if namespace.contains('*') { None } else { Some(namespace) }
    }

    /// Whether the pattern, read as a regular expression, matches a resource.
    pub(crate) fn regex_covers(&self, resource: &str) -> bool {
        self.regex.covers(&self.pattern, resource)
    }

    /// Whether the pattern, read as a regular expression, can match any resource in a namespace.
    pub(crate) fn regex_covers_any_in(&self, namespace: &str) -> bool {
        self.regex.covers_any_in(&self.pattern, namespace)
    }

    /// `None` sorts first, so the permissions with a star in their namespace come before all others.
    fn sort_key(&self) -> (Option<&str>, &str, &str) {
        (self.namespace(), &self.pattern, &self.action)
    }
}

/// The permissions of one role.
#[derive(Clone)]
pub(crate) struct Role {
    /// The permissions with a star in their namespace come first. The others are sorted by namespace.
    permissions: Arc<[Permission]>,
    /// The index of the first permission of each namespace.
    first_index: Arc<HashMap<Box<str>, usize>>,
}

impl PartialEq for Role {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.permissions, &other.permissions) || self.permissions == other.permissions
    }
}

impl Role {
    pub(crate) fn new(mut permissions: Vec<Permission>) -> Self {
        permissions.sort_by(|left, right| left.sort_key().cmp(&right.sort_key()));
        let mut first_index = HashMap::new();
        for (index, permission) in permissions.iter().enumerate() {
            if let Some(namespace) = permission.namespace() {
                first_index.entry(namespace.into()).or_insert(index);
            }
        }
        Role { permissions: permissions.into(), first_index: Arc::new(first_index) }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.permissions.is_empty()
    }

    /// Returns the permissions whose pattern can match this namespace. Without a namespace, it returns all permissions.
    pub(crate) fn permissions_in<'a>(&'a self, namespace: Option<&'a str>) -> impl Iterator<Item = &'a Permission> {
        let star_count = self.permissions.iter().take_while(|permission| permission.namespace().is_none()).count();
        let (with_star, others) = self.permissions.split_at(star_count);
        let matching = match namespace {
            None => others,
            Some(namespace) => self.permissions_of_exactly(namespace),
        };
        with_star.iter().chain(matching)
    }

    fn permissions_of_exactly(&self, namespace: &str) -> &[Permission] {
        let Some(first_index) = self.first_index.get(namespace) else { return &[] };
        let from_first = &self.permissions[*first_index..];
        let count = from_first.iter().take_while(|permission| permission.namespace() == Some(namespace)).count();
        &from_first[..count]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_namespace_has_all_its_permissions_and_those_with_a_star() {
        let role =
            Role::new(["b:2", "a*:1", "c:1", "public:1", "b:1"].map(|it| Permission::new(it, "r".into())).into());
        let found = |namespace| Vec::from_iter(role.permissions_in(namespace).map(|it| &*it.pattern));
        assert_eq!(found(Some("b")), ["a*:1", "b:1", "b:2"]);
        assert_eq!(found(Some("")), ["a*:1", ":1"]);
        assert_eq!(found(Some("bb")), ["a*:1"]);
        assert_eq!(found(None), ["a*:1", ":1", "b:1", "b:2", "c:1"]);
    }
}
