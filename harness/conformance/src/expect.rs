//! What a case of a user's own file says that its response must be.

use std::fmt::Display;

use indexmap::IndexMap;
use serde::Deserialize;
use serde_json::Value;
use tandem_results::Field;
use tandem_results::refusal::is_failure;

use super::raw::BareAnswer;

/// The longest observed value in a result, in characters.
const VALUE_CHARS_MAX: usize = 600;

/// An expectation. All of its parts must hold.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Expect {
    /// The status; by default any success.
    status: Option<u32>,
    /// The whole body, apart from white space at its ends.
    body: Option<String>,
    /// Texts that the body contains.
    #[serde(default)]
    contains: Vec<String>,
    /// JSON values by their path, such as `hosts.0.port`.
    #[serde(default)]
    fields: IndexMap<String, Value>,
}

impl Expect {
    /// Whether the request is expected to fail.
    pub(super) fn is_refusal(&self) -> bool {
        self.status.is_some_and(is_failure)
    }

    /// The parts that a response does not meet.
    pub(super) fn unmet(&self, response: &BareAnswer) -> Vec<Field> {
        let mut unmet = Vec::new();
        let mut add = |name: &str, expected: &dyn Display, observed: &dyn Display| {
            let observed = observed.to_string().chars().take(VALUE_CHARS_MAX).collect();
            unmet.push(Field { name: name.to_owned(), expected: expected.to_string(), observed });
        };
        match self.status {
            Some(status) if status != response.status => add("status", &status, &response.status),
            None if response.status / 100 != 2 => add("status", &"a success", &response.status),
            _ => {}
        }
        if let Some(body) = self.body.as_ref().filter(|body| body.trim() != response.body.trim()) {
            add("body", body, &response.body);
        }
        for text in self.contains.iter().filter(|text| !response.body.contains(text.as_str())) {
            add("body", &format!("contains {text}"), &response.body);
        }
        let json: Value = serde_json::from_str(&response.body).unwrap_or_default();
        for (path, expected) in &self.fields {
            check_field(path, expected, &json, &mut add);
        }
        unmet
    }
}

/// TOML reads a dotted key without quotes as nested tables, so a table stands for the fields in it.
fn check_field(path: &str, expected: &Value, json: &Value, add: &mut impl FnMut(&str, &dyn Display, &dyn Display)) {
    if let Some(fields) = expected.as_object().filter(|fields| !fields.is_empty()) {
        return fields.iter().for_each(|(name, value)| check_field(&format!("{path}.{name}"), value, json, add));
    }
    match field(json, path) {
        Some(observed)
            if observed == expected || observed.as_f64().is_some_and(|number| expected.as_f64() == Some(number)) => {}
        Some(observed) => add(path, expected, observed),
        None => add(path, expected, &"(absent)"),
    }
}

/// The value at a path. A key may itself contain dots, as those of `metadata` do.
fn field<'a>(json: &'a Value, path: &str) -> Option<&'a Value> {
    let child = |name: &str| json.get(name).or_else(|| json.get(name.parse::<usize>().ok()?));
    let below = |(at, _)| field(child(path.get(..at)?)?, path.get(at + 1..)?);
    child(path).or_else(|| path.match_indices('.').find_map(below))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn unmet(expect: &str, status: u32) -> String {
        let body = r#"{"hosts":[{"port":80,"weight":1.0,"metadata":{"a.b":"c"}}]}"#.to_owned();
        let unmet = toml::from_str::<Expect>(expect).unwrap().unmet(&BareAnswer { status, body });
        unmet.iter().map(|it| format!("{}: {} ≠ {}", it.name, it.expected, it.observed)).collect()
    }

    #[test]
    fn each_part_that_does_not_hold_is_named() {
        let holding = r#"fields = { "hosts.0.port" = 80, hosts.0.weight = 1, "hosts.0.metadata.a.b" = "c" }"#;
        assert_eq!(unmet(holding, 200), "");
        assert_eq!(unmet(holding, 500), "status: a success ≠ 500");
        assert_eq!(unmet("status = 404\ncontains = ['port']", 404), "");
        assert_eq!(unmet("fields.hosts.0.port = 81", 200), "hosts.0.port: 81 ≠ 80");
        assert_eq!(unmet("fields.hosts.1.port = 80", 200), "hosts.1.port: 80 ≠ (absent)");
        assert!(unmet("contains = ['ip']", 200).starts_with("body: contains ip ≠ "));
    }
}
