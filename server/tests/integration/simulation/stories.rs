//! Worlds that follow a script, for what the checks of drawn worlds leave open.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::Method;
use rand::SeedableRng;
use rand::rngs::SmallRng;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::checks::{CLIENT_IP, service, shown};
use super::network::Host;
use super::plan::Plan;
use super::world::{World, probe, simulated};

/// Three nodes that speak only the protocol of Nacos 2.x, on a network that loses nothing.
fn three_members_of_nacos_2() -> Plan {
    let drawn = Plan::draw(&mut SmallRng::seed_from_u64(0)).of_nacos_2();
    let (stream, clocks_ahead_ms) = (vec![false; 3], vec![0; 3]);
    Plan { nodes: 3, stream, clocks_ahead_ms, lost: 0, broken: 0, late: 0, delay_ms_max: 3, ..drawn }
}

/// Gives a node a client without instances, as an official member keeps it after a deregistration.
fn keep_empty_client(host: &Host, port: i32) {
    let id = format!("{CLIENT_IP}:{port}#true");
    let key = json!({"resourceKey": id, "resourceType": "Nacos:Naming:v2:ClientData"});
    let content = STANDARD.encode(json!({"clientId": id}).to_string());
    let request = json!({"dataOperation": "CHANGE", "distroData": {"distroKey": key, "content": content}});
    let response = host.protocol.get().unwrap().respond("DistroDataRequest", request.to_string().as_bytes());
    assert_eq!(serde_json::from_str::<Value>(&response).unwrap()["resultCode"], 200);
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
