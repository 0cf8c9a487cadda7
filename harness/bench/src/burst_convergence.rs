//! `burst-convergence`: sends thousands of registrations as fast as the acknowledgements come, over connections spread
//! over all nodes. It measures the time from the last acknowledgement until every node shows all instances.
//!
//! # How convergence is read without disturbing it
//! Reading 500 lists takes longer than a fast cluster needs to converge, so the lists cannot be the clock. The clock is
//! `operator/metrics`: one small answer per read and node, paused as in [`visibility`](super::visibility). Before the
//! burst every node must count the same number of instances. Nothing else writes, and the burst only adds instances. So
//! a node whose count has grown by the number of acknowledged registrations holds all of them. Only then is every list
//! of every node read in full. This proves the count and does not affect the measured time. If a service is incomplete
//! at that point, the count is worthless: the node's time becomes the moment at which the last such service was first
//! seen complete, and a note says so. If nodes do not count (or not alike), all times come from the lists. The lists
//! written last are then read first, and a note says that the figure includes the time of reading.
//!
//! A second row counts from the first request, so a server that acknowledges late cannot look fast in it.

use std::time::Duration;

use anyhow::{Result, ensure};
use futures::future::{LocalBoxFuture, join_all};
use indexmap::IndexMap;
use rand::seq::SliceRandom as _;
use tandem_client::{Api, Instance, NacosClient};
use tandem_results::experiments::About;
use tandem_results::experiments::burst::{ABOUT, COUNTER_WAS_EARLY, NAME, SIZE, TIMED_BY_LISTS};
use tandem_results::stats::Round;
use tokio::time::Instant;

use super::census::{Population, counted, incomplete, settled};
use super::{Done, Experiment, NotMeasured, Observation, Session, bulk, keep_first};

/// A burst that is not visible in full after this long is an error.
const CONVERGENCE_LIMIT: Duration = Duration::from_secs(30);

/// Minimum time for a burst. With less, it would delay all later steps.
const TIME_MIN: Duration = Duration::from_secs(10);

/// Time the nodes have to agree on their instance count before the burst.
const SETTLE_LIMIT: Duration = Duration::from_secs(8);

/// The size of a burst.
#[derive(Debug, Clone, Copy)]
pub struct Burst {
    /// Number of registrations.
    pub instances: usize,
    /// Number of services the instances belong to.
    pub services: usize,
    /// Number of connections over all nodes.
    pub connections: usize,
}

impl Experiment for Burst {
    fn about(&self) -> &'static About {
        &ABOUT
    }

    fn length(&self, has_timers: bool) -> Duration {
        Duration::from_secs(if has_timers { 6 } else { 1 })
    }

    fn run<'a>(&'a self, session: &'a Session<'_>) -> LocalBoxFuture<'a, Result<Done>> {
        Box::pin(run(session, *self))
    }
}

/// Runs one burst. If the servers outlive the run, all registered instances are deregistered again, even after an
/// error. Otherwise they stay, because the clean-up would take as long as the burst.
async fn run(session: &Session<'_>, burst: Burst) -> Result<Done> {
    let left = session.deadline.saturating_duration_since(Instant::now());
    ensure!(left >= TIME_MIN, NotMeasured::NoTime);
    let mut instances: Vec<Instance> = (0..burst.instances)
        .map(|it| session.instance(&format!("{}-burst-{}", session.tag, it % burst.services.max(1)), it))
        .collect();
    instances.shuffle(&mut session.random(NAME));
    let observations = measure(session, burst, &instances).await;
    if !session.outlives_the_run {
        let observations = observations?;
        let clean = observations.iter().all(|it| it.errors == 0);
        let left_behind = clean.then_some(instances.len() as u64);
        return Ok(Done { observations, left_behind });
    }
    Ok(bulk::remove_all(session, Api::deregister, &instances, observations).await?.into())
}

async fn measure(session: &Session<'_>, burst: Burst, instances: &[Instance]) -> Result<Vec<Observation>> {
    let before = settled(session, session.resident, SETTLE_LIMIT).await;
    let calls = instances.iter().map(|it| session.api().register(it, 1)).collect::<Result<Vec<_>, _>>()?;
    let sent = bulk::send_all(session, calls.into(), burst.connections).await?;
    ensure!(sent.acked.contains(&true), "no registration succeeded: {}", sent.first_error());
    let acked: Vec<_> = instances.iter().zip(&sent.acked).filter(|(_, acked)| **acked).map(|(it, _)| it).collect();
    // A failed registration may have been applied all the same, and the nodes would count it.
    let target = before.filter(|_| sent.failed == 0).map(|it| it + acked.len() as u64);
    let population = last_written_first(&acked);
    let seen = join_all(session.clients.iter().map(|it| converge(session, it, &population, target, sent.last_ack)));

    let (mut latest, mut errors, mut notes) = (Some(sent.last_ack), sent.failed, Vec::new());
    for (client, outcome) in session.clients.iter().zip(seen.await) {
        if let Some(mut note) = outcome.note {
            // A note on the method is the same for all rounds and nodes, so that a report shows it once.
            if outcome.complete.is_none() {
                note = format!("round {}: {}: {note}", session.round + 1, client.address());
            }
            if !notes.contains(&note) {
                keep_first(&mut notes, note);
            }
        }
        latest = latest.zip(outcome.complete).map(|(a, b)| a.max(b));
    }
    if sent.failed > 0 {
        keep_first(&mut notes, format!("{} registrations failed: {}", sent.failed, sent.first_error()));
    }
    let Burst { instances, services, connections } = burst;
    notes.push(format!("{SIZE}{instances} registrations in {services} services, over {connections} connections"));
    let (mut after_ack, mut after_start) = (Round::new(), Round::new());
    match latest {
        Some(at) => {
            after_ack.record_duration(at.duration_since(sent.last_ack));
            after_start.record_duration(at.duration_since(sent.began));
        }
        None => errors += 1,
    }
    let rows = [
        Observation::new(NAME, "ms", after_ack),
        Observation::new(NAME, "ms", after_start).with("from", "first request"),
    ];
    Ok(rows.into_iter().map(|it| Observation { errors, notes: notes.clone(), ..it }).collect())
}

/// Services with their instances, the service that was written last first, because it is the most likely to be missing.
fn last_written_first(instances: &[&Instance]) -> Population {
    let mut population = Population::new();
    for instance in instances.iter().rev() {
        population.entry(instance.service.clone()).or_default().push((*instance).clone());
    }
    population
}

/// The convergence of one node.
struct Convergence {
    /// When the node showed all instances; `None` if it did not in time.
    complete: Option<Instant>,
    note: Option<String>,
}

async fn converge(
    session: &Session<'_>,
    client: &NacosClient,
    population: &Population,
    count: Option<u64>,
    since: Instant,
) -> Convergence {
    let by_count = match count {
        Some(count) => counted(session, client, count, since, CONVERGENCE_LIMIT).await,
        None => None,
    };
    let mut seen = IndexMap::new();
    let mut late = incomplete(client, population, &mut seen).await;
    if let (Some(at), true) = (by_count, late.is_empty()) {
        return Convergence { complete: Some(at), note: None };
    }
    while !late.is_empty() && since.elapsed() < CONVERGENCE_LIMIT && !session.stop.is_cancelled() {
        tokio::time::sleep(Duration::from_millis(1)).await;
        late = incomplete(client, population, &mut seen).await;
    }
    let note = match by_count {
        _ if !late.is_empty() => format!("{} of {} services stayed incomplete", late.len(), population.len()),
        Some(_) => COUNTER_WAS_EARLY.to_owned(),
        None => TIMED_BY_LISTS.to_owned(),
    };
    let complete = late.is_empty().then(|| seen.values().max().copied()).flatten();
    Convergence { complete, note: Some(note) }
}
