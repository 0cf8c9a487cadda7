//! Encodes a write to an instance, and sends it to the member that owns it.
//!
//! Nacos members understand only HTTP v1, so every write is encoded as the parameters of that API. A write to a Tandem node is
//! usually sent in a batch with other writes ([`tandem_distro::forward_writes`]). Any other write is a request of its own.

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, header};
use smol_str::{SmolStr, ToSmolStr as _};
use tandem_common::peers::PeerError;
use tandem_distro::forward_writes::{Kind, Write};
use tandem_java as java;
use tandem_java::jackson::{self, bean};
use tandem_naming::json::JsonBuffer;
use tandem_naming::model::{Instance, InstanceKey, ServiceId};
use tandem_naming::write::beat::BeatAnswer;

use crate::NamingService;
use crate::edits::InstanceEdit;
use crate::forward::FORWARDED_BY_TANDEM;

/// Path of single instances.
pub const INSTANCE: &str = "/v1/ns/instance";
/// Path of heartbeats.
pub const BEAT: &str = "/v1/ns/instance/beat";
/// The code in the response to a heartbeat of an unknown instance.
pub const UNKNOWN_INSTANCE: i64 = 20_404;

const FORM: &str = "application/x-www-form-urlencoded;charset=UTF-8";
/// The size from which a write is too large for a batch, and its parameters are sent as a form body. Official members accept 512 KiB in a query only if they were
/// started with `--server.max-http-header-size=524288`, as the official scripts do. Without that flag the limit is
/// 8 KiB, and a larger write is lost.
pub(crate) const QUERY_BYTES_MAX: usize = 4096;

/// Names and values of parameters.
pub type Params = Vec<(SmolStr, SmolStr)>;

/// A write that is forwarded as an HTTP request of its own, and not in a batch.
#[derive(Debug)]
pub struct ForwardedRequest<'a> {
    /// The HTTP method.
    pub method: Method,
    /// Path with the context path.
    pub path: &'a str,
    /// Headers of the client.
    pub headers: HeaderMap,
    /// The parameters, as [`query`] writes them.
    pub query: String,
    /// The body of the client's request, unless that was a form, whose fields are in `query`.
    pub body: Bytes,
}

/// Method and path of a kind of write.
pub const fn endpoint(kind: Kind) -> (&'static str, &'static str) {
    match kind {
        Kind::Beat => ("PUT", BEAT),
        Kind::Register => ("POST", INSTANCE),
        Kind::Update => ("PUT", INSTANCE),
        Kind::Deregister => ("DELETE", INSTANCE),
    }
}

/// Encodes parameters as a Nacos node does when it forwards a request. Nacos always ends the query with `encoding=UTF-8&nofix=1`, so
/// the client's own parameters with those names are dropped.
pub fn query<'a>(params: impl Iterator<Item = (&'a str, &'a str)>) -> String {
    let mut text = String::with_capacity(256);
    for (name, value) in params.filter(|(name, _)| !matches!(*name, "nofix" | "encoding")) {
        text.extend([&*java::url_encode(name), "=", &*java::url_encode(value), "&"]);
    }
    text.push_str("encoding=UTF-8&nofix=1");
    text
}

impl NamingService {
    /// Sends a write of an ephemeral instance in a batch, and returns the status and the body of its response.
    ///
    /// Returns `None` if the write was not applied and must be sent alone: it is large, or the owner does not accept batches.
    pub async fn send_in_batch(
        &self,
        owner: &str,
        write: impl FnOnce() -> Write,
    ) -> Option<Result<(u16, Bytes), PeerError>> {
        if !self.parts.distro.takes_batches(owner) {
            return None;
        }
        let write = write();
        // Large requests are rare and need not wait for a batch.
        if write.params.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>() >= QUERY_BYTES_MAX {
            return None;
        }
        let response = self.parts.distro.forward_write(owner, write).await?;
        Some(response.map(|(status, body)| (status, body.into())))
    }

    /// Sends a request alone. Returns status and body of any response.
    ///
    /// # Errors
    /// When the owner does not respond.
    pub async fn send_alone(&self, owner: &str, request: ForwardedRequest<'_>) -> Result<(u16, Bytes), PeerError> {
        let ForwardedRequest { method, path, mut headers, query, body } = request;
        if self.parts.members.is_tandem(owner) {
            headers.insert(FORWARDED_BY_TANDEM, HeaderValue::from_static("true"));
        }
        let (path, body) = if body.is_empty() && query.len() >= QUERY_BYTES_MAX && method != Method::GET {
            headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(FORM));
            (path.to_owned(), query.into())
        } else {
            (format!("{path}?{query}"), body)
        };
        self.parts.distro.client().forward(method, owner, &path, &headers, body).await
    }

    /// Encodes a write and sends it. A persistent one goes alone, because its whole batch would wait for its Raft commit.
    pub(crate) async fn send(
        &self,
        owner: &str,
        kind: Kind,
        id: &ServiceId,
        instance: &Instance,
    ) -> Result<(u16, Bytes), PeerError> {
        let write = || Write { kind, params: params(kind, id, instance), ..Write::default() };
        if instance.ephemeral
            && let Some(response) = self.send_in_batch(owner, write).await
        {
            return response;
        }
        self.send_params(owner, endpoint(kind), params(kind, id, instance)).await
    }

    /// Sends a change of weight, `enabled` and metadata.
    pub(crate) async fn send_patch(
        &self,
        owner: SmolStr,
        id: &ServiceId,
        key: &InstanceKey,
        edit: &InstanceEdit,
    ) -> Result<(u16, Bytes), PeerError> {
        let mut params = address(id, key.clone());
        if let Some(weight) = edit.weight {
            params.push(("weight".into(), java::double_text(weight)));
        }
        if let Some(enabled) = edit.enabled {
            params.push(("enabled".into(), enabled.to_smolstr()));
        }
        if let Some(Some(metadata)) = &edit.metadata
            && let Ok(json) = serde_json::to_string(metadata)
        {
            params.push(("metadata".into(), json.into()));
        }
        self.send_params(&owner, ("PATCH", INSTANCE), params).await
    }

    async fn send_params(
        &self,
        owner: &str,
        (method, path): (&str, &str),
        params: Params,
    ) -> Result<(u16, Bytes), PeerError> {
        let request = ForwardedRequest {
            method: Method::try_from(method).unwrap_or_default(),
            path: &[&self.context_path, path].concat(),
            headers: HeaderMap::new(),
            query: query(params.iter().map(|(name, value)| (name.as_str(), value.as_str()))),
            body: Bytes::new(),
        };
        // This future is boxed, so that the futures of batched writes stay small.
        Box::pin(self.send_alone(owner, request)).await
    }
}

/// The parameters that name an instance.
fn address(id: &ServiceId, InstanceKey { ip, port, cluster }: InstanceKey) -> Params {
    vec![
        ("namespaceId".into(), (&*id.namespace).into()),
        ("serviceName".into(), (&*id.name).into()),
        ("ip".into(), ip),
        ("port".into(), port.to_smolstr()),
        ("clusterName".into(), cluster),
    ]
}

/// The parameters of a write. A heartbeat only names its instance.
fn params(kind: Kind, id: &ServiceId, instance: &Instance) -> Params {
    let mut params = address(id, instance.key());
    if kind == Kind::Beat {
        return params;
    }
    params.extend([
        ("weight".into(), java::double_text(instance.weight)),
        ("enabled".into(), instance.enabled.to_smolstr()),
        ("healthy".into(), instance.healthy.to_smolstr()),
        ("ephemeral".into(), instance.ephemeral.to_smolstr()),
    ]);
    if let Some(metadata) = instance.metadata.as_ref().filter(|metadata| !metadata.is_empty()) {
        let mut json = JsonBuffer::new();
        json.metadata(metadata);
        params.push(("metadata".into(), String::from_utf8_lossy(&json.into_bytes()).into()));
    }
    params
}

#[derive(Debug, Default)]
struct BeatResponse {
    code: i64,
    interval: i64,
}

bean!(BeatResponse = BeatResponse::default(); "code" => code, "clientBeatInterval" => interval);

/// Parses the owner's response to a heartbeat. Returns `None` if the owner does not know the instance.
///
/// Any other body counts as a successful heartbeat, even if it is no JSON, because its status was 200.
pub(crate) fn beat_answer(body: &[u8]) -> Option<BeatAnswer> {
    let BeatResponse { code, interval } = jackson::read_bytes(body).unwrap_or_default();
    if code == UNKNOWN_INSTANCE {
        return None;
    }
    Some(BeatAnswer { interval: (interval > 0).then_some(interval) })
}

/// Returns the text of the Java exception with which Nacos reports that the owner does not respond.
pub(crate) fn exception(error: &PeerError, owner: &str) -> String {
    let host = owner.rsplit_once(':').map_or(owner, |(host, _)| host);
    match error {
        PeerError::Refused => format!(
            "org.apache.http.conn.HttpHostConnectException: Connect to {owner} [/{host}] failed: Connection refused"
        ),
        PeerError::ConnectTimeout => format!(
            "org.apache.http.conn.ConnectTimeoutException: Connect to {owner} [/{host}] failed: connect timed out"
        ),
        PeerError::Timeout => "java.net.SocketTimeoutException: Read timed out".to_owned(),
        PeerError::NoMember | PeerError::Status(..) | PeerError::Transport(_) => {
            "java.net.SocketException: Connection reset".to_owned()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_registration_has_every_field_and_a_heartbeat_only_the_address() {
        let id = ServiceId::new("dev", "g@@web");
        let metadata = Some([("zone".to_owned(), "a&b".to_owned())].into());
        let instance = Instance { ip: "10.0.0.1".into(), port: 80, weight: 2.5, metadata, ..Instance::default() };
        let instance = Instance { cluster_name: "c".into(), enabled: false, ..instance };
        let sent = |kind| query(params(kind, &id, &instance).iter().map(|(name, value)| (&**name, &**value)));
        let address = "namespaceId=dev&serviceName=g%40%40web&ip=10.0.0.1&port=80&clusterName=c";
        let fields = "weight=2.5&enabled=false&healthy=true&ephemeral=true&metadata=%7B%22zone%22%3A%22a%26b%22%7D";
        assert_eq!(sent(Kind::Beat), format!("{address}&encoding=UTF-8&nofix=1"));
        assert_eq!(sent(Kind::Register), format!("{address}&{fields}&encoding=UTF-8&nofix=1"));
    }

    #[test]
    fn only_the_code_20404_names_an_unknown_instance() {
        assert_eq!(beat_answer(br#"{"clientBeatInterval":5000,"code":20404}"#), None);
        assert_eq!(
            beat_answer(br#"{"clientBeatInterval":1000,"code":10200}"#),
            Some(BeatAnswer { interval: Some(1000) })
        );
        assert_eq!(beat_answer(b"ok"), Some(BeatAnswer { interval: None }));
    }
}
