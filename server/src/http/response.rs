//! Answers of controllers, and their errors.

use std::borrow::Cow;
use std::fmt;

use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use serde::Serialize;
use tandem_auth::Denied;
use tandem_auth::manage::ManageError;
use tandem_config::error::ConfigError;
use tandem_config::permitted::AccessError;
use tandem_database::DatabaseError;
use tandem_naming::error::NamingError;
use tandem_naming_service::rules::Rejection;

use super::streams::Download;

/// Content type of JSON answers.
pub const JSON: &str = "application/json;charset=UTF-8";
/// Content type of text answers.
pub const TEXT: &str = "text/plain;charset=UTF-8";

/// One answer. The connection layer adds Date, Connection and framing.
#[derive(Debug, Default)]
pub struct Response {
    /// Status code.
    pub status: u16,
    /// Content type. Some Nacos answers have none.
    pub content_type: Option<Cow<'static, str>>,
    /// Further headers, in order.
    pub headers: Vec<(&'static str, String)>,
    /// Constant headers as whole lines, which cost no allocation.
    pub header_lines: &'static str,
    /// Body.
    pub body: Bytes,
    /// Whether the body is sent in chunks: JSON objects are, strings are not (compat/spec/naming-api.md §1.3).
    pub chunked: bool,
    /// Whether the content type stays as it is, whatever the client accepts.
    pub is_fixed: bool,
    /// The real answer, for which the client has to wait. The request is forgotten meanwhile.
    pub later: Option<Later>,
    /// A body that is sent instead of `body`.
    pub download: Option<Box<Download>>,
}

/// An answer that comes later. The lock only lets several threads refer to it.
pub struct Later(Box<Mutex<BoxFuture<'static, Response>>>);

impl fmt::Debug for Later {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Later")
    }
}

impl Response {
    /// A text of a controller, such as `ok`. The pipeline sets its content type by `Accept`.
    pub fn text(body: impl Into<Bytes>) -> Self {
        Response { status: 200, content_type: Some(TEXT.into()), body: body.into(), ..Response::default() }
    }

    /// An answer with JSON that is already written.
    pub(crate) fn json_text(body: impl Into<Bytes>) -> Self {
        let content_type = Some(JSON.into());
        Response { status: 200, content_type, body: body.into(), chunked: true, ..Response::default() }
    }

    /// A value as JSON.
    pub fn json(value: &impl Serialize) -> Result<Self, ApiError> {
        let body = serde_json::to_vec(value).map_err(|error| ApiError::internal(error.to_string()))?;
        Ok(Self::json_text(body))
    }

    /// A value as JSON in Jackson's form.
    pub(crate) fn jackson(value: &impl Serialize) -> Self {
        Self::json_text(tandem_common::java::jackson::to_vec(value))
    }

    /// An answer that comes later.
    pub(crate) fn later(answer: impl Future<Output = Response> + Send + 'static) -> Self {
        Response { status: 200, later: Some(Later(Box::new(Mutex::new(Box::pin(answer))))), ..Response::default() }
    }

    /// The real answer, with the headers that were added meanwhile.
    pub async fn complete(mut self) -> Self {
        while let Some(Later(answer)) = self.later.take() {
            let (headers, header_lines) = (std::mem::take(&mut self.headers), self.header_lines);
            self = Response { header_lines, ..answer.into_inner().await };
            self.headers.extend(headers);
        }
        self
    }
}

/// An error of a controller: status and `caused: …;` chain (compat/spec/naming-api.md §1.3, for a node that loads the
/// console first).
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{status}: {}", .causes.join("; "))]
pub struct ApiError {
    /// Status code.
    pub status: u16,
    /// Messages of the exception chain, outermost first. Without any, the body is empty.
    pub causes: Vec<String>,
}

impl ApiError {
    /// An `IllegalArgumentException`: 400.
    pub fn illegal(message: impl Into<String>) -> Self {
        ApiError { status: 400, causes: vec![message.into()] }
    }

    /// A `NacosException` of any code, or any other exception: 500 on a node that loads the console first.
    pub fn internal(message: impl Into<String>) -> Self {
        ApiError { status: 500, causes: vec![message.into()] }
    }

    /// The body: `caused: <message>;` for each cause.
    pub fn body(&self) -> String {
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
        let status = if matches!(denied, Denied::Failed(_)) { 500 } else { 403 };
        ApiError { status, causes: vec![denied.to_string()] }
    }
}

impl From<ManageError> for ApiError {
    fn from(error: ManageError) -> Self {
        match error {
            ManageError::Illegal(refusal) => ApiError::illegal(refusal.to_string()),
            ManageError::Failed(message) => ApiError::internal(message),
        }
    }
}
