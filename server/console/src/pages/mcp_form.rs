//! The editor of an MCP server. What has no field of its own is edited as JSON.

use serde_json::{Value, json};
use tandem_ai::json::Object;
use tandem_ai::mcp::{ADDED_FIELDS, Detail, Release};
use tandem_common::compat::Parameter;

use super::ai::{self, registries};
use super::ai_form::{Fields, Purpose, document, object_of};
use super::mcp_endpoint::{self, fixed_address, foreign_service};
use super::{Outcome, mcp};
use crate::failure::Failure;
use crate::visit::Visit;

/// The fields of the editor that are texts of the specification, each with its key there.
const TEXTS: [(&str, &str); 4] =
    [("name", "name"), ("description", "description"), ("protocol", "protocol"), ("number", "version")];
/// The other keys that have a field of their own.
const WITH_FIELDS: [&str; 5] =
    ["frontProtocol", "enabled", "localServerConfig", "remoteServerConfig/exportPath", "remoteServerConfig/serviceRef"];
/// The keys that the registry sets.
const DERIVED: [&str; 3] = ["id", "versionDetail", "capabilities"];

/// The fields of a stored version, or blank ones.
pub(super) fn fields_of(visit: &Visit<'_>, stored: Option<&Detail>) -> Fields {
    let (mut fields, mut rest) = (Fields::default(), stored.map(|it| object_of(&it.server)).unwrap_or_default());
    rest.retain(|key, _| !DERIVED.contains(&key.as_str()));
    let front = rest.shift_remove("frontProtocol");
    fields.set("front", front.filter(|front| Some(front) != rest.get("protocol")));
    for (name, key) in TEXTS {
        fields.set(name, rest.shift_remove(key));
    }
    fields.set("command", rest.shift_remove("localServerConfig"));
    fields.set("enabled", if rest.shift_remove("enabled") == Some(false.into()) { "" } else { "on" });
    let mut remote = object_of(&rest.shift_remove("remoteServerConfig"));
    remote.shift_remove("serviceRef");
    fields.set("path", remote.shift_remove("exportPath"));
    if !remote.is_empty() {
        rest.insert("remoteServerConfig".to_owned(), remote.into());
    }
    fields.set("backend", stored.and_then(foreign_service));
    let starts_version = Purpose::of(visit) == Purpose::Version;
    fields.set("address", stored.filter(|_| starts_version).and_then(|it| fixed_address(visit, it)));
    fields.set("tools", stored.map(|it| object_of(&it.tool_spec)));
    fields.set("rest", rest);
    fields
}

async fn read(visit: &Visit<'_>) -> Result<Option<Detail>, Failure> {
    match Purpose::of(visit) {
        Purpose::Entry => Ok(None),
        Purpose::Version | Purpose::Change => Ok(Some(mcp::read(visit, visit.text("version")).await?)),
    }
}

pub(super) async fn show(visit: &Visit<'_>) -> Outcome {
    fields_of(visit, read(visit).await?.as_ref()).page(visit, "mcp-edit")
}

/// The protocol for clients. An empty field means that it follows the protocol of the server.
fn front_protocol(typed: &Fields, stored: Option<&Detail>) -> Value {
    let is_unset = stored.is_some_and(|it| it.server.front_protocol.is_none());
    match typed.get("front") {
        "" if is_unset => Value::Null,
        "" => typed.value("protocol"),
        chosen => chosen.into(),
    }
}

/// The `serverSpecification` of an input.
fn specification(typed: &Fields, stored: Option<&Detail>) -> Result<Object, Failure> {
    let reserved = TEXTS.map(|(_, key)| key).into_iter().chain(WITH_FIELDS).chain(DERIVED).chain(ADDED_FIELDS);
    let mut server = typed.further(reserved)?;
    server.extend(TEXTS.map(|(name, key)| (key.to_owned(), typed.value(name))));
    server.insert("frontProtocol".to_owned(), front_protocol(typed, stored));
    server.insert("enabled".to_owned(), (typed.get("enabled") == "on").into());
    let command = match typed.get("command") {
        "" => typed.value("command"),
        _ => typed.object("command", ["The command", "启动命令"])?.into(),
    };
    server.insert("localServerConfig".to_owned(), command);
    if typed.get("protocol") != "stdio" {
        let mut remote = object_of(&server.get("remoteServerConfig"));
        remote.insert("exportPath".to_owned(), typed.value("path"));
        server.insert("remoteServerConfig".to_owned(), remote.into());
    }
    Ok(server)
}

pub(super) async fn store(visit: &Visit<'_>) -> Outcome {
    let (registries, stored) = (registries(visit)?, read(visit).await?);
    let before = fields_of(visit, stored.as_ref());
    let typed = before.typed(visit);
    let tools = Some(typed.object("tools", ["The tools", "工具"])?).filter(|tools| !tools.is_empty());
    let (endpoint, former_endpoints) = mcp_endpoint::typed(visit, &typed, stored.as_ref())?;
    let server = specification(&typed, stored.as_ref())?;
    let asked = json!({"serverSpecification": server, "toolSpecification": tools, "endpointSpecification": endpoint});
    let mut release = Release { clears_tools: true, former_endpoints, ..document(&asked)? };
    typed.check(visit, &before, &stored.as_ref().map(mcp::versions).unwrap_or_default())?;
    let Some(stored) = stored else {
        visit.host.naming_service().check_parameter(Parameter::McpName, &release.server.name).map_err(|cause| {
            let english = "This name is too long or has an illegal character. Use ASCII letters, digits, _ and -.";
            Failure::invalid(english, "名称过长或含有非法字符，请使用英文字母、数字、_ 和 -。").because(cause)
        })?;
        let id = registries.create_mcp_server(release, &visit.source()).await?;
        return ai::saved(visit, "mcp-server", &id, typed.get("number"));
    };
    release.resources.clone_from(&stored.resource_spec);
    let server = &mut release.server;
    server.id.clone_from(&stored.server.id);
    server.name.clone_from(&stored.server.name);
    let mut is_latest = visit.given("latest").is_some();
    if Purpose::of(visit) == Purpose::Change {
        server.version.clone_from(&stored.server.version);
        server.version_detail.clone_from(&stored.server.version_detail);
        is_latest = mcp::latest(&stored) == stored.server.version.as_deref();
    }
    if is_latest {
        // The version may have a former name of the server, which publishing it would bring back.
        server.name.clear();
    }
    let version = server.version.clone().unwrap_or_default();
    registries.update_mcp_server(release, is_latest, &visit.source()).await?;
    ai::saved(visit, "mcp-server", &stored.server.id, &version)
}
