//! The documents of an MCP server.
//!
//! `other` has the fields that the registry does not interpret, so that those of later versions are kept.
#![allow(missing_docs, reason = "the official JSON keys")]

use indexmap::IndexMap;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tandem_config::releases::md5;

use crate::documents::Document;
use crate::json::Object;

const TAG: &str = "nacos.internal.config=mcp";

/// The fields that stored documents and responses add to a specification.
pub const ADDED_FIELDS: [&str; 12] = [
    "toolsDescriptionRef",
    "resourceDescriptionRef",
    "tandemOwnsService",
    "tandemPending",
    "backendEndpoints",
    "frontendEndpoints",
    "toolSpec",
    "resourceSpec",
    "allVersions",
    "namespaceId",
    "latestPublishedVersion",
    "versionDetails",
];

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
    #[serde(flatten)]
    pub other: Object,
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
            other: Object::new(),
        }
    }
}

impl Server {
    /// Removes the [`ADDED_FIELDS`]. A publisher may send back what it has read.
    pub(super) fn drop_added_fields(&mut self) {
        self.other.retain(|field, _| !ADDED_FIELDS.contains(&field.as_str()));
    }

    /// The service whose instances are its endpoints.
    pub fn service_ref(&self) -> Option<&ServiceRef> {
        self.remote_server_config.as_ref()?.service_ref.as_ref()
    }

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
    #[serde(flatten)]
    pub other: Object,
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
    #[serde(flatten)]
    pub other: Object,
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
    #[serde(flatten)]
    pub other: Object,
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
    #[serde(flatten)]
    pub other: Object,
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
    #[serde(flatten)]
    pub other: Object,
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
    #[serde(flatten)]
    pub other: Object,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ToolMeta {
    pub invoke_context: Option<Object>,
    pub enabled: bool,
    pub templates: Option<Object>,
    #[serde(flatten)]
    pub other: Object,
}

impl Default for ToolMeta {
    fn default() -> Self {
        ToolMeta { invoke_context: None, enabled: true, templates: None, other: Object::new() }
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
    #[serde(flatten)]
    pub other: Object,
}

/// `McpResourceSpecification`, from Nacos 3.2 on.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Resources(pub Object);

impl Document for Resources {
    const GROUP: &'static str = "mcp-resources";

    fn tags(_: &str) -> String {
        TAG.to_owned()
    }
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

/// The longest name that fits into a tag.
pub(super) const TAGGED_CHARS_MAX: usize = 50;

/// The tag of the summary with this name. A longer name has its hash there, after a sign that no checked name has.
pub(super) fn name_tag(name: &str) -> String {
    match name.chars().count() <= TAGGED_CHARS_MAX {
        true => format!("mcpServerName={name}"),
        false => format!("mcpServerName=:{}", md5(name.as_bytes())),
    }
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
    pub(super) resource_description_ref: Option<String>,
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
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resource_spec: Option<Resources>,
    pub all_versions: Vec<Version>,
    pub namespace_id: String,
}
