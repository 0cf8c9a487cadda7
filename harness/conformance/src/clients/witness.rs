//! Observations that the harness makes itself while client programs run.

use std::time::Duration;

use serde::Deserialize;
use tandem_client::{Call, Instance, NacosClient};
use tandem_targets::{Cluster, Node};
use tokio::time::Instant;

use super::judge::Acks;

/// Time until the server must have counted the last acknowledgement of a push.
const ACK_LIMIT: Duration = Duration::from_secs(3);

/// Time until a deregistered instance must be gone from every node. On any server, a heartbeat in flight at that moment
/// registers the instance again until its timeout of 12 s and the server's check period of 5 s have passed.
const GONE_LIMIT: Duration = Duration::from_secs(20);

/// An instance without heartbeats, with the same timeouts as the programs' instances.
#[derive(Debug)]
pub(super) struct Control {
    client: NacosClient,
    instance: Instance,
}

impl Control {
    /// Registers the instance.
    pub(super) async fn begin(node: &Node, service: &str) -> Result<Self, String> {
        let metadata = r#"{"preserved.heart.beat.timeout":"11000","preserved.ip.delete.timeout":"12000"}"#.to_owned();
        let instance = Instance { service: service.to_owned(), ip: "127.0.0.23".to_owned(), port: 7003, metadata };
        let client = node.client();
        client.register(&instance).await.map_err(|error| format!("it could not be registered: {error}"))?;
        Ok(Self { client, instance })
    }

    /// Returns an error when the server has not removed the instance by itself, and then removes it.
    pub(super) async fn removed(self) -> Result<(), String> {
        let listing = self.client.list(&self.instance.service).await.map_err(|error| error.to_string())?;
        if !listing.shows(&self.instance) {
            return Ok(());
        }
        let _ = self.client.deregister(&self.instance).await;
        Err("it was still there".to_owned())
    }
}

/// Push counters from `GET /v1/ns/operator/push/state`: all pushes, and the successful ones. A push is not successful
/// while its acknowledgement is missing or after the server has given up (`compat/spec/health-and-push.md`).
#[derive(Debug, Clone, Copy, Default, Deserialize)]
pub(super) struct PushState {
    succeed: i64,
    total: i64,
}

impl PushState {
    pub(super) async fn read(node: &Node) -> Result<Self, String> {
        let client = node.client();
        let call = Call::get(&node.context_path, "/v1/ns/operator/push/state", &[]);
        let reply = client.send(&call.map_err(|it| it.to_string())?).await.map_err(|it| it.to_string())?;
        serde_json::from_slice(&reply.body).map_err(|_| "its push counters cannot be read".to_owned())
    }

    /// Counts pushes and acknowledgements since `self`. Waits until every push is acknowledged or `ACK_LIMIT` has
    /// passed.
    pub(super) async fn acks_since(self, node: &Node) -> Result<Acks, String> {
        let deadline = Instant::now() + ACK_LIMIT;
        loop {
            let now = Self::read(node).await?;
            let acks = Acks { sent: now.total - self.total, acknowledged: now.succeed - self.succeed };
            if acks.sent == acks.acknowledged || Instant::now() > deadline {
                return Ok(acks);
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }
}

/// Nodes that still list instances of a service, with their number. Waits up to `GONE_LIMIT` for the removal.
pub(super) async fn left(
    cluster: &Cluster,
    namespace: &str,
    group: &str,
    service: &str,
) -> Result<Vec<String>, String> {
    let deadline = Instant::now() + GONE_LIMIT;
    loop {
        let mut left = Vec::new();
        for node in &cluster.nodes {
            let hosts = count(node, namespace, group, service).await?;
            if hosts > 0 {
                left.push(format!("{hosts} on {}", node.address));
            }
        }
        if left.is_empty() || Instant::now() > deadline {
            return Ok(left);
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

/// Number of instances that a node lists.
pub(super) async fn count(node: &Node, namespace: &str, group: &str, service: &str) -> Result<usize, String> {
    #[derive(Deserialize)]
    struct Hosts {
        hosts: Vec<serde_json::Value>,
    }
    let query = [("namespaceId", namespace), ("groupName", group), ("serviceName", service)];
    let call = Call::get(&node.context_path, "/v1/ns/instance/list", &query).map_err(|it| it.to_string())?;
    let reply = node.client().send(&call).await.map_err(|it| it.to_string())?;
    let listed: Hosts =
        serde_json::from_slice(&reply.body).map_err(|_| format!("{} did not return an instance list", node.address))?;
    Ok(listed.hosts.len())
}
