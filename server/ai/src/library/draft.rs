//! A version as its author sends it, and the number that it gets.

use super::edit::check_word;
use super::{Entry, Status, Version};
use crate::check_room;
use crate::error::{CONFLICT, INVALID, NOT_FOUND, Result};

/// A version without its content. An empty text is absent, and keeps what the entry or its draft has.
#[derive(Debug, Clone, Default)]
pub struct Draft {
    /// The name of its entry.
    pub name: String,
    /// The number that the request names. The version gets it, or is refused.
    pub version: String,
    /// The number in the files of an upload. It counts unless a submitted version has it.
    pub version_in_files: String,
    /// The description of its entry.
    pub description: String,
    /// The tags of its entry.
    pub tags: String,
    /// What its author says about it.
    pub message: String,
}

/// What a write of a version expects of its entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Intent {
    /// No draft.
    Create,
    /// The same, and the version is online and the latest at once.
    Publish,
    /// A draft, which is changed and keeps its number.
    Update,
    /// A draft, which is replaced.
    Replace,
    /// Nothing: a draft is replaced if there is one.
    CreateOrReplace,
}

impl Entry {
    /// The number that a write gives its version.
    pub(super) fn number_for(&self, intent: Intent, draft: &Draft) -> Result<String> {
        let name = &self.name;
        let present = self.draft().map(|it| it.version.as_str());
        match (intent, present) {
            (Intent::Create | Intent::Publish, Some(present)) => {
                return Err(CONFLICT.because(format!("{name} has the draft {present}: submit, overwrite or delete it")));
            }
            (Intent::Update, Some(present)) if !draft.version.is_empty() && draft.version != present => {
                return Err(CONFLICT
                    .because(format!("only the draft of {name} can be changed, and the draft is version {present}")));
            }
            (Intent::Update, None) => return Err(NOT_FOUND.because(format!("{name} has no draft"))),
            (Intent::Replace, None) => return Err(CONFLICT.because(format!("{name} has no draft to overwrite"))),
            (_, None) => check_room(self.versions.len())?,
            (_, Some(_)) => {}
        }
        match self.wanted_number(draft)?.or(present) {
            Some(number) => Ok(number.to_owned()),
            None => self.next_number(),
        }
    }

    /// The number that the request or its files name, if it is free.
    fn wanted_number<'a>(&self, Draft { version, version_in_files, .. }: &'a Draft) -> Result<Option<&'a str>> {
        // MySQL does not tell data ids apart by their case.
        let is_taken = |number: &str| {
            self.versions.iter().any(|it| it.status != Status::Draft && it.version.eq_ignore_ascii_case(number))
        };
        let counts_in_files = !version_in_files.is_empty() && !is_taken(version_in_files);
        if counts_in_files {
            check_word("version", version_in_files)?;
        }
        if version.is_empty() {
            return Ok(counts_in_files.then_some(version_in_files));
        }
        check_word("version", version)?;
        if is_taken(version) {
            return Err(CONFLICT.because(format!("{} already has the version {version}", self.name)));
        }
        if counts_in_files && version_in_files != version {
            let why = format!(
                "the request specifies the version {version}, but the archive contains the version {version_in_files}"
            );
            return Err(INVALID.because(why));
        }
        Ok(Some(version))
    }

    /// Lists a version as the draft, in place of the present one.
    pub(super) fn set_draft(&mut self, mut version: Version, draft: &Draft) {
        if let Some(present) = self.draft()
            && version.message.is_empty()
        {
            version.message.clone_from(&present.message);
        }
        self.versions.retain(|it| it.status != Status::Draft);
        self.versions.push(version);
        for (field, given) in [(&mut self.description, &draft.description), (&mut self.tags, &draft.tags)] {
            if !given.is_empty() {
                field.clone_from(given);
            }
        }
    }
}
