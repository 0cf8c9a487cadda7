//! Checks whether a cluster is usable. The answer of a single node is not enough: every node must see every other node
//! (`compat/spec/reference-targets.md` §5).

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Context;
use reqwest::Client;
use serde_json::Value;
use tandem_client::text::excerpt;
use tandem_client::{Call, ClientError};

use super::access::FIRST_USER;
use super::kubernetes::is_routed;
use super::nacos2::MEMBER_OF;
use super::{Node, NodeKind};

/// The member list of 1.4 and 2.x, and that of 3.x.
const MEMBERS_PATH: &str = "/v1/core/cluster/nodes";
const MEMBERS_PATH_3: &str = "/v3/admin/core/cluster/node/list";

/// The state of the naming module in every version.
const METRICS_PATH: &str = "/v1/ns/operator/metrics";

/// The finding at a node of Nacos 1.4 that has missed its own election (`compat/spec/reference-targets.md` §5).
pub(super) const UNANNOUNCED_LEADER: &str = "has not announced itself as the leader for persistent data";

/// The finding at a node that does not listen yet.
const NO_ANSWER: &str = "no answer";

/// Timeout of a request to a starting node.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// A persistent write may wait 5 s for a majority inside real Nacos.
const PROBE_TIMEOUT: Duration = Duration::from_secs(6);
/// Timeout of an operator's command, such as a snapshot under load. A node gives up on it after 10 s and says why.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);

/// Attempts to remove the service of the probe. Real Nacos shows its own writes with a short delay.
const CLEAN_UP_TRIES: u32 = 50;

/// Name of the service that tests persistent writes. It is removed afterwards.
const PROBE_SERVICE: &str = "tandem-ready-probe";

/// The default user of every new server. Servers without authentication ignore these parameters.
const DEFAULT_LOGIN: &str = "username=nacos&password=nacos";

impl Node {
    /// Whether it is real Nacos with a version that begins so.
    fn is_nacos(&self, version: &str) -> bool {
        self.kind == NodeKind::Nacos && self.version.trim_start_matches('v').starts_with(version)
    }

    pub(super) fn is_nacos_3(&self) -> bool {
        self.is_nacos("3.")
    }

    /// The route of its member list.
    pub(super) fn members_path(&self) -> &'static str {
        if self.is_nacos_3() { MEMBERS_PATH_3 } else { MEMBERS_PATH }
    }
}

/// Checks nodes by HTTP requests.
#[derive(Debug, Clone)]
pub(crate) struct Prober {
    client: Client,
    /// Whether the addresses of the nodes are Kubernetes services.
    pub(super) calls_services: bool,
}

impl Prober {
    pub(crate) fn new() -> anyhow::Result<Self> {
        let client = Client::builder()
            .no_proxy()
            .connect_timeout(Duration::from_millis(500))
            .timeout(REQUEST_TIMEOUT)
            .build()
            .context("cannot set up an HTTP client")?;
        Ok(Self { client, calls_services: false })
    }

    /// Returns `Ok` if the node is up and sees all `members` as up, and otherwise what is missing. If the embedded
    /// storage of a real node has no leader (`has_storage` is false), the node never reports that it is ready, but its
    /// naming module works (`compat/spec/membership.md` §8).
    pub(crate) async fn check(&self, node: &Node, members: &BTreeSet<String>, has_storage: bool) -> Result<(), String> {
        if !self.may_call(node).await {
            return Err(NO_ANSWER.to_owned());
        }
        if members.len() == 1 && node.is_nacos("1.4.") {
            self.leader_announced(node).await?;
        }
        self.metrics_up(node).await?;
        match (node.kind, node.version.as_str()) {
            (NodeKind::Url, _) => Ok(()),
            (NodeKind::Rnacos, _) => self.group_of(node, members.len()).await,
            (NodeKind::Nacos, "1.1.4") => {
                self.naming_up(node, members, "?healthy=true", "alive", &Value::Bool(true)).await
            }
            (NodeKind::Nacos, "1.3.0") => self.naming_up(node, members, "", "state", &Value::from("UP")).await,
            (NodeKind::Nacos, version) if version.starts_with("3.") => {
                self.readiness(node, "/v3/admin/core/state/readiness").await?;
                self.members_up(node, members, MEMBERS_PATH_3).await
            }
            (NodeKind::Nacos, _) => {
                if has_storage {
                    self.readiness(node, "/v1/console/health/readiness").await?;
                }
                self.members_up(node, members, MEMBERS_PATH).await
            }
            (NodeKind::Tandem | NodeKind::Docker, _) => self.members_up(node, members, MEMBERS_PATH).await,
        }
    }

    /// Whether a node listens at all.
    pub(crate) async fn answers(&self, node: &Node) -> bool {
        self.may_call(node).await && matches!(send(node, METRICS_PATH).await, Ok(_) | Err(ClientError::Denied { .. }))
    }

    /// Whether a request to a starting node does no harm. One to a service without a route spoils later ones.
    async fn may_call(&self, node: &Node) -> bool {
        let (ip, _) = node.address.rsplit_once(':').unwrap_or_default();
        !self.calls_services || is_routed(ip).await
    }

    async fn get(&self, node: &Node, path: &str) -> Result<(u16, String), String> {
        match send(node, path).await {
            Ok(answer) => Ok(answer),
            Err(ClientError::Denied { reason, .. }) => {
                self.create_administrator(node).await;
                Err(reason)
            }
            Err(_) => Err(NO_ANSWER.to_owned()),
        }
    }

    /// Gives a new server from Nacos 2.4 on the first user that earlier versions have from the start. Running servers are
    /// left alone.
    async fn create_administrator(&self, node: &Node) {
        // The tables of 3.x have no user either when only Tandem nodes use them.
        let has_tables_of_3 = node.kind == NodeKind::Tandem && node.launch.contains(&format!("{MEMBER_OF}=3."));
        let path = match node.is_nacos_3() || has_tables_of_3 {
            true => "/v3/auth/user/admin",
            false if node.is_nacos("2.4.") || node.is_nacos("2.5.") => "/v1/auth/users/admin",
            false => return,
        };
        // The next login shows whether it worked.
        let url = format!("{}{path}?password={FIRST_USER}", node.base_url());
        let _ = self.client.post(url).timeout(PROBE_TIMEOUT).send().await;
    }

    pub(crate) async fn get_json(&self, node: &Node, path: &str) -> Result<Value, String> {
        json_in(self.get(node, path).await?, node, path)
    }

    pub(crate) async fn post_json(&self, node: &Node, path: &str, body: &Value) -> anyhow::Result<Value> {
        let url = format!("{}{path}", node.base_url());
        let mut request = self.client.post(&url).timeout(COMMAND_TIMEOUT).json(body);
        if let Some(token) = node.access.token_text(&node.address).await? {
            request = request.bearer_auth(token);
        }
        let answer = request.send().await;
        let answer = answer.with_context(|| format!("no response to POST {path}"))?;
        answer.json().await.with_context(|| format!("POST {path} does not respond with JSON"))
    }

    /// Reads the current time of a node from its error page, as text. The `Date` header is no use: servers cache it for
    /// a second, or longer after their clock was set back.
    pub(crate) async fn time(&self, node: &Node) -> Result<String, String> {
        let (_, body) = self.get(node, "/v1/tandem-clock").await?;
        let answer: Value = serde_json::from_str(&body).map_err(|_| "the response for an unknown path is not JSON")?;
        answer["timestamp"].as_str().map(str::to_owned).ok_or_else(|| "its response has no timestamp".to_owned())
    }

    /// Returns `Ok` if the node has switched from the old Raft to JRaft. Its old paths then return a fixed error.
    pub(crate) async fn left_old_raft(&self, node: &Node) -> Result<(), String> {
        match self.get(node, "/v1/ns/raft/state").await? {
            (500, body) if body.contains("old raft protocol already stop") => Ok(()),
            _ => Err("still uses the old Raft protocol".to_owned()),
        }
    }

    /// Returns `Ok` if a node without peers has told its naming module of its election. Otherwise that module is up for
    /// some seconds, and then answers 503 for ever.
    async fn leader_announced(&self, node: &Node) -> Result<(), String> {
        if self.get_json(node, "/v1/console/server/state").await?["standalone_mode"] == "standalone" {
            return Ok(());
        }
        let own = self.get_json(node, "/v1/core/cluster/self").await?;
        let group = &own["data"]["extendInfo"]["raftMetaData"]["metaDataMap"]["naming_persistent_service"];
        if group["leader"].is_string() { Ok(()) } else { Err(UNANNOUNCED_LEADER.to_owned()) }
    }

    async fn metrics_up(&self, node: &Node) -> Result<(), String> {
        let metrics = match self.get(node, METRICS_PATH).await? {
            // A running server may keep this from the user. The first real request tells what the user lacks.
            (403, _) if node.kind == NodeKind::Url => return Ok(()),
            answer => json_in(answer, node, METRICS_PATH)?,
        };
        match metrics["status"].as_str() {
            Some("UP") => Ok(()),
            status => Err(format!("status {}", excerpt(status.unwrap_or("unknown")))),
        }
    }

    async fn readiness(&self, node: &Node, path: &str) -> Result<(), String> {
        match self.get(node, path).await? {
            (200, _) => Ok(()),
            (status, _) => Err(format!("readiness {status}")),
        }
    }

    /// r-nacos: the node knows a leader, and as many members as there are.
    async fn group_of(&self, node: &Node, size: usize) -> Result<(), String> {
        let group = self.get_json(node, super::rnacos::RAFT_PATH).await?;
        let members = group["membership_config"]["members"].as_array().map_or(0, Vec::len);
        match group["current_leader"].as_u64() {
            None => Err("no leader".to_owned()),
            Some(_) if members == size => Ok(()),
            Some(_) => Err(format!("sees {members} of {size} members")),
        }
    }

    async fn members_up(&self, node: &Node, members: &BTreeSet<String>, path: &str) -> Result<(), String> {
        let answer = self.get_json(node, path).await?;
        all_listed(members, &answer["data"], |entry| entry["state"] == "UP")
    }

    /// The naming-only versions: an HTTP raft leader, and all members in the naming module's own list.
    async fn naming_up(
        &self,
        node: &Node,
        members: &BTreeSet<String>,
        query: &str,
        field: &str,
        up: &Value,
    ) -> Result<(), String> {
        if members.len() < 2 {
            // A single node of 1.1.4 works without a leader (§4.3).
            return Ok(());
        }
        let servers = self.get_json(node, &format!("/v1/ns/operator/servers{query}")).await?;
        all_listed(members, &servers["servers"], |entry| &entry[field] == up)?;
        match self.get(node, "/v1/ns/raft/leader").await? {
            (200, body) if body.contains("LEADER") => Ok(()),
            _ => Err("no Raft leader".to_owned()),
        }
    }

    /// Registers and removes a persistent instance, which needs a leader. The removal is repeated, because real Nacos
    /// shows its own writes with a short delay.
    pub(crate) async fn persistent_write(&self, node: &Node) -> Result<(), String> {
        let base = node.base_url();
        let instance = format!(
            "{base}/v1/ns/instance?serviceName={PROBE_SERVICE}&ip=127.0.0.1&port=1&ephemeral=false&{DEFAULT_LOGIN}"
        );
        let post = self.client.post(&instance).timeout(PROBE_TIMEOUT).send().await;
        match post.map(|answer| answer.status().as_u16()) {
            Ok(200) => {}
            Ok(status) => return Err(format!("persistent writes get status {status}")),
            Err(_) => return Err("persistent writes get no response".to_owned()),
        }
        let service = format!("{base}/v1/ns/service?serviceName={PROBE_SERVICE}&{DEFAULT_LOGIN}");
        let mut instance_is_gone = false;
        for _ in 0..CLEAN_UP_TRIES {
            if !instance_is_gone {
                let removed = self.client.delete(&instance).timeout(PROBE_TIMEOUT).send().await;
                instance_is_gone = removed.is_ok_and(|answer| answer.status().as_u16() == 200);
            }
            if instance_is_gone && self.is_service_removed(&service).await {
                return Ok(());
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        Err(format!("cannot remove the probe service {PROBE_SERVICE}"))
    }

    /// Requests the removal. It also succeeds if the answer says that the service does not exist, with any status.
    async fn is_service_removed(&self, service: &str) -> bool {
        let Ok(answer) = self.client.delete(service).timeout(PROBE_TIMEOUT).send().await else { return false };
        let status = answer.status().as_u16();
        let body = answer.text().await.unwrap_or_default();
        status == 200 || body.contains("specified service not exist")
    }
}

/// Status and body of the answer to a `GET`, with the node's credentials. `path` may have a query.
pub(super) async fn send(node: &Node, path: &str) -> Result<(u16, String), ClientError> {
    let call = Call::get(&node.context_path, path, &[])?.with_any_status();
    let reply = node.client().send_within(&call, REQUEST_TIMEOUT).await?;
    Ok((reply.status, String::from_utf8_lossy(&reply.body).into_owned()))
}

/// Parses the answer of a node to a `GET` of `path`.
fn json_in(answer: (u16, String), node: &Node, path: &str) -> Result<Value, String> {
    match answer {
        (200, body) => serde_json::from_str(&body).map_err(|_| format!("{path} does not respond with JSON")),
        (404, _) if node.kind == NodeKind::Url => Err(format!(
            "{}{path} responds with 404; check the context path in the URL, which is usually /nacos",
            node.context_path
        )),
        (status, _) => Err(format!("{path} responds with {status}")),
    }
}

/// Checks that the list contains every member as up.
fn all_listed(members: &BTreeSet<String>, list: &Value, is_up: impl Fn(&Value) -> bool) -> Result<(), String> {
    let entries = list.as_array().map(Vec::as_slice).unwrap_or_default();
    let up: BTreeSet<String> = entries.iter().filter(|entry| is_up(entry)).filter_map(address_of).collect();
    let missing: Vec<&str> = members.difference(&up).map(String::as_str).collect();
    if missing.is_empty() { Ok(()) } else { Err(format!("does not see {} as up", missing.join(", "))) }
}

fn address_of(entry: &Value) -> Option<String> {
    let ip = entry["ip"].as_str()?;
    // 1.1.4 calls it servePort.
    let port = entry["port"].as_u64().or_else(|| entry["servePort"].as_u64())?;
    Some(format!("{ip}:{port}"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_member_that_is_down_or_absent_is_named() {
        let members = BTreeSet::from(["127.0.0.1:1".to_owned(), "127.0.0.1:2".to_owned()]);
        let list = |state: &str| json!([{"ip": "127.0.0.1", "port": 1, "state": "UP"}, {"ip": "127.0.0.1", "port": 2, "state": state}]);
        let is_up = |entry: &Value| entry["state"] == "UP";
        assert_eq!(all_listed(&members, &list("UP"), is_up), Ok(()));
        assert!(all_listed(&members, &list("DOWN"), is_up).unwrap_err().contains("127.0.0.1:2"));
        assert!(all_listed(&members, &Value::Null, is_up).is_err());
    }
}
