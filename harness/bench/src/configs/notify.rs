//! `config-notify`: the time from the start of a publish until a listener at every node is told.
//!
//! The nodes take turns as the writer. The row without a variant is the slowest node of each sample. Two rows separate
//! the written node from the others, and a mixed cluster also gets one row per direction.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use futures::future::{LocalBoxFuture, try_join_all};
use rand::RngExt as _;
use rand::rngs::StdRng;
use tandem_client::simulated::{Listener, Notice};
use tandem_client::{Api, NacosClient};
use tandem_results::experiments::About;
use tandem_results::experiments::notify::{ABOUT, ELSEWHERE, NAME};
use tandem_results::stats::Round;
use tandem_targets::nacos::is_naming_only;
use tandem_targets::{Cluster, Node, NodeKind};
use tokio::time::{Instant, sleep, timeout};

use super::{LIMIT, publish, until_served};
use crate::{Done, Experiment, NotMeasured, Observation, Session, bulk, is_mixed};

/// Measures so many publishes at each node in a round.
#[derive(Debug, Clone, Copy)]
pub struct Notify(pub usize);

impl Experiment for Notify {
    fn about(&self) -> &'static About {
        &ABOUT
    }

    fn length(&self, _has_timers: bool) -> Duration {
        let nodes = 3;
        Duration::from_millis(350) * nodes * self.0 as u32
    }

    fn run<'a>(&'a self, session: &'a Session<'_>) -> LocalBoxFuture<'a, Result<Done>> {
        Box::pin(async move {
            ensure!(shares_configurations(session.cluster), NotMeasured::NoSharedConfigurations);
            let (id, planned) = (format!("{}-{NAME}", session.tag), self.0 * session.clients.len());
            let mut note = None;
            let goes_on = |done| {
                session.show(NAME, done, planned);
                note = session.cut_short(done, planned);
                note.is_none()
            };
            let samples = measure(session.clients, &id, planned, session.random(NAME), goes_on).await;
            let rows = samples.map(|samples| rows(&session.cluster.nodes, &samples, note));
            Ok(bulk::remove_all(session, |api: &Api, id: &String| api.remove(id), &[id], rows).await?.into())
        })
    }
}

/// Tandem nodes take no part in the embedded storage of official ones.
pub(super) fn shares_configurations(cluster: &Cluster) -> bool {
    let has_none = cluster.nodes.iter().any(|node| node.kind == NodeKind::Nacos && is_naming_only(&node.version));
    !has_none && (!is_mixed(&cluster.nodes) || cluster.database_pid().is_some())
}

/// The node that took a publish, and the time until the listener of each node was told.
type Sample = (usize, Vec<Duration>);

async fn measure(
    nodes: &[Arc<NacosClient>],
    id: &str,
    planned: usize,
    mut random: StdRng,
    mut goes_on: impl FnMut(usize) -> bool,
) -> Result<Vec<Sample>> {
    let mut listeners = try_join_all(nodes.iter().cloned().map(Listener::open)).await?;
    publish(nodes.first().context("the cluster has no nodes")?, id, "0").await?;
    let mut samples = Vec::new();
    for (writer, client) in nodes.iter().enumerate().cycle().take(planned) {
        if !goes_on(samples.len()) {
            break;
        }
        let [known, next] = [0, 1].map(|it| (samples.len() + it).to_string());
        try_join_all(nodes.iter().map(|it| until_served(it, id, &known))).await?;
        // Official nodes look for changes every 100 ms, so publishes fall on all moments of that period.
        let (pause, begun) = (Duration::from_millis(random.random_range(200..300)), Cell::new(None));
        let publication = async {
            sleep(pause).await;
            begun.set(Some(Instant::now()));
            publish(client, id, &next).await
        };
        // Both run to their end, so that no publish is under way when the configuration is removed.
        let told = try_join_all(listeners.iter_mut().map(|listener| told(listener, id, &known, &begun)));
        let (told, published) = tokio::join!(told, publication);
        published?;
        samples.push((writer, told?));
    }
    Ok(samples)
}

/// The time from the publish until the listener is told that the known content has changed.
async fn told(listener: &mut Listener, id: &str, known: &str, published: &Cell<Option<Instant>>) -> Result<Duration> {
    loop {
        let notice = timeout(LIMIT, listener.changed(id, Some(known))).await;
        let notice = notice.ok().context("a node did not notify its listener")??;
        if let Some(sent) = published.get() {
            return Ok(sent.elapsed());
        }
        // An earlier change may be pushed twice.
        ensure!(notice != Notice::Answered, "a node responded to a listener before the publish");
    }
}

fn rows(nodes: &[Node], samples: &[Sample], note: Option<String>) -> Vec<Observation> {
    let row = || Observation::new(NAME, "ms", Round::new());
    let (mut whole, mut others) = (row(), row().with(ELSEWHERE.0, ELSEWHERE.1));
    let mut own = row().with(ELSEWHERE.0, "on the node written to");
    whole.notes.extend(note);
    for (writer, told) in samples {
        whole.record(told.iter().max().copied());
        for (node, took) in told.iter().enumerate() {
            if node == *writer { &mut own } else { &mut others }.record(Some(*took));
        }
    }
    let directions = by_direction(nodes, samples).into_iter().filter(|it| is_mixed(nodes) && it.0.contains('→'));
    let directions = directions.map(|(name, values)| Observation { values, ..row() }.with("direction", name));
    let split = [own, others].into_iter().filter(|_| nodes.len() > 1);
    std::iter::once(whole).chain(split).chain(directions).collect()
}

fn by_direction(nodes: &[Node], samples: &[Sample]) -> BTreeMap<String, Round> {
    let kind = |node: usize| nodes.get(node).map_or("", |it| it.kind.name());
    let mut found: BTreeMap<String, Round> = BTreeMap::new();
    for (writer, told) in samples {
        for (node, took) in told.iter().enumerate() {
            let to = if node == *writer { ", same node".to_owned() } else { format!("→{}", kind(node)) };
            found.entry(format!("{}{to}", kind(*writer))).or_default().record_duration(*took);
        }
    }
    found
}
