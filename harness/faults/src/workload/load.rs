//! Simulated clients. Each owns one instance and behaves like the official Java client 1.4.1
//! (`compat/spec/health-and-push.md` §6.1).
//!
//! Every call begins at a random server of the list and tries each server once, until a server acknowledges it. The
//! first heartbeat comes one interval after the registration. Heartbeats carry the whole instance until an answer
//! allows the light form. An answer of 20404 makes the client register at once. If no server accepts a registration,
//! the client does not retry it before the next heartbeat, like the official client.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use serde::Deserialize;
use tandem_client::call::Expect;
use tandem_client::{Call, ClientError};
use tandem_results::history::{Ended, Event, Op, OpKind, Recorder};
use tandem_results::stats::derived_seed;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use super::Population;
use super::connected::Connected;
use super::ring::{self, Server};

/// Interval of heartbeats until a server sets another one.
const BEAT_INTERVAL: Duration = Duration::from_secs(5);

/// Shortest interval that a client accepts, so that a wrong answer cannot cause a flood of heartbeats.
const BEAT_INTERVAL_MIN: Duration = Duration::from_millis(500);

/// Limit for the number of clients, as a multiple of the planned population.
const CROWD_FACTOR: usize = 3;

/// The clients of a run, each with one instance.
#[derive(Debug)]
pub(crate) struct Load {
    /// Server lists. Column `c`, which has the instances `c × services` to `(c + 1) × services - 1`, uses list
    /// `c % lists`.
    pub(crate) lists: Vec<Arc<[Server]>>,
    /// Context path of the servers.
    pub(crate) context: String,
    pub(crate) population: Population,
    pub(crate) recorder: Arc<Recorder>,
    /// Number of instances that stay to the end; they are the first ones.
    pub(crate) residents: u32,
    /// Registrations per second while the permanent instances are registered.
    pub(crate) fill_rate: u32,
    /// Registrations per second afterwards.
    pub(crate) rate: u32,
    /// How long the later instances stay.
    pub(crate) stay: Stay,
    /// Whether the clients speak gRPC.
    pub(crate) is_grpc: bool,
    /// Whether the clients of every second column speak HTTP all the same.
    pub(crate) has_http_clients: bool,
    /// Whether each gRPC client subscribes to the service of its instance.
    pub(crate) subscribes: bool,
    /// Position in the lists of the server that all gRPC clients connect to first. By default, they spread evenly.
    pub(crate) grpc_at: Option<usize>,
    /// The host of the last quarter of the instances that stay, if that has its own network.
    pub(crate) second_host: Option<SecondHost>,
    pub(crate) seed: u64,
    /// Once this is set, no client starts or stops.
    pub(crate) calm: AtomicBool,
    /// Ends all clients.
    pub(crate) over: CancellationToken,
    /// Instances that were acknowledged and still have a client.
    pub(crate) live: Mutex<BTreeSet<u32>>,
}

/// A host whose gRPC clients end when it has lost its network.
#[derive(Debug)]
pub(crate) struct SecondHost {
    pub(crate) address: IpAddr,
    pub(crate) is_cut: CancellationToken,
}

/// How long temporary clients stay, and how they end.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Stay {
    pub(crate) lifetime: Duration,
    /// One in this many temporary clients is killed without deregistering; 0 for none.
    pub(crate) dies: u32,
    /// Whether the connection of a killed gRPC client stays open.
    pub(crate) hangs: bool,
}

impl Load {
    /// Starts clients on schedule until the load is calm, then waits for the end.
    pub(crate) async fn run(self: Arc<Self>) {
        let began = Instant::now();
        let crowd = (self.residents as usize + (self.stay.lifetime.as_secs_f64() * f64::from(self.rate)) as usize)
            .saturating_mul(CROWD_FACTOR);
        let mut clients = JoinSet::new();
        for index in 0..u32::MAX {
            let Some(due) = self.due(index).map(|after| began + after) else { break };
            tokio::select! {
                () = sleep_until(due) => {}
                () = self.over.cancelled() => break,
            }
            if self.calm.load(Ordering::Relaxed) {
                break;
            }
            while clients.try_join_next().is_some() {}
            if clients.len() >= crowd {
                self.recorder.add(Event::Unsent { due: self.recorder.at(due) });
                continue;
            }
            let column = (index / self.population.services().max(1)) as usize;
            if self.is_grpc && (!self.has_http_clients || column.is_multiple_of(2)) {
                // Each service gets clients at every server.
                let first = self.grpc_at.unwrap_or(column);
                clients.spawn(Connected::new(self.clone(), index, self.servers_of(index), due).live(first));
            } else {
                clients.spawn(Client::new(self.clone(), index, due).live(due));
            }
        }
        self.over.cancelled().await;
        // Clients record the result of a call in progress, so all end within one call.
        while clients.join_next().await.is_some() {}
    }

    /// The servers that the client of an instance knows.
    fn servers_of(&self, index: u32) -> Arc<[Server]> {
        let column = (index / self.population.services().max(1)) as usize;
        let list = column.checked_rem(self.lists.len()).and_then(|at| self.lists.get(at));
        let list = list.cloned().unwrap_or_else(|| Arc::new([]));
        let Some(host) = self.second_host_of(index) else { return list };
        list.iter().map(|(node, client)| (*node, Arc::new(client.coming_from(host.address)))).collect()
    }

    /// The second host, if the client of an instance runs there.
    pub(super) fn second_host_of(&self, index: u32) -> Option<&SecondHost> {
        self.second_host.as_ref().filter(|_| (self.residents * 3 / 4..self.residents).contains(&index))
    }

    /// When the client of an instance stops, if ever, and whether it is then killed instead of deregistering.
    pub(super) fn end_of(&self, index: u32, due: Instant) -> (Option<Instant>, bool) {
        let leaver = index.checked_sub(self.residents);
        (leaver.map(|_| due + self.stay.lifetime), leaver.and_then(|it| it.checked_rem(self.stay.dies)) == Some(0))
    }

    /// Time until the permanent instances are registered.
    pub(crate) fn fill(&self) -> Duration {
        Duration::from_secs_f64(f64::from(self.residents) / f64::from(self.fill_rate.max(1)))
    }

    /// When instance `index` is due, relative to the start; `None` if no more instances are planned.
    fn due(&self, index: u32) -> Option<Duration> {
        match index.checked_sub(self.residents) {
            None => Some(Duration::from_secs_f64(f64::from(index) / f64::from(self.fill_rate.max(1)))),
            Some(_) if self.rate == 0 => None,
            Some(later) => Some(self.fill() + Duration::from_secs_f64(f64::from(later) / f64::from(self.rate))),
        }
    }
}

/// A simulated client.
struct Client {
    load: Arc<Load>,
    index: u32,
    servers: Arc<[Server]>,
    random: StdRng,
    light: bool,
    interval: Duration,
    /// When the client stops.
    end: Option<Instant>,
    /// Whether the client is then killed instead of deregistering.
    dies: bool,
}

/// The fields of a heartbeat answer that clients use.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct BeatAnswer {
    #[serde(default)]
    code: u32,
    #[serde(default)]
    client_beat_interval: u64,
    #[serde(default)]
    light_beat_enabled: bool,
}

impl Client {
    fn new(load: Arc<Load>, index: u32, due: Instant) -> Self {
        let random = StdRng::seed_from_u64(derived_seed(load.seed, &["recovery client", &index.to_string()]));
        let servers = load.servers_of(index);
        let (end, dies) = load.end_of(index, due);
        Self { load, index, servers, random, light: false, interval: BEAT_INTERVAL, end, dies }
    }

    async fn live(mut self, due: Instant) {
        let last = self.is_last(due + self.interval);
        self.register(due, last).await;
        if last {
            return;
        }
        let (mut beat_due, mut done) = (due + self.interval, Instant::now());
        loop {
            // In the final phase, no client stops any more.
            let end = self.end.filter(|_| !self.dies && !self.is_calm());
            // A client does one thing at a time. If an operation becomes due while the client is busy, it is due when
            // the client is free.
            let next = end.map_or(beat_due, |end| end.min(beat_due)).max(done);
            tokio::select! {
                () = sleep_until(next) => {}
                () = self.load.over.cancelled() => return,
            }
            if end.is_some_and(|it| it <= next) {
                if self.is_calm() {
                    continue;
                }
                return self.deregister(next).await;
            }
            let last = self.is_last(next + self.interval);
            self.beat(next, last).await;
            if last {
                return;
            }
            done = Instant::now();
            beat_due = done + self.interval;
        }
    }

    fn is_calm(&self) -> bool {
        self.load.calm.load(Ordering::Relaxed)
    }

    /// Whether the client is killed before its next operation. If so, its instance no longer counts as live.
    fn is_last(&self, next: Instant) -> bool {
        let last = self.dies && self.end.is_some_and(|end| end < next) && !self.is_calm();
        if last {
            self.load.live.lock().remove(&self.index);
        }
        last
    }

    async fn register(&mut self, due: Instant, last: bool) {
        let instance = self.load.population.instance(self.index);
        let call = Call::register(&self.load.context, &instance, 1);
        self.perform(OpKind::Register, due, call, last).await;
    }

    async fn deregister(&mut self, due: Instant) {
        self.load.live.lock().remove(&self.index);
        let instance = self.load.population.instance(self.index);
        let call = Call::deregister(&self.load.context, &instance);
        self.perform(OpKind::Deregister, due, call, false).await;
    }

    async fn beat(&mut self, due: Instant, last: bool) {
        let instance = self.load.population.instance(self.index);
        let call = match self.light {
            true => Call::beat_light(&self.load.context, &instance),
            false => Call::beat_full(&self.load.context, &instance),
        };
        // 20404 is a valid answer here.
        let call = call.map(|call| Call { expect: Expect::Any, ..call });
        let Some(answer) = self.perform(OpKind::Beat, due, call, last).await else { return };
        self.light = answer.light_beat_enabled;
        if answer.client_beat_interval > 0 {
            self.interval = Duration::from_millis(answer.client_beat_interval).max(BEAT_INTERVAL_MIN);
        }
        if answer.code == 20404 && !last {
            self.register(Instant::now(), false).await;
        }
    }

    /// Sends a call to the servers in turn and records the result. Returns the answer to a heartbeat.
    async fn perform(
        &mut self,
        kind: OpKind,
        due: Instant,
        call: Result<Call, ClientError>,
        last: bool,
    ) -> Option<BeatAnswer> {
        let call = call.ok()?;
        let recorder = self.load.recorder.clone();
        let sent = recorder.now();
        let round = ring::round(&self.servers, &mut self.random, &recorder, &call).await;
        let is_yes = round.reply.is_some();
        let beat: Option<BeatAnswer> =
            round.reply.filter(|_| kind == OpKind::Beat).and_then(|reply| serde_json::from_slice(&reply.body).ok());
        let ended = match (is_yes, &beat, kind) {
            (false, _, _) | (_, None, OpKind::Beat) => Ended::Failed,
            (_, Some(beat), _) if beat.code == 20404 => Ended::Unknown,
            (_, Some(beat), _) if beat.code != 10200 => Ended::Failed,
            _ => Ended::Acknowledged,
        };
        if ended == Ended::Acknowledged && kind != OpKind::Deregister && !last {
            self.load.live.lock().insert(self.index);
        }
        let (instance, due, done) = (self.index, recorder.at(due), recorder.now());
        let (tries, indefinite) = (round.tries, round.indefinite);
        recorder.add(Event::Op(Op { kind, instance, due, sent, done, tries, ended, indefinite, last }));
        beat
    }
}
