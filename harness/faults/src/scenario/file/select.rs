//! Selects nodes by their role.

use std::fmt;
use std::str::FromStr;

use anyhow::{Context as _, Result, bail, ensure};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use tandem_targets::NodeKind;
use tandem_text::typos;

/// The nodes of a step. Selectors are resolved when the step is due, so `leader` is the leader at that time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Selector {
    /// A node by position, from 0.
    Number(usize),
    /// Every node.
    All,
    /// Every node that no other selector of the step names; only allowed in `from`.
    Others,
    /// The leader of the Raft group for persistent data.
    Leader,
    /// The first node, by position, that is not the leader.
    Follower,
    /// Every node that is not the leader.
    Followers,
    /// The node whose address sorts first.
    First,
    /// The node whose address sorts last.
    Last,
    /// The node that is responsible for this service of the load, counted from 0, in a cluster without faults.
    OwnerOf(u32),
    /// A random node, chosen by the seed.
    Any,
    /// All nodes of a kind: `tandem`, `nacos`, `rnacos`, `docker`, `url`.
    Kind(String),
}

/// Selectors that are a single word.
static WORDS: [(&str, Selector); 8] = [
    ("all", Selector::All),
    ("others", Selector::Others),
    ("leader", Selector::Leader),
    ("follower", Selector::Follower),
    ("followers", Selector::Followers),
    ("first", Selector::First),
    ("last", Selector::Last),
    ("any", Selector::Any),
];

impl FromStr for Selector {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> Result<Self> {
        if let Some(service) = text.strip_prefix("owner-of:") {
            return match service.parse() {
                Ok(service) => Ok(Self::OwnerOf(service)),
                Err(_) => {
                    bail!("{text:?} does not specify a service; write owner-of:0 for the first service of the load")
                }
            };
        }
        if let Some(kind) = text.strip_prefix("kind:") {
            let kinds = NodeKind::ALL.map(NodeKind::name);
            ensure!(kinds.contains(&kind), "{text:?} is not a kind of node{}", typos::hint(kind, kinds));
            return Ok(Self::Kind(kind.to_owned()));
        }
        if let Ok(number) = text.parse() {
            return Ok(Self::Number(number));
        }
        let word = WORDS.iter().find(|it| it.0 == text).map(|it| it.1.clone());
        word.with_context(|| {
            let known = WORDS.iter().map(|it| it.0).chain(["owner-of:0", "kind:tandem"]);
            format!("{text:?} selects no node{}", typos::hint(text, known))
        })
    }
}

impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Number(number) => write!(f, "{number}"),
            Self::OwnerOf(service) => write!(f, "owner-of:{service}"),
            Self::Kind(kind) => write!(f, "kind:{kind}"),
            word => f.write_str(WORDS.iter().find(|it| it.1 == *word).map_or("", |it| it.0)),
        }
    }
}

/// A number or a word.
#[derive(Deserialize)]
#[serde(untagged)]
enum Written {
    Number(usize),
    Word(String),
}

impl<'de> Deserialize<'de> for Selector {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let written = Written::deserialize(deserializer).map_err(|_| {
            D::Error::custom("a node must be a number from 0 on, or a word in quotes such as \"leader\"")
        })?;
        match written {
            Written::Number(number) => Ok(Self::Number(number)),
            Written::Word(word) => word.parse().map_err(D::Error::custom),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_printed_reads_back() {
        for text in WORDS.iter().map(|it| it.0).chain(["0", "12", "owner-of:3", "kind:nacos"]) {
            assert_eq!(text.parse::<Selector>().unwrap().to_string(), text);
        }
        for (wrong, told) in [
            ("leadr", "\"leadr\" selects no node; did you mean \"leader\"?"),
            ("kind:tandm", "\"kind:tandm\" is not a kind of node; did you mean \"tandem\"?"),
            (
                "owner-of:x",
                "\"owner-of:x\" does not specify a service; write owner-of:0 for the first service of the load",
            ),
        ] {
            assert_eq!(wrong.parse::<Selector>().unwrap_err().to_string(), told);
        }
    }
}
