//! A request, rendered once, and the requests of the Nacos 1.x naming API in the default namespace.
//!
//! Their parameters are in the query and the body is empty. The server merges both and prefers the query
//! (`compat/spec/naming-api.md` §1.1). A rendered target can therefore be sent repeatedly without further work.

use std::sync::Arc;

use bytes::Bytes;
use http::{Method, Uri};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::{Deserialize, Serialize};

use super::error::ClientError;
use super::grpc::Message;

/// Characters to escape in a query value: all except the unreserved characters of RFC 3986.
const QUERY_VALUE: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// An ephemeral instance in the default group and namespace.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Instance {
    /// Service name without its group.
    pub service: String,
    /// Address of the instance. Servers never connect to an ephemeral instance.
    pub ip: String,
    /// Port of the instance.
    pub port: u16,
    /// Metadata as a JSON object of strings, or empty.
    pub metadata: String,
}

impl Instance {
    /// An instance that stays healthy for `keep` without heartbeats. `compat/spec/health-and-push.md` §2 describes the
    /// two metadata keys.
    pub fn kept(service: &str, ip: String, port: u16, keep: std::time::Duration) -> Self {
        let ms = keep.as_millis();
        let metadata =
            format!(r#"{{"preserved.heart.beat.timeout":"{ms}","preserved.ip.delete.timeout":"{}"}}"#, ms + 60_000);
        Self { service: service.to_owned(), ip, port, metadata }
    }
}

/// Condition for the success of a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Expect {
    /// Status 200 with the body `ok`.
    Ok,
    /// Status 200 with code 10200: the server knows the instance (`compat/spec/naming-api.md` §8.1).
    BeatKnown,
    /// Status 200 with at least one host.
    Hosts,
    /// Status 200 with any body.
    Any,
    /// Status 200 with the body `true`.
    True,
    /// Status 200 with code 0, the success of HTTP v2 and v3.
    CodeZero,
    /// Any status: the caller judges the answer, and a 403 does not end the run.
    Answer,
}

impl Expect {
    /// Whether `status` and `body` meet the condition.
    pub fn holds(self, status: u16, body: &[u8]) -> bool {
        let contains = |text: &str| std::str::from_utf8(body).is_ok_and(|it| it.contains(text));
        match self {
            Self::Answer => true,
            _ if status != 200 => false,
            Self::Ok => body == b"ok",
            Self::BeatKnown => contains(r#""code":10200"#),
            Self::Hosts => contains(r#""ip":"#),
            Self::Any => true,
            Self::True => body == b"true",
            Self::CodeZero => contains(r#""code":0"#),
        }
    }
}

/// A rendered request.
#[derive(Debug, Clone)]
pub struct Call {
    /// HTTP method.
    pub method: Method,
    /// Path and query.
    pub target: Uri,
    /// Condition for success.
    pub expect: Expect,
    /// What is sent besides the target.
    pub body: Body,
}

/// The body of a request.
#[derive(Debug, Clone)]
pub enum Body {
    /// No body.
    None,
    /// Encoded parameters.
    Form(Bytes),
    /// Encoded parameters of a request that waits at the server.
    LongPoll(Bytes),
    /// A message for the gRPC port.
    Grpc(Arc<GrpcRequest>),
}

/// A request for the gRPC port.
#[derive(Debug)]
pub struct GrpcRequest {
    pub(crate) message: Message,
    /// The instance that the request registers or removes.
    pub(crate) instance: Option<Arc<Instance>>,
    pub(crate) is_removal: bool,
}

/// Encodes parameters for a query or a form.
pub(crate) fn encoded(params: &[(&str, &str)]) -> String {
    let pairs = params.iter().map(|(name, value)| format!("{name}={}", utf8_percent_encode(value, QUERY_VALUE)));
    pairs.collect::<Vec<_>>().join("&")
}

fn parsed(target: String) -> Result<Uri, ClientError> {
    target.parse::<Uri>().map_err(|error| ClientError::Unsendable { reason: error.to_string(), what: target })
}

impl Call {
    /// An HTTP request to a path below the context path.
    ///
    /// # Errors
    /// When the request is not valid HTTP.
    pub fn new(
        method: Method,
        context: &str,
        path: &str,
        query: &[(&str, &str)],
        expect: Expect,
    ) -> Result<Self, ClientError> {
        Self { method, target: parsed(format!("{context}{path}"))?, expect, body: Body::None }.with(query)
    }

    /// Adds parameters to the query.
    pub(crate) fn with(self, query: &[(&str, &str)]) -> Result<Self, ClientError> {
        if query.is_empty() {
            return Ok(self);
        }
        let separator = if self.target.query().is_some() { '&' } else { '?' };
        Ok(Self { target: parsed(format!("{}{separator}{}", self.target, encoded(query)))?, ..self })
    }

    /// Accepts any status ([`Expect::Answer`]).
    #[must_use]
    pub fn with_any_status(self) -> Self {
        Self { expect: Expect::Answer, ..self }
    }

    /// Sends parameters as the body, which no access log and no error message shows.
    #[must_use]
    pub fn with_form(self, form: &[(&str, &str)]) -> Self {
        Self { body: Body::Form(encoded(form).into()), ..self }
    }

    /// The request in a message: path and query, or the type of a gRPC request.
    #[must_use]
    pub fn name(&self) -> String {
        match &self.body {
            Body::Grpc(request) => request.message.kind.clone(),
            _ => self.target.to_string(),
        }
    }

    /// `POST /v1/ns/instance`. A repeated registration replaces the whole record, so a new `weight` is a real change.
    pub fn register(context: &str, instance: &Instance, weight: u32) -> Result<Self, ClientError> {
        Self::register_as(context, instance, weight, "true")
    }

    /// A registration; `ephemeral` is `true` or `false`.
    pub(super) fn register_as(
        context: &str,
        instance: &Instance,
        weight: u32,
        ephemeral: &str,
    ) -> Result<Self, ClientError> {
        let (port, weight) = (instance.port.to_string(), weight.to_string());
        let query = [
            ("serviceName", instance.service.as_str()),
            ("ip", &instance.ip),
            ("port", &port),
            ("weight", &weight),
            ("ephemeral", ephemeral),
            ("metadata", &instance.metadata),
        ];
        Self::new(Method::POST, context, "/v1/ns/instance", &query, Expect::Ok)
    }

    /// `POST /v1/ns/instance` for a persistent instance in its own cluster. The server checks the health of the
    /// instance.
    pub fn register_checked(context: &str, instance: &Instance, cluster: &str) -> Result<Self, ClientError> {
        let query = Self::checked(instance, cluster);
        let query: Vec<(&str, &str)> = query.iter().map(|(name, value)| (*name, value.as_str())).collect();
        Self::new(Method::POST, context, "/v1/ns/instance", &query, Expect::Ok)
    }

    /// `DELETE /v1/ns/instance` for an instance of [`Self::register_checked`].
    pub fn deregister_checked(context: &str, instance: &Instance, cluster: &str) -> Result<Self, ClientError> {
        let query = Self::checked(instance, cluster);
        let query: Vec<(&str, &str)> = query.iter().map(|(name, value)| (*name, value.as_str())).collect();
        Self::new(Method::DELETE, context, "/v1/ns/instance", &query, Expect::Ok)
    }

    fn checked(instance: &Instance, cluster: &str) -> [(&'static str, String); 5] {
        [
            ("serviceName", instance.service.clone()),
            ("ip", instance.ip.clone()),
            ("port", instance.port.to_string()),
            ("clusterName", cluster.to_owned()),
            ("ephemeral", "false".to_owned()),
        ]
    }

    /// `DELETE /v1/ns/instance`. The answer is `ok` even when the instance does not exist.
    pub fn deregister(context: &str, instance: &Instance) -> Result<Self, ClientError> {
        let port = instance.port.to_string();
        let query =
            [("serviceName", instance.service.as_str()), ("ip", &instance.ip), ("port", &port), ("ephemeral", "true")];
        Self::new(Method::DELETE, context, "/v1/ns/instance", &query, Expect::Ok)
    }

    /// `PUT /v1/ns/instance/beat` in the light form, which official clients use once the server has allowed it.
    pub fn beat_light(context: &str, instance: &Instance) -> Result<Self, ClientError> {
        let port = instance.port.to_string();
        let query = [("serviceName", instance.service.as_str()), ("ip", &instance.ip), ("port", &port)];
        Self::new(Method::PUT, context, "/v1/ns/instance/beat", &query, Expect::BeatKnown)
    }

    /// `PUT /v1/ns/instance/beat` in the full form, which registers an unknown instance.
    pub fn beat_full(context: &str, instance: &Instance) -> Result<Self, ClientError> {
        let metadata: serde_json::Value =
            serde_json::from_str(&instance.metadata).unwrap_or_else(|_| serde_json::json!({}));
        let beat = serde_json::json!({
            "serviceName": instance.service, "ip": instance.ip, "port": instance.port, "cluster": "DEFAULT",
            "weight": 1.0, "metadata": metadata, "scheduled": true, "ephemeral": true,
        })
        .to_string();
        let query = [("serviceName", instance.service.as_str()), ("beat", &beat)];
        Self::new(Method::PUT, context, "/v1/ns/instance/beat", &query, Expect::BeatKnown)
    }

    /// `GET /v1/ns/instance/list`: the instances that the queried node has.
    pub fn list(context: &str, service: &str, expect: Expect) -> Result<Self, ClientError> {
        Self::new(Method::GET, context, "/v1/ns/instance/list", &[("serviceName", service)], expect)
    }

    /// `GET /v1/ns/instance/list` that also subscribes `client_ip:udp_port` to pushes for ten seconds.
    pub fn subscribe(context: &str, service: &str, client_ip: &str, udp_port: u16) -> Result<Self, ClientError> {
        let port = udp_port.to_string();
        let query = [("serviceName", service), ("clientIP", client_ip), ("udpPort", &port)];
        Self::new(Method::GET, context, "/v1/ns/instance/list", &query, Expect::Any)
    }

    /// `GET /v1/ns/instance/statuses` of a service in the default group.
    pub fn statuses(context: &str, service: &str) -> Result<Self, ClientError> {
        let key = format!("DEFAULT_GROUP@@{service}");
        Self::new(Method::GET, context, "/v1/ns/instance/statuses", &[("key", &key)], Expect::Any)
    }

    /// `GET` request to any path. Every answer with status 200 is a success.
    pub fn get(context: &str, path: &str, query: &[(&str, &str)]) -> Result<Self, ClientError> {
        Self::new(Method::GET, context, path, query, Expect::Any)
    }

    /// `GET /v1/ns/operator/metrics`, with the counts that Nacos 2.x and 3.x leave out by default.
    pub fn metrics(context: &str) -> Result<Self, ClientError> {
        Self::new(Method::GET, context, "/v1/ns/operator/metrics", &[("onlyStatus", "false")], Expect::Any)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_register_call_is_one_escaped_target() {
        let instance = Instance::kept("a.b:c", "127.1.2.3".into(), 80, Duration::from_secs(600));
        let call = Call::register("/nacos", &instance, 2).unwrap();
        assert_eq!(call.target.path(), "/nacos/v1/ns/instance");
        let query = call.target.query().unwrap();
        assert!(query.starts_with("serviceName=a.b%3Ac&ip=127.1.2.3&port=80&weight=2&ephemeral=true&metadata=%7B%22"));
        assert!(query.contains("preserved.heart.beat.timeout%22%3A%22600000"));
        assert!(query.contains("preserved.ip.delete.timeout%22%3A%22660000"));
    }

    #[test]
    fn success_is_judged_by_the_answer_and_not_by_the_status_alone() {
        assert!(Expect::Ok.holds(200, b"ok"));
        assert!(!Expect::Ok.holds(200, b"{}"));
        assert!(!Expect::BeatKnown.holds(200, br#"{"clientBeatInterval":5000,"code":20404}"#));
        assert!(Expect::BeatKnown.holds(200, br#"{"clientBeatInterval":5000,"code":10200}"#));
        assert!(!Expect::Hosts.holds(200, br#"{"name":"x","hosts":[]}"#));
        assert!(!Expect::Any.holds(503, b""));
    }
}
