//! Prompts, skills and agent specifications (compat/spec/ai-registries.md §5). They share their handlers, and the path tells the kind.
//!
//! A write never ignores a parameter that selects a version. It honours that parameter, or is refused.

use std::collections::BTreeMap;

use serde_json::Value;
use serde_json::value::to_raw_value;
use tandem_ai::library::{Choice, Draft, Edit, Entry, Intent, Kind, PromptFields, Upload, Version};
use tandem_database::page::Page;
use tandem_http_server::response::Response;
use tandem_naming_service::rules;

use crate::failure::{Outcome, PARAMETER_INVALID, PARAMETER_MISSING};
use crate::form;
use crate::render::{Data, Done, Render};
use crate::services::AiCall;

impl<'a> AiCall<'a> {
    /// The kind, and the parameter with the name of an entry.
    fn kind(self) -> (Kind, &'static str) {
        let is_of_clients = self.request.path.starts_with("/v3/client/") && !self.request.path.contains("/info");
        match self.request.path.split('/').nth(4) {
            Some("skills") => (Kind::Skill, if is_of_clients { "name" } else { "skillName" }),
            Some("agentspecs") => (Kind::AgentSpec, if is_of_clients { "name" } else { "agentSpecName" }),
            _ => (Kind::Prompt, "promptKey"),
        }
    }

    fn namespace(self) -> &'a str {
        rules::namespace(self.text("namespaceId"))
    }

    fn entry_name(self) -> Outcome<&'a str> {
        self.field(self.kind().1, "String")
    }

    async fn entry(self) -> Outcome<Entry> {
        Ok(self.registries()?.entry(self.kind().0, self.entry_name()?).await?)
    }

    fn choice(self) -> Choice<'a> {
        Choice { version: self.text("version"), label: self.text("label") }
    }

    /// Refuses a write that has one of these parameters. A user who may write nothing is denied first.
    fn refuse_parameters(self, names: &[&str]) -> Outcome<()> {
        self.registries()?.permit_some_write()?;
        match names.iter().find(|name| self.given(name).is_some()) {
            Some(name) => Err(PARAMETER_INVALID
                .because(format!("This request does not support the parameter '{name}': leave it out"))),
            None => Ok(()),
        }
    }

    /// The version that a write names. The official routes call it `version` or `targetVersion`.
    fn named_version(self) -> Outcome<Option<&'a str>> {
        self.refuse_parameters(&["label"])?;
        match (self.given("version"), self.given("targetVersion")) {
            (Some(version), Some(target)) if version != target => {
                Err(PARAMETER_INVALID
                    .because("The parameters 'version' and 'targetVersion' specify different versions"))
            }
            (version, target) => Ok(version.or(target)),
        }
    }

    async fn edit(self, edit: Edit<'_>) -> Outcome<String> {
        self.refuse_parameters(&["basedOnVersion"])?;
        Ok(self.registries()?.edit_entry(self.kind().0, self.entry_name()?, &edit, &self.source()?).await?)
    }

    /// Carries out a change whose response is `ok`.
    async fn confirm(self, edit: Edit<'_>) -> Outcome<Done> {
        self.edit(edit).await?;
        Ok(Done)
    }

    /// The same for a change that always concerns all versions.
    async fn confirm_for_entry(self, edit: Edit<'_>) -> Outcome<Done> {
        self.refuse_parameters(&["version", "targetVersion", "label"])?;
        self.confirm(edit).await
    }

    /// Writes the prompt in the parameters, and returns its version.
    async fn store_prompt(self, intent: Intent) -> Outcome<String> {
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

    async fn archive(self, entry: &Entry, version: &Version) -> Outcome<Response> {
        Ok(Response {
            status: 200,
            content_type: Some("application/zip".into()),
            body: self.registries()?.archive(entry, version).await?,
            is_fixed: true,
            ..Response::default()
        })
    }

    async fn content_as_json(self, entry: &Entry, version: &Version) -> Outcome<Response> {
        let respond = |content| self.render(Data(entry.shown_content(self.namespace(), version, content)));
        self.registries()?.with_content(entry, version, respond).await?
    }
}

/// What clients poll. They send the MD5 of what they have.
pub(crate) async fn serve(call: AiCall<'_>) -> Outcome<Response> {
    let entry = call.entry().await?;
    let version = entry.served(call.choice())?;
    let mut response = match entry.kind {
        _ if version.md5 == call.text("md5") => Response { status: 304, ..Response::default() },
        Kind::Prompt => {
            let respond = |content| call.render(Data(entry.shown_prompt(version, content)));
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

pub(crate) async fn skill_info(call: AiCall<'_>) -> Outcome<Data<Value>> {
    let entry = call.entry().await?;
    let version = entry.served(call.choice())?;
    let respond = |content| entry.shown_skill_info(call.namespace(), version, &content);
    Ok(Data(call.registries()?.with_content(&entry, version, respond).await?))
}

pub(crate) async fn list(call: AiCall<'_>) -> Outcome<impl Render> {
    let (kind, name) = call.kind();
    let tag = call.given("bizTag").or(call.given("bizTags")).unwrap_or_default();
    let is_wanted = |entry: &Entry| {
        entry.tags.contains(tag)
            && call.given("owner").is_none_or(|owner| owner == entry.owner)
            && call.given("scope").is_none_or(|scope| scope.eq_ignore_ascii_case(entry.scope()))
    };
    let registries = call.registries()?;
    let row = |entry: Entry| to_raw_value(&entry.shown_row(call.namespace(), registries.may_change(&entry))).ok();
    Ok(Data(registries.entries(kind, call.listing(name, "blur")?, is_wanted, row).await?))
}

pub(crate) async fn detail(call: AiCall<'_>) -> Outcome<Data<Value>> {
    let entry = call.entry().await?;
    Ok(Data(entry.shown_detail(call.namespace(), call.registries()?.may_change(&entry))))
}

pub(crate) async fn versions(call: AiCall<'_>) -> Outcome<Data<Page<Value>>> {
    let (page, size) = call.page()?;
    Ok(Data(Page::of(call.entry().await?.shown_versions(), page, size)))
}

pub(crate) async fn content(call: AiCall<'_>) -> Outcome<Response> {
    let entry = call.entry().await?;
    call.content_as_json(&entry, entry.version(call.field("version", "String")?)?).await
}

pub(crate) async fn download(call: AiCall<'_>) -> Outcome<Response> {
    let entry = call.entry().await?;
    call.archive(&entry, entry.version(call.field("version", "String")?)?).await
}

pub(crate) async fn upload(call: AiCall<'_>) -> Outcome<Data<String>> {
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
    Ok(Data(call.registries()?.upload(kind, upload, &call.source()?).await?))
}

pub(crate) async fn publish_prompt(call: AiCall<'_>) -> Outcome<Data<bool>> {
    call.store_prompt(Intent::Publish).await?;
    Ok(Data(true))
}

pub(crate) async fn create_prompt(call: AiCall<'_>) -> Outcome<Data<String>> {
    Ok(Data(call.store_prompt(Intent::Create).await?))
}

pub(crate) async fn update_prompt(call: AiCall<'_>) -> Outcome<Done> {
    call.store_prompt(Intent::Update).await?;
    Ok(Done)
}

pub(crate) async fn submit(call: AiCall<'_>) -> Outcome<Data<String>> {
    Ok(Data(call.edit(Edit::Submit(call.named_version()?)).await?))
}

pub(crate) async fn publish(call: AiCall<'_>) -> Outcome<Done> {
    let version = call.named_version()?.map_or_else(|| call.field("version", "String"), Ok)?;
    let is_latest = call.flag("updateLatestLabel")? != Some(false);
    call.confirm(Edit::Publish { version, is_latest, is_forced: call.request.path.contains("/force-") }).await
}

/// The parameter `scope` says whether the whole entry or one version is meant. Without it, `version` decides.
pub(crate) async fn set_online(call: AiCall<'_>) -> Outcome<Done> {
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

pub(crate) async fn set_labels(call: AiCall<'_>) -> Outcome<Done> {
    let labels: BTreeMap<String, Option<String>> = serde_json::from_str(call.field("labels", "String")?)
        .map_err(|error| PARAMETER_INVALID.because(format!("Can't be parsed: labels: {error}")))?;
    let labels = labels.into_iter().filter_map(|(label, version)| Some((label, version?)));
    call.confirm_for_entry(Edit::Labels(labels.collect())).await
}

pub(crate) async fn set_tags(call: AiCall<'_>) -> Outcome<Done> {
    call.confirm_for_entry(Edit::Tags(call.argument("bizTags", "String")?)).await
}

pub(crate) async fn describe(call: AiCall<'_>) -> Outcome<Done> {
    call.confirm_for_entry(Edit::Describe(call.argument("description", "String")?)).await
}

pub(crate) async fn set_scope(call: AiCall<'_>) -> Outcome<Done> {
    match call.text("scope").to_ascii_uppercase().as_str() {
        "PRIVATE" => call.confirm_for_entry(Edit::SetPrivate(true)).await,
        "PUBLIC" => call.confirm_for_entry(Edit::SetPrivate(false)).await,
        _ => Err(PARAMETER_INVALID.because("Parameter 'scope' must be PUBLIC or PRIVATE")),
    }
}

pub(crate) async fn delete_draft(call: AiCall<'_>) -> Outcome<Done> {
    call.confirm(Edit::DeleteDraft(call.named_version()?)).await
}

pub(crate) async fn delete(call: AiCall<'_>) -> Outcome<Data<Value>> {
    call.edit(call.named_version()?.map_or(Edit::Delete, Edit::DeleteVersion)).await?;
    Ok(Data(if call.kind().0 == Kind::Prompt { true.into() } else { "ok".into() }))
}
