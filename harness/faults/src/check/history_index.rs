//! A history prepared for checkers: faults with their ends, owed and departed periods of instances, and looks compared
//! with the owed instances.

use std::cell::OnceCell;
use std::collections::HashMap;

use tandem_results::history::{Action, Ended, Event, Fault, Header, LOCK, OpKind, Outcome, Phase, Us};
use tandem_targets::spec::TargetSpec;

use super::configs::content_name;
use super::finding::{Evidence, seconds};
use super::lifetimes::{self, Lifetime};
use super::looks::{self, Looks, Seen};

/// Line of the history file, from 1.
pub(super) type Line = usize;

/// A fault from its beginning to its end.
#[derive(Debug, Clone)]
pub(super) struct Spell<'a> {
    /// The injected fault.
    pub(super) fault: &'a Fault,
    /// Time and line of the heal.
    pub(super) healed: Option<(Us, Line)>,
    /// Evidence: whether the fault had an effect, and the line.
    pub(super) proofs: Vec<(bool, Line)>,
    /// When another server took the place of the node, and the kind of that server.
    pub(super) seated: Option<(Us, &'a str)>,
    /// When each official node that the fault has restarted loaded the clients of another member.
    pub(super) loaded: HashMap<usize, Us>,
    /// When which node of Nacos 2.2 has dropped a live client after this replacement.
    pub(super) drops: Vec<(Us, usize)>,
    /// The checks of the rehearsal that failed after this replacement: time, line and words.
    pub(super) failed_checks: Vec<(Us, Line, &'a str)>,
}

impl Spell<'_> {
    /// Whether the fault harms this node. A fault without nodes harms all, unless it is one of clients.
    pub(super) fn involves(&self, node: usize) -> bool {
        self.fault.nodes.is_empty() && self.fault.kind != "cut-host" || self.fault.nodes.contains(&node)
    }

    /// Whether the node is at either end of the links of the fault, or has the fault itself.
    pub(super) fn touches(&self, node: usize) -> bool {
        self.involves(node) || self.fault.majority.contains(&node)
    }

    /// Whether the fault delays messages to and from this node at the given time, without any other effect.
    pub(super) fn delays(&self, node: usize, at: Us) -> bool {
        let narrow = ["delay", "loss", "reorder", "slow-link"].contains(&self.fault.kind.as_str());
        narrow && self.touches(node) && self.fault.at <= at && at < self.until()
    }

    /// Time of the heal, or of the fault itself if it was not healed.
    pub(super) fn over(&self) -> Us {
        self.healed.map_or(self.fault.at, |it| it.0)
    }

    /// End of the fault; a fault that was never healed lasts forever.
    pub(super) fn until(&self) -> Us {
        self.healed.map_or(Us::MAX, |it| it.0)
    }
}

/// A prepared history.
#[derive(Debug)]
pub(super) struct HistoryIndex<'a> {
    /// The parameters of the run.
    pub(super) header: &'a Header,
    /// All events; line `n` is at `n - 1`.
    pub(super) events: &'a [Event],
    /// When the last event ended.
    pub(super) end: Us,
    /// Time until an acknowledged change must be visible on every node.
    pub(super) settled: Us,
    /// Beginning of each phase, in order of time.
    pub(super) phases: Vec<(Us, Phase)>,
    /// Faults in order of time.
    pub(super) faults: Vec<Spell<'a>>,
    /// Histories of the instances, by number.
    pub(super) lifetimes: Vec<Lifetime>,
    pub(super) nodes: Vec<Looks<'a>>,
    /// Whether the official nodes are of Nacos 2.x or 3.x.
    pub(super) has_later_nacos: bool,
    /// Time and node of the acknowledged registrations and heartbeats of each instance.
    holders: OnceCell<HashMap<u32, Vec<(Us, usize)>>>,
}

impl<'a> HistoryIndex<'a> {
    /// Prepares a history; `None` when it has no header.
    pub(super) fn new(events: &'a [Event]) -> Option<Self> {
        let header = events.iter().find_map(|it| match it {
            Event::Run(header) => Some(header),
            _ => None,
        })?;
        let mut phases: Vec<_> = events
            .iter()
            .filter_map(|it| match it {
                Event::Phase { at, phase } => Some((*at, *phase)),
                _ => None,
            })
            .collect();
        phases.sort_by_key(|it| it.0);
        let end = events.iter().map(latest).max().unwrap_or_default();
        let faults = spells(events);
        let lifetimes = lifetimes::lifetimes(events, header, &faults, end);
        let nodes = looks::looks(events, header, &lifetimes);
        let settled = lifetimes::settling_time(header);
        let has_later_nacos = header.target.parse().is_ok_and(|it: TargetSpec| it.later_nacos().is_some());
        let holders = OnceCell::new();
        Some(Self { header, events, end, settled, phases, faults, lifetimes, nodes, has_later_nacos, holders })
    }

    /// The phase at a time. Before the first phase event, the population grows.
    pub(super) fn phase_at(&self, at: Us) -> Phase {
        let position = self.phases.partition_point(|it| it.0 <= at);
        position.checked_sub(1).and_then(|it| self.phases.get(it)).map_or(Phase::Fill, |it| it.1)
    }

    /// When a phase began.
    pub(super) fn began(&self, phase: Phase) -> Option<Us> {
        self.phases.iter().find(|it| it.1 == phase).map(|it| it.0)
    }

    /// When the cluster was whole again: the time of the last heal, or of the last fault that needs none. Without
    /// faults, the start of the phase after them.
    pub(super) fn healed(&self) -> Option<Us> {
        let faults = self.faults.iter().map(Spell::over).max();
        faults.or_else(|| self.began(Phase::After)).or_else(|| self.began(Phase::Final))
    }

    /// Number of services.
    pub(super) fn services(&self) -> u32 {
        (self.header.services.len() as u32).max(1)
    }

    /// Converts a number within a service to the number of the instance.
    pub(super) fn instance(&self, service: usize, local: u32) -> u32 {
        local.saturating_mul(self.services()).saturating_add(service as u32)
    }

    /// `node 1 (nacos)`, as the run began.
    pub(super) fn node_name(&self, node: usize) -> String {
        self.node_name_at(node, 0)
    }

    /// The same, with the kind at the given time.
    pub(super) fn node_name_at(&self, node: usize, at: Us) -> String {
        match self.kind_at(node, at) {
            Some(kind) => format!("node {node} ({kind})"),
            None => format!("node {node}"),
        }
    }

    fn kind_at(&self, node: usize, at: Us) -> Option<&'a str> {
        let mut seated = self.faults.iter().filter(|it| it.involves(node)).filter_map(|it| it.seated);
        seated.rfind(|it| it.0 <= at).map(|it| it.1).or(self.header.nodes.get(node).map(String::as_str))
    }

    /// Whether a node was a Tandem node at the given time.
    pub(super) fn was_tandem(&self, node: usize, at: Us) -> bool {
        self.kind_at(node, at) == Some("tandem")
    }

    /// Whether this node is an official one of Nacos 2.x or 3.x.
    pub(super) fn is_later_nacos(&self, node: usize) -> bool {
        self.header.nodes.get(node).is_some_and(|kind| kind == "nacos") && self.has_later_nacos
    }

    /// Whether this node was looked at since the given time, answered or not.
    pub(super) fn is_watched_since(&self, node: usize, since: Us) -> bool {
        let is_since = |looks: &Looks<'_>| {
            looks.answered().any(|it| it.1.sent >= since) || looks.unanswered.iter().any(|it| it.0 >= since)
        };
        self.nodes.get(node).is_some_and(is_since)
    }

    /// Whether the node is an official member of a mixed cluster during the whole run.
    pub(super) fn is_official_beside_tandem(&self, node: usize) -> bool {
        let is_mixed = (0..self.header.nodes.len()).any(|it| self.was_tandem(it, 0));
        is_mixed && !self.was_tandem(node, 0) && self.faults.iter().all(|it| it.fault.kind != "become")
    }

    /// Whether an instance has been owed for the settling time at a look, and still is at its end.
    pub(super) fn is_owed(&self, instance: u32, look: &Seen<'_>) -> bool {
        let mut owed = self.lifetimes.get(instance as usize).into_iter().flat_map(|it| &it.owed);
        owed.any(|it| it.from + self.settled <= look.sent && look.done < it.until)
    }

    /// Time and node of each registration and heartbeat of an instance that was acknowledged by the given time.
    pub(super) fn holders(&self, instance: u32, by: Us) -> &[(Us, usize)] {
        let all = self.holders.get_or_init(|| {
            let mut all = HashMap::<_, Vec<_>>::new();
            for event in self.events {
                if let Event::Op(op) = event
                    && op.ended == Ended::Acknowledged
                    && matches!(op.kind, OpKind::Register | OpKind::Beat)
                {
                    all.entry(op.instance).or_default().extend(op.tries.last().map(|it| (op.done, it.node)));
                }
            }
            all.values_mut().for_each(|it| it.sort_unstable());
            all
        });
        let of_instance = all.get(&instance).map_or(&[][..], Vec::as_slice);
        &of_instance[..of_instance.partition_point(|it| it.0 <= by)]
    }

    pub(super) fn event(&self, line: Line) -> Option<&'a Event> {
        self.events.get(line.checked_sub(1)?)
    }

    /// The last registration or heartbeat of an instance that was acknowledged by the given time.
    pub(super) fn last_ack(&self, instance: u32, by: Us) -> Option<(Us, Line)> {
        let acks = self.events.iter().enumerate().filter_map(|(position, it)| match it {
            Event::Op(op) if op.instance == instance && op.done <= by && op.ended == Ended::Acknowledged => {
                matches!(op.kind, OpKind::Register | OpKind::Beat).then_some((op.done, position + 1))
            }
            _ => None,
        });
        acks.max()
    }

    /// The event at a line, as evidence.
    pub(super) fn evidence(&self, line: Line) -> Option<Evidence> {
        let event = self.event(line)?;
        Some(Evidence { line, at: latest(event), node: node_of(event), what: describe(event) })
    }
}

fn spells(events: &[Event]) -> Vec<Spell<'_>> {
    let mut spells: Vec<Spell<'_>> = Vec::new();
    for (position, event) in events.iter().enumerate() {
        let line = position + 1;
        match event {
            Event::Fault(fault) => spells.push(Spell {
                fault,
                healed: None,
                proofs: Vec::new(),
                seated: None,
                loaded: HashMap::new(),
                drops: Vec::new(),
                failed_checks: Vec::new(),
            }),
            Event::Healed { at, fault } if let Some(spell) = numbered(&mut spells, *fault) => {
                spell.healed = Some((*at, line));
            }
            Event::Proof { fault, bit, .. } if let Some(spell) = numbered(&mut spells, *fault) => {
                spell.proofs.push((*bit, line));
            }
            Event::NodeReplaced { at, fault, by } if let Some(spell) = numbered(&mut spells, *fault) => {
                spell.proofs.push((true, line));
                spell.seated.get_or_insert((*at, by));
            }
            Event::SnapshotLoaded { at, fault, node } if let Some(spell) = numbered(&mut spells, *fault) => {
                spell.loaded.insert(*node, *at);
            }
            Event::ClientDropped { at, fault, node } if let Some(spell) = numbered(&mut spells, *fault) => {
                spell.drops.push((*at, *node));
            }
            Event::CheckFailed { at, fault, what } if let Some(spell) = numbered(&mut spells, *fault) => {
                spell.failed_checks.push((*at, line, what));
            }
            _ => {}
        }
    }
    spells.sort_by_key(|it| it.fault.at);
    spells
}

fn numbered<'a, 'b>(spells: &'b mut [Spell<'a>], number: usize) -> Option<&'b mut Spell<'a>> {
    spells.iter_mut().find(|spell| spell.fault.fault == number)
}

/// When an event ended.
pub(super) fn latest(event: &Event) -> Us {
    match event {
        // These must not move the end of a history.
        Event::Run(_) | Event::View { .. } | Event::Logged(_) => 0,
        Event::Phase { at, .. }
        | Event::Healed { at, .. }
        | Event::Proof { at, .. }
        | Event::NodeReplaced { at, .. }
        | Event::SnapshotLoaded { at, .. }
        | Event::ClientDropped { at, .. }
        | Event::CheckFailed { at, .. }
        | Event::SdkList { at, .. }
        | Event::Held { at, .. }
        | Event::Row { at, .. }
        | Event::GaveUp { at, .. } => *at,
        Event::Fault(it) => it.at,
        Event::Op(it) => it.done,
        Event::Look(it) => it.done,
        Event::Push(it) => it.at,
        Event::Persistent(it) => it.done,
        Event::Publish(it) => it.done,
        Event::ConfigRead(it) => it.done,
        Event::Change(it) => it.shown.unwrap_or(it.done).max(it.done),
        Event::Unsent { due } => *due,
    }
}

/// The node at which an event happened.
pub(super) fn node_of(event: &Event) -> Option<usize> {
    match event {
        Event::Op(op) => op.tries.last().map(|attempt| attempt.node),
        Event::Look(look) => Some(look.node),
        Event::Push(push) => push.node,
        Event::Persistent(op) => Some(op.node),
        Event::Publish(publish) => Some(publish.node),
        Event::ConfigRead(read) => Some(read.node),
        Event::Change(change) => Some(change.to),
        Event::SnapshotLoaded { node, .. } | Event::ClientDropped { node, .. } => Some(*node),
        _ => None,
    }
}

fn describe(event: &Event) -> String {
    match event {
        Event::Run(header) => format!("{} on {}", header.scenario, header.target),
        Event::Phase { phase, .. } => format!("phase {}", phase.name()),
        Event::Fault(it) => format!("fault {} begins: {}", it.fault, it.what),
        Event::Healed { fault, .. } => format!("fault {fault} ends"),
        Event::Proof { fault, bit, what, .. } => {
            format!("fault {fault} had {} effect: {what}", if *bit { "an" } else { "no" })
        }
        Event::NodeReplaced { fault, by, .. } => format!("fault {fault} had an effect: {by} has replaced the node"),
        Event::SnapshotLoaded { node, .. } => format!("node {node} has loaded the clients of another member"),
        Event::ClientDropped { node, .. } => format!("node {node} has dropped a live client of another member"),
        Event::CheckFailed { what, .. } => format!("a check failed: {what}"),
        Event::SdkList { sdk, held, .. } => format!("the official client {sdk} lists the ports {held:?}"),
        Event::Held { subscriber, healthy, .. } => format!("subscriber {subscriber} has {} instances", healthy.len()),
        Event::Row { config, content, .. } => {
            format!("the database has {} of configuration {config}", content_name(content.as_deref()))
        }
        Event::Op(op) => {
            let what = match op.kind {
                OpKind::Register => "register",
                OpKind::Beat => "heartbeat of",
                OpKind::Deregister => "deregister",
                OpKind::Query => return format!("query of subscriber {}, sent at {}", op.instance, seconds(op.sent)),
            };
            let by = op.tries.last().map(|it| format!(" by node {}", it.node)).unwrap_or_default();
            let ended = match op.ended {
                Ended::Acknowledged => format!("acknowledged{by}"),
                Ended::Unknown => format!("rejected{by}: unknown instance"),
                Ended::Failed => "failed on every server that was tried".to_owned(),
            };
            let last = if op.last { "; the client is killed after this" } else { "" };
            format!("{what} instance {}, sent at {}: {ended}{last}", op.instance, seconds(op.sent))
        }
        Event::Look(it) => match &it.present {
            Some(present) => format!("node {} lists {} instances of service {}", it.node, present.len(), it.service),
            None => format!("node {} does not respond to a query sent at {}", it.node, seconds(it.sent)),
        },
        Event::Push(it) => {
            let count = it.present.len();
            format!("push of service {} to subscriber {}: {count} instances", it.service, it.subscriber)
        }
        Event::Persistent(it) if it.on == LOCK => {
            let action = if it.action == Action::Remove { "release" } else { "acquisition" };
            let outcome = match it.outcome {
                Outcome::Ok => "done",
                Outcome::Value(_) => "refused",
                Outcome::Failed => "not sent",
                Outcome::Indefinite => "outcome unknown",
            };
            format!("{action} of lock {} on node {}, sent at {}: {outcome}", it.register, it.node, seconds(it.sent))
        }
        Event::Persistent(it) => {
            let action = action_name(it.action);
            let outcome = match it.outcome {
                Outcome::Ok => "acknowledged".to_owned(),
                Outcome::Value(Some(value)) => format!("reads {value}"),
                Outcome::Value(None) => "reads no value".to_owned(),
                Outcome::Failed => "refused".to_owned(),
                Outcome::Indefinite => "outcome unknown".to_owned(),
            };
            let (register, node, sent) = (it.register, it.node, seconds(it.sent));
            format!("{action} on register {register} ({}) on node {node}, sent at {sent}: {outcome}", it.on)
        }
        Event::Publish(it) => {
            let (config, node, sent) = (it.config, it.node, seconds(it.sent));
            format!("publish of configuration {config} on node {node}, sent at {sent}: {}", it.response)
        }
        Event::ConfigRead(it) => {
            let (config, node, sent) = (it.config, it.node, seconds(it.sent));
            let content = content_name(it.content.as_deref());
            let reader = if it.is_listener { "listener" } else { "read" };
            format!("{reader} of configuration {config} on node {node}, sent at {sent}: {content}")
        }
        Event::Change(it) => {
            let made = if it.is_made { "acknowledged" } else { "not acknowledged" };
            let shown =
                it.shown.map_or_else(|| "not listed in time".to_owned(), |at| format!("listed at {}", seconds(at)));
            let (from, to, sent) = (it.from, it.to, seconds(it.sent));
            format!("change on node {from}, sent at {sent}: {made} at {}, {shown} by node {to}", seconds(it.done))
        }
        Event::View { node, .. } => format!("node {node} has changed its view of the cluster"),
        Event::Logged(line) => line.text.clone(),
        Event::Unsent { .. } => "an operation was due, but was not sent".to_owned(),
        Event::GaveUp { reason, .. } => format!("aborted: {reason}"),
    }
}

/// `Set(17)`.
pub(super) fn action_name(action: Action) -> String {
    match action {
        Action::Set(value) => format!("Set({value})"),
        Action::Remove => "Remove".to_owned(),
        Action::Read => "Read".to_owned(),
    }
}
