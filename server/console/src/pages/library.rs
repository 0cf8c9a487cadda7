//! Prompts, skills and agent specifications. Their SDKs and `nacos-cli` change them.

use minijinja::value::Serde;
use minijinja::{Value, context};
use tandem_ai::library::{Content, Entry, File, Kind, LATEST};

use super::ai::{self, registries, shown};
use super::{Outcome, Reply};
use crate::render::shortened;
use crate::visit::Visit;

/// Maximum characters of the main file on a page, and of each further one.
const TEXT_CHARS_MAX: usize = 200_000;
const FILE_CHARS_MAX: usize = 20_000;

fn kind(visit: &Visit<'_>) -> Kind {
    let named = [Kind::Skill, Kind::AgentSpec].into_iter().find(|kind| kind.word() == visit.text("shelf"));
    named.unwrap_or(Kind::Prompt)
}

fn summary(entry: &Entry) -> Value {
    context! {
        name => &entry.name, description => shown(&entry.description), tags => shown(&entry.tag_list()),
        latest => entry.labels.get(LATEST).map(String::as_str), versions => entry.versions.len(),
        is_enabled => entry.is_enabled, is_private => entry.is_private, owner => &entry.owner,
    }
}

pub(super) async fn list(visit: &Visit<'_>) -> Outcome {
    let (kind, listing) = (kind(visit), ai::listing(visit)?);
    let page = registries(visit)?.entries(kind, listing, |_| true, |entry| summary(&entry)).await?;
    let list = visit.list(page.page_items, page.total_count as usize);
    Ok(Reply::Page("library", context! { list, shelf => kind.word() }))
}

pub(super) async fn show(visit: &Visit<'_>) -> Outcome {
    let registries = registries(visit)?;
    let entry = registries.entry(kind(visit), visit.raw("entry")).await?;
    let usual = entry.labels.get(LATEST).or(entry.versions.last().map(|last| &last.version));
    let number = visit.given("version").or(usual.map(String::as_str)).unwrap_or_default();
    let version = entry.version(number)?;
    let labels = entry.labels.iter().filter(|(_, labelled)| *labelled == number).map(|(label, _)| label.as_str());
    let file = |it: &File| context! { path => &it.path, text => (!it.is_base64).then(|| shortened(&it.content, FILE_CHARS_MAX)) };
    let page = |content: Content| {
        context! {
            entry => summary(&entry), shelf => entry.kind.word(), version => Serde(version), labels => labels.collect::<Value>(),
            versions => entry.versions.iter().map(|it| it.version.as_str()).collect::<Value>(),
            text => shortened(&content.text, TEXT_CHARS_MAX), description => shown(&content.description),
            variables => shown(&content.variable_list()), files => content.files.iter().map(file).collect::<Value>(),
        }
    };
    Ok(Reply::Page("library-entry", registries.with_content(&entry, version, page).await?))
}
