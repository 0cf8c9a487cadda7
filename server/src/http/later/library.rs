//! Prompts, skills and agent specifications (compat/spec/ai-registries.md §5). They share their handlers, and the path tells the kind.

use serde_json::value::to_raw_value;
use tandem_ai::library::{Choice, Content, Draft, Edit, Entry, Intent, Kind};
use tandem_common::tasks;
use tandem_database::page::Page;

use super::ai::ENTRIES;
use super::call::Call;
use super::envelope::{Failure, Outcome, PARAMETER_INVALID, PARAMETER_MISSING, ok};
use crate::http::form;
use crate::http::response::Response;
use crate::http::routes::Route;

/// The paths that take archives.
pub(in crate::http) const UPLOADS: [&str; 2] = ["/v3/admin/ai/skills/upload", "/v3/admin/ai/agentspecs/upload"];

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
        ]
    };
}

pub(super) fn routes() -> Vec<Route> {
    let of_one_kind = vec![
        route!(V3 "GET" "/v3/admin/ai/prompt/governance" => detail).reads(ENTRIES),
        route!(V3 "GET" "/v3/admin/ai/prompt/versions" => versions).reads(ENTRIES),
        route!(V3 "POST" "/v3/admin/ai/prompt" => publish_prompt).writes(ENTRIES),
        route!(V3 "POST" "/v3/admin/ai/prompt/draft" => create_prompt).writes(ENTRIES),
        route!(V3 "PUT" "/v3/admin/ai/prompt/draft" => update_prompt).writes(ENTRIES),
        route!(V3 "PUT" "/v3/admin/ai/prompt/description" => describe).writes(ENTRIES),
        route!(V3 "GET" "/v3/admin/ai/skills" => detail).reads(ENTRIES),
        route!(V3 "GET" "/v3/admin/ai/skills/version/download" => download).reads(ENTRIES),
        route!(V3 "POST" UPLOADS[0] => upload).writes(ENTRIES),
        route!(V3 "PUT" "/v3/admin/ai/skills/scope" => set_scope).writes(ENTRIES),
        route!(V3 "GET" "/v3/admin/ai/agentspecs" => detail).reads(ENTRIES),
        route!(V3 "POST" UPLOADS[1] => upload).writes(ENTRIES),
        route!(V3 "PUT" "/v3/admin/ai/agentspecs/scope" => set_scope).writes(ENTRIES),
    ];
    [of_every_kind!("prompt"), of_every_kind!("skills"), of_every_kind!("agentspecs"), of_one_kind].concat()
}

impl<'a> Call<'a> {
    /// The kind, and the parameter with the name of an entry.
    fn kind(self) -> (Kind, &'static str) {
        let is_of_clients = self.request.path.starts_with("/v3/client/");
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

    async fn edit(self, edit: Edit<'_>) -> Result<String, Failure> {
        Ok(self.registries()?.edit_entry(self.kind().0, self.entry_name()?, &edit, &self.source()?).await?)
    }

    /// Carries out a change whose response is `ok`.
    async fn confirm(self, edit: Edit<'_>) -> Outcome {
        self.edit(edit).await?;
        ok("ok")
    }

    /// Writes the prompt in the parameters, and returns its version. `version` is the parameter with its number.
    async fn store_prompt(self, intent: Intent, version: &str) -> Result<String, Failure> {
        let content = match (self.given("template"), self.given("basedOnVersion")) {
            (None, Some(base)) => self.registries()?.entry_content(&self.entry().await?, base).await?,
            // Blanks around a template count.
            _ => Content {
                text: self.request.params.get("template").unwrap_or_default().to_owned(),
                variables: self.document("variables", "Can't be parsed:")?,
                ..Content::default()
            },
        };
        let [version, description, tags, message] =
            [version, "description", "bizTags", "commitMsg"].map(|name| self.text(name).to_owned());
        let draft = Draft { name: self.entry_name()?.to_owned(), version, description, tags, message, content };
        Ok(self.registries()?.store_draft(Kind::Prompt, intent, &draft, &self.source()?).await?)
    }
}

fn archive(entry: &Entry, content: Content) -> Outcome {
    let body = tasks::wait(|| content.pack(entry))?.into();
    Ok(Response {
        status: 200,
        content_type: Some("application/zip".into()),
        body,
        is_fixed: true,
        ..Response::default()
    })
}

/// What clients poll. They send the MD5 of what they have.
async fn serve(call: Call<'_>) -> Outcome {
    let (registries, entry) = (call.registries()?, call.entry().await?);
    let version = entry.served(Choice { version: call.text("version"), label: call.text("label") })?;
    let mut response = if version.md5 == call.text("md5") {
        Response { status: 304, ..Response::default() }
    } else {
        let content = registries.entry_content(&entry, &version.version).await?;
        match entry.kind {
            Kind::Prompt => ok(entry.shown_prompt(version, &content))?,
            Kind::Skill => archive(&entry, content)?,
            Kind::AgentSpec => ok(entry.shown_content(call.namespace(), version, &content))?,
        }
    };
    let names = match entry.kind {
        Kind::Prompt => return Ok(response),
        Kind::Skill => ["X-Nacos-Skill-Md5", "X-Nacos-Skill-Resolved-Version"],
        Kind::AgentSpec => ["X-Nacos-AgentSpec-Md5", "X-Nacos-AgentSpec-Resolved-Version"],
    };
    response.headers.extend(names.into_iter().zip([version.md5.clone(), version.version.clone()]));
    Ok(response)
}

async fn list(call: Call<'_>) -> Outcome {
    let (kind, name) = call.kind();
    let tag = call.given("bizTag").or(call.given("bizTags")).unwrap_or_default();
    let is_wanted = |entry: &Entry| {
        entry.tags.contains(tag)
            && call.given("owner").is_none_or(|owner| owner == entry.owner)
            && call.given("scope").is_none_or(|scope| scope.eq_ignore_ascii_case(entry.scope()))
    };
    let row = |entry: Entry| to_raw_value(&entry.shown_row(call.namespace())).ok();
    ok(call.registries()?.entries(kind, call.listing(name, "blur")?, is_wanted, row).await?)
}

async fn detail(call: Call<'_>) -> Outcome {
    ok(call.entry().await?.shown_detail(call.namespace()))
}

async fn versions(call: Call<'_>) -> Outcome {
    let (page, size) = call.page()?;
    ok(Page::of(call.entry().await?.shown_versions(), page, size))
}

async fn content(call: Call<'_>) -> Outcome {
    let (entry, version) = (call.entry().await?, call.field("version", "String")?);
    let content = call.registries()?.entry_content(&entry, version).await?;
    ok(entry.shown_content(call.namespace(), entry.version(version)?, &content))
}

async fn download(call: Call<'_>) -> Outcome {
    let entry = call.entry().await?;
    archive(&entry, call.registries()?.entry_content(&entry, call.field("version", "String")?).await?)
}

async fn upload(call: Call<'_>) -> Outcome {
    let (kind, registries) = (call.kind().0, call.registries()?);
    registries.permit_some_write()?;
    let zip = form::file(call.request.header("content-type"), &call.request.body, "file");
    let zip = zip.ok_or_else(|| PARAMETER_MISSING.because("Required request part 'file' is not present"))?;
    let mut draft = tasks::wait(|| Draft::unpack(kind, zip))?;
    if draft.version.is_empty() {
        call.text("targetVersion").clone_into(&mut draft.version);
    }
    call.text("commitMsg").clone_into(&mut draft.message);
    let intent = Intent::Upload { overwrites: call.flag("overwrite")? == Some(true) };
    registries.store_draft(kind, intent, &draft, &call.source()?).await?;
    ok(draft.name)
}

async fn publish_prompt(call: Call<'_>) -> Outcome {
    call.store_prompt(Intent::Publish, "version").await?;
    ok(true)
}

async fn create_prompt(call: Call<'_>) -> Outcome {
    ok(call.store_prompt(Intent::Create, "targetVersion").await?)
}

async fn update_prompt(call: Call<'_>) -> Outcome {
    call.store_prompt(Intent::Update, "targetVersion").await?;
    ok("ok")
}

async fn submit(call: Call<'_>) -> Outcome {
    ok(call.edit(Edit::Submit(call.text("version"))).await?)
}

async fn publish(call: Call<'_>) -> Outcome {
    let (version, is_latest) = (call.field("version", "String")?, call.flag("updateLatestLabel")? != Some(false));
    call.confirm(Edit::Publish { version, is_latest, is_forced: call.request.path.contains("/force-") }).await
}

async fn set_online(call: Call<'_>) -> Outcome {
    let is_online = call.request.path.contains("/online");
    let version = call.given("version").filter(|_| !call.text("scope").eq_ignore_ascii_case(call.kind().0.word()));
    call.confirm(version.map_or(Edit::Enable(is_online), |version| Edit::SetOnline(version, is_online))).await
}

async fn set_labels(call: Call<'_>) -> Outcome {
    call.field("labels", "String")?;
    call.confirm(Edit::Labels(call.document("labels", "Can't be parsed:")?.unwrap_or_default())).await
}

async fn set_tags(call: Call<'_>) -> Outcome {
    call.confirm(Edit::Tags(call.argument("bizTags", "String")?)).await
}

async fn describe(call: Call<'_>) -> Outcome {
    call.confirm(Edit::Describe(call.argument("description", "String")?)).await
}

async fn set_scope(call: Call<'_>) -> Outcome {
    match call.text("scope").to_ascii_uppercase().as_str() {
        "PRIVATE" => call.confirm(Edit::SetPrivate(true)).await,
        "PUBLIC" => call.confirm(Edit::SetPrivate(false)).await,
        _ => Err(PARAMETER_INVALID.because("Parameter 'scope' must be PUBLIC or PRIVATE")),
    }
}

async fn delete_draft(call: Call<'_>) -> Outcome {
    call.confirm(Edit::DeleteDraft).await
}

async fn delete(call: Call<'_>) -> Outcome {
    call.edit(Edit::Delete).await?;
    if call.kind().0 == Kind::Prompt { ok(true) } else { ok("ok") }
}
