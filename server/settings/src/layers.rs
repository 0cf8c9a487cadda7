//! Values from several sources under the official keys. Later sources win (in the order of [`super`]), placeholders are
//! resolved when a value is read, and every value remembers its source for error messages.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, LazyLock};

use indexmap::IndexMap;
use regex::Regex;
use tandem_common::SettingsError;
use tandem_text::spelling::canonical;

use super::{keys, ldap};

/// The source of a value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Origin {
    /// A built-in default.
    Default,
    /// What the node has concluded from this, where no source has the key.
    Inferred(&'static str),
    /// A line of a file.
    File(Arc<str>, usize),
    /// An environment variable.
    Environment(String),
    /// A flag.
    Flag(String),
}

impl Origin {
    /// Sources of a higher rank win.
    fn rank(&self) -> u8 {
        match self {
            Origin::Default | Origin::Inferred(_) => 0,
            Origin::File(..) => 1,
            Origin::Environment(_) => 2,
            Origin::Flag(_) => 3,
        }
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Origin::Default => f.write_str("the built-in default"),
            Origin::Inferred(evidence) => f.write_str(evidence),
            Origin::File(path, line) => write!(f, "{path} line {line}"),
            Origin::Environment(name) => write!(f, "the environment variable {name}"),
            Origin::Flag(flag) => write!(f, "the flag {flag}"),
        }
    }
}

/// The error for an invalid value: key, value, origin, and what would be valid.
pub(crate) fn wrong_value(key: &str, found: &Found, right: &str) -> SettingsError {
    let value = masked(key, &found.value);
    SettingsError(format!("{key} is \"{value}\" (from {}), but it must be {right}", found.origin))
}

/// Whether the whole value of a key is a secret.
pub(crate) fn is_secret(key: &str) -> bool {
    let name = canonical(key);
    ["password", "secret", "identity.value"].iter().any(|word| name.contains(word))
}

/// A value as messages show it: without secrets and control characters.
pub(crate) fn masked(key: &str, value: &str) -> String {
    const MASK: &str = "***";
    static IN_URL: LazyLock<Option<Regex>> =
        LazyLock::new(|| Regex::new(r"(?i)((?:password|pwd)[a-z0-9]*=)[^&]*|(//[^/:@]*:)[^?]*(@)").ok());
    match IN_URL.as_ref().filter(|_| !is_secret(key)) {
        Some(in_url) => in_url.replace_all(value, format!("$1$2{MASK}$3")).replace(char::is_control, "\u{fffd}"),
        None => MASK.to_owned(),
    }
}

/// A value with its origin.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Found {
    /// The text, with placeholders resolved.
    pub value: String,
    /// The source of the value.
    pub origin: Origin,
}

/// Maximum depth of placeholders inside placeholders. A longer chain is a loop.
const PLACEHOLDER_DEPTH_MAX: usize = 32;

/// All values, by canonical key.
#[derive(Debug, Clone, Default)]
pub struct Layers {
    values: IndexMap<String, (String, Found)>,
    environment: BTreeMap<String, String>,
    /// Sentences about values that have replaced others.
    pub(crate) warnings: Vec<String>,
}

impl Layers {
    /// Starts without values. Placeholders may name variables of `environment`.
    pub fn new(environment: BTreeMap<String, String>) -> Self {
        Layers { values: IndexMap::new(), environment, warnings: Vec::new() }
    }

    /// Sets a key. The value replaces those of earlier sources.
    pub fn set(&mut self, key: &str, value: impl Into<String>, origin: Origin) {
        let value = value.into();
        let key = ldap::distinct(key, &value);
        self.values.insert(canonical(key), (key.to_owned(), Found { value, origin }));
    }

    /// The keys in order of first appearance, in their original spelling, with their origins.
    pub fn keys(&self) -> impl Iterator<Item = (&str, &Origin)> {
        self.values.values().map(|(key, found)| (key.as_str(), &found.origin))
    }

    /// Whether a source has this key, under this name and not another one.
    pub fn has(&self, key: &str) -> bool {
        self.values.contains_key(&canonical(key))
    }

    /// Whether a value has a placeholder with this name.
    pub(crate) fn is_placeholder(&self, name: &str) -> bool {
        let placeholders = [format!("${{{name}}}"), format!("${{{name}:")];
        self.values.values().any(|(_, found)| placeholders.iter().any(|it| found.value.contains(it)))
    }

    /// An environment variable, unless blank.
    pub fn environment(&self, name: &str) -> Option<&str> {
        self.environment.get(name).map(String::as_str).filter(|value| !value.trim().is_empty())
    }

    /// Names of all environment variables.
    pub(crate) fn environment_set(&self) -> impl Iterator<Item = &str> {
        self.environment.keys().map(String::as_str)
    }

    /// The value of a key, trimmed and with placeholders resolved. `None` if it is missing or blank. If the key has
    /// several names, the later kind of source wins, and then the newer name.
    ///
    /// # Errors
    /// A placeholder without a value and without a default.
    pub fn get(&self, key: &str) -> Result<Option<Found>, SettingsError> {
        let found = std::iter::once(key.to_owned()).chain(keys::other_names(key)).map(|name| self.named(&name));
        let found = found.collect::<Result<Vec<_>, _>>()?;
        Ok(found.into_iter().flatten().max_by_key(|found| found.origin.rank()))
    }

    /// As [`Layers::get`], for one name of a key.
    pub(crate) fn named(&self, key: &str) -> Result<Option<Found>, SettingsError> {
        let Some((_, raw)) = self.values.get(&canonical(key)) else { return Ok(None) };
        let value = self
            .resolve(&raw.value, 0)
            .map_err(|name| wrong_value(key, raw, &format!("text whose placeholder ${{{name}}} has a value")))?;
        let value = value.trim();
        // The default of a placeholder in the official image of 1.4 is a pair of quotes.
        if value.is_empty() || value == "\"\"" {
            return Ok(None);
        }
        Ok(Some(Found { value: value.to_owned(), origin: raw.origin.clone() }))
    }

    /// The value of a key, converted by `parse`, or the default if it is missing.
    ///
    /// # Errors
    /// The sentence of `SettingsError::wrong` if `parse` returns `None`.
    pub fn parsed<T>(
        &self,
        key: &str,
        default: T,
        right: &str,
        parse: impl FnOnce(&str) -> Option<T>,
    ) -> Result<T, SettingsError> {
        match self.get(key)? {
            None => Ok(default),
            Some(found) => parse(&found.value).ok_or_else(|| wrong_value(key, &found, right)),
        }
    }

    /// A boolean value, in all spellings that Spring accepts.
    ///
    /// # Errors
    /// As [`Layers::parsed`].
    pub fn switch(&self, key: &str, default: bool) -> Result<bool, SettingsError> {
        self.parsed(key, default, "true or false", switch)
    }

    /// As [`Layers::switch`], without a default.
    ///
    /// # Errors
    /// As [`Layers::parsed`].
    pub fn stated_switch(&self, key: &str) -> Result<Option<bool>, SettingsError> {
        self.parsed(key, None, "true or false", |text| switch(text).map(Some))
    }

    /// A text, or `None` if it is missing.
    ///
    /// # Errors
    /// As [`Layers::get`].
    pub fn text(&self, key: &str) -> Result<Option<String>, SettingsError> {
        Ok(self.get(key)?.map(|found| found.value))
    }

    /// The elements of a list: `key[0]`, `key[1]`, … or one value with commas.
    ///
    /// # Errors
    /// As [`Layers::get`].
    pub fn list(&self, key: &str) -> Result<Vec<String>, SettingsError> {
        let mut items = Vec::new();
        while let Some(found) = self.get(&format!("{key}[{}]", items.len()))? {
            items.push(found.value);
        }
        if items.is_empty() {
            let joined = self.text(key)?.unwrap_or_default();
            items = joined.split(',').map(str::trim).filter(|item| !item.is_empty()).map(str::to_owned).collect();
        }
        Ok(items)
    }

    /// Replaces `${name}` and `${name:default}`. `Err` contains a name without a value.
    fn resolve(&self, text: &str, depth: usize) -> Result<String, String> {
        let Some(start) = text.find("${") else { return Ok(text.to_owned()) };
        let (before, body) = text.split_at(start);
        let body = body.get(2..).unwrap_or_default();
        let Some(end) = closing_brace(body) else { return Ok(text.to_owned()) };
        let (inner, after) = body.split_at(end);
        let after = after.get(1..).unwrap_or_default();
        if depth > PLACEHOLDER_DEPTH_MAX {
            return Err(inner.to_owned());
        }
        let inner = self.resolve(inner, depth + 1)?;
        let (name, default) = match inner.split_once(':') {
            Some((name, default)) => (name, Some(default)),
            None => (inner.as_str(), None),
        };
        let value = match (self.lookup(name), default) {
            (Some(value), _) => self.resolve(&value, depth + 1)?,
            (None, Some(default)) => default.to_owned(),
            (None, None) => return Err(name.to_owned()),
        };
        Ok(format!("{before}{value}{}", self.resolve(after, depth)?))
    }

    fn lookup(&self, name: &str) -> Option<String> {
        // `password=${PASSWORD}` names a variable, and not itself.
        let is_variable = !name.contains(|c: char| c.is_ascii_lowercase());
        let known = self.values.get(&canonical(name)).filter(|(key, _)| !is_variable || key == name);
        let known = known.map(|(_, found)| found.value.clone());
        known.or_else(|| environment_names(name).into_iter().find_map(|name| self.environment.get(&name).cloned()))
    }
}

/// Parses `true`, `on`, `yes`, `1` and their opposites.
fn switch(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "on" | "yes" | "1" => Some(true),
        "false" | "off" | "no" | "0" => Some(false),
        _ => None,
    }
}

/// The environment variables that Spring checks for a property, in its order.
pub(crate) fn environment_names(key: &str) -> Vec<String> {
    let dotless = key.replace('.', "_");
    let plain = key.replace(['.', '-', '[', ']'], "_").trim_end_matches('_').to_owned();
    let mut names = vec![key.to_owned(), dotless.clone(), plain.clone(), dotless.to_uppercase(), plain.to_uppercase()];
    names.dedup();
    names
}

/// Index of the `}` that ends the placeholder whose content starts here.
fn closing_brace(body: &str) -> Option<usize> {
    let mut depth = 0usize;
    let mut previous = ' ';
    for (index, c) in body.char_indices() {
        match c {
            '{' if previous == '$' => depth += 1,
            '}' if depth == 0 => return Some(index),
            '}' => depth -= 1,
            _ => {}
        }
        previous = c;
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    fn layers(values: &[(&str, &str)], environment: &[(&str, &str)]) -> Layers {
        let environment = environment.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect();
        let mut layers = Layers::new(environment);
        for (line, (key, value)) in values.iter().enumerate() {
            layers.set(key, *value, Origin::File("f".into(), line + 1));
        }
        layers
    }

    #[test]
    fn placeholders() {
        let layers = layers(
            &[
                ("plain", " x "),
                ("default", "${NOPE:8848}"),
                ("env", "a${PORT}b${PORT:1}"),
                ("nested", "${NOPE:${ALSO_NOT:deep}}"),
                ("key", "${plain}/${env}"),
                ("inner", "${N${WHICH}:y}"),
                ("relaxed", "${nacos.some-thing}"),
                ("empty", "${NOPE:}"),
                ("url", "${NOPE:http://h:1/p}"),
                ("open", "${oops"),
                ("loop", "${loop}"),
            ],
            &[("PORT", "9"), ("WHICH", "UM"), ("NUM", "7"), ("NACOS_SOME_THING", "r")],
        );
        for (key, value) in [
            ("plain", Some("x")),
            ("default", Some("8848")),
            ("env", Some("a9b9")),
            ("nested", Some("deep")),
            ("key", Some("x /a9b9")),
            ("inner", Some("7")),
            ("relaxed", Some("r")),
            ("empty", None),
            ("url", Some("http://h:1/p")),
            ("open", Some("${oops")),
            ("absent", None),
        ] {
            assert_eq!(layers.text(key).unwrap().as_deref(), value, "{key}");
        }
        let error = layers.text("loop").unwrap_err().to_string();
        assert!(error.contains("${loop}") && error.contains("f line 11"), "{error}");
    }

    #[test]
    fn keys_bind_loosely() {
        let values = [("server.servlet.contextPath", "/a"), ("nacos.x-y", "1"), ("DB.url[0]", "u"), ("pw", "${PW}")];
        let layers = layers(&values, &[("PW", "p")]);
        let found = ["server.servlet.context-path", "nacos.xY", "db.url.0", "pw"].map(|key| layers.text(key).unwrap());
        assert_eq!(found, ["/a", "1", "u", "p"].map(|text| Some(text.to_owned())));
        assert_eq!(layers.text("nacos.x.y").unwrap(), None);
    }

    #[test]
    fn secrets_are_masked() {
        for (key, value, shown) in [
            ("db.password.0", "x", "***"),
            ("nacos.core.auth.server.identity.value", "x", "***"),
            ("db.url.0", "jdbc:mysql://h:1/d?keyStorePassword=x&a=1", "jdbc:mysql://h:1/d?keyStorePassword=***&a=1"),
            ("db.url.0", "jdbc:mysql://u:p@ss@h/d\x1b", "jdbc:mysql://u:***@h/d\u{fffd}"),
        ] {
            assert_eq!(masked(key, value), shown);
        }
    }

    #[test]
    fn lists_are_indexed_or_joined() {
        let layers = layers(&[("a[0]", "x"), ("a[1]", "y,z"), ("b", "p, q,")], &[]);
        assert_eq!(layers.list("a").unwrap(), ["x", "y,z"]);
        assert_eq!(layers.list("b").unwrap(), ["p", "q"]);
        assert!(layers.list("c").unwrap().is_empty());
    }

    #[test]
    fn a_wrong_value_is_one_sentence() {
        let layers = layers(&[("k", "maybe")], &[]);
        assert_eq!(
            layers.switch("k", true).unwrap_err().to_string(),
            "k is \"maybe\" (from f line 1), but it must be true or false"
        );
    }
}
