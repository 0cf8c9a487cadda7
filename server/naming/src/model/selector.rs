//! Selectors, which decide what instances a consumer sees (compat/spec/naming-api.md §9.1).

use indexmap::IndexSet;
use serde::de::{Deserialize, Deserializer, Error};
use serde_json::value::RawValue;
use tandem_java as java;
use tandem_java::jackson::{Jackson, bean};

use super::Selector;
use crate::error::NamingError;
use crate::json::{self, JsonBuffer, Text};

/// A selector in a request, for a service or for a list of services.
#[derive(Debug, Default)]
pub(crate) struct SelectorParameter {
    /// `none`, `label` or `unknown`.
    pub kind: Text,
    /// Its expression.
    pub expression: Text,
}

bean!(SelectorParameter = SelectorParameter::default(); "type" => kind, "expression" => expression);

/// Parses a selector, which the caller must URL-decode once more than other parameters. A blank text is no selector.
pub fn parse(text: &str) -> Result<Selector, NamingError> {
    if java::is_blank(text) {
        return Ok(Selector::None);
    }
    let given: SelectorParameter = json::parse(text)?;
    let kind = given.kind.required()?;
    match kind.as_str() {
        "none" => Ok(Selector::None),
        "label" => {
            let expression = given.expression.required()?;
            let labels = labels(&expression).ok_or_else(|| NamingError::invalid("parse expression failed!"))?;
            Ok(Selector::Label { expression, labels })
        }
        "unknown" => Err(NamingError::invalid("not match any type of selector!")),
        other => {
            Err(NamingError::illegal(format!("No enum constant com.alibaba.nacos.api.selector.SelectorType.{other}")))
        }
    }
}

/// Reads a selector in a record of the consensus group.
impl<'de> Jackson<'de> for Selector {
    fn read<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        match <&RawValue>::deserialize(json)?.get() {
            "null" => Ok(Selector::None),
            text => parse(text).map_err(D::Error::custom),
        }
    }
}

/// The labels of `CONSUMER.label.A = PROVIDER.label.A & …`, in the order of a Java hash set.
fn labels(expression: &str) -> Option<Vec<String>> {
    let compact: String = expression.chars().filter(|c| !java::is_whitespace(*c)).collect();
    let mut labels: IndexSet<&str> = IndexSet::new();
    if compact.is_empty() {
        return Some(Vec::new());
    }
    for term in compact.split('&') {
        let (consumer, provider) = term.split_once('=')?;
        let label = consumer.strip_prefix("CONSUMER.label.")?;
        if provider.strip_prefix("PROVIDER.label.")? != label || label.is_empty() {
            return None;
        }
        labels.insert(label);
    }
    let mut labels: Vec<&str> = labels.into_iter().collect();
    java::hash_order(&mut labels, false, |label| *label);
    Some(labels.into_iter().map(str::to_owned).collect())
}

/// Writes a selector.
pub fn write(json: &mut JsonBuffer, selector: &Selector) {
    json.value(selector);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expressions() {
        let two = "CONSUMER.label.A = PROVIDER.label.A & CONSUMER.label.B = PROVIDER.label.B";
        assert_eq!(labels(two), Some(vec!["A".to_owned(), "B".to_owned()]));
        assert_eq!(labels(""), Some(Vec::new()));
        for bad in ["x", "CONSUMER.label.A=PROVIDER.label.B", "CONSUMER.label.A=PROVIDER.label.A&"] {
            assert_eq!(labels(bad), None, "{bad}");
        }
    }
}
