//! Requests to the console, its responses, and its failures.

use std::net::IpAddr;

use tandem_ai::error::AiError;
use tandem_auth::Denied;
use tandem_auth::manage::ManageError;
use tandem_config::error::ConfigError;
use tandem_config::permitted::AccessError;
use tandem_database::DatabaseError;
use tandem_naming::error::NamingError;
use tandem_naming_service::rules::Rejection;

/// A request to one of the [`routes`](crate::routes).
pub struct Request<'a> {
    /// Whether it is a POST. Other requests change nothing.
    pub is_post: bool,
    /// The path below the context path.
    pub path: &'a str,
    /// The context path of the node.
    pub context_path: &'a str,
    /// The query as sent.
    pub query: &'a str,
    /// The parameters of query and form.
    pub params: Vec<(&'a str, &'a str)>,
    /// Looks up a header by its name in lower case; empty if it is missing.
    pub header: &'a (dyn Fn(&str) -> &'a str + Sync),
    /// The address of the connection.
    pub peer: IpAddr,
    /// The client's address, for the history of configurations.
    pub address: String,
    /// Whether the port has TLS.
    pub is_https: bool,
    /// Whether the request comes from the address of an operator.
    pub is_operator: bool,
    /// Whether the console requires a login.
    pub needs_login: bool,
    /// Whether the API of clients requires one.
    pub clients_need_login: bool,
}

/// A complete response.
#[derive(Debug)]
pub struct Response {
    /// Status code.
    pub status: u16,
    /// Content type.
    pub content_type: &'static str,
    /// Further headers.
    pub headers: Vec<(&'static str, String)>,
    /// Body.
    pub body: String,
}

/// Why a page or an action failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    pub(crate) status: u16,
    pub(crate) message: String,
}

impl Failure {
    /// A failure with this HTTP status, and a sentence for the user.
    pub fn new(status: u16, message: impl Into<String>) -> Self {
        Failure { status, message: message.into() }
    }
}

impl From<DatabaseError> for Failure {
    fn from(error: DatabaseError) -> Self {
        Failure::new(if error.is_unfit() { 400 } else { 503 }, error.to_string())
    }
}

impl From<ConfigError> for Failure {
    fn from(error: ConfigError) -> Self {
        match error {
            ConfigError::Illegal(message) | ConfigError::Refused(message) => Failure::new(400, message),
            ConfigError::Database(error) => error.into(),
        }
    }
}

impl From<AccessError> for Failure {
    fn from(error: AccessError) -> Self {
        error.convert()
    }
}

impl From<AiError> for Failure {
    fn from(error: AiError) -> Self {
        error.convert(|code, cause| Failure::new(code.status, cause))
    }
}

impl From<NamingError> for Failure {
    fn from(error: NamingError) -> Self {
        let is_invalid = matches!(error, NamingError::Illegal(_) | NamingError::Nacos(..500, _));
        Failure::new(if is_invalid { 400 } else { 503 }, error.to_string())
    }
}

impl From<Rejection> for Failure {
    fn from(rejection: Rejection) -> Self {
        match rejection {
            Rejection::Failed(error) => error.into(),
            other => Failure::new(400, other.to_string()),
        }
    }
}

impl From<ManageError> for Failure {
    fn from(error: ManageError) -> Self {
        match error {
            ManageError::Illegal(message) => Failure::new(400, message),
            ManageError::Failed(message) => Failure::new(503, message),
        }
    }
}

impl From<Denied> for Failure {
    fn from(denied: Denied) -> Self {
        Failure::new(if matches!(denied, Denied::Failed(_)) { 503 } else { 403 }, denied.to_string())
    }
}
