//! The documents of an MCP server.
#![allow(missing_docs, reason = "the official JSON keys")]

use indexmap::IndexMap;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::documents::Document;
use crate::json::Object;

const TAG: &str = "nacos.internal.config=mcp";

/// `McpServerBasicInfo`: the specification of one version.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Server {
    pub id: String,
    pub name: String,
    pub protocol: Option<String>,
    pub front_protocol: Option<String>,
    pub description: Option<String>,
    pub repository: Option<Repository>,
    pub packages: Option<Vec<Package>>,
    pub version_detail: Option<Version>,
    pub version: Option<String>,
    pub remote_server_config: Option<RemoteServer>,
    pub local_server_config: Option<Object>,
    pub enabled: bool,
    pub status: String,
    pub capabilities: Option<Vec<Capability>>,
}

impl Default for Server {
    fn default() -> Self {
        Server {
            id: String::new(),
            name: String::new(),
            protocol: None,
            front_protocol: None,
            description: None,
            repository: None,
            packages: None,
            version_detail: None,
            version: None,
            remote_server_config: None,
            local_server_config: None,
            enabled: true,
            status: "active".to_owned(),
            capabilities: None,
        }
    }
}

impl Server {
    /// Whether clients start it as a process. Such a server has no endpoints.
    pub fn is_local(&self) -> bool {
        self.protocol.as_deref().is_some_and(|protocol| protocol.eq_ignore_ascii_case("stdio"))
    }
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Capability {
    Tool,
    Prompt,
    Resource,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Repository {
    pub url: Option<String>,
    pub source: Option<String>,
    pub id: Option<String>,
    pub subfolder: Option<String>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Package {
    pub registry_type: Option<String>,
    pub registry_base_url: Option<String>,
    pub identifier: Option<String>,
    pub version: Option<String>,
    pub file_sha256: Option<String>,
    pub runtime_hint: Option<String>,
    pub runtime_arguments: Option<Vec<Object>>,
    pub package_arguments: Option<Vec<Object>>,
    pub environment_variables: Option<Vec<Object>>,
}

/// `ServerVersionDetail`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Version {
    pub version: String,
    pub release_date: Option<String>,
    pub is_latest: Option<bool>,
}

/// `McpServerRemoteServiceConfig`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RemoteServer {
    pub service_ref: Option<ServiceRef>,
    pub export_path: Option<String>,
    pub front_endpoint_config_list: Option<Vec<FrontEndpoint>>,
}

/// The service whose instances are endpoints.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ServiceRef {
    pub namespace_id: String,
    pub group_name: String,
    pub service_name: String,
    pub transport_protocol: Option<String>,
}

/// `FrontEndpointConfig`: where clients reach the server, for example at a gateway.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FrontEndpoint {
    pub r#type: Option<String>,
    pub protocol: Option<String>,
    pub endpoint_type: Option<String>,
    pub endpoint_data: Option<Value>,
    pub path: Option<String>,
    pub headers: Option<Vec<Object>>,
}

/// `McpEndpointSpec`: one address (`DIRECT`), or a service (`REF`).
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub struct EndpointSpec {
    pub r#type: String,
    pub data: Object,
}

/// `McpEndpointInfo`.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Endpoint {
    pub protocol: Option<String>,
    pub address: String,
    pub port: i32,
    pub path: Option<String>,
    pub headers: Option<Vec<Object>>,
}

/// `McpToolSpecification`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Tools {
    pub specification_type: Option<String>,
    pub encrypt_data: Option<Object>,
    pub tools: Vec<Tool>,
    pub tools_meta: IndexMap<String, ToolMeta>,
    pub security_schemes: Vec<SecurityScheme>,
}

impl Document for Tools {
    const GROUP: &'static str = "mcp-tools";

    fn tags(_: &str) -> String {
        TAG.to_owned()
    }
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Tool {
    pub name: Option<String>,
    pub description: Option<String>,
    pub input_schema: Option<Object>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ToolMeta {
    pub invoke_context: Option<Object>,
    pub enabled: bool,
    pub templates: Option<Object>,
}

impl Default for ToolMeta {
    fn default() -> Self {
        ToolMeta { invoke_context: None, enabled: true, templates: None }
    }
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SecurityScheme {
    pub id: Option<String>,
    pub r#type: Option<String>,
    pub scheme: Option<String>,
    pub r#in: Option<String>,
    pub name: Option<String>,
    pub default_credential: Option<String>,
}

/// `McpServerVersionInfo`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Summary {
    #[serde(flatten)]
    pub server: Server,
    pub latest_published_version: Option<String>,
    pub version_details: Vec<Version>,
}

impl Document for Summary {
    const GROUP: &'static str = "mcp-server-versions";

    fn tags(name: &str) -> String {
        format!("{TAG},{}", name_tag(name))
    }
}

/// The tag of the summary with this name.
pub(super) fn name_tag(name: &str) -> String {
    format!("mcpServerName={name}")
}

/// A fixed address of a server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Address {
    pub(super) ip: String,
    pub(super) port: i32,
}

/// `McpServerStorageInfo`.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct StoredServer {
    #[serde(flatten)]
    pub(super) server: Server,
    pub(super) tools_description_ref: Option<String>,
    /// Whether its service is its own, although that lacks the usual name. Official nodes ignore this field and the next.
    #[serde(default, rename = "tandemOwnsService", skip_serializing_if = "std::ops::Not::not")]
    pub(super) owns_unusual_service: bool,
    /// Fixed addresses that its service may not have yet.
    #[serde(default, rename = "tandemPending", skip_serializing_if = "Vec::is_empty")]
    pub(super) pending: Vec<Address>,
}

impl Document for StoredServer {
    const GROUP: &'static str = "mcp-server";

    fn tags(_: &str) -> String {
        TAG.to_owned()
    }
}

/// `McpServerDetailInfo`: a version with its tools and its present endpoints.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Detail {
    #[serde(flatten)]
    pub server: Server,
    pub backend_endpoints: Option<Vec<Endpoint>>,
    pub frontend_endpoints: Option<Vec<Endpoint>>,
    pub tool_spec: Option<Tools>,
    pub all_versions: Vec<Version>,
    pub namespace_id: String,
}
