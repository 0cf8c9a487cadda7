//! HTTP and gRPC clients that send each request once. A gRPC client reconnects only when it is asked to.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use reqwest::Method;
use serde_json::{Value, json};
use tandem_test_support::wait::eventually_ok;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::grpc::client::Client;

/// So many that every node owns some.
const SERVICES: usize = 8;
/// Clients of each protocol. Each keeps an instance in every service, with its number as the port.
const CLIENTS: usize = 2;
const PAUSE: Duration = Duration::from_millis(100);
const PATIENCE: Duration = Duration::from_secs(5);

/// The HTTP address for a new connection.
pub(super) type Balancer = Arc<dyn Fn() -> SocketAddr + Send + Sync>;

pub(super) struct Load {
    shared: Arc<Shared>,
    clients: Vec<AbortOnDropHandle<()>>,
}

/// The acknowledged writes of a load.
pub(super) struct Written(Arc<Shared>);

struct Shared {
    balancer: Balancer,
    /// Part of every name, so that loads at one cluster do not meet.
    name: String,
    token: String,
    began: Instant,
    sent: AtomicUsize,
    failures: Mutex<Vec<String>>,
    configs: Mutex<Vec<String>>,
    persistent: Mutex<Vec<usize>>,
    stop: CancellationToken,
}

fn http(keeps_connections: bool) -> reqwest::Client {
    let client = reqwest::Client::builder().no_proxy().timeout(PATIENCE).retry(reqwest::retry::never());
    client.pool_max_idle_per_host(usize::from(keeps_connections)).build().unwrap()
}

impl Load {
    /// Logs in if there is a password, registers the instances that stay, and starts the clients.
    pub(super) async fn start(balancer: Balancer, password: Option<&str>) -> Load {
        let mut token = String::new();
        if let Some(password) = password {
            let url = format!("http://{}/nacos/v1/auth/login?username=nacos&password={password}", balancer());
            let body = http(false).post(url).send().await.unwrap().text().await.unwrap();
            token = serde_json::from_str::<Value>(&body).unwrap()["accessToken"].as_str().unwrap().to_owned();
        }
        let shared = Arc::new(Shared {
            balancer,
            name: format!("load{}", rand::random::<u32>()),
            token,
            began: Instant::now(),
            sent: AtomicUsize::new(0),
            failures: Mutex::default(),
            configs: Mutex::default(),
            persistent: Mutex::default(),
            stop: CancellationToken::new(),
        });
        let mut connected = Vec::new();
        for number in 0..CLIENTS {
            for service in 0..SERVICES {
                shared.http(&http(false), Method::POST, &shared.instance("", service, number)).await;
            }
            connected.push(shared.connect(CLIENTS + number).await);
        }
        // The last registration must have reached every node before a list is judged.
        sleep(Duration::from_secs(1)).await;
        let mut clients = Vec::new();
        for (number, client) in connected.into_iter().enumerate() {
            clients.push(tokio::spawn(Arc::clone(&shared).over_http(number)));
            clients.push(tokio::spawn(Arc::clone(&shared).beat(number)));
            clients.push(tokio::spawn(Arc::clone(&shared).over_grpc(CLIENTS + number, client)));
        }
        Load { shared, clients: clients.into_iter().map(AbortOnDropHandle::new).collect() }
    }

    /// Ends the load, and returns its failures.
    pub(super) async fn stop(self) -> (Vec<String>, Written) {
        self.shared.stop.cancel();
        for client in self.clients {
            client.await.unwrap();
        }
        let (failures, sent) =
            (std::mem::take(&mut *self.shared.failures.lock()), self.shared.sent.load(Ordering::Relaxed));
        println!("{} of {sent} requests failed in {} s", failures.len(), self.shared.began.elapsed().as_secs());
        assert!(!self.shared.configs.lock().is_empty(), "nothing was published: {failures:#?}");
        (failures, Written(self.shared))
    }
}

impl Written {
    /// Checks that the node at this address has all persistent data, and no deregistered instance.
    pub(super) async fn is_at(&self, node: SocketAddr) {
        let (shared, client) = (&self.0, http(true));
        let get = async |path: String| {
            let url = format!("http://{node}/nacos/v1{path}&accessToken={}", shared.token);
            client.get(url).send().await.unwrap().text().await.unwrap()
        };
        let configs = shared.configs.lock().clone();
        // Followers apply the last write a moment after its acknowledgement.
        for name in configs {
            eventually_ok(PATIENCE, async || {
                let content = get(format!("/cs/configs?dataId={name}&group=G")).await;
                (content == name).then_some(()).ok_or_else(|| format!("{name} is {content:?} at {node}"))
            })
            .await;
        }
        let list = async |service: String| {
            let list = get(format!("/ns/instance/list?serviceName={}-{service}", shared.name)).await;
            ports(&serde_json::from_str(&list).unwrap(), false)
        };
        eventually_ok(PATIENCE, async || {
            let kept = list("persistent".to_owned()).await;
            let has_all = shared.persistent.lock().iter().all(|port| kept.contains(port));
            has_all.then_some(()).ok_or_else(|| format!("{node} has {kept:?}"))
        })
        .await;
        for service in 0..SERVICES {
            // Sooner than the checksums would repair a lost deregistration.
            eventually_ok(Duration::from_secs(1), async || {
                let left = list(format!("brief{service}")).await;
                left.is_empty().then_some(()).ok_or_else(|| format!("{left:?} are deregistered, but listed at {node}"))
            })
            .await;
        }
    }
}

/// The sorted ports in a list, counted from the first client's.
fn ports(list: &Value, healthy_only: bool) -> Vec<usize> {
    let hosts = list["hosts"].as_array().into_iter().flatten().filter(|host| !healthy_only || host["healthy"] == true);
    let mut ports: Vec<_> = hosts.map(|host| host["port"].as_u64().unwrap() as usize - 1).collect();
    ports.sort_unstable();
    ports
}

impl Shared {
    fn fail(&self, what: &str) {
        self.failures.lock().push(format!("{:.2} s: {what}", self.began.elapsed().as_secs_f64()));
    }

    fn judge_list(&self, list: &Value) {
        if ports(list, true) != Vec::from_iter(0..2 * CLIENTS) {
            self.fail(&format!("a live instance is missing: {list}"));
        }
    }

    fn instance(&self, path: &str, service: impl std::fmt::Display, number: usize) -> String {
        format!("/ns/instance{path}?serviceName={}-{service}&ip=127.0.0.1&port={}", self.name, number + 1)
    }

    async fn http(&self, client: &reqwest::Client, method: Method, path: &str) -> Option<String> {
        self.sent.fetch_add(1, Ordering::Relaxed);
        let url = format!("http://{}/nacos/v1{path}&accessToken={}", (self.balancer)(), self.token);
        let answered = async {
            let answer = client.request(method.clone(), url).send().await?;
            reqwest::Result::Ok((answer.status().as_u16(), answer.text().await?))
        };
        match answered.await.map_err(reqwest::Error::without_url) {
            Ok((200, body)) if !body.contains("\"code\":20404") => return Some(body),
            other => self.fail(&format!("{method} {path}: {other:?}")),
        }
        None
    }

    /// Sends heartbeats in a task of their own, as real clients do. Slow writes would otherwise let instances expire.
    async fn beat(self: Arc<Self>, number: usize) {
        let client = http(number > 0);
        for service in (0..SERVICES).cycle().take_while(|_| !self.stop.is_cancelled()) {
            self.http(&client, Method::PUT, &self.instance("/beat", service, number)).await;
            sleep(PAUSE).await;
        }
    }

    /// The first client opens a connection for every request, and the other keeps its connections.
    async fn over_http(self: Arc<Self>, number: usize) {
        let client = http(number > 0);
        for round in (0..).take_while(|_| !self.stop.is_cancelled()) {
            let service = round % SERVICES;
            if let Some(list) = self.http(&client, Method::GET, &self.instance("/list", service, number)).await {
                self.judge_list(&serde_json::from_str(&list).unwrap());
            }
            for method in [Method::POST, Method::DELETE] {
                self.http(&client, method, &self.instance("", format!("brief{service}"), number)).await;
            }
            let name = format!("{}-{number}-{round}", self.name);
            if round % 2 == 0 {
                let path = format!("/cs/configs?dataId={name}&group=G&content={name}");
                let published = self.http(&client, Method::POST, &path).await;
                self.configs.lock().extend(published.map(|_| name));
            } else if round % 16 == 1 {
                let port = round + number;
                let path = format!("{}&ephemeral=false", self.instance("", "persistent", port));
                let registered = self.http(&client, Method::POST, &path).await;
                self.persistent.lock().extend(registered.map(|_| port));
            }
            sleep(PAUSE).await;
        }
    }

    async fn grpc(&self, client: &Client, kind: &str, request: Value) -> Option<Value> {
        self.sent.fetch_add(1, Ordering::Relaxed);
        match timeout(PATIENCE, client.try_ask(kind, request)).await {
            Ok(Ok((_, answer))) if answer["resultCode"] == 200 => return Some(answer),
            other => self.fail(&format!("{kind}: {other:?}")),
        }
        None
    }

    fn about(&self, service: impl std::fmt::Display, kind: &str, number: usize) -> Value {
        let instance = json!({"ip": "127.0.0.1", "port": number + 1, "weight": 1.0, "healthy": true, "enabled": true});
        let service = format!("{}-{service}", self.name);
        json!({"namespace": "public", "groupName": "DEFAULT_GROUP", "serviceName": service, "type": kind, "instance": instance})
    }

    async fn connect(&self, number: usize) -> Client {
        let mut address = (self.balancer)();
        address.set_port(address.port() + 1000);
        let mut client = Client::try_connect_to(address).await.unwrap().started().await;
        client.headers.insert("accessToken".to_owned(), self.token.clone());
        for service in 0..SERVICES {
            self.grpc(&client, "InstanceRequest", self.about(service, "registerInstance", number)).await;
        }
        client
    }

    async fn over_grpc(self: Arc<Self>, number: usize, mut client: Client) {
        for round in (0..).take_while(|_| !self.stop.is_cancelled()) {
            if client.was_told("ConnectResetRequest") {
                client = self.connect(number).await;
            }
            let service = round % SERVICES;
            if let Some(answer) = self.grpc(&client, "ServiceQueryRequest", self.about(service, "", number)).await {
                self.judge_list(&answer["serviceInfo"]);
            }
            for kind in ["registerInstance", "deregisterInstance"] {
                self.grpc(&client, "InstanceRequest", self.about(format!("brief{service}"), kind, number)).await;
            }
            if round % 2 == 0 {
                let name = format!("{}-{number}-{round}", self.name);
                let request = json!({"dataId": name, "group": "G", "content": name});
                let published = self.grpc(&client, "ConfigPublishRequest", request).await;
                self.configs.lock().extend(published.map(|_| name));
            }
            sleep(PAUSE).await;
        }
    }
}
