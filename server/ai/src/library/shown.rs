//! Entries and versions in the JSON of Nacos 3.2. Prompts have other keys there than the two other kinds.

use serde::Serialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::{Content, Entry, File, Kind, LATEST, Status, Version};
use crate::json::Object;

/// The content of a version in a response.
#[derive(Debug, Serialize)]
pub struct ShownContent {
    #[serde(flatten)]
    fields: Value,
    /// Only prompts have this field. It is `null` for a prompt without variables.
    #[serde(skip_serializing_if = "Option::is_none")]
    variables: Option<Option<Box<RawValue>>>,
}

impl ShownContent {
    /// The form of a prompt for gRPC, which has no field with `null`.
    #[must_use]
    pub fn without_nulls(self) -> Self {
        ShownContent { variables: self.variables.filter(Option::is_some), ..self }
    }
}

fn joined(mut first: Value, second: Value) -> Value {
    if let (Some(fields), Value::Object(more)) = (first.as_object_mut(), second) {
        fields.extend(more);
    }
    first
}

impl Entry {
    /// The official word for who sees it.
    pub fn scope(&self) -> &'static str {
        if self.is_private { "PRIVATE" } else { "PUBLIC" }
    }

    /// `PromptMetaSummary`, `SkillSummary` or `AgentSpecSummary`. `is_writable` is whether the requester may change it.
    pub fn shown_row(&self, namespace: &str, is_writable: bool) -> Value {
        let shared = json!({
            "description": self.description, "labels": self.labels, "editingVersion": self.draft().map(|it| &it.version),
            "reviewingVersion": null, "onlineCnt": self.versions.iter().filter(|it| it.status == Status::Online).count(),
            "owner": self.owner, "scope": self.scope(), "writable": is_writable,
        });
        let own = match self.kind {
            Kind::Prompt => json!({
                "schemaVersion": 1, "promptKey": self.name, "bizTags": self.tag_list(), "bizTagsStr": self.tags,
                "latestVersion": self.labels.get(LATEST), "gmtModified": self.updated_ms,
            }),
            Kind::Skill | Kind::AgentSpec => json!({
                "namespaceId": namespace, "name": self.name, "enable": self.is_enabled, "bizTags": self.tags,
                "updateTime": self.updated_ms,
            }),
        };
        joined(own, shared)
    }

    /// Its versions, the newest first.
    pub fn shown_versions(&self) -> Vec<Value> {
        self.versions.iter().rev().map(|version| self.shown_version(version)).collect()
    }

    fn shown_version(
        &self,
        Version { version, status, author, message, created_ms, updated_ms, .. }: &Version,
    ) -> Value {
        let own = match self.kind {
            Kind::Prompt => json!({"promptKey": self.name, "srcUser": author, "gmtModified": updated_ms}),
            Kind::Skill | Kind::AgentSpec => {
                json!({"author": author, "createTime": created_ms, "updateTime": updated_ms})
            }
        };
        joined(json!({"version": version, "status": status, "commitMsg": message}), own)
    }

    /// `PromptMetaInfo`, `SkillMeta` or `AgentSpecMeta`.
    pub fn shown_detail(&self, namespace: &str, is_writable: bool) -> Value {
        let numbers: Vec<_> = self.versions.iter().rev().map(|it| &it.version).collect();
        let versions = match self.kind {
            Kind::Prompt => json!({"versions": numbers, "versionDetails": self.shown_versions()}),
            Kind::Skill | Kind::AgentSpec => json!({"versions": self.shown_versions()}),
        };
        joined(self.shown_row(namespace, is_writable), versions)
    }

    /// `Prompt`.
    pub fn shown_prompt(&self, Version { version, md5, .. }: &Version, content: Content) -> ShownContent {
        let fields = json!({"promptKey": self.name, "version": version, "template": content.text, "md5": md5});
        ShownContent { fields, variables: Some(content.variables) }
    }

    /// `SkillInfo`.
    pub fn shown_skill_info(&self, namespace: &str, version: &Version, content: &Content) -> Value {
        json!({
            "namespaceId": namespace, "name": self.name, "description": content.description, "updateTime": self.updated_ms,
            "version": version.version, "enable": self.is_enabled, "labels": self.labels, "frontMatter": null,
        })
    }

    /// `PromptVersionInfo`, `Skill` or `AgentSpec`.
    pub fn shown_content(&self, namespace: &str, version: &Version, content: Content) -> ShownContent {
        let own = match self.kind {
            Kind::Prompt => {
                let prompt = self.shown_prompt(version, content);
                return ShownContent { fields: joined(prompt.fields, self.shown_version(version)), ..prompt };
            }
            Kind::Skill => json!({"skillMd": content.text}),
            Kind::AgentSpec => json!({"bizTags": self.tags, "content": content.text}),
        };
        let resource: Object = content.files.iter().map(resource).collect();
        let shared = json!({"namespaceId": namespace, "name": self.name, "description": content.description, "resource": resource});
        ShownContent { fields: joined(shared, own), variables: None }
    }
}

/// A file with its key. The official `type` is its folder.
fn resource(File { path, content, is_base64, .. }: &File) -> (String, Value) {
    let (folder, name) = path.rsplit_once('/').unwrap_or(("", path));
    let key = if folder.is_empty() { name.to_owned() } else { format!("{folder}::{name}") };
    let metadata = is_base64.then(|| json!({"encoding": "base64"}));
    (key, json!({"name": name, "type": folder, "content": content, "metadata": metadata}))
}
