//! Describes a response for an error message, without quoting it.
//!
//! Any body may contain the content of a configuration, and with it passwords: a foreign server may return the content where
//! JSON is expected, and an exception may repeat the statement that has failed. Messages end up in logs and tickets.

use http::StatusCode;
use serde_json::Value;

/// Phrases in the errors of Nacos and its databases, in lower case, each with its meaning.
const KNOWN_CAUSES: [(&str, &str); 12] = [
    ("data too long", "a value is too long for its column"),
    ("truncation error", "a value is too long for its column"),
    ("incorrect string value", "the character set of the database lacks a character"),
    ("invalid content", "the content is empty or too large"),
    ("invalid dataid", "the data id is not allowed"),
    ("invalid group", "the group is not allowed"),
    ("is illegal", "a name or a value is not allowed"),
    ("is aggr", "the name is that of an aggregated configuration"),
    ("quota", "a quota is used up"),
    ("can't register", "the service has instances of the other kind"),
    ("memory limit", "the instances have reached tandem.max-instance-memory"),
    ("server is starting", "the server is still starting"),
];

/// The status of a response, with its error code and a known cause, or else with its size.
pub(crate) fn describe(status: StatusCode, body: &str) -> String {
    if status.is_success() && body.is_empty() {
        return format!("{status} without a body");
    }
    let json: Value = serde_json::from_str(body).unwrap_or_default();
    let code = json["code"].as_i64().filter(|_| json.get("message").is_some());
    if status.is_success() && code.is_none() {
        return format!("{status} with {} bytes that are not the expected response", body.len());
    }
    let code = code.map(|code| format!(" with the code {code}")).unwrap_or_default();
    let body = body.to_lowercase();
    match KNOWN_CAUSES.iter().find(|(phrase, _)| body.contains(phrase)) {
        Some((_, meaning)) => format!("{status}{code} ({meaning})"),
        None => format!("{status}{code} (see its log)"),
    }
}
