//! Clusters of two or three nodes inside one process, over real sockets.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tandem_cluster::conf_syntax::Entry;
use tandem_cluster::member::Member;
use tandem_common::clock::now_ms;
use tandem_common::compat::Compat;
use tandem_http_api::server;
use tandem_naming::changes::Change;
use tandem_naming::model::{Instance, ServiceId, ServiceState};
use tandem_node::Node;
use tandem_settings::Settings;
use tandem_test_support::process::async_listener;
use tandem_test_support::wait::{PATIENCE, count_only_idle_time, eventually, on_paused_clock, within};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;
use tokio::time::Instant;

mod client_writes;
mod headers;
mod mixed;
mod raw;
mod replication;
mod snapshot;
mod strangers;
mod stream;
mod wire;

/// On the paused clock: longer than the pace of messages, and shorter than a retry.
const AT_ONCE: Duration = Duration::from_millis(50);

/// On the paused clock: longer than a retry, and shorter than the comparison of lists, which would repair a lost change.
const SOON: Duration = Duration::from_secs(1);

/// A node that serves. Dropping it stops it at once, as a kill would.
struct Running {
    node: Arc<Node>,
    serving: JoinHandle<()>,
}

impl Drop for Running {
    fn drop(&mut self) {
        self.serving.abort();
    }
}

/// Nodes that know each other, in the order of their addresses.
struct Cluster {
    addresses: Vec<SocketAddr>,
    nodes: Vec<Option<Running>>,
    /// `tandem.peer.stream` of each node, in the same order.
    stream: Vec<bool>,
}

impl Cluster {
    async fn start(size: usize) -> Cluster {
        Cluster::start_with(vec![true; size]).await
    }

    async fn start_with(stream: Vec<bool>) -> Cluster {
        // Not port 0: the kernel could give the port of a killed node to another test.
        let mut listeners: Vec<_> = stream.iter().map(|_| async_listener()).collect();
        let mut addresses: Vec<SocketAddr> = listeners.iter().map(|one| one.local_addr().unwrap()).collect();
        listeners.sort_by_key(|one| one.local_addr().unwrap().to_string());
        addresses.sort_by_key(SocketAddr::to_string);
        let mut cluster = Cluster { addresses, nodes: Vec::new(), stream };
        // Together: each answers the others while it loads itself.
        let running = futures::future::join_all(listeners.into_iter().map(|listener| cluster.run(listener))).await;
        cluster.nodes.extend(running.into_iter().map(Some));
        cluster
    }

    async fn run(&self, listener: TcpListener) -> Running {
        let running = self.listen(listener);
        running.node.distro.start(&running.node.tasks, Arc::clone(&running.node.status)).await;
        running.node.status.consensus_is_ready();
        running.node.status.started();
        running
    }

    /// A node that responds to members, and has not begun to load.
    fn listen(&self, listener: TcpListener) -> Running {
        let port = listener.local_addr().unwrap().port();
        let mut settings =
            Settings { standalone: false, compat: Compat::OF_1_4, ..Settings::loopback("/nowhere", port) };
        settings.distro.peer_stream =
            self.addresses.iter().position(|one| one.port() == port).is_none_or(|index| self.stream[index]);
        let node = Node::new(settings);
        let entry = |address: &SocketAddr| Entry { host: "127.0.0.1".to_owned(), port: address.port() };
        node.members.replace(&self.addresses.iter().map(entry).collect::<Vec<_>>());
        for index in 0..self.addresses.len() {
            node.members.accept_report(self.report(index), 1);
        }
        let served = Arc::clone(&node);
        let serving = tokio::spawn(async move {
            let _ = server::serve(listener, None, served, std::future::pending()).await;
        });
        Running { node, serving }
    }

    /// Kills a node; its port is refused from then on.
    async fn kill(&mut self, index: usize) {
        let killed = self.nodes[index].take().unwrap();
        killed.node.stop().await;
        drop(killed);
        eventually("the port is closed", async || TcpStream::connect(self.addresses[index]).await.is_err()).await;
    }

    async fn restart(&mut self, index: usize) {
        let listener = TcpListener::bind(self.addresses[index]).await.unwrap();
        let running = self.run(listener).await;
        self.nodes[index] = Some(running);
    }

    /// The report of this node about itself.
    fn report(&self, index: usize) -> Member {
        let own = Member::own("127.0.0.1", self.addresses[index].port());
        if self.stream[index] { own.streaming() } else { own }
    }

    fn node(&self, index: usize) -> &Arc<Node> {
        &self.nodes[index].as_ref().unwrap().node
    }

    /// A service that the node of this index owns.
    fn service_of(&self, index: usize, prefix: &str) -> ServiceId {
        let owned = |name: &String| self.node(index).members.responsible(name, true);
        let name = (0..).map(|n| format!("DEFAULT_GROUP@@{prefix}{n}")).find(owned).unwrap();
        ServiceId::new("public", name)
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for running in self.nodes.iter().flatten() {
            let tasks = running.node.tasks.clone();
            tokio::spawn(async move { tasks.stop(Duration::from_secs(1)).await });
        }
    }
}

fn instance(port: i32) -> Instance {
    Instance { ip: "10.0.0.1".into(), port, last_beat: now_ms(), ..Instance::default() }
}

/// The change that an owner makes for a write of a client.
fn write(node: &Node, id: &ServiceId, change: impl FnOnce(&mut ServiceState)) {
    let service = node.registry.get_or_create(id, || ServiceState::new("DEFAULT_GROUP"));
    node.registry.update(&service, |state| {
        change(state);
        state.has_datum = true;
        ((), Change { ephemeral_local: true, ..Change::default() })
    });
}

fn register(node: &Node, id: &ServiceId, port: i32) {
    write(node, id, |state| {
        let one = instance(port);
        state.ephemeral.insert(one);
    });
}

/// Ports and health, sorted; `None` without a datum.
fn seen(node: &Node, id: &ServiceId) -> Option<Vec<(i32, bool)>> {
    let service = node.registry.get(id)?;
    let state = service.read();
    let mut list: Vec<(i32, bool)> = state.ephemeral.values().map(|one| (one.port, one.healthy)).collect();
    list.sort_unstable();
    state.has_datum.then_some(list)
}
