//! Clients from 2.0 on: what real servers answered to them, and how their data lives with their connection.

#[path = "../../support/grpc_client.rs"]
pub(crate) mod client;
mod cluster;
mod fuzzy_watch;
mod life;
mod limits;
mod operators;
mod pacing;
mod recorded;
mod slow_clients;
mod tls;
mod tunnel;

use std::time::Duration;

use serde_json::{Value, json};
use tandem_grpc as grpc;
use tandem_settings::Settings;
use tandem_test_support::wait::eventually_ok;
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;

use crate::wire::Server;

/// A node alone with both ports for clients.
async fn server(change: impl FnOnce(&mut Settings)) -> Server {
    let server = Server::with(change).await;
    let port = server.node.settings.grpc_port().unwrap();
    let listener = tokio::net::TcpListener::bind(("127.0.0.1", port)).await.unwrap();
    let tls = server.node.settings.tls.as_ref().map(|settings| tandem_node::tls::grpc::Tls::load(settings).unwrap());
    tokio::spawn(grpc::server::serve(listener, tls, std::sync::Arc::clone(&server.node), std::future::pending()));
    server
}

fn port(server: &Server) -> u16 {
    server.node.settings.grpc_port().unwrap()
}

/// Waits for less than the expiry of instances, which would otherwise hide a lost deregistration.
async fn soon(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    eventually_ok(Duration::from_secs(10), async || holds().await.then_some(()).ok_or(what)).await;
}

/// Reads until the server closes the connection.
async fn is_closed(mut stream: TcpStream) -> bool {
    let mut rest = Vec::new();
    tokio::time::timeout(Duration::from_secs(10), stream.read_to_end(&mut rest)).await.is_ok()
}

fn service(name: &str) -> Value {
    json!({"namespace": "public", "groupName": "DEFAULT_GROUP", "serviceName": name})
}

fn with(mut base: Value, more: Value) -> Value {
    base.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    base
}

/// A request that registers an instance with this port.
fn registration(name: &str, port: u16) -> Value {
    let instance = json!({"ip": "10.0.0.9", "port": port, "metadata": {"k": "v"}});
    with(service(name), json!({"type": "registerInstance", "instance": instance}))
}

fn subscription(name: &str) -> Value {
    with(service(name), json!({"subscribe": true, "clusters": ""}))
}

/// Ports in the list that an HTTP client gets.
async fn http_ports(server: &Server, name: &str) -> Vec<i64> {
    let answer = server.ask(&format!("GET /nacos/v1/ns/instance/list?serviceName={name}")).await;
    client::ports(&serde_json::from_str(&answer.body).unwrap())
}
