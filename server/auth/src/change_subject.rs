//! Names what a write changes, so that a node reads only that again.

use std::fmt;
use std::sync::Arc;

/// A part of the tables `users`, `roles` and `permissions`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ChangeSubject {
    /// A user with its password and its roles.
    User(Arc<str>),
    /// The permissions of a role.
    Permissions(Arc<str>),
    /// The users that have lost a role.
    Holders(Arc<str>),
}

impl ChangeSubject {
    /// Reads the text of [`fmt::Display`], which stands in the Raft log.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        match text.split_once(' ')? {
            ("user", name) => Some(ChangeSubject::User(name.into())),
            ("permissions", role) => Some(ChangeSubject::Permissions(role.into())),
            ("holders", role) => Some(ChangeSubject::Holders(role.into())),
            _ => None,
        }
    }
}

/// Members of release 0.2.0 take each subject for the key of a configuration. No key matches, since no data id has a blank.
impl fmt::Display for ChangeSubject {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ChangeSubject::User(name) => write!(formatter, "user {name}"),
            ChangeSubject::Permissions(role) => write!(formatter, "permissions {role}"),
            ChangeSubject::Holders(role) => write!(formatter, "holders {role}"),
        }
    }
}
