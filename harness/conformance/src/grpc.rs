//! Steps of raw cases ([`super::raw`]) for clients that speak gRPC. Every message of the server becomes a line of the
//! case's answer, `[TYPE] JSON`, with sorted keys: no client depends on their order.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::Value;
use tandem_client::Access;
use tandem_client::grpc::{self, GrpcClient, Message, Stream};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::normal::MASKED;
use super::place::Place;
use super::raw::Step;

/// How long to wait for a request of the server. It asks a silent client after 20 to 23 s, and drops it after 28 s
/// (`compat/spec/grpc.md` §3).
const TOLD_LIMIT: Duration = Duration::from_secs(32);

/// Real servers collect the changes of a service for 500 ms. A client that was told nothing for this time knows the
/// latest state.
const QUIET: Duration = Duration::from_millis(1200);

/// How long a server may take until it knows a connection whose set-up it does not confirm.
const KNOWN_LIMIT: Duration = Duration::from_secs(3);

/// How long a server may take to answer a TLS greeting.
const TLS_LIMIT: Duration = Duration::from_secs(3);

/// The gRPC clients of a case.
#[derive(Default)]
pub(super) struct Clients {
    by_name: BTreeMap<String, Connected>,
    /// The client that the steps are about.
    current: String,
}

struct Connected {
    client: GrpcClient,
    /// Requests of the server, and the task that receives them.
    told: Option<(UnboundedReceiver<Message>, JoinHandle<()>)>,
}

impl Connected {
    fn new(client: GrpcClient, stream: Option<Stream>) -> Self {
        let told = stream.map(|mut stream| {
            let (tell, told) = unbounded_channel();
            let receiving = tokio::spawn(async move {
                while let Some(message) = stream.next().await {
                    let _ = tell.send(message);
                }
            });
            (told, receiving)
        });
        Self { client, told }
    }
}

impl Drop for Connected {
    fn drop(&mut self) {
        if let Some((_, receiving)) = &self.told {
            receiving.abort();
        }
    }
}

impl Clients {
    /// Runs a step at a server. Returns what the server said.
    ///
    /// # Errors
    /// The text that ends the conversation.
    pub(super) async fn step(&mut self, step: &Step, place: &Place, access: &Access) -> Result<Option<String>, String> {
        let address = place.asked();
        match step {
            Step::Client(name) | Step::Silent(name) | Step::Stranger(name) => {
                if !self.by_name.contains_key(name) {
                    let connected = match step {
                        Step::Stranger(_) => {
                            GrpcClient::open_by(address, access).await.map(|it| Connected::new(it, None))
                        }
                        _ => {
                            let connecting =
                                GrpcClient::connect_by(address, access, matches!(step, Step::Client(_))).await;
                            connecting.map(|(client, stream)| Connected::new(client, Some(stream)))
                        }
                    };
                    self.by_name.insert(name.clone(), connected.map_err(|error| failed("connection", &error))?);
                }
                self.current.clone_from(name);
                Ok(None)
            }
            Step::SetUp(about) => {
                let connected = self.connected()?;
                let client = connected.client.clone();
                *connected = Connected::new(client.clone(), Some(client.set_up(about, true)));
                let began = Instant::now();
                let check = Message::new("HealthCheckRequest", "{}");
                while client.ask(&check).await.is_ok_and(|it| it.is_refusal()) && began.elapsed() < KNOWN_LIMIT {
                    sleep(Duration::from_millis(20)).await;
                }
                Ok(None)
            }
            Step::Ask(text) => {
                let (kind, json) = text.split_once(' ').unwrap_or((text, "{}"));
                let answer = self.connected()?.client.ask(&Message::new(kind, place.fill(json))).await;
                answer.map(|it| Some(shown(&it))).map_err(|error| failed("answer", &error))
            }
            Step::Token(token) => {
                self.connected()?.client.show(token);
                Ok(None)
            }
            Step::Told(kind) => Ok(Some(self.told(kind).await?)),
            Step::Leave => {
                self.by_name.remove(&self.current);
                Ok(None)
            }
            Step::Tls => Ok(Some(if speaks_tls(address).await { "[TLS] goes on" } else { "[no TLS]" }.to_owned())),
            other => Err(format!("[{other:?} is no step of a gRPC client]")),
        }
    }

    fn connected(&mut self) -> Result<&mut Connected, String> {
        self.by_name.get_mut(&self.current).ok_or_else(|| "[no gRPC client is connected]".to_owned())
    }

    /// The last request of this type. Tandem tells every change at once and official servers some of them together, so
    /// only the last one is the same.
    async fn told(&mut self, kind: &str) -> Result<String, String> {
        let (mut last, mut deadline) = (None, Instant::now() + TOLD_LIMIT);
        if let Some((told, _)) = &mut self.connected()?.told {
            while let Ok(Some(message)) = timeout_at(deadline, told.recv()).await {
                if message.kind == kind {
                    (last, deadline) = (Some(message), Instant::now() + QUIET);
                }
            }
        }
        Ok(last.map_or_else(|| format!("[no {kind}]"), |it| shown(&it)))
    }
}

fn failed(what: &str, error: &tonic::Status) -> String {
    format!("[no {what}: {:?}]", error.code())
}

fn shown(message: &Message) -> String {
    match serde_json::from_slice::<Value>(&message.json) {
        Ok(json) => {
            let mut json = comparable(json);
            json.sort_all_objects();
            format!("[{}] {json}", message.kind)
        }
        Err(_) => format!("[{}] {}", message.kind, String::from_utf8_lossy(&message.json)),
    }
}

/// Replaces ids and times, which differ between any two servers, and the name that 3.x gives the field `allIPs`.
fn comparable(json: Value) -> Value {
    match json {
        Value::Object(fields) => {
            let field = |(name, value): (String, Value)| match name.as_str() {
                "connectionId" | "requestId" | "lastRefTime" | "lastModified" if value != 0 => (name, MASKED.into()),
                "allIps" => ("allIPs".to_owned(), value),
                _ => (name, comparable(value)),
            };
            Value::Object(fields.into_iter().map(field).collect())
        }
        Value::Array(values) => Value::Array(values.into_iter().map(comparable).collect()),
        other => other,
    }
}

/// Whether the port for gRPC clients continues a TLS handshake.
async fn speaks_tls(address: &str) -> bool {
    let greet = async {
        let mut stream = TcpStream::connect(grpc::address_of(address)?).await.ok()?;
        stream.write_all(&client_hello()).await.ok()?;
        let mut first = [0; 1];
        stream.read_exact(&mut first).await.ok()?;
        Some(first)
    };
    // The type of the record: a handshake.
    timeout(TLS_LIMIT, greet).await.ok().flatten() == Some([0x16])
}

/// A `ClientHello` of TLS 1.2 for `h2` (RFC 5246 §7.4.1.2).
fn client_hello() -> Vec<u8> {
    let with_length = |bytes: &[u8]| {
        let length = u16::try_from(bytes.len()).unwrap_or_default();
        [&length.to_be_bytes(), bytes].concat()
    };
    let extensions = [
        // Curve P-256, uncompressed points, ECDSA with SHA-256, and ALPN.
        [&[0, 10][..], &with_length(&[0, 2, 0, 23])].concat(),
        [&[0, 11][..], &with_length(&[1, 0])].concat(),
        [&[0, 13][..], &with_length(&[0, 2, 4, 3])].concat(),
        [&[0, 16][..], &with_length(&[0, 3, 2, b'h', b'2'])].concat(),
    ];
    // TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, no compression.
    let hello = [&[3, 3][..], &[7; 32], &[0], &with_length(&[0xc0, 0x2b]), &[1, 0], &with_length(&extensions.concat())]
        .concat();
    [&[0x16, 3, 1][..], &with_length(&[&[1, 0][..], &with_length(&hello)].concat())].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_shown_with_sorted_keys() {
        let message = Message::new("X", r#"{"b":{"d":1,"c":[{"z":1,"allIps":2}]},"a":null,"requestId":"7"}"#);
        assert_eq!(shown(&message), r#"[X] {"a":null,"b":{"c":[{"allIPs":2,"z":1}],"d":1},"requestId":"<masked>"}"#);
    }

    #[test]
    fn lengths_of_the_greeting_fit() {
        let bytes = client_hello();
        assert_eq!(usize::from(u16::from_be_bytes([bytes[3], bytes[4]])), bytes.len() - 5);
        assert_eq!(usize::from(u16::from_be_bytes([bytes[7], bytes[8]])), bytes.len() - 9);
    }
}
