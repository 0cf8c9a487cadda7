//! Gray releases by labels: what clients say about themselves, and the rules that choose among them (docs/gray-releases.md).
//!
//! | expression | matches a client |
//! |---|---|
//! | `zone=a,b` | whose label `zone` is `a` or `b` |
//! | `zone=a&&env=test` | for which both terms hold |
//! | `zone=a&&env=test\|\|user=ann` | for which one side of `\|\|` holds |

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tandem_cluster::member::Member;
pub use tandem_database::label_rule::LabelRule;

use crate::Configs;
use crate::error::ConfigError;
use crate::releases::{Item, Release};
use crate::validate;

/// The label with the tag of a client.
pub const TAG: &str = "Vipserver-Tag";
/// The label with its address, which every client has.
const ADDRESS: &str = "ClientIp";

/// Maximum bytes of the labels of one client.
pub const LABELS_BYTES_MAX: usize = 4096;
/// Maximum characters of the name of a release, as in the official table, and of its expression.
const NAME_MAX: usize = 128;
const EXPRESSION_MAX: usize = 1024;

/// A key and its value.
type Label = (Box<str>, Box<str>);

/// The labels of a client. A copy shares them.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Labels(Arc<[Label]>);

impl Labels {
    /// The labels with a value, and whether all of them fit into [`LABELS_BYTES_MAX`].
    pub fn of<'a>(given: impl IntoIterator<Item = (&'a str, &'a str)>) -> (Self, bool) {
        let (mut labels, mut bytes, mut has_all) = (Vec::new(), 0, true);
        for (key, value) in given.into_iter().filter(|(key, value)| !key.is_empty() && !value.is_empty()) {
            let size = key.len() + value.len() + size_of::<Label>();
            match bytes + size <= LABELS_BYTES_MAX {
                true => {
                    bytes += size;
                    labels.push((key.into(), value.into()));
                }
                false => has_all = false,
            }
        }
        labels.sort_unstable();
        (if labels.is_empty() { Self::default() } else { Labels(labels.into()) }, has_all)
    }

    /// The same with the tag of a request, unless that is empty.
    pub fn with_tag(&self, tag: &str) -> Self {
        match tag {
            "" => self.clone(),
            tag => Self::of([(TAG, tag)].into_iter().chain(self.iter().filter(|(key, _)| *key != TAG))).0,
        }
    }

    /// The value of a label; empty if the client lacks it.
    pub fn get(&self, key: &str) -> &str {
        self.iter().find(|(known, _)| *known == key).map_or("", |(_, value)| value)
    }

    /// Keys and values, sorted.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(key, value)| (&**key, &**value))
    }
}

/// A client that waits for changes of a configuration.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Listener {
    /// Its address.
    pub address: String,
    /// Its labels.
    pub labels: Labels,
    /// The MD5 of the content that it has.
    pub md5: String,
}

impl From<(String, String)> for Listener {
    /// A listener of which only address and MD5 are known.
    fn from((address, md5): (String, String)) -> Self {
        Listener { address, labels: Labels::default(), md5 }
    }
}

/// The key and the values of a term. `None` if it lacks one of them.
fn term(text: &str) -> Option<(&str, impl Iterator<Item = &str>)> {
    let (key, values) = text.split_once('=')?;
    let (key, values) = (key.trim(), values.split(',').map(str::trim));
    // Such signs are slips: `a!=b`, `a==b`, `a=b&c=d`.
    let is_word = |word: &str| !word.is_empty() && !word.contains(|c: char| c.is_control() || "=!&|".contains(c));
    (is_word(key) && values.clone().all(is_word)).then_some((key, values))
}

/// Whether an expression matches the client with this address and these labels.
pub(crate) fn matches(expression: &str, address: &str, labels: &Labels) -> bool {
    let holds = |text| {
        term(text).is_some_and(|(key, mut values)| {
            let present = if key == ADDRESS { address } else { labels.get(key) };
            values.any(|value| value == present)
        })
    };
    expression.split("||").any(|terms| terms.split("&&").all(holds))
}

/// Validates a rule.
///
/// # Errors
/// What is wrong with it.
pub fn check(rule: &LabelRule) -> Result<(), ConfigError> {
    check_name(&rule.name)?;
    let illegal = |why: String| Err(ConfigError::Illegal(why));
    if validate::is_longer(&rule.expression, EXPRESSION_MAX) {
        return illegal(format!("the rule has more than {EXPRESSION_MAX} characters"));
    }
    match rule.expression.split("||").flat_map(|terms| terms.split("&&")).find(|text| term(text).is_none()) {
        Some(text) => {
            illegal(format!("{text:?} is not a valid term of a rule: write key=a,b and join terms with && or ||"))
        }
        None if rule.expression.contains(char::is_control) => illegal("the rule must be one line".to_owned()),
        None => Ok(()),
    }
}

/// Validates the name of a release.
///
/// # Errors
/// What is wrong with it.
pub fn check_name(name: &str) -> Result<(), ConfigError> {
    let why = match name {
        _ if name.is_empty() || !validate::is_name(name) || validate::is_longer(name, NAME_MAX) => {
            format!("the name of a gray release must have 1 to {NAME_MAX} letters, digits and the characters _-.:")
        }
        _ if name == "beta" || name.starts_with("tag_") => {
            "the names beta and tag_… are reserved for releases by address and by tag".to_owned()
        }
        _ => return Ok(()),
    };
    Err(ConfigError::Illegal(why))
}

impl Item {
    /// Whether a listener would get a release with this rule, in spite of the other releases.
    pub fn would_reach(&self, rule: &LabelRule, listener: &Listener) -> bool {
        let Listener { address, labels, .. } = listener;
        let mut stronger = self.by_labels.keys().filter(|other| other.name != rule.name && *other < rule);
        let has_other_kind = self.beta_for(address).is_some() || self.tags.contains_key(labels.get(TAG));
        let is_matched = |rule: &LabelRule| matches(&rule.expression, address, labels);
        !has_other_kind && is_matched(rule) && !stronger.any(is_matched)
    }

    /// The release of the first rule that matches a client.
    pub(crate) fn first_match(&self, address: &str, labels: &Labels) -> Option<&Release> {
        let found = self.by_labels.iter().find(|(rule, _)| matches(&rule.expression, address, labels));
        found.map(|(_, release)| release)
    }
}

impl Configs {
    /// Checks that this cluster can hold and serve releases by labels.
    ///
    /// # Errors
    /// What cannot.
    pub fn check_labels(&self) -> Result<(), ConfigError> {
        self.store.check_labels()?;
        let is_unable = |member: &Member| member.has_reported() && !member.is_supported_tandem();
        match self.members.peers().into_iter().find(is_unable) {
            None => Ok(()),
            Some(Member { address, .. }) => Err(ConfigError::Illegal(format!(
                "the member {address} does not support gray releases by labels, and would give its clients the \
                 ordinary content"
            ))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labels(text: &str) -> Labels {
        Labels::of(text.split(' ').filter_map(|label| label.split_once('='))).0
    }

    #[test]
    fn expressions_match_by_their_table() {
        for (expression, matching, other) in [
            ("zone=a,b", "zone=b env=x", "zone=ab"),
            (" zone = a , 中 ", "zone=中", "Zone=a"),
            ("zone=a&&env=test", "env=test zone=a", "zone=a"),
            ("zone=a&&env=test||user=ann", "user=ann", "env=test"),
            ("ClientIp=10.0.0.1&&zone=a||ClientIp=10.0.0.2", "zone=a", "ClientIp=10.0.0.2"),
        ] {
            assert_eq!(check(&LabelRule::new("n", 0, expression)), Ok(()));
            assert_eq!([matching, other].map(|it| matches(expression, "10.0.0.1", &labels(it))), [true, false]);
        }
    }

    #[test]
    fn slips_in_a_rule_are_named_and_match_nobody() {
        let long = format!("a={}", "b".repeat(EXPRESSION_MAX));
        for expression in ["", "a", "a=", "=b", "a=b,", "a==b", "a!=b", "a=b&c=d", "a=b&&", "a=b|c", "a=\nb", &long] {
            assert!(check(&LabelRule::new("n", 0, expression)).is_err(), "{expression}");
            assert!(!matches(expression, "", &Labels::default()), "{expression}");
        }
        for name in ["", "a b", "beta", "tag_x", &"n".repeat(NAME_MAX + 1)] {
            assert!(check(&LabelRule::new(name, 0, "a=b")).is_err(), "{name}");
        }
    }

    #[test]
    fn labels_beyond_their_limit_are_left_out() {
        let long = "x".repeat(LABELS_BYTES_MAX);
        assert_eq!(Labels::of([("b", "1"), ("long", &*long), ("a", "2"), ("c", "")]), (labels("a=2 b=1"), false));
    }

    #[test]
    fn a_rule_reaches_the_listeners_that_no_stronger_release_takes() {
        let release = || Release { md5: "".into(), content: None, modified_ms: 0, data_key: None };
        let rules = [LabelRule::new("old", 9, "zone=a"), LabelRule::new("vip", 5, "user=ann")];
        let item = Item {
            beta: Some((release(), vec!["beta".to_owned()])),
            tags: [("canary".to_owned(), release())].into(),
            by_labels: rules.map(|rule| (rule, release())).into(),
            ..Item::default()
        };
        let reaches = |priority, address: &str, text| {
            let listener = Listener { address: address.to_owned(), labels: labels(text), md5: String::new() };
            item.would_reach(&LabelRule::new("old", priority, "zone=b"), &listener)
        };
        assert!(reaches(1, "", "zone=b") && reaches(5, "", "zone=b user=ann") && !reaches(4, "", "zone=b user=ann"));
        assert!(!reaches(1, "", "zone=a") && !reaches(1, "beta", "zone=b"));
        assert!(!reaches(1, "", "zone=b Vipserver-Tag=canary"));
    }
}
