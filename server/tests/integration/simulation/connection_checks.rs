//! The invariants of connected clients.
//!
//! During faults, in a world of present nodes whose network loses nothing by itself. They hold at a node while neither it
//! nor the client's node has a fault, whatever happens to the others:
//! - A registered instance that the node has shown stays.
//! - A deregistered instance is gone after some seconds, and stays away. Exceptions: clocks differ, or a write that the
//!   client gave up on may still reach a node.
//!
//! After the last fault, in every world:
//! - A registered instance is on every node and healthy. It has its latest data, unless a member speaks plain Distro: a
//!   heartbeat does not repair a record that an older list has overwritten.
//! - After the time of expiry, every node shows the registered instances and no others.

use std::collections::HashSet;

use parking_lot::Mutex;
use tandem_common::simulation::elapsed_ms;
use tandem_naming::model::{Instance, ServiceId};
use tandem_node::Node;

use super::plan::Plan;

/// Number of services of connected clients.
const SERVICES: usize = 2;
/// How long a fault has effects after its end: a node that returns loads its data, and calls time out, ms.
const RECOVERY_MS: u64 = 8_000;
/// How long an old connection may be listed after a deregistration: three ticks and some messages, ms.
const DOUBT_MS: u64 = 4_000;

/// What a client expects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    Unsure,
    /// The node with this number has acknowledged the registration.
    Registered {
        at: usize,
        version: u64,
    },
    /// The node with this number has acknowledged the deregistration.
    Left {
        at: usize,
    },
    /// The client has gone without a deregistration.
    Gone,
}

#[derive(Debug, Clone)]
struct Client {
    state: State,
    since_ms: u64,
    /// Nodes that have shown the present registration.
    shown_at: HashSet<usize>,
    has_lost_write: bool,
}

/// The faults of a node: how many go on, and when the last one ended.
#[derive(Debug, Clone, Copy, Default)]
struct Faults {
    open: u32,
    ended_ms: Option<u64>,
}

/// The observations so far.
pub(super) struct ConnectionChecks {
    is_strict: bool,
    has_skew: bool,
    all_stream: bool,
    clients: Mutex<Vec<Client>>,
    faults: Mutex<Vec<Faults>>,
    /// How often the invariants of the first kind were judged while another node had a fault.
    pub(super) judged: Mutex<u64>,
}

impl ConnectionChecks {
    pub(super) fn new(plan: &Plan) -> Self {
        let client = Client { state: State::Unsure, since_ms: 0, shown_at: HashSet::new(), has_lost_write: false };
        let is_lossless = plan.lost == 0 && (plan.late == 0 || plan.late_ms_max <= 300);
        let all_stream = plan.stream.iter().all(|it| *it);
        ConnectionChecks {
            all_stream,
            is_strict: is_lossless && !plan.may_own_by_address() && all_stream,
            has_skew: plan.skew_ms() > 0,
            clients: Mutex::new(vec![client; plan.connected]),
            faults: Mutex::new(vec![Faults::default(); plan.nodes]),
            judged: Mutex::default(),
        }
    }

    pub(super) fn set(&self, client: usize, state: State) {
        let client = &mut self.clients.lock()[client];
        (client.state, client.since_ms, client.shown_at) = (state, elapsed_ms(), HashSet::new());
    }

    /// Notes that a request of a client got no response.
    pub(super) fn lost(&self, client: usize, is_write: bool) {
        self.set(client, State::Unsure);
        self.clients.lock()[client].has_lost_write |= is_write;
    }

    /// Notes the beginning or the end of a fault of these nodes.
    pub(super) fn fault(&self, nodes: std::ops::Range<usize>, begins: bool) {
        for faults in &mut self.faults.lock()[nodes] {
            *faults =
                Faults { open: if begins { faults.open + 1 } else { faults.open - 1 }, ended_ms: Some(elapsed_ms()) };
        }
    }

    /// Checks a node during faults.
    pub(super) fn look(&self, at: usize, node: &Node) -> Result<(), String> {
        if !self.is_strict {
            return Ok(());
        }
        let (now, faults) = (elapsed_ms(), self.faults.lock());
        for (number, client) in self.clients.lock().iter_mut().enumerate() {
            let (State::Registered { at: holder, .. } | State::Left { at: holder }) = client.state else { continue };
            let is_well = |node: usize| {
                faults[node].open == 0
                    && faults[node].ended_ms.is_none_or(|ended| ended + RECOVERY_MS < client.since_ms)
            };
            if !is_well(at) || !is_well(holder) {
                continue;
            }
            *self.judged.lock() += u64::from(faults.iter().any(|it| it.open > 0));
            let shown = shown(node, number);
            if let State::Registered { version, .. } = client.state {
                // An earlier connection may still be listed, so a node has this registration only after some messages.
                if shown.iter().any(|one| one.healthy && has_version(one, version)) {
                    client.shown_at.extend((client.since_ms + 1_000 < now).then_some(at));
                } else if client.shown_at.contains(&at) {
                    return Err(format!("node {at} has lost connected client {number}"));
                }
            } else if !shown.is_empty() && client.since_ms + DOUBT_MS < now && !client.has_lost_write && !self.has_skew
            {
                return Err(format!("connected client {number} has left and is shown at node {at}"));
            }
        }
        Ok(())
    }

    /// `over`: enough time has passed since the last fault for every missing client to expire.
    pub(super) fn final_state(&self, at: usize, node: &Node, over: bool) -> Result<(), String> {
        for (number, client) in self.clients.lock().iter().enumerate() {
            let shown = shown(node, number);
            let wrong = match client.state {
                State::Registered { .. } if !shown.iter().any(|it| it.healthy) => "is missing or unhealthy",
                State::Registered { version, .. }
                    if self.all_stream && !shown.iter().any(|it| has_version(it, version)) =>
                {
                    "lacks its latest data"
                }
                State::Registered { .. } if over && shown.len() > 1 => "is shown with former data",
                State::Left { .. } | State::Gone if over && !shown.is_empty() => "is gone and is shown",
                State::Unsure => "has no response",
                _ => continue,
            };
            return Err(format!("connected client {number} {wrong} at node {at}"));
        }
        Ok(())
    }
}

/// The service of a connected client.
pub(super) fn service_of(client: usize) -> ServiceId {
    ServiceId::new("public", format!("DEFAULT_GROUP@@connected{}", client % SERVICES))
}

/// The port that a connected client registers. Those of the other clients are higher.
pub(super) fn port(client: usize) -> i32 {
    100 + client as i32
}

fn shown(node: &Node, client: usize) -> Vec<Instance> {
    let Some(service) = node.registry.get(&service_of(client)) else { return Vec::new() };
    let state = service.read();
    state.all_shown().filter(|one| one.port == port(client)).map(|one| one.into_owned()).collect()
}

fn has_version(instance: &Instance, version: u64) -> bool {
    instance.meta("v") == Some(&version.to_string())
}
