//! Decides whether a response refuses its request. Nacos says so in four ways:
//!
//! - with an HTTP status of 400 or more
//! - with status 200, and a body that has an error `code` and a `message`
//! - with status 200, and the body `false` in response to a write
//! - with a `resultCode` other than 200 in a gRPC message

use serde_json::Value;

/// Whether a client takes an HTTP status or a gRPC `resultCode` for a failure.
pub fn is_failure(status: u32) -> bool {
    // Nacos 2.x sends its code for invalid JSON as the status.
    status >= 400 || status == 101
}

/// The error that a response with status 200 has in its body, such as `code 500`. `endpoint` begins with the method.
pub fn error_in_body(endpoint: &str, status: u32, body: &str) -> Option<String> {
    if status != 200 {
        return None;
    }
    match serde_json::from_str(body).ok()? {
        Value::Bool(false) if !endpoint.starts_with("GET ") => Some("`false`".to_owned()),
        // The response to a heartbeat has a `code` that is no error, and no `message`.
        Value::Object(fields) if fields.contains_key("message") => {
            let code = fields.get("code")?.as_i64()?;
            (code != 0 && code != 200).then(|| format!("code {code}"))
        }
        _ => None,
    }
}

/// Whether a response is a refusal. A conversation is refused if one of its requests is.
pub fn is_refusal(endpoint: &str, status: u32, body: &str) -> bool {
    is_failure(status)
        || error_in_body(endpoint, status, body).is_some()
        || body.lines().any(is_refusal_in_conversation)
}

/// Whether a line of a conversation is the status line of a failure, or a gRPC response with a failure.
fn is_refusal_in_conversation(line: &str) -> bool {
    let status = match line.strip_prefix("HTTP/1.") {
        Some(rest) => rest.split(' ').nth(1),
        None if line.starts_with('[') && line.contains("Response] {") => {
            line.split_once("\"resultCode\":").and_then(|(_, rest)| rest.get(..3))
        }
        None => None,
    };
    status.and_then(|status| status.parse().ok()).is_some_and(is_failure)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_way_of_refusing_is_recognised() {
        let health_check = "[HealthCheckResponse] {\"resultCode\":200}\n";
        let refused_lock = format!("[LockOperationResponse] {{\"resultCode\":500}}\n{health_check}");
        for (endpoint, status, body, is_refused) in [
            ("GET /a", 404, "", true),
            ("GET /a", 200, r#"{"code":500,"message":"no Derby","data":null}"#, true),
            ("GET /a", 200, r#"{"code":0,"message":"success","data":1}"#, false),
            ("GET /a", 200, r#"{"code":200,"message":null}"#, false),
            ("PUT /beat", 200, r#"{"code":10200,"clientBeatInterval":5000}"#, false),
            ("POST /a", 200, "false", true),
            ("GET /exists", 200, "false", false),
            ("gRPC LockOperationRequest", 0, &refused_lock, true),
            ("gRPC HealthCheckRequest", 0, health_check, false),
            ("GET /a", 200, "HTTP/1.1 400\n\nbad\nHTTP/1.1 200\n\nok\n", true),
        ] {
            assert_eq!(is_refusal(endpoint, status, body), is_refused, "{endpoint} {status} {body}");
        }
    }
}
