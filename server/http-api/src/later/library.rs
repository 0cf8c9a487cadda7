//! Prompts, skills and agent specifications (compat/spec/ai-registries.md §5). They share their handlers, and the path tells the kind.
//!
//! A write never ignores a parameter that selects a version. It honours that parameter, or is refused.

use std::collections::BTreeMap;

use serde_json::value::to_raw_value;
use tandem_ai::library::{Choice, Draft, Edit, Entry, Intent, Kind, PromptFields, Upload, Version};
use tandem_database::page::Page;
use tandem_http_server::response::Response;

use super::ai::ENTRIES;
use super::call::Call;
use super::envelope::{Failure, Outcome, PARAMETER_INVALID, PARAMETER_MISSING, ok};
use crate::form;
use crate::routes::Route;

const PROMPT: &str = "/v3/admin/ai/prompt";
const PROMPT_DRAFT: &str = "/v3/admin/ai/prompt/draft";
const SKILL_UPLOAD: &str = "/v3/admin/ai/skills/upload";
const AGENT_SPEC_UPLOAD: &str = "/v3/admin/ai/agentspecs/upload";
/// The paths that take templates and archives, which exceed the limits of other forms.
pub(crate) const LIBRARY_CONTENTS: [&str; 4] = [PROMPT, PROMPT_DRAFT, SKILL_UPLOAD, AGENT_SPEC_UPLOAD];

/// The routes that every kind has below its path.
macro_rules! of_every_kind {
    ($kind:literal) => {
        vec![
            route!(V3 "GET" concat!("/v3/client/ai/", $kind) => serve).reads(ENTRIES).for_sdks(),
            route!(V3 "GET" concat!("/v3/admin/ai/", $kind, "/list") => list).reads(ENTRIES),
            route!(V3 "GET" concat!("/v3/admin/ai/", $kind, "/version") => content).reads(ENTRIES),
            route!(V3 "DELETE" concat!("/v3/admin/ai/", $kind) => delete).writes(ENTRIES),
            route!(V3 "DELETE" concat!("/v3/admin/ai/", $kind, "/draft") => delete_draft).writes(ENTRIES),
            route!(V3 "POST" concat!("/v3/admin/ai/", $kind, "/submit") => submit).writes(ENTRIES),
            route!(V3 "POST" concat!("/v3/admin/ai/", $kind, "/publish") => publish).writes(ENTRIES),
            route!(V3 "POST" concat!("/v3/admin/ai/", $kind, "/force-publish") => publish).writes(ENTRIES),
            route!(V3 "POST" concat!("/v3/admin/ai/", $kind, "/online") => set_online).writes(ENTRIES),
            route!(V3 "POST" concat!("/v3/admin/ai/", $kind, "/offline") => set_online).writes(ENTRIES),
            route!(V3 "PUT" concat!("/v3/admin/ai/", $kind, "/labels") => set_labels).writes(ENTRIES),
            route!(V3 "PUT" concat!("/v3/admin/ai/", $kind, "/biz-tags") => set_tags).writes(ENTRIES),
            route!(V3 "PUT" concat!("/v3/admin/ai/", $kind, "/scope") => set_scope).writes(ENTRIES),
        ]
    };
}

pub(super) fn routes() -> Vec<Route> {
    let of_one_kind = vec![
        route!(V3 "GET" "/v3/admin/ai/prompt/governance" => detail).reads(ENTRIES),
        route!(V3 "GET" "/v3/admin/ai/prompt/versions" => versions).reads(ENTRIES),
        route!(V3 "POST" PROMPT => publish_prompt).writes(ENTRIES),
        route!(V3 "POST" PROMPT_DRAFT => create_prompt).writes(ENTRIES),
        route!(V3 "PUT" PROMPT_DRAFT => update_prompt).writes(ENTRIES),
        route!(V3 "PUT" "/v3/admin/ai/prompt/description" => describe).writes(ENTRIES),
        route!(V3 "GET" "/v3/client/ai/skills/info" => skill_info).reads(ENTRIES).for_sdks(),
        route!(V3 "GET" "/v3/admin/ai/skills" => detail).reads(ENTRIES),
        route!(V3 "GET" "/v3/admin/ai/skills/version/download" => download).reads(ENTRIES),
        route!(V3 "POST" SKILL_UPLOAD => upload).writes(ENTRIES),
        route!(V3 "GET" "/v3/admin/ai/agentspecs" => detail).reads(ENTRIES),
        route!(V3 "POST" AGENT_SPEC_UPLOAD => upload).writes(ENTRIES),
    ];
    [of_every_kind!("prompt"), of_every_kind!("skills"), of_every_kind!("agentspecs"), of_one_kind].concat()
}

impl<'a> Call<'a> {
    /// The kind, and the parameter with the name of an entry.
    fn kind(self) -> (Kind, &'static str) {
        let is_of_clients = self.request.path.starts_with("/v3/client/") && !self.request.path.contains("/info");
        match self.request.path.split('/').nth(4) {
            Some("skills") => (Kind::Skill, if is_of_clients { "name" } else { "skillName" }),
            Some("agentspecs") => (Kind::AgentSpec, if is_of_clients { "name" } else { "agentSpecName" }),
            _ => (Kind::Prompt, "promptKey"),
        }
    }

    fn entry_name(self) -> Result<&'a str, Failure> {
        self.field(self.kind().1, "String")
    }

    async fn entry(self) -> Result<Entry, Failure> {
        Ok(self.registries()?.entry(self.kind().0, self.entry_name()?).await?)
    }

    fn choice(self) -> Choice<'a> {
        Choice { version: self.text("version"), label: self.text("label") }
    }

    /// Refuses a write that has one of these parameters. A user who may write nothing is denied first.
    fn refuse_parameters(self, names: &[&str]) -> Result<(), Failure> {
        self.registries()?.permit_some_write()?;
        match names.iter().find(|name| self.given(name).is_some()) {
            Some(name) => Err(PARAMETER_INVALID
                .because(format!("This request does not support the parameter '{name}': leave it out"))),
            None => Ok(()),
        }
    }

    /// The version that a write names. The official routes call it `version` or `targetVersion`.
    fn named_version(self) -> Result<Option<&'a str>, Failure> {
        self.refuse_parameters(&["label"])?;
        match (self.given("version"), self.given("targetVersion")) {
            (Some(version), Some(target)) if version != target => {
                Err(PARAMETER_INVALID
                    .because("The parameters 'version' and 'targetVersion' specify different versions"))
            }
            (version, target) => Ok(version.or(target)),
        }
    }

    async fn edit(self, edit: Edit<'_>) -> Result<String, Failure> {
        self.refuse_parameters(&["basedOnVersion"])?;
        Ok(self.registries()?.edit_entry(self.kind().0, self.entry_name()?, &edit, &self.source()?).await?)
    }

    /// Carries out a change whose response is `ok`.
    async fn confirm(self, edit: Edit<'_>) -> Outcome {
        self.edit(edit).await?;
        ok("ok")
    }

    /// The same for a change that always concerns all versions.
    async fn confirm_for_entry(self, edit: Edit<'_>) -> Outcome {
        self.refuse_parameters(&["version", "targetVersion", "label"])?;
        self.confirm(edit).await
    }

    /// Writes the prompt in the parameters, and returns its version.
    async fn store_prompt(self, intent: Intent) -> Result<String, Failure> {
        let draft = Draft {
            version: self.named_version()?.unwrap_or_default().to_owned(),
            name: self.entry_name()?.to_owned(),
            description: self.text("description").to_owned(),
            tags: self.text("bizTags").to_owned(),
            message: self.text("commitMsg").to_owned(),
            ..Draft::default()
        };
        let params = &self.request.params;
        let based_on = self.given("basedOnVersion");
        let mut fields = PromptFields {
            based_on,
            // Blanks around a template count.
            template: self.given("template").and(params.get("template")),
            variables: params.get("variables").map(|_| self.text("variables")),
        };
        if based_on.is_some() {
            // A form that copies a version may send its unused fields empty.
            fields.variables = self.given("variables");
        } else if fields.template.is_none() && params.get("template").is_some() {
            return Err(PARAMETER_MISSING.because("Required parameter 'template' type String is not present"));
        }
        Ok(self.registries()?.store_prompt(intent, &draft, fields, &self.source()?).await?)
    }

    async fn archive(self, entry: &Entry, version: &Version) -> Outcome {
        Ok(Response {
            status: 200,
            content_type: Some("application/zip".into()),
            body: self.registries()?.archive(entry, version).await?,
            is_fixed: true,
            ..Response::default()
        })
    }

    async fn content_as_json(self, entry: &Entry, version: &Version) -> Outcome {
        let respond = |content| ok(entry.shown_content(self.namespace(), version, content));
        self.registries()?.with_content(entry, version, respond).await?
    }
}

/// What clients poll. They send the MD5 of what they have.
async fn serve(call: Call<'_>) -> Outcome {
    let entry = call.entry().await?;
    let version = entry.served(call.choice())?;
    let mut response = match entry.kind {
        _ if version.md5 == call.text("md5") => Response { status: 304, ..Response::default() },
        Kind::Prompt => {
            let respond = |content| ok(entry.shown_prompt(version, content));
            call.registries()?.with_content(&entry, version, respond).await??
        }
        Kind::Skill => call.archive(&entry, version).await?,
        Kind::AgentSpec => call.content_as_json(&entry, version).await?,
    };
    let names = match entry.kind {
        Kind::Prompt => return Ok(response),
        Kind::Skill => ["X-Nacos-Skill-Md5", "X-Nacos-Skill-Resolved-Version"],
        Kind::AgentSpec => ["X-Nacos-AgentSpec-Md5", "X-Nacos-AgentSpec-Resolved-Version"],
    };
    response.headers.extend(names.into_iter().zip([version.md5.clone(), version.version.clone()]));
    Ok(response)
}

async fn skill_info(call: Call<'_>) -> Outcome {
    let entry = call.entry().await?;
    let version = entry.served(call.choice())?;
    let respond = |content| ok(entry.shown_skill_info(call.namespace(), version, &content));
    call.registries()?.with_content(&entry, version, respond).await?
}

async fn list(call: Call<'_>) -> Outcome {
    let (kind, name) = call.kind();
    let tag = call.given("bizTag").or(call.given("bizTags")).unwrap_or_default();
    let is_wanted = |entry: &Entry| {
        entry.tags.contains(tag)
            && call.given("owner").is_none_or(|owner| owner == entry.owner)
            && call.given("scope").is_none_or(|scope| scope.eq_ignore_ascii_case(entry.scope()))
    };
    let registries = call.registries()?;
    let row = |entry: Entry| to_raw_value(&entry.shown_row(call.namespace(), registries.may_change(&entry))).ok();
    ok(registries.entries(kind, call.listing(name, "blur")?, is_wanted, row).await?)
}

async fn detail(call: Call<'_>) -> Outcome {
    let entry = call.entry().await?;
    ok(entry.shown_detail(call.namespace(), call.registries()?.may_change(&entry)))
}

async fn versions(call: Call<'_>) -> Outcome {
    let (page, size) = call.page()?;
    ok(Page::of(call.entry().await?.shown_versions(), page, size))
}

async fn content(call: Call<'_>) -> Outcome {
    let entry = call.entry().await?;
    call.content_as_json(&entry, entry.version(call.field("version", "String")?)?).await
}

async fn download(call: Call<'_>) -> Outcome {
    let entry = call.entry().await?;
    call.archive(&entry, entry.version(call.field("version", "String")?)?).await
}

async fn upload(call: Call<'_>) -> Outcome {
    call.refuse_parameters(&["basedOnVersion"])?;
    let (kind, name_parameter) = call.kind();
    let zip = form::file(call.request.header("content-type"), &call.request.body, "file");
    let intent = match call.given("uploadAction") {
        None if call.flag("overwrite")? == Some(true) => Intent::CreateOrReplace,
        None | Some("CREATE_DRAFT") => Intent::Create,
        Some("OVERWRITE_DRAFT" | "DELETE_DRAFT_AND_CREATE") => Intent::Replace,
        Some(_) => {
            let why = "Parameter 'uploadAction' must be CREATE_DRAFT, OVERWRITE_DRAFT or DELETE_DRAFT_AND_CREATE";
            return Err(PARAMETER_INVALID.because(why));
        }
    };
    let upload = Upload {
        zip: zip.ok_or_else(|| PARAMETER_MISSING.because("Required request part 'file' is not present"))?,
        name: call.text(name_parameter),
        version: call.named_version()?.unwrap_or_default(),
        message: call.text("commitMsg"),
        intent,
        publishes_if_new: call.flag("autoPublishIfNew")? == Some(true),
    };
    ok(call.registries()?.upload(kind, upload, &call.source()?).await?)
}

async fn publish_prompt(call: Call<'_>) -> Outcome {
    call.store_prompt(Intent::Publish).await?;
    ok(true)
}

async fn create_prompt(call: Call<'_>) -> Outcome {
    ok(call.store_prompt(Intent::Create).await?)
}

async fn update_prompt(call: Call<'_>) -> Outcome {
    call.store_prompt(Intent::Update).await?;
    ok("ok")
}

async fn submit(call: Call<'_>) -> Outcome {
    ok(call.edit(Edit::Submit(call.named_version()?)).await?)
}

async fn publish(call: Call<'_>) -> Outcome {
    let version = call.named_version()?.map_or_else(|| call.field("version", "String"), Ok)?;
    let is_latest = call.flag("updateLatestLabel")? != Some(false);
    call.confirm(Edit::Publish { version, is_latest, is_forced: call.request.path.contains("/force-") }).await
}

/// The parameter `scope` says whether the whole entry or one version is meant. Without it, `version` decides.
async fn set_online(call: Call<'_>) -> Outcome {
    let is_online = call.request.path.contains("/online");
    let kind = call.kind().0.word();
    match (call.given("scope"), call.named_version()?) {
        (Some(scope), _) if scope.eq_ignore_ascii_case(kind) => call.confirm_for_entry(Edit::Enable(is_online)).await,
        (_, Some(version)) => call.confirm(Edit::SetOnline(version, is_online)).await,
        (None, None) => call.confirm(Edit::Enable(is_online)).await,
        (Some(_), None) => {
            Err(PARAMETER_MISSING.because(format!("Parameter 'version' is required unless 'scope' is '{kind}'")))
        }
    }
}

async fn set_labels(call: Call<'_>) -> Outcome {
    let labels: BTreeMap<String, Option<String>> = serde_json::from_str(call.field("labels", "String")?)
        .map_err(|error| PARAMETER_INVALID.because(format!("Can't be parsed: labels: {error}")))?;
    let labels = labels.into_iter().filter_map(|(label, version)| Some((label, version?)));
    call.confirm_for_entry(Edit::Labels(labels.collect())).await
}

async fn set_tags(call: Call<'_>) -> Outcome {
    call.confirm_for_entry(Edit::Tags(call.argument("bizTags", "String")?)).await
}

async fn describe(call: Call<'_>) -> Outcome {
    call.confirm_for_entry(Edit::Describe(call.argument("description", "String")?)).await
}

async fn set_scope(call: Call<'_>) -> Outcome {
    match call.text("scope").to_ascii_uppercase().as_str() {
        "PRIVATE" => call.confirm_for_entry(Edit::SetPrivate(true)).await,
        "PUBLIC" => call.confirm_for_entry(Edit::SetPrivate(false)).await,
        _ => Err(PARAMETER_INVALID.because("Parameter 'scope' must be PUBLIC or PRIVATE")),
    }
}

async fn delete_draft(call: Call<'_>) -> Outcome {
    call.confirm(Edit::DeleteDraft(call.named_version()?)).await
}

async fn delete(call: Call<'_>) -> Outcome {
    call.edit(call.named_version()?.map_or(Edit::Delete, Edit::DeleteVersion)).await?;
    if call.kind().0 == Kind::Prompt { ok(true) } else { ok("ok") }
}
