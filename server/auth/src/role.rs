//! The permissions of a role. All its users share them.

use std::collections::HashMap;
use std::sync::Arc;

use super::permission_regex::PermissionRegex;

#[derive(Clone, PartialEq)]
pub(crate) struct Permission {
    /// A pattern, see [`super::resource::covers`].
    pub(crate) resource: Arc<str>,
    /// `r`, `w` or `rw`.
    pub(crate) action: Arc<str>,
    pub(crate) expression: PermissionRegex,
}

impl Permission {
    /// Nacos 3 calls the default namespace `public`.
    pub(crate) fn new(resource: &str, action: Arc<str>) -> Self {
        let resource = resource.strip_prefix("public").filter(|rest| rest.starts_with(':')).unwrap_or(resource);
        Permission { resource: resource.into(), action, expression: PermissionRegex::default() }
    }

    /// The one namespace that its pattern can match. `None` if a star comes before the first colon.
    fn namespace(&self) -> Option<&str> {
        Some(first_part(&self.resource)).filter(|part| !part.contains('*'))
    }
}

/// The beginning of a resource or a pattern, up to its first colon.
pub(crate) fn first_part(resource: &str) -> &str {
    resource.split(':').next().unwrap_or_default()
}

/// Permissions, sorted by their namespace.
#[derive(Clone)]
pub(crate) struct Role {
    permissions: Arc<[Permission]>,
    /// The position of the first permission of each namespace.
    starts: Arc<HashMap<Box<str>, usize>>,
}

impl PartialEq for Role {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.permissions, &other.permissions) || self.permissions == other.permissions
    }
}

impl Role {
    pub(crate) fn new(mut permissions: Vec<Permission>) -> Self {
        permissions
            .sort_by(|a, b| (a.namespace(), &a.resource, &a.action).cmp(&(b.namespace(), &b.resource, &b.action)));
        let starts = permissions.iter().enumerate().rev().filter_map(|(at, it)| Some((it.namespace()?.into(), at)));
        Role { starts: Arc::new(starts.collect()), permissions: permissions.into() }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.permissions.is_empty()
    }

    /// The permissions whose pattern can match this namespace; without one, all of them.
    pub(crate) fn permissions_in<'a>(&'a self, namespace: Option<&'a str>) -> impl Iterator<Item = &'a Permission> {
        let from = |start: usize, wanted: Option<&'a str>| {
            self.permissions.iter().skip(start).take_while(move |it| namespace.is_none() || it.namespace() == wanted)
        };
        let start = namespace.and_then(|it| self.starts.get(it));
        from(0, None).chain(start.map(|start| from(*start, namespace)).into_iter().flatten())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_namespace_has_all_its_permissions_and_those_with_a_star() {
        let role =
            Role::new(["b:2", "a*:1", "c:1", "public:1", "b:1"].map(|it| Permission::new(it, "r".into())).into());
        let found = |namespace| Vec::from_iter(role.permissions_in(namespace).map(|it| &*it.resource));
        assert_eq!(found(Some("b")), ["a*:1", "b:1", "b:2"]);
        assert_eq!(found(Some("")), ["a*:1", ":1"]);
        assert_eq!(found(Some("bb")), ["a*:1"]);
        assert_eq!(found(None), ["a*:1", ":1", "b:1", "b:2", "c:1"]);
    }
}
