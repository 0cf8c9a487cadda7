//! Reads a JSON body as Spring does.

use tandem_java::jackson::{self, Jackson};
use tracing::debug;

use crate::api_error::ApiError;
use crate::request::Request;

/// The body of a request as JSON. `signature` is how Spring names the method that misses it.
///
/// # Errors
/// The errors of Spring.
pub(crate) fn read<T: for<'de> Jackson<'de>>(request: &Request, signature: &str) -> Result<T, ApiError> {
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
