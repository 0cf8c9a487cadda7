//! Stores drafts and edits, each as one [`Change`].

use std::collections::BTreeMap;

use tandem_auth::resource::Action;
use tandem_config::store::write::Source;

use super::Edit;
use super::model::{Content, Entry, Kind, Status, Version};
use crate::change::Change;
use crate::error::{CONFLICT, INVALID, MISSING, NOT_FOUND, Result};
use crate::{Registries, check_room};

/// Maximum bytes of a description, of the tags and of a message.
pub(super) const TEXT_BYTES_MAX: usize = 4096;
/// Maximum bytes of a version and of a label.
const WORD_BYTES_MAX: usize = 64;

/// A version as its author sends it. An empty text keeps what the entry has.
#[derive(Debug, Clone, Default)]
pub struct Draft {
    /// The name of its entry.
    pub name: String,
    /// Its number. Empty for the one after the highest.
    pub version: String,
    /// The description of its entry.
    pub description: String,
    /// The tags of its entry.
    pub tags: String,
    /// What its author says about it.
    pub message: String,
    /// What it consists of.
    pub content: Content,
}

/// What a write of a version expects of its entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Intent {
    /// No draft, and no version with this number.
    Create,
    /// The same, and the version is online and the latest at once.
    Publish,
    /// A draft, which is replaced.
    Update,
    /// No draft, unless it overwrites that. If the number is in use, the version gets the next one.
    Upload {
        /// Whether a draft is replaced.
        overwrites: bool,
    },
}

pub(super) fn check_word(what: &str, word: &str) -> Result<()> {
    let is_legal = |it: u8| it.is_ascii_alphanumeric() || b"-_.".contains(&it);
    match (1..=WORD_BYTES_MAX).contains(&word.len()) && word.bytes().all(is_legal) {
        true => Ok(()),
        false => Err(INVALID.because(format!("a {what} has 1 to {WORD_BYTES_MAX} letters, digits, `.`, `-` and `_`"))),
    }
}

fn numbers(version: &str) -> Option<[u32; 3]> {
    let release = version.split('-').next()?;
    release.split('.').map(|part| part.parse().ok()).collect::<Option<Vec<_>>>()?.try_into().ok()
}

impl Entry {
    fn new(kind: Kind, name: &str, source: &Source) -> Self {
        Entry {
            kind,
            name: name.to_owned(),
            description: String::new(),
            tags: String::new(),
            owner: source.user.clone().unwrap_or_default(),
            is_private: false,
            is_enabled: true,
            labels: BTreeMap::new(),
            versions: Vec::new(),
            updated_ms: source.now_ms,
        }
    }

    /// The number that a write gives its version.
    fn number_for(&self, intent: Intent, wanted: &str) -> Result<String> {
        match (intent, self.draft()) {
            (Intent::Update | Intent::Upload { overwrites: true }, Some(draft)) => return Ok(draft.version.clone()),
            (Intent::Update, None) => return Err(NOT_FOUND.because(format!("{} has no draft", self.name))),
            (_, Some(Version { version, .. })) => {
                let why = format!("{} has the draft {version}: submit, overwrite or delete it", self.name);
                return Err(CONFLICT.because(why));
            }
            (_, None) => check_room(self.versions.len())?,
        }
        // MySQL does not tell data ids apart by their case.
        let is_taken = self.versions.iter().any(|it| it.version.eq_ignore_ascii_case(wanted));
        if is_taken && !matches!(intent, Intent::Upload { .. }) {
            return Err(CONFLICT.because(format!("{} has the version {wanted} already", self.name)));
        }
        if !is_taken && !wanted.is_empty() {
            return check_word("version", wanted).map(|()| wanted.to_owned());
        }
        let [major, minor, patch] =
            self.versions.iter().filter_map(|it| numbers(&it.version)).max().unwrap_or_default();
        let patch =
            patch.checked_add(1).ok_or_else(|| INVALID.because("no number follows the highest: name the version"))?;
        Ok(format!("{major}.{minor}.{patch}"))
    }

    /// Lists a version as the draft.
    fn set_draft(&mut self, version: &str, draft: &Draft, source: &Source) {
        self.versions.retain(|it| it.status != Status::Draft);
        self.versions.push(Version {
            version: version.to_owned(),
            status: Status::Draft,
            author: source.user.clone().unwrap_or_default(),
            message: draft.message.clone(),
            md5: draft.content.md5(version),
            created_ms: source.now_ms,
            updated_ms: source.now_ms,
        });
        for (field, given) in [(&mut self.description, &draft.description), (&mut self.tags, &draft.tags)] {
            if !given.is_empty() {
                field.clone_from(given);
            }
        }
    }
}

impl Registries<'_> {
    /// Changes an entry. `plan` gets one without versions if there is none, and returns the version that it concerns. That version
    /// gets `content`. The contents of versions that are no longer listed are deleted.
    async fn change_entry(
        self,
        (kind, name): (Kind, &str),
        content: Option<&Content>,
        source: &Source,
        plan: impl Fn(&mut Entry) -> Result<String>,
    ) -> Result<String> {
        self.permit_entry(kind, name, Action::Write)?;
        let (id, mut change) = (kind.entry_id(name), Change::new(self, source));
        loop {
            let former = change.read::<Entry>(&id).await?.unwrap_or_else(|| Entry::new(kind, name, source));
            let mut entry = Entry { updated_ms: source.now_ms, ..former.clone() };
            let planned = match former.name == name && self.sees(&former) {
                true => plan(&mut entry).and_then(|version| entry.check_texts().map(|()| version)),
                false => Err(CONFLICT.because(format!("the name {name} belongs to a private or other entry"))),
            };
            // This node may not have heard of the change before.
            if planned.is_err() && !change.confirm().await? {
                continue;
            }
            let version = planned?;
            for gone in former.versions.iter().filter(|it| entry.version(&it.version).is_err()) {
                change.remove::<Content>(&kind.content_id(name, &gone.version)).await?;
            }
            if let Some(content) = content {
                change.put(&kind.content_id(name, &version), name, content).await?;
            }
            match entry.versions.is_empty() {
                true => change.remove::<Entry>(&id).await?,
                false => change.put(&id, name, &entry).await?,
            }
            if change.commit().await? {
                return Ok(version);
            }
        }
    }

    /// Writes a version, and creates its entry if there is none. Returns its number.
    ///
    /// # Errors
    /// If the entry is not as the intent expects, the draft is invalid, and without the permission.
    pub async fn store_draft(self, kind: Kind, intent: Intent, draft: &Draft, source: &Source) -> Result<String> {
        if draft.content.text.trim().is_empty() {
            return Err(MISSING.because(format!("the {} has no text", kind.word())));
        }
        let plan = |entry: &mut Entry| {
            let version = entry.number_for(intent, &draft.version)?;
            entry.set_draft(&version, draft, source);
            if intent == Intent::Publish { entry.publish(&version, true, source.now_ms) } else { Ok(version) }
        };
        self.change_entry((kind, &draft.name), Some(&draft.content), source, plan).await
    }

    /// Changes or deletes an entry. Returns the version that was brought online, or an empty text.
    ///
    /// # Errors
    /// If the entry or a version is unknown, the change is invalid, and without the permission.
    pub async fn edit_entry(self, kind: Kind, name: &str, edit: &Edit<'_>, source: &Source) -> Result<String> {
        let plan = |entry: &mut Entry| match entry.versions.is_empty() {
            true => Err(kind.unknown(name)),
            false => entry.apply(edit, source.now_ms),
        };
        self.change_entry((kind, name), None, source, plan).await
    }
}
