//! Tandem nodes as members of real Nacos 2.x and 3.x clusters, with authentication on.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::{Value, json};
use tandem::client::grpc::{GrpcClient, Message};
use tandem::cluster::spec::Kind;
use tandem::cluster::{Cluster, LaunchOptions, Network, NodeKind, launch};
use tandem::nemesis::Clocks;
use tandem_test_support::mariadb::MariaDb;
use tandem_test_support::wait::eventually_ok;
use tokio_util::task::AbortOnDropHandle;

/// Official members send a change after a second, and repeat it after a verification.
const WAIT: Duration = Duration::from_secs(40);
const INSTANCE: &str = "/v1/ns/instance";
const PATIENT: &str = "metadata=preserved.heart.beat.timeout=3600000,preserved.ip.delete.timeout=3600000";

struct Mixed {
    cluster: Cluster,
    options: LaunchOptions,
    client: reqwest::Client,
    /// One member has made it, and all take it.
    token: String,
}

/// A gRPC client, with the last list that was pushed to it.
struct Connected {
    client: GrpcClient,
    pushed: Arc<Mutex<Value>>,
    _stream: AbortOnDropHandle<()>,
}

impl Connected {
    async fn ask(&self, kind: &str, service: &str, mut request: Value) {
        let names = json!({"namespace": "public", "groupName": "DEFAULT_GROUP", "serviceName": service});
        request.as_object_mut().unwrap().extend(names.as_object().unwrap().clone());
        let response = self.client.ask(&Message::new(kind, request.to_string())).await.unwrap();
        assert!(!response.is_refusal(), "{kind}: {}", String::from_utf8_lossy(&response.json));
    }
}

/// Port and weight of each instance, with `!` if it is unhealthy, and its metadata `v`.
fn shown(list: &Value) -> String {
    let host = |it: &Value| {
        let (health, v) = (if it["healthy"] == true { "" } else { "!" }, it["metadata"]["v"].as_str());
        format!("{}*{}{health}{}", it["port"], it["weight"], v.unwrap_or_default())
    };
    let mut hosts: Vec<_> =
        list["hosts"].as_array().into_iter().flatten().filter(|it| it["enabled"] == true).map(host).collect();
    hosts.sort();
    hosts.join(" ")
}

impl Mixed {
    async fn start(target: &str, network: Network) -> Self {
        let mut options = LaunchOptions { with_mariadb: true, network, ..crate::options() };
        options.authenticate();
        let cluster = launch(&target.parse().unwrap(), &options).await.unwrap();
        let mut mixed = Mixed {
            cluster,
            options,
            client: reqwest::Client::builder().no_proxy().build().unwrap(),
            token: String::new(),
        };
        // An official node may not have read the first user yet.
        let log_in = async || {
            let (_, login) = mixed.ask(2, "POST /v1/auth/users/login", "username=nacos&password=nacos").await;
            let parsed: Value = serde_json::from_str(&login).unwrap_or_default();
            parsed["accessToken"].as_str().map(str::to_owned).ok_or(login)
        };
        mixed.token = eventually_ok(WAIT, log_in).await;
        mixed
    }

    async fn ask(&self, node: usize, line: &str, params: &str) -> (u16, String) {
        let (method, path) = line.split_once(' ').unwrap();
        let url = format!("{}{path}?{params}", self.cluster.nodes[node].base_url());
        let request = self.client.request(method.parse().unwrap(), url);
        match if self.token.is_empty() { request } else { request.bearer_auth(&self.token) }.send().await {
            Ok(response) => (response.status().as_u16(), response.text().await.unwrap()),
            Err(error) => (0, error.to_string()),
        }
    }

    fn name(&self, node: usize) -> String {
        format!("node {node} ({})", self.cluster.nodes[node].kind.name())
    }

    /// A Tandem node must take a write at once. An official one fails for some seconds after a change of leader.
    async fn write(&self, node: usize, line: &str, params: &str) {
        let is_tandem = self.cluster.nodes[node].kind == NodeKind::Tandem;
        eventually_ok(if is_tandem { Duration::ZERO } else { WAIT }, async || {
            match self.ask(node, line, params).await {
                (200, _) => Ok(()),
                other => Err(format!("{}: {line} {params}: {other:?}", self.name(node))),
            }
        })
        .await;
    }

    async fn until_all(&self, line: &str, params: &str, holds: impl Fn(u16, &str) -> bool) {
        for node in 0..self.cluster.nodes.len() {
            eventually_ok(WAIT, async || match self.ask(node, line, params).await {
                (status, body) if holds(status, &body) => Ok(()),
                other => Err(format!("{}: {line} {params}: {other:?}", self.name(node))),
            })
            .await;
        }
    }

    async fn until_listed(&self, service: &str, wanted: &str) {
        let holds = |_, body: &str| {
            serde_json::from_str(body).is_ok_and(|it: Value| it["hosts"].is_array() && shown(&it) == wanted)
        };
        self.until_all("GET /v1/ns/instance/list", &format!("serviceName={service}&wanted={wanted}"), holds).await;
    }

    async fn connect(&self, node: usize) -> Connected {
        let node = &self.cluster.nodes[node];
        let (client, mut stream) = GrpcClient::connect_by(&node.address, &node.access, true).await.unwrap();
        let pushed = Arc::new(Mutex::new(Value::Null));
        let last = Arc::clone(&pushed);
        let reading = tokio::spawn(async move {
            while let Some(told) = stream.next().await {
                if told.kind == "NotifySubscriberRequest" {
                    *last.lock().unwrap() = serde_json::from_slice::<Value>(&told.json).unwrap()["serviceInfo"].take();
                }
            }
        });
        Connected { client, pushed, _stream: AbortOnDropHandle::new(reading) }
    }

    /// Every kind of write at one node reaches all. What stays is for [`Self::has_kept`].
    async fn writes_at(&self, node: usize, name: &str) {
        tokio::join!(
            self.by_grpc(node, name),
            self.by_http(node, name),
            self.persistent(node, name),
            self.configs(node, name)
        );
    }

    async fn by_grpc(&self, node: usize, name: &str) {
        let service = &format!("grpc-{name}");
        let subscribers = futures::future::join_all((0..3).map(|node| self.connect(node))).await;
        for subscriber in &subscribers {
            subscriber.ask("SubscribeServiceRequest", service, json!({"subscribe": true, "clusters": ""})).await;
        }
        let until_known = async |wanted: &str| {
            self.until_listed(service, wanted).await;
            for (node, subscriber) in subscribers.iter().enumerate() {
                let last = async || Some(shown(&subscriber.pushed.lock().unwrap())).filter(|it| it != wanted);
                eventually_ok(WAIT, async || {
                    last()
                        .await
                        .map_or(Ok(()), |it| Err(format!("{} has pushed {it:?}, not {wanted:?}", self.name(node))))
                })
                .await;
            }
        };
        let instance = |port: u16| json!({"ip": "127.0.0.1", "port": port, "weight": 2.0, "clusterName": "DEFAULT", "metadata": {"v": "中😀"}});
        let (one, batch) = (self.connect(node).await, self.connect(node).await);
        one.ask("InstanceRequest", service, json!({"type": "registerInstance", "instance": instance(1)})).await;
        let both = json!({"type": "batchRegisterInstance", "instances": [instance(2), instance(3)]});
        batch.ask("BatchInstanceRequest", service, both).await;
        until_known("1*2.0中😀 2*2.0中😀 3*2.0中😀").await;
        self.write(
            node,
            &format!("PUT {INSTANCE}"),
            &format!("serviceName={service}&ip=127.0.0.1&port=2&weight=5&metadata=v=o"),
        )
        .await;
        one.ask("InstanceRequest", service, json!({"type": "deregisterInstance", "instance": instance(1)})).await;
        until_known("2*5.0o 3*2.0中😀").await;
        drop(batch);
        until_known("").await;
    }

    /// Three addresses in a row have three owners.
    async fn by_http(&self, node: usize, name: &str) {
        let service = &format!("http-{name}");
        let at = |port| format!("serviceName={service}&ip=127.0.0.1&port={port}");
        for port in 1..=6 {
            self.write(node, &format!("POST {INSTANCE}"), &format!("{}&{PATIENT}", at(port))).await;
        }
        self.until_listed(service, "1*1.0 2*1.0 3*1.0 4*1.0 5*1.0 6*1.0").await;
        for port in 1..=3 {
            let (_, beat) = self.ask(node, &format!("PUT {INSTANCE}/beat"), &at(port)).await;
            assert!(beat.contains("10200"), "{}: {beat}", self.name(node));
            self.write(node, &format!("DELETE {INSTANCE}"), &at(port)).await;
        }
        self.write(node, &format!("PUT {INSTANCE}"), &format!("{}&enabled=false", at(4))).await;
        self.until_listed(service, "5*1.0 6*1.0").await;
    }

    async fn persistent(&self, node: usize, name: &str) {
        let service = &format!("stored-{name}");
        let at = |port| format!("serviceName={service}&ip=127.0.0.1&port={port}&ephemeral=false");
        self.write(node, "POST /v1/ns/service", &format!("serviceName={service}&metadata=team=a")).await;
        self.until_all("GET /v1/ns/service", &format!("serviceName={service}"), |_, body| body.contains("team")).await;
        let unchecked = r#"clusterName=N&checkPort=80&useInstancePort4Check=true&healthChecker=%7B"type":"NONE"%7D"#;
        self.write(node, "PUT /v1/ns/cluster", &format!("serviceName={service}&{unchecked}")).await;
        for port in 1..=3 {
            self.write(node, &format!("POST {INSTANCE}"), &format!("{}&weight=2.5", at(port))).await;
            self.write(node, &format!("POST {INSTANCE}"), &format!("{}&clusterName=N&metadata=v=中", at(port + 3)))
                .await;
        }
        // Nothing listens on these ports, and the owner of each finds that.
        self.until_listed(service, "1*2.5! 2*2.5! 3*2.5! 4*1.0中 5*1.0中 6*1.0中").await;
        self.write(node, &format!("DELETE {INSTANCE}"), &at(1)).await;
        self.write(node, &format!("PUT {INSTANCE}"), &format!("{}&clusterName=N&enabled=false", at(4))).await;
        self.write(node, "PUT /v1/ns/service", &format!("serviceName={service}&protectThreshold=0.25&metadata=team=b"))
            .await;
        self.has_stored(name).await;
    }

    async fn configs(&self, node: usize, name: &str) {
        let (kept, gone) = (format!("dataId=kept-{name}&group=G"), format!("dataId=gone-{name}&group=G"));
        for (key, content) in [(&kept, "old"), (&gone, "old"), (&kept, "new")] {
            self.write(node, "POST /v1/cs/configs", &format!("{key}&content={content}")).await;
            self.until_all("GET /v1/cs/configs", key, |_, body| body == content).await;
        }
        self.write(node, "DELETE /v1/cs/configs", &gone).await;
        self.until_all("GET /v1/cs/configs", &gone, |status, _| status == 404).await;
    }

    async fn has_stored(&self, name: &str) {
        self.until_listed(&format!("stored-{name}"), "2*2.5! 3*2.5! 5*1.0中 6*1.0中").await;
        let has_settings =
            |_, body: &str| body.contains(r#""team":"b""#) && body.contains("0.25") && body.contains("NONE");
        self.until_all("GET /v1/ns/service", &format!("serviceName=stored-{name}"), has_settings).await;
    }

    async fn has_kept(&self, name: &str) {
        self.has_stored(name).await;
        self.until_listed(&format!("http-{name}"), "5*1.0 6*1.0").await;
        self.until_all("GET /v1/cs/configs", &format!("dataId=kept-{name}&group=G"), |_, body| body == "new").await;
    }

    /// Updates an instance beside each offline one, and changes no value. An official node that has returned may list
    /// offline instances until then, and only a Tandem node does this by itself (compat/spec/members-2.md §5).
    async fn remind(&self, node: usize, name: &str) {
        let stored = format!("serviceName=stored-{name}&clusterName=N&ephemeral=false&metadata=v=中");
        for at in [stored, format!("serviceName=http-{name}&{PATIENT}")] {
            self.write(node, &format!("PUT {INSTANCE}"), &format!("{at}&ip=127.0.0.1&port=5")).await;
        }
    }

    /// Has all members shorten their logs, so that a new one needs snapshots. That takes two, with entries between.
    async fn shorten_logs(&self, name: &str) {
        for round in 0..2 {
            let at = format!("serviceName=log-{name}&ip=127.0.0.1&port={round}1&ephemeral=false");
            self.write(0, &format!("POST {INSTANCE}"), &at).await;
            // An official node that applies the change before the instance takes the service for an ephemeral one.
            self.until_all(&format!("GET {INSTANCE}"), &at, |status, _| status == 200).await;
            self.write(0, &format!("PUT {INSTANCE}"), &format!("{at}&weight=2")).await;
            self.write(0, "PUT /v1/ns/service", &format!("serviceName=log-{name}&protectThreshold=0.{round}1")).await;
            for node in &self.cluster.nodes {
                let (host, port) = node.address.rsplit_once(':').unwrap();
                let command = json!({"command": "doSnapshot", "value": format!("{host}:{}", port.parse::<u16>().unwrap() - 1000)});
                let request =
                    self.client.post(format!("{}/v1/core/ops/raft", node.base_url())).bearer_auth(&self.token);
                let response = request.json(&command).send().await.unwrap().text().await.unwrap();
                assert!(response.contains(r#""code":200"#), "{}: {response}", node.address);
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_at_each_kind_of_node_reach_the_other_kind() {
    if crate::reference().await.is_none() || MariaDb::start().is_none() {
        return;
    }
    let _processors = crate::PROCESSORS.acquire_many(crate::ALL_PROCESSORS).await.unwrap();
    let mixed = Mixed::start("2xnacos@2.3.2+tandem", Network::default()).await;
    tokio::join!(mixed.writes_at(0, "official"), mixed.writes_at(2, "tandem"));
    mixed.cluster.shutdown().await.unwrap();
}

/// Each new node begins with an empty data folder. A Tandem node finds the version by itself.
async fn there_and_back(version: &'static str) {
    let _permit = crate::reference().await.unwrap();
    let inside = move |side| replace_all(version, Network::Own { side, seed: 1, clocks: Clocks::Real });
    tandem::network::inside(inside).await.unwrap();
}

async fn replace_all(version: &str, network: Network) -> anyhow::Result<()> {
    let mut mixed = Mixed::start(&format!("3xnacos@{version}"), network).await;
    mixed.writes_at(0, "0").await;
    let kinds = [Kind::Tandem, Kind::Nacos(Some(version.to_owned()))];
    for (step, (kind, node)) in kinds.iter().flat_map(|kind| (0..3).map(move |node| (kind, node))).enumerate() {
        eprintln!("node {node} becomes {kind}");
        mixed.shorten_logs(&step.to_string()).await;
        mixed.cluster.replace_node(node, kind, &mixed.options).await.unwrap();
        mixed.cluster.wait_ready(Duration::from_secs(180), &tandem::cluster::Silent).await.unwrap();
        for earlier in 0..=step {
            if mixed.cluster.nodes.iter().all(|node| node.kind != NodeKind::Tandem) {
                mixed.remind(node, &earlier.to_string()).await;
            }
            mixed.has_kept(&earlier.to_string()).await;
        }
        let (of_new, of_old) = ((step + 1).to_string(), format!("old-{step}"));
        tokio::join!(mixed.writes_at(node, &of_new), mixed.writes_at((node + 1) % 3, &of_old));
    }
    mixed.cluster.shutdown().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes; .ci/nightly runs it"]
async fn a_cluster_of_2_3_2_becomes_tandem_and_official_again() {
    there_and_back("2.3.2").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes; .ci/nightly runs it"]
async fn a_cluster_of_3_1_0_becomes_tandem_and_official_again() {
    there_and_back("3.1.0").await;
}
