//! `capacity`: the highest number of live instances that a cluster serves.
//!
//! Every instance sends a light heartbeat every 5 s, at its own moment ([`tandem_client::fleet`]). A size holds when
//! - 99 % of the heartbeats are answered within 100 ms after they were due, and
//! - no node ever shows a live instance as unhealthy or lacks it. Each service is read at every node.
//!
//! Over gRPC, instances live by their connections, which send a health check every 5 s. The 100 ms then apply to the
//! reads, and a health check fails after the 3 s of official clients.
//!
//! The instances are registered while the others already send heartbeats, and their timeouts are the official ones. Then
//! the cluster has time to settle, and only after that the measured time begins. `search` chooses the next size.
//!
//! Generator and servers share the machine. If a size fails because the generator was late itself, the result is a lower
//! bound, and a note says so.

mod search;

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use futures::future::LocalBoxFuture;
use search::Search;
use tandem_client::fleet::tally::Times;
use tandem_client::fleet::{BEAT_INTERVAL, Fleet, Look, Plan, Tally};
use tandem_client::{Call, Instance, Protocol};
use tandem_results::experiments::About;
use tandem_results::experiments::capacity::{ABOUT, AT_SIZE, NAME, UNIT};
use tandem_results::stats::Round;
use tandem_targets::procfs;
use tokio::time::Instant;

use super::{Done, Experiment, NotMeasured, Observation, Session, bulk, loopback};

/// Limit for the latency of heartbeats at the 99th percentile.
const LATENCY_LIMIT: Duration = Duration::from_millis(100);

/// Share of heartbeats that may be later.
const LATE_SHARE_MAX: f64 = 0.01;

/// Length of a look at whether the cluster has settled. It must be in order for two of them.
const SETTLE_STEP: Duration = Duration::from_secs(5);

/// Limit for the time until the cluster has settled. A JVM needs half a minute until its code is compiled.
const SETTLE_LIMIT: Duration = Duration::from_secs(60);

/// Time until instances without heartbeats are gone everywhere.
const EXPIRY: Duration = Duration::from_secs(40);

/// Within this time each service is read once at every node, also in a short measurement.
const READ_INTERVAL: Duration = Duration::from_secs(30);

/// Instances that a gRPC connection holds by default.
pub const PER_CONNECTION: usize = 10;

/// The sizes to try.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sizes {
    /// Searches the highest size, beginning with this one.
    From(usize),
    /// Tries this size only.
    Only(usize),
}

/// A search for the capacity.
#[derive(Debug, Clone, Copy)]
pub struct Capacity {
    /// The sizes to try.
    pub sizes: Sizes,
    /// Length of the measurement at each size.
    pub hold: Duration,
    /// Instances per service.
    pub per_service: usize,
    /// Connections to each node.
    pub connections: usize,
    /// Instances that each gRPC connection holds.
    pub per_connection: usize,
}

impl Experiment for Capacity {
    fn about(&self) -> &'static About {
        &ABOUT
    }

    fn needs_expiry(&self) -> bool {
        true
    }

    fn length(&self, _has_timers: bool) -> Duration {
        let sizes = if matches!(self.sizes, Sizes::Only(_)) { 1 } else { 10 };
        (self.hold + Duration::from_secs(10)) * sizes
    }

    fn run<'a>(&'a self, session: &'a Session<'_>) -> LocalBoxFuture<'a, Result<Done>> {
        Box::pin(run(session, *self, self.per_connection))
    }
}

/// The reason why a size did not hold.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Obstacle {
    says: String,
    /// Whether the generator was the cause, and not the servers.
    is_generator: bool,
}

impl Obstacle {
    fn new(says: String) -> Self {
        Self { says, is_generator: false }
    }
}

/// The result of a size.
struct Step {
    obstacle: Option<Obstacle>,
    rows: Vec<Observation>,
    /// Costs in words.
    cost: String,
}

impl Step {
    fn untried(obstacle: Obstacle) -> Self {
        Self { obstacle: Some(obstacle), rows: Vec::new(), cost: String::new() }
    }
}

async fn run(session: &Session<'_>, capacity: Capacity, per_connection: usize) -> Result<Done> {
    let mut fleet = Some(fleet(session, capacity, per_connection).await?);
    let mut search = match capacity.sizes {
        Sizes::From(first) => Search::from(first),
        Sizes::Only(size) => Search::only(size),
    };
    let (begun, mut is_overloaded) = (search, false);
    let (mut rows, mut cost, mut last_obstacle) = (Vec::new(), String::new(), None);
    while let Some(size) = search.next().filter(|_| !session.is_over()) {
        let holders = fleet.as_ref().and_then(|it| it.holders(size));
        let step = match beyond_limits(session, holders, size) {
            Some(says) => Step::untried(Obstacle { says, is_generator: true }),
            None => {
                let step = step(session, capacity, &mut fleet, size, is_overloaded).await?;
                is_overloaded = step.obstacle.is_some();
                step
            }
        };
        if session.is_over() {
            // The measurement may have been cut short.
            break;
        }
        let says = step.obstacle.as_ref().map_or_else(|| format!("passed; {}", step.cost), |it| it.says.clone());
        let over = holders.map(|it| format!(" on {it} gRPC connections")).unwrap_or_default();
        session.progress.line(&format!("{}: {size} instances{over}: {says}", session.cluster.target));
        search.tried(size, step.obstacle.is_none());
        rows.extend(step.rows);
        match step.obstacle {
            None => cost = step.cost,
            Some(obstacle) => {
                last_obstacle = Some((size, obstacle)).filter(|_| search.failed == Some(size)).or(last_obstacle)
            }
        }
    }
    let connections = search.held.zip(fleet.as_ref()).map(|(size, it)| it.connections(size));
    // If instances remain, the clean-up of the run removes them.
    let is_empty = session.outlives_the_run
        && on_thread(session, &mut fleet, |fleet, _| fleet.resize(0, &|| false)).await?.is_ok();
    ensure!(search != begun || !session.stop.is_cancelled(), "the run was stopped");
    ensure!(search != begun, NotMeasured::NoTime);
    // Without a size that held there is no value, and the report says why.
    let mut row = Observation::new(NAME, UNIT, Round::of(search.held.map(|it| it as f64)));
    row.errors = u64::from(search.held.is_none());
    row.notes.push(ending(search, last_obstacle.as_ref()));
    if let Some(found) = search.held {
        row.notes.push(format!("at {found} instances, {cost}"));
    }
    row.notes.extend(connections);
    rows.insert(0, row);
    Ok(Done { observations: rows, left_behind: is_empty.then_some(0) })
}

/// Why the generator cannot try a size that needs so many gRPC connections, if so.
fn beyond_limits(session: &Session<'_>, holders: Option<usize>, size: usize) -> Option<String> {
    if let Some(Err(says)) = holders.map(bulk::allow_connections) {
        return Some(format!("{says}; raise --per-connection to use fewer connections"));
    }
    // The other half is for registrations and reads.
    let beats = holders.unwrap_or(size) as f64 / BEAT_INTERVAL.as_secs_f64();
    let is_limited = session.cluster.access().rate_max().is_some_and(|it| beats > it / 2.0);
    is_limited.then(|| format!("{beats:.0} heartbeats per second are more than half of --max-rate"))
}

/// What ended the search, in words.
fn ending(search: Search, obstacle: Option<&(usize, Obstacle)>) -> String {
    let at_least = if search.held.is_some() { ", so the capacity is a lower bound" } else { "" };
    match obstacle {
        _ if search.next().is_some() => format!("the search reached its time limit{at_least}"),
        Some((size, it)) if it.is_generator => {
            format!("the search ended at {size} instances because of the load generator: {}{at_least}", it.says)
        }
        Some((size, it)) => format!("the search ended at {size} instances: {}", it.says),
        None => format!("every tested number of instances passed{at_least}"),
    }
}

async fn fleet(session: &Session<'_>, capacity: Capacity, per_connection: usize) -> Result<Fleet> {
    let prefix = format!("{}-capacity", session.tag);
    let per_service = capacity.per_service.max(1);
    let instance = move |index: usize| Instance {
        service: format!("{prefix}-{}", index / per_service),
        ip: loopback(index),
        port: 8080,
        metadata: String::new(),
    };
    let plan = Plan {
        nodes: session.cluster.nodes.iter().map(|it| it.address.clone()).collect(),
        context: session.context().to_owned(),
        connections: capacity.connections,
        instance: Box::new(instance),
        per_service,
        look: look(session).await?,
    };
    let node = session.cluster.nodes.first().context("the cluster has no nodes")?;
    Fleet::through(plan, node.access.clone(), per_connection)
}

/// The request that shows health at this cluster. The key is wrong, so only a server without `instance/statuses` answers
/// 404. Servers with authentication keep it for administrators.
async fn look(session: &Session<'_>) -> Result<Look> {
    if session.api().protocol != Protocol::V1 {
        return Ok(Look::List);
    }
    let call = Call::get(session.context(), "/v1/ns/instance/statuses", &[("key", "x")])?;
    let client = session.clients.first().context("the cluster has no nodes")?;
    Ok(match client.send(&call.with_any_status()).await.map(|it| it.status) {
        Ok(403 | 404 | 410) => Look::List,
        _ => Look::Statuses,
    })
}

/// Runs the fleet on a thread of its own. No heartbeat is sent between two calls, which therefore follow each other
/// closely.
async fn on_thread<T: Send + 'static>(
    session: &Session<'_>,
    place: &mut Option<Fleet>,
    work: impl FnOnce(&mut Fleet, &dyn Fn() -> bool) -> T + Send + 'static,
) -> Result<T> {
    let mut fleet = place.take().context("the load generator has failed")?;
    let (stop, deadline) = (session.stop.clone(), session.deadline);
    let is_over = move || stop.is_cancelled() || Instant::now() >= deadline;
    let (fleet, done) = tokio::task::spawn_blocking(move || {
        let done = work(&mut fleet, &is_over);
        (fleet, done)
    })
    .await
    .context("the load generator ended unexpectedly")?;
    *place = Some(fleet);
    Ok(done)
}

/// Tries a size: changes the number of instances, lets the cluster settle, and measures. A cluster that was overloaded
/// recovers first.
async fn step(
    session: &Session<'_>,
    capacity: Capacity,
    fleet: &mut Option<Fleet>,
    size: usize,
    is_overloaded: bool,
) -> Result<Step> {
    let status = |does: &str| session.progress.status(&format!("{}: {size} instances, {does}", session.cluster.target));
    if is_overloaded {
        status("recovering");
        on_thread(session, fleet, recover).await?;
    }
    status("registering");
    if let Err(error) = on_thread(session, fleet, move |fleet, is_over| fleet.resize(size, is_over)).await? {
        return Ok(Step::untried(Obstacle::new(format!("{error:#}"))));
    }
    status("settling");
    on_thread(session, fleet, settle).await?;
    status("measuring");
    let (began, before) = (Instant::now(), processor_time(session));
    let read_interval = capacity.hold.min(READ_INTERVAL);
    let (timed, per_second) = match session.api().protocol {
        Protocol::Grpc => {
            let reads = size.div_ceil(capacity.per_service.max(1)) * session.clients.len();
            ("list queries", reads as f64 / read_interval.as_secs_f64())
        }
        _ => ("heartbeats", size as f64 / BEAT_INTERVAL.as_secs_f64()),
    };
    let planned = per_second * capacity.hold.as_secs_f64();
    let tally = on_thread(session, fleet, move |fleet, is_over| {
        fleet.beat(capacity.hold, read_interval, &|tally| is_over() || is_lost(tally, planned))
    })
    .await?;
    let (time, after) = (began.elapsed().as_secs_f64(), processor_time(session));
    let [servers, generator] = [0, 1].map(|it| (after[it] - before[it]) / time * 100.0);
    let memory = Round::of(session.cluster.rss_bytes().into_iter().filter(|it| *it > 0).map(|it| it as f64));
    let latency = round(&tally.latency);
    let mut cost = format!("{timed} took {:.1} ms at p99", latency.quantile(0.99));
    let row = |unit, values| Observation::new(AT_SIZE, unit, values).with("instances", size.to_string());
    let mut rows = vec![Observation { errors: tally.failed, ..row("ms", latency).with(timed, "latency") }];
    if servers > 0.0 {
        let mib = memory.quantile(0.5) / f64::from(1 << 20);
        cost += &format!(
            "; the servers used {servers:.0} % of a core and {mib:.0} MiB each, and the load generator used \
             {generator:.0} % of a core"
        );
        rows.push(row("% of a core", Round::of([servers])).with("processor", "of all nodes"));
        rows.push(row("bytes", memory).with("memory", "per node"));
    }
    let obstacle = obstacle(&tally, timed);
    if obstacle.is_none() {
        rows.iter_mut().take(1).for_each(|it| it.generator_lag = Some(round(&tally.lag)));
    }
    Ok(Step { obstacle, rows, cost })
}

/// Processor seconds of all nodes together, and of the generator.
fn processor_time(session: &Session<'_>) -> [f64; 2] {
    [session.cluster.cpu_seconds().iter().sum(), procfs::cpu_seconds(std::process::id()).unwrap_or_default()]
}

/// Takes all load from an overloaded cluster. Otherwise it might stay overloaded at a size that it could serve: instances
/// that expired because of late heartbeats are registered again, which costs more than their heartbeats.
fn recover(fleet: &mut Fleet, is_over: &dyn Fn() -> bool) {
    if fleet.resize(0, is_over).is_err() {
        // The instances that are left expire.
        fleet.beat(EXPIRY, EXPIRY, &|_| is_over());
    }
}

/// Waits until the cluster is in order, or for the time limit. The measurement shows whether it is.
fn settle(fleet: &mut Fleet, is_over: &dyn Fn() -> bool) {
    let mut in_order = 0;
    for _ in 0..SETTLE_LIMIT.as_secs() / SETTLE_STEP.as_secs() {
        let tally = fleet.beat(SETTLE_STEP, READ_INTERVAL, &|_| is_over());
        in_order = if obstacle(&tally, "requests").is_none() { in_order + 1 } else { 0 };
        if in_order == 2 || is_over() {
            return;
        }
    }
}

/// Whether a size cannot hold any more, whatever becomes of the rest of the `planned` requests.
fn is_lost(tally: &Tally, planned: f64) -> bool {
    tally.wrong() > 0 || tally.late(LATENCY_LIMIT) as f64 > planned * LATE_SHARE_MAX
}

/// Why the conditions are not met, if so. `timed` names the requests whose latency counts.
fn obstacle(tally: &Tally, timed: &str) -> Option<Obstacle> {
    if let Some(wrong) = &tally.first_wrong {
        return Some(Obstacle::new(format!("a node did not list all live instances as healthy: {wrong}")));
    }
    if tally.late_share(LATENCY_LIMIT) <= LATE_SHARE_MAX {
        return None;
    }
    let all = (tally.latency.len() + tally.failed).max(1) as f64;
    if tally.failed as f64 > all * LATE_SHARE_MAX {
        let (failed, first) = (tally.failed, tally.first_failure.as_deref().unwrap_or_default());
        return Some(Obstacle::new(format!(
            "{failed} requests failed, and {} {timed} succeeded: {first}",
            tally.latency.len()
        )));
    }
    let [latency, lag] = [&tally.latency, &tally.lag].map(|it| round(it).quantile(0.99));
    let is_generator = lag * 2.0 > latency;
    let says = match is_generator {
        true => format!("it sent requests {lag:.0} ms late at p99"),
        false => format!("{timed} took {latency:.0} ms at p99"),
    };
    Some(Obstacle { says, is_generator })
}

fn round(times: &Times) -> Round {
    let mut round = Round::new();
    times.counts().for_each(|(time, count)| round.record_many(time.as_secs_f64() * 1000.0, count));
    round
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_a_search_is_said() {
        let slow = Obstacle::new("heartbeats took 200 ms at p99".to_owned());
        let late = Obstacle { says: "it sent heartbeats 90 ms late at p99".to_owned(), is_generator: true };
        let mut search = Search::from(1000);
        search.tried(1000, true);
        assert!(
            ending(search, None).starts_with("the search reached its time limit, so the capacity is a lower bound")
        );
        search.tried(1050, false);
        assert_eq!(
            ending(search, Some(&(1050, slow))),
            "the search ended at 1050 instances: heartbeats took 200 ms at p99"
        );
        let says = ending(search, Some(&(1050, late)));
        assert!(says.contains("because of the load generator") && says.ends_with("a lower bound"), "{says}");
        let mut single = Search::only(5);
        single.tried(5, true);
        assert_eq!(ending(single, None), "every tested number of instances passed, so the capacity is a lower bound");
    }

    #[test]
    fn late_heartbeats_and_wrong_reads_are_obstacles() {
        // 98 heartbeats in time, and two late ones.
        let tally = |late: u64, lag: u64| {
            let mut tally = Tally::default();
            (0..98).for_each(|_| tally.latency.add(Duration::from_millis(1)));
            (0..2).for_each(|_| tally.latency.add(Duration::from_millis(late)));
            (0..100).for_each(|_| tally.lag.add(Duration::from_millis(lag)));
            tally
        };
        let obstacle = |tally: &Tally| obstacle(tally, "heartbeats");
        assert_eq!(obstacle(&tally(99, 0)), None);
        let slow = obstacle(&tally(300, 0)).unwrap();
        assert!(slow.says.contains("took 300 ms") && !slow.is_generator, "{slow:?}");
        assert!(obstacle(&tally(300, 200)).unwrap().is_generator);
        assert!(obstacle(&Tally { failed: 5, ..tally(99, 0) }).unwrap().says.contains("5 requests failed, and 100"));
        let wrong = Tally { unhealthy: 1, first_wrong: Some("service 7".to_owned()), ..tally(1, 0) };
        assert!(obstacle(&wrong).unwrap().says.ends_with("service 7"));
        // Of 200 heartbeats, two may be late.
        assert!(!is_lost(&tally(300, 0), 200.0) && is_lost(&tally(300, 0), 100.0) && is_lost(&wrong, 200.0));
    }
}
