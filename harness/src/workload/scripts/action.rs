//! What a script can do with an instance, as requests in each protocol, and the meaning of their answers.

use std::time::Duration;

use http::Method;
use serde_json::json;

use crate::client::call::Expect;
use crate::client::{Api, Call, ClientError, Instance, NacosClient, Protocol};
use crate::history::Outcome;
use crate::workload::replicas::content::{InstanceKey, Metadata, ServiceKey};
use crate::workload::replicas::differ::Wanted;

/// Characters of an answer that are kept.
const ANSWER_CHARS: usize = 200;

/// The identity of an instance.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Subject {
    pub(crate) service: ServiceKey,
    pub(crate) instance: InstanceKey,
}

impl Subject {
    /// Creates the identity of an instance of `group@@name` in the cluster `cluster`.
    pub(crate) fn new(namespace: &str, group: &str, name: &str, ip: String, port: i64, cluster: &str) -> Self {
        let service = ServiceKey { namespace: namespace.to_owned(), name: format!("{group}@@{name}") };
        Self { service, instance: InstanceKey { ip, port, cluster: cluster.to_owned() } }
    }

    /// The group and the name of its service.
    pub(crate) fn names(&self) -> (&str, &str) {
        self.service.name.split_once("@@").unwrap_or(("DEFAULT_GROUP", &self.service.name))
    }

    /// The instance for the requests of [`Api`], which know only the default group and cluster.
    pub(crate) fn with_metadata(&self, metadata: String) -> Instance {
        let (ip, port) = (self.instance.ip.clone(), u16::try_from(self.instance.port).unwrap_or_default());
        Instance { service: self.names().1.to_owned(), ip, port, metadata }
    }
}

/// A step of an operation. Of the requests, gRPC has only `Register` and `Deregister`.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Action {
    /// `POST /instance`: replaces the whole record.
    Register(Wanted),
    /// `PUT /instance`: replaces the record of an existing instance.
    Update(Wanted),
    /// `PATCH /instance`: changes the given fields.
    Patch {
        weight: Option<f64>,
        enabled: Option<bool>,
        metadata: Option<Metadata>,
    },
    /// `PUT /instance/metadata/batch`: adds and replaces keys.
    MetadataPut(Metadata),
    /// `DELETE /instance/metadata/batch`: removes a key.
    MetadataDelete(String),
    /// The short heartbeat.
    BeatLight,
    /// The long heartbeat, which registers an unknown instance.
    BeatFull(Wanted),
    /// `DELETE /instance`.
    Deregister,
    /// `DELETE /service`.
    DeleteService,
    /// Registers a persistent instance whose port the servers check, and deregisters it.
    RegisterChecked,
    DeregisterChecked,
    /// Listens on the port of the instance, and ends that.
    OpenPort,
    ClosePort,
    /// A pause between two requests.
    Pause(Duration),
}

impl Action {
    /// Name in the history.
    pub(crate) fn name(&self) -> &'static str {
        match self {
            Self::Register(_) => "register",
            Self::Update(_) => "update",
            Self::Patch { .. } => "patch",
            Self::MetadataPut(_) => "metadata-put",
            Self::MetadataDelete(_) => "metadata-delete",
            Self::BeatLight => "beat-light",
            Self::BeatFull(_) => "beat-full",
            Self::Deregister => "deregister",
            Self::DeleteService => "delete-service",
            Self::RegisterChecked => "register-checked",
            Self::DeregisterChecked => "deregister-checked",
            Self::OpenPort => "open-port",
            Self::ClosePort => "close-port",
            Self::Pause(_) => "pause",
        }
    }

    fn method(&self) -> Method {
        match self {
            Self::Register(_) | Self::RegisterChecked => Method::POST,
            Self::Patch { .. } => Method::PATCH,
            Self::Deregister | Self::DeleteService | Self::DeregisterChecked | Self::MetadataDelete(_) => {
                Method::DELETE
            }
            _ => Method::PUT,
        }
    }

    fn path(&self) -> &'static str {
        match self {
            Self::MetadataPut(_) | Self::MetadataDelete(_) => "/v1/ns/instance/metadata/batch",
            Self::BeatLight | Self::BeatFull(_) => "/v1/ns/instance/beat",
            Self::DeleteService => "/v1/ns/service",
            _ => "/v1/ns/instance",
        }
    }

    fn call(&self, api: &Api, subject: &Subject) -> Result<Call, ClientError> {
        match self {
            _ if api.protocol != Protocol::Grpc => self.over_http(&api.context, subject),
            Self::Register(it) => {
                api.register(&subject.with_metadata(json!(it.metadata).to_string()), it.weight as u32)
            }
            _ => api.deregister(&subject.with_metadata(String::new())),
        }
    }

    fn over_http(&self, context: &str, subject: &Subject) -> Result<Call, ClientError> {
        let (group, name) = subject.names();
        let InstanceKey { ip, port, cluster } = &subject.instance;
        let mut query = vec![
            ("serviceName", name.to_owned()),
            ("groupName", group.to_owned()),
            ("namespaceId", subject.service.namespace.clone()),
        ];
        let own = [("ip", ip.clone()), ("port", port.to_string()), ("clusterName", cluster.clone())];
        match self {
            Self::MetadataPut(_) | Self::MetadataDelete(_) => {
                let list = json!([{ "ip": ip, "port": port, "clusterName": cluster, "ephemeral": true }]);
                query.push(("instances", list.to_string()));
            }
            Self::DeleteService => {}
            _ => query.extend(own),
        }
        match self {
            Self::Register(it) | Self::Update(it) => {
                query.push(("weight", it.weight.to_string()));
                query.push(("enabled", it.enabled.to_string()));
                query.push(("metadata", json!(it.metadata).to_string()));
                query.push(("ephemeral", "true".to_owned()));
            }
            Self::Patch { weight, enabled, metadata } => {
                query.extend(weight.map(|it| ("weight", it.to_string())));
                query.extend(enabled.map(|it| ("enabled", it.to_string())));
                query.extend(metadata.as_ref().map(|it| ("metadata", json!(it).to_string())));
            }
            Self::MetadataPut(metadata) => query.push(("metadata", json!(metadata).to_string())),
            Self::MetadataDelete(key) => query.push(("metadata", json!({ key.as_str(): "" }).to_string())),
            Self::BeatFull(it) => {
                let beat = json!({
                    "serviceName": subject.service.name, "ip": ip, "port": port, "cluster": cluster,
                    "weight": it.weight, "metadata": it.metadata, "ephemeral": true, "scheduled": true,
                });
                query.push(("beat", beat.to_string()));
            }
            Self::Deregister => query.push(("ephemeral", "true".to_owned())),
            Self::RegisterChecked | Self::DeregisterChecked => query.push(("ephemeral", "false".to_owned())),
            _ => {}
        }
        let query: Vec<_> = query.iter().map(|(name, value)| (*name, value.as_str())).collect();
        Call::new(self.method(), context, self.path(), &query, Expect::Any)
    }

    fn succeeded(&self, body: &[u8], subject: &Subject) -> bool {
        let text = String::from_utf8_lossy(body);
        match self {
            Self::BeatLight | Self::BeatFull(_) => text.contains(r#""code":10200"#),
            Self::MetadataPut(_) | Self::MetadataDelete(_) => {
                text.contains(&format!("{}:{}:", subject.instance.ip, subject.instance.port))
            }
            _ => text == "ok",
        }
    }

    /// Sends the request to a node as an official client would.
    pub(crate) async fn send(&self, client: &NacosClient, subject: &Subject) -> ActionResult {
        let call = self.call(client.api(), subject);
        let request = call.as_ref().map(|call| format!("{} {}", call.method, call.target)).unwrap_or_default();
        match async { client.send(&call?).await }.await {
            Ok(reply) => {
                let is_done = client.api().protocol == Protocol::Grpc || self.succeeded(&reply.body, subject);
                let outcome = if is_done { Outcome::Ok } else { Outcome::Failed };
                let text = String::from_utf8_lossy(&reply.body).chars().take(ANSWER_CHARS).collect();
                ActionResult { request, outcome, status: Some(reply.status), text }
            }
            Err(error) => {
                // A status that is not HTTP is indefinite, too: official nodes send 40302 (`compat/spec/naming-api.md` §1.3).
                let outcome = if error.is_indefinite() { Outcome::Indefinite } else { Outcome::Failed };
                match error {
                    ClientError::Refused { status, body, .. } => {
                        ActionResult { request, outcome, status: Some(status), text: body }
                    }
                    error => ActionResult { request, outcome, status: None, text: error.to_string() },
                }
            }
        }
    }
}

/// A request with its answer.
#[derive(Debug)]
pub(crate) struct ActionResult {
    /// The request line without the version.
    pub(super) request: String,
    pub(crate) outcome: Outcome,
    /// HTTP status; absent without an answer.
    pub(super) status: Option<u16>,
    /// The start of the body, or the error if there is no answer.
    pub(crate) text: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_name_the_instance_and_escape_everything() {
        let subject = Subject::new("ns", "g", "s", "127.0.0.1".into(), 80, "c1");
        let wanted =
            Wanted { weight: 0.5, enabled: false, healthy: true, metadata: [("a".into(), "中&".into())].into() };
        let call = Action::Register(wanted).over_http("/nacos", &subject).unwrap();
        assert_eq!(call.method, "POST");
        assert_eq!(
            call.target,
            "/nacos/v1/ns/instance?serviceName=s&groupName=g&namespaceId=ns&ip=127.0.0.1&port=80&clusterName=c1\
             &weight=0.5&enabled=false&metadata=%7B%22a%22%3A%22%E4%B8%AD%26%22%7D&ephemeral=true"
        );
        let call = Action::DeleteService.over_http("/nacos", &subject).unwrap();
        assert_eq!(call.target, "/nacos/v1/ns/service?serviceName=s&groupName=g&namespaceId=ns");
    }
}
