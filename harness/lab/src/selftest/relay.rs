//! A relay between clients and one node, which plants a bug: all clients and checks see a server that has it.
//!
//! This file says what each [`Flaw`] does, for any protocol. `http` and `grpc` have the connections and messages.
//! Everything that a bug does not affect passes unchanged.

mod grpc;
mod http;

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use parking_lot::Mutex;
use tandem_client::grpc::address_of;
use tandem_client::{Access, Api, Protocol};
use tandem_targets::{Cluster, Node};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::bugs::Bug;
pub(super) use grpc::CLOSED;

/// How long the connection of a late request stays open. An instance that is registered over gRPC ends with it.
const LATE_CONNECTION: Duration = Duration::from_secs(3);

/// Number of attempts to find a free pair of HTTP and gRPC ports.
const PORT_ATTEMPTS: usize = 100;

/// A wrong behaviour of a node. Times are in ms.
#[derive(Debug, Clone, Copy)]
pub(super) enum Flaw {
    /// Answers with this status, over HTTP with this body, and does nothing.
    Pretend(u32, &'static str),
    /// Acknowledges the request at once, and executes it after this time.
    Postpone(u64),
    /// Executes the request, and once more after this time.
    Repeat(u64),
    /// Executes the request this many times before it answers.
    Toil(u32),
    /// Reads the second text where the request has the first.
    Misread(&'static str, &'static str),
    /// Writes the second text where a response or a gRPC push should have the first.
    Misreport(&'static str, &'static str),
    /// Repeats an answer to the same request until it is this old.
    Cache(u64),
    /// Notices the end of a gRPC connection only after this time.
    Linger(u64),
    /// A flaw with different forms over HTTP and gRPC.
    Either { v1: &'static Flaw, grpc: &'static Flaw },
}

/// A connection to the node in one protocol, and the handling of that protocol's messages.
trait Upstream: Sized + Send + 'static {
    const PROTOCOL: Protocol;
    type Request: Send + Sync;
    type Response: Clone + Send;

    /// Serves the connection of a client until it ends.
    fn pass(relay: Arc<Relay<Self>>, client: TcpStream) -> impl Future<Output = Result<()>> + Send;
    /// Connects to the node with this HTTP address.
    fn open(node: &str) -> impl Future<Output = Result<Self>> + Send;
    fn execute(&mut self, request: &Self::Request) -> impl Future<Output = Result<Self::Response>> + Send;
    /// The text by which bugs recognise a request.
    fn text(request: &Self::Request) -> String;
    /// A response that the node did not give.
    fn made_up(status: u32, body: &str) -> Self::Response;
    fn replace_in_request(request: &mut Self::Request, from: &str, to: &str);
    fn replace_in_response(response: &mut Self::Response, from: &str, to: &str);
}

/// The relays of a cluster; dropping the value ends them.
pub(super) type Relays = JoinSet<()>;

/// Puts a relay before every node. Returns the cluster that clients see, under another name. The returned cluster uses
/// `protocol`, and only that protocol has the bug. Every request takes `latency` longer than without relays.
///
/// # Errors
/// When no port can be opened.
pub(super) async fn behind_relays(
    cluster: &Cluster,
    name: &str,
    protocol: Protocol,
    bug: Option<&'static Bug>,
    latency: Duration,
) -> Result<(Cluster, Relays)> {
    let access = Arc::new(Access::new(Api { protocol, ..cluster.access().api().clone() }));
    let (mut nodes, mut relays) = (Vec::new(), Relays::new());
    for (position, node) in cluster.nodes.iter().enumerate() {
        let mut node = Node { access: access.clone(), ..node.clone() };
        let bug = bug.filter(|it| it.nodes.contains(&position));
        divert(&mut node, listeners().await?, bug, latency, &mut relays)?;
        nodes.push(node);
    }
    Ok((Cluster::of_running(name, nodes)?, relays))
}

/// Puts a relay before every node of a cluster in a network of its own, which can still take faults. A relay has the ports of
/// its node, at an address in `127.0.NUMBER.0/24`.
///
/// # Errors
/// When a port cannot be opened.
pub(super) async fn in_place(cluster: &mut Cluster, number: u8, bug: Option<&'static Bug>) -> Result<Relays> {
    let mut relays = Relays::new();
    for (position, node) in cluster.nodes.iter_mut().enumerate() {
        let port = node.address.parse::<SocketAddr>()?.port();
        let address = format!("127.0.{number}.{}:{port}", position + 1);
        let for_grpc = TcpListener::bind(address_of(&address).context("there is no gRPC port")?).await?;
        let bug = bug.filter(|it| it.nodes.contains(&position));
        divert(node, (TcpListener::bind(address).await?, for_grpc), bug, Duration::ZERO, &mut relays)?;
    }
    Ok(relays)
}

/// Relays the connections of these listeners to a node, and gives the node their address.
fn divert(
    node: &mut Node,
    (for_http, for_grpc): (TcpListener, TcpListener),
    bug: Option<&'static Bug>,
    latency: Duration,
    relays: &mut Relays,
) -> Result<()> {
    let address = for_http.local_addr()?.to_string();
    let bug_over = |protocol| bug.filter(|_| node.access.api().protocol == protocol);
    relays.spawn(Relay::<http::Http>::new(node, bug_over(Protocol::V1), latency).accept(for_http));
    relays.spawn(Relay::<grpc::Grpc>::new(node, bug_over(Protocol::Grpc), latency).accept(for_grpc));
    node.address = address;
    Ok(())
}

/// Opens an HTTP port, and the gRPC port that clients derive from it.
async fn listeners() -> Result<(TcpListener, TcpListener)> {
    for _ in 0..PORT_ATTEMPTS {
        let for_http = TcpListener::bind("127.0.0.1:0").await?;
        if let Some(address) = address_of(&for_http.local_addr()?.to_string())
            && let Ok(for_grpc) = TcpListener::bind(address).await
        {
            return Ok((for_http, for_grpc));
        }
    }
    bail!("no free pair of ports for a relay")
}

struct Relay<U: Upstream> {
    /// `host:port` of the node's HTTP API.
    node: String,
    bug: Option<&'static Bug>,
    latency: Duration,
    /// When the first message arrived that the bug is about.
    first: OnceLock<Instant>,
    /// Responses by the text of the request, with their times.
    cache: Mutex<HashMap<String, (Instant, U::Response)>>,
}

impl<U: Upstream> Relay<U> {
    fn new(node: &Node, bug: Option<&'static Bug>, latency: Duration) -> Arc<Self> {
        Arc::new(Self { node: node.address.clone(), bug, latency, first: OnceLock::new(), cache: Mutex::default() })
    }

    async fn accept(self: Arc<Self>, listener: TcpListener) {
        let mut connections = JoinSet::new();
        loop {
            let accepted = tokio::select! {
                accepted = listener.accept() => accepted,
                // Remove finished connections from the set.
                Some(_) = connections.join_next(), if !connections.is_empty() => continue,
            };
            let Ok((client, _)) = accepted else { continue };
            let _ = client.set_nodelay(true);
            // A failure closes the connection, which tells the client.
            connections.spawn(U::pass(self.clone(), client));
        }
    }

    async fn answer(&self, node: &mut U, mut request: U::Request) -> Result<U::Response> {
        sleep(self.latency).await;
        let text = U::text(&request);
        match self.flaw(&text) {
            None | Some(Flaw::Linger(_) | Flaw::Either { .. }) => node.execute(&request).await,
            Some(Flaw::Pretend(status, body)) => Ok(U::made_up(status, body)),
            Some(Flaw::Postpone(after)) => {
                self.execute_later(request, after);
                Ok(U::made_up(200, "ok"))
            }
            Some(Flaw::Repeat(after)) => {
                let answer = node.execute(&request).await;
                self.execute_later(request, after);
                answer
            }
            Some(Flaw::Toil(times)) => {
                for _ in 1..times {
                    node.execute(&request).await?;
                }
                node.execute(&request).await
            }
            Some(Flaw::Misread(said, read)) => {
                U::replace_in_request(&mut request, said, read);
                node.execute(&request).await
            }
            Some(Flaw::Misreport(meant, said)) => {
                let mut answer = node.execute(&request).await?;
                U::replace_in_response(&mut answer, meant, said);
                Ok(answer)
            }
            Some(Flaw::Cache(age)) => {
                let age = Duration::from_millis(age);
                let known = self.cache.lock().get(&text).filter(|it| it.0.elapsed() < age).map(|it| it.1.clone());
                if let Some(answer) = known {
                    return Ok(answer);
                }
                let answer = node.execute(&request).await?;
                self.cache.lock().insert(text, (Instant::now(), answer.clone()));
                Ok(answer)
            }
        }
    }

    /// The flaw that the node has now, in its treatment of the message with this text.
    fn flaw(&self, text: &str) -> Option<Flaw> {
        let bug = self.bug?;
        bug.operation.texts(U::PROTOCOL).ok()?.iter().all(|it| text.contains(it)).then_some(())?;
        let since = self.first.get_or_init(Instant::now).elapsed().as_millis() as u64;
        bug.when.contains(&since).then_some(match bug.flaw {
            Flaw::Either { grpc, .. } if U::PROTOCOL == Protocol::Grpc => *grpc,
            Flaw::Either { v1, .. } => *v1,
            flaw => flaw,
        })
    }

    fn execute_later(&self, request: U::Request, after: u64) {
        let address = self.node.clone();
        tokio::spawn(async move {
            sleep(Duration::from_millis(after)).await;
            let mut node = U::open(&address).await?;
            node.execute(&request).await?;
            sleep(LATE_CONNECTION).await;
            anyhow::Ok(())
        });
    }
}

fn replaced(bytes: &[u8], from: &str, to: &str) -> Vec<u8> {
    String::from_utf8_lossy(bytes).replace(from, to).into_bytes()
}
