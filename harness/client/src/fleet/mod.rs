//! Many instances that send heartbeats like official clients, at the lowest cost for the machine.
//!
//! Each instance sends a light heartbeat every 5 s, at its own moment, to a random node. The moments are spread evenly,
//! however many instances there are. An instance that a node does not know is registered again.
//!
//! One thread wakes once per millisecond, sends what is due, and reads what has arrived. The requests are rendered in
//! advance and share a few connections, each of which can have several requests in flight. So measured times are up to a
//! millisecond too long.
//!
//! Over gRPC an instance lives as long as its connection, and sends nothing. Each connection sends a health check every
//! 5 s instead. Some servers delay health checks, so the latency is that of the reads.
//!
//! - `pipe`: a connection with several requests in flight; `answer`: reads its answers
//! - `relay`: takes the place of the pipes for gRPC, TLS, a login or a rate limit
//! - [`tally`]: the counted results

mod answer;
mod pipe;
mod relay;
pub mod tally;
#[cfg(test)]
mod tests;

use std::collections::HashSet;
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use memchr::memmem;
use pipe::{End, Kind, Pipe, Request};
use relay::Relay;

use crate::call::Expect;
use crate::{Access, Api, Call, ClientError, Instance, Protocol};
pub use tally::Tally;

/// Interval between two heartbeats of an instance.
pub const BEAT_INTERVAL: Duration = Duration::from_secs(5);

/// Resolution of the schedule.
const SLOT: Duration = Duration::from_millis(1);

/// Number of slots in a beat interval.
const SLOTS: usize = (BEAT_INTERVAL.as_millis() / SLOT.as_millis()) as usize;

/// Limit for registrations and deregistrations in flight. With more, they would overload a server that could serve their
/// heartbeats.
const CHANGES_MAX: usize = 8;

/// How long no registration or deregistration may succeed until [`Fleet::resize`] gives up.
const STALL_LIMIT: Duration = Duration::from_secs(20);

/// A request that shows the health of a service's instances.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Look {
    /// `instance/statuses`, which a node answers from its own data.
    Statuses,
    /// The list of the protocol, where the other request is not served.
    List,
}

impl Look {
    /// The text that marks an instance in the answer: a healthy and an unhealthy one.
    fn marks(self) -> [&'static [u8]; 2] {
        match self {
            Self::Statuses => [b"_true\"", b"_false\""],
            Self::List => [b"\"healthy\":true", b"\"healthy\":false"],
        }
    }

    /// The request for a service.
    ///
    /// # Errors
    /// When it is not valid HTTP.
    pub fn call(self, api: &Api, service: &str) -> Result<Call, ClientError> {
        match (self, api.protocol) {
            (Self::Statuses, _) => api.statuses(service),
            (Self::List, Protocol::V1) => api.list(service, Expect::Any)?.with(&[("healthyOnly", "false")]),
            (Self::List, _) => api.list(service, Expect::Any),
        }
    }
}

/// The servers and instances of a fleet.
pub struct Plan {
    /// `host:port` of every node.
    pub nodes: Vec<String>,
    /// Context path, normally `/nacos`.
    pub context: String,
    /// Connections to each node.
    pub connections: usize,
    /// Creates an instance from its number. The first [`Self::per_service`] instances belong to the first service, and so
    /// on.
    pub instance: Box<dyn Fn(usize) -> Instance + Send>,
    /// Instances per service.
    pub per_service: usize,
    /// How the health of instances is read.
    pub look: Look,
}

/// The state of an instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    /// The registration is due or in flight.
    New,
    /// Sends heartbeats.
    Live,
    /// Sends heartbeats, and is registered again.
    Renewed,
}

/// Instances that send heartbeats while one of the methods runs.
pub struct Fleet {
    plan: Plan,
    access: Arc<Access>,
    /// Instances that a gRPC connection holds; `None` over HTTP.
    per_connection: Option<usize>,
    /// Conditions for the success of a registration or deregistration, and of a heartbeat.
    expects: [Expect; 2],
    /// The connections, unless there is a relay. Neighbours belong to different nodes.
    pipes: Vec<Pipe>,
    relay: Option<Relay>,
    /// End of each request, by node: headers that are the same for all requests.
    ends: Vec<Vec<u8>>,
    /// First lines of all heartbeats.
    beats: Lines,
    began: Instant,
    /// The next slot, counted from the start.
    slot: u64,
    /// The live instances by the slot of their heartbeat.
    wheel: Vec<Vec<u32>>,
    states: Vec<State>,
    /// Registrations and deregistrations that are due, and the number of those in flight.
    changes: Vec<(Kind, u32)>,
    changing: usize,
    /// Time of the last successful registration or deregistration.
    changed: Duration,
    /// Why the last registration or deregistration failed, if it did.
    refusal: Option<String>,
    /// Number of the next read. All services at all nodes take turns.
    next_read: usize,
    random: u64,
    window: Option<Window>,
}

/// A span of time whose heartbeats are counted.
struct Window {
    from: Duration,
    to: Duration,
    /// Requests of the window that are in flight.
    open: u64,
    /// Number of reads so far, and the time between two.
    reads: u32,
    read_every: Duration,
    tally: Tally,
}

impl Window {
    fn has(&self, request: &Request) -> bool {
        let is_counted = matches!(request.kind, Kind::Beat | Kind::Look);
        is_counted && self.from <= request.due && request.due < self.to
    }
}

/// Texts in one piece of memory.
#[derive(Default)]
struct Lines {
    text: Vec<u8>,
    ends: Vec<usize>,
}

impl Lines {
    fn get(&self, index: usize) -> &[u8] {
        let from = index.checked_sub(1).and_then(|it| self.ends.get(it)).copied().unwrap_or_default();
        self.ends.get(index).and_then(|to| self.text.get(from..*to)).unwrap_or_default()
    }

    fn push(&mut self, line: &[u8]) {
        self.text.extend_from_slice(line);
        self.ends.push(self.text.len());
    }

    fn truncate(&mut self, len: usize) {
        self.ends.truncate(len);
        self.text.truncate(self.ends.last().copied().unwrap_or_default());
    }
}

fn first_line(call: &Call) -> Vec<u8> {
    format!("{} {} HTTP/1.1\r\n", call.method, call.target).into_bytes()
}

/// The slot of an instance's heartbeat. Multiples of the golden ratio spread any number of instances evenly.
fn slot_of(index: u32) -> usize {
    const GOLDEN_RATIO: f64 = 0.618_033_988_749_894_9;
    ((f64::from(index) * GOLDEN_RATIO).fract() * SLOTS as f64) as usize % SLOTS
}

impl Fleet {
    /// Creates a fleet without instances. Connections are opened when they are needed.
    ///
    /// # Errors
    /// When an address cannot be resolved.
    pub fn new(plan: Plan) -> Result<Self> {
        let access = Access::new(Api { context: plan.context.clone(), ..Api::default() });
        Self::through(plan, Arc::new(access), 1)
    }

    /// Like [`Self::new`], with the protocol, context path, namespace and credentials of a cluster. A gRPC connection holds
    /// one instance each of `per_connection` services.
    ///
    /// # Errors
    /// Also when the access needs a Tokio runtime and the caller is in none.
    pub fn through(plan: Plan, access: Arc<Access>, per_connection: usize) -> Result<Self> {
        let resolve = |node: &String| -> Result<SocketAddr> {
            node.to_socket_addrs()?.next().with_context(|| format!("{node} has no address"))
        };
        let addresses = plan.nodes.iter().map(resolve).collect::<Result<Vec<_>>>()?;
        ensure!(!addresses.is_empty() && plan.connections > 0 && plan.per_service > 0, "a fleet needs a node");
        let end = |node: &String| {
            format!("Host: {node}\r\nUser-Agent: Nacos-Java-Client:v1.4.1\r\nContent-Length: 0\r\n\r\n").into_bytes()
        };
        let relay = match access.allows_raw_http() {
            true => None,
            false => Some(Relay::new(&plan, &access, tokio::runtime::Handle::try_current()?)),
        };
        let pipes = if relay.is_some() { 0 } else { addresses.len() * plan.connections };
        let (api, first) = (access.api(), (plan.instance)(0));
        Ok(Self {
            per_connection: (api.protocol == Protocol::Grpc).then_some(per_connection.max(1)),
            expects: [api.register(&first, 1)?.expect, api.heartbeat(&first)?.expect],
            access,
            pipes: addresses.iter().cycle().take(pipes).map(|it| Pipe::new(*it)).collect(),
            relay,
            ends: plan.nodes.iter().map(end).collect(),
            plan,
            beats: Lines::default(),
            began: Instant::now(),
            slot: 0,
            wheel: vec![Vec::new(); SLOTS],
            states: Vec::new(),
            changes: Vec::new(),
            changing: 0,
            changed: Duration::ZERO,
            refusal: None,
            next_read: 0,
            random: 1,
            window: None,
        })
    }

    /// Number of instances.
    pub fn size(&self) -> usize {
        self.states.len()
    }

    /// Number of gRPC connections that hold so many instances; `None` over HTTP.
    pub fn holders(&self, size: usize) -> Option<usize> {
        let (per_service, block) = (self.plan.per_service, self.plan.per_service * self.per_connection?);
        Some(size / block * per_service + (size % block).min(per_service))
    }

    /// The gRPC connection of an instance, and whether the instance is its first one; `None` over HTTP.
    fn holder(&self, index: u32) -> Option<(usize, bool)> {
        let (per_service, per_connection) = (self.plan.per_service, self.per_connection?);
        let (service, position) = (index as usize / per_service, index as usize % per_service);
        Some((service / per_connection * per_service + position, service % per_connection == 0))
    }

    /// How the instances of this size are connected, in words.
    pub fn connections(&self, size: usize) -> String {
        let each = self.plan.connections;
        match (self.holders(size), &self.relay) {
            (Some(holders), _) => format!("{holders} gRPC connections held the {size} instances"),
            (None, Some(_)) => format!("each node had up to {each} connections with one request in flight"),
            (None, None) => format!("each node had up to {each} connections with several requests in flight"),
        }
    }

    /// Registers or deregisters instances until there are `size`. The others go on sending heartbeats.
    ///
    /// # Errors
    /// When no call succeeds for 20 s, a node forbids one, or `is_over` ends the work.
    pub fn resize(&mut self, size: usize, is_over: &dyn Fn() -> bool) -> Result<()> {
        self.catch_up();
        let before = self.size();
        // An earlier call may have failed halfway.
        let is_new = |it: &u32| self.states.get(*it as usize) == Some(&State::New);
        let absent: HashSet<u32> = self.changes.iter().map(|it| it.1).filter(is_new).collect();
        self.changes.retain(|(kind, index)| (*kind == Kind::Register) == ((*index as usize) < size));
        for index in before..size {
            if self.relay.is_none() {
                self.beats.push(&first_line(&self.call(Kind::Beat, index as u32)?));
            }
            self.states.push(State::New);
        }
        self.beats.truncate(size);
        self.states.truncate(size);
        self.wheel.iter_mut().for_each(|it| it.retain(|index| (*index as usize) < size));
        // The last one is sent first.
        self.changes.extend((before..size).rev().map(|it| (Kind::Register, it as u32)));
        let surplus = (size as u32..before as u32).rev().filter(|it| !absent.contains(it));
        self.changes.extend(surplus.map(|it| (Kind::Deregister, it)));
        self.changed = self.began.elapsed();
        let done = self.change(is_over);
        if let Some((holders, relay)) = self.holders(size).zip(self.relay.as_ref()) {
            relay.keep_holders(holders);
        }
        done
    }

    /// Sends all registrations and deregistrations that are due.
    fn change(&mut self, is_over: &dyn Fn() -> bool) -> Result<()> {
        while self.changing + self.changes.len() > 0 {
            self.turn();
            let stalled = self.began.elapsed().saturating_sub(self.changed);
            let (limit, why) = (STALL_LIMIT.as_secs(), self.refusal.as_deref().unwrap_or("no answer"));
            ensure!(stalled < STALL_LIMIT, "no registration succeeded for {limit} s: {why}");
            ensure!(self.access.denial().is_none(), "a node refused a request as forbidden");
            ensure!(!is_over(), "the time limit was reached");
        }
        Ok(())
    }

    /// Counts what becomes of the heartbeats in the next `time`. Meanwhile every service is read at every node once per
    /// `read_interval`. Ends earlier when `is_enough` says so, which is asked about once per second.
    pub fn beat(&mut self, time: Duration, read_interval: Duration, is_enough: &dyn Fn(&Tally) -> bool) -> Tally {
        self.catch_up();
        let from = self.began.elapsed();
        let services = self.services() * self.ends.len();
        let read_every = read_interval / u32::try_from(services.max(1)).unwrap_or(u32::MAX);
        self.window = Some(Window { from, to: from + time, open: 0, reads: 0, read_every, tally: Tally::default() });
        let mut next_question = from + Duration::from_secs(1);
        loop {
            self.turn();
            let now = self.began.elapsed();
            let Some(window) = &mut self.window else { break };
            // Heartbeats of the window that are still in flight belong to the result.
            if now >= window.to && window.open == 0 {
                break;
            }
            if now >= next_question {
                next_question = now + Duration::from_secs(1);
                if is_enough(&window.tally) {
                    break;
                }
            }
        }
        self.window.take().map(|it| it.tally).unwrap_or_default()
    }

    /// Continues the schedule after a pause. Heartbeats that were due during a short pause are sent late; after a long
    /// one, the schedule continues from now.
    fn catch_up(&mut self) {
        let now = (self.began.elapsed().as_millis() / SLOT.as_millis()) as u64;
        self.slot = self.slot.max(now.saturating_sub(SLOTS as u64));
    }

    /// Sends what is due, reads what has arrived, and sleeps until the next slot.
    fn turn(&mut self) {
        let now = self.began.elapsed();
        while SLOT * self.slot as u32 <= now {
            let due = SLOT * self.slot as u32;
            let place = self.slot as usize % SLOTS;
            let indexes = self.wheel.get_mut(place).map(std::mem::take).unwrap_or_default();
            if let Some(window) = self.window.as_mut().filter(|it| it.from <= due && due < it.to) {
                indexes.iter().for_each(|_| window.tally.lag.add(now - due));
            }
            indexes.iter().for_each(|index| self.send(Kind::Beat, *index, due));
            if let Some(it) = self.wheel.get_mut(place) {
                *it = indexes;
            }
            self.slot += 1;
        }
        self.send_reads(now);
        while self.changing < CHANGES_MAX
            && let Some((kind, index)) = self.changes.pop()
        {
            self.changing += 1;
            self.send(kind, index, now);
        }
        self.exchange();
        let next = SLOT * self.slot as u32;
        std::thread::sleep(next.saturating_sub(self.began.elapsed()));
    }

    /// Number of services with instances.
    fn services(&self) -> usize {
        self.size().div_ceil(self.plan.per_service)
    }

    /// Sends the reads that are due.
    fn send_reads(&mut self, now: Duration) {
        while let Some(window) = self.window.as_mut().filter(|_| !self.states.is_empty()) {
            let due = window.from + window.read_every * window.reads;
            if due > now || due >= window.to {
                return;
            }
            window.reads += 1;
            let (service, node) = (self.next_read / self.ends.len(), self.next_read % self.ends.len());
            self.next_read += 1;
            self.send_to(node, Kind::Look, (service % self.services()) as u32, due);
        }
    }

    /// Sends a request to a random node.
    fn send(&mut self, kind: Kind, index: u32, due: Duration) {
        // Xorshift: the choice must be cheap and even, not unpredictable.
        self.random ^= self.random << 13;
        self.random ^= self.random >> 7;
        self.random ^= self.random << 17;
        self.send_to((self.random % self.ends.len() as u64) as usize, kind, index, due);
    }

    /// Sends a request to a node, over its pipe with the fewest requests in flight. A gRPC request about an instance goes
    /// over the connection of the instance, to whichever node.
    fn send_to(&mut self, node: usize, kind: Kind, index: u32, due: Duration) {
        let request = Request { kind, index, node, due, sent: self.began.elapsed() };
        if let Some(window) = self.window.as_mut().filter(|it| it.has(&request)) {
            window.open += 1;
        }
        let is_rendered = kind == Kind::Beat && self.relay.is_none();
        let call = (!is_rendered).then(|| self.call(kind, index));
        let holder = self.holder(index).filter(|_| kind != Kind::Look);
        let rendered;
        let line = match (call, &self.relay, holder) {
            (Some(call), Some(relay), Some((holder, _))) => return relay.send_over(holder, request, call),
            (Some(call), Some(relay), None) => return relay.send_to(node, request, call),
            (Some(call), None, _) => {
                // The heartbeats of the same instances could be rendered.
                rendered = call.map(|it| first_line(&it)).unwrap_or_default();
                &rendered
            }
            (None, ..) => self.beats.get(index as usize),
        };
        let end = self.ends.get(node).map(Vec::as_slice).unwrap_or_default();
        let pipe = self.pipes.iter_mut().skip(node).step_by(self.ends.len()).min_by_key(|it| it.load());
        if let Some(pipe) = pipe {
            pipe.queue(request, [line, end]);
        }
    }

    fn call(&self, kind: Kind, index: u32) -> Result<Call, ClientError> {
        let (api, instance, index) = (self.access.api(), &self.plan.instance, index as usize);
        match kind {
            Kind::Register => api.register(&instance(index), 1),
            Kind::Deregister => api.deregister(&instance(index)),
            Kind::Beat => api.heartbeat(&instance(index)),
            Kind::Look => self.plan.look.call(api, &instance(index * self.plan.per_service).service),
        }
    }

    /// Sends and receives on all connections, and handles the answers.
    fn exchange(&mut self) {
        let mut ended = Vec::new();
        let (marks, expects) = (self.plan.look.marks(), self.expects);
        let mut add = |request: Request, now, end: End<'_>| {
            let is_forbidden = matches!(end, End::Answered(403, _));
            ended.push((request, now, is_forbidden, Outcome::of(request.kind, &end, marks, expects)));
        };
        for pipe in &mut self.pipes {
            let now = self.began.elapsed();
            pipe.exchange(now, |request, end| add(request, now, end));
        }
        if let Some(relay) = &self.relay {
            relay.collect(|request, end| add(request, self.began.elapsed(), end));
        }
        for (request, now, is_forbidden, outcome) in ended {
            if is_forbidden
                && let (Some(node), Ok(call)) =
                    (self.plan.nodes.get(request.node), self.call(request.kind, request.index))
            {
                self.access.deny(node, &call);
            }
            self.handle(request, now, outcome);
        }
    }

    fn handle(&mut self, request: Request, now: Duration, outcome: Outcome) {
        let Request { kind, index, due, .. } = request;
        let is_change = matches!(kind, Kind::Register | Kind::Deregister);
        self.changing -= usize::from(is_change);
        let size = self.size();
        let is_gone = index as usize >= size && kind != Kind::Look;
        match &outcome {
            Outcome::Done if is_change => {
                (self.changed, self.refusal) = (now, None);
                if kind == Kind::Register && !is_gone {
                    self.begin_beats(index);
                }
            }
            Outcome::Unknown => self.renew(index),
            Outcome::Failed(_) | Outcome::Unread if is_change && is_gone == (kind == Kind::Deregister) => {
                self.changes.push((kind, index));
                if let Outcome::Failed(reason) = &outcome {
                    self.refusal = Some(reason.clone());
                }
            }
            _ => {}
        }
        let (per_service, is_grpc) = (self.plan.per_service, self.per_connection.is_some());
        let Some(window) = self.window.as_mut().filter(|it| it.has(&request)) else {
            if outcome == Outcome::Unread && kind == Kind::Beat && !is_gone {
                self.send(kind, index, due);
            }
            return;
        };
        window.open = window.open.saturating_sub(1);
        let tally = &mut window.tally;
        match outcome {
            Outcome::Unread => self.send(kind, index, due),
            Outcome::Done if is_grpc => {}
            Outcome::Done => tally.latency.add(now.saturating_sub(due)),
            Outcome::Unknown => {
                tally.latency.add(now.saturating_sub(due));
                tally.missing += 1;
                let service = index as usize / per_service;
                tally.first_wrong.get_or_insert_with(|| format!("a heartbeat in service {service} found no instance"));
            }
            Outcome::Shown { healthy, unhealthy } => {
                let first = index as usize * per_service;
                let expected = size.saturating_sub(first).min(per_service) as u64;
                let missing = expected.saturating_sub(healthy + unhealthy);
                if is_grpc {
                    tally.latency.add(now.saturating_sub(due));
                }
                tally.reads += 1;
                tally.unhealthy += unhealthy;
                tally.missing += missing;
                if unhealthy + missing > 0 {
                    let says = || format!("service {index} had {unhealthy} unhealthy and {missing} missing instances");
                    tally.first_wrong.get_or_insert_with(says);
                }
            }
            Outcome::Failed(reason) => {
                tally.failed += 1;
                tally.first_failure.get_or_insert(reason);
            }
        }
    }

    /// Has a registered instance send heartbeats. The first instance of a gRPC connection sends its health checks.
    fn begin_beats(&mut self, index: u32) {
        let beats = self.holder(index).is_none_or(|(_, is_first)| is_first);
        let Some(state) = self.states.get_mut(index as usize) else { return };
        if std::mem::replace(state, State::Live) == State::New
            && beats
            && let Some(slot) = self.wheel.get_mut(slot_of(index))
        {
            slot.push(index);
        }
    }

    /// Registers an instance again, as official clients do when a server does not know it.
    fn renew(&mut self, index: u32) {
        if let Some(state) = self.states.get_mut(index as usize).filter(|it| **it == State::Live) {
            *state = State::Renewed;
            self.changes.push((Kind::Register, index));
        }
    }
}

/// What an answer says.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Outcome {
    Done,
    /// The server does not know the instance of a heartbeat.
    Unknown,
    /// Instances of a service, by health.
    Shown {
        healthy: u64,
        unhealthy: u64,
    },
    /// The request must be sent again.
    Unread,
    Failed(String),
}

impl Outcome {
    fn of(kind: Kind, end: &End<'_>, [healthy, unhealthy]: [&[u8]; 2], [change, beat]: [Expect; 2]) -> Self {
        let (status, body) = match end {
            End::Answered(status, body) => (*status, *body),
            End::Unread => return Self::Unread,
            End::Failed(reason) => return Self::Failed((*reason).to_owned()),
        };
        let has = |text: &str| memmem::find(body, text.as_bytes()).is_some();
        let count = |mark: &[u8]| memmem::find_iter(body, mark).count() as u64;
        match (status, kind) {
            (200, Kind::Register | Kind::Deregister) if change.holds(status, body) => Self::Done,
            (200, Kind::Beat) if beat.holds(status, body) => Self::Done,
            // The second code is that of HTTP v3.
            (_, Kind::Beat) if has(r#""code":20404"#) || has(r#""code":21003"#) => Self::Unknown,
            // A node that does not know the service shows none of its instances.
            (200 | 404, Kind::Look) => Self::Shown { healthy: count(healthy), unhealthy: count(unhealthy) },
            _ => Self::Failed(format!("{status}: {}", crate::text::excerpt(&String::from_utf8_lossy(body)))),
        }
    }
}
