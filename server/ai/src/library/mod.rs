//! Prompts, skills and agent specifications (compat/spec/ai-registries.md §5). The three kinds differ only in their [`Content`].
//!
//! | a version is | after | clients get it |
//! |---|---|---|
//! | a draft | it was uploaded or written. An entry has at most one | no |
//! | online | it was submitted or published. It never changes then | by its number or a label, while the entry is enabled |
//! | offline | it was withdrawn | no |
//!
//! # Layout
//! - `model`: the documents; here: reads; `write`: stores drafts and deletes entries; `edit`: all other changes
//! - `archive`: zip files; `package`: skills and agent specifications in them
//! - `shown`: the official JSON of all three

mod archive;
mod edit;
mod model;
mod package;
mod shown;
mod write;

use tandem_auth::resource::Action;
use tandem_config::releases::md5;
use tandem_database::page::Page;

pub use self::edit::Edit;
pub use self::model::*;
pub use self::write::{Draft, Intent};
use crate::error::{AiError, INVALID, MISSING, NOT_FOUND, Result};
use crate::{Listing, Registries};

/// Maximum characters of a name.
const NAME_CHARS_MAX: usize = 128;

impl Kind {
    /// The data id of an entry. It has the name itself where every database tells such names apart.
    fn entry_id(self, name: &str) -> String {
        let is_plain = |it: u8| it.is_ascii_lowercase() || it.is_ascii_digit() || b"-_.".contains(&it);
        match name.bytes().all(is_plain) {
            true => format!("{}.{name}", self.word()),
            false => format!("{}:{}", self.word(), md5(name.as_bytes())),
        }
    }

    fn content_id(self, name: &str, version: &str) -> String {
        format!("{}:{version}", self.entry_id(name))
    }

    fn unknown(self, name: &str) -> AiError {
        NOT_FOUND.because(format!("{} not found: {name}", self.word()))
    }
}

/// What a client asks for. A label counts before a version, and without either it is the label `latest`.
#[derive(Debug, Clone, Copy, Default)]
#[allow(missing_docs, reason = "the official parameters")]
pub struct Choice<'a> {
    pub version: &'a str,
    pub label: &'a str,
}

impl Registries<'_> {
    /// Validates the name of an entry, and checks the permission for it. Clients make a folder of the name.
    fn permit_entry(self, kind: Kind, name: &str, action: Action) -> Result<()> {
        if name.is_empty() {
            return Err(MISSING.because(format!("the {} has no name", kind.word())));
        }
        let has_sign = name.contains(|it: char| it.is_control() || matches!(it, '/' | '\\' | '*' | ':'));
        if has_sign || name.starts_with('.') || name.trim() != name || name.chars().count() > NAME_CHARS_MAX {
            return Err(INVALID.because(format!(
                "a name has at most {NAME_CHARS_MAX} characters, no / \\ * or colon, no dot at its start, and no blank at its ends"
            )));
        }
        self.permit(name, action)
    }

    /// Whether the scope of an entry admits the user.
    fn sees(self, entry: &Entry) -> bool {
        !entry.is_private || self.user.is_none_or(|user| user.is_admin() || user.name == entry.owner)
    }

    /// A page of the entries of a kind that the user may read and that are wanted, in the order of their names.
    ///
    /// # Errors
    /// Without any permission in the namespace.
    pub async fn entries<R>(
        self,
        kind: Kind,
        listing: Listing<'_>,
        is_wanted: impl Fn(&Entry) -> bool,
        row: impl Fn(Entry) -> R,
    ) -> Result<Page<R>> {
        let mut keys = Vec::new();
        for key in self.listed::<Entry>(listing).await? {
            let [data_id, ..] = key.parts();
            if !data_id.starts_with(kind.word()) {
                continue;
            }
            let entry = match self.read::<Entry>(&data_id).await {
                // One damaged entry must not hide the others.
                Err(AiError::Refused(..)) => None,
                read => read?,
            };
            keys.extend(entry.filter(|it| self.sees(it) && is_wanted(it)).map(|_| key));
        }
        self.page_of(keys, listing, row).await
    }

    /// An entry with the list of its versions.
    ///
    /// # Errors
    /// If it is unknown, and without the permission.
    pub async fn entry(self, kind: Kind, name: &str) -> Result<Entry> {
        self.permit_entry(kind, name, Action::Read)?;
        let entry = self.read::<Entry>(&kind.entry_id(name)).await?;
        entry.filter(|it| it.name == name && self.sees(it)).ok_or_else(|| kind.unknown(name))
    }

    /// The content of any version of an entry that [`Self::entry`] has returned.
    ///
    /// # Errors
    /// If the version is unknown.
    pub async fn entry_content(self, entry: &Entry, version: &str) -> Result<Content> {
        let Version { version, md5, .. } = entry.version(version)?;
        let data_id = entry.kind.content_id(&entry.name, version);
        // This node may have heard of the entry first, and still have the content of an earlier draft.
        let content = match self.read::<Content>(&data_id).await? {
            Some(content) if content.md5(version) == *md5 => Some(content),
            _ => self.read_latest(&data_id).await?,
        };
        content.ok_or_else(|| entry.unknown_version(version))
    }
}
