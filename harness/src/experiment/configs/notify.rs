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
use md5::{Digest as _, Md5};
use rand::RngExt as _;
use rand::rngs::StdRng;
use tokio::time::{Instant, sleep, timeout};

use super::{LIMIT, publish, until_served};
use crate::client::grpc::Stream;
use crate::client::{Api, Connection, NacosClient, Protocol};
use crate::cluster::Node;
use crate::experiment::about::About;
use crate::experiment::{Done, Experiment, Observation, Session, bulk, is_mixed};
use crate::results::stats::Round;

/// Name in the record.
pub(crate) const NAME: &str = "config-notify";

/// The variant of the row with the listeners at the nodes that were not written to.
pub(crate) const ELSEWHERE: (&str, &str) = ("listener", "on another node");

/// Texts of the report.
pub(crate) const ABOUT: About = About {
    name: NAME,
    title: "Notification of listeners",
    does: "notifies the listeners of a configuration in",
    method: "A listener of every node waits for a configuration: over its connection with gRPC, by a long poll with \
        HTTP. The clock starts when a publish is sent, and stops when the listener is told of the change.",
    ..About::TIME
};

/// Measures so many publishes at each node in a round.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Notify(pub usize);

impl Experiment for Notify {
    fn about(&self) -> &'static About {
        &ABOUT
    }

    fn run<'a>(&'a self, session: &'a Session<'_>) -> LocalBoxFuture<'a, Result<Done>> {
        Box::pin(async move {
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

/// The node that took a publish, and the time until the listener of each node was told.
type Sample = (usize, Vec<Duration>);

async fn measure(
    nodes: &[Arc<NacosClient>],
    id: &str,
    planned: usize,
    mut random: StdRng,
    mut goes_on: impl FnMut(usize) -> bool,
) -> Result<Vec<Sample>> {
    let mut listeners = try_join_all(nodes.iter().map(|it| Listener::open(it))).await?;
    publish(nodes.first().context("a cluster without nodes")?, id, "0").await?;
    let mut samples = Vec::new();
    for (writer, client) in nodes.iter().enumerate().cycle().take(planned) {
        if !goes_on(samples.len()) {
            break;
        }
        let [known, next] = [0, 1].map(|it| (samples.len() + it).to_string());
        try_join_all(nodes.iter().map(|it| until_served(it, id, &known))).await?;
        let md5: String = Md5::digest(&known).iter().map(|byte| format!("{byte:02x}")).collect();
        // Official nodes look for changes every 100 ms, so publishes fall on all moments of that period.
        let (pause, begun) = (Duration::from_millis(random.random_range(200..300)), Cell::new(None));
        let publication = async {
            sleep(pause).await;
            begun.set(Some(Instant::now()));
            publish(client, id, &next).await
        };
        // Both run to their end, so that no publish is under way when the configuration is removed.
        let told = try_join_all(listeners.iter_mut().map(|it| it.told(id, &md5, &begun)));
        let (told, published) = tokio::join!(told, publication);
        published?;
        samples.push((writer, told?));
    }
    Ok(samples)
}

/// A listener at a node, with its own connection if it speaks gRPC.
struct Listener<'a>(&'a NacosClient, Option<(Connection, Stream)>);

impl<'a> Listener<'a> {
    async fn open(node: &'a NacosClient) -> Result<Self> {
        Ok(Self(node, if node.api().protocol == Protocol::Grpc { Some(node.connect().await?) } else { None }))
    }

    /// The time from `begun` until the node tells of a change of the content with this sum.
    async fn told(&mut self, id: &str, md5: &str, begun: &Cell<Option<Instant>>) -> Result<Duration> {
        let (address, listen) = (self.0.address(), self.0.api().listen(id, md5)?);
        let names_it = |body: &[u8]| String::from_utf8_lossy(body).contains(id);
        match &mut self.1 {
            None => {
                let reply = self.0.send_within(&listen, LIMIT).await?;
                ensure!(names_it(&reply.body), "{address} ended a long poll without the change");
            }
            Some((connection, stream)) => {
                let mut is_told = names_it(&connection.send(&listen, LIMIT).await?.body);
                while !is_told {
                    let pushed = timeout(LIMIT, stream.next()).await.ok().flatten();
                    let pushed = pushed.with_context(|| format!("{address} did not notify its listener"))?;
                    // An earlier change may be pushed twice.
                    is_told = names_it(&pushed.json) && begun.get().is_some();
                }
            }
        }
        Ok(begun.get().with_context(|| format!("{address} answered a listener before the publish"))?.elapsed())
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
