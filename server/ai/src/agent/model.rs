//! The documents of an agent.
//!
//! `other` has the fields that the registry does not interpret, so that those of later versions are kept.
#![allow(missing_docs, reason = "the official JSON keys")]

use indexmap::IndexMap;
use serde::{Deserialize, Serialize};

use crate::documents::Document;
use crate::json::Object;

/// `AgentCardBasicInfo`: the part of a card that lists show.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Profile {
    pub protocol_version: String,
    pub name: String,
    pub description: String,
    pub version: Option<String>,
    pub icon_url: Option<String>,
    pub capabilities: Capabilities,
    pub skills: Vec<Skill>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Capabilities {
    pub streaming: Option<bool>,
    pub push_notifications: Option<bool>,
    pub state_transition_history: Option<bool>,
    pub extensions: Option<Vec<Extension>>,
    #[serde(flatten)]
    pub other: Object,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Extension {
    pub uri: Option<String>,
    pub description: Option<String>,
    pub required: Option<bool>,
    pub params: Option<Object>,
    #[serde(flatten)]
    pub other: Object,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Skill {
    pub id: Option<String>,
    pub name: Option<String>,
    pub description: Option<String>,
    pub tags: Option<Vec<String>>,
    pub examples: Option<Vec<String>>,
    pub input_modes: Option<Vec<String>>,
    pub output_modes: Option<Vec<String>>,
    #[serde(flatten)]
    pub other: Object,
}

/// `AgentCard`: one version of an agent, as its publisher sends it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Card {
    #[serde(flatten)]
    pub profile: Profile,
    pub url: String,
    pub preferred_transport: String,
    pub additional_interfaces: Option<Vec<Interface>>,
    /// Of A2A 1.0, in the place of the three fields above and `protocolVersion`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub supported_interfaces: Option<Vec<Interface>>,
    pub provider: Option<Provider>,
    pub documentation_url: Option<String>,
    pub security_schemes: Option<IndexMap<String, Object>>,
    pub security: Option<Vec<IndexMap<String, Vec<String>>>>,
    pub default_input_modes: Vec<String>,
    pub default_output_modes: Vec<String>,
    pub supports_authenticated_extended_card: Option<bool>,
    #[serde(flatten)]
    pub other: Object,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Interface {
    pub url: String,
    pub transport: String,
    /// The name of the transport in A2A 1.0, which also has the next two fields.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub protocol_binding: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub protocol_version: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub tenant: String,
    #[serde(flatten)]
    pub other: Object,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Provider {
    pub organization: Option<String>,
    pub url: Option<String>,
    #[serde(flatten)]
    pub other: Object,
}

/// `AgentCardDetailInfo`: a card as it is stored and served.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Detail {
    #[serde(flatten)]
    pub card: Card,
    /// `SERVICE` if registered endpoints replace the card's URL, and otherwise `URL`.
    #[serde(default)]
    pub registration_type: String,
    pub latest_version: Option<bool>,
}

impl Document for Detail {
    const GROUP: &'static str = "agent-version";

    fn tags(_: &str) -> String {
        "nacos.internal.config=agent-version".to_owned()
    }
}

/// `AgentCardVersionInfo`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Summary {
    #[serde(flatten)]
    pub profile: Profile,
    pub latest_published_version: Option<String>,
    pub version_details: Vec<Version>,
    pub registration_type: String,
}

impl Document for Summary {
    const GROUP: &'static str = "agent";

    fn tags(_: &str) -> String {
        "nacos.internal.config=agent".to_owned()
    }
}

/// `AgentVersionDetail`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Version {
    pub version: String,
    pub created_at: String,
    pub updated_at: String,
    pub latest: bool,
}

/// `AgentEndpoint`: where a client serves a version.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Endpoint {
    pub transport: Option<String>,
    pub address: String,
    pub port: i32,
    pub path: String,
    pub support_tls: bool,
    /// The scheme of its URL, and the query there.
    pub protocol: String,
    pub query: String,
    pub protocol_version: String,
    pub tenant: String,
    pub version: String,
}
