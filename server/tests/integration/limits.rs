//! No client of the HTTP port stops or starves a node. Limits are shrunk, so that a few connections reach them.
use std::time::{Duration, Instant};

use tandem_common::budget::Shares;
use tandem_common::compat::Compat;
use tandem_common::limits::{Limits, Pace};
use tandem_test_support::wait::eventually_ok;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};

use crate::wire::{self, Server};

const REGISTER: &str = "/nacos/v1/ns/instance?serviceName=s&ip=a&port=1";

/// Connects as a client from another host: 127.0.0.1 counts as this host, which has a reserved share.
async fn connect(server: &Server, host: u8) -> TcpStream {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, host], 0).into()).unwrap();
    socket.connect(([127, 0, 0, 1], server.port).into()).await.unwrap()
}

fn head(request: &str, length: usize) -> String {
    format!(
        "{request} HTTP/1.1\r\nHost: x\r\nContent-Type: application/x-www-form-urlencoded\r\nContent-Length: {length}\r\n\r\n"
    )
}

/// Sends a body of this length from a host, and returns the status of the answer.
async fn send(server: &Server, host: u8, request: &str, length: usize) -> u16 {
    let mut stream = connect(server, host).await;
    stream.write_all(head(request, length).as_bytes()).await.unwrap();
    stream.write_all(&vec![b'x'; length]).await.unwrap();
    wire::read(&mut stream).await.status()
}

#[tokio::test]
async fn forms_with_very_many_names_are_answered() {
    let server = Server::start(true).await;
    let names: String = (0..350_000).map(|name| format!("{name:05x}&")).collect();
    let began = Instant::now();
    for method in ["POST", "PUT", "PATCH", "DELETE"] {
        let mut stream = connect(&server, 2).await;
        let body = &names[..2 * 1024 * 1024];
        stream.write_all(head(&format!("{method} /nacos/x"), body.len()).as_bytes()).await.unwrap();
        stream.write_all(body.as_bytes()).await.unwrap();
        assert!([404, 405, 500].contains(&wire::read(&mut stream).await.status()));
    }
    assert!(began.elapsed() < Duration::from_secs(20), "{:?}", began.elapsed());
}

#[tokio::test]
async fn members_send_larger_bodies_than_clients() {
    let limits = Limits { client_body_bytes: 20_000, member_body_bytes: 50_000, ..Limits::default() };
    let server = Server::limited(true, limits).await;
    let register = format!("POST {REGISTER}");
    for (request, length, is_taken) in [
        (register.as_str(), 20_000, true),
        (&register, 20_001, false),
        ("PUT /nacos/v1/ns/distro/checksum", 20_001, true),
        ("PUT /nacos/v1/ns/distro/checksum", 50_001, false),
    ] {
        assert_eq!(send(&server, 1, request, length).await != 413, is_taken, "{request} {length}");
    }
    // A length that is not declared is no way around.
    let mut stream = connect(&server, 2).await;
    stream
        .write_all(format!("{register} HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n").as_bytes())
        .await
        .unwrap();
    stream.write_all(format!("7530\r\n{}\r\n0\r\n\r\n", "x".repeat(0x7530)).as_bytes()).await.unwrap();
    assert_eq!(wire::read(&mut stream).await.status(), 413);
}

#[tokio::test]
async fn slow_large_bodies_take_bounded_memory_and_hold_up_no_beats() {
    let limits = Limits {
        small_bytes: 1000,
        bodies: Shares { all: 100_000, reserved: 60_000 },
        patience: Duration::from_millis(100),
        ..Limits::default()
    };
    let server = Server::limited(true, limits).await;
    let register = format!("POST {REGISTER}");
    let mut slow = Vec::new();
    for host in [2, 2, 2, 2, 3, 3, 3] {
        let mut stream = connect(&server, host).await;
        stream.write_all(head(&register, 10_001).as_bytes()).await.unwrap();
        stream.write_all(&[b'x'; 10_000]).await.unwrap();
        slow.push(stream);
        // Longer than the patience: a refused body has given back the part it had.
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    assert_eq!(send(&server, 4, &register, 20_000).await, 503);
    assert_eq!(send(&server, 4, &register, 1000).await, 200, "small bodies need no share");
    assert_eq!(send(&server, 1, &register, 20_000).await, 200, "this host and members have a reserved share");
    // Three of the first host fit and one of the other; the rest was refused.
    let mut refused = 0;
    for stream in &mut slow {
        let mut answer = [0; 12];
        if let Ok(Ok(12)) = tokio::time::timeout(Duration::from_millis(50), stream.read(&mut answer)).await {
            assert_eq!(&answer, b"HTTP/1.1 503");
            refused += 1;
        }
    }
    assert_eq!(refused, 3);
    drop(slow);
    let is_taken = async || (send(&server, 4, &register, 20_000).await == 200).then_some(());
    eventually_ok(Duration::from_secs(5), async || is_taken().await.ok_or("the memory is given back")).await;
}

#[tokio::test]
async fn a_body_must_arrive_at_some_pace() {
    let pace = Pace { grace: Duration::from_millis(300), bytes_per_second: 1_000_000 };
    let server = Server::limited(true, Limits { pace, ..Limits::default() }).await;
    let mut stream = connect(&server, 2).await;
    stream.write_all(head(&format!("POST {REGISTER}"), 100).as_bytes()).await.unwrap();
    stream.write_all(b"x").await.unwrap();
    let began = Instant::now();
    assert_eq!(wire::read(&mut stream).await.status(), 400);
    assert!(began.elapsed() < Duration::from_secs(10), "{:?}", began.elapsed());
}

#[tokio::test]
async fn clients_that_read_nothing_lose_their_connection() {
    let pace = Pace { grace: Duration::from_secs(1), bytes_per_second: 1_000_000_000 };
    let connections = Shares { all: 4, reserved: 0 };
    let server = Server::with(|settings| {
        settings.compat = Compat::OF_1_4;
        settings.limits = Limits { pace, connections, ..Limits::default() };
    })
    .await;
    let metadata = "x".repeat(1_000_000);
    let body = format!("metadata=a%3D{metadata}");
    let mut stream = connect(&server, 1).await;
    stream.write_all(head(&format!("POST {REGISTER}"), body.len()).as_bytes()).await.unwrap();
    stream.write_all(body.as_bytes()).await.unwrap();
    assert_eq!(wire::read(&mut stream).await.status(), 200);
    drop(stream);
    let mut silent = Vec::new();
    for _ in 0..3 {
        let mut stream = connect(&server, 2).await;
        let ask = "GET /nacos/v1/ns/instance/list?serviceName=s HTTP/1.1\r\nHost: x\r\n\r\n".repeat(50);
        stream.write_all(ask.as_bytes()).await.unwrap();
        silent.push(stream);
    }
    tokio::time::timeout(Duration::from_secs(20), async {
        loop {
            let mut stream = connect(&server, 2).await;
            stream.write_all(b"GET /nacos/v1/ns/operator/metrics HTTP/1.1\r\nHost: x\r\n\r\n").await.unwrap();
            if matches!(stream.read(&mut [0; 100]).await, Ok(1..)) {
                return;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    })
    .await
    .unwrap();
}

#[tokio::test]
async fn no_host_takes_all_connections_and_members_find_one() {
    let connections = Shares { all: 10, reserved: 2 };
    let server = Server::limited(true, Limits { connections, ..Limits::default() }).await;
    let mut held = Vec::new();
    let mut served = Vec::new();
    for host in [2, 2, 2, 2, 2, 2, 2, 2, 3, 3, 3, 3, 1, 1, 1] {
        let mut stream = connect(&server, host).await;
        let _ = stream.write_all(b"GET /nacos/v1/ns/operator/metrics HTTP/1.1\r\nHost: x\r\n\r\n").await;
        if matches!(stream.read(&mut [0; 12]).await, Ok(12)) {
            served.push(host);
        }
        held.push(stream);
    }
    assert_eq!(served, [2, 2, 2, 2, 2, 2, 3, 3, 1, 1]);
}

#[tokio::test(flavor = "multi_thread")]
async fn answers_made_of_everything_are_given_to_clients_one_at_a_time() {
    let server = Server::of_1_4().await;
    let turn = server.node.reads_of_all.acquire().await.unwrap();
    let page = "pageNo=1&pageSize=10";
    let of_everything =
        [format!("catalog/services?{page}"), format!("service/list?{page}"), "service/names".to_owned()];
    for path in &of_everything {
        let request = format!("GET /nacos/v1/ns/{path}");
        let answer = tokio::time::timeout(Duration::from_millis(200), server.ask(&request));
        assert!(answer.await.is_err(), "{path} did not wait");
    }
    for path in ["instance/list?serviceName=s", "distro/datums"] {
        assert_eq!(
            server.ask(&format!("GET /nacos/v1/ns/{path}")).await.status(),
            200,
            "{path} of a client or a member"
        );
    }
    drop(turn);
    for path in &of_everything {
        server.ask(&format!("GET /nacos/v1/ns/{path}")).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn large_requests_wait_for_each_other_and_nobody_waits_for_them() {
    let server = Server::start(true).await;
    let turn = server.node.large_requests.clients.acquire().await.unwrap();
    let register = format!("POST {REGISTER}");
    let in_query = format!("{register}&metadata=a%3D{}", "x".repeat(100_000));
    for (host, request, length) in [(2, &register, 100_000), (3, &in_query, 0)] {
        let answer = tokio::time::timeout(Duration::from_millis(500), send(&server, host, request, length)).await;
        assert!(answer.is_err(), "{length} bytes of host {host} did not wait");
    }
    assert_eq!(send(&server, 2, &register, 1000).await, 200);
    // This host and members have turns of their own.
    assert_eq!(send(&server, 1, &register, 100_000).await, 200);
    drop(turn);
    assert_eq!(send(&server, 2, &register, 100_000).await, 200);
}

#[tokio::test]
async fn names_and_parameters_are_bounded() {
    let limits = Limits { parameter_bytes: 2000, ..Limits::default() };
    let server = Server::with(|settings| {
        settings.compat = Compat::OF_1_4;
        settings.limits = limits;
    })
    .await;
    let long = |bytes: usize| "n".repeat(bytes);
    for (parameters, status) in [
        (format!("serviceName={}&ip=a", long(1009)), 200),
        (format!("serviceName={}&ip=a", long(1010)), 400),
        (format!("serviceName=s&ip={}", long(1024)), 200),
        (format!("serviceName=s&ip={}", long(1025)), 400),
        (format!("serviceName=s&ip=a&clusterName={}", long(1025)), 400),
        (format!("serviceName=s&ip=a&namespaceId={}", long(1025)), 400),
        (format!("serviceName=s&ip=a&metadata=a%3D{}", long(1998)), 200),
        (format!("serviceName=s&ip=a&metadata=a%3D{}", long(1999)), 413),
    ] {
        let answer = server.ask(&format!("POST /nacos/v1/ns/instance?port=1&{parameters}")).await;
        assert_eq!(answer.status(), status, "{} {}", &parameters[..30], answer.body);
    }
}

/// Without limits, each of these requests would take minutes of CPU time or gigabytes of memory.
#[tokio::test]
async fn one_request_of_a_few_megabytes_stops_nobody() {
    let server = Server::of_1_4().await;
    let key = "com.alibaba.nacos.naming.iplist.ephemeral.public##DEFAULT_GROUP@@";
    // Two names with one hash, so that they come in turn in whatever order.
    let keys = |count: usize| format!("{key}Aa,{key}BB,").repeat(count / 2);
    for service in ["Aa", "BB"] {
        let metadata = "x".repeat(100_000);
        let body = format!("serviceName={service}&ip=a&port=1&metadata=a%3D{metadata}");
        let headers = ["Content-Type: application/x-www-form-urlencoded"];
        assert_eq!(server.send("POST /nacos/v1/ns/instance", &headers, &body).await.status(), 200);
    }
    let json = ["Content-Type: application/json"];
    let form = ["Content-Type: application/x-www-form-urlencoded"];
    let nulls = (0..40_000).map(|at| format!("\"{at}\":1,")).collect::<String>()
        + &(0..40_000).map(|at| format!("\"{at}\":null,")).collect::<String>();
    let labels = (0..20_000).map(|at| format!("CONSUMER.label.{at}=PROVIDER.label.{at}%26")).collect::<String>();
    let list = format!("GET /nacos/v1/ns/instance/list?serviceName=Aa&clusters={}", "DEFAULT,".repeat(50_000));
    let began = Instant::now();
    for (line, headers, body) in [
        ("GET /nacos/v1/ns/distro/datum", json, format!(r#"{{"keys":"{}"}}"#, keys(40_000))),
        ("GET /nacos/v1/ns/distro/datum", json, format!(r#"{{"keys":"","x":[{}0]}}"#, "0,".repeat(2_000_000))),
        ("POST /nacos/v1/ns/instance", form, format!("serviceName=s&ip=a&port=1&metadata={{{nulls}\"a\":1}}")),
        (
            "POST /nacos/v1/ns/service",
            form,
            format!("serviceName=DEFAULT_GROUP@@l&selector={{\"type\":\"label\",\"expression\":\"{labels}\"}}"),
        ),
        (&list, json, String::new()),
    ] {
        let answer = server.send(line, &headers, &body).await;
        assert!(answer.body.len() < 1_000_000, "{} {} bytes", &line[..30], answer.body.len());
    }
    assert!(began.elapsed() < Duration::from_secs(20), "{:?}", began.elapsed());
}
