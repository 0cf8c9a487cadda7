//! The documents of prompts, skills and agent specifications.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tandem_config::releases::md5;

use super::Choice;
use crate::documents::Document;
use crate::error::{AiError, NOT_FOUND, Result};
use crate::json::{self, Object};

/// The label of the version that clients get by default.
pub const LATEST: &str = "latest";
const TAG: &str = "nacos.internal.config=ai-library";

/// The kind of an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    /// A template with variables.
    Prompt,
    /// A folder with a `SKILL.md`.
    Skill,
    /// A folder with a `manifest.json`.
    AgentSpec,
}

impl Kind {
    /// Its name in messages and data ids.
    pub fn word(self) -> &'static str {
        match self {
            Kind::Prompt => "prompt",
            Kind::Skill => "skill",
            Kind::AgentSpec => "agentspec",
        }
    }
}

/// The summary of a prompt, a skill or an agent specification.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Entry {
    /// Its kind. Each kind has names of its own.
    pub kind: Kind,
    /// Its name, by which permissions go.
    pub name: String,
    /// The description that was written last.
    pub description: String,
    /// Its `bizTags` as they were sent: a JSON array, or words with commas between them.
    pub tags: String,
    /// The user who has created it. Empty without authentication.
    pub owner: String,
    /// Whether only its owner and administrators see it.
    pub is_private: bool,
    /// Whether clients get its online versions.
    pub is_enabled: bool,
    /// The version that each label stands for.
    pub labels: BTreeMap<String, String>,
    /// Its versions, the oldest first.
    pub versions: Vec<Version>,
    /// The time of the last change, ms since the epoch.
    pub updated_ms: i64,
}

impl Document for Entry {
    const GROUP: &'static str = "ai-library";

    fn tags(_: &str) -> String {
        TAG.to_owned()
    }
}

impl Entry {
    pub(super) fn unknown_version(&self, version: &str) -> AiError {
        NOT_FOUND.because(format!("{} version not found: {}@{version}", self.kind.word(), self.name))
    }

    /// One of its versions.
    ///
    /// # Errors
    /// If that is unknown.
    pub fn version(&self, version: &str) -> Result<&Version> {
        self.versions.iter().find(|it| it.version == version).ok_or_else(|| self.unknown_version(version))
    }

    /// Its draft.
    pub fn draft(&self) -> Option<&Version> {
        self.versions.iter().find(|it| it.status == Status::Draft)
    }

    /// The version that a client gets.
    ///
    /// # Errors
    /// If the entry is disabled, the label is unknown, or the version is not online.
    pub fn served(&self, Choice { version, label }: Choice<'_>) -> Result<&Version> {
        let missing = |what: String| NOT_FOUND.because(format!("the {} {} {what}", self.kind.word(), self.name));
        if !self.is_enabled {
            return Err(missing("is offline".to_owned()));
        }
        let label = if label.is_empty() && version.is_empty() { LATEST } else { label };
        let version = match self.labels.get(label) {
            Some(labelled) => labelled,
            None if version.is_empty() => return Err(missing(format!("has no version with the label {label}"))),
            None => version,
        };
        let found = Some(self.version(version)?).filter(|it| it.status == Status::Online);
        found.ok_or_else(|| missing(format!("is not online in the version {version}")))
    }

    /// Its tags, one by one.
    pub fn tag_list(&self) -> Vec<String> {
        let words = || self.tags.split(',').map(str::trim).filter(|it| !it.is_empty()).map(str::to_owned).collect();
        serde_json::from_str(&self.tags).unwrap_or_else(|_| words())
    }
}

/// A version in the list of its entry.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Version {
    /// Its number, such as `1.0.2`.
    pub version: String,
    /// Whether clients get it.
    pub status: Status,
    /// The user who has written it.
    pub author: String,
    /// What its author says about it.
    pub message: String,
    /// A hash of number and content, by which clients notice a change.
    pub md5: String,
    /// When it was written, ms since the epoch.
    pub created_ms: i64,
    /// When its status has last changed, ms since the epoch.
    pub updated_ms: i64,
}

/// The state of a version, by its official names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[allow(missing_docs, reason = "the table of the module explains them")]
pub enum Status {
    Draft,
    Online,
    Offline,
}

/// What a version consists of.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Content {
    /// The template of a prompt, the `SKILL.md` of a skill, or the `manifest.json` of an agent specification.
    pub text: String,
    /// The description in that file. The one of the entry may be that of a later version.
    pub description: String,
    /// The variables of a prompt: `name`, `defaultValue` and `description`.
    pub variables: Option<Vec<Object>>,
    /// The further files of the other kinds, in the order of their paths.
    pub files: Vec<File>,
}

impl Document for Content {
    const GROUP: &'static str = "ai-library-version";

    fn tags(_: &str) -> String {
        TAG.to_owned()
    }
}

impl Content {
    pub(super) fn md5(&self, version: &str) -> String {
        md5(json::without_nulls(&(version, self)).to_string().as_bytes())
    }
}

/// A file of a skill or an agent specification.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct File {
    /// Its place below the folder of the entry, with `/` between the parts.
    pub path: String,
    /// Its text, or its bytes in Base64.
    pub content: String,
    /// Whether it is no text.
    pub is_base64: bool,
}
