//! Why an operation has failed, and how each API reports that (compat/spec/http-v2-v3.md §2).

use tandem_ai::error::AiError;
use tandem_auth::Denied;
use tandem_auth::manage::UserChangeError;
use tandem_common::compat::Behaviour;
use tandem_config::error::ConfigError;
use tandem_config::permitted::AccessError;
use tandem_config::publish::STALE_MD5;
use tandem_database::DatabaseError;
use tandem_http_server::response::Response;
use tandem_naming::error::NamingError;
use tandem_naming_service::rules::Rejection;
use tandem_node::Unavailable;

use crate::api_error::ApiError;
use crate::render::{Dialect, RestResult, later_json};

/// The result of a handler.
pub(crate) type Outcome<T> = Result<T, Failure>;

/// An official code of `/v2` and `/v3`, with its message.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Code<'a>(pub(crate) u32, pub(crate) &'a str);

pub(crate) const SUCCESS: Code<'_> = Code(0, "success");
pub(crate) const PARAMETER_MISSING: Code<'_> = Code(10_000, "parameter missing");
pub(crate) const PARAMETER_INVALID: Code<'_> = Code(20_002, "parameter validate error");
pub(crate) const NOT_FOUND: Code<'_> = Code(20_004, "resource not found");
const CONFLICT: Code<'_> = Code(20_005, "resource conflict");
pub(crate) const INSTANCE_ERROR: Code<'_> = Code(21_004, "instance error");
pub(crate) const SERVER_ERROR: Code<'_> = Code(30_000, "server error");

impl Code<'static> {
    /// A failure with status 400.
    pub(crate) fn because(self, cause: impl Into<String>) -> Failure {
        self.with_status(400, cause)
    }

    pub(crate) fn with_status(self, status: u16, cause: impl Into<String>) -> Failure {
        Failure::Coded { status, code: self, cause: cause.into() }
    }
}

/// Why an operation has failed.
#[derive(Debug)]
pub(crate) enum Failure {
    /// An exception of a controller of `/v1`. Later APIs put it into their envelope.
    Exception(ApiError),
    /// An exception that has the form of `/v1` in every API.
    Unwrapped(ApiError),
    /// A failure with an official code. `/v1` reports only its cause, with status 500.
    Coded {
        status: u16,
        code: Code<'static>,
        cause: String,
    },
    /// A parameter that the official filter of `/v2` and `/v3` rejects, before any controller.
    Parameter(String),
    /// A command of an operator that could not be carried out. `/v1` reports it in a [`RestResult`], with status 200.
    Command(String),
    Naming(NamingError),
    Rejected(Rejection),
    Config(ConfigError),
}

impl Failure {
    /// The response of this dialect, or the exception whose error page is sent instead.
    pub(crate) fn render(self, dialect: Dialect<'_>) -> Result<Response, ApiError> {
        if dialect.api.is_v1() { self.render_for_v1() } else { self.render_in_envelope(dialect) }
    }

    pub(crate) fn render_for_v1(self) -> Result<Response, ApiError> {
        Err(match self {
            Failure::Command(why) => return Response::json(&RestResult { code: 500, message: Some(&why), data: () }),
            Failure::Exception(error) | Failure::Unwrapped(error) => error,
            Failure::Coded { cause, .. } => ApiError::internal(cause),
            Failure::Parameter(why) => ApiError::illegal(why),
            Failure::Naming(error) => error.into(),
            Failure::Rejected(rejection) => rejection.into(),
            Failure::Config(error) => error.into(),
        })
    }

    fn render_in_envelope(self, dialect: Dialect<'_>) -> Result<Response, ApiError> {
        let envelope = |status: u16, Code(code, message): Code<'_>, cause: &str| {
            Ok(Response { status, ..later_json(&RestResult { code, message: Some(message), data: cause })? })
        };
        match self {
            Failure::Coded { status, code, cause } => envelope(status, code, &cause),
            Failure::Command(why) => envelope(500, SERVER_ERROR, &why),
            Failure::Unwrapped(error) => Err(error),
            Failure::Exception(error) => match error.status {
                400 => envelope(400, PARAMETER_INVALID, &error.causes.join("; ")),
                403 => Err(error),
                status => envelope(status, SERVER_ERROR, error.causes.first().map_or("", String::as_str)),
            },

            Failure::Parameter(why) | Failure::Rejected(Rejection::Parameter(why)) => {
                if dialect.has(Behaviour::EnvelopedParameterErrors) {
                    return envelope(400, PARAMETER_INVALID, &why);
                }
                Ok(Response { status: 400, body: (why + "\n").into(), ..Response::default() })
            }
            Failure::Rejected(Rejection::Instance(why)) => envelope(400, INSTANCE_ERROR, &why),
            Failure::Rejected(rejection @ (Rejection::Kind(_) | Rejection::MixedCluster(_))) => {
                envelope(400, SERVER_ERROR, &rejection.to_string())
            }
            Failure::Naming(error) | Failure::Rejected(Rejection::Failed(error)) => match error {
                NamingError::Nacos(status, why) => envelope(status, SERVER_ERROR, &why),
                other => Failure::Exception(other.into()).render_in_envelope(dialect),
            },

            Failure::Config(ConfigError::Refused(why)) if why == STALE_MD5 => {
                envelope(500, CONFLICT, "Cas publish fail, server md5 may have changed.")
            }
            Failure::Config(ConfigError::Illegal(why) | ConfigError::Refused(why)) => {
                envelope(400, PARAMETER_INVALID, &why)
            }
            Failure::Config(ConfigError::Database(error)) => Failure::from(error).render_in_envelope(dialect),
        }
    }
}

impl From<NamingError> for Failure {
    fn from(error: NamingError) -> Self {
        Failure::Naming(error)
    }
}

impl From<Rejection> for Failure {
    fn from(rejection: Rejection) -> Self {
        Failure::Rejected(rejection)
    }
}

impl From<ConfigError> for Failure {
    fn from(error: ConfigError) -> Self {
        Failure::Config(error)
    }
}

impl From<AccessError> for Failure {
    fn from(error: AccessError) -> Self {
        error.convert()
    }
}

impl From<AiError> for Failure {
    fn from(error: AiError) -> Self {
        error.convert(|code, cause| Code(code.number, code.title).with_status(code.status, cause))
    }
}

/// Lets `?` turn these errors into a [`Failure::Exception`].
macro_rules! exceptions {
    ($($error:ty),*) => {$(
        impl From<$error> for Failure {
            fn from(error: $error) -> Self {
                Failure::Exception(error.into())
            }
        }
    )*};
}

exceptions!(DatabaseError, Denied, UserChangeError, Unavailable, serde_json::Error);

impl From<ApiError> for Failure {
    fn from(error: ApiError) -> Self {
        Failure::Exception(error)
    }
}
