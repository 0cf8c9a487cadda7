//! JSON as Jackson 2.10 reads it with the settings of Nacos' `JacksonUtils`: scalars are converted to the type of the
//! field, unknown keys are skipped, the last of repeated keys counts, and text after the value is ignored.
//!
//! Clients without static types depend on it: they send `{"port":"80","metadata":{"grpc":true}}`.

mod write;

use std::borrow::Cow;
use std::collections::{BTreeMap, HashSet};
use std::fmt::{self, Formatter};
use std::marker::PhantomData;

use indexmap::IndexMap;
use serde::de::{Deserialize, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Unexpected, Visitor};
use serde_json::Value;
use serde_json::value::RawValue;
use smol_str::SmolStr;

pub use self::write::{any_number, to_vec, write};

/// A type that can be read as Jackson reads it. `bean!` implements it for structs. `null` becomes an empty text, list
/// or map. Use an `Option` where Nacos distinguishes them.
pub trait Jackson<'de>: Sized {
    /// Reads one value.
    ///
    /// # Errors
    /// If Jackson would refuse the value as well.
    fn read<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error>;

    /// The value of a `null` entry in a map. If there is none, the entry is dropped (compat/DIFFERENCES.md, N9).
    fn null_entry() -> Option<Self> {
        None
    }
}

/// Reads the JSON value at the beginning of `text`.
///
/// # Errors
/// If Jackson would refuse the text as well.
pub fn read<'de, T: Jackson<'de>>(text: &'de str) -> Result<T, serde_json::Error> {
    T::read(&mut serde_json::Deserializer::from_str(text))
}

/// Reads the JSON value at the beginning of `body`.
///
/// # Errors
/// If Jackson would refuse the body as well, for example because it is not UTF-8.
pub fn read_bytes<'de, T: Jackson<'de>>(body: &'de [u8]) -> Result<T, serde_json::Error> {
    // Text is checked once here, and otherwise value by value.
    match std::str::from_utf8(body) {
        Ok(text) => read(text),
        Err(_) => T::read(&mut serde_json::Deserializer::from_slice(body)),
    }
}

/// Passes each entry of a map to `take`, in order. The whole map would take many times the memory of its text.
///
/// # Errors
/// If Jackson would refuse the text as well. The entries before the error were passed on.
pub fn each_entry<'de, T: Jackson<'de>>(
    json: &'de [u8],
    take: impl FnMut(Cow<'de, str>, Option<T>),
) -> Result<(), serde_json::Error> {
    struct Entries<F, T>(F, PhantomData<T>);
    impl<'de, T: Jackson<'de>, F: FnMut(Cow<'de, str>, Option<T>)> Visitor<'de> for Entries<F, T> {
        type Value = ();

        fn expecting(&self, formatter: &mut Formatter<'_>) -> fmt::Result {
            formatter.write_str("an object")
        }

        fn visit_map<A: MapAccess<'de>>(mut self, mut entries: A) -> Result<(), A::Error> {
            while let Some((Key(key), Lenient(value))) = entries.next_entry::<Key<'de>, Lenient<Option<T>>>()? {
                (self.0)(key, value);
            }
            Ok(())
        }
    }
    let entries = Entries(take, PhantomData);
    match std::str::from_utf8(json) {
        Ok(text) => serde_json::Deserializer::from_str(text).deserialize_map(entries),
        Err(_) => serde_json::Deserializer::from_slice(json).deserialize_map(entries),
    }
}

/// The text of the JSON value at the beginning of `text`.
///
/// # Errors
/// If the text does not begin with a JSON value.
pub fn value_in(text: &str) -> Result<&str, serde_json::Error> {
    token(&mut serde_json::Deserializer::from_str(text))
}

/// Makes a value lenient inside a type that serde reads.
#[derive(Debug)]
pub struct Lenient<T>(pub T);

impl<'de, T: Jackson<'de>> Deserialize<'de> for Lenient<T> {
    fn deserialize<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        T::read(json).map(Lenient)
    }
}

/// Implements [`Jackson`] for a struct: `bean!(Type = initial value; "key" => field, …)`.
#[macro_export]
macro_rules! bean {
    ($bean:ident = $initial:expr; $($key:literal => $field:ident),+ $(,)?) => {
        impl<'de> $crate::jackson::Jackson<'de> for $bean {
            fn read<D: serde::Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
                struct Fields;
                impl<'de> serde::de::Visitor<'de> for Fields {
                    type Value = $bean;

                    fn expecting(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                        formatter.write_str("an object")
                    }

                    fn visit_map<A: serde::de::MapAccess<'de>>(self, mut fields: A) -> Result<$bean, A::Error> {
                        use $crate::jackson::{Key, Lenient};
                        let mut bean: $bean = $initial;
                        while let Some(Key(key)) = fields.next_key()? {
                            match &*key {
                                $($key => bean.$field = fields.next_value::<Lenient<_>>()?.0,)+
                                _ => {
                                    fields.next_value::<serde::de::IgnoredAny>()?;
                                }
                            }
                        }
                        Ok(bean)
                    }
                }
                json.deserialize_map(Fields)
            }
        }
    };
}
pub use bean;

/// The key of a field, copied only when it has escapes.
#[derive(Debug, serde::Deserialize)]
pub struct Key<'a>(#[serde(borrow)] pub Cow<'a, str>);

/// The text of one value as it is written in the JSON. Only the text distinguishes `1.50` from `1.5`.
fn token<'de, D: Deserializer<'de>>(json: D) -> Result<&'de str, D::Error> {
    <&RawValue>::deserialize(json).map(RawValue::get)
}

/// Reads a scalar as `T`, or returns an error that contains its text.
fn scalar<'de, T, D: Deserializer<'de>>(
    json: D,
    expected: &str,
    convert: fn(&'de str) -> Option<T>,
) -> Result<T, D::Error> {
    let token = token(json)?;
    convert(token).ok_or_else(|| {
        let shown = &token[..token.floor_char_boundary(40)];
        D::Error::invalid_value(Unexpected::Other(shown), &expected)
    })
}

impl<'de> Jackson<'de> for Cow<'de, str> {
    fn read<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        scalar(json, "a text", |token| match token.as_bytes().first()? {
            b'"' => text(token),
            b'{' | b'[' => None,
            b'n' => Some(Cow::Borrowed("")),
            _ => Some(Cow::Borrowed(token)),
        })
    }
}

impl<'de> Jackson<'de> for String {
    fn read<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        Cow::read(json).map(Cow::into_owned)
    }
}

impl<'de> Jackson<'de> for SmolStr {
    fn read<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        Cow::read(json).map(SmolStr::new)
    }
}

impl<'de> Jackson<'de> for i32 {
    fn read<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        scalar(json, "an int", |token| whole(token, i64::from(i32::MIN), i64::from(i32::MAX))?.try_into().ok())
    }
}

impl<'de> Jackson<'de> for i64 {
    fn read<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        scalar(json, "a long", |token| whole(token, i64::MIN, i64::MAX))
    }
}

impl<'de> Jackson<'de> for f64 {
    fn read<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        scalar(json, "a double", double)
    }
}

impl<'de> Jackson<'de> for f32 {
    fn read<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        scalar(json, "a float", |token| double(token).map(|value| value as f32))
    }
}

impl<'de> Jackson<'de> for bool {
    fn read<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        scalar(json, "a boolean", |token| match given(token)?.as_deref() {
            None | Some("false" | "False") => Some(false),
            Some("true" | "True") => Some(true),
            // A whole number. Jackson compares it with the text "0".
            Some(number) if !token.starts_with('"') && !number.contains(['.', 'e', 'E']) => Some(number != "0"),
            Some(_) => None,
        })
    }
}

/// The text of a scalar that is read as a number or a boolean. `Some(None)` if the scalar means the default.
fn given(token: &str) -> Option<Option<Cow<'_, str>>> {
    let given = match token.as_bytes().first()? {
        b'{' | b'[' => return None,
        b'"' => Cow::Owned(crate::trim(&text(token)?).to_owned()),
        _ => Cow::Borrowed(token),
    };
    Some(if given.is_empty() || given == "null" { None } else { Some(given) })
}

fn whole(token: &str, min: i64, max: i64) -> Option<i64> {
    // Nearly all numbers are plain digits, which need none of Java's rules.
    if let Ok(value) = token.parse() {
        return (min..=max).contains(&value).then_some(value);
    }
    let Some(given) = given(token)? else { return Some(0) };
    let value = if !token.starts_with('"') && given.contains(['.', 'e', 'E']) {
        let value = given.parse::<f64>().ok().filter(|value| (min as f64..=max as f64).contains(value))?;
        value as i64
    } else {
        crate::parse_long(&given).ok()?
    };
    (min..=max).contains(&value).then_some(value)
}

fn double(token: &str) -> Option<f64> {
    match given(token)?.as_deref() {
        None => Some(0.0),
        Some("INF") => Some(f64::INFINITY),
        Some("-INF") => Some(f64::NEG_INFINITY),
        Some(text) => crate::parse_double(text).ok(),
    }
}

/// Reads a quoted text. Half a surrogate pair becomes `?`, as Java prints it, because a Rust text cannot contain it.
fn text(token: &str) -> Option<Cow<'_, str>> {
    if !token.contains('\\') {
        return token.get(1..token.len() - 1).map(Cow::Borrowed);
    }
    struct Unescaped;
    impl Visitor<'_> for Unescaped {
        type Value = String;

        fn expecting(&self, formatter: &mut Formatter<'_>) -> fmt::Result {
            formatter.write_str("a text")
        }

        fn visit_bytes<E: Error>(self, bytes: &[u8]) -> Result<String, E> {
            // The strict check is many times as fast as the search for invalid parts.
            if let Ok(text) = str::from_utf8(bytes) {
                return Ok(text.to_owned());
            }
            let mut text = String::with_capacity(bytes.len());
            for chunk in bytes.utf8_chunks() {
                text.push_str(chunk.valid());
                // serde_json returns half a pair as three bytes, of which this is the first.
                if chunk.invalid().first() == Some(&0xed) {
                    text.push('?');
                }
            }
            Ok(text)
        }
    }
    serde_json::Deserializer::from_str(token).deserialize_bytes(Unescaped).ok().map(Cow::Owned)
}

impl<'de, T: Jackson<'de>> Jackson<'de> for Option<T> {
    fn read<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        Ok(Option::<Lenient<T>>::deserialize(json)?.map(|value| value.0))
    }

    fn null_entry() -> Option<Self> {
        Some(None)
    }
}

impl<'de, T: Jackson<'de>> Jackson<'de> for std::sync::Arc<T> {
    fn read<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        T::read(json).map(Self::new)
    }
}

impl<'de, T: Jackson<'de>> Jackson<'de> for Vec<T> {
    fn read<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        struct Items<T>(PhantomData<T>);
        impl<'de, T: Jackson<'de>> Visitor<'de> for Items<T> {
            type Value = Vec<T>;

            fn expecting(&self, formatter: &mut Formatter<'_>) -> fmt::Result {
                formatter.write_str("an array")
            }

            fn visit_none<E: Error>(self) -> Result<Vec<T>, E> {
                Ok(Vec::new())
            }

            fn visit_some<D: Deserializer<'de>>(self, json: D) -> Result<Vec<T>, D::Error> {
                json.deserialize_seq(self)
            }

            fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Vec<T>, A::Error> {
                let mut list = Vec::new();
                while let Some(Lenient(item)) = items.next_element()? {
                    list.push(item);
                }
                Ok(list)
            }
        }
        json.deserialize_option(Items(PhantomData))
    }
}

impl<'de, T: Jackson<'de>> Jackson<'de> for IndexMap<String, T> {
    fn read<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        struct Entries<T>(PhantomData<T>);
        impl<'de, T: Jackson<'de>> Visitor<'de> for Entries<T> {
            type Value = IndexMap<String, T>;

            fn expecting(&self, formatter: &mut Formatter<'_>) -> fmt::Result {
                formatter.write_str("an object")
            }

            fn visit_none<E: Error>(self) -> Result<IndexMap<String, T>, E> {
                Ok(IndexMap::new())
            }

            fn visit_some<D: Deserializer<'de>>(self, json: D) -> Result<IndexMap<String, T>, D::Error> {
                json.deserialize_map(self)
            }

            fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<IndexMap<String, T>, A::Error> {
                let (mut map, mut null) = (IndexMap::new(), HashSet::new());
                while let Some((key, Lenient(value))) = entries.next_entry::<String, Lenient<Option<T>>>()? {
                    match value.or_else(T::null_entry) {
                        Some(value) => {
                            if !null.is_empty() {
                                null.remove(&key);
                            }
                            map.insert(key, value);
                        }
                        None => {
                            null.insert(key);
                        }
                    }
                }
                // All entries are removed at once, because each removal would move the entries after it.
                if !null.is_empty() {
                    map.retain(|key, _| !null.contains(key));
                }
                Ok(map)
            }
        }
        json.deserialize_option(Entries(PhantomData))
    }
}

/// The text of the value, to be read later.
impl<'de> Jackson<'de> for &'de RawValue {
    fn read<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        Self::deserialize(json)
    }
}

/// Types without conversions: serde reads them.
macro_rules! unconverted {
    ($($type:ty),+) => {
        $(impl<'de> Jackson<'de> for $type {
            fn read<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
                Self::deserialize(json)
            }
        })+
    };
}
unconverted!(Value, BTreeMap<String, Value>, Box<RawValue>, IgnoredAny);

/// `JsonNode.asText`.
pub fn as_text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Array(_) | Value::Object(_) => String::new(),
        Value::Number(number) if number.is_f64() => crate::double_text(number.as_f64().unwrap_or_default()).into(),
        other => other.to_string(),
    }
}

/// Jackson's message for the two most common errors. Other errors get a message of our own, because Jackson's depend on
/// its version.
pub fn complaint(text: &str) -> String {
    let at = |column: usize| format!("\n at [Source: (String)\"{text}\"; line: 1, column: {column}]");
    let token: String = text.chars().take_while(|c| c.is_alphanumeric() || *c == '_' || *c == '$').collect();
    if token.chars().next().is_some_and(char::is_alphabetic) {
        let column = token.chars().count() + 1;
        return format!(
            "Unrecognized token '{token}': was expecting (JSON String, Number, Array, Object or token 'null', 'true' \
             or 'false'){}",
            at(column)
        );
    }
    match text.strip_prefix('{').and_then(|rest| rest.chars().next()) {
        Some(c) if c != '"' && c != '}' && !c.is_whitespace() => format!(
            "Unexpected character ('{c}' (code {})): was expecting double-quote to start field name{}",
            c as u32,
            at(3)
        ),
        _ => "not a JSON text of the expected form".to_owned(),
    }
}

#[cfg(test)]
mod tests;
