//! Compares the lists of a node with the acknowledged instances.

use std::time::Duration;

use futures::StreamExt as _;
use indexmap::IndexMap;
use tandem_client::{Instance, NacosClient};
use tokio::time::Instant;

use super::Session;
use super::visibility::{VISIBLE_LIMIT, repeated};

/// Lists that are read from a node at the same time.
const READS_AT_ONCE: usize = 4;

/// Instances by service, in the order the services are to be checked.
pub(crate) type Population = IndexMap<String, Vec<Instance>>;

/// Groups instances by service, services in the order they first occur.
pub(crate) fn by_service(instances: &[Instance]) -> Population {
    let mut population = Population::new();
    for instance in instances {
        population.entry(instance.service.clone()).or_default().push(instance.clone());
    }
    population
}

/// Reads every service of `population` that is not in `seen` yet, once. Returns the services that the node does not
/// show in full, and adds the others to `seen` with the time of the read.
pub(crate) async fn incomplete(
    client: &NacosClient,
    population: &Population,
    seen: &mut IndexMap<String, Instant>,
) -> Vec<String> {
    let pending = population.iter().filter(|(service, _)| !seen.contains_key(*service));
    let checks: Vec<_> = pending.map(|(service, instances)| is_complete(client, service, instances)).collect();
    let results: Vec<_> = futures::stream::iter(checks).buffered(READS_AT_ONCE).collect().await;
    let mut late = Vec::new();
    for (service, complete) in results {
        match complete {
            Some(at) => drop(seen.insert(service, at)),
            None => late.push(service),
        }
    }
    late
}

async fn is_complete(client: &NacosClient, service: &str, instances: &[Instance]) -> (String, Option<Instant>) {
    let listing = client.list(service).await.ok();
    let shown = |listing: tandem_client::nacos::Listing| {
        let hosts: std::collections::HashSet<_> = listing.hosts.into_iter().map(|it| (it.ip, it.port)).collect();
        instances.iter().all(|it| hosts.contains(&(it.ip.clone(), it.port)))
    };
    let complete = listing.is_some_and(shown).then(Instant::now);
    (service.to_owned(), complete)
}

/// Waits until the node shows all of `population`. Returns the services that are still incomplete after
/// [`VISIBLE_LIMIT`].
pub(crate) async fn wait_complete(session: &Session<'_>, client: &NacosClient, population: &Population) -> Vec<String> {
    let (mut seen, mut late) = (IndexMap::new(), Vec::new());
    let is_complete = async || {
        late = incomplete(client, population, &mut seen).await;
        late.is_empty().then_some(())
    };
    repeated(session.stop, Instant::now(), VISIBLE_LIMIT, is_complete).await;
    late
}

/// Waits until every node counts exactly `expected` instances. If `expected` is `None`, waits until all nodes count the
/// same for a moment. Returns the count, or `None` when this does not happen within `limit` or the nodes do not count.
///
/// Equal counts alone are a weak sign: right after a mass removal each node has dropped its own share, and the shares
/// may have the same size.
pub async fn settled(session: &Session<'_>, expected: Option<u64>, limit: Duration) -> Option<u64> {
    const CALM: Duration = Duration::from_millis(500);
    let began = Instant::now();
    let mut agreed: Option<(u64, Instant)> = None;
    loop {
        let counts = futures::future::join_all(session.clients.iter().map(|it| it.metrics())).await;
        let counts: Vec<_> = counts.into_iter().map(|it| it.ok().and_then(|it| it.instance_count)).collect();
        let same = counts.windows(2).all(|it| matches!(it, [a, b] if a == b));
        match (counts.first().copied().flatten(), agreed) {
            (Some(count), _) if same && expected == Some(count) => return Some(count),
            (Some(count), Some((before, since))) if same && count == before && expected.is_none() => {
                if since.elapsed() >= CALM {
                    return Some(count);
                }
            }
            (Some(count), _) if same => agreed = Some((count, Instant::now())),
            _ => agreed = None,
        }
        if began.elapsed() >= limit || session.stop.is_cancelled() {
            return None;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Waits until the node counts at least `count` instances. Returns `None` if it does not within `limit` after `since`.
pub(crate) async fn counted(
    session: &Session<'_>,
    client: &NacosClient,
    count: u64,
    since: Instant,
    limit: Duration,
) -> Option<Instant> {
    let has_all = async || {
        let shown = client.metrics().await.ok()?.instance_count?;
        (shown >= count).then(Instant::now)
    };
    repeated(session.stop, since, limit, has_all).await
}
