//! The fields for the endpoints in the editor of an MCP server: a fixed address, or a service.

use serde_json::{Value, json};
use tandem_ai::mcp::{Detail, FormerEndpoints};
use tandem_naming::model::validate::SPLITTER;
use url::Url;

use super::ai_form::{Fields, Purpose};
use super::mcp::service_id;
use super::namespaces::in_registry;
use crate::failure::Failure;
use crate::visit::Visit;

/// The scheme of the endpoints of a version that names none.
const DEFAULT_SCHEME: &str = "http";

/// The service of a version as `GROUP@@NAME`, unless the registry has named it after that version.
pub(super) fn foreign_service(detail: &Detail) -> Option<String> {
    let (service, version) = (detail.server.service_ref()?, detail.server.version.as_deref()?);
    let is_own = service.group_name == "mcp-endpoints" && service.service_name.ends_with(&format!("::{version}"));
    (!is_own).then(|| [&service.group_name, SPLITTER, &service.service_name].concat())
}

/// The scheme that all endpoints of a version share.
fn scheme_of(detail: &Detail) -> Option<&str> {
    detail.server.service_ref()?.transport_protocol.as_deref()
}

/// The first fixed address of a version, which a new version starts with.
pub(super) fn fixed_address(visit: &Visit<'_>, detail: &Detail) -> Option<String> {
    if foreign_service(detail).is_some() {
        return None;
    }
    let key = visit.host.naming().get(&service_id(visit, detail)?)?.read().persistent.values().next()?.key();
    Some(format!("{}://{}:{}", scheme_of(detail).unwrap_or(DEFAULT_SCHEME), key.ip, key.port))
}

/// A fixed address as it was typed.
struct Address {
    scheme: String,
    host: String,
    port: u16,
}

impl Address {
    fn parse(text: &str, default_scheme: &str) -> Option<Self> {
        let whole = if text.contains("://") { text.to_owned() } else { format!("{default_scheme}://{text}") };
        let url = Url::parse(&whole).ok()?;
        let has_more = url.path() != "/" || url.query().is_some() || url.fragment().is_some();
        let has_login = !url.username().is_empty() || url.password().is_some();
        if has_more || has_login || !["http", "https"].contains(&url.scheme()) {
            return None;
        }
        let port = url.port_or_known_default().filter(|port| *port > 0)?;
        Some(Address { scheme: url.scheme().to_owned(), host: url.host_str()?.to_owned(), port })
    }

    /// Whether a version has endpoints at other addresses, in any state.
    fn joins_others(&self, visit: &Visit<'_>, version: &Detail) -> bool {
        let service = service_id(visit, version).and_then(|id| visit.host.naming().get(&id));
        service
            .is_some_and(|it| it.read().all().any(|other| other.ip != self.host || other.port != i32::from(self.port)))
    }
}

/// The specification of a fixed address. `joined` is the stored version whose own service gets it.
fn direct(visit: &Visit<'_>, text: &str, joined: Option<&Detail>) -> Result<Value, Failure> {
    let stored_scheme = joined.and_then(scheme_of);
    let present_scheme = stored_scheme.unwrap_or(DEFAULT_SCHEME);
    let address = Address::parse(text, present_scheme).ok_or_else(|| {
        Failure::invalid(
            "An address is http://HOST:PORT or https://HOST:PORT.",
            "地址的格式为 http://主机:端口 或 https://主机:端口。",
        )
    })?;
    let mut scheme = Some(address.scheme.as_str());
    if joined.is_some_and(|version| address.joins_others(visit, version)) {
        if !address.scheme.eq_ignore_ascii_case(present_scheme) {
            return Err(Failure::invalid(
                format!(
                    "All endpoints of a version share one scheme, and this version uses {present_scheme}. For another scheme, \
                     create a new version or remove the other addresses first."
                ),
                format!(
                    "一个版本的所有端点使用同一种协议，此版本使用 {present_scheme}。如需其他协议，请新建版本，或先删除其他地址。"
                ),
            ));
        }
        scheme = stored_scheme;
    }
    Ok(json!({"type": "DIRECT", "data": {"address": address.host, "port": address.port, "transportProtocol": scheme}}))
}

/// The specification of an existing service.
fn reference(visit: &Visit<'_>, service: &str, stored: Option<&Detail>) -> Value {
    let (group, name) = service.split_once(SPLITTER).unwrap_or(("DEFAULT_GROUP", service));
    let data = json!({
        "namespaceId": in_registry(visit.namespace()), "groupName": group, "serviceName": name,
        "transportProtocol": stored.and_then(scheme_of),
    });
    json!({"type": "REF", "data": data})
}

/// The `endpointSpecification` of an input, which may be null, and what it does to the endpoints of the edited version.
pub(super) fn typed(
    visit: &Visit<'_>,
    fields: &Fields,
    stored: Option<&Detail>,
) -> Result<(Value, FormerEndpoints), Failure> {
    let edited = stored.filter(|_| Purpose::of(visit) == Purpose::Change);
    let foreign = edited.and_then(foreign_service);
    let specification = match (fields.get("backend"), fields.get("address")) {
        _ if fields.get("protocol") == "stdio" => Value::Null,
        ("", "") if foreign.is_some() => return Ok((Value::Null, FormerEndpoints::Replaced)),
        ("", "") => Value::Null,
        ("", address) => direct(visit, address, edited.filter(|_| foreign.is_none()))?,
        (service, "") if foreign.as_deref() == Some(service) => Value::Null,
        (service, "") => reference(visit, service, stored),
        _ => {
            return Err(Failure::invalid(
                "Enter a fixed address or a service, not both.",
                "固定地址和服务只能填写其中一项。",
            ));
        }
    };
    Ok((specification, FormerEndpoints::Kept))
}
