//! Follows every kind of change from every node to every other node, with every kind of node responsible for the
//! service, and checks that the change arrives in time.
//!
//! Each pair has its own instances, and one request per node shows them all. The clock of `unhealthy` and `expired` starts
//! at the last acknowledged heartbeat. gRPC clients send none.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{has_all_namespaces, is_grpc};
use crate::experiment::about::About;
use crate::experiment::{Observation, Session, is_mixed, loopback};
use crate::history::Outcome;
use crate::history::updates::UpdateHistory;
use crate::results::PairCheck;
use crate::results::stats::Round;
use crate::workload::replicas::content::Metadata;
use crate::workload::replicas::differ::Wanted;
use crate::workload::replicas::ring::service_of;
use crate::workload::scripts::random::kept;
use crate::workload::scripts::{Action, Awaited, Operation, Script, Source, Subject, Watch, shows};

/// Name of the measurement.
const NAME: &str = "change-latency";

/// Texts of the report.
pub(crate) const ABOUT: About = About {
    name: NAME,
    title: "Changes along every pair of nodes",
    does: "shows a change at another node in",
    method: "For every node, every other and every node that may be responsible for the service: the clock starts \
        at the acknowledgement of the change, for `unhealthy` and `expired` at that of the last heartbeat (which \
        counts for two seconds, and whose instance is removed after three), and stops when a query at the other \
        node, every 25 ms or over gRPC every 100 ms, first shows it.",
    ..About::TIME
};

/// Limit for changes that travel by push, or by verify when the push is lost (`compat/spec/distro.md` §7.7, D25): twice
/// the five seconds of a verify round.
const SYNC_LIMIT: Duration = Duration::from_secs(10);

/// Limit for changes that follow a timeout: the timeout, five seconds until the responsible node checks, and seven
/// until the other nodes know (`compat/spec/distro.md` D30, D31), each with some reserve for a busy machine.
const TIMED_LIMIT: Duration = Duration::from_secs(25);

/// Time between the last heartbeats of an instance.
const BEAT_PAUSE: Duration = Duration::from_millis(700);

/// Delay between the starts of two pairs. Starting all at once would measure a burst instead of the latency between two nodes.
const STAGGER: Duration = Duration::from_millis(150);

/// Attempts at the writer. An official node may refuse the first registration of a service while its consensus group has no
/// quorum, and clients retry (`compat/spec/membership.md` M31).
const ATTEMPTS: usize = 3;

/// The changes, in the order of the report.
const CHANGES: [&str; 5] = ["registered", "updated", "unhealthy", "deregistered", "expired"];

/// The scripts of all pairs, and their observers.
#[derive(Debug, Default)]
pub(super) struct Pairs {
    pub(super) scripts: Vec<Script>,
    pub(super) watches: Vec<Watch>,
}

/// Writes go to `from`, and reads to `to`.
#[derive(Debug, Clone, Copy)]
struct Direction {
    from: usize,
    to: usize,
    begin: Duration,
}

impl Direction {
    fn operation(self, actions: Vec<Action>, after: Option<Wanted>, limit: Duration) -> Operation {
        let awaited = Some(Awaited { nodes: self.to..self.to + 1, has_pushes: false, limit });
        Operation { due: self.begin, actions, nodes: vec![self.from; ATTEMPTS], after, awaited, ..Operation::default() }
    }

    fn register(self, record: Wanted) -> Operation {
        self.operation(vec![Action::Register(record.clone())], Some(record), SYNC_LIMIT)
    }

    /// Registers, updates and deregisters an instance. A list for gRPC would hide a disabled one.
    fn changes(self, is_grpc: bool) -> Vec<Operation> {
        let version = |number: &str| Metadata::from([("v".into(), number.into())]);
        let changes = [
            ("registered", self.register(kept(1.0, true, version("1")))),
            ("updated", self.register(kept(7.0, is_grpc, version("2")))),
            ("deregistered", self.operation(vec![Action::Deregister], None, SYNC_LIMIT)),
        ];
        changes.map(|(change, operation)| Operation { change: Some(change), ..operation }).into()
    }

    /// Once the reader shows an instance, it gets short timeouts, and three last heartbeats.
    fn stops_beating(self, change: &'static str) -> Vec<Operation> {
        let lasting = kept(1.0, true, Metadata::new());
        let mut brief = lasting.clone();
        brief.metadata.insert("preserved.heart.beat.timeout".into(), "2000".into());
        if change == "expired" {
            brief.metadata.insert("preserved.ip.delete.timeout".into(), "3000".into());
        }
        let beats = [Action::BeatLight, Action::BeatFull(brief.clone()), Action::BeatLight];
        let mut actions = vec![Action::Register(brief.clone())];
        actions.extend(beats.into_iter().flat_map(|beat| [Action::Pause(BEAT_PAUSE), beat]));
        let after = (change != "expired").then_some(Wanted { healthy: false, ..brief });
        vec![self.register(lasting), Operation { change: Some(change), ..self.operation(actions, after, TIMED_LIMIT) }]
    }
}

impl Pairs {
    /// Plans every change along every pair. They take little more than [`TIMED_LIMIT`].
    pub(super) fn plan(session: &Session<'_>, members: &[String]) -> Self {
        let (part, is_grpc, nodes) = (format!("{}-pairs", session.tag), is_grpc(session), 0..session.clients.len());
        let namespace = if has_all_namespaces(session) { &part } else { session.api().naming_namespace() };
        let members: Vec<&str> = members.iter().map(String::as_str).collect();
        let (mut scripts, mut begin) = (Vec::new(), Duration::ZERO);
        for (from, to) in nodes.clone().flat_map(|from| nodes.clone().map(move |to| (from, to))).filter(|(a, b)| a != b)
        {
            // The responsible node: the writer, the reader, or a third node. If the members are unknown, it may be any.
            let owners = [from, to].into_iter().chain(nodes.clone().find(|it| *it != from && *it != to));
            for owner in owners.filter_map(|owner| session.clients.get(owner)) {
                let direction = Direction { from, to, begin };
                begin += STAGGER;
                let timed =
                    ["unhealthy", "expired"].into_iter().filter(|_| !is_grpc).map(|it| direction.stops_beating(it));
                for operations in [direction.changes(is_grpc)].into_iter().chain(timed) {
                    let (ip, own) = (loopback(2_000_000 + scripts.len()), format!("{part}-{}", scripts.len()));
                    let name = if is_grpc { part.clone() } else { service_of(owner.address(), &own, &members) };
                    let subject = Subject::new(namespace, "DEFAULT_GROUP", &name, ip, 80, "DEFAULT");
                    scripts.push(Script { subject, operations });
                }
            }
        }
        let source = || match is_grpc {
            true => Source::List(part.clone()),
            false => Source::Catalog { namespace: namespace.to_owned(), part: part.clone() },
        };
        Pairs { scripts, watches: nodes.map(|node| Watch { node, source: source() }).collect() }
    }

    /// Creates a row per change, and in a mixed cluster also per change and direction. Checks are always per change and
    /// direction.
    pub(super) fn results(&self, session: &Session<'_>, history: &UpdateHistory) -> (Vec<PairCheck>, Vec<Observation>) {
        let nodes = &session.cluster.nodes;
        let kind = |node: usize| nodes.get(node).map_or("?", |it| it.kind.name());
        let followed = followed(&self.scripts, history);
        let (mut checks, mut rows) = (Vec::new(), Vec::new());
        for change in CHANGES.into_iter().filter(|change| followed.iter().any(|it| it.change == *change)) {
            let mut by_direction: BTreeMap<String, (Round, Vec<String>)> = BTreeMap::new();
            for it in followed.iter().filter(|it| it.change == change) {
                let direction = format!("{}→{}", kind(it.from), kind(it.to));
                let (times, failures) = by_direction.entry(direction).or_insert_with(|| (Round::new(), Vec::new()));
                match &it.result {
                    Ok(time) => times.record_duration(*time),
                    Err(problem) => failures.push(problem.clone()),
                }
            }
            let mut whole = Observation::new(NAME, "ms", Round::new()).with("change", change);
            for (direction, (times, failures)) in by_direction {
                let (held, failed) = (times.len(), failures.len() as u64);
                whole.values.merge(&times);
                whole.errors += failed;
                let row = Observation { errors: failed, ..Observation::new(NAME, "ms", times) };
                rows.extend(is_mixed(nodes).then(|| row.with("change", change).with("direction", &direction)));
                checks.push(PairCheck { change: change.to_owned(), direction, held, failed, failures });
            }
            rows.push(whole);
        }
        (checks, rows)
    }
}

/// The result of a change along a pair.
#[derive(Debug, PartialEq)]
struct FollowedChange {
    change: &'static str,
    from: usize,
    to: usize,
    result: Result<Duration, String>,
}

/// The time from each acknowledgement until the reader showed the change.
fn followed(scripts: &[Script], history: &UpdateHistory) -> Vec<FollowedChange> {
    let operations = scripts.iter().enumerate().flat_map(|(script, it)| {
        it.operations.iter().enumerate().map(move |(position, operation)| (script, position, operation))
    });
    let follow = |(script, position, operation): (usize, usize, &Operation)| {
        let (change, from, awaited) = (operation.change?, *operation.nodes.first()?, operation.awaited.as_ref()?);
        let to = awaited.nodes.start;
        let update =
            history.updates.iter().find(|it| (it.script, it.operation, it.outcome) == (script, position, Outcome::Ok));
        let time = update.and_then(|update| {
            let mut later =
                history.sights.iter().filter(|it| (it.script, it.node) == (script, to) && it.seen > update.sent);
            let sight = later.find(|it| shows(it.listed.as_ref(), operation.after.as_ref()))?;
            Some(Duration::from_micros(sight.seen.saturating_sub(update.done))).filter(|time| *time <= awaited.limit)
        });
        let failure = history.failures.iter().find(|it| it.0 == script).map(|it| it.1.clone());
        Some(FollowedChange {
            change,
            from,
            to,
            result: time.ok_or(failure.unwrap_or_else(|| "not seen in time".into())),
        })
    };
    operations.filter_map(follow).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::updates::{ListedInstance, Sight, Update};

    #[test]
    fn a_change_counts_when_the_reader_shows_it_after_the_write_and_in_time() {
        let subject = Subject::new("public", "G", "s", "127.0.0.1".into(), 80, "DEFAULT");
        let scripts =
            [Script { subject, operations: Direction { from: 0, to: 1, begin: Duration::ZERO }.changes(false) }];
        let removal = |sights: &[(usize, u64, bool)]| {
            let sight = |&(node, seen, is_listed): &(usize, u64, bool)| {
                let listed = is_listed.then_some(ListedInstance { is_healthy: true, record: None });
                Sight { script: 0, node, is_pushed: false, not_before: 0, seen, listed }
            };
            let update = Update { script: 0, operation: 2, sent: 900, done: 1000, retries: 0, outcome: Outcome::Ok };
            let sights = sights.iter().map(sight).collect();
            let history = UpdateHistory { updates: vec![update], sights, ..UpdateHistory::default() };
            followed(&scripts, &history).remove(2).result.ok()
        };
        assert_eq!(removal(&[(1, 0, false), (1, 500, true), (1, 3000, false)]), Some(Duration::from_millis(2)));
        assert_eq!(removal(&[(1, 0, false)]), None, "it was never listed");
        assert_eq!(removal(&[(1, 500, true), (0, 3000, false)]), None, "only the writer shows it");
        assert_eq!(removal(&[(1, 500, true), (1, 11_000_000, false)]), None, "too late");
    }
}
