//! The namespace of one target: its creation, the addresses of its nodes, and its removal.

use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use tokio::time::sleep;

use super::kubectl::Kubectl;
use super::status::State;
use super::{Kubernetes, POLL, is_routed, manifest};
use crate::guard::Guard;
use crate::options::LaunchOptions;

/// Time for a service to lead to its running pod.
const ROUTE_LIMIT: Duration = Duration::from_secs(20);

/// Name of the pod and the service that test the route.
const PROBE: &str = "probe";

/// A namespace that the harness created. The guard removes it unless [`Self::remove`] did.
#[derive(Debug, Clone)]
pub(crate) struct Namespace {
    pub(super) kubectl: Kubectl,
    pub(super) kubernetes: Kubernetes,
    /// Time for pods to be scheduled, to get their images, and to start.
    start_limit: Duration,
}

impl Namespace {
    /// Creates a namespace with a random name.
    pub(crate) async fn create(kubernetes: &Kubernetes, options: &LaunchOptions, guard: &Guard) -> Result<Self> {
        let (context, name) = (kubernetes.context.clone(), format!("tandem-{:016x}", rand::random::<u64>()));
        options.progress.status(&format!("creating the namespace {name} in the context {context}"));
        guard.namespace(&context, &name);
        let kubectl = Kubectl { context, namespace: name.clone(), run: guard.run().to_owned() };
        kubectl.create(&manifest::namespace(&name)).await?;
        Ok(Self { kubectl, kubernetes: kubernetes.clone(), start_limit: options.ready_timeout })
    }

    /// Creates a service and a claim for each node. Returns the addresses of the services, which outlive pods.
    pub(crate) async fn reserve(&self, nodes: usize) -> Result<Vec<String>> {
        self.check_route().await?;
        let names = || (0..nodes).map(manifest::node_name);
        self.kubectl.create(&names().map(|it| manifest::claim(&it)).collect::<Vec<_>>()).await?;
        Ok(self.services(names().collect()).await?.iter().map(Ipv4Addr::to_string).collect())
    }

    async fn services(&self, names: Vec<String>) -> Result<Vec<Ipv4Addr>> {
        let created = self.kubectl.create(&names.iter().map(|it| manifest::service(it)).collect::<Vec<_>>()).await?;
        let address = |name: &String| {
            let service = created.iter().find(|it| it["metadata"]["name"] == name.as_str())?;
            service["spec"]["clusterIP"].as_str()?.parse().ok()
        };
        names.iter().map(address).collect::<Option<_>>().context("a service got no IPv4 address")
    }

    /// Checks that this machine reaches a pod through its service. Otherwise every node would seem to hang in its start.
    async fn check_route(&self) -> Result<()> {
        let ip = self.services(vec![PROBE.to_owned()]).await?.pop().context("a service got no address")?;
        self.kubectl.create(&[manifest::probe(PROBE, &self.kubernetes.busybox_image)]).await?;
        self.await_running(&format!("{}={PROBE}", manifest::NAME_LABEL), 1).await?;
        let began = Instant::now();
        while !is_routed(&ip.to_string()).await {
            ensure!(
                began.elapsed() < ROUTE_LIMIT,
                "this machine cannot reach the service address {ip} of a running pod; run tandem in a pod or on a node \
                 of the cluster {:?}, or route its service and pod networks to this machine",
                self.kubectl.context
            );
            sleep(POLL).await;
        }
        self.kubectl.run(&["delete", "pod,service", PROBE, "--wait=false"]).await.map(drop)
    }

    /// Waits until `count` pods with a label run, and returns their names in order.
    pub(super) async fn await_running(&self, label: &str, count: usize) -> Result<Vec<String>> {
        let began = Instant::now();
        loop {
            let list = self.kubectl.json(&["get", "pods", "--selector", label]).await?;
            let (mut running, mut why) = (Vec::new(), "no pod was created".to_owned());
            for pod in list["items"].as_array().into_iter().flatten() {
                let name = pod["metadata"]["name"].as_str().unwrap_or_default();
                match State::of(pod) {
                    State::Running => running.push(name.to_owned()),
                    State::Pending(reason) => why = format!("{name}: {reason}"),
                    State::Failed(reason) => bail!("the pod {name} is not running: {reason}"),
                }
            }
            if running.len() == count {
                running.sort();
                return Ok(running);
            }
            let (up, limit) = (running.len(), self.start_limit);
            ensure!(began.elapsed() < limit, "{up} of {count} pods are running after {} s ({why})", limit.as_secs());
            sleep(POLL).await;
        }
    }

    /// Removes the namespace with all that is in it. Waits for that, so that its pods disturb no later measurement.
    pub(crate) async fn remove(self) -> Result<()> {
        self.kubectl.run(&["delete", "namespace", &self.kubectl.namespace, "--ignore-not-found"]).await.map(drop)
    }
}

/// Asks Kubernetes to remove a namespace; for the guard process, which has no runtime and nobody to report to.
pub(crate) fn remove_namespace(context: &str, name: &str) {
    let Ok(runtime) = tokio::runtime::Builder::new_current_thread().enable_all().build() else { return };
    let kubectl = Kubectl { context: context.to_owned(), namespace: name.to_owned(), run: String::new() };
    let _ = runtime.block_on(kubectl.run(&["delete", "namespace", name, "--ignore-not-found", "--wait=false"]));
}
