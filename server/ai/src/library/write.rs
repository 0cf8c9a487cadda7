//! Stores drafts and edits, each as one [`Change`].

use std::collections::BTreeMap;
use std::sync::Arc;

use tandem_auth::resource::Action;
use tandem_common::tasks::{self, apart_if_large};
use tandem_config::store::write::Source;

use super::model::{Content, Entry, Kind, Status, Version, content_md5};
use super::{Draft, Edit, Intent, Package, PromptFields};
use crate::Registries;
use crate::change::Change;
use crate::documents::Document as _;
use crate::error::{CONFLICT, INVALID, Result};

/// The upload of a skill or an agent specification. An empty text is absent.
#[derive(Debug, Clone, Copy)]
pub struct Upload<'a> {
    /// The archive.
    pub zip: &'a [u8],
    /// The name that the archive must have.
    pub name: &'a str,
    /// The number that the version must get.
    pub version: &'a str,
    /// What its author says about it.
    pub message: &'a str,
    /// What it expects of its entry.
    pub intent: Intent,
    /// Whether the first version of an entry is online at once.
    pub publishes_if_new: bool,
}

/// What a request does to an entry.
#[derive(Clone, Copy)]
enum Write<'a> {
    Edit(&'a Edit<'a>),
    Prompt(Intent, &'a Draft, PromptFields<'a>),
    Package(&'a Package, Upload<'a>),
}

impl Entry {
    fn new(kind: Kind, name: &str, source: &Source) -> Self {
        Entry {
            kind,
            name: name.to_owned(),
            owner: source.user.clone().unwrap_or_default(),
            versions: Vec::new(),
            description: String::new(),
            tags: String::new(),
            is_private: true,
            is_enabled: true,
            labels: BTreeMap::new(),
            updated_ms: source.now_ms,
        }
    }

    /// Adds a version with this stored content. Returns its number.
    fn add_version(&mut self, intent: Intent, draft: &Draft, json: &str, source: &Source) -> Result<String> {
        let number = self.number_for(intent, draft)?;
        let version = Version {
            version: number.clone(),
            status: Status::Draft,
            author: source.user.clone().unwrap_or_default(),
            message: draft.message.clone(),
            md5: apart_if_large(json.len(), || content_md5(&number, json.as_bytes())),
            created_ms: source.now_ms,
            updated_ms: source.now_ms,
        };
        self.set_draft(version, draft);
        if intent == Intent::Publish {
            self.publish(&number, true, source.now_ms);
        }
        Ok(number)
    }
}

/// The content on which the write of a prompt is based.
async fn base_content(
    entry: &Entry,
    intent: Intent,
    fields: PromptFields<'_>,
    change: &mut Change<'_>,
) -> Result<Content> {
    let base = match (fields.based_on, entry.draft()) {
        (Some(number), _) => entry.version(number)?,
        (None, Some(draft)) if intent == Intent::Update => draft,
        (None, _) => return Ok(Content::default()),
    };
    let content = change.read(&entry.kind.content_id(&entry.name, &base.version)).await?;
    content.ok_or_else(|| entry.unknown_version(&base.version))
}

impl Registries<'_> {
    /// Applies a write to an entry, and adds a new content to the change. Returns the version that the write concerns.
    async fn plan_write(
        self,
        write: Write<'_>,
        entry: &mut Entry,
        change: &mut Change<'_>,
        source: &Source,
    ) -> Result<String> {
        let is_new = entry.versions.is_empty();
        if !is_new {
            self.check_ownership(entry)?;
        }
        let (intent, draft, json) = match write {
            Write::Edit(_) if is_new => return Err(entry.kind.unknown(&entry.name)),
            Write::Edit(edit) => return entry.apply(edit, source.now_ms),
            Write::Prompt(intent, draft, fields) => {
                let content = fields.applied_to(base_content(entry, intent, fields, change).await?)?;
                (intent, draft, Arc::from(content.to_json()))
            }
            Write::Package(package, upload) => {
                let publishes = is_new && upload.publishes_if_new && upload.intent != Intent::Replace;
                let intent = if publishes { Intent::Publish } else { upload.intent };
                (intent, &package.draft, Arc::clone(&package.json))
            }
        };
        let number = entry.add_version(intent, draft, &json, source)?;
        change.put_json::<Content>(&entry.kind.content_id(&entry.name, &number), &entry.name, json).await?;
        Ok(number)
    }

    /// Changes an entry, which begins and ends with its versions. Returns the version that the write concerns.
    async fn change_entry(self, kind: Kind, name: &str, write: Write<'_>, source: &Source) -> Result<String> {
        self.permit_entry(kind, name, Action::Write)?;
        let id = kind.entry_id(name);
        let mut change = Change::new(self, source);
        loop {
            let former = change.read::<Entry>(&id).await?.unwrap_or_else(|| Entry::new(kind, name, source));
            if former.name != name {
                return Err(CONFLICT.because(format!(
                    "the name {name} has the same hash as the name of another entry: choose another name"
                )));
            }
            let mut entry = Entry { updated_ms: source.now_ms, ..former.clone() };
            let planned = self.plan_write(write, &mut entry, &mut change, source).await;
            let planned = planned.and_then(|version| entry.check_texts().map(|()| version));
            // This node may not have heard of the change before.
            if planned.is_err() && !change.confirm().await? {
                continue;
            }
            let version = planned?;
            for gone in former.versions.iter().filter(|it| entry.version(&it.version).is_err()) {
                change.remove::<Content>(&kind.content_id(name, &gone.version)).await?;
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

    /// Writes a version of a prompt, and creates its entry if there is none. Returns its number.
    ///
    /// # Errors
    /// If the entry is not as the intent expects, the prompt is invalid, and without the permission.
    pub async fn store_prompt(
        self,
        intent: Intent,
        draft: &Draft,
        fields: PromptFields<'_>,
        source: &Source,
    ) -> Result<String> {
        self.change_entry(Kind::Prompt, &draft.name, Write::Prompt(intent, draft, fields), source).await
    }

    /// The same for the archive of a skill or an agent specification. Returns the name of its entry.
    ///
    /// # Errors
    /// As there.
    pub async fn upload(self, kind: Kind, upload: Upload<'_>, source: &Source) -> Result<String> {
        self.permit_some_write()?;
        let _turn = self.large_contents.upload_turn.lock().await;
        let mut package = tasks::wait(|| Package::unpack(kind, upload.zip))?;
        if !upload.name.is_empty() && upload.name != package.draft.name {
            return Err(INVALID.because(format!("the {} in the archive differs from the request", kind.word())));
        }
        upload.version.clone_into(&mut package.draft.version);
        upload.message.clone_into(&mut package.draft.message);
        self.change_entry(kind, &package.draft.name, Write::Package(&package, upload), source).await?;
        Ok(package.draft.name)
    }

    /// Changes or deletes an entry. Returns the version that was brought online, or an empty text.
    ///
    /// # Errors
    /// If the entry or a version is unknown, the change is invalid, and without the permission.
    pub async fn edit_entry(self, kind: Kind, name: &str, edit: &Edit<'_>, source: &Source) -> Result<String> {
        self.change_entry(kind, name, Write::Edit(edit), source).await
    }
}
