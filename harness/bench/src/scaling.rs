//! `scaling`: what an operation costs against the size of the data.
//!
//! Each round measures one curve, at a cluster that has just started:
//!
//! | round | services | instances per service |
//! |---|---|---|
//! | 1 | 100 | 10 |
//! | 2 | 10 | 1, 10, 100, … |
//! | 3 | 1, 10, 100, … | 1 |
//!
//! The point of the first round serves to compare clusters with different numbers of nodes. At each point, registrations,
//! heartbeats and list queries are sent one after the other, each as in [`load`]: after a warm-up at a low rate for the
//! latency, then as fast as possible for the processor time per call. A curve ends early when its time is used up.

use std::time::Duration;

use anyhow::{Result, ensure};
use futures::future::LocalBoxFuture;
use tandem_client::call::Expect;
use tandem_client::{Api, Call, Instance, Protocol};
use tandem_results::experiments::About;
use tandem_results::experiments::load::{MEASURE, PROCESSOR_TIME_OF, SERVERS};
use tandem_results::experiments::scaling::{BEAT, LIST, MEMORY, REGISTER, TRAFFIC};
use tandem_results::stats::Round;
use tokio::time::{Instant, sleep_until};

use super::load::{self, LoadPlan, open_loop};
use super::{Done, Experiment, NotMeasured, Observation, Session, bulk, census};

/// Number of curves, each of which needs a round.
pub const CURVES: usize = 3;

/// Services and instances per service at the single point.
const USUAL: Size = Size { services: 100, per_service: 10 };

/// Number of services while the instances per service grow.
const FEW_SERVICES: usize = 10;

/// Number of instances that calls are about; the others are only there.
const POOL: usize = 1000;

/// How long after a registration official nodes may still send it to each other.
const TRAFFIC_DELAY: Duration = Duration::from_secs(3);

/// Time limit until every node has the instances.
const SETTLE_LIMIT: Duration = Duration::from_secs(30);

/// The sizes and the load of all curves.
#[derive(Debug, Clone, Copy)]
pub struct Scaling {
    /// Highest number of instances per service.
    pub instances_max: usize,
    /// Highest number of services.
    pub services_max: usize,
    /// The load at each point.
    pub load: LoadPlan,
}

/// The size of the data at a point.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Size {
    services: usize,
    per_service: usize,
}

impl Size {
    fn instances(self) -> usize {
        self.services * self.per_service
    }
}

impl Experiment for Scaling {
    fn about(&self) -> &'static About {
        &REGISTER
    }

    fn length(&self, _has_timers: bool) -> Duration {
        let sizes = 4;
        let kinds = 3;
        (self.load.open_loop + self.load.saturation + self.load.warm_up / 2) * sizes * kinds
    }

    fn run<'a>(&'a self, session: &'a Session<'_>) -> LocalBoxFuture<'a, Result<Done>> {
        Box::pin(run(session, *self))
    }
}

/// The points of the curve that a round measures.
fn curve(plan: Scaling, round: usize) -> Vec<Size> {
    let powers =
        |max: usize| std::iter::successors(Some(1_usize), |it| it.checked_mul(10)).take_while(move |it| *it <= max);
    match round % CURVES {
        0 => vec![USUAL],
        1 => powers(plan.instances_max).map(|it| Size { services: FEW_SERVICES, per_service: it }).collect(),
        _ => powers(plan.services_max).map(|it| Size { services: it, per_service: 1 }).collect(),
    }
}

async fn run(session: &Session<'_>, plan: Scaling) -> Result<Done> {
    let mut placed: Vec<Instance> = Vec::new();
    let rows = measure(session, plan, &mut placed).await;
    if !session.outlives_the_run {
        return Ok(Done { observations: rows?, left_behind: None });
    }
    Ok(bulk::remove_all(session, Api::deregister, &placed, rows).await?.into())
}

async fn measure(session: &Session<'_>, plan: Scaling, placed: &mut Vec<Instance>) -> Result<Vec<Observation>> {
    let mut rows: Vec<Observation> = Vec::new();
    // Registrations per second so far.
    let mut pace = f64::MAX;
    for size in curve(plan, session.round) {
        let missing = size.instances().saturating_sub(placed.len());
        let needed =
            Duration::from_secs_f64((missing as f64 / pace).min(1e6)) + plan.load.open_loop + plan.load.saturation;
        let left = session.deadline.saturating_duration_since(Instant::now());
        let Size { services, per_service } = size;
        let obstacle = match session.api().protocol {
            _ if session.stop.is_cancelled() || needed > left => Some("the time limit was reached".to_owned()),
            // A connection holds one instance of a service, and services spread unevenly over the nodes.
            Protocol::Grpc => bulk::allow_connections(per_service + per_service / 2).err(),
            _ => None,
        };
        if let Some(obstacle) = obstacle {
            let note = format!("ended before {services} services of {per_service} instances: {obstacle}");
            session.progress.line(&format!("{}: {note}", session.cluster.target));
            rows.iter_mut().for_each(|it| it.notes.push(note.clone()));
            break;
        }
        let seconds = place(session, size, placed).await?;
        if missing > 0 {
            pace = missing as f64 / seconds;
        }
        rows.extend(point(session, plan.load, size, placed).await?);
    }
    ensure!(!rows.is_empty(), NotMeasured::NoTime);
    Ok(rows)
}

/// Registers the missing instances. Returns the time this took, in seconds.
async fn place(session: &Session<'_>, size: Size, placed: &mut Vec<Instance>) -> Result<f64> {
    let instance = |it| session.instance(&format!("{}-scaling-{}", session.tag, it % size.services), it);
    let missing: Vec<Instance> = (placed.len()..size.instances()).map(instance).collect();
    session.show(REGISTER.name, placed.len(), size.instances());
    let began = Instant::now();
    let done = bulk::register(session, &missing).await?;
    let seconds = began.elapsed().as_secs_f64();
    placed.extend(missing);
    ensure!(done.failed == 0, "{} registrations failed: {}", done.failed, done.first_error());
    let expected = session.resident.map(|it| it + placed.len() as u64);
    census::settled(session, expected, SETTLE_LIMIT).await;
    Ok(seconds)
}

/// Measures all kinds of calls at one size.
async fn point(session: &Session<'_>, plan: LoadPlan, size: Size, placed: &[Instance]) -> Result<Vec<Observation>> {
    let api = session.api();
    let pool: Vec<&Instance> = placed.iter().step_by(placed.len().div_ceil(POOL).max(1)).collect();
    // Every registration changes the weight, so that it must be replicated.
    let registrations = [2, 1].into_iter().flat_map(|weight| pool.iter().map(move |it| api.register(it, weight)));
    let kinds = [
        (REGISTER.name, registrations.collect::<Result<Vec<_>, _>>()?),
        (BEAT.name, pool.iter().map(|it| api.heartbeat(it)).collect::<Result<_, _>>()?),
        (LIST.name, pool.iter().map(|it| api.list(&it.service, Expect::Hosts)).collect::<Result<_, _>>()?),
    ];
    let mut rows = Vec::new();
    let [(_, registrations), ..] = &kinds;
    rows.extend(traffic(session, plan, registrations).await?);
    for (name, calls) in kinds {
        session.progress.status(&format!(
            "{name} on {}, {} services of {} instances",
            session.cluster.target, size.services, size.per_service
        ));
        // A deadline in the middle of a point would shorten the load, and its figures could not be compared.
        let deadline = session.deadline.max(Instant::now() + plan.open_loop + plan.saturation * 2);
        let session = &Session { deadline, tag: session.tag.clone(), ..*session };
        rows.extend(load::run(session, name, plan, calls.into()).await?.into_iter().filter(is_wanted));
    }
    let bytes: Vec<u64> = session.cluster.rss_bytes().into_iter().filter(|it| *it > 0).collect();
    if !bytes.is_empty() {
        rows.push(Observation::new(MEMORY.name, "bytes", Round::of(bytes.into_iter().map(|it| it as f64))));
    }
    let label = |it: Observation| {
        it.with("services", size.services.to_string()).with("instances_per_service", size.per_service.to_string())
    };
    Ok(rows.into_iter().map(label).collect())
}

/// Bytes between the nodes for each registration, if the cluster has a network that counts them.
async fn traffic(session: &Session<'_>, plan: LoadPlan, registrations: &[Call]) -> Result<Option<Observation>> {
    let Some(fabric) = session.cluster.fabric().filter(|_| session.cluster.nodes.len() > 1) else { return Ok(None) };
    let time = plan.open_loop + TRAFFIC_DELAY;
    let (began, before) = (Instant::now(), fabric.bytes_between_nodes());
    sleep_until(began + time).await;
    let idle = fabric.bytes_between_nodes() - before;
    let (began, before) = (Instant::now(), fabric.bytes_between_nodes());
    let done = open_loop::run(session, plan, registrations.into()).await?;
    sleep_until(began + time).await;
    let bytes = (fabric.bytes_between_nodes() - before).saturating_sub(idle);
    let each = bytes as f64 / done.latency.len().max(1) as f64;
    Ok(Some(Observation { errors: done.errors, ..Observation::new(TRAFFIC.name, "bytes", Round::of([each])) }))
}

/// Whether a row of the load belongs to the curves: the latency, and the processor time of the servers.
fn is_wanted(row: &Observation) -> bool {
    let is_latency = row.variant.contains_key("rate") && !row.variant.contains_key(MEASURE);
    is_latency || row.variant.get(PROCESSOR_TIME_OF).is_some_and(|it| it == SERVERS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_round_measures_one_curve() {
        let time = Duration::ZERO;
        let load = LoadPlan { rate: 1, open_loop: time, warm_up: time, saturation: time, connections: 1 };
        let plan = Scaling { instances_max: 10_000, services_max: 999, load };
        let sizes = |round| curve(plan, round).iter().map(|it| (it.services, it.per_service)).collect::<Vec<_>>();
        assert_eq!(sizes(0), [(100, 10)]);
        assert_eq!(sizes(1), [(10, 1), (10, 10), (10, 100), (10, 1000), (10, 10_000)]);
        assert_eq!(sizes(2), [(1, 1), (10, 1), (100, 1)]);
        assert_eq!(sizes(4), sizes(1));
    }
}
