//! The handlers for the registries of MCP servers, agents and prompts (compat/spec/ai-registries.md). Clients poll these entries,
//! so nothing is pushed. The endpoints of a server or an agent are ephemeral instances of the client's connection.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tandem_ai::error::{AiError, NO_SERVER_VERSION};
use tandem_ai::library::{Choice, Kind, ShownContent};
use tandem_ai::{Registries, agent, json, mcp};
use tandem_auth::User;
use tandem_config::permitted::Requester;
use tandem_naming::model::{Instance, ServiceId};

use super::config::{configs, source};
use super::{
    ClientRequest, HandlerResult, INVALID_PARAM, LIST_MAX, NOT_IMPLEMENTED, NOT_MODIFIED, RequestError, success,
    success_with,
};

pub(super) const RELEASE_SERVER: &str = "ReleaseMcpServerRequest";
pub(super) const QUERY_SERVER: &str = "QueryMcpServerRequest";
pub(super) const SERVER_ENDPOINT: &str = "McpServerEndpointRequest";
pub(super) const RELEASE_CARD: &str = "ReleaseAgentCardRequest";
pub(super) const QUERY_CARD: &str = "QueryAgentCardRequest";
pub(super) const AGENT_ENDPOINT: &str = "AgentEndpointRequest";
pub(super) const AGENT_ENDPOINTS: &str = "BatchAgentEndpointRequest";
pub(super) const QUERY_PROMPT: &str = "QueryPromptRequest";

const REGISTER: &str = "registerEndpoint";
const DEREGISTER: &str = "deregisterEndpoint";
const REGISTER_ALL: &str = "batchRegisterEndpoint";

/// The fields of all requests about MCP servers.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct McpServerRequest {
    namespace_id: String,
    mcp_name: String,
    version: String,
    address: String,
    port: i32,
    r#type: String,
    create_draft: bool,
    #[serde(flatten)]
    release: mcp::Release,
}

/// The fields of all requests about agents.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct AgentRequest {
    namespace_id: String,
    agent_name: String,
    version: String,
    registration_type: Option<String>,
    agent_card: Option<agent::Card>,
    set_as_latest: bool,
    endpoint: Option<agent::Endpoint>,
    endpoints: Vec<agent::Endpoint>,
    r#type: String,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct PromptRequest {
    namespace_id: String,
    prompt_key: String,
    version: String,
    label: String,
    md5: String,
}

/// The one field that a response has besides its result code. Each variant is serialised as a field of that name.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
enum ResponseField<'a> {
    McpId(String),
    McpServerDetailInfo(Value),
    AgentCardDetailInfo(Value),
    PromptInfo(ShownContent),
    Type(&'a str),
}

impl From<AiError> for RequestError {
    fn from(error: AiError) -> Self {
        error.convert(|code, cause| RequestError::in_regular_response(code.status, cause))
    }
}

impl ClientRequest<'_> {
    /// Authenticates the request, and parses its fields.
    async fn fields_and_user<T: DeserializeOwned>(&self) -> Result<(T, Option<User>), RequestError> {
        let user = self.user().await?;
        let fields = json::parse(self.json)
            .map_err(|error| RequestError::in_regular_response(INVALID_PARAM, error.to_string()))?;
        Ok((fields, user))
    }

    /// Returns the user of a client that has sent valid credentials, although only operators must.
    async fn optional_user(&self) -> Option<User> {
        self.client.node.auth().ok()?.identify(self.credentials()).await.ok()
    }

    fn registries<'a>(&'a self, user: Option<&'a User>, namespace: &'a str) -> Result<Registries<'a>, RequestError> {
        self.registries_for(self.requester(user), namespace)
    }

    fn registries_for<'a>(
        &'a self,
        requester: Requester<'a>,
        namespace: &'a str,
    ) -> Result<Registries<'a>, RequestError> {
        let node = &self.client.node;
        let state = node.ai_state().map_err(|why| RequestError::in_regular_response(NOT_IMPLEMENTED, why))?;
        Ok(Registries::new(configs(self.client)?, &node.naming, state, requester, namespace)?)
    }

    /// Replaces or removes the endpoints that this connection has in a service.
    async fn set_endpoints(
        &self,
        kind: &str,
        service: ServiceId,
        instances: Vec<Instance>,
    ) -> Result<(), RequestError> {
        match kind {
            REGISTER => self.client.session.register(service, instances).await?,
            DEREGISTER => self.client.session.deregister(service, instances.into_iter().next()).await,
            other => {
                let why = format!("parameter `type` should be {REGISTER} or {DEREGISTER}, but was {other}");
                return Err(RequestError::in_regular_response(INVALID_PARAM, why));
            }
        }
        Ok(())
    }
}

fn required<'a>(parameter: &str, value: &'a str) -> Result<&'a str, RequestError> {
    let missing =
        || RequestError::in_regular_response(INVALID_PARAM, format!("parameters `{parameter}` can't be empty or null"));
    if value.trim().is_empty() { Err(missing()) } else { Ok(value) }
}

pub(super) async fn release_server(request: ClientRequest<'_>) -> HandlerResult {
    let (fields, user): (McpServerRequest, _) = request.fields_and_user().await?;
    let registries = request.registries(user.as_ref(), &fields.namespace_id)?;
    if fields.create_draft {
        return Err(RequestError::in_regular_response(
            NOT_IMPLEMENTED,
            "Tandem does not support drafts of MCP servers",
        ));
    }
    let id = registries.release_mcp_server(fields.release, &source(&request, user.as_ref())).await?;
    Ok(success_with(&ResponseField::McpId(id)))
}

pub(super) async fn query_server(request: ClientRequest<'_>) -> HandlerResult {
    let (fields, user): (McpServerRequest, _) = request.fields_and_user().await?;
    let registries = request.registries(user.as_ref(), &fields.namespace_id)?;
    match registries.mcp_server("", required("mcpName", &fields.mcp_name)?, &fields.version).await {
        Err(AiError::Refused(NO_SERVER_VERSION, cause)) => {
            Err(RequestError::as_error_response(NO_SERVER_VERSION.status, cause))
        }
        found => Ok(success_with(&ResponseField::McpServerDetailInfo(json::without_nulls(&found?)))),
    }
}

pub(super) async fn server_endpoint(request: ClientRequest<'_>) -> HandlerResult {
    let (McpServerRequest { namespace_id, mcp_name, version, address, port, r#type, .. }, user) =
        request.fields_and_user().await?;
    let registries = request.registries(user.as_ref(), &namespace_id)?;
    let (service, instance) =
        registries.mcp_endpoint(required("mcpName", &mcp_name)?, &version, &address, port).await?;
    request.set_endpoints(&r#type, service, vec![instance]).await?;
    Ok(success_with(&ResponseField::Type(&r#type)))
}

pub(super) async fn release_card(request: ClientRequest<'_>) -> HandlerResult {
    let (fields, user): (AgentRequest, _) = request.fields_and_user().await?;
    let registries = request.registries(user.as_ref(), &fields.namespace_id)?;
    let card = fields
        .agent_card
        .ok_or_else(|| RequestError::in_regular_response(INVALID_PARAM, "parameters `agentCard` can't be null"))?;
    let registration_type =
        fields.registration_type.as_deref().filter(|it| !it.is_empty()).unwrap_or(agent::BY_SERVICE);
    registries.release_agent(card, registration_type, fields.set_as_latest, &source(&request, user.as_ref())).await?;
    Ok(success())
}

pub(super) async fn query_card(request: ClientRequest<'_>) -> HandlerResult {
    let (fields, user): (AgentRequest, _) = request.fields_and_user().await?;
    let registries = request.registries(user.as_ref(), &fields.namespace_id)?;
    let name = required("agentName", &fields.agent_name)?;
    let registration_type = fields.registration_type.unwrap_or_default();
    let card = registries.agent_card(name, &fields.version, &registration_type).await?;
    Ok(success_with(&ResponseField::AgentCardDetailInfo(json::without_nulls(&card))))
}

/// Registers or deregisters one endpoint of an agent.
pub(super) async fn agent_endpoint(request: ClientRequest<'_>) -> HandlerResult {
    let (fields, user): (AgentRequest, _) = request.fields_and_user().await?;
    let registries = request.registries(user.as_ref(), &fields.namespace_id)?;
    let name = required("agentName", &fields.agent_name)?;
    let (service, instances) = registries.agent_endpoints(name, Vec::from_iter(fields.endpoint))?;
    request.set_endpoints(&fields.r#type, service, instances).await?;
    Ok(success())
}

/// Replaces all endpoints that the client has for one version of an agent.
pub(super) async fn agent_endpoint_batch(request: ClientRequest<'_>) -> HandlerResult {
    let (fields, user): (AgentRequest, _) = request.fields_and_user().await?;
    let registries = request.registries(user.as_ref(), &fields.namespace_id)?;
    if fields.endpoints.len() > LIST_MAX {
        return Err(RequestError::in_regular_response(
            INVALID_PARAM,
            format!("a batch has at most {LIST_MAX} endpoints"),
        ));
    }
    let name = required("agentName", &fields.agent_name)?;
    let (service, instances) = registries.agent_endpoints(name, fields.endpoints)?;
    request.set_endpoints(REGISTER, service, instances).await?;
    Ok(success_with(&ResponseField::Type(REGISTER_ALL)))
}

/// Returns a version of a prompt, unless the client has it already.
pub(super) async fn query_prompt(request: ClientRequest<'_>) -> HandlerResult {
    let (PromptRequest { namespace_id, prompt_key, version, label, md5 }, user) = request.fields_and_user().await?;
    let optional_user;
    let requester = match request.requester(user.as_ref()) {
        Requester::OpenClient(_) => {
            optional_user = request.optional_user().await;
            Requester::OpenClient(optional_user.as_ref())
        }
        requester => requester,
    };
    let registries = request.registries_for(requester, &namespace_id)?;
    let entry = registries.entry(Kind::Prompt, required("promptKey", &prompt_key)?).await?;
    let version = entry.served(Choice { version: &version, label: &label })?;
    if version.md5 == md5 {
        return Err(RequestError::in_regular_response(NOT_MODIFIED, "prompt data is up to date"));
    }
    let respond =
        |content| success_with(&ResponseField::PromptInfo(entry.shown_prompt(version, content).without_nulls()));
    Ok(registries.with_content(&entry, version, respond).await?)
}

/// The fuzz target: parses these bytes as every kind of request.
#[cfg(any(feature = "fuzz", fuzzing))]
pub(super) fn parse(bytes: &[u8]) {
    let _ = (
        json::parse::<McpServerRequest>(bytes),
        json::parse::<AgentRequest>(bytes),
        json::parse::<PromptRequest>(bytes),
    );
}
