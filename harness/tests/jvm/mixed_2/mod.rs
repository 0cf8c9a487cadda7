//! Tandem nodes as members of real Nacos 2.x and 3.x clusters, with authentication on.

mod locks;
mod restore;
mod settings;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::{Value, json};
use tandem::client::Protocol;
use tandem::client::grpc::{GrpcClient, Message};
use tandem_targets::{Cluster, LaunchOptions, NodeKind, launch};
use tandem_test_support::mariadb::MariaDb;
use tandem_test_support::wait::eventually_ok;
use tokio_util::task::AbortOnDropHandle;

/// Official members send a change after a second, and repeat it after a verification.
const WAIT: Duration = Duration::from_secs(40);
const INSTANCE: &str = "/v1/ns/instance";
const PATIENT: &str = "metadata=preserved.heart.beat.timeout=3600000,preserved.ip.delete.timeout=3600000";

struct Mixed {
    cluster: Cluster,
    client: reqwest::Client,
    /// The token of one member, which all members accept.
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
    async fn start(target: &str, mut options: LaunchOptions) -> Self {
        options.with_mariadb = true;
        options.access.protocol = Protocol::Grpc;
        options.authenticate();
        let cluster = launch(&target.parse().unwrap(), &options).await.unwrap();
        let mut mixed = Mixed {
            cluster,
            client: reqwest::Client::builder().no_proxy().timeout(WAIT / 4).build().unwrap(),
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

    /// Checks that every kind of write at one node reaches all nodes.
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

    /// The client of an offline instance moves. Official nodes then remove its override, and a Tandem node writes it again.
    async fn moves_offline(&self, from: usize, to: usize) {
        let register = async |node, port: u16| {
            let (client, instance) =
                (self.connect(node).await, json!({"ip": "127.0.0.1", "port": port, "clusterName": "DEFAULT"}));
            client.ask("InstanceRequest", "moved", json!({"type": "registerInstance", "instance": instance})).await;
            client
        };
        let old = register(from, 1).await;
        self.until_listed("moved", "1*1.0").await;
        self.write(2, &format!("PUT {INSTANCE}"), "serviceName=moved&ip=127.0.0.1&port=1&enabled=false").await;
        self.until_listed("moved", "").await;
        let _new = register(to, 1).await;
        drop(old);
        let log = self.cluster.nodes[2].logs.as_ref().unwrap().join("stdout.log");
        let is_written = async || std::fs::read_to_string(&log).unwrap().contains("an override is written again");
        eventually_ok(WAIT, async || {
            is_written().await.then_some(()).ok_or("no official node has removed the override")
        })
        .await;
        // Official nodes make a list anew only after a change.
        let _other = register(to, 2).await;
        self.until_listed("moved", "2*1.0").await;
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
}

async fn writes_reach_the_other_kind(target: &str) {
    if crate::reference().await.is_none() || MariaDb::start().is_none() {
        return;
    }
    let _processors = crate::PROCESSORS.acquire_many(crate::ALL_PROCESSORS).await.unwrap();
    let mut options = crate::options();
    for (key, ms) in [("expired-time", "8000"), ("interval", "1000")] {
        options.properties.insert(format!("nacos.naming.clean.expired-metadata.{key}"), ms.to_owned());
    }
    // A search of the tables every 30 s would hide a notice that has no effect.
    options.properties.insert("dumpChangeOn".to_owned(), "false".to_owned());
    options.properties.insert("management.endpoints.web.exposure.include".to_owned(), "prometheus".to_owned());
    let mixed = Mixed::start(target, options).await;
    // Nacos 2.2 gets the instances of a Tandem node as batches, and the end of a batch removes no override.
    let left = if target.contains("@2.2") { 1 } else { 2 };
    tokio::join!(mixed.writes_at(0, "official"), mixed.writes_at(2, "tandem"), mixed.moves_offline(left, 0));
    if target.contains("@2.") {
        let history =
            async |node| mixed.ask(node, "GET /v1/cs/history", "search=accurate&dataId=kept-tandem&group=G").await.1;
        for history in [history(0).await, history(2).await] {
            let parsed: Value = serde_json::from_str(&history).unwrap();
            assert!(parsed["pageItems"][0]["lastModifiedTime"].as_str().unwrap().ends_with("+08:00"), "{history}");
        }
    }
    tokio::task::block_in_place(|| mixed.checks_settings(2));
    let (_, load) = mixed.ask(2, "GET /v2/core/loader/cluster", "").await;
    assert!(load.contains(r#""completed":true"#), "official members tell their connections: {load}");
    let (_, metrics) = mixed.ask(2, "GET /actuator/prometheus", "").await;
    for name in ["latency_seconds_count", "lag_seconds", "queue_services"] {
        assert!(
            metrics.contains(&format!("tandem_sync_{name}{{peer=\"{}\"}}", mixed.cluster.nodes[0].address)),
            "{name}"
        );
    }
    mixed.cluster.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_at_each_kind_of_node_reach_the_other_kind() {
    writes_reach_the_other_kind("2xnacos@2.3.2+tandem").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes; .ci/nightly runs it"]
async fn so_they_do_at_every_version_and_with_either_majority() {
    for target in ["2xnacos@2.2.3+tandem", "nacos@2.3.2+2xtandem", "2xnacos@3.1.0+tandem", "nacos@3.1.0+2xtandem"] {
        eprintln!("{target}");
        writes_reach_the_other_kind(target).await;
    }
}
