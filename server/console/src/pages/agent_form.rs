//! The editor of an agent. What has no field of its own is edited as JSON.

use serde_json::json;
use tandem_ai::agent::{ADDED_FIELDS, BY_URL, Card};
use tandem_common::compat::Parameter;
use url::Url;

use super::Outcome;
use super::agents::Stored;
use super::ai::{self, registries};
use super::ai_form::{Fields, Purpose, document, object_of};
use crate::failure::Failure;
use crate::visit::Visit;

/// The fields that are texts of the card, each with its key there.
const TEXTS: [(&str, &str); 6] = [
    ("name", "name"),
    ("number", "version"),
    ("description", "description"),
    ("url", "url"),
    ("transport", "preferredTransport"),
    ("protocol", "protocolVersion"),
];

/// The fields of a stored version, or those of a new agent.
pub(super) fn fields_of(stored: Option<&Stored>) -> Fields {
    let blank = || object_of(&json!({"preferredTransport": "JSONRPC", "protocolVersion": "0.3.0"}));
    let (mut fields, mut rest) = (Fields::default(), stored.map_or_else(blank, |it| object_of(&it.detail.card)));
    for (name, key) in TEXTS {
        fields.set(name, rest.shift_remove(key));
    }
    fields.set("registration", stored.map_or(BY_URL, |it| &it.detail.registration_type));
    fields.set("rest", rest);
    fields
}

async fn read(visit: &Visit<'_>) -> Result<Option<Stored>, Failure> {
    match Purpose::of(visit) {
        Purpose::Entry => Ok(None),
        Purpose::Version | Purpose::Change => Ok(Some(Stored::read(visit, visit.text("version")).await?)),
    }
}

pub(super) async fn show(visit: &Visit<'_>) -> Outcome {
    fields_of(read(visit).await?.as_ref()).page(visit, "agent-edit")
}

/// Checks a new URL. That of a gRPC agent may be only a host and a port.
fn check_url(url: &str) -> Result<(), Failure> {
    let whole = if url.contains("://") { url.to_owned() } else { format!("grpc://{url}") };
    match Url::parse(&whole) {
        Ok(parsed) if parsed.has_host() && (url.contains("://") || parsed.port().is_some()) => Ok(()),
        _ => Err(Failure::invalid(
            "The URL of an agent is like https://example.com/a2a, or HOST:PORT for gRPC.",
            "Agent 的 URL 应形如 https://example.com/a2a；gRPC 可写作 主机:端口。",
        )),
    }
}

pub(super) async fn store(visit: &Visit<'_>) -> Outcome {
    let (registries, stored) = (registries(visit)?, read(visit).await?);
    let before = fields_of(stored.as_ref());
    let typed = before.typed(visit);
    let mut whole = typed.further(TEXTS.map(|(_, key)| key).into_iter().chain(ADDED_FIELDS))?;
    whole.extend(TEXTS.map(|(name, key)| (key.to_owned(), typed.value(name))));
    if typed.is_edited("url") {
        check_url(typed.get("url"))?;
    }
    let (mut card, registration): (Card, _) = (document(&whole.into())?, typed.get("registration"));
    // A card of A2A 1.0 has its URL once more, as its first interface.
    if let Some(preferred) = card.supported_interfaces.iter_mut().flatten().find(|it| it.url == before.get("url")) {
        preferred.url.clone_from(&card.url);
        if typed.is_edited("transport") {
            preferred.transport.clone_from(&card.preferred_transport);
            preferred.protocol_binding.clone_from(&card.preferred_transport);
        }
        if typed.is_edited("protocol") {
            preferred.protocol_version.clone_from(&card.profile.protocol_version);
        }
    }
    typed.check(visit, &before, &stored.as_ref().map(Stored::versions).unwrap_or_default())?;
    let Some(stored) = stored else {
        visit.host.naming_service().check_parameter(Parameter::AgentName, typed.get("name")).map_err(|_| {
            Failure::invalid(
                "The name of an agent has at most 64 ASCII characters.",
                "Agent 名称最多 64 个 ASCII 字符。",
            )
        })?;
        registries.register_agent(card, registration, &visit.source()).await?;
        return ai::saved(visit, "agent", typed.get("name"), typed.get("number"));
    };
    card.profile.name.clone_from(&stored.summary.profile.name);
    let mut is_latest = visit.given("latest").is_some();
    if Purpose::of(visit) == Purpose::Change {
        card.profile.version = Some(stored.version.clone());
        is_latest = stored.latest() == Some(&stored.version);
    }
    let version = card.profile.version.clone().unwrap_or_default();
    registries.update_agent(card, registration, is_latest, &visit.source()).await?;
    ai::saved(visit, "agent", visit.raw("entry"), &version)
}
