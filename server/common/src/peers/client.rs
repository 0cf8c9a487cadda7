//! Calls of a node to its peers, with the headers that official nodes expect (compat/spec/distro.md §6).

use std::borrow::Cow;
use std::io::Read as _;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::header::{HeaderMap, HeaderName, HeaderValue};
use http::{Method, Response};
use parking_lot::RwLock;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use super::headers::PeerHeaders;
use super::tls::PeerTls;
use super::transport::{self, ANSWER_BYTES_MAX, AnswerBody, Call, PeerError, PeerHttp, too_large};
use super::{forward_request, read_json};
use crate::telemetry::metrics;

/// Path for changes between Tandem nodes.
pub const CHANGES: &str = "/v1/ns/distro/tandem/changes";
/// Path for the question whether all lists of a Tandem node are equal at another one.
pub const DIGEST: &str = "/v1/ns/distro/tandem/digest";
/// Path for batches of writes that a Tandem node forwards to the owner.
pub const WRITES: &str = "/v1/ns/distro/tandem/writes";
/// Path for batches of beats that a Tandem node answered in place of the owner.
pub const BEATS: &str = "/v1/ns/distro/tandem/beats";
/// Path for the changes of the connected clients of a Tandem node.
pub const CLIENT_CHANGES: &str = "/v1/ns/distro/tandem/client-changes";
/// Path for the connected clients that a Tandem node knows and the caller lacks.
pub const CLIENTS: &str = "/v1/ns/distro/tandem/clients";
/// Header with the address of a Tandem node that calls another one.
pub const TANDEM_NODE: &str = "tandem-node";
/// Header with the ring of the sender, so that the receiver can check whether both agree on the owner.
pub const TANDEM_RING: &str = "tandem-ring";

/// Timeout of connecting. Official nodes wait as long as the kernel does (compat/spec/distro.md §9.3b).
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout of a push.
const PUSH_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout of a batch: the 2 s of an official forward (§5.3), plus the time to report a failed connection.
const BATCH_TIMEOUT: Duration = Duration::from_millis(2_200);
/// Size of a usual item in a batch, bytes.
const ITEM_BYTES: usize = 200;
/// Timeout of checksums. The receiver answers only after it has pulled the lists that differ.
const VERIFY_TIMEOUT: Duration = Duration::from_secs(10);
const DATUMS: &str = "/v1/ns/distro/datums?encoding=UTF-8&nofix=1";
/// Timeout of a whole snapshot.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout of a pull, and of a request for health flags.
const PULL_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout of a request for subscribers, short because a person waits for the answer.
const SUBSCRIBERS_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum number of subscribers in an answer.
const SUBSCRIBERS_MAX: u32 = 100_000;

/// Time for a member to take note of a changed configuration. Official nodes give up after 0.3 s and try again.
const CONFIG_TIMEOUT: Duration = Duration::from_secs(2);

/// Notice of a changed configuration.
#[derive(Debug, Clone, Copy)]
pub struct ConfigChange<'a> {
    /// Data id.
    pub data_id: &'a str,
    /// Group.
    pub group: &'a str,
    /// Namespace; empty for the default one.
    pub tenant: &'a str,
    /// Tag of the changed release; empty for none.
    pub tag: &'a str,
    /// Whether the beta release changed.
    pub is_beta: bool,
    /// When it changed, ms since the epoch.
    pub modified_ms: i64,
}

/// Whether an address is in the member list.
pub type IsMember = Box<dyn Fn(&str) -> bool + Send + Sync>;

/// Address and HTTP port of a member that has proved to be there. `None` while it is down.
pub type Locate = Box<dyn Fn(&str) -> Option<String> + Send + Sync>;

/// The client for calls to peers. Connections are kept and shared.
///
/// Only members are called. Addresses also arrive in requests, and every call contains the identity of the cluster, which
/// gives access to official members.
pub struct PeerClient {
    http: PeerHttp,
    self_address: String,
    is_member: IsMember,
    locate: Option<Locate>,
    context_path: String,
    headers: RwLock<Arc<PeerHeaders>>,
}

impl std::fmt::Debug for PeerClient {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("PeerClient").field("self_address", &self.self_address).finish_non_exhaustive()
    }
}

fn headers<'a>(self_address: &str, identities: impl IntoIterator<Item = &'a (String, String)>) -> Arc<PeerHeaders> {
    let header = |(name, value): &(String, String)| {
        Some((HeaderName::try_from(name.as_str()).ok()?, HeaderValue::try_from(value.as_str()).ok()?))
    };
    let identities: Vec<_> = identities.into_iter().filter_map(header).collect();
    Arc::new(PeerHeaders::new(self_address, &identities))
}

impl PeerClient {
    /// The client of the node at `self_address`. `identities` are headers by which members know it.
    pub fn new<'a>(
        self_address: &str,
        is_member: IsMember,
        context_path: &str,
        identities: impl IntoIterator<Item = &'a (String, String)>,
    ) -> Self {
        PeerClient {
            http: PeerHttp::new(CONNECT_TIMEOUT, None),
            headers: headers(self_address, identities).into(),
            self_address: self_address.to_owned(),
            is_member,
            locate: None,
            context_path: context_path.to_owned(),
        }
    }

    /// Calls members where `locate` finds them, and not by their names. DNS may still have a former address.
    pub fn locating(self, locate: Option<Locate>) -> Self {
        PeerClient { locate, ..self }
    }

    /// Calls members with these certificates.
    pub fn with_tls(self, tls: Option<Arc<PeerTls>>) -> Self {
        PeerClient { http: PeerHttp::new(CONNECT_TIMEOUT, tls), ..self }
    }

    /// Replaces the headers by which members know this node.
    pub fn set_identities(&self, identities: &[(String, String)]) {
        *self.headers.write() = headers(&self.self_address, identities);
    }

    fn headers(&self) -> Arc<PeerHeaders> {
        Arc::clone(&self.headers.read())
    }

    /// Pushes changed lists, `PUT /distro/datum` (§6.1). A peer that may be a Tandem node gets `ring`.
    ///
    /// # Errors
    /// If the peer did not accept them.
    pub async fn push(&self, peer: &str, body: Vec<u8>, ring: Option<&str>) -> Result<(), PeerError> {
        let headers = self.as_tandem(&self.headers().push, ring);
        let call = self.call(Method::PUT, peer, "/v1/ns/distro/datum", headers, body.into())?;
        self.finish(call, PUSH_TIMEOUT).await.map(drop)
    }

    /// Sends the checksums of owned lists, `PUT /distro/checksum` (§6.2).
    ///
    /// # Errors
    /// If the peer did not accept them.
    pub async fn verify(&self, peer: &str, body: Bytes, ring: Option<&str>) -> Result<(), PeerError> {
        let path = format!("/v1/ns/distro/checksum?source={}", &*self.self_address);
        let call = self.call(Method::PUT, peer, &path, self.as_tandem(&self.headers().verify, ring), body)?;
        self.finish(call, VERIFY_TIMEOUT).await.map(drop)
    }

    /// Pulls lists, `GET /distro/datum` with a body (§6.3).
    ///
    /// # Errors
    /// If the peer did not answer.
    pub async fn datum(&self, peer: &str, keys: &[String]) -> Result<Bytes, PeerError> {
        let body = serde_json::json!({ "keys": keys.join(",") }).to_string();
        let call = self.call(Method::GET, peer, "/v1/ns/distro/datum", self.headers().pull.clone(), body.into())?;
        self.finish(call, PULL_TIMEOUT).await
    }

    /// Pulls all lists, `GET /distro/datums` (§6.4). The answer must begin within `head_max`. With a `ring`, a Tandem
    /// node answers in its own form, and an official one as without.
    ///
    /// # Errors
    /// If the peer did not answer.
    pub async fn datums(&self, peer: &str, head_max: Duration, ring: Option<&str>) -> Result<Bytes, PeerError> {
        self.fetch_datums(peer, head_max, ring, DATUMS).await
    }

    /// As [`Self::datums`], where a Tandem node may answer with a part. `after` is the last line of the part before, or
    /// empty.
    ///
    /// # Errors
    /// If the peer did not answer.
    pub async fn datums_after(
        &self,
        peer: &str,
        head_max: Duration,
        ring: &str,
        after: &str,
    ) -> Result<Bytes, PeerError> {
        self.fetch_datums(peer, head_max, Some(ring), &format!("{DATUMS}&after={}", tandem_java::url_encode(after)))
            .await
    }

    async fn fetch_datums(
        &self,
        peer: &str,
        head_max: Duration,
        ring: Option<&str>,
        path: &str,
    ) -> Result<Bytes, PeerError> {
        let call = self.call(Method::GET, peer, path, self.as_tandem(&self.headers().get, ring), Bytes::new())?;
        let whole = async {
            let answer = timeout(head_max, self.http.begin(call)).await.map_err(|_| PeerError::Timeout)?;
            body_of(answer?).await
        };
        timeout(SNAPSHOT_TIMEOUT, whole).await.map_err(|_| PeerError::Timeout)?
    }

    /// Checks whether a peer accepts a connection within `limit`.
    ///
    /// # Errors
    /// If it does not.
    pub async fn reach(&self, peer: &str, limit: Duration) -> Result<(), PeerError> {
        self.http.reach(&self.place(peer)?, limit).await
    }

    /// Reports checksums of services, `POST /service/status` (compat/spec/membership.md §6.1).
    ///
    /// # Errors
    /// If the peer did not accept them.
    pub async fn status(&self, peer: &str, body: String) -> Result<(), PeerError> {
        let headers = self.headers().status.clone();
        let call = self.call(Method::POST, peer, "/v1/ns/service/status", headers, body.into())?;
        self.finish(call, PULL_TIMEOUT).await.map(drop)
    }

    /// Pulls the health flags of a service, `GET /instance/statuses` (compat/spec/membership.md §6.1).
    ///
    /// # Errors
    /// If the peer did not answer.
    pub async fn statuses(&self, peer: &str, namespace: &str, name: &str) -> Result<Bytes, PeerError> {
        let key = encode(&format!("{namespace}##{name}"));
        let path = format!("/v1/ns/instance/statuses?key={key}&encoding=UTF-8&nofix=1");
        let call = self.call(Method::GET, peer, &path, self.headers().statuses.clone(), Bytes::new())?;
        self.finish(call, PULL_TIMEOUT).await
    }

    /// Sends changes to a Tandem node.
    ///
    /// # Errors
    /// If the peer did not accept them.
    pub async fn changes<T: DeserializeOwned>(&self, peer: &str, body: Vec<u8>, ring: &str) -> Result<T, PeerError> {
        self.post_to_tandem(peer, CHANGES, body.into(), ring, PUSH_TIMEOUT).await
    }

    /// Exchanges connected clients with a Tandem node. `path` is [`CLIENT_CHANGES`] or [`CLIENTS`].
    ///
    /// # Errors
    /// If the peer did not answer.
    pub async fn clients<T: DeserializeOwned>(&self, peer: &str, path: &str, body: Vec<u8>) -> Result<T, PeerError> {
        self.post_to_tandem(peer, path, body.into(), "", PUSH_TIMEOUT).await
    }

    /// Asks a Tandem node whether its copies of all lists that this node owns have this digest.
    ///
    /// # Errors
    /// If the peer did not answer.
    pub async fn has_digest(&self, peer: &str, digest: &str, ring: &str) -> Result<bool, PeerError> {
        self.post_to_tandem(peer, DIGEST, digest.to_owned().into(), ring, PULL_TIMEOUT).await
    }

    /// Sends a batch to a Tandem node. `path` is [`WRITES`] or [`BEATS`].
    ///
    /// # Errors
    /// If the peer did not answer.
    pub async fn batch<T: DeserializeOwned>(
        &self,
        peer: &str,
        path: &str,
        items: &[impl Serialize],
    ) -> Result<T, PeerError> {
        metrics::writes_forwarded(peer, items.len());
        let mut body = Vec::with_capacity(items.len() * ITEM_BYTES);
        serde_json::to_writer(&mut body, items).map_err(|error| PeerError::Transport(error.to_string()))?;
        let body = Bytes::from(body);
        let send = || self.post_to_tandem(peer, path, body.clone(), "", BATCH_TIMEOUT);
        match send().await {
            // The peer closed a kept connection meanwhile. All forwarded requests set a state, so they may be repeated.
            Err(PeerError::Transport(_)) => send().await,
            other => other,
        }
    }

    async fn post_to_tandem<T: DeserializeOwned>(
        &self,
        peer: &str,
        path: &str,
        body: Bytes,
        ring: &str,
        limit: Duration,
    ) -> Result<T, PeerError> {
        let headers = self.as_tandem(&self.headers().tandem, Some(ring));
        let answer = async {
            let answer = self.http.begin(self.call(Method::POST, peer, path, headers, body)?).await?;
            Ok::<_, PeerError>((answer.status().as_u16(), transport::read(answer.into_body()).await?))
        };
        let (status, body) = timeout(limit, answer).await.map_err(|_| PeerError::Timeout)??;
        read_json(&successful(status, body)?)
            .map_err(|error| PeerError::Transport(format!("unreadable response: {error}")))
    }

    /// Fetches the subscribers that a peer knows, `GET /service/subscribers?aggregation=false`. Official nodes omit the
    /// page, which is a required parameter, so they never learn of each other's subscribers.
    ///
    /// # Errors
    /// If the peer did not answer.
    pub async fn subscribers(&self, peer: &str, namespace: &str, name: &str) -> Result<Bytes, PeerError> {
        let path = format!(
            "/v1/ns/service/subscribers?aggregation=false&pageNo=1&pageSize={SUBSCRIBERS_MAX}&serviceName={}\
             &namespaceId={}&encoding=UTF-8&nofix=1",
            encode(name),
            encode(namespace)
        );
        self.get(peer, &path, SUBSCRIBERS_TIMEOUT).await
    }

    /// Tells that a configuration changed, `GET /communication/dataChange`. The content is in the database that all
    /// members share (compat/spec/config-auth-console.md §4.3).
    ///
    /// # Errors
    /// When the peer did not take note.
    pub async fn config_changed(&self, peer: &str, change: ConfigChange<'_>) -> Result<(), PeerError> {
        let ConfigChange { data_id, group, tenant, tag, is_beta, modified_ms } = change;
        let mut path = format!("/v1/cs/communication/dataChange?dataId={}&group={}", encode(data_id), encode(group));
        for (name, value) in [("tenant", tenant), ("tag", tag)].into_iter().filter(|(_, value)| !value.is_empty()) {
            path += &format!("&{name}={}", encode(value));
        }
        let mut headers = self.headers().config.clone();
        headers.insert("lastmodified", modified_ms.into());
        let host = self.self_address.rsplit_once(':').map_or(&*self.self_address, |(host, _)| host);
        if let Ok(host) = HeaderValue::try_from(host) {
            headers.insert("ophandleip", host);
        }
        if is_beta {
            headers.insert("isbeta", HeaderValue::from_static("true"));
        }
        let call = self.call(Method::GET, peer, &path, headers, Bytes::new())?;
        self.finish(call, CONFIG_TIMEOUT).await.map(drop)
    }

    /// Reads what a peer shows to everybody; `path_and_query` without the context path.
    ///
    /// # Errors
    /// If the peer did not answer with success.
    pub async fn get(&self, peer: &str, path_and_query: &str, limit: Duration) -> Result<Bytes, PeerError> {
        let call = self.call(Method::GET, peer, path_and_query, self.headers().get.clone(), Bytes::new())?;
        self.finish(call, limit).await
    }

    /// Forwards the request of a client. `path_and_query` contains the context path, as the client sent it. Returns
    /// status and body of any answer.
    ///
    /// # Errors
    /// If there was no answer.
    pub async fn forward(
        &self,
        method: Method,
        peer: &str,
        path_and_query: &str,
        headers: &HeaderMap,
        body: Bytes,
    ) -> Result<(u16, Bytes), PeerError> {
        let url = format!("http://{}{path_and_query}", self.place(peer)?);
        forward_request::send(&self.http, method, url, headers, &self.headers().forward, body).await
    }

    fn call(&self, method: Method, peer: &str, path: &str, headers: HeaderMap, body: Bytes) -> Result<Call, PeerError> {
        Ok(Call { method, url: ["http://", &self.place(peer)?, &self.context_path, path].concat(), headers, body })
    }

    /// Host and port at which a member is called.
    fn place<'a>(&self, peer: &'a str) -> Result<Cow<'a, str>, PeerError> {
        match &self.locate {
            _ if !(self.is_member)(peer) => Err(PeerError::NoMember),
            Some(locate) => locate(peer).map(Cow::Owned).ok_or(PeerError::Refused),
            None => Ok(Cow::Borrowed(peer)),
        }
    }

    /// Sends a call. Returns the body of a successful answer that is complete within `limit`.
    async fn finish(&self, call: Call, limit: Duration) -> Result<Bytes, PeerError> {
        let whole = async { body_of(self.http.begin(call).await?).await };
        timeout(limit, whole).await.map_err(|_| PeerError::Timeout)?
    }

    fn as_tandem(&self, headers: &HeaderMap, ring: Option<&str>) -> HeaderMap {
        let mut headers = headers.clone();
        if let Some(ring) = ring {
            for (name, value) in [(TANDEM_NODE, &*self.self_address), (TANDEM_RING, ring)] {
                if let Ok(value) = HeaderValue::try_from(value) {
                    headers.insert(name, value);
                }
            }
        }
        headers
    }
}

/// Percent-encodes all characters except letters, digits and `-_.~`.
pub fn encode(text: &str) -> String {
    const KEPT: &percent_encoding::AsciiSet =
        &percent_encoding::NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');
    percent_encoding::utf8_percent_encode(text, KEPT).to_string()
}

async fn body_of(answer: Response<AnswerBody>) -> Result<Bytes, PeerError> {
    successful(answer.status().as_u16(), read(answer).await?)
}

/// The body of a successful answer. 304 counts as success for official senders.
fn successful(status: u16, body: Bytes) -> Result<Bytes, PeerError> {
    if matches!(status, 200..300 | 304) {
        return Ok(body);
    }
    let text = String::from_utf8_lossy(body.get(..body.len().min(200)).unwrap_or_default()).into_owned();
    Err(PeerError::Status(status, text))
}

async fn read(answer: Response<AnswerBody>) -> Result<Bytes, PeerError> {
    let gzip = answer.headers().get("content-encoding").is_some_and(|encoding| encoding == "gzip");
    let body = transport::read(answer.into_body()).await?;
    if gzip { unzip(&body) } else { Ok(body) }
}

/// Unpacks a body that may be compressed with gzip. Official nodes accept gzip, and
/// compress only if an operator has configured it.
fn unzip(body: &[u8]) -> Result<Bytes, PeerError> {
    let mut whole = Vec::new();
    let mut decoder = flate2::read::GzDecoder::new(body).take(ANSWER_BYTES_MAX as u64 + 1);
    decoder.read_to_end(&mut whole).map_err(|error| PeerError::Transport(error.to_string()))?;
    if whole.len() > ANSWER_BYTES_MAX { Err(too_large()) } else { Ok(whole.into()) }
}
