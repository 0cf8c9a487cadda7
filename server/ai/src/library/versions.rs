//! The order of versions, and the version that a client gets (compat/spec/ai-registries.md §5).
//!
//! | a client names | prompt | skill | agent specification |
//! |---|---|---|---|
//! | a version and a label | the version | the version | the label's version, if it has one |
//! | only a label that the entry lacks | the latest version | nothing | the latest version |

use super::{Entry, Kind, LATEST, Status, Version};
use crate::error::{INVALID, NOT_FOUND, Result};

/// What a client asks for. An empty text is absent.
#[derive(Debug, Clone, Copy, Default)]
#[allow(missing_docs, reason = "the official parameters")]
pub struct Choice<'a> {
    pub version: &'a str,
    pub label: &'a str,
}

/// The number of a version, as Nacos orders it. A later variant is higher than every earlier one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank<'a> {
    /// Any other text.
    Text(&'a str),
    /// `v7`.
    Counted(u32),
    /// `1.2.3`, which is higher than `1.2.3-beta`.
    Semantic { numbers: [u32; 3], is_release: bool, suffix: &'a str },
}

impl<'a> Rank<'a> {
    fn of(version: &'a str) -> Self {
        let after_v = version.strip_prefix(['v', 'V']);
        let bare = after_v.unwrap_or(version);
        let (release, suffix) = bare.split_once('-').unwrap_or((bare, ""));
        let numbers: Option<Vec<u32>> = release.split('.').map(|part| part.parse().ok()).collect();
        if let Some(Ok(numbers)) = numbers.map(<[u32; 3]>::try_from) {
            return Rank::Semantic { numbers, is_release: suffix.is_empty(), suffix };
        }
        after_v.and_then(|count| count.parse().ok()).map_or(Rank::Text(version), Rank::Counted)
    }
}

impl Entry {
    /// The version that a client gets.
    ///
    /// # Errors
    /// If the entry is disabled, or the chosen version is unknown or not online.
    pub fn served(&self, Choice { version, label }: Choice<'_>) -> Result<&Version> {
        let missing = |what: String| NOT_FOUND.because(format!("the {} {} {what}", self.kind.word(), self.name));
        if !self.is_enabled {
            return Err(missing("is offline".to_owned()));
        }
        let number = match self.labels.get(label) {
            Some(labelled) if version.is_empty() || self.kind == Kind::AgentSpec => labelled,
            _ if !version.is_empty() => version,
            _ if !label.is_empty() && self.kind == Kind::Skill => {
                return Err(missing(format!("has no version with the label {label}")));
            }
            _ => self.labels.get(LATEST).ok_or_else(|| missing(format!("has no version with the label {LATEST}")))?,
        };
        let found = self.version(number)?;
        if found.status != Status::Online {
            return Err(missing(format!("is not online in the version {number}")));
        }
        Ok(found)
    }

    /// The number after the highest one.
    pub(super) fn next_number(&self) -> Result<String> {
        let next = match self.versions.iter().map(|it| Rank::of(&it.version)).max() {
            Some(Rank::Semantic { numbers: [major, minor, patch], .. }) => {
                patch.checked_add(1).map(|patch| format!("{major}.{minor}.{patch}"))
            }
            Some(Rank::Counted(count)) => count.checked_add(1).map(|count| format!("v{count}")),
            Some(Rank::Text(_)) | None => Some("0.0.1".to_owned()),
        };
        next.ok_or_else(|| {
            INVALID.because("the next version number cannot be derived from the highest version: specify the version")
        })
    }

    /// Gives the label `latest` to the highest online version, or removes the label if there is none.
    pub(super) fn make_highest_latest(&mut self) {
        let online = self.versions.iter().filter(|it| it.status == Status::Online);
        match online.max_by_key(|it| Rank::of(&it.version)) {
            Some(highest) => self.labels.insert(LATEST.to_owned(), highest.version.clone()),
            None => self.labels.remove(LATEST),
        };
    }

    /// Does so if the version with that label is not online.
    pub(super) fn replace_withdrawn_latest(&mut self) {
        let Some(latest) = self.labels.get(LATEST) else { return };
        if !self.version(latest).is_ok_and(|it| it.status == Status::Online) {
            self.make_highest_latest();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_have_the_official_order() {
        let ascending = ["1.0", "beta", "v2", "v10", "0.0.9", "0.0.10", "1.0.0-a", "1.0.0-b", "1.0.0", "v1.0.1"];
        assert!(ascending.map(Rank::of).is_sorted_by(|lower, higher| lower < higher));
    }
}
