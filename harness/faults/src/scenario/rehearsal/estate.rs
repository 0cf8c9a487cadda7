//! The operator's own data: a service with settings and persistent instances, and one with HTTP clients. In these and in the
//! service of each application, the first instance serves and the second one is offline. That must outlast every replacement.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use futures::future::try_join_all;
use http::Method;
use parking_lot::Mutex;
use serde::Deserialize;
use tandem_client::call::Expect;
use tandem_client::{Call, Instance, NacosClient};
use tandem_results::history::NOTICE_LIMIT;
use tandem_targets::Cluster;
use tandem_targets::KEEP;
use tokio::time::{Instant, sleep};

use super::{SPREAD_LIMIT, within};

const INSTANCE: &str = "/v1/ns/instance";

/// The instances of every service, as the applications register theirs.
pub(super) const SERVING: Address = ("127.0.0.21", "7001");
const OFFLINE: Address = ("127.0.0.22", "7002");

/// An instance that comes and goes.
const VISITOR: Address = ("127.0.0.24", "7004");

/// The parameters of a persistent instance that no node probes.
const PERSISTENT: [(&str, &str); 2] = [("ephemeral", "false"), ("clusterName", "unchecked")];

const WATCH_PAUSE: Duration = Duration::from_millis(500);

type Address = (&'static str, &'static str);

#[derive(Deserialize)]
struct List {
    hosts: Vec<Host>,
}

#[derive(Deserialize)]
struct Host {
    port: u16,
    enabled: bool,
    healthy: bool,
}

pub(super) struct Estate {
    nodes: Vec<NacosClient>,
    tag: String,
    stored: String,
    of_http: String,
    /// Its instance changes all the time, so that the log of overrides grows.
    busy: String,
    /// The services with an offline instance.
    services: Vec<String>,
    /// From when a bug of official nodes puts the offline instance of a service back.
    returns: Mutex<HashMap<String, Instant>>,
}

impl Estate {
    /// Writes the data, and takes the second instance of each application offline.
    pub(super) async fn create(cluster: &Cluster, tag: &str, applications: &[String]) -> Result<Self> {
        let [stored, of_http, busy] = ["stored", "http", "busy"].map(|it| format!("{tag}-{it}"));
        let services = [stored.clone(), of_http.clone()].into_iter().chain(applications.iter().cloned()).collect();
        let nodes = cluster.nodes.iter().map(|it| it.client()).collect();
        let estate = Self { nodes, tag: tag.to_owned(), stored, of_http, busy, services, returns: Mutex::default() };
        // Official nodes refuse a write for some seconds after their start, and until they know the one before.
        let write = async |method: Method, path: &str, query: &[(&str, &str)]| {
            within(SPREAD_LIMIT, || async { estate.ask(0, method.clone(), path, query).await.map(drop) }).await
        };
        let name = ("serviceName", estate.stored.as_str());
        write(Method::POST, "/v1/ns/service", &[name, ("protectThreshold", "0.25"), ("metadata", "team=blue")]).await?;
        let unchecked =
            [("checkPort", "80"), ("useInstancePort4Check", "true"), ("healthChecker", r#"{"type":"NONE"}"#)];
        write(Method::PUT, "/v1/ns/cluster", &[&[name, PERSISTENT[1]][..], &unchecked].concat()).await?;
        let patient = Instance::kept("", String::new(), 0, KEEP).metadata;
        for address in [SERVING, OFFLINE] {
            write(Method::POST, INSTANCE, &[&of(&estate.stored, address)[..], &PERSISTENT].concat()).await?;
            for service in [&estate.of_http, &estate.busy] {
                write(Method::POST, INSTANCE, &[&of(service, address)[..], &[("metadata", &patient)]].concat()).await?;
            }
        }
        for service in &estate.services {
            estate.all_list(service, "7001 7002").await?;
            let kind = if *service == estate.stored { &PERSISTENT[..] } else { &[] };
            write(Method::PUT, INSTANCE, &[&of(service, OFFLINE)[..], kind, &[("enabled", "false")]].concat()).await?;
        }
        estate.agrees().await?;
        Ok(estate)
    }

    /// Keeps the HTTP clients alive and the busy instance changing. Tells once of each node that serves an offline instance.
    pub(super) async fn watch(&self, tell: impl Fn(String)) {
        let mut told = BTreeSet::new();
        for (round, node) in (0..self.nodes.len()).cycle().enumerate() {
            let (address, weight) = ([SERVING, OFFLINE][round % 2], (1 + round % 7).to_string());
            // A node that is away refuses these, and the next round asks another one.
            for service in [&self.of_http, &self.busy] {
                let _ = self.ask(node, Method::PUT, "/v1/ns/instance/beat", &of(service, address)).await;
            }
            let change = [&of(&self.busy, SERVING)[..], &[("weight", &weight)]].concat();
            let _ = self.ask(node, Method::PUT, INSTANCE, &change).await;
            for node in 0..self.nodes.len() {
                for service in &self.services {
                    let is_served = self.listed(node, service).await.is_ok_and(|it| it.contains(OFFLINE.1));
                    if is_served && told.insert((node, service)) {
                        tell(format!("node {node} serves the offline instance of {service}"));
                    }
                }
            }
            sleep(WATCH_PAUSE).await;
        }
    }

    /// Lets the offline instances of these services return to service from that time on.
    pub(super) fn expect_return(&self, services: Vec<String>, from: Instant) {
        for service in services {
            self.returns.lock().entry(service).or_insert(from);
        }
    }

    /// Checks that every node has the data.
    pub(super) async fn agrees(&self) -> Result<()> {
        for service in &self.services {
            self.all_list(service, SERVING.1).await?;
        }
        let has_settings = |node| async move {
            let service = self.ask(node, Method::GET, "/v1/ns/service", &[("serviceName", &self.stored)]).await?;
            let has_all = ["blue", "0.25", "NONE"].iter().all(|it| service.contains(it));
            ensure!(has_all, "node {node} has lost settings of a service: {service}");
            Ok(())
        };
        try_join_all((0..self.nodes.len()).map(|node| within(SPREAD_LIMIT, move || has_settings(node)))).await.map(drop)
    }

    /// The same after a change of each service, because official nodes make a list anew only then.
    pub(super) async fn agrees_when_renewed(&self) -> Result<()> {
        for service in &self.services {
            let kind = if *service == self.stored { &PERSISTENT[..] } else { &[] };
            let visitor = [&of(service, VISITOR)[..], kind].concat();
            self.ask(0, Method::POST, INSTANCE, &visitor).await?;
            self.all_list(service, "7001 7004").await?;
            self.ask(0, Method::DELETE, INSTANCE, &visitor).await?;
        }
        self.agrees().await
    }

    /// Checks that every node tells all others of a registration, a deregistration and a publish.
    pub(super) async fn spreads(&self, name: &str) -> Result<()> {
        let at = async |(node, client): (usize, &NacosClient)| {
            let name = format!("{}-{name}-{node}", self.tag);
            let instance = Instance::kept(&name, VISITOR.0.to_owned(), VISITOR.1.parse()?, KEEP);
            client.register(&instance).await?;
            self.all_list(&name, VISITOR.1).await.with_context(|| format!("a registration on node {node}"))?;
            client.deregister(&instance).await?;
            self.all_list(&name, "").await.with_context(|| format!("a deregistration on node {node}"))?;
            // Official nodes search the tables every 30 s, which can stand in for one notice only.
            for content in ["first", "second"] {
                client.send(&client.api().publish(&name, content)?).await?;
                self.all_serve(&name, content).await.with_context(|| format!("a publish on node {node}"))?;
            }
            anyhow::Ok(client.send(&client.api().remove(&name)?).await?)
        };
        try_join_all(self.nodes.iter().enumerate().map(&at)).await.map(drop)
    }

    async fn all_serve(&self, data_id: &str, content: &str) -> Result<()> {
        within(Duration::from_micros(NOTICE_LIMIT), || async {
            for (node, client) in self.nodes.iter().enumerate() {
                let served = client.config(data_id).await.ok().flatten();
                ensure!(served.as_deref() == Some(content), "node {node} serves {served:?} instead of {content:?}");
            }
            Ok(())
        })
        .await
    }

    async fn all_list(&self, service: &str, ports: &str) -> Result<()> {
        within(SPREAD_LIMIT, || async {
            for node in 0..self.nodes.len() {
                let listed = self.listed(node, service).await?;
                ensure!(listed == ports, "node {node} lists the ports [{listed}] of {service} instead of [{ports}]");
            }
            Ok(())
        })
        .await
    }

    /// The ports of the instances in service, with `!` if one is unhealthy.
    async fn listed(&self, node: usize, service: &str) -> Result<String> {
        let list = self.ask(node, Method::GET, "/v1/ns/instance/list", &[("serviceName", service)]).await?;
        let mut hosts = serde_json::from_str::<List>(&list)?.hosts;
        if self.returns.lock().get(service).is_some_and(|from| *from <= Instant::now()) {
            hosts.retain(|host| host.port.to_string() != OFFLINE.1);
        }
        let hosts = hosts.into_iter().filter(|it| it.enabled);
        let ports: BTreeSet<_> = hosts.map(|it| format!("{}{}", it.port, if it.healthy { "" } else { "!" })).collect();
        Ok(Vec::from_iter(ports).join(" "))
    }

    async fn ask(&self, node: usize, method: Method, path: &str, query: &[(&str, &str)]) -> Result<String> {
        let client = self.nodes.get(node).context("there is no such node")?;
        let reply = client.send(&Call::new(method, client.context(), path, query, Expect::Any)?).await?;
        Ok(String::from_utf8_lossy(&reply.body).into_owned())
    }
}

/// The parameters that name an instance.
fn of(service: &str, (ip, port): Address) -> [(&str, &str); 3] {
    [("serviceName", service), ("ip", ip), ("port", port)]
}
