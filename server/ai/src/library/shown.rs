//! Entries and versions in the JSON of Nacos 3.2. Prompts have other keys there than the two other kinds.

use serde_json::{Value, json};

use super::{Content, Entry, File, Kind, LATEST, Status, Version};
use crate::json::Object;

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

    /// `PromptMetaSummary`, `SkillSummary` or `AgentSpecSummary`.
    pub fn shown_row(&self, namespace: &str) -> Value {
        let shared = json!({
            "description": self.description, "labels": self.labels, "editingVersion": self.draft().map(|it| &it.version),
            "reviewingVersion": null, "onlineCnt": self.versions.iter().filter(|it| it.status == Status::Online).count(),
        });
        let own = match self.kind {
            Kind::Prompt => json!({
                "schemaVersion": 1, "promptKey": self.name, "bizTags": self.tag_list(), "bizTagsStr": self.tags,
                "latestVersion": self.labels.get(LATEST), "gmtModified": self.updated_ms,
            }),
            Kind::Skill | Kind::AgentSpec => json!({
                "namespaceId": namespace, "name": self.name, "owner": self.owner, "enable": self.is_enabled, "bizTags": self.tags,
                "scope": self.scope(), "updateTime": self.updated_ms,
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
    pub fn shown_detail(&self, namespace: &str) -> Value {
        let numbers: Vec<_> = self.versions.iter().rev().map(|it| &it.version).collect();
        let versions = match self.kind {
            Kind::Prompt => json!({"versions": numbers, "versionDetails": self.shown_versions()}),
            Kind::Skill | Kind::AgentSpec => json!({"versions": self.shown_versions()}),
        };
        joined(self.shown_row(namespace), versions)
    }

    /// `Prompt`.
    pub fn shown_prompt(&self, Version { version, md5, .. }: &Version, content: &Content) -> Value {
        json!({"promptKey": self.name, "version": version, "template": content.text, "md5": md5, "variables": content.variables})
    }

    /// `PromptVersionInfo`, `Skill` or `AgentSpec`.
    pub fn shown_content(&self, namespace: &str, version: &Version, content: &Content) -> Value {
        let own = match self.kind {
            Kind::Prompt => return joined(self.shown_prompt(version, content), self.shown_version(version)),
            Kind::Skill => json!({"skillMd": content.text}),
            Kind::AgentSpec => json!({"bizTags": self.tags, "content": content.text}),
        };
        let resource: Object = content.files.iter().map(resource).collect();
        joined(
            json!({"namespaceId": namespace, "name": self.name, "description": content.description, "resource": resource}),
            own,
        )
    }
}

/// A file with its key. The official `type` is its folder.
fn resource(File { path, content, is_base64 }: &File) -> (String, Value) {
    let (folder, name) = path.rsplit_once('/').unwrap_or(("", path));
    let key = if folder.is_empty() { name.to_owned() } else { format!("{folder}::{name}") };
    let metadata = is_base64.then(|| json!({"encoding": "base64"}));
    (key, json!({"name": name, "type": folder, "content": content, "metadata": metadata}))
}
