//! Observers of scripted instances. Each records a [`Sight`] whenever its node shows an instance differently than before.

use std::collections::HashMap;
use std::time::Duration;

use anyhow::{Context as _, Result};
use parking_lot::Mutex;
use serde::Deserialize;
use tokio::time::{Instant, sleep};

use super::{Awaited, Player};
use crate::client::NacosClient;
use crate::client::call::Expect;
use crate::history::Us;
use crate::history::updates::{ListedInstance, Sight};
use crate::workload::PushSocket;
use crate::workload::replicas::content::{InstanceKey, Metadata, Registered, Served, metadata_text};
use crate::workload::replicas::differ::Wanted;
use crate::workload::replicas::read::Reader;

/// Pause before a subscription is renewed; it lasts ten seconds.
const SUBSCRIBE_AGAIN: Duration = Duration::from_secs(4);

/// Pause of a script between two looks at the latest sights.
const RECHECK: Duration = Duration::from_millis(20);

/// An observer at one node.
#[derive(Debug)]
pub(crate) struct Watch {
    pub(crate) node: usize,
    pub(crate) source: Source,
}

/// How an observer learns of instances. A service is named without its group, which is the default one.
#[derive(Debug)]
pub(crate) enum Source {
    /// It reads the records of all scripts at once, every 25 ms. The names of their services contain `part`.
    Catalog { namespace: String, part: String },
    /// It reads the records in a service over gRPC, every 100 ms.
    List(String),
    /// It reads the true health in a service, every 50 ms. A list hides unhealthy instances when all are unhealthy
    /// (`compat/spec/health-and-push.md` §7.1).
    Statuses(String),
    /// It subscribes to a service over UDP.
    Pushes(String),
}

/// The instances in a response, by `ip:port`.
type Listed = HashMap<String, ListedInstance>;

/// The latest sights, by script, node, and whether they were pushed.
#[derive(Debug, Default)]
pub(super) struct Latest(Mutex<HashMap<(usize, usize, bool), Option<ListedInstance>>>);

impl Latest {
    /// Waits until the observers show a state. The error says what one of them shows instead.
    pub(super) async fn until_shown(
        &self,
        script: usize,
        awaited: &Awaited,
        state: Option<&Wanted>,
    ) -> Result<(), String> {
        let end = Instant::now() + awaited.limit;
        let kinds: &[bool] = if awaited.has_pushes { &[false, true] } else { &[false] };
        loop {
            let observers = awaited.nodes.clone().flat_map(|node| kinds.iter().map(move |kind| (script, node, *kind)));
            let mut sights = observers.map(|key| (key.1, self.0.lock().get(&key).cloned().flatten()));
            let Some((node, listed)) = sights.find(|(_, listed)| !shows(listed.as_ref(), state)) else { return Ok(()) };
            if Instant::now() >= end {
                let health = |it: &ListedInstance| if it.is_healthy { "healthy" } else { "unhealthy" };
                let text = |it: ListedInstance| format!("{} {}", health(&it), it.record.as_deref().unwrap_or_default());
                let shown = listed.map_or_else(|| "absent".to_owned(), text);
                return Err(format!(
                    "not right at node {node} after {} s: {}",
                    awaited.limit.as_secs(),
                    shown.trim_end()
                ));
            }
            sleep(RECHECK).await;
        }
    }
}

/// Whether a sight shows a state, as far as it can tell.
pub(crate) fn shows(listed: Option<&ListedInstance>, state: Option<&Wanted>) -> bool {
    let Some((listed, Wanted { weight, enabled, healthy, metadata })) = listed.zip(state) else {
        return listed.is_none() && state.is_none();
    };
    listed.is_healthy == *healthy && listed.record.as_ref().is_none_or(|it| *it == record(*weight, *enabled, metadata))
}

fn record(weight: f64, enabled: bool, metadata: &Metadata) -> String {
    format!("weight {weight}, enabled {enabled}, {}", metadata_text(metadata))
}

impl Player<'_> {
    pub(super) async fn watch(&self, watch: &Watch) {
        let Some(client) = self.clients.get(watch.node) else { return };
        let covered = self.covered_by(&watch.source);
        let pause = match &watch.source {
            Source::Catalog { .. } => 25,
            Source::Statuses(_) => 50,
            Source::List(_) => 100,
            Source::Pushes(service) => return self.listen(watch, &covered, client, service).await,
        };
        let mut not_before = 0;
        loop {
            let sent = self.now();
            // A failed read widens the time in which the next change may have happened.
            if let Ok(listed) = self.read(watch).await {
                self.note(watch, &covered, &listed, not_before);
                not_before = sent;
            }
            sleep(Duration::from_millis(pause)).await;
        }
    }

    async fn read(&self, watch: &Watch) -> Result<Listed> {
        let client = self.clients.get(watch.node).context("there is no such node")?;
        let services = match &watch.source {
            Source::Catalog { namespace, part } => {
                Reader(client.clone()).registry(namespace, part).await?.into_values().collect()
            }
            Source::List(service) => vec![listed_by_grpc(client, service).await?],
            Source::Statuses(service) | Source::Pushes(service) => {
                let statuses = client.statuses(service).await?.ips;
                let all = statuses.iter().filter_map(|it| it.rsplit_once('_'));
                return Ok(all
                    .map(|(address, healthy)| (address.to_owned(), with_health(healthy == "true")))
                    .collect());
            }
        };
        let listed = |(key, it): (InstanceKey, Served)| {
            let record = Some(record(it.weight, it.enabled, &it.metadata));
            (format!("{}:{}", key.ip, key.port), ListedInstance { is_healthy: it.healthy, record })
        };
        Ok(services.into_iter().flat_map(|it| it.instances).map(listed).collect())
    }

    async fn listen(&self, watch: &Watch, covered: &[(usize, String)], client: &NacosClient, service: &str) {
        let complain = |error: anyhow::Error| self.history.lock().unwatched.push(format!("{error:#}"));
        let Ok(socket) = PushSocket::open(client.address()).await.map_err(complain) else { return };
        loop {
            socket.subscribe(client, service).await.unwrap_or_else(complain);
            let until = Instant::now() + SUBSCRIBE_AGAIN;
            while let Some(pushed) = socket.next(until.saturating_duration_since(Instant::now())).await {
                let hosts = pushed.listing.hosts.iter();
                let listed = hosts.map(|it| (format!("{}:{}", it.ip, it.port), with_health(it.healthy))).collect();
                self.note(watch, covered, &listed, self.now());
            }
        }
    }

    /// The scripts that a source shows, each with its `ip:port`.
    fn covered_by(&self, source: &Source) -> Vec<(usize, String)> {
        let subjects = self.scripts.iter().map(|it| &it.subject).enumerate();
        let covered = subjects.filter(|(_, subject)| match source {
            Source::Catalog { .. } => true,
            Source::List(service) | Source::Statuses(service) | Source::Pushes(service) => subject.names().1 == service,
        });
        covered.map(|(script, it)| (script, format!("{}:{}", it.instance.ip, it.instance.port))).collect()
    }

    /// Records the changes in a response.
    fn note(&self, Watch { node, source }: &Watch, covered: &[(usize, String)], listed: &Listed, not_before: Us) {
        let (seen, is_pushed) = (self.now(), matches!(source, Source::Pushes(_)));
        let mut latest = self.latest.0.lock();
        for &(script, ref address) in covered {
            let listed = listed.get(address).cloned();
            if latest.insert((script, *node, is_pushed), listed.clone()).as_ref() != Some(&listed) {
                self.history.lock().sights.push(Sight { script, node: *node, is_pushed, not_before, seen, listed });
            }
        }
    }
}

fn with_health(is_healthy: bool) -> ListedInstance {
    ListedInstance { is_healthy, record: None }
}

/// The instances of a service as a gRPC client gets them.
pub(crate) async fn listed_by_grpc(client: &NacosClient, service: &str) -> Result<Registered> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct QueryResponse {
        service_info: ServiceInfo,
    }
    #[derive(Deserialize)]
    struct ServiceInfo {
        hosts: Vec<Host>,
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Host {
        ip: String,
        port: i64,
        cluster_name: String,
        weight: f64,
        enabled: bool,
        healthy: bool,
        #[serde(default)]
        metadata: Metadata,
    }
    let reply = client.send(&client.api().list(service, Expect::Any)?).await?;
    let hosts = serde_json::from_slice::<QueryResponse>(&reply.body)?.service_info.hosts;
    let entry = |Host { ip, port, cluster_name, weight, enabled, healthy, metadata }| {
        (InstanceKey { ip, port, cluster: cluster_name }, Served { weight, enabled, healthy, metadata })
    };
    Ok(Registered { instances: hosts.into_iter().map(entry).collect(), ..Registered::default() })
}
