//! Changes, failures and restarts.

use indexmap::IndexMap;
use tandem_cluster::member::Outcome;
use tandem_distro::receive::Sender;

use super::*;

#[tokio::test(start_paused = true)]
async fn a_registration_at_any_node_is_at_the_others_within_milliseconds() {
    let (cluster, _) = on_paused_clock(Cluster::start(3)).await;
    for round in 0..60 {
        let owner = round % 3;
        let id = cluster.service_of(owner, "sync");
        register(cluster.node(owner), &id, 1000 + round as i32);
        let all = seen(cluster.node(owner), &id);
        within("seen everywhere", AT_ONCE, || (0..3).all(|node| seen(cluster.node(node), &id) == all)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_burst_of_5000_registrations_over_500_services() {
    let cluster = Cluster::start(3).await;
    let ids: Vec<ServiceId> = (0..500).map(|n| ServiceId::new("public", format!("DEFAULT_GROUP@@burst{n}"))).collect();
    let owner = |id: &ServiceId| (0..3).find(|node| cluster.node(*node).distro.responsible(&id.name)).unwrap();
    for port in 1..=10 {
        for id in &ids {
            register(cluster.node(owner(id)), id, port);
        }
    }
    let everywhere =
        || (0..3).all(|node| ids.iter().all(|id| seen(cluster.node(node), id).is_some_and(|l| l.len() == 10)));
    let took = within("5000 seen everywhere", PATIENCE, everywhere).await;
    println!("burst of 5000: {took:?} after the last");
}

#[tokio::test(start_paused = true)]
async fn updates_removals_and_health_follow() {
    count_only_idle_time();
    let cluster = Cluster::start(2).await;
    let id = cluster.service_of(1, "follow");
    let peer_sees = |expected: &[(i32, bool)]| seen(cluster.node(0), &id).as_deref() == Some(expected);
    register(cluster.node(1), &id, 1);
    register(cluster.node(1), &id, 2);
    within("both registered", SOON, || peer_sees(&[(1, true), (2, true)])).await;
    let service = cluster.node(1).registry.get(&id).unwrap();
    cluster.node(1).registry.update(&service, |state| {
        state.ephemeral.change(&instance(1).key(), |one| one.healthy = false);
        ((), Change { health: true, ..Change::default() })
    });
    within("health flag", SOON, || peer_sees(&[(1, false), (2, true)])).await;
    write(cluster.node(1), &id, |state| state.ephemeral.clear());
    within("removed", SOON, || peer_sees(&[])).await;
}

#[tokio::test(start_paused = true)]
async fn health_of_persistent_instances_follows_at_once() {
    count_only_idle_time();
    let cluster = Cluster::start(2).await;
    let id = cluster.service_of(1, "persistent");
    for index in [0, 1] {
        let node = cluster.node(index);
        let service = node.registry.get_or_create(&id, || ServiceState::new("DEFAULT_GROUP"));
        node.registry.update(&service, |state| {
            let one = Instance { ephemeral: false, ..instance(1) };
            state.ensure_cluster(&one.cluster_name);
            state.persistent.insert(one);
            ((), Change { persistent: true, ..Change::default() })
        });
    }
    let set_health = |index: usize, healthy| {
        let service = cluster.node(index).registry.get(&id).unwrap();
        cluster.node(index).registry.update(&service, |state| {
            state.persistent.change_all(|one| one.healthy = healthy);
            ((), Change { health: true, ..Change::default() })
        });
    };
    let peer_sees = || cluster.node(0).registry.get(&id).unwrap().read().persistent[0].healthy;
    for healthy in [false, true] {
        set_health(1, healthy);
        within("flag of a persistent instance", SOON, || peer_sees() == healthy).await;
    }
    // Flags of a node that does not own the service are ignored, and the next round corrects that node.
    set_health(0, false);
    within("put right", Duration::from_secs(15), peer_sees).await;
    assert!(cluster.node(1).registry.get(&id).unwrap().read().persistent[0].healthy);
}

#[tokio::test(start_paused = true)]
async fn a_dead_or_silent_peer_delays_nobody() {
    count_only_idle_time();
    let mut cluster = Cluster::start(3).await;
    cluster.kill(2).await;
    let id = cluster.service_of(0, "dead");
    register(cluster.node(0), &id, 1);
    let dead = within("with a dead peer", SOON, || seen(cluster.node(1), &id).is_some()).await;
    // This listener never accepts or answers. The kernel accepts the connection.
    let _silent = TcpListener::bind(cluster.addresses[2]).await.unwrap();
    tokio::time::sleep(Duration::from_millis(300)).await;
    for port in 2..10 {
        register(cluster.node(0), &id, port);
        let all = seen(cluster.node(0), &id);
        let silent = within("with a silent peer", SOON, || seen(cluster.node(1), &id) == all).await;
        assert!(silent < Duration::from_millis(250), "{silent:?}");
    }
    println!("with a dead peer: {dead:?}");
}

#[tokio::test(start_paused = true)]
async fn a_returning_peer_gets_the_changes_that_it_missed() {
    count_only_idle_time();
    let mut cluster = Cluster::start(2).await;
    let (mine, its) = (cluster.service_of(0, "mine"), cluster.service_of(1, "its"));
    register(cluster.node(0), &mine, 1);
    register(cluster.node(1), &its, 1);
    within("replicated", SOON, || seen(cluster.node(0), &its).is_some()).await;
    cluster.kill(1).await;
    register(cluster.node(0), &mine, 2);
    cluster.restart(1).await;
    // The lists were loaded before the node serves.
    assert_eq!(seen(cluster.node(1), &mine), Some(vec![(1, true), (2, true)]));
    assert_eq!(seen(cluster.node(1), &its), Some(vec![(1, true)]));
    register(cluster.node(0), &mine, 3);
    within("pushed again", Duration::from_secs(7), || seen(cluster.node(1), &mine).is_some_and(|l| l.len() == 3)).await;
}

/// The first call after an outage fails when it uses a connection that the peer has closed meanwhile.
#[tokio::test(start_paused = true)]
async fn a_peer_that_is_back_gets_changes_soon_though_the_first_call_fails() {
    count_only_idle_time();
    let mut cluster = Cluster::start(2).await;
    let id = cluster.service_of(0, "back");
    let peer = cluster.addresses[1].to_string();
    cluster.kill(1).await;
    let members = Arc::clone(&cluster.node(0).members);
    members.judge(&peer, Outcome::Refused);
    register(cluster.node(0), &id, 1);
    // Then the pause between two attempts has grown to seconds, and the lists were just compared: the next time is after 5 s.
    tokio::time::sleep(Duration::from_millis(5500)).await;
    let closing = TcpListener::bind(cluster.addresses[1]).await.unwrap();
    members.judge(&peer, Outcome::Accepted);
    drop(closing.accept().await.unwrap());
    drop(closing);
    cluster.restart(1).await;
    register(cluster.node(0), &id, 2);
    within("sent again", SOON, || seen(cluster.node(1), &id).is_some_and(|list| list.len() == 2)).await;
}

#[tokio::test(start_paused = true)]
async fn a_cold_start_does_not_wait() {
    let (_cluster, took) = on_paused_clock(Cluster::start(3)).await;
    assert!(took < Duration::from_secs(1), "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn responsibility_that_moves_takes_the_beats_along() {
    count_only_idle_time();
    let cluster = Cluster::start(3).await;
    let id = cluster.service_of(2, "moves");
    register(cluster.node(2), &id, 1);
    within("replicated", SOON, || seen(cluster.node(0), &id).is_some()).await;
    // The owner receives a beat, which is not replicated.
    let service = cluster.node(2).registry.get(&id).unwrap();
    let beat = now_ms() + 1000;
    cluster.node(2).registry.update(&service, |state| {
        state.ephemeral.change_all(|one| one.last_beat = beat);
        ((), Change::default())
    });
    let leaving = format!("127.0.0.1:{}", cluster.addresses[2].port());
    // All other nodes consider the node dead. The node itself sees the others.
    for node in [0, 1] {
        cluster.node(node).members.judge(&leaving, Outcome::Refused);
    }
    let new_owner = (0..2).find(|node| cluster.node(*node).distro.responsible(&id.name)).unwrap();
    let other = format!("127.0.0.1:{}", cluster.addresses[1 - new_owner].port());
    // The former owner also loses sight of the other node. Whether it considers the new owner as the owner or not,
    // nothing may be lost.
    cluster.node(2).members.judge(&other, Outcome::Refused);
    tokio::time::sleep(Duration::from_millis(300)).await;
    assert_eq!(seen(cluster.node(new_owner), &id), Some(vec![(1, true)]));
    if cluster.node(2).members.owner(&id.name) != Some(leaving) {
        let service = cluster.node(new_owner).registry.get(&id).unwrap();
        within("the new owner has the heartbeat", SOON, || service.read().ephemeral[0].last_beat == beat).await;
    }
}

#[tokio::test(start_paused = true)]
async fn writes_during_a_partition_survive_the_return_of_the_owner() {
    count_only_idle_time();
    let cluster = Cluster::start(3).await;
    let id = cluster.service_of(2, "cut");
    register(cluster.node(2), &id, 1);
    within("replicated", SOON, || (0..2).all(|node| seen(cluster.node(node), &id).is_some())).await;
    let address = |node: usize| format!("127.0.0.1:{}", cluster.addresses[node].port());
    // One node loses sight of the two others, and they of it. Both sides accept a write that does not reach the other
    // side.
    for (node, lost) in [(0, 2), (1, 2), (2, 0), (2, 1)] {
        cluster.node(node).members.judge(&address(lost), Outcome::Refused);
    }
    let new_owner = (0..2).find(|node| cluster.node(*node).distro.responsible(&id.name)).unwrap();
    tokio::time::sleep(Duration::from_millis(50)).await;
    register(cluster.node(new_owner), &id, 2);
    // Removes what was replicated during the cut, as if it had never arrived.
    tokio::time::sleep(Duration::from_millis(50)).await;
    let service = cluster.node(2).registry.get(&id).unwrap();
    cluster.node(2).registry.update(&service, |state| {
        state.ephemeral.retain(|_, one| one.port == 1);
        ((), Change::default())
    });
    for (node, found) in [(2, 0), (2, 1), (0, 2), (1, 2)] {
        cluster.node(node).members.accept_report(cluster.report(found), 2);
    }
    let both = Some(vec![(1, true), (2, true)]);
    within("both writes everywhere", SOON, || (0..3).all(|node| seen(cluster.node(node), &id) == both)).await;
    // The checksums of the owner do not remove it again.
    tokio::time::sleep(Duration::from_secs(6)).await;
    assert!((0..3).all(|node| seen(cluster.node(node), &id) == both));
}

/// Nodes of 1.4.1 drop lists from their checksums and keep serving them (§8.4).
#[tokio::test(start_paused = true)]
async fn lists_that_an_official_owner_serves_but_does_not_name_are_kept() {
    count_only_idle_time();
    let both = Some(vec![(1, true), (2, true)]);
    for (status, body, left) in [
        ("200", r#"{"ips":["10.0.0.1:2_true"]}"#, Some(vec![(2, true)])),
        ("200", r#"{"ips":[]}"#, None),
        ("500", "caused: service: DEFAULT_GROUP@@x not found.;", None),
        ("503", "not ready", both.clone()),
        ("200", "ok", both),
    ] {
        let (official, mut heads) = headers::answering(status, body).await;
        let (cluster, id) = headers::beside(&official).await;
        for port in 1..=2 {
            register(cluster.node(0), &id, port);
        }
        cluster.node(0).distro.receive_checksums(&official, IndexMap::new(), Sender::Official, true).await;
        assert_eq!(seen(cluster.node(0), &id), left, "{status} {body}");
        let asked =
            std::iter::from_fn(|| heads.try_recv().ok()).any(|head| head.contains("/v1/ns/instance/statuses?key="));
        assert!(asked, "{status} {body}");
    }
}
