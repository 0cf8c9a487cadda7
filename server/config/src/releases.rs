//! The releases of a configuration, and which one a client gets (compat/spec/config-auth-console.md §2.2, §3.1).
//!
//! | the first that exists | reads | is compared with, as a listener |
//! |---|---|---|
//! | beta | if the client's address is in the list of the beta | the same |
//! | tag | for the tag that the client asks for | the same |
//! | by labels | whose rule matches the client ([`super::labels`]), unless it asks for a tag and nothing else | whose rule matches |
//! | formal | unless the client asks for a tag and nothing else | always |

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
pub use tandem_database::statement::md5;

use super::labels::{self, LabelRule, Labels};
use super::notices::Kind;
use super::store::write::Special;

/// The client that reads a configuration.
#[derive(Debug, Clone, Copy)]
pub struct Reader<'a> {
    /// The client's address.
    pub address: &'a str,
    /// The release for this tag is wanted and no other; empty for none.
    pub tag: &'a str,
    /// The release for this tag is wanted if there is one; empty for none.
    pub preferred_tag: &'a str,
}

/// One version of a configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Release {
    /// MD5 of the content in UTF-8: 32 digits in lower case.
    pub md5: Arc<str>,
    /// Its content; `None` when the memory for contents was used up and it must be read from the database.
    pub content: Option<Bytes>,
    /// When it was published, ms since the epoch.
    pub modified_ms: i64,
    /// `encryptedDataKey`, if a client has encrypted the content.
    pub data_key: Option<Arc<str>>,
}

impl Release {
    /// Its content as a text; empty if the content is not in memory.
    pub fn text(&self) -> Cow<'_, str> {
        String::from_utf8_lossy(self.content.as_deref().unwrap_or_default())
    }
}

/// All versions of one configuration.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Item {
    /// The type of the formal version.
    pub file_type: Option<Arc<str>>,
    /// The application of the formal version.
    pub app_name: Option<Arc<str>>,
    /// The version for all clients that get none of the others.
    pub formal: Option<Release>,
    /// The beta release, and the addresses of the clients that get it.
    pub beta: Option<(Release, Vec<String>)>,
    /// The releases for clients with a tag.
    pub tags: BTreeMap<String, Release>,
    /// The releases by labels, in the order in which they are tried.
    pub by_labels: BTreeMap<LabelRule, Release>,
}

/// The clients that a change concerns.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Concerned {
    /// Everybody who listens.
    All,
    /// Clients at these addresses.
    Addresses(Vec<String>),
}

/// Name of the formal version among [`Item::versions`].
pub(crate) const FORMAL: &str = "formal";
/// Name of the beta release there.
pub(crate) const BETA: &str = "beta";

/// Name of the release for a tag there.
pub fn of_tag(tag: &str) -> String {
    format!("tag {tag}")
}

/// A version there, with its MD5.
pub fn version(name: &str, md5: &str) -> String {
    format!("{name}: {md5}")
}

impl Item {
    /// Whether no version is left.
    pub fn is_empty(&self) -> bool {
        self.releases().next().is_none()
    }

    /// Every version with its MD5, to compare with what the database has.
    pub(crate) fn versions(&self) -> BTreeSet<String> {
        let formal = self.formal.iter().map(|release| version(FORMAL, &release.md5));
        let beta = self.beta.iter().map(|(release, _)| version(BETA, &release.md5));
        formal.chain(beta).chain(self.gray_versions()).collect()
    }

    /// The same for the releases by tags and by labels.
    pub fn gray_versions(&self) -> impl Iterator<Item = String> {
        let tags = self.tags.iter().map(|(tag, release)| version(&of_tag(tag), &release.md5));
        tags.chain(self.by_labels.iter().map(|(rule, release)| version(&of_tag(&rule.tag()), &release.md5)))
    }

    /// When its newest version was published.
    pub(super) fn modified_ms(&self) -> Option<i64> {
        self.releases().map(|release| release.modified_ms).max()
    }

    /// The releases by tags and by labels.
    pub fn grays(&self) -> impl Iterator<Item = &Release> {
        self.tags.values().chain(self.by_labels.values())
    }

    /// Whether it has a release by a tag or by labels.
    pub fn has_grays(&self) -> bool {
        self.grays().next().is_some()
    }

    /// The release by labels with this name.
    pub fn named(&self, name: &str) -> Option<(&LabelRule, &Release)> {
        self.by_labels.iter().find(|(rule, _)| rule.name == name)
    }

    /// The present release with the name of this one, whichever clients it has now.
    pub fn release_named_like(&self, special: &Special) -> Option<&Release> {
        match special {
            Special::Beta(_) => self.beta.as_ref().map(|(release, _)| release),
            Special::Tag(tag) => self.tags.get(tag),
            Special::Labels(rule) => self.named(&rule.name).map(|(_, release)| release),
        }
    }

    /// Which of the releases by tags and by labels this one is.
    pub(super) fn gray_kind_of(&self, release: &Release) -> Option<Kind> {
        let tag = self.tags.iter().find(|(_, known)| std::ptr::eq(*known, release));
        let rule = self.by_labels.iter().find(|(_, known)| std::ptr::eq(*known, release));
        tag.map(|(tag, _)| Kind::Tag(tag.clone())).or(rule.map(|(rule, _)| Kind::Labels(rule.clone())))
    }

    /// The release that a listener at this address and with these labels should have.
    pub fn kind_for(&self, address: &str, labels: &Labels) -> Option<Kind> {
        let (kind, release) = self.version_for(Reader { address, tag: "", preferred_tag: "" }, labels)?;
        Some(self.gray_kind_of(release).unwrap_or(kind))
    }

    pub(super) fn beta_for(&self, address: &str) -> Option<&Release> {
        let (release, addresses) = self.beta.as_ref()?;
        addresses.iter().any(|known| known == address).then_some(release)
    }

    /// The version that a reader gets (compat/spec/config-auth-console.md §2.2). A release by labels looks formal to it.
    pub(super) fn version_for(&self, reader: Reader<'_>, labels: &Labels) -> Option<(Kind, &Release)> {
        let of_tag = |tag: &str| self.tags.get(tag).map(|release| (Kind::Tag(tag.to_owned()), release));
        if let Some(release) = self.beta_for(reader.address) {
            return Some((Kind::Beta, release));
        }
        if !reader.tag.is_empty() {
            return of_tag(reader.tag);
        }
        let labels = &labels.with_tag(reader.preferred_tag);
        of_tag(labels.get(labels::TAG)).or_else(|| {
            let release = self.first_match(reader.address, labels).or(self.formal.as_ref());
            release.map(|release| (Kind::Formal, release))
        })
    }

    /// The MD5 that a listener at this address and with these labels should have. Empty if there is nothing for it.
    pub fn md5_for(&self, address: &str, labels: &Labels) -> &str {
        let version = self.version_for(Reader { address, tag: "", preferred_tag: "" }, labels);
        version.map_or("", |(_, release)| &release.md5)
    }

    /// Bytes of all contents in memory.
    pub(super) fn content_bytes(&self) -> usize {
        self.releases().filter_map(|release| release.content.as_ref()).map(Bytes::len).sum()
    }

    /// A content with the MD5 of another release.
    pub(super) fn content_of(&self, other: &Release) -> Option<Bytes> {
        self.releases().filter(|release| release.md5 == other.md5).find_map(|release| release.content.clone())
    }

    pub(super) fn releases(&self) -> impl Iterator<Item = &Release> {
        self.formal.iter().chain(self.beta.iter().map(|(release, _)| release)).chain(self.grays())
    }

    pub(super) fn releases_mut(&mut self) -> impl Iterator<Item = &mut Release> {
        let beta = self.beta.as_mut().map(|(release, _)| release);
        self.formal.iter_mut().chain(beta).chain(self.tags.values_mut()).chain(self.by_labels.values_mut())
    }

    /// The clients that see something else after a change. As at official nodes, a change of any tag wakes everybody.
    pub(super) fn concerned(&self, next: &Item) -> Option<Concerned> {
        let md5 = |release: &Option<Release>| release.as_ref().map(|release| Arc::clone(&release.md5));
        if md5(&self.formal) != md5(&next.formal) || self.gray_versions().ne(next.gray_versions()) {
            return Some(Concerned::All);
        }
        let beta = |item: &Item| item.beta.as_ref().map(|(release, ips)| (Arc::clone(&release.md5), ips.clone()));
        let (before, after) = (beta(self), beta(next));
        (before != after).then(|| {
            let addresses = [before, after].into_iter().flatten().flat_map(|(_, addresses)| addresses);
            Concerned::Addresses(addresses.collect())
        })
    }
}
