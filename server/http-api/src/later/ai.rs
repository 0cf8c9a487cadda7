//! MCP servers and agents (compat/spec/ai-registries.md). Specifications and cards are JSON in parameters.

use serde::de::DeserializeOwned;
use serde_json::value::to_raw_value;
use tandem_ai::error::AiError;
use tandem_ai::{Listing, Registries, agent, json, mcp};
use tandem_common::compat::Parameter;

use super::call::Call;
use super::envelope::{Code, Failure, Outcome, PARAMETER_INVALID, PARAMETER_MISSING, SERVER_ERROR, ok};
use crate::guard::Resource;
use crate::routes::Route;

/// The registries check the permission for each entry.
pub(super) const ENTRIES: Resource = Resource::FoundConfigs;

pub(super) fn routes() -> Vec<Route> {
    vec![
        route!(V3 "GET" "/v3/admin/ai/mcp/list" => servers).reads(ENTRIES),
        route!(V3 "GET" "/v3/admin/ai/mcp" => server).reads(ENTRIES),
        route!(V3 "POST" "/v3/admin/ai/mcp" => create_server).writes(ENTRIES),
        route!(V3 "PUT" "/v3/admin/ai/mcp" => update_server).writes(ENTRIES),
        route!(V3 "DELETE" "/v3/admin/ai/mcp" => delete_server).writes(ENTRIES),
        route!(V3 "GET" "/v3/admin/ai/a2a/list" => agents).reads(ENTRIES),
        route!(V3 "GET" "/v3/admin/ai/a2a/version/list" => agent_versions).reads(ENTRIES),
        route!(V3 "GET" "/v3/admin/ai/a2a" => agent_card).reads(ENTRIES),
        route!(V3 "POST" "/v3/admin/ai/a2a" => register_agent).writes(ENTRIES),
        route!(V3 "PUT" "/v3/admin/ai/a2a" => update_agent).writes(ENTRIES),
        route!(V3 "DELETE" "/v3/admin/ai/a2a" => delete_agent).writes(ENTRIES),
    ]
}

impl From<AiError> for Failure {
    fn from(error: AiError) -> Self {
        error.convert(|code, cause| Code(code.number, code.title).with_status(code.status, cause))
    }
}

impl<'a> Call<'a> {
    pub(super) fn registries(self) -> Result<Registries<'a>, Failure> {
        let Call { node, request, .. } = self;
        let state = node.ai_state().map_err(|why| SERVER_ERROR.with_status(501, why))?;
        Ok(Registries::new(node.configs()?, &node.naming, state, request.requester(), self.text("namespaceId"))?)
    }

    /// The JSON in a parameter. `refusal` is the official text for one that cannot be read.
    pub(super) fn document<T: DeserializeOwned>(self, name: &str, refusal: &str) -> Result<Option<T>, Failure> {
        let parse = |text: &str| json::parse(text.as_bytes());
        self.given(name)
            .map(parse)
            .transpose()
            .map_err(|error| PARAMETER_INVALID.because(format!("{refusal} {name}: {error}")))
    }

    pub(super) fn listing(self, name: &str, default_search: &str) -> Result<Listing<'a>, Failure> {
        let search = self.given("search").unwrap_or(default_search).to_ascii_lowercase();
        if search != "accurate" && search != "blur" {
            return Err(PARAMETER_INVALID.because("Request parameter `search` should be `accurate` or `blur`."));
        }
        let (page, size) = self.page()?;
        Ok(Listing::new(self.text(name), search == "blur", page, size))
    }

    /// Id and name of a server, of which one may be empty.
    fn server_names(self) -> Result<(&'a str, &'a str), Failure> {
        match (self.text("mcpId"), self.text("mcpName")) {
            ("", "") => Err(PARAMETER_MISSING
                .because("Required parameter 'mcpId' or 'mcpName' type String at lease one is not present")),
            names => Ok(names),
        }
    }

    /// The version that a deletion names, which is empty for all. Nacos does not take a version of blanks for an empty one.
    fn deleted_version(self) -> Result<&'a str, Failure> {
        let version = self.text("version");
        if version.is_empty() && self.request.params.get("version").is_some_and(|sent| !sent.is_empty()) {
            return Err(PARAMETER_INVALID.because("Parameter `version` is blank. Leave it out to delete all versions."));
        }
        Ok(version)
    }

    fn release(self) -> Result<mcp::Release, Failure> {
        const REFUSAL: &str = "serverSpecification or toolSpecification is invalid. Can't be parsed.";
        self.node.naming.check_parameter(Parameter::McpName, self.text("mcpName"))?;
        self.field("serverSpecification", "McpServerBasicInfo")?;
        let mut release = mcp::Release {
            server: self.document("serverSpecification", REFUSAL)?.unwrap_or_default(),
            tools: self.document("toolSpecification", REFUSAL)?,
            clears_tools: self.request.params.get("toolSpecification").is_some(),
            resources: self.document("resourceSpecification", REFUSAL)?,
            ..mcp::Release::default()
        };
        if release.server.name.is_empty() {
            self.text("mcpName").clone_into(&mut release.server.name);
        }
        if !release.server.is_local() {
            let missing = "request parameter `endpointSpecification` is required if mcp server type not `local`.";
            let endpoint = self.document("endpointSpecification", REFUSAL)?;
            release.endpoint = Some(endpoint.ok_or_else(|| PARAMETER_MISSING.because(missing))?);
        }
        Ok(release)
    }

    fn agent_name(self) -> Result<&'a str, Failure> {
        let missing = || PARAMETER_MISSING.because("Required parameter 'name' type String is not present");
        self.given("agentName").ok_or_else(missing)
    }

    fn card(self) -> Result<agent::Card, Failure> {
        let missing = || PARAMETER_MISSING.because("Request parameter `agentCard` should not be `null` or empty.");
        self.document("agentCard", "agentCard is invalid. Can't be parsed.")?.ok_or_else(missing)
    }
}

async fn servers(call: Call<'_>) -> Outcome {
    ok(call
        .registries()?
        .mcp_servers(call.listing("mcpName", "accurate")?, |summary| to_raw_value(&summary).ok())
        .await?)
}

async fn server(call: Call<'_>) -> Outcome {
    let (id, name) = call.server_names()?;
    ok(call.registries()?.mcp_server(id, name, call.text("version")).await?)
}

async fn create_server(call: Call<'_>) -> Outcome {
    ok(call.registries()?.create_mcp_server(call.release()?, &call.source()?).await?)
}

async fn update_server(call: Call<'_>) -> Outcome {
    let is_published = call.flag("latest")?.unwrap_or(true);
    let registries = call.registries()?;
    let mut release = call.release()?;
    if call.flag("overrideExisting")? == Some(true) {
        release.former_endpoints = mcp::FormerEndpoints::Replaced;
    }
    registries.update_mcp_server(release, is_published, &call.source()?).await?;
    ok("ok")
}

async fn delete_server(call: Call<'_>) -> Outcome {
    let (id, name) = call.server_names()?;
    call.registries()?.delete_mcp_server(id, name, call.deleted_version()?, &call.source()?).await?;
    ok("ok")
}

async fn agents(call: Call<'_>) -> Outcome {
    ok(call.registries()?.agents(call.listing("agentName", "")?, |summary| to_raw_value(&summary).ok()).await?)
}

async fn agent_versions(call: Call<'_>) -> Outcome {
    ok(call.registries()?.agent(call.agent_name()?).await?.version_details)
}

async fn agent_card(call: Call<'_>) -> Outcome {
    ok(call.registries()?.agent_card(call.agent_name()?, call.text("version"), call.text("registrationType")).await?)
}

async fn register_agent(call: Call<'_>) -> Outcome {
    let registration_type = call.given("registrationType").unwrap_or(agent::BY_URL);
    call.registries()?.register_agent(call.card()?, registration_type, &call.source()?).await?;
    ok("ok")
}

async fn update_agent(call: Call<'_>) -> Outcome {
    let (registration_type, is_latest) = (call.text("registrationType"), call.flag("setAsLatest")? == Some(true));
    call.registries()?.update_agent(call.card()?, registration_type, is_latest, &call.source()?).await?;
    ok("ok")
}

async fn delete_agent(call: Call<'_>) -> Outcome {
    call.registries()?.delete_agent(call.agent_name()?, call.deleted_version()?, &call.source()?).await?;
    ok("ok")
}
