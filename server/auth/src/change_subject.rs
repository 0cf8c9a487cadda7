//! Names the rows that a write changes. The Raft log stores these names with each transaction, so that every node reads only
//! the changed rows again.

use std::fmt;
use std::sync::Arc;

/// The rows of the tables `users`, `roles` and `permissions` that a write changes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ChangeSubject {
    /// The password and the roles of the user with this name.
    User(Arc<str>),
    /// The permissions of the role with this name.
    Permissions(Arc<str>),
    /// The list of users that have the role with this name.
    Holders(Arc<str>),
}

impl ChangeSubject {
    /// Parses the text that [`fmt::Display`] writes into the Raft log.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        match text.split_once(' ')? {
            ("user", name) => Some(ChangeSubject::User(name.into())),
            ("permissions", role) => Some(ChangeSubject::Permissions(role.into())),
            ("holders", role) => Some(ChangeSubject::Holders(role.into())),
            _ => None,
        }
    }

    /// Returns the same kind of subject for another user or role.
    pub(crate) fn with_name(&self, name: Arc<str>) -> Self {
        match self {
            ChangeSubject::User(_) => ChangeSubject::User(name),
            ChangeSubject::Permissions(_) => ChangeSubject::Permissions(name),
            ChangeSubject::Holders(_) => ChangeSubject::Holders(name),
        }
    }
}

/// A member of release 0.2.0 reads each subject as the key of a configuration. No configuration has such a key, because the
/// text contains a space.
impl fmt::Display for ChangeSubject {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ChangeSubject::User(name) => write!(formatter, "user {name}"),
            ChangeSubject::Permissions(role) => write!(formatter, "permissions {role}"),
            ChangeSubject::Holders(role) => write!(formatter, "holders {role}"),
        }
    }
}
