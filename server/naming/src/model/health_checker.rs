//! How persistent instances of a cluster are checked, as JSON (compat/spec/naming-api.md §10.1).

use std::borrow::Cow;
use std::fmt::{self, Formatter};

use serde::de::{Deserialize, Deserializer, Error, MapAccess, Visitor};
use serde_json::value::RawValue;
use tandem_java::jackson::{self, Jackson, Key, bean};

use super::HealthChecker;
use crate::error::NamingError;
use crate::json::{JsonBuffer, Text, UNREADABLE};

const FAILED: &str = "errCode: 101, errMsg: Nacos deserialize for class \
                      [com.alibaba.nacos.api.naming.pojo.healthcheck.AbstractHealthChecker] failed.  ";

struct Http {
    path: String,
    headers: String,
    expected_response_code: i32,
}

bean!(Http = Http { path: String::new(), headers: String::new(), expected_response_code: 200 };
    "path" => path, "headers" => headers, "expectedResponseCode" => expected_response_code);

#[derive(Default)]
struct Mysql {
    user: Option<String>,
    pwd: Option<String>,
    cmd: Option<String>,
}

bean!(Mysql = Mysql::default(); "user" => user, "pwd" => pwd, "cmd" => cmd);

/// Finds the type in an object. Jackson uses the first `type` if there are several, but the last value of other fields.
struct FirstType;

impl<'de> Visitor<'de> for FirstType {
    type Value = Option<&'de RawValue>;

    fn expecting(&self, formatter: &mut Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<Self::Value, A::Error> {
        let mut kind = None;
        while let Some((Key(key), value)) = fields.next_entry::<Key<'_>, &RawValue>()? {
            if key == "type" {
                kind.get_or_insert(value);
            }
        }
        Ok(kind)
    }
}

/// Reads a checker. Unknown and missing types never check. The text `null` is refused: official Nacos stores it and
/// then cannot read it back (compat/DIFFERENCES.md).
pub fn parse(text: &str) -> Result<HealthChecker, NamingError> {
    let failed = |cause: String| NamingError::Internal(vec![FAILED.to_owned(), cause]);
    let value = jackson::value_in(text).map_err(|_| failed(jackson::complaint(text)))?;
    match value.as_bytes().first() {
        Some(b'{') => {}
        Some(b'n') => return Err(NamingError::internal(UNREADABLE)),
        Some(b'[') => {
            return Err(failed(format!(
                "Cannot deserialize instance of \
                 `com.alibaba.nacos.api.naming.pojo.healthcheck.AbstractHealthChecker$None` out of START_ARRAY \
                 token\n at [Source: (String)\"{text}\"; line: 1, column: 1]"
            )));
        }
        _ => return Err(failed("not a JSON object".to_owned())),
    }
    let first = serde_json::Deserializer::from_str(value).deserialize_map(FirstType).ok().flatten().map(RawValue::get);
    if first.is_some_and(|kind| kind.starts_with('[')) {
        return Err(failed("the type is an array".to_owned()));
    }
    let kind = first.and_then(|kind| jackson::read::<Text>(kind).ok()?.get());
    let mistyped = |error: serde_json::Error| failed(format!("Cannot deserialize value: {error}"));
    match kind.as_deref() {
        Some("TCP") => Ok(HealthChecker::Tcp),
        Some("HTTP") => {
            let Http { path, headers, expected_response_code } = jackson::read(text).map_err(mistyped)?;
            Ok(HealthChecker::Http { path, headers, expected_response_code })
        }
        Some("MYSQL") => {
            let Mysql { user, pwd, cmd } = jackson::read(text).map_err(mistyped)?;
            Ok(HealthChecker::Mysql { user, pwd, cmd })
        }
        _ => Ok(HealthChecker::None),
    }
}

/// Stands for a secret that the caller may not see.
const MASK: &str = "******";

/// Whether a caller sees the password and the headers of a check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Secrets {
    /// It may change them.
    Shown,
    /// It may only read the service.
    Masked,
}

impl HealthChecker {
    /// The check as a caller sees it.
    pub fn seen(&self, secrets: Secrets) -> Cow<'_, Self> {
        let mut seen = Cow::Borrowed(self);
        if secrets == Secrets::Masked
            && let Some(secret) = seen.to_mut().secret().filter(|secret| !secret.is_empty())
        {
            MASK.clone_into(secret);
        }
        seen
    }

    /// Puts the secret of the stored check in the place of a mask.
    pub(crate) fn unmask(&mut self, mut stored: Self) {
        if std::mem::discriminant(self) == std::mem::discriminant(&stored)
            && let Some((secret, stored)) = self.secret().filter(|secret| *secret == MASK).zip(stored.secret())
        {
            std::mem::swap(secret, stored);
        }
    }

    fn secret(&mut self) -> Option<&mut String> {
        match self {
            HealthChecker::Http { headers, .. } => Some(headers),
            HealthChecker::Mysql { pwd, .. } => pwd.as_mut(),
            HealthChecker::Tcp | HealthChecker::None => None,
        }
    }
}

/// Reads a checker in a record of the consensus group, where `null` means the default.
impl<'de> Jackson<'de> for HealthChecker {
    fn read<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        match <&RawValue>::deserialize(json)?.get() {
            "null" => Ok(HealthChecker::Tcp),
            text => parse(text).map_err(D::Error::custom),
        }
    }
}

/// Writes a checker with its type.
pub fn write(json: &mut JsonBuffer, checker: &HealthChecker) {
    json.value(checker);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn types() {
        assert_eq!(parse("{\"type\":\"TCP\",\"extra\":1}"), Ok(HealthChecker::Tcp));
        assert_eq!(parse("{\"type\":\"tcp\"}"), Ok(HealthChecker::None));
        assert_eq!(parse("{}"), Ok(HealthChecker::None));
        assert_eq!(parse("{\"type\":\"TCP\",\"type\":\"x\"}"), Ok(HealthChecker::Tcp));
        assert!(parse("null").is_err() && parse("bad").is_err() && parse("[]").is_err());
        assert!(parse("{\"type\":\"HTTP\",\"expectedResponseCode\":\"x\"}").is_err());
    }
}
