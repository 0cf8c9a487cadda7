//! The requests of this experiment and the interpretation of their answers.

use std::time::Duration;

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::json;

use crate::client::call::Expect;
use crate::client::{Call, ClientError, NacosClient};
use crate::workload::replicas::content::{InstanceKey, Metadata, ServiceKey};
use crate::workload::replicas::differ::Wanted;

/// Characters of an answer that are kept.
const ANSWER_CHARS: usize = 200;

/// The identity of an instance.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Subject {
    pub(super) service: ServiceKey,
    pub(super) instance: InstanceKey,
}

impl Subject {
    /// Creates the identity of an instance of `group@@name` in the cluster `cluster`.
    pub(super) fn new(namespace: &str, group: &str, name: &str, ip: String, port: i64, cluster: &str) -> Self {
        let service = ServiceKey { namespace: namespace.to_owned(), name: format!("{group}@@{name}") };
        Self { service, instance: InstanceKey { ip, port, cluster: cluster.to_owned() } }
    }
}

/// A request of a client.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Action {
    /// `POST /instance`: replaces the whole record.
    Register(Wanted),
    /// `PUT /instance`: replaces the record of an existing instance.
    Update(Wanted),
    /// `PATCH /instance`: changes the given fields.
    Patch { weight: Option<f64>, enabled: Option<bool>, metadata: Option<Metadata> },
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
    /// A pause between two requests.
    Pause(Duration),
}

impl Action {
    /// Name in the history.
    pub(super) fn name(&self) -> &'static str {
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
            Self::Pause(_) => "pause",
        }
    }

    fn method(&self) -> &'static str {
        match self {
            Self::Register(_) => "POST",
            Self::Patch { .. } => "PATCH",
            Self::Deregister | Self::DeleteService | Self::MetadataDelete(_) => "DELETE",
            _ => "PUT",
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

    /// Method and target of the request for an instance.
    pub(super) fn request(&self, context: &str, subject: &Subject) -> (&'static str, String) {
        let (group, name) = subject.service.name.split_once("@@").unwrap_or(("DEFAULT_GROUP", &subject.service.name));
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
            Self::DeleteService | Self::Pause(_) => {}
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
            Self::BeatLight | Self::DeleteService | Self::Pause(_) => {}
        }
        let query: Vec<_> = query
            .into_iter()
            .map(|(name, value)| format!("{name}={}", utf8_percent_encode(&value, NON_ALPHANUMERIC)))
            .collect();
        (self.method(), format!("{context}{}?{}", self.path(), query.join("&")))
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
}

named! {
    /// The result of a request.
    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    pub(super) enum Outcome {
        /// Acknowledged.
        Done = "ok",
        /// Certainly not applied.
        Refused = "failed",
        /// The request may or may not have been applied.
        Indefinite = "indefinite",
    }
}

/// The answer to a request.
#[derive(Debug, Clone)]
pub(super) struct Answer {
    pub(super) outcome: Outcome,
    /// HTTP status; absent without an answer.
    pub(super) status: Option<u32>,
    /// The start of the body, or the error if there is no answer.
    pub(super) said: String,
}

/// Sends a request to a node as an official client would.
pub(super) async fn send(client: &NacosClient, subject: &Subject, action: &Action) -> Answer {
    let (method, target) = action.request(client.context(), subject);
    let sent =
        async { client.send(&Call::new(method.parse().unwrap_or_default(), "", &target, &[], Expect::Any)?).await };
    match sent.await {
        Ok(reply) => {
            let outcome = if action.succeeded(&reply.body, subject) { Outcome::Done } else { Outcome::Refused };
            let said = String::from_utf8_lossy(&reply.body).chars().take(ANSWER_CHARS).collect();
            Answer { outcome, status: Some(reply.status.into()), said }
        }
        Err(error) => {
            // A status that is not HTTP is indefinite, too: official nodes send 40302 (`compat/spec/naming-api.md` §1.3).
            let outcome = if error.is_indefinite() { Outcome::Indefinite } else { Outcome::Refused };
            match error {
                ClientError::Refused { status, body, .. } => {
                    Answer { outcome, status: Some(status.into()), said: body }
                }
                error => Answer { outcome, status: None, said: error.to_string() },
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_name_the_instance_and_escape_everything() {
        let subject = Subject::new("ns", "g", "s", "127.0.0.1".into(), 80, "c1");
        let wanted =
            Wanted { weight: 0.5, enabled: false, healthy: true, metadata: [("a".into(), "中&".into())].into() };
        let (method, target) = Action::Register(wanted).request("/nacos", &subject);
        assert_eq!(method, "POST");
        assert_eq!(
            target,
            "/nacos/v1/ns/instance?serviceName=s&groupName=g&namespaceId=ns&ip=127%2E0%2E0%2E1&port=80&clusterName=c1\
             &weight=0%2E5&enabled=false&metadata=%7B%22a%22%3A%22%E4%B8%AD%26%22%7D&ephemeral=true"
        );
        let (_, target) = Action::DeleteService.request("/nacos", &subject);
        assert_eq!(target, "/nacos/v1/ns/service?serviceName=s&groupName=g&namespaceId=ns");
    }
}
