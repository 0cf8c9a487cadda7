//! What the benches of the server's hot paths share; see `benches/`.
//!
//! Benches keep their nodes in a `LazyCell`, so that a bench which the filter excludes starts none. They force it before
//! `Bencher::iter`, where the measurement begins.

pub mod standalone;

use std::net::Ipv4Addr;
use std::sync::Arc;

use tandem_cluster::conf_syntax::Entry;
use tandem_cluster::member::Member;
use tandem_common::clock::now_ms;
use tandem_http_api::server;
use tandem_naming::changes::Change;
use tandem_naming::model::{Instance, ServiceId, ServiceState};
use tandem_naming::registry::Registry;
use tandem_node::Node;
use tandem_settings::Settings;
use tokio::net::TcpListener;

/// The service of the benches.
pub fn id() -> ServiceId {
    ServiceId::new("public", "DEFAULT_GROUP@@com.example.shop.order-service")
}

/// An instance as Spring Cloud registers it.
pub fn instance(number: usize) -> Instance {
    let ip = Ipv4Addr::from(0x0a00_0000 + u32::try_from(number).unwrap_or_default());
    let metadata = [("preserved.register.source".to_owned(), "SPRING_CLOUD".to_owned())];
    Instance {
        ip: ip.to_string().into(),
        port: 8080,
        service_name: Arc::clone(&id().name).into(),
        metadata: Some(metadata.into()),
        last_beat: now_ms(),
        ..Instance::default()
    }
}

/// Registers the first `size` instances.
pub fn fill(registry: &Registry, id: &ServiceId, size: usize) {
    registry.upsert(
        id,
        || ServiceState::new("DEFAULT_GROUP"),
        |state| {
            state.ensure_cluster("DEFAULT");
            (0..size).for_each(|number| state.ephemeral.insert(instance(number)));
            state.has_datum = true;
            ((), Change { ephemeral_local: true, ..Change::default() })
        },
    );
}

/// Two nodes that know each other. Returns one that owns the service, and its peer.
///
/// # Errors
/// If no port is free.
pub async fn pair() -> std::io::Result<[Arc<Node>; 2]> {
    let listeners = [TcpListener::bind("127.0.0.1:0").await?, TcpListener::bind("127.0.0.1:0").await?];
    let ports = [listeners[0].local_addr()?.port(), listeners[1].local_addr()?.port()];
    let entries = ports.map(|port| Entry { host: "127.0.0.1".to_owned(), port });
    let nodes = ports.map(|port| {
        let node = Node::new(Settings { standalone: false, ..Settings::loopback(std::env::temp_dir(), port) });
        node.members.replace(&entries);
        ports.iter().for_each(|port| _ = node.members.accept_report(Member::own("127.0.0.1", *port).streaming(), 1));
        node
    });
    for (listener, node) in listeners.into_iter().zip(&nodes) {
        tokio::spawn(server::serve(listener, None, Arc::clone(node), std::future::pending()));
    }
    futures::future::join_all(nodes.iter().map(|node| node.distro.start(&node.tasks, Arc::clone(&node.status)))).await;
    let [one, other] = nodes;
    Ok(if one.members.responsible(&id().name, true) { [one, other] } else { [other, one] })
}
