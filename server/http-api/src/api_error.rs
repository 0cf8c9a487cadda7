//! The exceptions of `/v1`.

use tandem_auth::Denied;
use tandem_auth::manage::UserChangeError;
use tandem_config::error::ConfigError;
use tandem_config::permitted::AccessError;
use tandem_database::DatabaseError;
use tandem_naming::error::NamingError;
use tandem_naming_service::rules::Rejection;
use tandem_node::Unavailable;

/// An error of a controller: status and `caused: …;` chain (compat/spec/naming-api.md §1.3, for a node that loads the
/// console first).
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{status}: {}", .causes.join("; "))]
pub(crate) struct ApiError {
    /// Status code.
    pub(crate) status: u16,
    /// Messages of the exception chain, outermost first. Without any, the body is empty.
    pub(crate) causes: Vec<String>,
}

impl ApiError {
    /// An `IllegalArgumentException`: 400.
    pub(crate) fn illegal(message: impl Into<String>) -> Self {
        ApiError { status: 400, causes: vec![message.into()] }
    }

    /// A `NacosException` of any code, or any other exception: 500 on a node that loads the console first.
    pub(crate) fn internal(message: impl Into<String>) -> Self {
        ApiError { status: 500, causes: vec![message.into()] }
    }

    /// The body: `caused: <message>;` for each cause.
    pub(crate) fn body(&self) -> String {
        self.causes.iter().map(|cause| format!("caused: {cause};")).collect()
    }
}

impl From<ConfigError> for ApiError {
    fn from(error: ConfigError) -> Self {
        match error {
            ConfigError::Illegal(message) => ApiError::illegal(message),
            ConfigError::Refused(message) => ApiError::internal(message),
            ConfigError::Database(error) => error.into(),
        }
    }
}

impl From<serde_json::Error> for ApiError {
    fn from(error: serde_json::Error) -> Self {
        ApiError::internal(error.to_string())
    }
}

impl From<Unavailable> for ApiError {
    fn from(Unavailable(why): Unavailable) -> Self {
        ApiError { status: 503, causes: vec![why.to_owned()] }
    }
}

impl From<AccessError> for ApiError {
    fn from(error: AccessError) -> Self {
        error.convert()
    }
}

impl From<DatabaseError> for ApiError {
    fn from(error: DatabaseError) -> Self {
        if error.is_unfit() { ApiError::illegal(error.to_string()) } else { ApiError::internal(error.to_string()) }
    }
}

impl From<NamingError> for ApiError {
    /// On a node that loads the console first, a `NacosException` gives 500 whatever its code is
    /// (compat/spec/naming-api.md §1.3).
    fn from(error: NamingError) -> Self {
        match error {
            NamingError::Illegal(message) => ApiError::illegal(message),
            NamingError::Nacos(_, message) => ApiError::internal(message),
            error @ NamingError::NeedsConsensus(_) => ApiError::internal(error.to_string()),
            NamingError::Internal(causes) => ApiError { status: 500, causes },
        }
    }
}

impl From<Rejection> for ApiError {
    fn from(rejection: Rejection) -> Self {
        match rejection {
            Rejection::Failed(error) => error.into(),
            other => ApiError::illegal(other.to_string()),
        }
    }
}

impl From<Denied> for ApiError {
    fn from(denied: Denied) -> Self {
        let status = if denied.is_undecided() { 500 } else { 403 };
        ApiError { status, causes: vec![denied.to_string()] }
    }
}

impl From<UserChangeError> for ApiError {
    fn from(error: UserChangeError) -> Self {
        match error {
            UserChangeError::Illegal(refusal) => ApiError::illegal(refusal.to_string()),
            UserChangeError::Failed(message) => ApiError::internal(message),
        }
    }
}
