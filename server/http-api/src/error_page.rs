//! Errors that Tomcat and Spring Boot answer outside any controller (compat/spec/naming-api.md §1).

use jiff::Timestamp;
use serde::Serialize;
use tandem_http_server::response::{JSON, Response, TEXT};
use tandem_http_server::tomcat::reason;

use crate::api_error::ApiError;
use crate::content_type::Accept;

#[derive(Serialize)]
struct ErrorObject<'a> {
    timestamp: String,
    status: u16,
    error: &'a str,
    message: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    path: Option<&'a str>,
}

/// The error of Spring Boot: an object, a page if the client prefers one, or status 406 if it accepts neither.
pub(crate) fn spring(status: u16, message: &str, path: &str, accept: Accept<'_>) -> Response {
    if accept.prefers_html() {
        return whitelabel(status, message);
    }
    let Some(content_type) = accept.of_json() else { return not_acceptable(accept) };
    Response { content_type: Some(content_type), ..object(status, reason(status), message, Some(path), status) }
}

/// The answer of `/error` when there was no error.
pub(crate) fn without_error() -> Response {
    object(999, "None", "No message available", None, 500)
}

fn object(status: u16, error: &str, message: &str, path: Option<&str>, sent_status: u16) -> Response {
    let timestamp = Timestamp::now().strftime("%FT%T%.3f+0000").to_string();
    let body = serde_json::to_vec(&ErrorObject { timestamp, status, error, message, path }).unwrap_or_default();
    Response {
        status: sent_status,
        content_type: Some(JSON.into()),
        body: body.into(),
        chunked: true,
        ..Response::default()
    }
}

fn whitelabel(status: u16, message: &str) -> Response {
    let reason = reason(status);
    let created = Timestamp::now().strftime("%a %b %d %T UTC %Y");
    let message = message.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;");
    let body = format!(
        "<html><body><h1>Whitelabel Error Page</h1><p>This application has no explicit mapping for /error, so you \
         are seeing this as a fallback.</p><div id='created'>{created}</div><div>There was an unexpected error \
         (type={reason}, status={status}).</div><div>{message}</div></body></html>"
    );
    Response {
        status,
        content_type: Some("text/html;charset=UTF-8".into()),
        headers: vec![("content-language", "en".to_owned())],
        body: body.into(),
        ..Response::default()
    }
}

/// The answer for a client that accepts none of the possible types.
pub(crate) fn not_acceptable(accept: Accept<'_>) -> Response {
    match accept.of_text() {
        None => empty(406),
        Some(_) => of_error(&ApiError::internal("Could not find acceptable representation"), accept),
    }
}

/// The answer to an error of a controller: its status and the `caused: …;` chain, in an accepted type.
pub(crate) fn of_error(error: &ApiError, accept: Accept<'_>) -> Response {
    let Some(content_type) = accept.of_text() else { return empty(406) };
    Response { status: error.status, content_type: Some(content_type), ..Response::text(error.body()) }
}

/// An answer that consists only of a status.
pub(crate) fn empty(status: u16) -> Response {
    Response { status, ..Response::default() }
}

/// Sets the content type. Strings have any type that the client accepts. JSON objects are refused if the client does
/// not accept JSON.
pub(crate) fn negotiate(mut response: Response, accept: Accept<'_>) -> Response {
    match response.content_type.as_deref() {
        _ if response.is_fixed => {}
        Some(TEXT) => match accept.of_text() {
            Some(content_type) => response.content_type = Some(content_type),
            None => return empty(406),
        },
        Some(JSON) if response.chunked => match accept.of_json() {
            Some(content_type) => response.content_type = Some(content_type),
            None => return not_acceptable(accept),
        },
        _ => {}
    }
    response
}
