//! The changes of an entry that write no content.

use std::collections::BTreeMap;

use super::model::{Entry, LATEST, Status};
use crate::error::{CONFLICT, INVALID, NOT_FOUND, Result};

/// Maximum number of labels of an entry.
const LABELS_MAX: usize = 100;
/// Maximum bytes of a description, of the tags and of a message.
const TEXT_BYTES_MAX: usize = 4096;
/// Maximum bytes of a version and of a label.
const WORD_BYTES_MAX: usize = 64;

/// A change of an entry.
#[derive(Debug, Clone)]
pub enum Edit<'a> {
    /// Brings the draft online, which must have this number if there is one. A node has no review, so it is the latest version at once.
    Submit(Option<&'a str>),
    /// Confirms a version that is online.
    Publish {
        /// The version.
        version: &'a str,
        /// Whether it becomes the latest one.
        is_latest: bool,
        /// Whether it is the draft instead.
        is_forced: bool,
    },
    /// Takes a version that was submitted online or offline.
    SetOnline(&'a str, bool),
    /// Does so with the whole entry.
    Enable(bool),
    /// Replaces the labels. `latest` stays unless it is among them.
    Labels(BTreeMap<String, String>),
    /// Replaces the tags.
    Tags(&'a str),
    /// Replaces the description.
    Describe(&'a str),
    /// Makes the entry private or public.
    SetPrivate(bool),
    /// Deletes the draft, which must have this number if there is one. An entry ends with its last version.
    DeleteDraft(Option<&'a str>),
    /// Deletes a version, unless it has a label besides `latest`.
    DeleteVersion(&'a str),
    /// Deletes the entry with all its versions.
    Delete,
}

pub(super) fn check_word(what: &str, word: &str) -> Result<()> {
    let is_legal = |it: u8| it.is_ascii_alphanumeric() || b"-_.".contains(&it);
    match (1..=WORD_BYTES_MAX).contains(&word.len()) && word.bytes().all(is_legal) {
        true => Ok(()),
        false => Err(INVALID.because(format!("a {what} has 1 to {WORD_BYTES_MAX} letters, digits, `.`, `-` and `_`"))),
    }
}

impl Entry {
    /// Applies a change. Returns the version that it has published, or an empty text.
    pub(super) fn apply(&mut self, edit: &Edit<'_>, now_ms: i64) -> Result<String> {
        match *edit {
            Edit::Submit(version) => {
                let no_draft = || NOT_FOUND.because(format!("{} has no draft to submit", self.name));
                let version = version.or(self.draft().map(|it| it.version.as_str())).ok_or_else(no_draft)?.to_owned();
                self.check_status(&version, Status::Draft, "be submitted")?;
                self.publish(&version, true, now_ms);
                return Ok(version);
            }
            Edit::Publish { version, is_latest, is_forced } => {
                if is_forced {
                    self.check_status(version, Status::Draft, "be published by force")?;
                } else {
                    self.check_submitted(version)?;
                    self.check_status(version, Status::Online, "be published")?;
                }
                self.publish(version, is_latest, now_ms);
                return Ok(version.to_owned());
            }
            Edit::SetOnline(version, is_online) => self.set_online(version, is_online, now_ms)?,
            Edit::Enable(is_enabled) => self.is_enabled = is_enabled,
            Edit::Labels(ref labels) => self.set_labels(labels)?,
            Edit::Tags(tags) => tags.clone_into(&mut self.tags),
            Edit::Describe(description) => description.clone_into(&mut self.description),
            Edit::SetPrivate(is_private) => self.is_private = is_private,
            Edit::DeleteDraft(version) => {
                if let Some(version) = version {
                    self.check_status(version, Status::Draft, "be deleted as a draft")?;
                }
                self.versions.retain(|it| it.status != Status::Draft);
            }
            Edit::DeleteVersion(version) => self.delete_version(version)?,
            Edit::Delete => self.versions.clear(),
        }
        Ok(String::new())
    }

    /// Checks the texts that every list and every poll reads.
    pub(super) fn check_texts(&self) -> Result<()> {
        let mut texts = [&self.description, &self.tags].into_iter().chain(self.versions.iter().map(|it| &it.message));
        match texts.all(|text| text.len() <= TEXT_BYTES_MAX) {
            true => Ok(()),
            false => {
                Err(INVALID
                    .because(format!("a description, tags and a message have at most {TEXT_BYTES_MAX} bytes each")))
            }
        }
    }

    fn check_submitted(&self, version: &str) -> Result<()> {
        match self.version(version)?.status {
            Status::Draft => Err(INVALID.because(format!("the version {version} is a draft: submit it first"))),
            Status::Online | Status::Offline => Ok(()),
        }
    }

    /// Checks that a version has the status that it needs for a purpose.
    fn check_status(&self, version: &str, needed: Status, purpose: &str) -> Result<()> {
        let state = match self.version(version)?.status {
            status if status == needed => return Ok(()),
            Status::Draft => "a draft",
            Status::Online => "online",
            Status::Offline => "offline",
        };
        Err(INVALID.because(format!("the version {version} is {state}, so it cannot {purpose}")))
    }

    fn set_status(&mut self, version: &str, status: Status, now_ms: i64) {
        for known in self.versions.iter_mut().filter(|it| it.version == version && it.status != status) {
            known.status = status;
            known.updated_ms = now_ms;
        }
    }

    /// Brings a listed version online.
    pub(super) fn publish(&mut self, version: &str, is_latest: bool, now_ms: i64) {
        self.set_status(version, Status::Online, now_ms);
        if is_latest {
            self.labels.insert(LATEST.to_owned(), version.to_owned());
        }
    }

    fn set_online(&mut self, version: &str, is_online: bool, now_ms: i64) -> Result<()> {
        self.check_submitted(version)?;
        if !is_online {
            self.set_status(version, Status::Offline, now_ms);
            self.replace_withdrawn_latest();
        } else if self.version(version)?.status == Status::Offline {
            self.set_status(version, Status::Online, now_ms);
            self.make_highest_latest();
        }
        Ok(())
    }

    fn delete_version(&mut self, version: &str) -> Result<()> {
        self.version(version)?;
        // Without its label, the clients of that version would silently get the latest one.
        if let Some((label, _)) = self.labels.iter().find(|(label, labelled)| *label != LATEST && *labelled == version)
        {
            let why = format!("the version {version} has the label {label}: move or remove that label first");
            return Err(CONFLICT.because(why));
        }
        self.versions.retain(|it| it.version != version);
        self.replace_withdrawn_latest();
        Ok(())
    }

    fn set_labels(&mut self, labels: &BTreeMap<String, String>) -> Result<()> {
        if labels.len() > LABELS_MAX {
            return Err(INVALID.because(format!("an entry has at most {LABELS_MAX} labels")));
        }
        for (label, version) in labels {
            check_word("label", label)?;
            self.check_submitted(version)?;
            if label == LATEST {
                self.check_status(version, Status::Online, "be the latest one")?;
            }
        }
        self.labels.retain(|label, _| label == LATEST);
        self.labels.extend(labels.clone());
        Ok(())
    }
}
