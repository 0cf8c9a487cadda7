//! Follows every kind of change from every node to every other node, with every kind of node responsible for the
//! service, and checks that the change arrives in time.
//!
//! Each pair has its own instances, and the names of all their services begin alike. So one request per node shows the
//! state of all pairs. The clock of `unhealthy` and `expired` starts at the last acknowledged heartbeat.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{join_all, join3};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout_at};

use super::has_all_namespaces;
use super::plan::kept;
use super::request::{Action, Outcome, Subject, send};
use crate::experiment::about::About;
use crate::experiment::{Observation, Session, is_mixed, loopback};
use crate::results::PairCheck;
use crate::results::stats::Round;
use crate::workload::replicas::content::{Metadata, Registered, Served, ServiceKey};
use crate::workload::replicas::differ::Wanted;
use crate::workload::replicas::read::Reader;
use crate::workload::replicas::ring::service_of;

/// Name of the measurement.
pub(super) const NAME: &str = "change-latency";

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

/// Pause between two reads of a node: the resolution of the times.
const LOOK: Duration = Duration::from_millis(25);

/// Limit for changes that travel by push, or by verify when the push is lost (`compat/spec/distro.md` §7.7, D25): twice
/// the five seconds of a verify round.
const SYNC_LIMIT: Duration = Duration::from_secs(10);

/// Limit for changes that follow a timeout: the timeout, five seconds until the responsible node checks, and seven
/// until the other nodes know (`compat/spec/distro.md` D30, D31), each with some reserve for a busy machine.
const TIMED_LIMIT: Duration = Duration::from_secs(25);

/// Heartbeats before an instance stops sending them: interval and minimum number.
const BEATS: (Duration, usize) = (Duration::from_millis(700), 3);

/// Delay between the starts of two pairs.
const STAGGER: Duration = Duration::from_millis(150);

/// Heartbeat timeout of an instance that becomes unhealthy or expires, ms.
const BEAT_TIMEOUT_MS: u64 = 2000;

/// Deletion timeout of an instance that expires, ms.
const DELETE_TIMEOUT_MS: u64 = 3000;

/// The changes, in the order of the report.
const CHANGES: [&str; 5] = ["registered", "updated", "unhealthy", "deregistered", "expired"];

/// The results of all pairs.
#[derive(Debug, Default)]
pub(super) struct Pairs {
    pub(super) checks: Vec<PairCheck>,
    pub(super) observations: Vec<Observation>,
}

type View = Arc<BTreeMap<ServiceKey, Registered>>;

/// The result of a change along a pair.
struct Followed {
    change: &'static str,
    direction: String,
    result: Result<Duration, String>,
}

/// Follows every change along every pair. The run takes little more than [`TIMED_LIMIT`].
pub(super) async fn run(session: &Session<'_>, readers: &[Reader], members: &[String]) -> Pairs {
    let (own, part) = (session.api().naming_namespace(), format!("{}-pairs", session.tag));
    let namespace = if has_all_namespaces(session) { part.clone() } else { own.to_owned() };
    let channels: Vec<_> = readers.iter().map(|_| watch::channel(View::default())).collect();
    let looking = join_all(readers.iter().zip(&channels).map(|(it, (sender, _))| look(it, &namespace, &part, sender)));
    let pairs: Vec<_> = pairs(session, readers.len(), members, &namespace);
    let following = join_all(pairs.iter().map(|pair| {
        let view = channels.get(pair.to).map(|(_, receiver)| receiver.clone());
        async move {
            match view {
                Some(view) => pair.follow(session, view).await,
                None => Vec::new(),
            }
        }
    }));
    let followed = tokio::select! {
        _ = looking => Vec::new(),
        followed = following => followed.into_iter().flatten().collect(),
    };
    summary(followed, is_mixed(&session.cluster.nodes))
}

async fn look(reader: &Reader, namespace: &str, part: &str, sender: &watch::Sender<View>) {
    loop {
        // Failed reads are skipped; the next read may succeed.
        if let Ok(view) = reader.registry(namespace, part).await {
            sender.send_replace(Arc::new(view));
        }
        sleep(LOOK).await;
    }
}

/// A direction: writes go to `from`, reads to `to`. Each of the three instances belongs to a service with a given
/// responsible node.
struct Pair {
    number: usize,
    from: usize,
    to: usize,
    direction: String,
    subjects: [Subject; 3],
}

fn pairs(session: &Session<'_>, nodes: usize, members: &[String], namespace: &str) -> Vec<Pair> {
    let kind = |at: usize| session.cluster.nodes.get(at).map_or("?", |it| it.kind.name());
    let members: Vec<&str> = members.iter().map(String::as_str).collect();
    let mut pairs = Vec::new();
    for (from, to) in (0..nodes).flat_map(|from| (0..nodes).map(move |to| (from, to))).filter(|(a, b)| a != b) {
        // The responsible node: the writer, the reader, or a third node.
        let third = (0..nodes).find(|it| *it != from && *it != to);
        for owner in [Some(from), Some(to), third].into_iter().flatten() {
            let number = pairs.len();
            let subject = |part: usize| {
                let address = session.clients.get(owner).map(|it| it.address()).unwrap_or_default();
                // If the members are unknown, any node may be responsible.
                let name = service_of(address, &format!("{}-pairs-{number}-{part}", session.tag), &members);
                Subject::new(namespace, "DEFAULT_GROUP", &name, loopback(2_000_000 + number * 3 + part), 80, "DEFAULT")
            };
            let direction = format!("{}→{}", kind(from), kind(to));
            pairs.push(Pair { number, from, to, direction, subjects: [subject(0), subject(1), subject(2)] });
        }
    }
    pairs
}

impl Pair {
    async fn follow(&self, session: &Session<'_>, view: watch::Receiver<View>) -> Vec<Followed> {
        // Pairs start one after the other. Starting all at once would measure a burst instead of the latency between
        // two nodes.
        sleep(STAGGER * self.number as u32).await;
        let [kept, ill, expiring] = &self.subjects;
        let (a, b, c) = join3(
            self.changes(session, kept, view.clone()),
            self.stops_beating(session, ill, "unhealthy", view.clone()),
            self.stops_beating(session, expiring, "expired", view),
        )
        .await;
        a.into_iter().chain([b, c]).collect()
    }

    /// Registers, updates and deregisters an instance.
    async fn changes(
        &self,
        session: &Session<'_>,
        subject: &Subject,
        mut view: watch::Receiver<View>,
    ) -> Vec<Followed> {
        let first = kept(1.0, true, Metadata::from([("v".into(), "1".into())]));
        let second = kept(7.5, false, Metadata::from([("v".into(), "2".into())]));
        let steps = [
            ("registered", Action::Register(first.clone()), Some(first)),
            ("updated", Action::Register(second.clone()), Some(second)),
            ("deregistered", Action::Deregister, None),
        ];
        let mut followed = Vec::new();
        for (change, action, wanted) in steps {
            let before = served(&view, subject).is_some();
            let result = match self.send(session, subject, &action).await {
                // A removal is only visible if the reader showed the instance before.
                Ok(_) if wanted.is_none() && !before => Err("never seen there".to_owned()),
                Ok(since) => {
                    let right = |it: Option<&Served>| match (&wanted, it) {
                        (Some(wanted), Some(it)) => shows(wanted, it),
                        (None, it) => it.is_none(),
                        _ => false,
                    };
                    self.wait(&mut view, subject, since, SYNC_LIMIT, right).await
                }
                Err(problem) => Err(problem),
            };
            followed.push(self.followed(change, result));
        }
        followed
    }

    /// Sends heartbeats to the writer until the reader shows the instance as healthy, then stops.
    async fn stops_beating(
        &self,
        session: &Session<'_>,
        subject: &Subject,
        change: &'static str,
        mut view: watch::Receiver<View>,
    ) -> Followed {
        let mut it = kept(1.0, true, Metadata::new());
        it.metadata.insert("preserved.heart.beat.timeout".into(), BEAT_TIMEOUT_MS.to_string());
        if change == "expired" {
            it.metadata.insert("preserved.ip.delete.timeout".into(), DELETE_TIMEOUT_MS.to_string());
        }
        let result = async {
            let mut last = self.send(session, subject, &Action::Register(it.clone())).await?;
            let mut seen = false;
            let mut beats = 0;
            // Continue until the reader has shown the instance as healthy. Otherwise the later change would not be
            // visible.
            while beats < BEATS.1 || !seen {
                sleep(BEATS.0).await;
                let beat = if beats % 2 == 0 { Action::BeatLight } else { Action::BeatFull(it.clone()) };
                last = self.send(session, subject, &beat).await?;
                beats += 1;
                seen = seen || served(&view, subject).is_some_and(|it| it.healthy);
                if beats > 20 {
                    return Err("never seen alive there".to_owned());
                }
            }
            let right = |it: Option<&Served>| match change {
                "expired" => it.is_none(),
                _ => it.is_some_and(|it| !it.healthy),
            };
            self.wait(&mut view, subject, last, TIMED_LIMIT, right).await
        };
        let result = result.await;
        // Deregister in any case, so that no instance stays behind.
        let _ = self.send(session, subject, &Action::Deregister).await;
        self.followed(change, result)
    }

    /// Sends the action to the writer until it is acknowledged. An official node may refuse the first registration of a
    /// service while its consensus group has no quorum, and clients retry (`compat/spec/membership.md` M31).
    async fn send(&self, session: &Session<'_>, subject: &Subject, action: &Action) -> Result<Instant, String> {
        let Some(client) = session.clients.get(self.from) else { return Err("no such node".to_owned()) };
        let mut problem = String::new();
        for attempt in 1..=3u32 {
            let answer = send(client, subject, action).await;
            if answer.outcome == Outcome::Done {
                return Ok(Instant::now());
            }
            let status = answer.status.map_or_else(|| "no answer".to_owned(), |it| it.to_string());
            problem = format!("{} was not acknowledged: {status}: {}", action.name(), answer.said);
            sleep(Duration::from_millis(300) * attempt).await;
        }
        Err(problem)
    }

    async fn wait(
        &self,
        view: &mut watch::Receiver<View>,
        subject: &Subject,
        since: Instant,
        limit: Duration,
        right: impl Fn(Option<&Served>) -> bool,
    ) -> Result<Duration, String> {
        loop {
            if right(served(view, subject).as_ref()) {
                return Ok(since.elapsed());
            }
            if !matches!(timeout_at(since + limit, view.changed()).await, Ok(Ok(()))) {
                let shown = served(view, subject).map_or_else(|| "absent".to_owned(), |it| format!("{it:?}"));
                return Err(format!("{} not right after {} s: {shown}", subject.service, limit.as_secs()));
            }
        }
    }

    fn followed(&self, change: &'static str, result: Result<Duration, String>) -> Followed {
        Followed { change, direction: self.direction.clone(), result }
    }
}

fn shows(wanted: &Wanted, it: &Served) -> bool {
    wanted.weight == it.weight && wanted.enabled == it.enabled && it.healthy && wanted.metadata == it.metadata
}

/// The state of an instance at the latest read.
fn served(view: &watch::Receiver<View>, subject: &Subject) -> Option<Served> {
    view.borrow().get(&subject.service)?.instances.get(&subject.instance).cloned()
}

/// Creates a row per change, and in a mixed cluster also per change and direction. Checks are always per change and
/// direction.
fn summary(followed: Vec<Followed>, mixed: bool) -> Pairs {
    let mut all = Pairs::default();
    for change in CHANGES {
        let mut by_direction: BTreeMap<&str, (Round, PairCheck)> = BTreeMap::new();
        for it in followed.iter().filter(|it| it.change == change) {
            let (values, check) = by_direction.entry(&it.direction).or_insert_with(|| {
                let check =
                    PairCheck { change: change.to_owned(), direction: it.direction.clone(), ..PairCheck::default() };
                (Round::new(), check)
            });
            match &it.result {
                Ok(time) => {
                    values.record_duration(*time);
                    check.held += 1;
                }
                Err(problem) => {
                    check.failed += 1;
                    check.failures.push(problem.clone());
                }
            }
        }
        let mut whole = Observation::new(NAME, "ms", Round::new()).with("change", change);
        for (direction, (values, check)) in by_direction {
            whole.values.merge(&values);
            whole.errors += check.failed;
            if mixed {
                let mut row = Observation::new(NAME, "ms", values).with("change", change).with("direction", direction);
                row.errors = check.failed;
                all.observations.push(row);
            }
            all.checks.push(check);
        }
        all.observations.push(whole);
    }
    all
}
