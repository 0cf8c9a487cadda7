//! The reasons for which a request is not authenticated or not authorised.

use tandem_common::telemetry::audit;
use tandem_database::DatabaseError;

use crate::resource::Action;

/// The reason why a request is refused. Where Nacos has the same reason, the text is that of Nacos.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Denied {
    /// The request has no credentials, or a wrong name or password.
    #[error("unknown user!")]
    UnknownUser,
    /// The token was not signed with the key of this cluster.
    #[error("token invalid!")]
    TokenInvalid,
    /// The token has expired, or was revoked.
    #[error("token expired!")]
    TokenExpired,
    /// The user lacks the permission.
    #[error("authorization failed!")]
    NotAllowed,
    /// The endpoint has no resource that a permission could name.
    #[error("resource name invalid!")]
    NoResource,
    /// The password was not checked, because the caller has sent too many wrong ones.
    #[error("too many wrong passwords for this user from this address; try again later")]
    TooManyAttempts,
    /// The credentials could not be checked, for this reason.
    #[error("{0}")]
    Failed(String),
}

impl Denied {
    /// Whether the credentials were not checked at all, so that the same request may succeed later.
    pub fn is_undecided(&self) -> bool {
        matches!(self, Denied::TooManyAttempts | Denied::Failed(_))
    }
}

impl From<DatabaseError> for Denied {
    fn from(error: DatabaseError) -> Self {
        Denied::Failed(error.to_string())
    }
}

/// Records in the audit log that access to a resource was denied, and returns [`Denied::NotAllowed`].
pub fn not_allowed(resource: &str, action: Action) -> Denied {
    let operation = match action {
        Action::Read => "read",
        Action::Write => "write",
    };
    audit::denied(operation, resource, Denied::NotAllowed);
    Denied::NotAllowed
}
