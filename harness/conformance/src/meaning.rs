//! Decides whether a client would notice a difference. Answers are compared as Nacos clients read them.
//!
//! - A call succeeds or fails. Status and text of a failed call do not count, because official clients try the next
//!   server after any failure.
//! - The same holds for a gRPC message, by its `resultCode`.
//! - JSON is data. Order, white space and additional fields do not count. `"80"` equals `80`, and an absent field has
//!   Java's default value: `null`, `false`, `0` or empty.
//! - In calls of official clients, only the fields that these read count ([`tandem_results::client_calls`]).
//! - Some values are the server's own choice, see [`is_as_good`].
//! - Callers define the entries of `metadata`, so an additional entry counts there.

use std::collections::BTreeMap;
use std::fmt::Display;

use serde_json::Value;
use tandem_results::Field;
use tandem_results::client_calls::ClientCall;
use tandem_results::harm::{FAILS_WITH, NO_ANSWER, NO_JSON, OTHER_LENGTH, SUCCEEDS};
use tandem_results::refusal::is_failure;

use super::normal::MASKED;
use super::raw::BareAnswer;

/// The field with entries that callers define.
const FREE: &str = "metadata";

/// How soon official servers let clients ask for a list again, in milliseconds: with a push for each change, and without.
const ASK_AGAIN: [f64; 2] = [10_000.0, 3000.0];

/// The longest value of a [`Field`], in characters.
const VALUE_CHARS_MAX: usize = 600;

/// Stands for the value of a field that a response lacks.
const ABSENT: &str = "(absent)";

/// The differences that a client would notice: each description without values, and its first example.
#[derive(Debug, Default)]
pub(crate) struct Noticed(pub BTreeMap<String, Field>);

impl Noticed {
    fn add(&mut self, what: impl Into<String>, name: &str, expected: impl Display, observed: impl Display) {
        let cut = |value: String| value.chars().take(VALUE_CHARS_MAX).collect();
        let name = if name.is_empty() { "body" } else { name }.to_owned();
        let field = || Field { name, expected: cut(expected.to_string()), observed: cut(observed.to_string()) };
        self.0.entry(what.into()).or_insert_with(field);
    }
}

/// Lists the differences that a client would notice. `call` is the call of an official client, if it is
/// one. `readable` turns masked text into valid JSON.
pub(crate) fn differs(
    expected: &[BareAnswer],
    observed: &[BareAnswer],
    call: Option<ClientCall>,
    readable: impl Fn(&str) -> String,
) -> Noticed {
    let mut found = Noticed::default();
    if expected.len() != observed.len() {
        found.add("another number of answers", "responses", expected.len(), observed.len());
    }
    for (a, b) in expected.iter().zip(observed) {
        let (a, b) = (&as_http(a), &as_http(b));
        match (class(a.status), class(b.status)) {
            (2, 2) | (0, 0) => bodies(&readable(&a.body), &readable(&b.body), call, &mut found),
            (a, b) if a == b => {}
            (_, 2) => found.add(SUCCEEDS, "status", status(a), status(b)),
            _ if b.status == 0 => found.add(NO_ANSWER, "status", status(a), status(b)),
            _ => found.add(format!("{FAILS_WITH}{}", b.status), "status", status(a), status(b)),
        }
    }
    found
}

/// The status, and for a failure its text.
fn status(answer: &BareAnswer) -> String {
    if class(answer.status) == 2 { answer.status.to_string() } else { format!("{} {}", answer.status, answer.body) }
}

/// A response to a gRPC client, `[TYPE] JSON`, as its `resultCode` and its JSON. Other answers stay as they are.
pub(super) fn as_http(answer: &BareAnswer) -> BareAnswer {
    let json = answer.body.split_once("] ").filter(|_| answer.status == 0).map(|it| it.1);
    let Some(json) = json.filter(|it| it.starts_with('{')) else { return answer.clone() };
    let code = json.split_once("\"resultCode\":").and_then(|(_, rest)| rest.get(..3)?.parse().ok());
    BareAnswer { status: code.unwrap_or(200), body: json.to_owned() }
}

/// 2 for a success, 3 for a redirection, 4 for a failure.
fn class(status: u32) -> u32 {
    if is_failure(status) { 4 } else { status / 100 }
}

fn bodies(expected: &str, observed: &str, call: Option<ClientCall>, found: &mut Noticed) {
    match (serde_json::from_str(expected), serde_json::from_str(observed)) {
        (Ok(expected), Ok(observed)) => values("", &expected, &observed, call, found),
        _ if expected.trim() == observed.trim() => {}
        (Ok(Value::Object(_) | Value::Array(_)), Err(_)) => {
            found.add(NO_JSON, "", expected, observed);
        }
        _ => {
            found.add("another text", "", expected, observed);
        }
    }
}

fn values(path: &str, expected: &Value, observed: &Value, call: Option<ClientCall>, found: &mut Noticed) {
    let name = if path.is_empty() { "the answer".to_owned() } else { format!("`{path}`") };
    match (expected, observed) {
        _ if is_masked(expected) || is_masked(observed) => {}
        (Value::Object(expected), Value::Object(observed)) => {
            let below = |key: &str| if path.is_empty() { key.to_owned() } else { format!("{path}.{key}") };
            for (key, value) in expected.iter().filter(|(key, _)| call.is_none_or(|it| it.reads(&below(key)))) {
                match observed.get(key) {
                    Some(other) => values(&below(key), value, other, call, found),
                    None if is_default(value) || call.is_some_and(|it| it.derives(&below(key))) => {}
                    None => {
                        found.add(format!("no `{}`", below(key)), &below(key), value, ABSENT);
                    }
                }
            }
            let is_free = path.rsplit('.').next() == Some(FREE);
            if is_free && observed.keys().any(|key| !expected.contains_key(key)) {
                found.add(
                    format!("more entries in {name}"),
                    path,
                    Value::Object(expected.clone()),
                    Value::Object(observed.clone()),
                );
            }
        }
        (Value::Array(expected), Value::Array(observed)) => {
            if expected.len() != observed.len() {
                found.add(
                    format!("{OTHER_LENGTH}{name}"),
                    path,
                    unmatched(path, expected, observed, call),
                    unmatched(path, observed, expected, call),
                );
                return;
            }
            elements(path, expected, observed, call, found);
        }
        _ if is_default(expected) && is_default(observed) || is_as_good(path, expected, observed) => {}
        _ => {
            found.add(format!("another value of {name}"), path, expected, observed);
        }
    }
}

/// Compares lists in any order. Equal entries are paired first, and the remaining ones are compared one by one.
fn elements(path: &str, expected: &[Value], observed: &[Value], call: Option<ClientCall>, found: &mut Noticed) {
    let mut left: Vec<&Value> = observed.iter().collect();
    let mut unmatched = Vec::new();
    for value in expected {
        let alike = left.iter().position(|other| {
            let mut found = Noticed::default();
            values(path, value, other, call, &mut found);
            found.0.is_empty()
        });
        match alike {
            Some(at) => {
                left.remove(at);
            }
            None => unmatched.push(value),
        }
    }
    unmatched.into_iter().zip(left).for_each(|(value, other)| values(path, value, other, call, found));
}

/// The length of a list, and the first of its entries that the other list lacks.
fn unmatched(path: &str, list: &[Value], other: &[Value], call: Option<ClientCall>) -> String {
    let is_alike = |entry: &Value, candidate: &Value| {
        let mut found = Noticed::default();
        values(path, entry, candidate, call, &mut found);
        found.0.is_empty()
    };
    let lacking = list.iter().find(|entry| !other.iter().any(|candidate| is_alike(entry, candidate)));
    match lacking.filter(|_| list.len() > other.len()) {
        Some(entry) => format!("{} entries, among them {entry}", list.len()),
        None => format!("{} entries", list.len()),
    }
}

fn is_masked(value: &Value) -> bool {
    value.as_str().is_some_and(|it| it.contains(MASKED))
}

/// Whether a value equals the default of an absent field.
fn is_default(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Bool(value) => !value,
        Value::Number(value) => value.as_f64() == Some(0.0),
        Value::String(text) => text.is_empty(),
        Value::Array(all) => all.is_empty(),
        Value::Object(all) => all.is_empty(),
    }
}

/// Whether a client can do the same with both scalars.
fn is_as_good(path: &str, expected: &Value, observed: &Value) -> bool {
    let (a, b) = (scalar(expected), scalar(observed));
    a == b
        || match path.rsplit('.').next() {
            // Clients take it for a name without parts.
            Some("instanceId") => !is_default(observed),
            Some("cacheMillis") => observed.as_f64().is_some_and(|it| ASK_AGAIN.contains(&it)),
            // Official servers leave the group out after an update.
            Some("serviceName") => has_group(&a, &b) || has_group(&b, &a),
            _ => false,
        }
}

/// Whether a name is the other one with its group, e.g. `DEFAULT_GROUP@@web` and `web`.
fn has_group(name: &str, other: &str) -> bool {
    name.split_once("@@").is_some_and(|(_, service)| service == other)
}

/// A scalar as text, with one notation for numbers.
fn scalar(value: &Value) -> String {
    let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    text.parse::<f64>().map_or(text, |number| number.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn noticed(expected: (u32, &str), observed: (u32, &str)) -> String {
        let answers = |(status, body): (u32, &str)| [BareAnswer { status, body: body.to_owned() }];
        let found = differs(&answers(expected), &answers(observed), None, str::to_owned);
        found.0.into_keys().collect::<Vec<_>>().join("; ")
    }

    #[test]
    fn a_client_notices_data_and_not_dressing() {
        let cases = [
            (r#"{"a":1,"b":[{"x":1},{"x":2}]}"#, r#"{ "b":[{"x":"2"},{"x":1.0}], "a":"1", "c":7 }"#, ""),
            (r#"{"valid":false,"n":0,"m":{},"t":""}"#, "{}", ""),
            (r#"{"t":"<masked>"}"#, r#"{"t":5}"#, ""),
            (r#"{"hosts":[{"ip":"1","port":80}]}"#, r#"{"hosts":[{"ip":"1"}]}"#, "no `hosts.port`"),
            (r#"{"hosts":[{"ip":"1"}]}"#, r#"{"hosts":[]}"#, "another number of entries in `hosts`"),
            (r#"{"metadata":{"a":"1"}}"#, r#"{"metadata":{"a":"1","b":"2"}}"#, "more entries in `metadata`"),
            (r#"{"a":true}"#, r#"{"a":false}"#, "another value of `a`"),
            (r#"{"instanceId":"1#80#C"}"#, r#"{"instanceId":"1#80"}"#, ""),
            (r#"{"instanceId":"1#80#C"}"#, r#"{"instanceId":""}"#, "another value of `instanceId`"),
            (r#"{"cacheMillis":3000}"#, r#"{"cacheMillis":10000}"#, ""),
            (r#"{"cacheMillis":3000}"#, r#"{"cacheMillis":600000}"#, "another value of `cacheMillis`"),
            (r#"{"serviceName":"web"}"#, r#"{"serviceName":"G@@web"}"#, ""),
            (r#"{"serviceName":"H@@web"}"#, r#"{"serviceName":"G@@web"}"#, "another value of `serviceName`"),
            ("ok", "ok\n", ""),
            ("ok", "no", "another text"),
            (r#"{"a":1}"#, "ok", "text instead of JSON"),
        ];
        for (expected, observed, text) in cases {
            assert_eq!(noticed((200, expected), (200, observed)), text, "{expected} {observed}");
        }
    }

    #[test]
    fn a_grpc_message_is_read_as_a_client_reads_it() {
        let failed = |text: &str| format!(r#"[ErrorResponse] {{"message":"{text}","resultCode":500}}"#);
        let listed = |hosts: &str| format!(r#"[QueryServiceResponse] {{"resultCode":200,"hosts":[{hosts}]}}"#);
        assert_eq!(noticed((0, &failed("a")), (0, &failed("b"))), "");
        assert_eq!(noticed((0, &listed("1,2")), (0, &listed("2,1"))), "");
        assert_eq!(noticed((0, &listed("1")), (0, &listed(""))), "another number of entries in `hosts`");
        assert_eq!(noticed((0, &listed("1")), (0, &failed("a"))), "fails with status 500");
        assert_eq!(noticed((0, r#"[Push] {"a":1}"#), (0, "[no Push]")), "no answer");
    }

    #[test]
    fn a_failure_is_a_failure() {
        assert_eq!(noticed((400, "a"), (500, "b")), "");
        assert_eq!(noticed((101, ""), (500, "b")), "");
        assert_eq!(noticed((200, "ok"), (500, "ok")), "fails with status 500");
        assert_eq!(noticed((404, "a"), (200, "ok")), "succeeds where the reference refuses");
        assert_eq!(noticed((302, "a"), (404, "a")), "fails with status 404");
    }
}
