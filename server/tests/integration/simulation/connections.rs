//! Clients that behave like official gRPC ones: they keep a connection, check it every 5 s, move to another node when it
//! fails, register again within 3 s, and deregister, close or lose their power.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use smol_str::format_smolstr;
use tandem_naming::model::Instance;
use tandem_naming_service::sessions::{Session, SessionEnd};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, timeout};

use super::checks::CLIENT_IP;
use super::connection_checks::{State, port, service_of};
use super::network::{Network, OUTSIDE};
use super::plan::Plan;

/// Time between two checks of a connection.
const CHECK: Duration = Duration::from_secs(5);
/// How long a client waits for a response.
const RESPONSE_MAX: Duration = Duration::from_secs(3);
/// A node drops a connection that says nothing for this long.
const SILENCE_MAX: Duration = Duration::from_secs(25);

#[derive(Debug, Clone)]
enum Request {
    Check,
    /// The answer to a probe.
    Answer,
    Register(Instance),
    Deregister(Instance),
}

type Message = (Request, oneshot::Sender<()>);

/// The client's end of a connection. Messages arrive in order, and wait while the way is cut. Dropping it closes it.
struct Link {
    node: usize,
    to_node: mpsc::UnboundedSender<Message>,
    /// Cleared when the client's host is gone, so that the node never learns of the end.
    has_power: Arc<AtomicBool>,
}

impl Link {
    /// `None` if the node does not take clients.
    fn open(network: &Arc<Network>, plan: &Plan, node: usize, client: usize) -> Option<Link> {
        let host = network.host(node).filter(|host| host.node.status.current().serves_clients())?;
        if host.process.is_paused() || network.is_cut(OUTSIDE, node) {
            return None;
        }
        let (to_node, mut sent) = mpsc::unbounded_channel::<Message>();
        let (arrive, arrived) = mpsc::unbounded_channel();
        let has_power = Arc::new(AtomicBool::new(true));
        let (wire, is_powered, delay_ms_max) = (Arc::clone(network), Arc::clone(&has_power), plan.delay_ms_max);
        network.spawn(async move {
            loop {
                let message = sent.recv().await;
                sleep(Duration::from_millis(wire.random(0..=delay_ms_max))).await;
                while wire.is_cut(OUTSIDE, node) {
                    sleep(Duration::from_millis(200)).await;
                }
                if !is_powered.load(Ordering::Relaxed) {
                    return std::future::pending().await;
                }
                if message.is_none_or(|message| arrive.send(message).is_err()) {
                    return;
                }
            }
        });
        let answers = to_node.downgrade();
        let probe = move || {
            if let Some(to_node) = answers.upgrade() {
                let _ = to_node.send((Request::Answer, oneshot::channel().0));
            }
        };
        let id = format_smolstr!("{}_{client}", network.random(0..u64::MAX));
        let session = host.process.within(|| host.node.sessions().open(id, probe));
        network.spawn(Arc::clone(&host.process).run(serve(session, arrived, client)));
        Some(Link { node, to_node, has_power })
    }

    async fn ask(&self, request: Request) -> bool {
        let (respond, response) = oneshot::channel();
        let is_sent = self.to_node.send((request, respond)).is_ok();
        is_sent && timeout(RESPONSE_MAX, response).await.is_ok_and(|response| response.is_ok())
    }
}

/// The node's end of a connection.
async fn serve(session: Arc<Session>, mut arrived: mpsc::UnboundedReceiver<Message>, client: usize) {
    while let Ok(Some((request, respond))) = timeout(SILENCE_MAX, arrived.recv()).await {
        session.heard();
        match request {
            Request::Check => {}
            Request::Answer => session.answered(),
            Request::Register(instance) => session.register(service_of(client), vec![instance]).await.unwrap(),
            Request::Deregister(instance) => session.deregister(service_of(client), Some(instance)).await,
        }
        let _ = respond.send(());
    }
    session.close(SessionEnd::Gone).await;
}

/// A connected client of a simulated cluster.
pub(super) struct Client {
    number: usize,
    plan: Plan,
    network: Arc<Network>,
    rng: SmallRng,
    link: Option<Link>,
    next_node: usize,
    /// A new value whenever the application starts.
    version: u64,
}

impl Client {
    pub(super) fn new(number: usize, plan: Plan, network: Arc<Network>) -> Self {
        let mut rng = SmallRng::seed_from_u64(network.random(0..u64::MAX));
        let next_node = rng.random_range(0..plan.nodes);
        Client { number, plan, network, rng, link: None, next_node, version: 0 }
    }

    /// Runs the client. The first one never leaves.
    pub(super) async fn run(mut self) {
        let stays = self.number == 0;
        self.pause(0, 2_000).await;
        while !self.network.is_calm() || stays {
            self.version += u64::from(!stays);
            self.register().await;
            let end = Instant::now() + Duration::from_millis(self.rng.random_range(1_000..=self.plan.stay_ms_max));
            while stays || self.network.is_calm() || Instant::now() < end {
                sleep(CHECK).await;
                if !self.ask(Request::Check).await {
                    self.pause(0, 3_000).await;
                    self.register().await;
                }
            }
            self.leave().await;
            self.pause(500, 15_000).await;
        }
    }

    /// Registers the address of the first client over a connection of its own, and gives it up again.
    pub(super) async fn pass_by(mut self) {
        while !self.network.is_calm() {
            self.link = Link::open(&self.network, &self.plan, self.rng.random_range(0..self.plan.nodes), self.number);
            let Some(link) = self.link.take() else {
                self.pause(500, 2_000).await;
                continue;
            };
            link.ask(Request::Register(self.instance())).await;
            self.pause(0, 4_000).await;
            if self.rng.random_bool(0.5) {
                link.ask(Request::Deregister(self.instance())).await;
            }
            drop(link);
            self.pause(2_000, 20_000).await;
        }
    }

    async fn leave(&mut self) {
        self.set(State::Unsure);
        let way = self.rng.random_range(0..10);
        let mut state = State::Gone;
        if way < 6 {
            while !self.ask(Request::Deregister(self.instance())).await {
                self.pause(100, 1_000).await;
            }
            state = self.link.as_ref().map_or(state, |link| State::Left { at: link.node });
        }
        if let Some(link) = self.link.take() {
            link.has_power.store(way != 9, Ordering::Relaxed);
        }
        self.set(state);
    }

    async fn register(&mut self) {
        self.set(State::Unsure);
        while !self.ask(Request::Register(self.instance())).await {
            self.pause(100, 1_000).await;
        }
        if let Some(link) = &self.link {
            self.set(State::Registered { at: link.node, version: self.version });
        }
    }

    /// Sends a request. After a failure the connection is closed, and the next request goes to another node.
    async fn ask(&mut self, request: Request) -> bool {
        if self.link.is_none() {
            self.next_node = (self.next_node + 1) % self.plan.nodes;
            self.link = Link::open(&self.network, &self.plan, self.next_node, self.number);
        }
        let Some(link) = &self.link else { return false };
        let is_write = !matches!(request, Request::Check);
        let is_answered = link.ask(request).await;
        if !is_answered {
            self.network.checks.connections.lost(self.number, is_write);
            self.link = None;
        }
        is_answered
    }

    fn instance(&self) -> Instance {
        let metadata = Some([("v".to_owned(), self.version.to_string())].into());
        Instance { ip: CLIENT_IP.into(), port: port(self.number), metadata, ..Instance::default() }
    }

    fn set(&self, state: State) {
        self.network.record(|| format!("connected client {}: {state:?}", self.number));
        self.network.checks.connections.set(self.number, state);
    }

    async fn pause(&mut self, least: u64, most: u64) {
        sleep(Duration::from_millis(self.rng.random_range(least..=most))).await;
    }
}
