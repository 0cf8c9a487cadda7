use futures::FutureExt as _;
use proptest::prelude::*;

use super::*;
use crate::model::{InstanceId, Origin};

fn id() -> ServiceId {
    ServiceId::new("public", "g@@s")
}

fn node(address: &str) -> Clients {
    Clients::new(Arc::new(Registry::new()), address)
}

fn instance(connection: &str, port: i32) -> Instance {
    Instance {
        instance_id: InstanceId::Usual,
        ip: "10.0.0.1".into(),
        port,
        service_name: "g@@s".into(),
        app: Some("DEFAULT".into()),
        origin: Some(Arc::new(Origin { connection: connection.into(), ..Origin::default() })),
        ..Instance::default()
    }
}

fn register(at: &Clients, connection: &str, ports: &[i32]) {
    let held: Vec<Registrations> = ports.iter().map(|port| [instance(connection, *port)].into()).collect();
    at.publish(&connection.into(), &id(), &held, None);
}

fn pull(to: &Clients, from: &Clients) {
    let received = |part: Part| serde_json::from_slice(&serde_json::to_vec(&part).unwrap()).unwrap();
    let wants_more = |part| to.receive(received(part)).unwrap().wants_more;
    while from.parts(&to.revisions()).into_iter().map(wants_more).fold(false, |any, one| any | one) {}
}

/// The ports that readers see; those of unhealthy instances are negative.
fn listed(at: &Clients) -> Vec<i32> {
    let Some(service) = at.registry.get(&id()) else { return Vec::new() };
    let mut ports: Vec<_> = service.read().all_shown().map(|it| if it.healthy { it.port } else { -it.port }).collect();
    ports.sort_unstable();
    ports
}

fn ticks(at: &Clients, count: usize) {
    (0..count).for_each(|_| at.tick());
}

#[test]
fn every_field_of_a_registration_reaches_the_other_nodes() {
    let (holder, other) = (node("a"), node("b"));
    let origin = Origin { connection: "c".into(), stays_unhealthy: true, twins: Vec::new() };
    let odd = Instance {
        instance_id: "mine".into(),
        weight: f64::INFINITY,
        healthy: false,
        enabled: false,
        cluster_name: "east".into(),
        metadata: Some([("z".to_owned(), "1".to_owned()), ("a".to_owned(), "\"é".to_owned())].into()),
        origin: Some(Arc::new(origin)),
        ..instance("c", 2)
    };
    holder.publish(&"c".into(), &id(), &[[instance("c", 1)].into(), [odd.clone()].into()], None);
    pull(&other, &holder);
    let records: Vec<_> = other.registry.get(&id()).unwrap().read().all().cloned().collect();
    assert_eq!(records, [instance("c", 1), odd]);
    assert_eq!(records[1].metadata.iter().flat_map(|it| it.keys()).collect::<Vec<_>>(), ["z", "a"]);
}

#[test]
fn the_end_of_an_old_connection_leaves_the_instance_of_a_newer_one() {
    let (old, new) = (node("a"), node("b"));
    register(&old, "first", &[1]);
    pull(&new, &old);
    register(&new, "second", &[1]);
    let revision = new.registry.revision();
    old.end("first");
    pull(&new, &old);
    ticks(&new, 5);
    assert_eq!((listed(&new), new.registry.revision()), (vec![1], revision));
}

#[test]
fn a_deregistration_after_a_move_hides_the_registration_at_a_paused_node() {
    let (paused, new) = (node("a"), node("b"));
    register(&paused, "first", &[1]);
    pull(&new, &paused);
    register(&new, "second", &[1]);
    ticks(&new, 3);
    register(&new, "second", &[]);
    assert_eq!(listed(&new), [0; 0]);
    new.end("second");
    let started = node("c");
    pull(&started, &new);
    started.has_loaded();
    assert_eq!(listed(&started), [0; 0]);
}

#[test]
fn a_client_that_was_sent_away_is_listed_until_it_deregisters_at_its_next_node() {
    let (old, new) = (node("a"), node("b"));
    register(&old, "first", &[1]);
    old.leave("first");
    pull(&new, &old);
    assert_eq!(listed(&new), [1]);
    register(&new, "second", &[1]);
    register(&new, "second", &[]);
    pull(&old, &new);
    assert_eq!([listed(&old), listed(&new)], [[0; 0]; 2]);
}

#[tokio::test]
async fn a_doubted_connection_that_answers_keeps_its_instance() {
    let (holder, other) = (node("a"), node("b"));
    register(&holder, "stays", &[1]);
    pull(&other, &holder);
    other.publish(&"passes".into(), &id(), &[], Some(instance("", 1).key()));
    pull(&holder, &other);
    assert_eq!(Vec::from_iter(holder.doubted().await), ["stays"]);
    ticks(&other, 2);
    assert_eq!(listed(&other), [1]);
    holder.confirm("stays");
    pull(&other, &holder);
    ticks(&other, 5);
    assert_eq!(listed(&other), [1]);
}

#[test]
fn instances_of_a_silent_holder_turn_unhealthy_and_go_until_it_returns() {
    let (holder, other) = (node("a"), node("b"));
    register(&holder, "c", &[1]);
    pull(&other, &holder);
    let late = holder.changes(0);
    // The worst phase: the last pull brings no new pulse, and the link breaks just before the next one.
    ticks(&other, 1);
    pull(&other, &holder);
    ticks(&other, 2);
    for (count, expected) in [(14, vec![1]), (1, vec![-1]), (14, vec![-1]), (1, vec![])] {
        ticks(&other, count);
        assert_eq!(listed(&other), expected);
    }
    other.receive(late).unwrap();
    assert_eq!(listed(&other), [0; 0]);
    holder.tick();
    pull(&other, &holder);
    assert_eq!(listed(&other), [1]);
}

#[test]
fn a_third_node_relays_changes_and_signs_of_life() {
    let (holder, relay, other) = (node("a"), node("b"), node("c"));
    for port in 1..=60 {
        register(&holder, "c", &[port]);
        [&holder, &relay, &other].iter().for_each(|node| node.tick());
        pull(&relay, &holder);
        pull(&other, &relay);
        assert_eq!(listed(&other), [port]);
    }
}

#[test]
fn a_node_that_slept_through_a_tombstone_finds_the_difference() {
    let (holder, sleeper) = (node("a"), node("b"));
    register(&holder, "stays", &[1]);
    register(&holder, "goes", &[2]);
    pull(&sleeper, &holder);
    holder.end("goes");
    ticks(&holder, 61);
    let revision = sleeper.registry.revision();
    pull(&sleeper, &holder);
    assert_eq!((listed(&sleeper), sleeper.registry.revision()), (vec![1], revision + 1));
}

#[test]
fn a_long_log_arrives_in_parts() {
    let (holder, other) = (node("a"), node("b"));
    (1..=10_000).for_each(|port| register(&holder, &port.to_string(), &[port]));
    assert!(holder.changes(0).instances() < 5_000);
    pull(&other, &holder);
    assert_eq!(listed(&other).len(), 10_000);
}

#[test]
fn connected_clients_outlast_the_removal_of_their_service() {
    let holder = node("a");
    register(&holder, "c", &[1]);
    holder.registry.remove(&id());
    assert_eq!(listed(&holder), [1]);
    holder.end("c");
    assert_eq!(listed(&holder), [0; 0]);
}

#[test]
fn a_hidden_registration_outlasts_the_removal_of_its_service() {
    let holder = node("a");
    register(&holder, "slow", &[1]);
    holder.publish(&"passes".into(), &id(), &[], Some(instance("", 1).key()));
    ticks(&holder, 3);
    holder.registry.remove(&id());
    assert_eq!(listed(&holder), [0; 0]);
    holder.confirm("slow");
    assert_eq!(listed(&holder), [1]);
}

#[test]
fn a_part_with_an_invalid_name_changes_nothing() {
    let (holder, other) = (node("a"), node("b"));
    register(&holder, "good", &[1]);
    holder.publish(&"bad".into(), &ServiceId::new("public", "g@@a##b"), &[[instance("bad", 2)].into()], None);
    assert!(other.receive(holder.changes(0)).is_err());
    assert!(other.registry.is_empty());
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 128, failure_persistence: None, ..ProptestConfig::default() })]

    /// A step changes a connection, lets time pass at the holder, or sends or delivers a part in any order.
    #[test]
    fn lost_repeated_and_late_parts_leave_the_list_of_the_holder(steps in prop::collection::vec((0..6, 0..5usize, 0..4), 1..60)) {
        let (holder, other) = (node("a"), node("b"));
        let mut sent = vec![holder.changes(0)];
        for (kind, number, port) in steps {
            let (connection, port) = (number.to_string(), 10 * number as i32 + port);
            match kind {
                0 | 1 => register(&holder, &connection, &[port + 1]),
                2 => holder.end(&connection),
                3 => ticks(&holder, 40),
                4 => sent.push(holder.changes(holder.revision().borrow().saturating_sub(number as u64))),
                _ => drop(other.receive(sent[sent.len().saturating_sub(1 + number)].clone()).unwrap()),
            }
        }
        ticks(&other, 5);
        pull(&other, &holder);
        prop_assert_eq!(listed(&other), listed(&holder));
    }
}

#[test]
fn replicas_behind_one_address_are_not_asked_at_each_change() {
    let holder = node("a");
    let asked = || holder.doubted().now_or_never().unwrap_or_default();
    for number in 0..100 {
        register(&holder, &format!("c{number}"), &[1]);
        let doubted = asked();
        assert_eq!(doubted.is_empty(), !(1..8).contains(&number), "{number}");
        doubted.iter().for_each(|connection| holder.confirm(connection));
    }
    ticks(&holder, 5);
    assert_eq!(listed(&holder), [1], "equal instances are listed once");
}
