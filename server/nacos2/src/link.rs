//! Calls to the port for members. This node connects there like a client (compat/spec/members-2.md §1).

use std::collections::HashMap;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use bytes::{Bytes, BytesMut};
use h2::RecvStream;
use h2::client::SendRequest;
use parking_lot::{Mutex, RwLock};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tandem_common::compat::Version;
use tandem_grpc_wire::frame::{self, PREFIX_BYTES};
use tandem_grpc_wire::payload::{self, Received};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

/// The port for members is the HTTP port plus this number.
pub(crate) const PORT_OFFSET: u16 = 1001;
pub(crate) const REQUEST: &str = "/Request/request";
pub(crate) const STREAM: &str = "/BiRequestStream/requestBiStream";
/// Timeout of a call, as in official members.
pub(crate) const CALL_MAX: Duration = Duration::from_secs(3);
/// Maximum size of a message, bytes. Official members take 10 MiB.
const MESSAGE_BYTES_MAX: usize = 128 << 20;
pub(crate) const WINDOW_BYTES: u32 = 1 << 20;
/// Error codes: the member still starts, and it does not know the connection.
pub(crate) const STARTING: i32 = 300;
const UNREGISTERED: i32 = 301;
/// How the `clientVersion` of a Tandem member begins. An official one calls itself a Java client.
const OWN_CLIENT: &str = "Nacos-Server:v";
/// Pause until a member is asked again whether it knows the connection.
const SETUP_PAUSE: Duration = Duration::from_millis(20);

/// Why a call has no result.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CallError {
    #[error("connection refused")]
    Refused,
    #[error("error {0}: {1}")]
    Rejected(i32, String),
    #[error("{0:#}")]
    Failed(anyhow::Error),
}

impl From<anyhow::Error> for CallError {
    fn from(error: anyhow::Error) -> Self {
        match error.downcast_ref::<std::io::Error>().map(std::io::Error::kind) {
            Some(ErrorKind::ConnectionRefused) => CallError::Refused,
            _ => CallError::Failed(error),
        }
    }
}

/// What every response has. Some failures show in only one of the codes.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Codes {
    result_code: i32,
    error_code: i32,
    message: Option<String>,
}

type Place = Arc<tokio::sync::Mutex<Option<Arc<Connection>>>>;

/// The connections of this node to other members. Each is made when it is needed.
#[derive(Debug)]
pub(crate) struct Links {
    pub(crate) version: Version,
    /// The header by which members know each other.
    pub(crate) identity: RwLock<Option<(String, String)>>,
    connections: Mutex<HashMap<String, Place>>,
}

impl Links {
    pub(crate) fn new(version: Version, identity: Option<(String, String)>) -> Self {
        Links { version, identity: identity.into(), connections: Mutex::default() }
    }

    /// Calls the member with this HTTP address.
    pub(crate) async fn call<A: DeserializeOwned>(
        &self,
        member: &str,
        kind: &str,
        request: &impl Serialize,
        limit: Duration,
    ) -> Result<A, CallError> {
        #[cfg(feature = "simulation")]
        if let Some(process) = tandem_common::simulation::current() {
            let called = timeout(limit, simulated(&process, member, kind, request)).await;
            return Ok(
                serde_json::from_slice(&called.context("the request timed out")??).context("an invalid response")?
            );
        }
        let place = Arc::clone(self.connections.lock().entry(member.to_owned()).or_default());
        let connected = timeout(CALL_MAX, async {
            let mut place = place.lock().await;
            let connection = match place.clone() {
                Some(connection) => connection,
                None => Arc::new(Connection::open(member, self.version).await?),
            };
            Ok::<_, CallError>(Arc::clone(place.insert(connection)))
        });
        let connection = connected.await.context("the connection timed out")??;
        let headers = self.identity.read().clone().into_iter().collect();
        let called = timeout(limit, unary(&connection.calls, kind, headers, request)).await;
        let called = called.unwrap_or_else(|_| Err(anyhow::anyhow!("the request timed out").into()));
        if matches!(called, Err(CallError::Failed(_) | CallError::Rejected(STARTING | UNREGISTERED, _)))
            && let Ok(mut place) = place.try_lock()
        {
            place.take_if(|known| Arc::ptr_eq(known, &connection));
        }
        Ok(serde_json::from_slice(&called?).context("an invalid response")?)
    }

    /// Closes the connection to a former member.
    pub(crate) fn forget(&self, member: &str) {
        self.connections.lock().remove(member);
    }
}

/// The host and the port for members of an HTTP address.
pub(crate) fn port_of(member: &str) -> Option<String> {
    let (host, port) = member.rsplit_once(':')?;
    Some(format!("{host}:{}", port.parse::<u16>().ok()?.checked_add(PORT_OFFSET)?))
}

/// Whether an official member has sent this `ConnectionSetupRequest`.
pub(crate) fn is_of_official_member(setup: &[u8]) -> bool {
    let setup: serde_json::Value = serde_json::from_slice(setup).unwrap_or_default();
    setup["clientVersion"].as_str().is_some_and(|it| !it.starts_with(OWN_CLIENT))
}

#[derive(Debug)]
struct Connection {
    calls: Calls,
    _tasks: [AbortOnDropHandle<()>; 2],
}

#[derive(Debug)]
struct Calls {
    sender: SendRequest<Bytes>,
    authority: String,
}

impl Connection {
    async fn open(member: &str, version: Version) -> Result<Self, CallError> {
        let authority = port_of(member).context("it has no port for members")?;
        let handshake = async {
            let stream = TcpStream::connect(&authority).await?;
            stream.set_nodelay(true)?;
            // After a partition, the kernel would still deliver a call of a closed connection, and undo later ones.
            stream.set_zero_linger()?;
            let mut http2 = h2::client::Builder::new();
            http2.initial_window_size(WINDOW_BYTES).initial_connection_window_size(WINDOW_BYTES);
            anyhow::Ok(http2.handshake(stream).await?)
        };
        let (sender, connection) = handshake.await?;
        let driver = AbortOnDropHandle::new(tokio::spawn(async { drop(connection.await) }));
        let calls = Calls { sender, authority };
        unary(&calls, "ServerCheckRequest", HashMap::new(), &json!({})).await?;
        let setup = json!({"clientVersion": format!("{OWN_CLIENT}{version}"), "labels": {"source": "cluster"}});
        let setup = payload::write("ConnectionSetupRequest", setup.to_string().into_bytes());
        let (response, mut stream) = calls.begin(STREAM, setup, false).await?;
        // A member asks on the stream whether a silent client lives.
        let answers = tokio::spawn(async move {
            let Ok(response) = response.await else { return };
            let mut messages = Messages::new(response.into_body());
            while let Ok(Some(Received { kind, json, .. })) = messages.next().await {
                let request: serde_json::Value = serde_json::from_slice(&json).unwrap_or_default();
                let answer = json!({"resultCode": 200, "requestId": request.get("requestId")}).to_string();
                let _ = stream.send_data(payload::write(&kind.replace("Request", "Response"), answer.into()), false);
            }
        });
        let connection = Connection { calls, _tasks: [driver, AbortOnDropHandle::new(answers)] };
        loop {
            match unary(&connection.calls, "HealthCheckRequest", HashMap::new(), &json!({})).await {
                Err(CallError::Rejected(UNREGISTERED, _)) => sleep(SETUP_PAUSE).await,
                checked => return checked.map(|_| connection),
            }
        }
    }
}

impl Calls {
    async fn begin(
        &self,
        path: &str,
        message: Bytes,
        is_last: bool,
    ) -> anyhow::Result<(h2::client::ResponseFuture, h2::SendStream<Bytes>)> {
        let request = http::Request::post(format!("http://{}{path}", self.authority));
        let request = request.header("content-type", "application/grpc").header("te", "trailers").body(())?;
        let (response, mut stream) = self.sender.clone().ready().await?.send_request(request, false)?;
        stream.send_data(message, is_last)?;
        Ok((response, stream))
    }
}

/// Makes a call, and returns the JSON of a successful response.
async fn unary(
    calls: &Calls,
    kind: &str,
    headers: HashMap<String, String>,
    request: &impl Serialize,
) -> Result<Bytes, CallError> {
    let exchange = async {
        let message = payload::write_with(kind, headers, serde_json::to_vec(request)?);
        let (response, _stream) = calls.begin(REQUEST, message, true).await?;
        anyhow::Ok(Messages::new(response.await?.into_body()).only().await?.json)
    };
    successful(exchange.await?)
}

fn successful(json: Bytes) -> Result<Bytes, CallError> {
    match serde_json::from_slice(&json).map_err(anyhow::Error::new)? {
        Codes { result_code: 200, error_code: 0, .. } => Ok(json),
        Codes { error_code, message, .. } => Err(CallError::Rejected(error_code, message.unwrap_or_default())),
    }
}

/// The simulated network carries a call as a request to `/members/KIND`.
#[cfg(feature = "simulation")]
async fn simulated(
    process: &tandem_common::simulation::Process,
    member: &str,
    kind: &str,
    request: &impl Serialize,
) -> Result<Bytes, CallError> {
    use tandem_common::peers::transport::{Call, PeerError, read};

    let (url, body) = (format!("http://{member}/members/{kind}"), json!(request).to_string().into());
    let call = Call { method: http::Method::POST, url, headers: http::HeaderMap::new(), body };
    match process.call(call, CALL_MAX).await {
        Ok(response) if response.status().is_success() => {
            successful(read(response.into_body()).await.map_err(anyhow::Error::new)?)
        }
        Ok(_) | Err(PeerError::Refused) => Err(CallError::Refused),
        Err(error) => Err(CallError::Failed(error.into())),
    }
}

/// The messages in one direction of a call.
pub(crate) struct Messages {
    body: RecvStream,
    unread: BytesMut,
}

impl Messages {
    pub(crate) fn new(body: RecvStream) -> Self {
        Messages { body, unread: BytesMut::new() }
    }

    /// `None` at the end.
    pub(crate) async fn next(&mut self) -> anyhow::Result<Option<Received>> {
        loop {
            if let Some(prefix) = self.unread.first_chunk() {
                let length = frame::length(*prefix, MESSAGE_BYTES_MAX).map_err(|it| anyhow::anyhow!(it.1))?;
                if self.unread.len() >= PREFIX_BYTES + length {
                    let message = self.unread.split_to(PREFIX_BYTES + length).freeze().slice(PREFIX_BYTES..);
                    return payload::read(message).context("not a payload").map(Some);
                }
            }
            let Some(data) = self.body.data().await.transpose()? else { return Ok(None) };
            self.body.flow_control().release_capacity(data.len())?;
            self.unread.extend_from_slice(&data);
        }
    }

    /// Reads to the end. A call that is dropped before would be reset, and Java closes a connection after many resets.
    pub(crate) async fn only(mut self) -> anyhow::Result<Received> {
        let message = self.next().await?.context("the call has no message")?;
        ensure!(self.next().await?.is_none(), "the call has two messages");
        Ok(message)
    }
}
