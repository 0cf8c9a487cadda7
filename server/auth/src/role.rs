//! The permissions of a role. All its users share them.

use std::sync::Arc;

use super::expression::Expression;

#[derive(Clone, PartialEq)]
pub(crate) struct Permission {
    /// A pattern, see [`super::resource::covers`].
    pub(crate) resource: Arc<str>,
    /// `r`, `w` or `rw`.
    pub(crate) action: Arc<str>,
    pub(crate) expression: Expression,
}

impl Permission {
    /// Nacos 3 calls the default namespace `public`.
    pub(crate) fn new(resource: &str, action: Arc<str>) -> Self {
        let resource = resource.strip_prefix("public").filter(|rest| rest.starts_with(':')).unwrap_or(resource);
        Permission { resource: resource.into(), action, expression: Expression::default() }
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
pub(crate) struct Role(Arc<[Permission]>);

impl PartialEq for Role {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0) || self.0 == other.0
    }
}

impl Role {
    pub(crate) fn new(mut permissions: Vec<Permission>) -> Self {
        permissions
            .sort_by(|a, b| (a.namespace(), &a.resource, &a.action).cmp(&(b.namespace(), &b.resource, &b.action)));
        Role(permissions.into())
    }

    /// The permissions whose pattern can match this namespace; without one, all of them.
    pub(crate) fn permissions_in<'a>(&'a self, namespace: Option<&'a str>) -> impl Iterator<Item = &'a Permission> {
        let from = |wanted: Option<&'a str>| {
            let before = self.0.partition_point(|it| it.namespace() < wanted);
            self.0.iter().skip(before).take_while(move |it| namespace.is_none() || it.namespace() == wanted)
        };
        from(None).chain(namespace.map(|it| from(Some(it))).into_iter().flatten())
    }
}
