//! The editor of an MCP server. What has no field of its own is edited as JSON.

use serde_json::{Value, json};
use tandem_ai::json::Object;
use tandem_ai::mcp::{Detail, Release, ServiceRef};
use tandem_common::compat::Parameter;
use tandem_naming::model::ServiceId;
use tandem_naming::model::validate::SPLITTER;
use url::Url;

use super::ai::{self, Fields, Purpose, registries};
use super::namespaces::in_registry;
use super::{Outcome, mcp};
use crate::failure::Failure;
use crate::visit::Visit;

/// The keys of a specification that are texts in fields with the same names.
const TEXTS: [&str; 3] = ["name", "description", "protocol"];
/// Those that the registry sets.
const DERIVED: [&str; 3] = ["id", "versionDetail", "capabilities"];

fn service_of(detail: &Detail) -> Option<&ServiceRef> {
    detail.server.remote_server_config.as_ref()?.service_ref.as_ref()
}

/// The service of a version as `GROUP@@NAME`, unless the registry has named it after that version.
fn foreign_service(detail: &Detail) -> Option<String> {
    let (service, version) = (service_of(detail)?, detail.server.version.as_deref()?);
    let is_own = service.group_name == "mcp-endpoints" && service.service_name.ends_with(&format!("::{version}"));
    (!is_own).then(|| [&service.group_name, SPLITTER, &service.service_name].concat())
}

/// The first fixed address of a version, which a new version starts with.
fn fixed_address(visit: &Visit<'_>, detail: &Detail) -> Option<String> {
    let service = service_of(detail).filter(|_| foreign_service(detail).is_none())?;
    let id =
        ServiceId::new(in_registry(visit.namespace()), [&service.group_name, SPLITTER, &service.service_name].concat());
    let key = visit.host.naming().get(&id)?.read().persistent.values().next()?.key();
    Some(format!("{}://{}:{}", service.transport_protocol.as_deref().unwrap_or("http"), key.ip, key.port))
}

/// The fields of a stored version, or blank ones.
fn fields_of(visit: &Visit<'_>, stored: Option<&Detail>) -> Fields {
    let (mut fields, mut rest) = (Fields::default(), stored.map(|it| ai::object_of(&it.server)).unwrap_or_default());
    rest.retain(|key, _| !DERIVED.contains(&key.as_str()));
    for name in TEXTS {
        fields.set(name, rest.shift_remove(name));
    }
    fields.set("number", rest.shift_remove("version"));
    fields.set("command", rest.shift_remove("localServerConfig"));
    fields.set("enabled", if rest.shift_remove("enabled") == Some(false.into()) { "" } else { "on" });
    let mut remote = ai::object_of(&rest.shift_remove("remoteServerConfig"));
    remote.shift_remove("serviceRef");
    fields.set("path", remote.shift_remove("exportPath"));
    if !remote.is_empty() {
        rest.insert("remoteServerConfig".to_owned(), remote.into());
    }
    fields.set("backend", stored.and_then(foreign_service));
    let starts_version = Purpose::of(visit) == Purpose::Version;
    fields.set("address", stored.filter(|_| starts_version).and_then(|it| fixed_address(visit, it)));
    fields.set("tools", stored.map(|it| ai::object_of(&it.tool_spec)));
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

fn direct(address: &str) -> Option<Value> {
    let url =
        Url::parse(&if address.contains("://") { address.to_owned() } else { format!("http://{address}") }).ok()?;
    let is_bare = ["http", "https"].contains(&url.scheme()) && url.path() == "/" && url.query().is_none();
    let data =
        json!({"address": url.host_str()?, "port": url.port_or_known_default()?, "transportProtocol": url.scheme()});
    is_bare.then(|| json!({"type": "DIRECT", "data": data}))
}

/// The `endpointSpecification` of an input. Null keeps the service of a stored version, and gives a new one its own.
fn endpoint(visit: &Visit<'_>, typed: &Fields, stored: Option<&Detail>) -> Result<Value, Failure> {
    let kept = stored.filter(|_| Purpose::of(visit) == Purpose::Change).and_then(foreign_service);
    match (typed.get("backend"), typed.get("address")) {
        ("", "") if kept.is_none() => Ok(Value::Null),
        ("", address) if !address.is_empty() => direct(address).ok_or_else(|| {
            Failure::invalid(
                "An address is http://HOST:PORT or https://HOST:PORT.",
                "地址的格式为 http://主机:端口 或 https://主机:端口。",
            )
        }),
        (service, "") if kept.as_deref() == Some(service) => Ok(Value::Null),
        (service, "") if !service.is_empty() => {
            let (group, name) = service.split_once(SPLITTER).unwrap_or(("DEFAULT_GROUP", service));
            let (namespace, transport) = (
                in_registry(visit.namespace()),
                stored.and_then(service_of).and_then(|it| it.transport_protocol.as_ref()),
            );
            let data = json!({"namespaceId": namespace, "groupName": group, "serviceName": name, "transportProtocol": transport});
            Ok(json!({"type": "REF", "data": data}))
        }
        _ => Err(Failure::invalid("Enter either a fixed address or a service.", "固定地址和服务请填写其中一项。")),
    }
}

/// The `serverSpecification` of an input.
fn specification(typed: &Fields) -> Result<Object, Failure> {
    let mut server = typed.object("rest", ["Further fields", "其他字段"])?;
    server.retain(|key, _| !DERIVED.contains(&key.as_str()));
    let given = |name: &str| json!(Some(typed.get(name)).filter(|text| !text.is_empty()));
    server.extend(TEXTS.map(|name| (name.to_owned(), given(name))));
    server.insert("version".to_owned(), given("number"));
    server.insert("enabled".to_owned(), (typed.get("enabled") == "on").into());
    let command = typed.object("command", ["The command", "启动命令"])?;
    server.insert("localServerConfig".to_owned(), json!(Some(command).filter(|it| !it.is_empty())));
    if typed.get("protocol") != "stdio" {
        let mut remote = ai::object_of(&server.get("remoteServerConfig"));
        remote.insert("exportPath".to_owned(), given("path"));
        server.insert("remoteServerConfig".to_owned(), remote.into());
    }
    Ok(server)
}

pub(super) async fn store(visit: &Visit<'_>) -> Outcome {
    let (registries, stored) = (registries(visit)?, read(visit).await?);
    let before = fields_of(visit, stored.as_ref());
    let typed = before.typed(visit);
    let tools = Some(typed.object("tools", ["The tools", "工具"])?).filter(|tools| !tools.is_empty());
    let endpoint =
        if typed.get("protocol") == "stdio" { Value::Null } else { endpoint(visit, &typed, stored.as_ref())? };
    let asked = json!({"serverSpecification": specification(&typed)?, "toolSpecification": tools, "endpointSpecification": endpoint});
    let mut release = Release { clears_tools: true, ..ai::document(&asked)? };
    typed.check(visit, &before, &stored.as_ref().map(mcp::versions).unwrap_or_default())?;
    let Some(stored) = stored else {
        let server = &mut release.server;
        visit.host.naming_service().check_parameter(Parameter::McpName, &server.name).map_err(|cause| {
            let english = "This name is too long or has an illegal sign. ASCII letters, digits, _ and - are safe.";
            Failure::invalid(english, "名称过长或含有非法字符，请使用英文字母、数字、_ 和 -。").because(cause)
        })?;
        server.front_protocol = server.front_protocol.take().or_else(|| server.protocol.clone());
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
    let version = server.version.clone().unwrap_or_default();
    registries.update_mcp_server(release, is_latest, &visit.source()).await?;
    ai::saved(visit, "mcp-server", &stored.server.id, &version)
}
