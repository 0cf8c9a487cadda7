//! The errors of requests that list or change users, roles and permissions.

use tandem_database::DatabaseError;

use crate::Denied;
use crate::account::ADMIN;

/// The reason why users, roles or permissions were not listed or changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UserChangeError {
    /// The request is invalid, so repeating it does not help.
    #[error("{0}")]
    Illegal(InvalidChange),
    /// The database or the hashing of a password failed.
    #[error("{0}")]
    Failed(String),
}

/// The reason why a request is invalid. The texts are those of the HTTP APIs, and many of them imitate Nacos.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidChange {
    /// The name of a new user is taken.
    #[error("user '{0}' already exist!")]
    UserExists(String),
    /// The user whose password is to be changed does not exist.
    #[error("user {0} not exist!")]
    NoUser(String),
    /// The user who is to get a role does not exist.
    #[error("user '{0}' not found!")]
    NoUserForRole(String),
    /// No user has the role that is to get a permission.
    #[error("role {0} not found!")]
    NoRole(String),
    /// The user to delete is an administrator.
    #[error("cannot delete admin: {0}")]
    CannotDeleteAdmin(String),
    /// The administrator role cannot be granted through the API.
    #[error("role '{ADMIN}' is not permitted to create!")]
    ReservedRole,
    /// The change would leave no administrator.
    #[error("role '{ADMIN}' is not permitted to delete: at least one administrator must remain")]
    LastAdmin,
    /// The password of an LDAP user can only be changed in the directory.
    #[error("the password of {0} is kept in the LDAP directory")]
    InDirectory(String),
    /// The new password is empty.
    #[error("the password is empty")]
    EmptyPassword,
    /// The new password is the default password. The value is the setting that would allow it.
    #[error(
        "this password is publicly known, so logins with it are refused: choose another password, or start the node \
         with {0}"
    )]
    KnownPassword(String),
    /// A caller that is neither a member nor a trusted address wants to set the first password.
    #[error("{0}")]
    NotAnOperator(String),
    /// A value does not fit into the tables, or a page number or size is not positive.
    #[error("{0}")]
    InvalidValue(String),
}

impl From<InvalidChange> for UserChangeError {
    fn from(invalid: InvalidChange) -> Self {
        UserChangeError::Illegal(invalid)
    }
}

impl From<DatabaseError> for UserChangeError {
    fn from(error: DatabaseError) -> Self {
        if error.is_unfit() {
            return InvalidChange::InvalidValue(error.to_string()).into();
        }
        UserChangeError::Failed(error.to_string())
    }
}

impl From<Denied> for UserChangeError {
    fn from(denied: Denied) -> Self {
        UserChangeError::Failed(denied.to_string())
    }
}
