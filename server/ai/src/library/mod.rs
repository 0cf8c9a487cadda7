//! Prompts, skills and agent specifications (compat/spec/ai-registries.md §5). The three kinds differ only in their [`Content`].
//!
//! | a version is | after | clients get it |
//! |---|---|---|
//! | a draft | it was uploaded or written. An entry has at most one | no |
//! | online | it was submitted or published. It never changes then | by its number or a label, while the entry is enabled |
//! | offline | it was withdrawn | no |
//!
//! # Layout
//! - `model`: the documents; `access`: owners and scopes; `versions`: their order, and the one that a client gets
//! - here: reads entries; `contents`: reads versions
//! - `write`: stores changes; `draft`: new versions; `edit`: all other changes
//! - `prompt`: templates and variables; `archive`: zip files; `package`: skills and agent specifications in them
//! - `shown`: the official JSON of all three

mod access;
mod archive;
mod contents;
mod draft;
mod edit;
mod model;
mod package;
mod prompt;
mod shown;
mod versions;
mod write;

use tandem_auth::resource::Action;
use tandem_config::releases::md5;
use tandem_database::page::Page;

pub(crate) use self::contents::LargeContents;
pub use self::draft::{Draft, Intent};
pub use self::edit::Edit;
pub use self::model::{Content, Entry, File, Kind, LATEST, Status, Version};
pub use self::package::Package;
pub use self::prompt::{PromptFields, Variable};
pub use self::shown::ShownContent;
pub use self::versions::Choice;
pub use self::write::Upload;
use crate::error::{AiError, NOT_FOUND, Result};
use crate::{Listing, Registries};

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

impl Registries<'_> {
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
}
