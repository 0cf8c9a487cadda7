//! MCP servers.

use serde_json::value::to_raw_value;
use tandem_ai::mcp::{FormerEndpoints, Release};
use tandem_common::compat::Parameter;

use crate::failure::{Outcome, PARAMETER_MISSING};
use crate::render::{Data, Done, Render};
use crate::services::AiCall;

pub(crate) async fn list(call: AiCall<'_>) -> Outcome<impl Render> {
    let registries = call.registries()?;
    Ok(Data(registries.mcp_servers(call.listing("mcpName", "accurate")?, |summary| to_raw_value(&summary).ok()).await?))
}

pub(crate) async fn detail(call: AiCall<'_>) -> Outcome<impl Render> {
    let (id, name) = id_and_name(call)?;
    Ok(Data(call.registries()?.mcp_server(id, name, call.text("version")).await?))
}

/// Returns the id of the new server.
pub(crate) async fn create(call: AiCall<'_>) -> Outcome<Data<String>> {
    Ok(Data(call.registries()?.create_mcp_server(release(call)?, &call.source()?).await?))
}

pub(crate) async fn update(call: AiCall<'_>) -> Outcome<Done> {
    let is_published = call.flag("latest")?.unwrap_or(true);
    let registries = call.registries()?;
    let mut release = release(call)?;
    if call.flag("overrideExisting")? == Some(true) {
        release.former_endpoints = FormerEndpoints::Replaced;
    }
    registries.update_mcp_server(release, is_published, &call.source()?).await?;
    Ok(Done)
}

pub(crate) async fn delete(call: AiCall<'_>) -> Outcome<Done> {
    let (id, name) = id_and_name(call)?;
    call.registries()?.delete_mcp_server(id, name, call.deleted_version()?, &call.source()?).await?;
    Ok(Done)
}

/// One of the two may be empty.
fn id_and_name(call: AiCall<'_>) -> Outcome<(&str, &str)> {
    let neither = "Required parameter 'mcpId' or 'mcpName' type String at lease one is not present";
    match (call.text("mcpId"), call.text("mcpName")) {
        ("", "") => Err(PARAMETER_MISSING.because(neither)),
        names => Ok(names),
    }
}

fn release(call: AiCall<'_>) -> Outcome<Release> {
    const REFUSAL: &str = "serverSpecification or toolSpecification is invalid. Can't be parsed.";
    call.services.naming().check_parameter(Parameter::McpName, call.text("mcpName"))?;
    call.field("serverSpecification", "McpServerBasicInfo")?;
    let mut release = Release {
        server: call.document("serverSpecification", REFUSAL)?.unwrap_or_default(),
        tools: call.document("toolSpecification", REFUSAL)?,
        clears_tools: call.params().get("toolSpecification").is_some(),
        resources: call.document("resourceSpecification", REFUSAL)?,
        ..Release::default()
    };
    if release.server.name.is_empty() {
        call.text("mcpName").clone_into(&mut release.server.name);
    }
    if !release.server.is_local() {
        let missing = "request parameter `endpointSpecification` is required if mcp server type not `local`.";
        let endpoint = call.document("endpointSpecification", REFUSAL)?;
        release.endpoint = Some(endpoint.ok_or_else(|| PARAMETER_MISSING.because(missing))?);
    }
    Ok(release)
}
