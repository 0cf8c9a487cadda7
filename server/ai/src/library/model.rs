//! The documents of prompts, skills and agent specifications.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use tandem_config::permitted::LIBRARY_GROUPS;
use tandem_config::releases::md5;

use crate::documents::Document;
use crate::error::{AiError, NOT_FOUND, Result};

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
    /// The user who has created it. Empty without authentication.
    pub owner: String,
    /// Its versions, the oldest first. They precede the fields that change, so that a new version changes only the end of the JSON.
    pub versions: Vec<Version>,
    /// The description that was written last.
    pub description: String,
    /// Its `bizTags` as they were sent: a JSON array, or words with commas between them.
    pub tags: String,
    /// Whether only its owner, administrators and users with a grant see it.
    pub is_private: bool,
    /// Whether clients get its online versions.
    pub is_enabled: bool,
    /// The version that each label stands for.
    pub labels: BTreeMap<String, String>,
    /// The time of the last change, ms since the epoch.
    pub updated_ms: i64,
}

impl Document for Entry {
    const GROUP: &'static str = LIBRARY_GROUPS[0];
    const GROWS: bool = true;

    fn tags(_: &str) -> String {
        TAG.to_owned()
    }

    fn from_json(json: &[u8]) -> serde_json::Result<Self> {
        let mut entry: Entry = serde_json::from_slice(json)?;
        // Version 0.3.0 stored entries whose latest version is offline.
        entry.replace_withdrawn_latest();
        Ok(entry)
    }

    fn to_json(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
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
    /// The variables of a prompt: an array of objects with `name`, `defaultValue` and `description`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub variables: Option<Box<RawValue>>,
    /// The further files of the other kinds, in the order of their paths.
    pub files: Vec<File>,
}

impl Document for Content {
    const GROUP: &'static str = LIBRARY_GROUPS[1];

    fn tags(_: &str) -> String {
        TAG.to_owned()
    }

    fn from_json(json: &[u8]) -> serde_json::Result<Self> {
        serde_json::from_slice(json)
    }

    fn to_json(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }
}

/// The [`Version::md5`] of a stored content: the MD5 of a JSON array with the number and the content.
pub(super) fn content_md5(version: &str, json: &[u8]) -> String {
    md5(&[b"[\"", version.as_bytes(), b"\",", json, b"]"].concat())
}

/// A file of a skill or an agent specification.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct File {
    /// Its place below the folder of the entry, with `/` between the parts.
    pub path: String,
    /// Its text, or its bytes in Base64.
    pub content: String,
    /// Whether its content is in Base64.
    pub is_base64: bool,
    /// Whether it is a program or a script by its Unix mode.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_executable: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_documents_of_version_0_3_0_keep_their_meaning() {
        let content = r#"{"text":"Hi","description":"","variables":[{"name":"a"}],"files":[{"path":"b","content":"","isBase64":false}]}"#;
        assert_eq!(Content::from_json(content.as_bytes()).unwrap().to_json(), content);
        assert_eq!(content_md5("1.0.0", content.as_bytes()), md5(format!(r#"["1.0.0",{content}]"#).as_bytes()));

        let version = |number, status| serde_json::json!({"version": number, "status": status, "author": "", "message": "", "md5": "", "createdMs": 0, "updatedMs": 0});
        let stored = serde_json::json!({
            "kind": "prompt", "name": "a", "description": "", "tags": "", "owner": "", "isPrivate": false, "isEnabled": true,
            "labels": {"latest": "0.0.2"}, "versions": [version("0.0.1", "online"), version("0.0.2", "offline")], "updatedMs": 0,
        });
        let entry = Entry::from_json(stored.to_string().as_bytes()).unwrap();
        assert!(!entry.is_private);
        assert_eq!(entry.labels[LATEST], "0.0.1");
    }
}
