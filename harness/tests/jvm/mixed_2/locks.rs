//! Locks pass between both kinds of node: in entries, and in snapshots.

use std::path::Path;

use serde_json::{Value, json};
use tandem::client::grpc::Message;
use tandem_test_support::wait::eventually_ok;

use super::{Mixed, WAIT};

const GROUP: &str = "lock_acquire_service_v2";
const OFFICIAL: usize = 0;
const TANDEM: usize = 1;

fn has_snapshot(path: &Path) -> bool {
    path.ends_with("nacos_lock.zip")
        || std::fs::read_dir(path).into_iter().flatten().flatten().any(|it| has_snapshot(&it.path()))
}

impl Mixed {
    /// The response of a node, once it has a leader.
    async fn lock(&self, node: usize, operation: &str, key: &str) -> bool {
        let lock = json!({"key": key, "lockType": "NACOS_LOCK", "expiredTime": 1_000_000, "params": {"job": [1, 2.5, {"a": null}]}});
        let message = Message::new(
            "LockOperationRequest",
            json!({"lockOperationEnum": operation, "lockInstance": lock}).to_string(),
        );
        let connected = self.connect(node).await;
        eventually_ok(WAIT, async || {
            let response: Value = serde_json::from_slice(&connected.client.ask(&message).await.unwrap().json).unwrap();
            response["result"]
                .as_bool()
                .filter(|_| response["resultCode"] == 200)
                .ok_or(format!("{}: {response}", self.name(node)))
        })
        .await
    }

    fn raft_address(&self, node: usize) -> String {
        let (host, port) = self.cluster.nodes[node].address.rsplit_once(':').unwrap();
        format!("{host}:{}", port.parse::<u16>().unwrap() - 1000)
    }

    /// Runs an operator's command in the group, with a node as its value.
    async fn maintain(&self, command: &str, node: usize) {
        let body = json!({"groupId": GROUP, "command": command, "value": self.raft_address(node)}).to_string();
        let url = format!("{}/v1/core/ops/raft", self.cluster.nodes[2].base_url());
        eventually_ok(WAIT, async || {
            let request = self.client.post(&url).bearer_auth(&self.token).header("Content-Type", "application/json");
            let response = request.body(body.clone()).send().await.unwrap().text().await.unwrap();
            if response.contains(r#""code":200"#) { Ok(()) } else { Err(format!("{body}: {response}")) }
        })
        .await;
    }

    async fn let_lead(&self, node: usize) {
        eventually_ok(WAIT, async || {
            let (_, report) = self.ask(2, "GET /v1/core/cluster/self", "").await;
            let parsed: Value = serde_json::from_str(&report).unwrap_or_default();
            if parsed["data"]["extendInfo"]["raftMetaData"]["metaDataMap"][GROUP]["leader"] == self.raft_address(node) {
                return Ok(());
            }
            self.maintain("transferLeader", node).await;
            Err(report)
        })
        .await;
    }

    /// Has a leader grant locks, and then passes them to an emptied node in a snapshot. That node must refuse them as the leader.
    async fn passes_locks(&mut self, leader: usize, emptied: usize) {
        self.let_lead(leader).await;
        let key = |name: &str| format!("订单-{leader}-{name}");
        for (at, other) in [(leader, emptied), (emptied, leader)] {
            let key = key(&at.to_string());
            let seen = [self.lock(at, "ACQUIRE", &key).await, self.lock(other, "ACQUIRE", &key).await];
            assert_eq!(seen, [true, false]);
            let seen = [self.lock(other, "RELEASE", &key).await, self.lock(at, "RELEASE", &key).await];
            assert_eq!(seen, [true, false]);
            assert!(self.lock(at, "ACQUIRE", &key).await);
        }
        self.cluster.kill_node(emptied).await.unwrap();
        // The second snapshot ends the log before the first one.
        for name in ["first", "second"] {
            assert!(self.lock(leader, "ACQUIRE", &key(name)).await);
            self.maintain("doSnapshot", leader).await;
        }
        let data = self.cluster.nodes[emptied].logs.as_ref().unwrap().with_file_name("data");
        std::fs::remove_dir_all(&data).unwrap();
        self.cluster.start_node(emptied).await.unwrap();
        let serves = async || match self.ask(emptied, "GET /v1/ns/service/list", "pageNo=1&pageSize=1").await {
            (200, _) => Ok(()),
            other => Err(format!("{other:?}")),
        };
        eventually_ok(3 * WAIT, serves).await;
        self.let_lead(emptied).await;
        assert!(has_snapshot(&data), "{} got the locks as entries", self.name(emptied));
        for name in [&leader.to_string(), &emptied.to_string(), "first", "second"] {
            assert!(!self.lock(2, "ACQUIRE", &key(name)).await, "{name}");
            assert!(self.lock(2, "RELEASE", &key(name)).await && self.lock(2, "ACQUIRE", &key(name)).await, "{name}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes; .ci/nightly runs it"]
async fn each_kind_of_node_takes_the_locks_of_the_other() {
    let mut mixed = Mixed::start("nacos@3.1.0+2xtandem", crate::options()).await;
    mixed.passes_locks(OFFICIAL, TANDEM).await;
    mixed.passes_locks(TANDEM, OFFICIAL).await;
    mixed.cluster.shutdown().await.unwrap();
}
