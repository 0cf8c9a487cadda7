//! JSON as Nacos has it in configurations and gRPC messages: a field with `null` is a missing one. Only `/v3` shows nulls.

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use serde_json::value::RawValue;

/// An object whose fields the registries do not interpret.
pub type Object = serde_json::Map<String, Value>;

fn drop_nulls(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, field| !field.is_null());
            fields.values_mut().for_each(drop_nulls);
        }
        Value::Array(items) => items.iter_mut().for_each(drop_nulls),
        _ => {}
    }
}

/// Reads a document or a request.
///
/// # Errors
/// If it is no JSON, is nested more than 128 levels deep, or has a field of another type.
pub fn parse<T: DeserializeOwned>(json: &[u8]) -> serde_json::Result<T> {
    let mut value = serde_json::from_slice(json)?;
    drop_nulls(&mut value);
    serde_json::from_value(value)
}

/// A document or a response without its nulls.
pub fn without_nulls(document: &impl Serialize) -> Value {
    let mut value = serde_json::to_value(document).unwrap_or_default();
    drop_nulls(&mut value);
    value
}

/// As [`text`], for a value that is not parsed yet. A long array or object keeps its form, because a tree of its values would take
/// up to a hundred times its bytes.
pub(crate) fn text_of_raw(raw: &RawValue) -> String {
    const PARSED_BYTES_MAX: usize = 16 << 10;
    let json = raw.get();
    if json.len() > PARSED_BYTES_MAX && !json.starts_with('"') {
        return json.to_owned();
    }
    parse(json.as_bytes()).map_or_else(|_| json.to_owned(), |value| text(&value))
}

/// A text, or a number that stands for one.
pub(crate) fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}
