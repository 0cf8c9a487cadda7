//! Why a request to a registry was not served.

use tandem_auth::Denied;
use tandem_config::error::ConfigError;
use tandem_database::DatabaseError;
use tandem_naming::error::NamingError;
use tandem_naming_service::rules::Rejection;

pub(crate) type Result<T> = std::result::Result<T, AiError>;

/// An official error code.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Code {
    /// The HTTP status, which is also the `errorCode` of gRPC.
    pub status: u16,
    /// The `code` in the envelope of `/v3`.
    pub number: u32,
    /// The `message` there.
    pub title: &'static str,
}

pub(crate) const MISSING: Code = Code { status: 400, number: 10_000, title: "parameter missing" };
pub(crate) const ACCESS_DENIED: Code = Code { status: 403, number: 10_001, title: "access denied" };
pub(crate) const INVALID: Code = Code { status: 400, number: 20_002, title: "parameter validate error" };
pub(crate) const NOT_FOUND: Code = Code { status: 404, number: 20_004, title: "resource not found" };
pub(crate) const CONFLICT: Code = Code { status: 409, number: 20_005, title: "resource conflict" };
pub(crate) const UNREADABLE: Code = Code { status: 500, number: 30_000, title: "server error" };
pub(crate) const NO_SERVER: Code = Code { status: 404, number: 50_000, title: "MCP server not found" };
/// An MCP server lacks the version.
pub const NO_SERVER_VERSION: Code = Code { status: 404, number: 50_001, title: "MCP server version not found" };
pub(crate) const VERSION_EXISTS: Code = Code { status: 409, number: 50_002, title: "MCP server version has existed" };
pub(crate) const NO_ENDPOINT_SERVICE: Code =
    Code { status: 404, number: 50_003, title: "MCP server ref endpoint service not found" };
pub(crate) const NO_AGENT: Code = Code { status: 404, number: 50_100, title: "Agent not found" };
pub(crate) const NO_AGENT_VERSION: Code = Code { status: 404, number: 50_101, title: "Agent version not found" };

impl Code {
    pub(crate) fn because(self, cause: impl Into<String>) -> AiError {
        AiError::Refused(self, cause.into())
    }
}

/// The error of every function of the registries.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AiError {
    /// The registry itself refuses, for this cause.
    #[error("{1}")]
    Refused(Code, String),
    /// The user lacks the permission.
    #[error(transparent)]
    Denied(#[from] Denied),
    /// A configuration cannot be read or written.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// A parameter is invalid, or an endpoint cannot be written.
    #[error(transparent)]
    Naming(#[from] Rejection),
}

impl AiError {
    /// The error of an adapter.
    pub fn convert<E>(self, refused: impl FnOnce(Code, String) -> E) -> E
    where
        E: From<Denied> + From<ConfigError> + From<Rejection>,
    {
        match self {
            AiError::Refused(code, cause) => refused(code, cause),
            AiError::Denied(denied) => denied.into(),
            AiError::Config(error) => error.into(),
            AiError::Naming(rejection) => rejection.into(),
        }
    }
}

impl From<DatabaseError> for AiError {
    fn from(error: DatabaseError) -> Self {
        ConfigError::from(error).into()
    }
}

impl From<NamingError> for AiError {
    fn from(error: NamingError) -> Self {
        Rejection::from(error).into()
    }
}
