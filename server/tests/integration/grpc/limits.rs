//! No client of this port stops or starves a node, and none gets around its permissions.

use std::time::Duration;

use serde_json::json;
use tandem_common::budget::Shares;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream};

use super::client::Client;
use super::{is_closed, port, registration, server, service};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn strangers_to_the_protocol_are_turned_away() {
    let server = server(|settings| settings.limits.idle = Duration::from_secs(1)).await;
    for greeting in [
        &b"GET / HTTP/1.1\r\nHost: x\r\n\r\n"[..],
        b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03aaaaaaaaaaaaaaa",
        b"",
        b"PRI",
    ] {
        let mut stream = TcpStream::connect(("127.0.0.1", port(&server))).await.unwrap();
        stream.write_all(greeting).await.unwrap();
        assert!(is_closed(stream).await, "{greeting:?}");
    }
    let client = Client::start(port(&server)).await;
    for (kind, json) in [
        ("InstanceRequest", json!([])),
        ("InstanceRequest", json!({"instance": {"port": "x"}})),
        ("InstanceRequest", registration("", 1)),
        ("InstanceRequest", registration("a b", 1)),
        ("BatchInstanceRequest", json!({"instances": vec![json!({}); 10_001]})),
        ("ConfigBatchListenRequest", json!({"configListenContexts": [1]})),
        ("ConfigPublishRequest", json!({"dataId": "a"})),
        ("ServiceQueryRequest", json!({"serviceName": "x".repeat(2_000_000)})),
    ] {
        let (_, answer) = client.ask(kind, json).await;
        assert_eq!(answer["success"], false, "{kind}");
    }
    let publication = |bytes: usize| json!({"dataId": "large", "group": "G", "content": "x".repeat(bytes)});
    assert_eq!(client.ask("ConfigPublishRequest", publication(10 << 20)).await.1["success"], true);
    let refusal = client.ask("ConfigPublishRequest", publication((10 << 20) + 1)).await.1;
    assert!(refusal["message"].as_str().unwrap().contains("10 MiB"), "{refusal}");
    let refusal = client.try_ask("ConfigPublishRequest", publication(32 << 20)).await.unwrap_err();
    assert!(format!("{refusal:?}").contains("10 MiB"), "{refusal:?}");
    assert_eq!(client.ask("HealthCheckRequest", json!({})).await.0, "HealthCheckResponse");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn connections_share_the_limit_of_the_http_port() {
    let server = server(|settings| settings.limits.connections = Shares { all: 8, reserved: 4 }).await;
    let mut open = Vec::new();
    // 127.0.0.1 counts as this host, which has a reserved share.
    for _ in 0..3 {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 2], 0).into()).unwrap();
        let mut stream = socket.connect(([127, 0, 0, 1], port(&server)).into()).await.unwrap();
        // The node responds to the HTTP/2 preface only after it has counted the connection.
        stream.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await.unwrap();
        stream.read_u8().await.unwrap();
        open.push(stream);
    }
    let beyond_the_limit = async || {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 2], 0).into()).unwrap();
        socket.connect(([127, 0, 0, 1], server.port).into()).await.unwrap()
    };
    assert!(is_closed(beyond_the_limit().await).await);
    for (path, is_served) in [("console/health/liveness", true), ("console/namespaces", false)] {
        let (mut stream, mut response) = (beyond_the_limit().await, String::new());
        stream.write_all(format!("GET /nacos/v1/{path} HTTP/1.1\r\nHost: localhost\r\n\r\n").as_bytes()).await.unwrap();
        stream.read_to_string(&mut response).await.unwrap();
        assert_eq!(response.starts_with("HTTP/1.1 200"), is_served, "{response}");
    }
    Client::start(port(&server)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tokens_open_what_they_open_over_http() {
    let server = server(|settings| {
        settings.auth.is_enabled = true;
    })
    .await;
    let mut client = Client::start(port(&server)).await;
    let (kind, refused) = client.ask("InstanceRequest", registration("shop", 1)).await;
    assert_eq!((kind.as_str(), &refused["errorCode"]), ("InstanceResponse", &json!(403)));
    let login = server.ask("POST /nacos/v1/auth/users/login?username=nacos&password=nacos").await;
    let login: serde_json::Value = serde_json::from_str(&login.body).unwrap();
    client.headers.insert("accessToken".to_owned(), login["accessToken"].as_str().unwrap().to_owned());
    client.done("InstanceRequest", registration("shop", 1)).await;
    client.headers.insert("accessToken".to_owned(), "forged".to_owned());
    assert_eq!(client.ask("ServiceQueryRequest", service("shop")).await.1["errorCode"], 403);
}
