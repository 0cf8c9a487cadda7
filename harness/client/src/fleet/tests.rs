//! A fleet at a small server, which closes each connection after a few answers as Tomcat does.

use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

use super::*;

const ANSWERS_PER_CONNECTION: usize = 10;

/// The registered instances, as `service ip`.
type Registry = Arc<Mutex<BTreeSet<String>>>;

fn serve(stream: TcpStream, registry: &Registry) {
    let mut requests = BufReader::new(stream.try_clone().unwrap());
    let mut stream = stream;
    for number in 1..=ANSWERS_PER_CONNECTION {
        let (mut line, mut header) = (String::new(), String::from("x"));
        if requests.read_line(&mut line).unwrap_or_default() == 0 {
            return;
        }
        while header != "\r\n" {
            header.clear();
            requests.read_line(&mut header).unwrap();
        }
        let body = answer(&line, registry);
        let close = if number == ANSWERS_PER_CONNECTION { "Connection: close\r\n" } else { "" };
        let answer = format!("HTTP/1.1 200 \r\nContent-Length: {}\r\n{close}\r\n{body}", body.len());
        if stream.write_all(answer.as_bytes()).is_err() {
            return;
        }
    }
}

fn answer(line: &str, registry: &Registry) -> String {
    let value = |name: &str| {
        let from = line.find(&format!("{name}=")).map_or(line.len(), |it| it + name.len() + 1);
        line[from..].split(['&', ' ']).next().unwrap().to_owned()
    };
    let mut registry = registry.lock().unwrap();
    let instance = format!("{} {}", value("serviceName"), value("ip"));
    if line.contains("/instance/beat?") {
        let code = if registry.contains(&instance) { 10200 } else { 20404 };
        return format!(r#"{{"code":{code}}}"#);
    }
    if line.starts_with("GET") {
        let service = value("key").replace("DEFAULT_GROUP%40%40", "");
        let of_service = registry.iter().filter(|it| it.starts_with(&format!("{service} ")));
        return of_service.map(|it| format!("\"{it}:80_true\"")).collect();
    }
    if line.starts_with("POST") {
        registry.insert(instance)
    } else {
        registry.remove(&instance)
    };
    "ok".to_owned()
}

fn start() -> (Fleet, Registry) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let registry = Registry::default();
    let served = registry.clone();
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let registry = served.clone();
            std::thread::spawn(move || serve(stream.unwrap(), &registry));
        }
    });
    let instance = |index: usize| Instance {
        service: format!("s{}", index / 10),
        ip: format!("10.0.0.{index}"),
        port: 80,
        metadata: String::new(),
    };
    let plan = Plan {
        nodes: vec![address],
        context: "/nacos".to_owned(),
        connections: 3,
        instance: Box::new(instance),
        per_service: 10,
        look: Look::Statuses,
    };
    (Fleet::new(plan).unwrap(), registry)
}

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn every_instance_beats_once_per_interval_and_is_read() {
    let (mut fleet, registry) = start();
    fleet.resize(105, &|| false).unwrap();
    assert_eq!(registry.lock().unwrap().len(), 105);
    let tally = fleet.beat(BEAT_INTERVAL, SECOND, &|_| false);
    assert_eq!((tally.latency.len(), tally.failed, tally.wrong()), (105, 0, 0), "{tally:?}");
    // 11 services, five times.
    assert!((50..=56).contains(&tally.reads), "{}", tally.reads);
    fleet.resize(5, &|| false).unwrap();
    assert_eq!(registry.lock().unwrap().len(), 5);
}

#[test]
fn a_lost_instance_is_noticed_and_registered_again() {
    let (mut fleet, registry) = start();
    fleet.resize(20, &|| false).unwrap();
    registry.lock().unwrap().remove("s1 10.0.0.15");
    let tally = fleet.beat(BEAT_INTERVAL, SECOND, &|_| false);
    assert!(tally.missing >= 1 && tally.first_wrong.is_some(), "{tally:?}");
    assert_eq!((fleet.beat(SECOND, SECOND, &|_| false).wrong(), registry.lock().unwrap().len()), (0, 20));
}

#[test]
fn registrations_end_when_the_time_is_over() {
    let (mut fleet, _) = start();
    fleet.resize(1, &|| false).unwrap();
    assert!(fleet.resize(50_000, &|| true).is_err());
}

#[tokio::test]
async fn a_grpc_connection_holds_instances_of_different_services() {
    let access = Access::new(Api { protocol: Protocol::Grpc, ..Api::default() });
    let fleet = Fleet::through(start().0.plan, Arc::new(access), 3).unwrap();
    let (mut held, mut firsts) = (BTreeSet::new(), 0);
    for index in 0..100 {
        let (holder, is_first) = fleet.holder(index).unwrap();
        assert!(held.insert((holder, index / 10)), "{index}");
        assert!(held.iter().filter(|it| it.0 == holder).count() <= 3, "{index}");
        firsts += usize::from(is_first);
        assert_eq!((fleet.holders(index as usize + 1), holder < firsts), (Some(firsts), true), "{index}");
    }
    assert_eq!(firsts, 40);
}

#[test]
fn heartbeats_are_spread_evenly() {
    for count in [10_u32, 1000, 1234] {
        let mut slots: Vec<usize> = (0..count).map(slot_of).collect();
        slots.sort_unstable();
        let even = SLOTS as f64 / f64::from(count);
        assert!(slots.windows(2).all(|it| ((it[1] - it[0]) as f64) < 3.0 * even + 1.0), "{count}");
    }
}
