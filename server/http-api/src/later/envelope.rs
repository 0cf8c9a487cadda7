//! The envelope of `/v2` and `/v3`, and their errors (compat/spec/http-v2-v3.md §2).

use serde::Serialize;
use tandem_auth::Denied;
use tandem_auth::manage::ManageError;
use tandem_common::compat::{Behaviour, Compat};
use tandem_config::error::ConfigError;
use tandem_config::permitted::AccessError;
use tandem_config::publish::STALE_MD5;
use tandem_database::DatabaseError;
use tandem_http_server::response::Response;
use tandem_naming::error::NamingError;
use tandem_naming_service::rules::Rejection;

use crate::response::ApiError;

/// An official code with its message.
#[derive(Debug, Clone, Copy)]
pub(super) struct Code(pub(super) u32, pub(super) &'static str);

pub(super) const SUCCESS: Code = Code(0, "success");
pub(super) const PARAMETER_MISSING: Code = Code(10_000, "parameter missing");
pub(super) const PARAMETER_INVALID: Code = Code(20_002, "parameter validate error");
pub(super) const NOT_FOUND: Code = Code(20_004, "resource not found");
pub(super) const INSTANCE_ERROR: Code = Code(21_004, "instance error");
pub(super) const SERVER_ERROR: Code = Code(30_000, "server error");

/// The result of a handler.
pub(super) type Outcome = Result<Response, Failure>;

/// Why a request has failed.
#[derive(Debug)]
pub(super) enum Failure {
    /// Status, code, and the cause for `data`.
    Enveloped(u16, Code, String),
    /// A parameter that the official filter rejects, before any controller.
    Parameter(String),
    /// An error that has the form of v1.
    Plain(ApiError),
}

#[derive(Serialize)]
struct Envelope<'a, T> {
    code: u32,
    message: &'a str,
    data: T,
}

/// JSON without the envelope.
pub(super) fn bare(value: &impl Serialize) -> Outcome {
    Ok(Response { content_type: Some("application/json".into()), ..Response::json::<ApiError>(value)? })
}

/// A response with status 200.
pub(super) fn enveloped(code: u32, message: &str, data: impl Serialize) -> Outcome {
    bare(&Envelope { code, message, data })
}

/// A success.
pub(super) fn ok(data: impl Serialize) -> Outcome {
    enveloped(SUCCESS.0, SUCCESS.1, data)
}

impl Code {
    /// A failure with status 400.
    pub(super) fn because(self, cause: impl Into<String>) -> Failure {
        self.with_status(400, cause)
    }

    pub(super) fn with_status(self, status: u16, cause: impl Into<String>) -> Failure {
        Failure::Enveloped(status, self, cause.into())
    }
}

impl Failure {
    /// The response of the version that a node stands in for.
    pub(super) fn into_response_of(self, compat: &Compat) -> Result<Response, ApiError> {
        match self {
            Failure::Parameter(text) if compat.has(Behaviour::EnvelopedParameterErrors) => {
                PARAMETER_INVALID.because(text)
            }
            other => other,
        }
        .into_response()
    }

    pub(super) fn into_response(self) -> Result<Response, ApiError> {
        match self {
            Failure::Enveloped(status, Code(code, message), cause) => {
                Ok(Response { status, ..enveloped(code, message, cause).or_else(Failure::into_response)? })
            }
            Failure::Parameter(text) => Ok(Response { status: 400, body: (text + "\n").into(), ..Response::default() }),
            Failure::Plain(error) => Err(error),
        }
    }
}

impl From<ApiError> for Failure {
    fn from(error: ApiError) -> Self {
        match error.status {
            400 => PARAMETER_INVALID.because(error.causes.join("; ")),
            403 => Failure::Plain(error),
            status => SERVER_ERROR.with_status(status, error.causes.first().cloned().unwrap_or_default()),
        }
    }
}

impl From<NamingError> for Failure {
    fn from(error: NamingError) -> Self {
        match error {
            NamingError::Nacos(status, message) => SERVER_ERROR.with_status(status, message),
            other => ApiError::from(other).into(),
        }
    }
}

impl From<Rejection> for Failure {
    fn from(rejection: Rejection) -> Self {
        match rejection {
            Rejection::Parameter(message) => Failure::Parameter(message),
            Rejection::Instance(message) => INSTANCE_ERROR.because(message),
            Rejection::Kind(_) | Rejection::MixedCluster(_) => SERVER_ERROR.because(rejection.to_string()),
            Rejection::Failed(error) => error.into(),
        }
    }
}

impl From<ConfigError> for Failure {
    fn from(error: ConfigError) -> Self {
        match error {
            ConfigError::Refused(message) if message == STALE_MD5 => {
                Code(20_005, "resource conflict").with_status(500, "Cas publish fail, server md5 may have changed.")
            }
            ConfigError::Illegal(message) | ConfigError::Refused(message) => PARAMETER_INVALID.because(message),
            ConfigError::Database(error) => error.into(),
        }
    }
}

macro_rules! as_in_v1 {
    ($($error:ty),*) => {$(
        impl From<$error> for Failure {
            fn from(error: $error) -> Self {
                ApiError::from(error).into()
            }
        }
    )*};
}

as_in_v1!(DatabaseError, Denied, ManageError, serde_json::Error, tandem_node::Unavailable);

impl From<AccessError> for Failure {
    fn from(error: AccessError) -> Self {
        error.convert()
    }
}
