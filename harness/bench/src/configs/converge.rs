//! `config-agreement`: publishes from all nodes at once, then waits until all serve the same contents and history.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use futures::future::{LocalBoxFuture, try_join_all};
use futures::{StreamExt as _, TryStreamExt as _};
use tandem_client::api::GROUP;
use tandem_client::{Api, Call, NacosClient};
use tandem_results::experiments::About;
use tandem_results::experiments::converge::ABOUT;
use tandem_results::stats::Round;
use tokio::time::Instant;

use super::{publish, until};
use crate::{Done, Experiment, Observation, Session, bulk};

/// Publishes, and the configurations among which they are spread.
const WRITES: usize = 500;
const WRITTEN: usize = 20;

/// Publishes that are under way at the same time.
const AT_ONCE: usize = 12;

/// Concurrent publishes at all nodes.
#[derive(Debug, Clone, Copy)]
pub struct Converge;

impl Experiment for Converge {
    fn about(&self) -> &'static About {
        &ABOUT
    }

    fn length(&self, _has_timers: bool) -> Duration {
        Duration::from_secs(5)
    }

    fn run<'a>(&'a self, session: &'a Session<'_>) -> LocalBoxFuture<'a, Result<Done>> {
        Box::pin(async move {
            let ids = data_ids(&format!("{}-", session.tag));
            let took = measure(session.clients, &ids, || session.stop.is_cancelled()).await;
            let rows = took.map(|it| vec![Observation::new(ABOUT.name, "ms", Round::of([it.as_secs_f64() * 1000.0]))]);
            Ok(bulk::remove_all(session, |api: &Api, id: &String| api.remove(id), &ids, rows).await?.into())
        })
    }
}

fn data_ids(prefix: &str) -> Vec<String> {
    (0..WRITTEN).map(|number| format!("{prefix}many{number}")).collect()
}

async fn measure(nodes: &[Arc<NacosClient>], ids: &[String], is_stopped: impl Fn() -> bool) -> Result<Duration> {
    // Official nodes answer 500 to the loser of two concurrent creations.
    for (node, id) in nodes.iter().cycle().zip(ids) {
        publish(node, id, "first").await?;
    }
    let writes = (0..WRITES).take_while(|_| !is_stopped()).zip(nodes.iter().cycle().zip(ids.iter().cycle()));
    let writes = writes.map(|(number, (node, id))| async move { publish(node, id, &number.to_string()).await });
    futures::stream::iter(writes).buffer_unordered(AT_ONCE).try_collect::<()>().await?;
    anyhow::ensure!(!is_stopped(), "the run was interrupted");
    let written = Instant::now();
    for id in ids {
        until(id, async || compare(nodes, id).await.map(|()| true)).await?;
    }
    Ok(written.elapsed())
}

/// Fails with the first place where a node shows something else of a configuration than the first node.
async fn compare(nodes: &[Arc<NacosClient>], id: &str) -> Result<()> {
    let shown = try_join_all(nodes.iter().map(|node| shown(node, id))).await?;
    for (node, views) in nodes.iter().zip(&shown) {
        for ((view, first), other) in ["content", "details", "history"].iter().zip(&shown[0]).zip(views) {
            let [first, other] = [first, other].map(|it| it.as_deref());
            anyhow::ensure!(
                first == other,
                "the nodes disagree about the {view} of {id}: {} has {:?}, and {} has {:?}",
                nodes[0].address(),
                around_difference(first, other),
                node.address(),
                around_difference(other, first)
            );
        }
    }
    Ok(())
}

/// The part of a text in which it begins to differ from another.
fn around_difference(text: Option<&str>, other: Option<&str>) -> String {
    const MARGIN: usize = 40;
    let Some(text) = text else { return "nothing".to_owned() };
    let same = text.chars().zip(other.unwrap_or_default().chars()).take_while(|(left, right)| left == right).count();
    text.chars().skip(same.saturating_sub(MARGIN)).take(2 * MARGIN).collect()
}

/// The content of a configuration at a node, then its details and its history. Nacos 3 has no such requests in HTTP v1.
async fn shown(node: &NacosClient, id: &str) -> Result<Vec<Option<String>>> {
    let mut shown = vec![node.config(id).await?];
    for (path, view) in [("/v1/cs/configs", ("show", "all")), ("/v1/cs/history", ("search", "accurate"))] {
        let query = [view, ("dataId", id), ("group", GROUP), ("tenant", &node.api().namespace)];
        let reply = node.send(&Call::get(node.context(), path, &query)?.with_any_status()).await?;
        anyhow::ensure!(reply.status < 500, "{} responded with status {} to {path}", node.address(), reply.status);
        shown.push((reply.status == 200).then(|| String::from_utf8_lossy(&reply.body).into_owned()));
    }
    Ok(shown)
}
