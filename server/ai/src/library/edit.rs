//! The changes of an entry that leave its contents as they are.

use std::collections::BTreeMap;

use super::model::{Entry, LATEST, Status};
use super::write::{TEXT_BYTES_MAX, check_word};
use crate::error::{INVALID, NOT_FOUND, Result};

/// Maximum number of labels of an entry.
const LABELS_MAX: usize = 100;

/// A change of an entry.
#[derive(Debug, Clone)]
pub enum Edit<'a> {
    /// Brings a version online, or the draft if it is empty. A node has no review, so that is the latest version at once.
    Submit(&'a str),
    /// Confirms a version that was submitted.
    Publish {
        /// The version.
        version: &'a str,
        /// Whether it becomes the latest one.
        is_latest: bool,
        /// Whether it may still be a draft.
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
    /// Hides the entry from all but its owner and administrators, or shows it again.
    SetPrivate(bool),
    /// Deletes the draft, if there is one. An entry ends with its last version.
    DeleteDraft,
    /// Deletes the entry with all its versions.
    Delete,
}

impl Entry {
    /// Applies a change. Returns the version that it concerns, or an empty text.
    pub(super) fn apply(&mut self, edit: &Edit<'_>, now_ms: i64) -> Result<String> {
        match *edit {
            Edit::Submit("") => {
                let no_draft = || NOT_FOUND.because(format!("{} has no draft to submit", self.name));
                let draft = self.draft().ok_or_else(no_draft)?.version.clone();
                return self.publish(&draft, true, now_ms);
            }
            Edit::Submit(version) => return self.publish(version, true, now_ms),
            Edit::Publish { version, is_latest, is_forced } => {
                if !is_forced {
                    self.check_submitted(version)?;
                }
                return self.publish(version, is_latest, now_ms);
            }
            Edit::SetOnline(version, is_online) => {
                self.check_submitted(version)?;
                self.set_status(version, if is_online { Status::Online } else { Status::Offline }, now_ms);
            }
            Edit::Enable(is_enabled) => self.is_enabled = is_enabled,
            Edit::Labels(ref labels) => self.set_labels(labels)?,
            Edit::Tags(tags) => tags.clone_into(&mut self.tags),
            Edit::Describe(description) => description.clone_into(&mut self.description),
            Edit::SetPrivate(is_private) => self.is_private = is_private,
            Edit::DeleteDraft => self.versions.retain(|it| it.status != Status::Draft),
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

    fn set_status(&mut self, version: &str, status: Status, now_ms: i64) {
        for known in self.versions.iter_mut().filter(|it| it.version == version && it.status != status) {
            (known.status, known.updated_ms) = (status, now_ms);
        }
    }

    pub(super) fn publish(&mut self, version: &str, is_latest: bool, now_ms: i64) -> Result<String> {
        self.version(version)?;
        self.set_status(version, Status::Online, now_ms);
        if is_latest {
            self.labels.insert(LATEST.to_owned(), version.to_owned());
        }
        Ok(version.to_owned())
    }

    fn set_labels(&mut self, labels: &BTreeMap<String, String>) -> Result<()> {
        if labels.len() > LABELS_MAX {
            return Err(INVALID.because(format!("an entry has at most {LABELS_MAX} labels")));
        }
        for (label, version) in labels {
            check_word("label", label)?;
            self.check_submitted(version)?;
        }
        self.labels.retain(|label, _| label == LATEST);
        self.labels.extend(labels.clone());
        Ok(())
    }
}
