//! MCP servers with their versions, endpoints, commands and tools.

use minijinja::context;
use serde_json::json;
use tandem_ai::mcp::{Detail, Release, Summary};
use tandem_auth::resource::Action;
use tandem_naming::model::ServiceId;
use tandem_naming::model::validate::SPLITTER;

use super::ai::{self, Deletion, Entry, registries, shown};
use super::namespaces::in_registry;
use super::services::resource_of;
use super::{Outcome, Reply, mcp_form};
use crate::failure::Failure;
use crate::visit::Visit;

pub(super) async fn list(visit: &Visit<'_>) -> Outcome {
    let registries = registries(visit)?;
    let brief = |it: Summary| Brief {
        stale_id: (it.latest_published_version != it.server.version).then(|| it.server.id.clone()),
        server: shown(&it.server),
        versions: it.version_details.len(),
    };
    let mut page = registries.mcp_servers(ai::listing(visit)?, brief).await?;
    for row in &mut page.page_items {
        if let Some(id) = &row.stale_id
            && let Ok(latest) = registries.mcp_server(id, "", "").await
        {
            row.server = shown(&latest.server);
        }
    }
    ai::list(visit, "mcp-servers", page.map(|Brief { server, versions, .. }| context! { server, versions }))
}

/// A row of the list.
struct Brief {
    server: minijinja::Value,
    versions: usize,
    /// The id of the server, if its summary describes a version that was deleted. Stored data may have such summaries.
    stale_id: Option<String>,
}

/// A version of the server in the URL. Names that `/v3` has stored may be outside the alphabet of requests, so that has the id.
pub(super) async fn read(visit: &Visit<'_>, version: &str) -> Result<Detail, Failure> {
    Ok(registries(visit)?.mcp_server(visit.text("entry"), "", version).await?)
}

pub(super) fn versions(detail: &Detail) -> Vec<&str> {
    detail.all_versions.iter().map(|it| it.version.as_str()).collect()
}

pub(super) fn latest(detail: &Detail) -> Option<&str> {
    detail.all_versions.iter().find(|it| it.is_latest == Some(true)).map(|it| it.version.as_str())
}

/// The service with the endpoints of a version.
pub(super) fn service_id(visit: &Visit<'_>, detail: &Detail) -> Option<ServiceId> {
    let service = detail.server.service_ref()?;
    Some(ServiceId::new(
        in_registry(visit.namespace()),
        [&service.group_name, SPLITTER, &service.service_name].concat(),
    ))
}

/// The command lines in the configuration of a local server. It has one, or one for each entry of `mcpServers`.
fn commands(config: &serde_json::Value) -> Vec<String> {
    let quoted = |word: &serde_json::Value| match word.as_str() {
        Some(text) if !text.is_empty() && !text.contains([' ', '"', '\'']) => text.to_owned(),
        _ => word.to_string(),
    };
    let line = |entry: &serde_json::Value| {
        let arguments = entry["args"].as_array().into_iter().flatten();
        Some(std::iter::once(entry.get("command")?).chain(arguments).map(quoted).collect::<Vec<_>>().join(" "))
    };
    let entries = config.get("mcpServers").unwrap_or(config).as_object().into_iter().flat_map(|all| all.values());
    line(config).map_or_else(|| entries.filter_map(line).collect(), |own| vec![own])
}

/// The parameters in the schema of a tool, which may have any form.
fn parameters(schema: &serde_json::Value) -> serde_json::Value {
    let required = schema["required"].as_array().map_or(&[][..], Vec::as_slice);
    let row = |(name, it): (&String, &serde_json::Value)| {
        let (kind, is_required) = (it["type"].as_str(), required.iter().any(|known| known == name));
        json!({"name": name, "kind": kind, "description": it["description"].as_str(), "is_required": is_required})
    };
    schema["properties"].as_object().into_iter().flatten().map(row).collect()
}

pub(super) async fn show(visit: &Visit<'_>) -> Outcome {
    let detail = read(visit, visit.text("version")).await?;
    let mut server = tandem_ai::json::without_nulls(&detail);
    for tool in server.pointer_mut("/toolSpec/tools").and_then(|tools| tools.as_array_mut()).into_iter().flatten() {
        tool["parameters"] = parameters(&tool["inputSchema"]);
    }
    let naming = visit.host.naming();
    let has_page = |id: &ServiceId| naming.get(id).is_some() || !naming.absent_offline(id).is_empty();
    let service = service_id(visit, &detail).filter(has_page);
    let page = context! {
        commands => shown(&commands(&server["localServerConfig"])), server => shown(&server), latest => latest(&detail),
        sees_service => service.is_some_and(|id| visit.may(&resource_of(&id), Action::Read)),
        is_local => detail.server.is_local(), may_write => ai::may_write(visit, &detail.server.name),
    };
    Ok(Reply::Page("mcp-server", page))
}

pub(super) async fn make_latest(visit: &Visit<'_>) -> Outcome {
    let version = ai::named_version(visit)?;
    let mut release = Release { server: read(visit, version).await?.server, ..Release::default() };
    // The version may have a former name of the server, which publishing it would bring back.
    release.server.name.clear();
    registries(visit)?.update_mcp_server(release, true, &visit.source()).await?;
    ai::saved(visit, "mcp-server", visit.text("entry"), version)
}

pub(super) async fn switch_tool(visit: &Visit<'_>) -> Outcome {
    let (version, name) = (ai::named_version(visit)?, visit.raw("tool"));
    let detail = read(visit, version).await?;
    let is_latest = latest(&detail) == Some(version);
    let tools = detail.tool_spec.filter(|it| it.tools.iter().any(|tool| tool.name.as_deref() == Some(name)));
    let mut tools = tools.ok_or_else(|| Failure::absent("This version has no such tool.", "此版本没有该工具。"))?;
    tools.tools_meta.entry(name.to_owned()).or_default().enabled = visit.raw("enabled") == "yes";
    let release = Release { server: detail.server, tools: Some(tools), ..Release::default() };
    registries(visit)?.update_mcp_server(release, is_latest, &visit.source()).await?;
    ai::saved(visit, "mcp-server", visit.text("entry"), version)
}

pub(super) async fn delete(visit: &Visit<'_>) -> Outcome {
    let detail = read(visit, ai::named_version(visit)?).await?;
    let (versions, latest) = (versions(&detail), latest(&detail));
    let successor = versions.iter().copied().rfind(|version| Some(*version) != latest);
    let state = mcp_form::fields_of(visit, Some(&detail)).state();
    let deletion = Deletion::of(visit, Entry { name: &detail.server.name, versions, latest, successor, state })?;
    if let Some(question) = deletion.question(visit) {
        return Ok(question);
    }
    registries(visit)?.delete_mcp_server(visit.text("entry"), "", deletion.version, &visit.source()).await?;
    deletion.done(visit, "mcp-servers")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_found_in_each_usual_form() {
        let own = json!({"command": "npx", "args": ["-y", "my files", 8]});
        for config in [own.clone(), json!({"files": own}), json!({"mcpServers": {"files": own}})] {
            assert_eq!(commands(&config), [r#"npx -y "my files" 8"#]);
        }
        assert_eq!(commands(&json!({"mcpServers": 1})), [""; 0]);
    }
}
