//! Masks passwords, tokens and keys in everything that the harness writes: results, histories and logs.
//!
//! A secret is recognised in two ways:
//! - `patterns` finds it by its form or by the name in front of it, such as `password=…`. That also works in a stored run.
//! - A value that the harness knows to be secret is masked wherever it occurs. See [`remember`] and [`Masker::add_secret`].
//!
//! Masking changes only texts, and never a verdict. Within one API case, different secrets get different masks (`***1`, `***2`), so a
//! difference between two responses stays visible. A text that is masked already stays as it is.

mod patterns;
mod results;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::LazyLock;

use parking_lot::RwLock;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;

pub use self::patterns::{is_secret_name, is_secret_property};

/// What stands in place of a secret.
pub const MASK: &str = "***";

/// The passwords and tokens of the built-in API cases, in all their spellings. They are public, and the scripts of those cases need them.
static WELL_KNOWN: LazyLock<BTreeSet<String>> =
    LazyLock::new(|| include_str!("well-known.txt").lines().flat_map(spellings).collect());

/// A shorter value occurs in other texts by chance, so it is masked only after a secret name.
const DISTINCTIVE_BYTES_MIN: usize = 6;
/// A shorter word of lower-case letters may be an ordinary one. Masking it everywhere would reveal it.
const DISTINCTIVE_WORD_BYTES_MIN: usize = 12;

/// The characters that the harness encodes in URLs and forms.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

/// The JSON fields that name a target. Other parts of the results refer to these names.
const TARGET_FIELDS: [&str; 5] = ["target", "numerator", "denominator", "reference", "informative"];
/// The JSON fields that hold the value of a thing whose name is in the field `name` or `key`.
const VALUE_FIELDS: [&str; 3] = ["value", "expected", "observed"];

/// The secrets that this process was given or has generated, in all their spellings.
static REMEMBERED: RwLock<BTreeSet<String>> = RwLock::new(BTreeSet::new());

/// Masks this value from now on in everything that the process writes, also where no name precedes it.
pub fn remember(secret: &str) {
    let secret = secret.trim();
    if is_distinctive(secret) && !WELL_KNOWN.contains(secret) {
        REMEMBERED.write().extend(spellings(secret));
    }
}

/// A text, such as the lines of a log, without its secrets.
pub fn masked(text: &str) -> String {
    let mut text = text.to_owned();
    Masker::default().mask(&mut text);
    text
}

/// Whether a text, or JSON with texts in it, needs a closer look. This test is much faster than masking.
pub fn may_hold_secret(text: &str) -> bool {
    patterns::has_hint(text) || REMEMBERED.read().iter().any(|secret| text.contains(secret.as_str()))
}

/// Masks all texts in a JSON value.
pub(crate) fn mask_json(value: &mut Value) {
    Masker::default().mask_json(value);
}

/// Replaces secrets by masks. The default writes [`MASK`] for every secret.
#[derive(Debug, Clone, Default)]
pub struct Masker {
    /// Secrets in addition to the remembered ones, in all their spellings.
    known: BTreeSet<String>,
    /// Whether the values of [`WELL_KNOWN`] stay readable.
    keeps_well_known: bool,
    /// The secrets that were masked so far, whose positions number the masks. `None` if masks have no numbers.
    numbered: Option<Vec<String>>,
}

impl Masker {
    /// Adds a value that is known to be secret.
    pub fn add_secret(&mut self, secret: &str) {
        if !self.may_be_shown(secret) {
            self.known.extend(spellings(secret));
        }
    }

    /// Adds the secrets that the patterns find in a text, so that they are also masked where another text repeats them.
    pub fn add_secrets_in(&mut self, text: &str) {
        for secret in patterns::find(text).into_iter().filter_map(|range| text.get(range)) {
            self.add_secret(secret);
        }
    }

    /// Whether masking would change a text.
    pub fn finds_secret(&self, text: &str) -> bool {
        !self.secret_ranges(text).is_empty()
    }

    fn may_be_shown(&self, value: &str) -> bool {
        patterns::is_placeholder(value) || self.keeps_well_known && WELL_KNOWN.contains(value)
    }

    /// The places of the secrets in a text, in order and without overlaps.
    fn secret_ranges(&self, text: &str) -> Vec<Range<usize>> {
        let mut found = patterns::find(text);
        found.retain(|range| text.get(range.clone()).is_some_and(|value| !self.may_be_shown(value)));
        let remembered = REMEMBERED.read();
        for secret in self.known.iter().chain(remembered.iter()).filter(|secret| is_distinctive(secret)) {
            found.extend(text.match_indices(secret.as_str()).map(|(start, _)| start..start + secret.len()));
        }
        if !self.known.is_empty() {
            found.extend(patterns::find_cut_tokens(text, &self.known));
        }
        found.sort_by_key(|range| range.start);
        let mut merged: Vec<Range<usize>> = Vec::new();
        for range in found {
            match merged.last_mut() {
                Some(last) if range.start < last.end => last.end = last.end.max(range.end),
                _ => merged.push(range),
            }
        }
        merged
    }

    fn mask_for(&mut self, secret: &str) -> String {
        let Some(secrets) = &mut self.numbered else { return MASK.to_owned() };
        let position = secrets.iter().position(|it| it == secret).unwrap_or(secrets.len());
        if position == secrets.len() {
            secrets.push(secret.to_owned());
        }
        format!("{MASK}{}", position + 1)
    }

    fn mask(&mut self, text: &mut String) {
        let ranges = self.secret_ranges(text);
        if ranges.is_empty() {
            return;
        }
        let mut masked = String::with_capacity(text.len());
        let mut copied_until = 0;
        for range in ranges {
            masked.push_str(text.get(copied_until..range.start).unwrap_or_default());
            copied_until = range.end;
            masked.push_str(&self.mask_for(text.get(range).unwrap_or_default()));
        }
        masked.push_str(text.get(copied_until..).unwrap_or_default());
        *text = masked;
    }

    /// Masks the value of a header, a field or a property. If the name is that of a secret, the whole value is masked.
    fn mask_named(&mut self, name: &str, value: &mut String) {
        let unquoted = value.trim_matches('"');
        if is_secret_name(name) && !self.may_be_shown(unquoted) {
            *value = value.replacen(unquoted, &self.mask_for(unquoted), 1);
        } else {
            self.mask(value);
        }
    }

    fn mask_json(&mut self, value: &mut Value) {
        match value {
            Value::String(text) => self.mask(text),
            Value::Array(entries) => entries.iter_mut().for_each(|entry| self.mask_json(entry)),
            Value::Object(fields) => {
                let subject = ["name", "key"].iter().find_map(|it| fields.get(*it)?.as_str()).unwrap_or_default();
                let subject = subject.to_owned();
                for (name, field) in fields.iter_mut().filter(|(name, _)| !TARGET_FIELDS.contains(&name.as_str())) {
                    match field {
                        Value::String(text) if VALUE_FIELDS.contains(&name.as_str()) => self.mask_named(&subject, text),
                        Value::String(text) => self.mask_named(name, text),
                        _ => self.mask_json(field),
                    }
                }
            }
            _ => {}
        }
    }
}

fn is_distinctive(value: &str) -> bool {
    let is_word = value.bytes().all(|byte| byte.is_ascii_lowercase());
    value.len() >= if is_word { DISTINCTIVE_WORD_BYTES_MIN } else { DISTINCTIVE_BYTES_MIN }
}

/// A value as it is, as it stands in a URL, and as it stands in JSON.
fn spellings(value: &str) -> [String; 3] {
    let json = Value::from(value).to_string();
    let escaped = json.get(1..json.len() - 1).unwrap_or(value);
    [value.to_owned(), utf8_percent_encode(value, RESERVED).to_string(), escaped.to_owned()]
}
