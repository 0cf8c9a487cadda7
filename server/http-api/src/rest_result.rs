//! `RestResult`: the envelope of the core and console APIs, whose requests have JSON bodies. Errors of a controller are
//! sent in it with HTTP status 200 (compat/spec/membership.md §11 Q25).

use serde::Serialize;
use tandem_http_server::response::Response;
use tandem_java::jackson::{self, Jackson};
use tracing::debug;

use crate::request::Request;
use crate::response::ApiError;

/// Code, message and data. Missing ones are written as `null`.
#[derive(Debug, Serialize)]
pub(crate) struct RestResult<T> {
    /// 200, or what went wrong.
    pub code: u32,
    /// For people.
    pub message: Option<String>,
    /// The answer itself.
    pub data: Option<T>,
}

/// Success with data.
///
/// # Errors
/// Data that cannot be written as JSON.
pub(crate) fn success<T: Serialize>(data: T) -> Result<Response, ApiError> {
    Response::json(&RestResult { code: 200, message: None, data: Some(data) })
}

/// Success without data.
///
/// # Errors
/// Never.
pub(crate) fn done() -> Result<Response, ApiError> {
    Response::json(&RestResult::<()> { code: 200, message: None, data: None })
}

/// Success in a sentence.
///
/// # Errors
/// None in practice.
pub(crate) fn said(message: impl Into<String>) -> Result<Response, ApiError> {
    Response::json(&RestResult::<()> { code: 200, message: Some(message.into()), data: None })
}

/// Failure with a code of its own, still HTTP 200.
///
/// # Errors
/// None in practice.
pub(crate) fn failed(code: u32, message: impl Into<String>) -> Result<Response, ApiError> {
    Response::json(&RestResult::<()> { code, message: Some(message.into()), data: None })
}

/// A code, a message and data, in this envelope with this status.
///
/// # Errors
/// Data that cannot be written as JSON.
pub(crate) fn with_status<T: Serialize>(
    status: u16,
    code: u32,
    message: &str,
    data: Option<T>,
) -> Result<Response, ApiError> {
    let answer = Response::json::<ApiError>(&RestResult { code, message: Some(message.to_owned()), data })?;
    Ok(Response { status, ..answer })
}

/// The body of a request as JSON. `signature` is how Spring names the method that misses it.
///
/// # Errors
/// The errors of Spring.
pub(crate) fn body<T: for<'de> Jackson<'de>>(request: &Request, signature: &str) -> Result<T, ApiError> {
    let content_type = request.header("content-type");
    let media = content_type.split(';').next().unwrap_or_default().trim().to_ascii_lowercase();
    if !(media == "application/json" || (media.starts_with("application/") && media.ends_with("+json"))) {
        let shown = if content_type.is_empty() { "application/octet-stream" } else { content_type };
        return Err(ApiError::internal(format!("Content type '{shown}' not supported")));
    }
    if request.body.is_empty() {
        return Err(ApiError::internal(format!("Required request body is missing: {signature}")));
    }
    jackson::read_bytes(&request.body).map_err(|error| {
        debug!(path = request.path, %error, "bad body");
        ApiError::internal(format!("JSON parse error: {error}"))
    })
}
