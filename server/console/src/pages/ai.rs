//! MCP servers and agents, with their versions, tools and endpoints. Their SDKs and the API change them.

use minijinja::value::Serde;
use minijinja::{Value, context};
use serde::Serialize;
use tandem_ai::{Listing, Registries, agent, json, mcp};
use tandem_database::page::Page;

use super::{Outcome, Reply};
use crate::exchange::Failure;
use crate::render::shortened;
use crate::visit::{ROWS, Visit};

/// Maximum entries of each table of a version, and maximum characters of each text.
const ENTRIES_MAX: usize = 500;
const TEXT_CHARS_MAX: usize = 2_000;

fn registries<'a>(visit: &'a Visit<'_>) -> Result<Registries<'a>, Failure> {
    let (host, namespace) = (visit.host, visit.need_namespace()?);
    Ok(Registries::new(host.configs()?, host.naming_service()?, host.ai_names()?, visit.checked_user(), namespace)?)
}

fn listing<'a>(visit: &Visit<'a>) -> Result<Listing<'a>, Failure> {
    Ok(Listing::new(visit.search("q")?, true, visit.page() as i32, ROWS as i32))
}

/// A document by its official keys, with its texts and lists cut.
fn shown(document: &impl Serialize) -> Value {
    fn cut(value: &mut serde_json::Value) {
        match value {
            serde_json::Value::String(text) => *text = shortened(text, TEXT_CHARS_MAX),
            serde_json::Value::Array(items) => {
                items.truncate(ENTRIES_MAX);
                items.iter_mut().for_each(cut);
            }
            serde_json::Value::Object(fields) => fields.values_mut().for_each(cut),
            _ => {}
        }
    }
    let mut value = json::without_nulls(document);
    cut(&mut value);
    Value::from(Serde(value))
}

fn list(visit: &Visit<'_>, template: &'static str, page: Page<Value>) -> Outcome {
    Ok(Reply::Page(template, context! { list => visit.list(page.page_items, page.total_count as usize) }))
}

pub(super) async fn servers(visit: &Visit<'_>) -> Outcome {
    let row = |it: mcp::Summary| context! { server => shown(&it.server), versions => it.version_details.len() };
    list(visit, "mcp-servers", registries(visit)?.mcp_servers(listing(visit)?, row).await?)
}

/// Names that `/v3` has stored may be outside the alphabet of requests, so the link has the id.
pub(super) async fn server(visit: &Visit<'_>) -> Outcome {
    let detail = registries(visit)?.mcp_server(visit.text("entry"), "", visit.text("version")).await?;
    Ok(Reply::Page("mcp-server", context! { server => shown(&detail) }))
}

pub(super) async fn agents(visit: &Visit<'_>) -> Outcome {
    let row = |it: agent::Summary| {
        let agent::Profile { name, description, .. } = &it.profile;
        context! {
            name => name.as_str(), description => shortened(description, TEXT_CHARS_MAX),
            latest => it.latest_published_version.as_deref(), versions => it.version_details.len(),
        }
    };
    list(visit, "agents", registries(visit)?.agents(listing(visit)?, row).await?)
}

pub(super) async fn agent(visit: &Visit<'_>) -> Outcome {
    let (registries, name) = (registries(visit)?, visit.raw("entry"));
    let summary = registries.agent(name).await?;
    // The latest version may have been deleted.
    let usual = summary.latest_published_version.as_ref().or(summary.version_details.last().map(|last| &last.version));
    let version = visit.given("version").or(usual.map(String::as_str)).unwrap_or_default();
    let card = shown(&registries.agent_card(name, version, "").await?);
    Ok(Reply::Page("agent", context! { card, versions => shown(&summary.version_details) }))
}
