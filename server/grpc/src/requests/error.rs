//! The errors of gRPC requests, and the three forms in which Nacos sends an error to a client.

use tandem_auth::Denied;
use tandem_config::error::ConfigError;
use tandem_config::permitted::AccessError;
use tandem_database::DatabaseError;
use tandem_naming::error::NamingError;
use tandem_naming_service::rules::Rejection;

// The error codes of the class `NacosException`.
pub(super) const NOT_MODIFIED: u16 = 304;
pub(super) const INVALID_PARAM: u16 = 400;
pub(super) const NO_RIGHT: u16 = 403;
pub(super) const SERVER_ERROR: u16 = 500;
pub(super) const INVALID_SERVER_STATUS: u16 = 300;
pub(super) const UN_REGISTER: u16 = 301;
pub(super) const NO_HANDLER: u16 = 302;
pub(super) const NOT_IMPLEMENTED: u16 = 501;
/// Nacos sends no code for an unknown lock operation or lock type.
pub(super) const NO_CODE: u16 = 0;

/// The reason why a request has failed, as the client gets it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct RequestError {
    pub(super) form: ErrorForm,
    pub(super) code: u16,
    pub(super) message: String,
}

/// The form of the response that carries an error.
///
/// After an `ErrorResponse`, the Java client moves to another node. So the errors that only Tandem has use the regular response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ErrorForm {
    /// An `ErrorResponse` for a request that reached no handler.
    Port,
    /// An `ErrorResponse` whose `resultCode` is the error code. Nacos sends it when a handler throws an exception.
    Thrown,
    /// The regular response type of the request, with the error in its fields.
    Regular,
}

impl RequestError {
    pub(super) fn port(code: u16, message: &str) -> Self {
        RequestError { form: ErrorForm::Port, code, message: message.to_owned() }
    }

    pub(super) fn as_error_response(code: u16, message: impl Into<String>) -> Self {
        RequestError { form: ErrorForm::Thrown, code, message: message.into() }
    }

    pub(super) fn in_regular_response(code: u16, message: impl Into<String>) -> Self {
        RequestError { form: ErrorForm::Regular, code, message: message.into() }
    }
}

impl From<NamingError> for RequestError {
    fn from(error: NamingError) -> Self {
        match &error {
            NamingError::Illegal(message) => RequestError::in_regular_response(INVALID_PARAM, message),
            NamingError::Nacos(code @ ..SERVER_ERROR, message) => RequestError::in_regular_response(*code, message),
            NamingError::Nacos(code, message) => RequestError::as_error_response(*code, message),
            NamingError::NeedsConsensus(_) => RequestError::as_error_response(SERVER_ERROR, error.to_string()),
            NamingError::Internal(_) => RequestError::in_regular_response(SERVER_ERROR, error.to_string()),
        }
    }
}

impl From<Rejection> for RequestError {
    fn from(rejection: Rejection) -> Self {
        match rejection {
            Rejection::Parameter(message) => {
                RequestError::in_regular_response(INVALID_PARAM, format!("Param check invalid:{message}"))
            }
            Rejection::Instance(_) | Rejection::Kind(_) => {
                RequestError::as_error_response(INVALID_PARAM, rejection.to_string())
            }
            Rejection::MixedCluster(message) => RequestError::in_regular_response(INVALID_PARAM, message),
            Rejection::Failed(error) => error.into(),
        }
    }
}

impl From<Denied> for RequestError {
    fn from(denied: Denied) -> Self {
        let code = if denied.is_undecided() { SERVER_ERROR } else { NO_RIGHT };
        RequestError::in_regular_response(code, denied.to_string())
    }
}

impl From<ConfigError> for RequestError {
    fn from(error: ConfigError) -> Self {
        let code = if matches!(error, ConfigError::Illegal(_)) { INVALID_PARAM } else { SERVER_ERROR };
        RequestError::in_regular_response(code, error.to_string())
    }
}

impl From<AccessError> for RequestError {
    fn from(error: AccessError) -> Self {
        error.convert()
    }
}

impl From<DatabaseError> for RequestError {
    fn from(error: DatabaseError) -> Self {
        ConfigError::from(error).into()
    }
}
