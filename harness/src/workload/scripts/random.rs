//! Plans random operations and the expected final states from the seed alone, before anything is sent.
//!
//! The plan avoids cases in which the official server itself fails: two concurrent first registrations of one service
//! (`compat/spec/distro.md` §13, 1.4.2 #3922), one ip and port in two clusters (`compat/spec/naming-api.md` §8.3), and
//! a read-modify-write that follows another write before the registry has caught up with the acknowledgement.

use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, IteratorRandom as _};

use super::{Action, Operation, Script, Subject, with_failover};
use crate::workload::replicas::content::Metadata;
use crate::workload::replicas::differ::Wanted;
use crate::workload::{KEEP, loopback};

/// Minimum time between two operations of an instance.
const GAP: Duration = Duration::from_millis(600);

/// Time between the first registration of a service and the registration of its next instance.
const AFTER_FIRST: Duration = Duration::from_secs(1);

/// Share of the time in which instances may stop their heartbeats. Servers check heartbeats every five seconds and
/// report health to each other every five seconds. Both must be done within the limit after the last operation.
const TIMED_SHARE: f64 = 0.3;

/// Share of the time in which an unhealthy instance may recover.
const REVIVE_SHARE: f64 = 0.8;

/// Heartbeat timeout of an instance that becomes unhealthy or expires, ms.
const SHORT_TIMEOUT_MS: u64 = 1000;

/// Whether the effect follows some seconds after the answer: the instance becomes unhealthy or expires.
pub(crate) fn is_timed(operation: &Operation) -> bool {
    match (&operation.after, operation.actions.last()) {
        (Some(after), _) => !after.healthy,
        (None, last) => matches!(last, Some(Action::Register(_))),
    }
}

/// What to plan.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RandomLoad<'a> {
    /// Part of the name of every service.
    pub(crate) tag: &'a str,
    pub(crate) namespaces: &'a [String],
    /// Number of operations, and operations per second.
    pub(crate) count: usize,
    pub(crate) rate: u32,
    /// Number of nodes.
    pub(crate) nodes: usize,
    /// gRPC clients change an instance by registering it again, and have neither heartbeats nor other groups and clusters.
    pub(crate) is_grpc: bool,
}

/// The planned state of an instance after its latest operation.
#[derive(Debug, Clone, PartialEq)]
enum Stage {
    Absent,
    Present(Wanted),
    /// Registered, but without heartbeats.
    Ill(Wanted),
    /// No more operations follow.
    Over,
}

struct Draft {
    script: Script,
    stage: Stage,
    free_at: Duration,
}

/// The actions of an operation, and the stage that follows.
type Choice = (Vec<Action>, Stage);

impl Draft {
    fn new(subject: Subject) -> Self {
        Draft { script: Script { subject, operations: Vec::new() }, stage: Stage::Absent, free_at: Duration::ZERO }
    }

    fn add(&mut self, due: Duration, (actions, stage): Choice) {
        let pauses: Duration =
            actions.iter().map(|it| if let Action::Pause(time) = it { *time } else { Duration::ZERO }).sum();
        let after = if let Stage::Present(it) | Stage::Ill(it) = &stage { Some(it.clone()) } else { None };
        (self.free_at, self.stage) = (due + pauses + GAP, stage);
        self.script.operations.push(Operation { due, actions, after, ..Operation::default() });
    }
}

/// Plans the scripts of a load.
pub(crate) fn plan(mut random: StdRng, load: RandomLoad<'_>) -> Vec<Script> {
    let step = Duration::from_secs(1) / load.rate.max(1);
    let (whole, services) = (step * load.count as u32, services(load.count));
    let mut drafts = drafts(load);
    let mut clock = Duration::ZERO;
    // First register one instance of every service, one at a time.
    for service in 0..services {
        for draft in drafts.iter_mut().skip(service).step_by(services).skip(1) {
            draft.free_at = clock + AFTER_FIRST;
        }
        if let Some(draft) = drafts.get_mut(service) {
            draft.add(clock, registered(content(&mut random, load.is_grpc)));
        }
        clock += step;
    }
    drafts.extend((0..if load.is_grpc { 0 } else { load.count / 100 }).map(|index| deleted_service(load, index)));
    let mut planned: usize = drafts.iter().map(|it| it.script.operations.len()).sum();
    while planned < load.count && drafts.iter().any(|it| it.stage != Stage::Over) {
        let free = drafts.iter_mut().filter(|it| it.free_at <= clock && it.stage != Stage::Over);
        let Some(draft) = free.choose(&mut random) else {
            clock += Duration::from_millis(20);
            continue;
        };
        let share = clock.as_secs_f64() / whole.as_secs_f64().max(0.001);
        let choice = if load.is_grpc {
            next_over_grpc(&mut random, &draft.stage)
        } else {
            next(&mut random, &draft.stage, share)
        };
        draft.add(clock, choice);
        planned += 1;
        clock += step;
    }
    let mut scripts: Vec<_> = drafts.into_iter().map(|it| it.script).collect();
    for operation in scripts.iter_mut().flat_map(|it| &mut it.operations) {
        operation.nodes = with_failover(random.random_range(0..load.nodes.max(1)), load.nodes);
        // After a lost answer, a retry would only fail because the service is gone.
        if operation.actions == [Action::DeleteService] {
            operation.nodes.truncate(1);
        }
    }
    scripts
}

/// Number of services: one for some thirty operations.
fn services(count: usize) -> usize {
    (count / 30).max(2)
}

impl RandomLoad<'_> {
    fn namespace(&self, index: usize) -> &str {
        self.namespaces.get(index % self.namespaces.len().max(1)).map_or("public", String::as_str)
    }
}

fn drafts(load: RandomLoad<'_>) -> Vec<Draft> {
    let services = services(load.count);
    let draft = |index: usize| {
        let service = index % services;
        let group = if service / 2 % 2 == 1 && !load.is_grpc { "g2" } else { "DEFAULT_GROUP" };
        let cluster = if index / services % 3 == 1 && !load.is_grpc { "c1" } else { "DEFAULT" };
        let (name, port) = (format!("{}-{service}", load.tag), 9000 + (index % 500) as i64);
        Draft::new(Subject::new(load.namespace(service), group, &name, loopback(index), port, cluster))
    };
    (0..(load.count / 8).max(services)).map(draft).collect()
}

/// Plans a service that is deleted after its only instance was deregistered.
fn deleted_service(load: RandomLoad<'_>, index: usize) -> Draft {
    let (ip, name) = (loopback(1_000_000 + index), format!("{}-deleted-{index}", load.tag));
    let mut draft = Draft::new(Subject::new(load.namespace(index), "DEFAULT_GROUP", &name, ip, 80, "DEFAULT"));
    let begin = Duration::from_millis(100 * index as u64);
    draft.add(begin, registered(kept(1.0, true, Metadata::new())));
    draft.add(begin + GAP, (vec![Action::Deregister], Stage::Absent));
    // Wait until the other nodes know that the service is empty. An earlier deletion makes official nodes repeat an
    // empty request for ever (compat/spec/distro.md §6.1).
    draft.add(begin + Duration::from_secs(5), (vec![Action::DeleteService], Stage::Over));
    draft
}

fn registered(record: Wanted) -> Choice {
    (vec![Action::Register(record.clone())], Stage::Present(record))
}

fn next_over_grpc(random: &mut StdRng, stage: &Stage) -> Choice {
    let record = content(random, true);
    match random.random_range(0..10) {
        0..2 if *stage != Stage::Absent => (vec![Action::Deregister], Stage::Absent),
        2 if *stage != Stage::Absent => {
            (vec![Action::Deregister, Action::Register(record.clone())], Stage::Present(record))
        }
        _ => registered(record),
    }
}

/// The next operation of an instance over HTTP. `share` is the part of the time that has passed.
fn next(random: &mut StdRng, stage: &Stage, share: f64) -> Choice {
    let present = |actions, it: Wanted| (actions, Stage::Present(it));
    match stage {
        Stage::Absent | Stage::Over => {
            let it = content(random, false);
            if random.random_bool(0.25) {
                // A heartbeat cannot register a disabled instance.
                let it = Wanted { enabled: true, ..it };
                return present(vec![Action::BeatFull(it.clone())], it);
            }
            registered(it)
        }
        Stage::Ill(_) if share < REVIVE_SHARE && random.random_bool(0.6) => {
            let it = content(random, false);
            // A registration keeps the health of the record it replaces. Only a heartbeat makes the instance healthy,
            // and the official registry may apply both a moment later.
            let pause = || Action::Pause(Duration::from_millis(400));
            let actions = vec![Action::Register(it.clone()), pause(), Action::BeatLight, pause(), Action::BeatLight];
            present(actions, it)
        }
        Stage::Ill(_) => (vec![Action::Deregister], Stage::Absent),
        Stage::Present(now) => {
            let mut it = now.clone();
            let choice = random.random_range(0..100);
            match choice {
                0..16 => registered(content(random, false)),
                16..26 => {
                    it = content(random, false);
                    present(vec![Action::Update(it.clone())], it)
                }
                26..40 => {
                    let other = content(random, false);
                    let weight = random.random_bool(0.5).then_some(other.weight);
                    let enabled = random.random_bool(0.5).then_some(other.enabled);
                    let metadata = random.random_bool(0.5).then_some(other.metadata);
                    it.weight = weight.unwrap_or(it.weight);
                    it.enabled = enabled.unwrap_or(it.enabled);
                    it.metadata = metadata.clone().unwrap_or(it.metadata);
                    present(vec![Action::Patch { weight, enabled, metadata }], it)
                }
                40..50 => {
                    let more = some_metadata(random);
                    it.metadata.extend(more.clone());
                    present(vec![Action::MetadataPut(more)], it)
                }
                50..54 => {
                    let own =
                        it.metadata.keys().filter(|it| !it.starts_with("preserved.")).cloned().collect::<Vec<_>>();
                    let key = own.choose(random).cloned().unwrap_or_else(|| "none".to_owned());
                    it.metadata.remove(&key);
                    present(vec![Action::MetadataDelete(key)], it)
                }
                54..66 => present(vec![Action::BeatLight], it),
                66..74 => present(vec![Action::BeatFull(content(random, false))], it),
                74..84 => (vec![Action::Deregister], Stage::Absent),
                84..91 => {
                    it = content(random, false);
                    present(vec![Action::Deregister, Action::Register(it.clone())], it)
                }
                _ if share >= TIMED_SHARE => present(vec![Action::BeatFull(it.clone())], it),
                91..96 => {
                    it.metadata.insert("preserved.heart.beat.timeout".into(), SHORT_TIMEOUT_MS.to_string());
                    let actions = vec![Action::Register(it.clone())];
                    it.healthy = false;
                    (actions, Stage::Ill(it))
                }
                _ => {
                    it.metadata.insert("preserved.heart.beat.timeout".into(), SHORT_TIMEOUT_MS.to_string());
                    it.metadata.insert("preserved.ip.delete.timeout".into(), (2 * SHORT_TIMEOUT_MS).to_string());
                    (vec![Action::Register(it)], Stage::Over)
                }
            }
        }
    }
}

/// A healthy instance that needs no heartbeats.
pub(crate) fn kept(weight: f64, enabled: bool, mut metadata: Metadata) -> Wanted {
    let ms = KEEP.as_millis();
    metadata.insert("preserved.heart.beat.timeout".into(), ms.to_string());
    metadata.insert("preserved.ip.delete.timeout".into(), (ms + 60_000).to_string());
    Wanted { weight, enabled, healthy: true, metadata }
}

/// Over gRPC, weights are whole, and a list would hide a disabled instance.
fn content(random: &mut StdRng, is_grpc: bool) -> Wanted {
    const WEIGHTS: [f64; 7] = [0.0, 0.01, 0.5, 1.0, 1.0, 100.25, 10_000.0];
    let weight = WEIGHTS.choose(random).copied().unwrap_or(1.0);
    let enabled = random.random_bool(0.85) || is_grpc;
    kept(if is_grpc { weight.ceil() } else { weight }, enabled, some_metadata(random))
}

/// Metadata values that encodings often mangle.
fn some_metadata(random: &mut StdRng) -> Metadata {
    const VALUES: [&str; 8] = ["", "v1", "a b", "中文", "😀", "a+b%25&c=d", "\"quoted\"\\", "1.50"];
    let count = random.random_range(0..3);
    (0..count)
        .map(|_| {
            let key = format!("k{}", random.random_range(0..4));
            (key, VALUES.choose(random).copied().unwrap_or_default().to_owned())
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng as _;

    use super::*;

    fn planned(seed: u64, count: usize) -> Vec<Script> {
        let namespaces = &["public".to_owned(), "ns".to_owned()];
        plan(
            StdRng::seed_from_u64(seed),
            RandomLoad { tag: "x", namespaces, count, rate: 50, nodes: 3, is_grpc: false },
        )
    }

    #[test]
    fn the_plan_has_every_kind_of_operation_and_comes_from_the_seed_alone() {
        let plan = planned(1, 1000);
        assert_eq!(plan, planned(1, 1000));
        assert_ne!(plan, planned(2, 1000));
        let operations: Vec<_> = plan.iter().flat_map(|it| &it.operations).collect();
        assert_eq!(operations.len(), 1000);
        let names: std::collections::BTreeSet<_> =
            operations.iter().flat_map(|it| it.actions.iter().map(Action::name)).collect();
        assert_eq!(names.len(), 10, "{names:?}");
        // Timed changes come early, and operations of an instance never overlap.
        for script in &plan {
            assert!(script.operations.windows(2).all(|it| it[0].due + GAP <= it[1].due), "{script:?}");
        }
        let ill = operations.iter().filter(|it| it.after.as_ref().is_some_and(|it| !it.healthy));
        assert!(ill.clone().count() > 3 && ill.clone().all(|it| is_timed(it)));
        assert!(operations.iter().filter(|it| is_timed(it)).count() > ill.clone().count(), "some expire");
        assert!(operations.iter().filter(|it| is_timed(it)).count() < 60);
        assert!(ill.clone().all(|it| it.due <= Duration::from_secs(7)), "{:?}", ill.map(|it| it.due).max());
    }

    #[test]
    fn a_small_plan_is_whole_too() {
        assert_eq!(planned(3, 150).iter().map(|it| it.operations.len()).sum::<usize>(), 150);
    }
}
