//! `config-listeners`: the memory that many waiting listeners take, and how soon a change reaches those that it concerns.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use futures::future::{LocalBoxFuture, try_join_all};
use tandem_client::simulated::Listener;
use tandem_client::{Api, NacosClient, Protocol};
use tandem_results::experiments::About;
use tandem_results::experiments::listeners::{CONCERNED, COUNT, MEMORY, TOLD};
use tandem_results::stats::Round;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::notify::shares_configurations;
use super::{LIMIT, place, publish};
use crate::{Done, Experiment, NotMeasured, Observation, Session, bulk};

/// One listener of this many waits for the configuration that is changed first.
const FEW_AMONG: usize = 1000;

/// Like an application with several configurations, each listener also waits for so many that never appear.
const FURTHER_CONFIGS: usize = 9;

/// The number of applications. The listeners of one application wait for the same further configurations.
const APPLICATIONS: usize = 500;

/// Connections that are opened at the same time.
const AT_ONCE: usize = 100;

/// How long all listeners wait before the memory is read.
const SETTLE_TIME: Duration = Duration::from_secs(2);

/// The content that the listeners know, and the one that replaces it.
const KNOWN: &str = "1";
const CHANGED: &str = "2";

/// Has so many listeners wait at a cluster, spread evenly over its nodes.
#[derive(Debug, Clone, Copy)]
pub struct Held(pub usize);

impl Experiment for Held {
    fn about(&self) -> &'static About {
        &TOLD
    }

    fn length(&self, _has_timers: bool) -> Duration {
        Duration::from_secs(10)
    }

    fn run<'a>(&'a self, session: &'a Session<'_>) -> LocalBoxFuture<'a, Result<Done>> {
        Box::pin(async move {
            ensure!(shares_configurations(session.cluster), NotMeasured::NoSharedConfigurations);
            // The HTTP client keeps a second descriptor of each socket, to abort a request.
            let files_each = if session.api().protocol == Protocol::Grpc { 1 } else { 2 };
            let count = self.0;
            let files = count * files_each;
            let has_files = bulk::allow_connections(files).is_ok();
            ensure!(has_files, "{count} listeners need more than {files} open files; raise the limit (ulimit -Hn)");
            let ids = ["few", "others"].map(|name| format!("{}-{}-{name}", session.tag, TOLD.name));
            let rows = session.stop.run_until_cancelled(measure(session, &ids, count)).await;
            let rows = rows.context("the run was interrupted").flatten();
            Ok(bulk::remove_all(session, |api: &Api, id: &String| api.remove(id), &ids, rows).await?.into())
        })
    }
}

async fn measure(session: &Session<'_>, ids: &[String; 2], count: usize) -> Result<Vec<Observation>> {
    place(session, ids, KNOWN).await?;
    let memory = || session.cluster.rss_bytes().into_iter().reduce(u64::saturating_add);
    let memory_before = memory();

    let [few_id, others_id] = ids;
    let few_count = count.div_ceil(FEW_AMONG);
    let few = Waiting::open(session.clients, few_id, few_count).await?;
    let others = Waiting::open(session.clients, others_id, count - few_count).await?;
    sleep(SETTLE_TIME).await;

    let mut rows = Vec::new();
    if let Some((before, now)) = memory_before.zip(memory()) {
        rows.push(Observation::new(MEMORY.name, "bytes", Round::of([now.saturating_sub(before) as f64])));
    }
    let writer = session.clients.first().context("the cluster has no nodes")?;
    for (concerned, waiting) in [("a few", few), ("all others", others)] {
        if !waiting.listeners.is_empty() {
            let mut row = Observation::new(TOLD.name, "ms", Round::new()).with(CONCERNED, concerned);
            row.record(Some(waiting.change(writer).await?));
            rows.push(row);
        }
    }
    Ok(rows.into_iter().map(|row| row.with(COUNT, count.to_string())).collect())
}

/// The listeners of one configuration.
struct Waiting<'a> {
    data_id: &'a str,
    /// Each task ends with the moment at which its listener was told of a change.
    listeners: JoinSet<Result<Instant>>,
}

impl<'a> Waiting<'a> {
    async fn open(nodes: &[Arc<NacosClient>], data_id: &'a str, count: usize) -> Result<Self> {
        let mut listeners = JoinSet::new();
        let places: Vec<&Arc<NacosClient>> = nodes.iter().cycle().take(count).collect();
        for batch in places.chunks(AT_ONCE) {
            for mut listener in try_join_all(batch.iter().map(|node| Listener::open(Arc::clone(node)))).await? {
                let application = listeners.len() % APPLICATIONS;
                let further = |number| format!("tandem-absent-{application}.{number}");
                listener.absent_configs = (0..FURTHER_CONFIGS).map(further).collect();
                let data_id = data_id.to_owned();
                listeners.spawn(async move {
                    listener.changed(&data_id, Some(KNOWN)).await?;
                    Ok(Instant::now())
                });
            }
            // These reads queue behind the requests of the batch, in a rate limit and at the nodes.
            tokio::task::yield_now().await;
            try_join_all(nodes.iter().map(|node| node.config(data_id))).await?;
        }
        Ok(Self { data_id, listeners })
    }

    /// Changes the configuration, and returns the time until the last listener was told.
    async fn change(mut self, writer: &NacosClient) -> Result<Duration> {
        if let Some(ended) = self.listeners.try_join_next() {
            ended?.context("a listener could not start waiting")?;
            anyhow::bail!("a node responded to a listener before the publish");
        }
        let begun = Instant::now();
        publish(writer, self.data_id, CHANGED).await?;
        let mut last = begun;
        loop {
            let untold = self.listeners.len();
            let next = timeout(LIMIT, self.listeners.join_next()).await;
            match next.ok().with_context(|| format!("{untold} listeners were not notified of a publish"))? {
                Some(told) => last = last.max(told?.context("a listener failed")?),
                None => return Ok(last - begun),
            }
        }
    }
}
