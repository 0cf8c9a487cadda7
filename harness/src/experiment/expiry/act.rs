//! Changes the instances under observation: stops and resumes heartbeats, closes and opens ports.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use rand::RngExt as _;
use rand::rngs::StdRng;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tokio::time::sleep;

use super::board::{Board, Group, Subject};
use super::track::State;
use super::window::{Moment, Via};
use crate::client::{Api, Call, NacosClient};

/// Period over which last heartbeats are spread. It covers two server checks of a service, so that every phase of the
/// check occurs.
const STAGGER: Duration = Duration::from_secs(10);

/// Longest pause between two heartbeats of a live instance; official clients send one every 5 s.
const BEAT_PAUSE_MAX: Duration = Duration::from_secs(4);

/// Minimum time from the registration to the last heartbeat. Official Nacos acknowledges a registration before the
/// instance is in its registry, on a busy machine long before.
const SETTLED: Duration = Duration::from_secs(3);

/// Attempts per request, and the pause before a retry of a heartbeat and of a persistent write.
const TRIES: usize = 5;
const BEAT_RETRY: Duration = Duration::from_millis(200);
const WRITE_RETRY: Duration = Duration::from_secs(1);

/// How long to wait for the push of "unhealthy" before heartbeats resume; official nodes push after a second.
const PUSHED: Duration = Duration::from_millis(2500);

/// Time after the last heartbeat within which a revived instance must be unhealthy everywhere; it would be removed soon
/// after.
const REVIVE_BEFORE: Duration = Duration::from_secs(29);

/// Time from the first check until the server checks once a second (health-and-push.md §4.1: up to 7 s, then 5 s
/// shrinking by a quarter each time).
const STEADY: Duration = Duration::from_secs(24);

/// Period over which the closing of ports is spread.
const CLOSE_STAGGER: Duration = Duration::from_secs(3);

/// Minimum time a port stays closed.
const CLOSED: Duration = Duration::from_secs(8);

/// How long to wait until the servers notice a closed port.
const NOTICED: Duration = Duration::from_secs(12);

/// How long to wait until the servers notice an opened port.
const RECOVERED: Duration = Duration::from_secs(25);

/// Pause between two reads of the board.
const LOOK: Duration = Duration::from_millis(20);

/// The random choices for one instance, drawn before anything happens so that every target gets the same choices.
#[derive(Debug, Clone, Copy)]
pub(super) struct Draw {
    /// Pause before the registration.
    begin: Duration,
    /// Position of the last heartbeat within the stagger period, 0 to 1.
    stop: f64,
    /// Pause before heartbeats resume.
    pause: Duration,
    /// Node of the first request; each further request goes to the next node.
    node: usize,
}

impl Draw {
    pub(super) fn of(random: &mut StdRng, nodes: usize) -> Self {
        Self {
            begin: Duration::from_millis(random.random_range(0..1000)),
            stop: random.random_range(0.0..1.0),
            pause: Duration::from_millis(random.random_range(0..500)),
            node: random.random_range(0..nodes.max(1)),
        }
    }
}

/// The nodes in round-robin order.
struct Nodes {
    clients: Arc<[Arc<NacosClient>]>,
    next: usize,
}

impl Nodes {
    /// The requests for all nodes.
    fn api(&self) -> Result<&Api> {
        self.clients.first().map(|it| it.api()).context("a cluster without nodes")
    }

    fn next(&mut self) -> Result<&NacosClient> {
        self.next += 1;
        let at = self.next.checked_rem(self.clients.len()).context("a cluster without nodes")?;
        self.clients.get(at).map(Arc::as_ref).context("a cluster without nodes")
    }
}

/// Executes the plan of a subject's group. Errors are reported to the board.
pub(super) async fn act(board: Arc<Board>, clients: Arc<[Arc<NacosClient>]>, index: usize, draw: Draw) {
    let Some(subject) = board.subjects.get(index).cloned() else { return };
    let nodes = Nodes { clients, next: draw.node };
    let done = match subject.group {
        Group::Default | Group::Own | Group::Revived => beats(&board, nodes, index, &subject, draw).await,
        Group::Checked => ports(&board, nodes, index, &subject, draw).await,
    };
    if let Err(error) = done {
        board.problem(format!("{}, {}: {error:#}", subject.group.name(), subject.instance.ip));
    }
}

async fn beats(board: &Board, mut nodes: Nodes, index: usize, subject: &Subject, draw: Draw) -> Result<()> {
    sleep(draw.begin).await;
    nodes.next()?.register(&subject.instance).await?;
    let registered = board.now();
    // Revived instances need the most time, so their last heartbeats are spread less.
    let spread = if subject.group == Group::Revived { STAGGER / 3 } else { STAGGER };
    let until = registered + SETTLED + spread.mul_f64(draw.stop);
    let pause = BEAT_PAUSE_MAX.min(subject.group.timeouts().0 / 3);
    loop {
        let left = until.saturating_sub(board.now());
        sleep(left.min(pause)).await;
        if left <= pause {
            break;
        }
        // A failed heartbeat does not matter, because another follows.
        let _ = nodes.next()?.beat_light(&subject.instance).await;
    }
    let sent = beat(board, &mut nodes, subject).await.context("the last beat")?;
    if subject.group != Group::Revived {
        board.begins(index, subject.group.moments(), sent);
        return Ok(());
    }
    let everywhere = wait(board, index, &nodes, Via::Read, State::Unhealthy, sent + REVIVE_BEFORE).await;
    anyhow::ensure!(everywhere, "not unhealthy on every node before it was removed");
    wait(board, index, &nodes, Via::Push, State::Unhealthy, (board.now() + PUSHED).min(sent + REVIVE_BEFORE)).await;
    sleep(draw.pause).await;
    let sent = beat(board, &mut nodes, subject).await.context("the beat that comes again")?;
    board.begins(index, &[Moment::HealthyAgain], sent);
    Ok(())
}

/// Repeats a refused call at the next node. Returns the time of sending the acknowledged one.
async fn acknowledged(board: &Board, nodes: &mut Nodes, call: &Call, pause: Duration) -> Result<Duration> {
    let mut tries = 0;
    loop {
        let sent = board.now();
        tries += 1;
        match nodes.next()?.send(call).await {
            Ok(_) => return Ok(sent),
            Err(error) if tries == TRIES => return Err(error.into()),
            Err(_) => sleep(pause).await,
        }
    }
}

/// Sends a heartbeat until it is acknowledged. Refused heartbeats changed nothing.
async fn beat(board: &Board, nodes: &mut Nodes, subject: &Subject) -> Result<Duration> {
    let call = nodes.api()?.heartbeat(&subject.instance)?;
    acknowledged(board, nodes, &call, BEAT_RETRY).await
}

/// An open TCP port, closed when dropped.
struct OpenPort(JoinHandle<()>);

impl OpenPort {
    async fn listen(address: &str) -> Result<Self> {
        let listener = TcpListener::bind(address).await.with_context(|| format!("listening on {address}"))?;
        Ok(Self(tokio::spawn(async move {
            // A checker keeps its connection until its next check.
            let mut _held = None;
            while let Ok((stream, _)) = listener.accept().await {
                _held = Some(stream);
            }
        })))
    }

    /// Closes the port before returning.
    async fn close(mut self) {
        self.0.abort();
        let _ = (&mut self.0).await;
    }
}

impl Drop for OpenPort {
    fn drop(&mut self) {
        self.0.abort();
    }
}

async fn ports(board: &Board, mut nodes: Nodes, index: usize, subject: &Subject, draw: Draw) -> Result<()> {
    let instance = &subject.instance;
    let address = format!("{}:{}", instance.ip, instance.port);
    let port = OpenPort::listen(&address).await?;
    sleep(draw.begin).await;
    // An official cluster refuses some of many concurrent writes, and accepts them on retry.
    let api = nodes.api()?;
    let register = api.scoped(Call::register_checked(&api.context, instance, &cluster(index))?)?;
    acknowledged(board, &mut nodes, &register, WRITE_RETRY).await?;
    sleep(STEADY + CLOSE_STAGGER.mul_f64(draw.stop)).await;
    let healthy = wait(board, index, &nodes, Via::Read, State::Healthy, board.now() + NOTICED).await;
    anyhow::ensure!(healthy, "not healthy on every node with its port open");
    let sent = board.now();
    port.close().await;
    board.begins(index, &[Moment::PortClosed], sent);
    let reopen = board.now() + CLOSED;
    if !wait(board, index, &nodes, Via::Read, State::Unhealthy, sent + NOTICED).await {
        return Ok(());
    }
    sleep(reopen.saturating_sub(board.now())).await;
    let sent = board.now();
    let port = OpenPort::listen(&address).await?;
    board.begins(index, &[Moment::PortOpened], sent);
    wait(board, index, &nodes, Via::Read, State::Healthy, sent + RECOVERED).await;
    port.close().await;
    Ok(())
}

/// Cluster name of a checked instance. Each instance has its own cluster, because one task checks all instances of a
/// cluster, and a failing instance slows the checks of all (health-and-push.md §4.1).
pub(super) fn cluster(index: usize) -> String {
    format!("c{index}")
}

/// Waits until the observers of every node have seen a state. Returns whether they did in time.
async fn wait(board: &Board, index: usize, nodes: &Nodes, via: Via, state: State, until: Duration) -> bool {
    loop {
        if (0..nodes.clients.len()).all(|node| board.state(index, node, via) == Some(state)) {
            return true;
        }
        if board.now() >= until {
            return false;
        }
        sleep(LOOK).await;
    }
}
