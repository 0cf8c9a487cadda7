//! The scripts of the instances: when heartbeats stop and resume, and when ports close and open.

use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::StdRng;

use super::Group;
use super::window::{Moment, Seat, Via, official};
use crate::workload::replicas::differ::Wanted;
use crate::workload::scripts::{Action, Awaited, Operation, with_failover};

/// Period over which last heartbeats are spread. It covers two server checks of a service, so that every phase of the
/// check occurs.
const STAGGER: Duration = Duration::from_secs(10);

/// Longest pause between two heartbeats of a live instance; official clients send one every 5 s.
const BEAT_PAUSE_MAX: Duration = Duration::from_secs(4);

/// Minimum time from the registration to the last heartbeat. Official Nacos acknowledges a registration before the
/// instance is in its registry, on a busy machine long before.
const SETTLED: Duration = Duration::from_secs(3);

/// Time after the last heartbeat within which a revived instance must be unhealthy everywhere. With the two pauses before its
/// next heartbeat, that is just before its removal.
const REVIVE_BEFORE: Duration = Duration::from_millis(27_500);

/// Time for the push of "unhealthy" before heartbeats resume; official nodes push after a second.
const PUSHED: Duration = Duration::from_millis(1500);

/// Time from the first check until the server checks once a second (health-and-push.md §4.1: up to 7 s, then 5 s
/// shrinking by a quarter each time).
const STEADY: Duration = Duration::from_secs(24);

/// Period over which the closing of ports is spread.
const CLOSE_STAGGER: Duration = Duration::from_secs(3);

/// Minimum time a port stays closed.
const CLOSED: Duration = Duration::from_secs(8);

/// How long to wait until the servers notice a closed port, and an opened one.
const NOTICED: Duration = Duration::from_secs(12);
const RECOVERED: Duration = Duration::from_secs(25);

/// Time to wait for a change beyond its longest window.
const GRACE: Duration = Duration::from_secs(6);

/// The operations of one instance among this many nodes. The requests go to one node after the other.
pub(super) fn operations(group: Group, nodes: usize, random: &mut StdRng) -> Vec<Operation> {
    let begin = Duration::from_millis(random.random_range(0..1000));
    let share = random.random_range(0.0..1.0);
    let pause = Duration::from_millis(random.random_range(0..500));
    let mut operations = match group {
        Group::Checked => ports(begin, share, nodes),
        _ => beats(group, begin, share, pause, nodes),
    };
    for (first, operation) in (random.random_range(0..nodes.max(1))..).zip(&mut operations) {
        // A busy official cluster refuses some persistent writes and heartbeats, and accepts them on retry.
        operation.nodes = with_failover(first, nodes).repeat(if operation.may_fail { 1 } else { 2 });
    }
    operations
}

fn at(due: Duration, actions: Vec<Action>) -> Operation {
    Operation { due, actions, ..Operation::default() }
}

/// Lets an operation wait until all nodes show this health, or without one, until they lack the instance.
fn until(health: Option<bool>, awaited: Awaited, operation: Operation) -> Operation {
    let after = health.map(|healthy| Wanted { healthy, ..Group::Default.record() });
    Operation { after, awaited: Some(awaited), ..operation }
}

fn measured(moment: Moment, actions: Vec<Action>) -> Operation {
    Operation { change: Some(moment.name()), actions, ..Operation::default() }
}

fn beats(group: Group, begin: Duration, share: f64, pause: Duration, nodes: usize) -> Vec<Operation> {
    // Revived instances need the most time, so their last heartbeats are spread less.
    let last = begin + SETTLED + if group == Group::Revived { STAGGER / 3 } else { STAGGER }.mul_f64(share);
    let interval = BEAT_PAUSE_MAX.min(group.timeouts().0 / 3);
    let earlier = (1..).map(|count| begin + interval * count).take_while(|due| *due < last);
    let mut operations = vec![at(begin, vec![Action::Register(group.record())])];
    operations.extend(earlier.map(|due| Operation { may_fail: true, ..at(due, vec![Action::BeatLight]) }));
    let everywhere = |moment: Moment| {
        let window = official(moment, Seat::Other, Via::Push, Group::Default.timeouts());
        Awaited {
            nodes: 0..nodes,
            has_pushes: true,
            limit: Duration::from_secs_f64(window.at_most_ms / 1000.0) + GRACE,
        }
    };
    if group == Group::Revived {
        let read = Awaited { nodes: 0..nodes, has_pushes: false, limit: REVIVE_BEFORE };
        let revival = measured(Moment::HealthyAgain, vec![Action::Pause(PUSHED + pause), Action::BeatLight]);
        operations.push(until(Some(false), read, at(last, vec![Action::BeatLight])));
        operations.push(until(Some(true), everywhere(Moment::HealthyAgain), revival));
    } else {
        let last_beat = Operation { due: last, ..measured(Moment::Unhealthy, vec![Action::BeatLight]) };
        operations.push(until(None, everywhere(Moment::Gone), last_beat));
    }
    operations
}

fn ports(begin: Duration, share: f64, nodes: usize) -> Vec<Operation> {
    let read = |limit: Duration| Awaited { nodes: 0..nodes, has_pushes: false, limit };
    let steady = Action::Pause(STEADY + CLOSE_STAGGER.mul_f64(share));
    vec![
        until(Some(true), read(NOTICED), at(begin, vec![Action::OpenPort, Action::RegisterChecked, steady])),
        measured(Moment::PortClosed, vec![Action::ClosePort]),
        until(Some(false), read(NOTICED - CLOSED), at(begin, vec![Action::Pause(CLOSED)])),
        until(Some(true), read(RECOVERED), measured(Moment::PortOpened, vec![Action::OpenPort])),
    ]
}
