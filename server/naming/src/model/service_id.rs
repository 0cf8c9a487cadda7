//! The identity of a service, which is the key of most tables of a node.
//!
//! One change is looked up in about twenty tables on its way to the peers. The identity therefore keeps its hash, and its
//! copies share the name, so that a lookup rarely has to read the name.

use std::hash::{BuildHasher, Hash, Hasher, RandomState};
use std::ops::Deref;
use std::sync::{Arc, LazyLock};

use smol_str::SmolStr;

/// Has a random key, so that clients cannot choose names that collide.
static HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::new);

/// Identity of a service on a node. Sorted by namespace, then by name.
#[derive(Clone, Eq, PartialOrd, Ord)]
pub struct ServiceId {
    names: ServiceNames,
    hash: u64,
}

/// The parts of a [`ServiceId`], which cannot be changed there.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ServiceNames {
    /// Namespace id, `public` by default.
    pub namespace: SmolStr,
    /// Grouped name, `group@@service`.
    pub name: Arc<str>,
}

impl ServiceId {
    /// An identity of these two parts. `name` must already be grouped.
    pub fn new(namespace: impl Into<SmolStr>, name: impl Into<Arc<str>>) -> Self {
        let names = ServiceNames { namespace: namespace.into(), name: name.into() };
        ServiceId { hash: Self::hash_of(&names.namespace, &names.name), names }
    }

    /// The hash that the identity of these two parts has in this process.
    pub(crate) fn hash_of(namespace: &str, name: &str) -> u64 {
        HASHER.hash_one((namespace, name))
    }

    /// The hash that was computed when the identity was created.
    pub(crate) fn kept_hash(&self) -> u64 {
        self.hash
    }
}

impl Deref for ServiceId {
    type Target = ServiceNames;

    fn deref(&self) -> &ServiceNames {
        &self.names
    }
}

impl PartialEq for ServiceId {
    fn eq(&self, other: &Self) -> bool {
        self.hash == other.hash
            && self.namespace == other.namespace
            && (Arc::ptr_eq(&self.name, &other.name) || self.name == other.name)
    }
}

impl Hash for ServiceId {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.hash);
    }
}

/// Leaves out the hash, which differs between two runs of a simulation.
impl std::fmt::Debug for ServiceId {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.names.fmt(formatter)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    #[test]
    fn identities_are_compared_and_sorted_by_their_parts() {
        let parts = [("a", "bc"), ("a", "c"), ("ab", "c"), ("b", "a")];
        let ids = || parts.map(|(namespace, name)| ServiceId::new(namespace, name));
        assert!(ids().is_sorted_by(|one, next| one < next));
        assert_eq!(ids().into_iter().chain(ids()).collect::<HashSet<_>>().len(), parts.len());
    }
}
