//! Worlds that follow a script, for what the checks of drawn worlds leave open.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::Method;
use rand::SeedableRng;
use rand::rngs::SmallRng;
use serde_json::{Value, json};
use tandem_naming::model::Instance;
use tokio::time::sleep;

use super::checks::{CLIENT_IP, service, shown};
use super::network::{Host, Port, address};
use super::plan::Plan;
use super::world::{World, probe, simulated};

/// Three nodes that speak only the protocol of Nacos 2.x.
fn three_members_of_nacos_2() -> Plan {
    Plan { stream: vec![false; 3], ..three_members().of_nacos_2() }
}

/// Three nodes on a network that loses nothing.
fn three_members() -> Plan {
    let drawn = Plan::draw(&mut SmallRng::seed_from_u64(0));
    let (stream, clocks_ahead_ms) = (vec![true; 3], vec![0; 3]);
    Plan { nodes: 3, stream, clocks_ahead_ms, lost: 0, broken: 0, late: 0, delay_ms_max: 3, ..drawn }
}

/// Sends a node a request about a client, as an official member does. Returns the content of the response.
fn distro(host: &Host, operation: &str, id: &str, content: &str) -> String {
    let key = json!({"resourceKey": id, "resourceType": "Nacos:Naming:v2:ClientData"});
    let data = json!({"distroKey": key, "content": STANDARD.encode(content)});
    let request = json!({"dataOperation": operation, "distroData": data});
    let response = host.protocol.get().unwrap().respond("DistroDataRequest", request.to_string().as_bytes());
    let response: Value = serde_json::from_str(&response).unwrap();
    assert_eq!(response["resultCode"], 200);
    String::from_utf8(STANDARD.decode(response["distroData"]["content"].as_str().unwrap_or("")).unwrap()).unwrap()
}

/// Gives a node a client without instances, as an official member keeps it after a deregistration.
fn keep_empty_client(host: &Host, port: i32) {
    let id = format!("{CLIENT_IP}:{port}#true");
    distro(host, "CHANGE", &id, &json!({"clientId": id}).to_string());
}

#[test]
fn an_owner_that_was_cut_off_brings_back_only_the_clients_that_it_hears_again() {
    simulated(async {
        let world = World::new(three_members_of_nacos_2(), 0, None, false);
        let (network, seconds) = (&world.network, Duration::from_secs);
        let node = |at| network.host(at).unwrap().node;
        let shows = |at, port| shown(&node(at), &service(0)).iter().any(|one| one.port == port);
        let links = [(0, 1), (0, 2), (1, 0), (2, 0)];
        world.begin();
        sleep(seconds(20)).await;
        let mut owned = (1..900).filter(|port| node(0).members.responsible(&format!("{CLIENT_IP}:{port}"), true));
        let (leaves, stays) = (owned.next().unwrap(), owned.next().unwrap());

        links.iter().for_each(|(from, to)| network.cut(*from, *to));
        sleep(seconds(30)).await;
        probe(network, 0, Method::POST, leaves).await;
        probe(network, 0, Method::POST, stays).await;
        probe(network, 1, Method::DELETE, leaves).await;
        sleep(seconds(2)).await;
        for port in [leaves, stays] {
            keep_empty_client(&network.host(2).unwrap(), port);
        }
        links.iter().for_each(|(from, to)| network.mend(*from, *to));

        for second in 0..45 {
            if second % 5 == 4 {
                probe(network, 0, Method::POST, stays).await;
            }
            sleep(seconds(1)).await;
            assert!(!shows(1, leaves) && !shows(2, leaves), "back after {second} s");
            assert!(second < 20 || shows(1, stays) && shows(2, stays), "missing after {second} s");
        }
        assert!(!shows(0, leaves));
    });
}

#[test]
fn a_client_that_has_left_at_a_node_that_was_cut_off_stays_away_unless_it_has_registered_again() {
    for heals_after in [2, 20] {
        simulated(async move {
            let world = World::new(three_members_of_nacos_2(), 0, None, false);
            let (network, seconds) = (&world.network, Duration::from_secs);
            let node = |at| network.host(at).unwrap().node;
            let shows = |at, port| shown(&node(at), &service(0)).iter().any(|one| one.port == port);
            let owned_by =
                |at| (1..900).filter(move |port| node(at).members.responsible(&format!("{CLIENT_IP}:{port}"), true));
            let links = [(0, 1), (0, 2), (1, 0), (2, 0)];
            world.begin();
            sleep(seconds(20)).await;
            let leaving: Vec<_> = (0..3).flat_map(|at| owned_by(at).take(2)).collect();
            let returning: Vec<_> = (0..3).flat_map(|at| owned_by(at).skip(2).take(2)).collect();

            links.iter().for_each(|(from, to)| network.cut(*from, *to));
            sleep(seconds(30)).await;
            for port in leaving.iter().chain(&returning) {
                probe(network, 1, Method::POST, *port).await;
                probe(network, 0, Method::DELETE, *port).await;
            }
            for second in 0..heals_after + 60 {
                if second == heals_after {
                    links.iter().for_each(|(from, to)| network.mend(*from, *to));
                }
                for port in returning.iter().filter(|_| second % 5 == 0) {
                    probe(network, 1, Method::POST, *port).await;
                }
                sleep(seconds(1)).await;
                assert!(!leaving.iter().any(|port| shows(0, *port)), "back after {second} s");
                assert!(returning.iter().all(|port| shows(1, *port) && shows(2, *port)), "lost after {second} s");
                assert!(
                    second < heals_after + 40 || returning.iter().all(|port| shows(0, *port)),
                    "missing after {second} s"
                );
            }
            assert!(!leaving.iter().any(|port| shows(1, *port) || shows(2, *port)));
        });
    }
}

#[test]
fn a_node_that_stops_withdraws_a_client_only_when_every_member_can_know_of_its_move() {
    // The second client moves just before the node gives up on it.
    for moves_after_ms in [1_000, 7_800] {
        simulated(async move {
            let world = World::new(three_members_of_nacos_2(), 0, None, false);
            let host = |at| world.network.host(at).unwrap();
            let instance = Instance { ip: CLIENT_IP.into(), port: 80, ..Instance::default() };
            let is_shown =
                || host(2).node.registry.get(&service(0)).is_some_and(|it| it.read().record(&instance.key()).is_some());
            world.begin();
            sleep(Duration::from_secs(20)).await;
            let Host { process, node, protocol } = host(0);
            let session = process.within(|| node.sessions().open("1_old".into(), || {}));
            process.within(|| session.register(service(0), vec![instance.clone()])).await.unwrap();
            sleep(Duration::from_secs(1)).await;
            let moved = distro(&host(0), "QUERY", "1_old", "").replace("1_old", "2_new");

            let stopping = tokio::spawn(process.run(async move { protocol.get().unwrap().hand_over_clients().await }));
            sleep(Duration::from_millis(moves_after_ms)).await;
            distro(&host(0), "CHANGE", "2_new", &moved);
            for _ in 0..12 {
                sleep(Duration::from_millis(100)).await;
                assert!(is_shown(), "withdrawn before the new registration has arrived");
            }
            distro(&host(2), "CHANGE", "2_new", &moved);
            stopping.await.unwrap();

            assert!(is_shown());
            distro(&host(2), "DELETE", "2_new", "");
            assert!(!is_shown(), "the old connection still has the instance");
        });
    }
}

#[test]
fn a_member_that_is_listed_again_keeps_its_last_registration_and_brings_back_no_stale_one() {
    // After the longer time, the others have forgotten what they removed.
    for unlisted_s in [2, 200] {
        simulated(async move {
            let world = World::new(three_members(), 0, None, false);
            let (network, seconds) = (&world.network, Duration::from_secs);
            let node = |at| network.host(at).unwrap().node;
            let shows = |at, port| shown(&node(at), &service(0)).iter().any(|one| one.port == port);
            let (stale, last) = (1, 2);
            world.begin();
            sleep(seconds(20)).await;
            let owner = (0..3).find(|at| node(*at).members.responsible(&service(0).name, true)).unwrap();
            let other = (owner + 1) % 3;
            probe(network, owner, Method::POST, stale).await;
            sleep(seconds(1)).await;

            world.list(owner, false).await;
            sleep(seconds(5)).await;
            probe(network, other, Method::DELETE, stale).await;
            probe(network, owner, Method::POST, last).await;
            node(owner).members.note_isolation(true);
            sleep(seconds(unlisted_s)).await;
            assert!(shows(owner, stale) && !shows(other, last));
            world.list(owner, true).await;
            probe(network, other, Method::POST, 3).await;

            for _ in 0..70 {
                sleep(Duration::from_millis(100)).await;
                assert!(!shows(other, stale), "back after {unlisted_s} s");
            }
            assert!((0..3).all(|at| shows(at, last) == (unlisted_s == 2)), "after {unlisted_s} s");
        });
    }
}

/// A member is isolated for minutes while an instance deregisters. Another member dies, and the first one returns.
fn no_stale_instance_returns(is_unlisted: bool, has_other_instance: bool) {
    simulated(async move {
        let world = World::new(three_members(), 0, None, false);
        let (network, seconds) = (&world.network, Duration::from_secs);
        let node = |at| network.host(at).unwrap().node;
        let owns = |at: &usize| node(*at).members.responsible(&service(0).name, true);
        let shows_stale = |at| shown(&node(at), &service(0)).iter().any(|one| one.port == 1);
        world.begin();
        sleep(seconds(20)).await;
        let isolated = (0..3).find(owns).unwrap();
        let others = (0..3).filter(|at| *at != isolated);
        let fault = async |begins: bool| match is_unlisted {
            true => world.list(isolated, !begins).await,
            false => others.clone().for_each(|from| network.cut_port((Port::Http, from, isolated), begins)),
        };
        probe(network, isolated, Method::POST, 1).await;
        sleep(seconds(1)).await;

        fault(true).await;
        node(isolated).members.note_isolation(true);
        sleep(seconds(5)).await;
        let dying = others.clone().find(owns).unwrap();
        let staying = 3 - isolated - dying;
        probe(network, dying, Method::DELETE, 1).await;
        sleep(seconds(200)).await;
        assert!(shows_stale(isolated));

        let stays_gone = async |time_s| {
            for _ in 0..time_s * 10 {
                sleep(Duration::from_millis(100)).await;
                assert!(!shows_stale(staying));
            }
        };
        world.kill(dying);
        stays_gone(5).await;
        assert_eq!(node(isolated).members.owner(&service(0).name), Some(address(staying)));
        if has_other_instance {
            probe(network, staying, Method::POST, 2).await;
        }
        fault(false).await;
        stays_gone(7).await;
        node(isolated).members.note_isolation(false);
        stays_gone(10).await;
        assert!(!shows_stale(isolated));
    });
}

#[test]
fn an_unlisted_member_brings_back_no_stale_instance_after_another_change_of_the_ring() {
    no_stale_instance_returns(true, true);
}

#[test]
fn an_unlisted_member_brings_back_no_service_that_has_ended() {
    no_stale_instance_returns(true, false);
}

#[test]
fn a_member_that_nobody_can_call_offers_no_stale_list() {
    no_stale_instance_returns(false, true);
}
