//! The simulated network: how long requests take, and which of them are lost.

use std::collections::{BTreeMap, HashMap};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::SocketAddr;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use rand::distr::uniform::{SampleRange, SampleUniform};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use tandem_common::peers::transport::{AnswerBody, Call, PeerError};
use tandem_common::simulation::{self, Answer, Process, Scheduler, elapsed_ms};
use tandem_http_api::route::Router;
use tandem_http_api::{pipeline, routes};
use tandem_http_server::connection::head::Head;
use tandem_http_server::response::Response;
use tandem_nacos2::MemberProtocol;
use tandem_node::Node;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use super::checks::Checks;
use super::plan::Plan;

/// The node number of clients.
pub(super) const OUTSIDE: usize = usize::MAX;
/// The port of the first node.
pub(super) const FIRST_PORT: u16 = 9_001;

/// A running node, as other nodes can reach it.
#[derive(Clone)]
pub(super) struct Host {
    pub(super) process: Arc<Process>,
    pub(super) node: Arc<Node>,
    /// Set when it serves the port for members of Nacos 2.x.
    pub(super) protocol: Arc<OnceLock<Arc<MemberProtocol>>>,
}

/// The network of one world.
pub(super) struct Network {
    plan: Plan,
    router: Router,
    pub(super) checks: Checks,
    pub(super) scheduler: Arc<Scheduler>,
    state: Mutex<State>,
}

struct State {
    rng: SmallRng,
    hosts: BTreeMap<usize, Host>,
    /// Connections that are cut, by sender and receiver, with the number of faults that cut them.
    cut: HashMap<(usize, usize), u32>,
    /// Calls that are lost, by port, caller and receiver. Calls in the other direction get their answers.
    cut_ports: Vec<(Port, usize, usize)>,
    cuts: u64,
    /// Additional delay of the requests and answers of a node, ms.
    slow: HashMap<usize, u64>,
    calm: bool,
    /// Nodes that receive no replication messages.
    without_replication: Vec<usize>,
    requests: u64,
    /// A digest of all events and their times.
    trace: DefaultHasher,
    log: Option<Vec<String>>,
}

/// A port that members call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Port {
    Http,
    Raft,
}

/// The fate of a message in one direction.
enum Fate {
    Takes(Duration),
    /// No answer ever arrives.
    Silent,
    /// The connection breaks.
    Breaks,
}

impl Network {
    pub(super) fn new(plan: Plan, seed: u64, keeps_log: bool) -> Arc<Self> {
        Arc::new(Network {
            router: Router::new(routes::all()),
            checks: Checks::new(&plan),
            scheduler: Arc::new(Scheduler::new(seed)),
            plan,
            state: Mutex::new(State {
                rng: SmallRng::seed_from_u64(seed),
                hosts: BTreeMap::new(),
                cut: HashMap::new(),
                cut_ports: Vec::new(),
                cuts: 0,
                slow: HashMap::new(),
                calm: false,
                without_replication: Vec::new(),
                requests: 0,
                trace: DefaultHasher::new(),
                log: keeps_log.then(Vec::new),
            }),
        })
    }

    pub(super) fn random<T: SampleUniform>(&self, range: impl SampleRange<T>) -> T {
        self.state.lock().rng.random_range(range)
    }

    /// Runs a task that belongs to no node. A panic is a violation, which tokio would hide.
    pub(super) fn spawn(self: &Arc<Self>, work: impl Future<Output = ()> + Send + 'static) {
        let network = Arc::clone(self);
        tokio::spawn(async move {
            if AssertUnwindSafe(work).catch_unwind().await.is_err() {
                network.checks.violated("a panic outside of any node".to_owned());
            }
        });
    }

    /// Logs an event that is part of the digest.
    pub(super) fn record(&self, what: impl FnOnce() -> String) {
        let mut state = self.state.lock();
        let text = format!("{:>7} {}", elapsed_ms(), what());
        text.hash(&mut state.trace);
        if let Some(log) = &mut state.log {
            log.push(text);
        }
    }

    /// Logs a text that is not part of the digest, because it contains random names of the nodes.
    fn note(&self, what: impl FnOnce() -> String) {
        if let Some(log) = &mut self.state.lock().log {
            log.push(format!("{:>7} {}", elapsed_ms(), what()));
        }
    }

    pub(super) fn log(&self) -> Vec<String> {
        self.state.lock().log.clone().unwrap_or_default()
    }

    /// The number of requests, and the digest of all events.
    pub(super) fn summary(&self) -> (u64, u64) {
        let state = self.state.lock();
        (state.requests, state.trace.finish())
    }

    pub(super) fn open(&self, node: usize, host: Host) {
        self.state.lock().hosts.insert(node, host);
    }

    /// Removes a node from the network.
    pub(super) fn close(&self, node: usize) -> Option<Host> {
        self.state.lock().hosts.remove(&node)
    }

    pub(super) fn host(&self, node: usize) -> Option<Host> {
        self.state.lock().hosts.get(&node).cloned()
    }

    pub(super) fn cut(&self, from: usize, to: usize) {
        let mut state = self.state.lock();
        *state.cut.entry((from, to)).or_default() += 1;
        state.cuts += 1;
    }

    /// Begins or ends the loss of the calls to one port.
    pub(super) fn cut_port(&self, cut: (Port, usize, usize), begins: bool) {
        let mut state = self.state.lock();
        if begins {
            state.cut_ports.push(cut);
            state.cuts += 1;
        } else if let Some(position) = state.cut_ports.iter().position(|it| *it == cut) {
            state.cut_ports.remove(position);
        }
    }

    pub(super) fn is_port_cut(&self, port: Port, from: usize, to: usize) -> bool {
        self.state.lock().cut_ports.contains(&(port, from, to))
    }

    /// Whether a call to the Raft port gets no answer.
    pub(super) fn is_raft_cut(&self, from: usize, to: usize) -> bool {
        self.is_port_cut(Port::Raft, from, to) || self.is_cut(from, to) || self.is_cut(to, from)
    }

    /// Number of cuts so far.
    pub(super) fn cuts(&self) -> u64 {
        self.state.lock().cuts
    }

    pub(super) fn mend(&self, from: usize, to: usize) {
        let mut state = self.state.lock();
        if let Some(count) = state.cut.get_mut(&(from, to)) {
            *count = count.saturating_sub(1);
        }
    }

    pub(super) fn slow(&self, node: usize, ms: u64) {
        self.state.lock().slow.insert(node, ms);
    }

    /// Ends all losses and cuts.
    pub(super) fn calm(&self) {
        let mut state = self.state.lock();
        state.calm = true;
        state.cut.clear();
        state.cut_ports.clear();
        state.slow.clear();
    }

    /// Drops replication messages to these nodes only, from now on.
    pub(super) fn drop_replication_to(&self, nodes: Vec<usize>) {
        self.state.lock().without_replication = nodes;
    }

    pub(super) fn is_cut(&self, from: usize, to: usize) -> bool {
        self.state.lock().cut.get(&(from, to)).is_some_and(|count| *count > 0)
    }

    pub(super) fn is_calm(&self) -> bool {
        self.state.lock().calm
    }

    pub(super) fn is_slow(&self, node: usize) -> bool {
        self.state.lock().slow.get(&node).is_some_and(|ms| *ms > 0)
    }

    fn draw_call(&self, from: usize, to: usize) -> Fate {
        if self.is_port_cut(Port::Http, from, to) { Fate::Silent } else { self.draw(from, to) }
    }

    fn draw(&self, from: usize, to: usize) -> Fate {
        let cut = self.is_cut(from, to);
        let mut state = self.state.lock();
        let slow = [from, to].iter().filter_map(|node| state.slow.get(node)).max().copied().unwrap_or_default();
        let (calm, rng) = (state.calm, &mut state.rng);
        let chance = rng.random_range(0..1000);
        let most = match rng.random_range(0..1000) < self.plan.late && !calm {
            true => self.plan.late_ms_max,
            false => self.plan.delay_ms_max,
        };
        let takes = Duration::from_micros(rng.random_range(100..=most * 1000)) + Duration::from_millis(slow);
        if cut || !calm && chance < self.plan.lost {
            Fate::Silent
        } else if !calm && chance < self.plan.lost + self.plan.broken {
            Fate::Breaks
        } else {
            Fate::Takes(takes)
        }
    }

    /// Connects without sending anything.
    pub(super) async fn reach(&self, from: usize, address: &str, limit: Duration) -> Result<(), PeerError> {
        let to = index(address).ok_or(PeerError::Refused)?;
        let connecting = async {
            match (self.draw_call(from, to), self.is_cut(to, from)) {
                (Fate::Takes(takes), false) => sleep(takes).await,
                _ => std::future::pending().await,
            }
        };
        timeout(limit, connecting).await.map_err(|_| PeerError::ConnectTimeout)?;
        self.host(to).map(drop).ok_or(PeerError::Refused)
    }

    /// Sends a call, which continues when the caller stops waiting. The future is boxed, because the answer may need
    /// further calls.
    pub(super) fn call(self: &Arc<Self>, from: usize, call: Call, connect_timeout: Duration) -> BoxFuture<'_, Answer> {
        async move {
            let (answer, answered) = oneshot::channel();
            self.spawn(Arc::clone(self).travel(from, call, connect_timeout, answer));
            match answered.await {
                Ok(answer) => answer,
                // There is no answer, however long the caller waits.
                Err(_) => std::future::pending().await,
            }
        }
        .boxed()
    }

    async fn travel(self: Arc<Self>, from: usize, call: Call, connect: Duration, mut answer: oneshot::Sender<Answer>) {
        let Some(to) = index(authority(&call.url)) else { return };
        let number = self.number();
        let open = self.checks.begins(&call);
        if self.state.lock().without_replication.contains(&to) && call.url.contains("/distro/") {
            return drop(answer.send(Err(broken())));
        }
        match self.draw_call(from, to) {
            Fate::Takes(takes) => sleep(takes).await,
            Fate::Breaks => return drop(answer.send(Err(broken()))),
            // On a kept connection the request is lost without an error. A new connection cannot be made.
            Fate::Silent if self.random(0..2) == 0 => return answer.closed().await,
            Fate::Silent => {
                sleep(connect).await;
                return drop(answer.send(Err(PeerError::ConnectTimeout)));
            }
        }
        if self.is_cut(from, to) {
            return answer.closed().await;
        }
        let Some(host) = self.host(to) else {
            return drop(answer.send(Err(PeerError::Refused)));
        };
        let Some(done) = self.serve(from, to, number, &host, &call, &mut answer).await else {
            return drop(answer.send(Err(broken())));
        };
        let others: Vec<Host> = {
            let state = self.state.lock();
            state.hosts.iter().filter(|(other, _)| **other != to).map(|(_, host)| host.clone()).collect()
        };
        self.checks.ended((from, &call), &open, (to, &host.node), done.status().as_u16(), &others);
        drop(open);
        match self.draw(to, from) {
            Fate::Takes(takes) => sleep(takes).await,
            Fate::Breaks => return drop(answer.send(Err(broken()))),
            Fate::Silent => return answer.closed().await,
        }
        match self.is_cut(to, from) {
            true => answer.closed().await,
            false => drop(answer.send(Ok(done))),
        }
    }

    fn number(&self) -> u64 {
        let mut state = self.state.lock();
        state.requests += 1;
        state.requests
    }

    /// Lets the node answer. Returns `None` if the connection broke.
    async fn serve(
        self: &Arc<Self>,
        from: usize,
        to: usize,
        number: u64,
        host: &Host,
        call: &Call,
        answer: &mut oneshot::Sender<Answer>,
    ) -> Option<http::Response<AnswerBody>> {
        let path = call.url.splitn(4, '/').nth(3).unwrap_or_default();
        let mut headers = call.headers.clone();
        headers.entry("host").or_insert(http::HeaderValue::from_static("node"));
        let head = Head::new(call.method.clone(), &format!("/{path}"), headers.iter().collect());
        self.record(|| format!("#{number} {} > {to}: {} /{path}", name(from), call.method));
        let is_list = ["/distro/datum", "/tandem/changes", "/tandem/client", "members/Distro"]
            .iter()
            .any(|part| path.contains(part));
        if is_list {
            self.note(|| format!("#{number} takes {}", in_short(&call.body)));
        }
        let (node, body) = (Arc::clone(&host.node), call.body.clone());
        let network = Arc::clone(self);
        let peer = SocketAddr::from(([127, 0, 0, 1], 40_000));
        let (kind, protocol) = (path.strip_prefix("members/").map(str::to_owned), host.protocol.get().cloned());
        let work = async move {
            match (kind, protocol) {
                (None, _) => pipeline::handle(&node, &network.router, head, body, peer).await,
                (Some(kind), Some(protocol)) => Response::text(protocol.respond(&kind, &body)),
                (Some(_), None) => Response { status: 503, ..Response::default() },
            }
        };
        let mut handling = tokio::spawn(Arc::clone(&host.process).run(work));
        let hang_up = async {
            match self.plan.hang_ups {
                true => answer.closed().await,
                false => std::future::pending().await,
            }
        };
        let response = tokio::select! {
            biased;
            response = &mut handling => response.unwrap_or_else(|panic| std::panic::resume_unwind(panic.into_panic())),
            () = host.process.died.cancelled() => return None,
            () = hang_up => {
                handling.abort();
                self.record(|| format!("#{number} hung up"));
                return None;
            }
        };
        self.record(|| format!("#{number} {} {}", response.status, response.body.len()));
        if is_list {
            self.note(|| format!("#{number} gives {}", in_short(&response.body)));
        }
        let mut answer = http::Response::new(AnswerBody::Whole(response.body));
        *answer.status_mut() = http::StatusCode::from_u16(response.status).ok()?;
        Some(answer)
    }
}

/// The network, as the processes of the nodes use it.
pub(super) struct Connected(pub(super) Arc<Network>);

impl simulation::Network for Connected {
    fn call(&self, from: usize, call: Call, connect_timeout: Duration) -> BoxFuture<'_, Answer> {
        self.0.call(from, call, connect_timeout)
    }

    fn reach<'a>(&'a self, from: usize, address: &'a str, limit: Duration) -> BoxFuture<'a, Result<(), PeerError>> {
        self.0.reach(from, address, limit).boxed()
    }

    fn jitter(&self) -> f64 {
        self.0.random(0.8..1.2)
    }

    fn panicked(&self, node: usize) {
        self.0.checks.violated(format!("a panic at node {node}"));
    }
}

/// A body without the parts that are the same in all bodies.
fn in_short(body: &[u8]) -> String {
    let text = String::from_utf8_lossy(body);
    let same = [
        "\"weight\":1.0,",
        "\"enabled\":true,",
        "\"ephemeral\":true,",
        "\"clusterName\":\"DEFAULT\",",
        "\"marked\":false,",
        "\"app\":\"DEFAULT\",",
        "\"instanceHeartBeatInterval\":5000,",
        "\"instanceHeartBeatTimeOut\":15000,",
        "\"ipDeleteTimeout\":30000",
        "\"ip\":\"10.0.0.1\",",
    ];
    same.into_iter().fold(text.into_owned(), |text, part| text.replace(part, ""))
}

fn broken() -> PeerError {
    PeerError::Transport("connection reset".to_owned())
}

fn name(node: usize) -> String {
    if node == OUTSIDE { "client".to_owned() } else { node.to_string() }
}

fn authority(url: &str) -> &str {
    url.trim_start_matches("http://").split('/').next().unwrap_or_default()
}

/// The node with this address.
pub(super) fn index(address: &str) -> Option<usize> {
    let port: u16 = address.rsplit_once(':')?.1.parse().ok()?;
    port.checked_sub(FIRST_PORT).map(usize::from)
}

/// The address of a node.
pub(super) fn address(node: usize) -> String {
    format!("127.0.0.1:{}", usize::from(FIRST_PORT) + node)
}
