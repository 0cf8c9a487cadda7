//! Load: the same calls at every target, in two modes.
//!
//! | experiment | calls |
//! |---|---|
//! | `load-register` | registrations of ephemeral instances |
//! | `load-beat` | light heartbeats for the fixture's instances, at any node as clients send them; forwarding is included |
//! | `load-query` | `instance/list` of the fixture's services, without subscribing to pushes |
//! | `load-publish`, `load-read` | publishes and reads of configurations of 2 KB (`configs`) |
//!
//! - [`open_loop`]: calls are due on a schedule, and latency counts from the due time. So the latency of all calls that
//!   wait for a stalled server includes the stall (no coordinated omission).
//! - `saturation`: every connection sends its next call as soon as the last is answered. This measures the highest
//!   rate, but no latency, which would only depend on the number of connections.
//! - `warm_up`: comes before each kind of request in every round.
//! - [`workers`]: the open loop from several machines. Saturation is left out then, because one machine would drive it.
//!
//! Without workers, generator and servers share the machine. So a rate is valid for this machine only, and comparable
//! only within the same run.

mod configs;
pub mod open_loop;
pub(crate) mod saturation;
pub(crate) mod warm_up;
pub mod workers;

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use futures::future::LocalBoxFuture;
use tandem_client::call::Expect;
use tandem_client::{Api, Call, Instance};
use tandem_results::experiments::About;
use tandem_results::experiments::load::{
    BEAT, GENERATOR_LAG, LOST, MEASURE, PROCESSOR_TIME_OF, PUBLISH, QUERY, READ, REGISTER, SERVERS,
};
use tandem_results::stats::Round;
use tandem_targets::procfs;
use tokio::time::Instant;

use super::{Done, Experiment, NotMeasured, Observation, Session, bulk, keep_first};

/// A kind of load.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Calls {
    /// Registrations
    Register,
    /// Heartbeats
    Beat,
    /// Queries for a service's instance list
    Query,
    /// Configuration publishes
    Publish,
    /// Configuration reads
    Read,
    /// Changes of persistent instances, over HTTP v1
    Persistent,
}

/// A kind of load, and how much of it.
#[derive(Debug, Clone, Copy)]
pub struct Load(pub Calls, pub LoadPlan);

impl Experiment for Load {
    fn about(&self) -> &'static About {
        match self.0 {
            Calls::Register => &REGISTER,
            Calls::Beat => &BEAT,
            Calls::Query => &QUERY,
            Calls::Publish => &PUBLISH,
            Calls::Read => &READ,
            Calls::Persistent => &tandem_results::experiments::persistent::ABOUT,
        }
    }

    fn needs_v1(&self) -> bool {
        self.0 == Calls::Persistent
    }

    fn needs_fixture(&self) -> bool {
        matches!(self.0, Calls::Beat | Calls::Query)
    }

    fn length(&self, _has_timers: bool) -> Duration {
        let LoadPlan { open_loop, saturation, warm_up, .. } = self.1;
        open_loop + saturation + warm_up / 2
    }

    fn run<'a>(&'a self, session: &'a Session<'_>) -> LocalBoxFuture<'a, Result<Done>> {
        Box::pin(async move {
            let Self(calls, plan) = *self;
            let name = self.about().name;
            let fixture = || session.fixture.context("the instances for this load could not be registered");
            let calls: Vec<Call> = match calls {
                Calls::Register => return Ok(register(session, name, plan).await?.into()),
                Calls::Publish | Calls::Read => return Ok(configs::run(session, name, plan, calls).await?.into()),
                Calls::Persistent => return Ok(crate::persistent::run(session, plan).await?.into()),
                Calls::Beat => {
                    let beat = |it| session.api().heartbeat(it);
                    fixture()?.instances.iter().map(beat).collect::<Result<_, _>>()?
                }
                Calls::Query => {
                    let list = |it| session.api().list(it, Expect::Hosts);
                    fixture()?.services().map(list).collect::<Result<_, _>>()?
                }
            };
            Ok(run(session, name, plan, calls.into()).await?.into())
        })
    }
}

/// Registers a pool of instances, one after the other. The second pass registers them again with another weight, the
/// third with the first weight, and so on. So every call is a true change that must be replicated, while the registry
/// (and the clean-up) stays bounded however fast the target is.
async fn register(session: &Session<'_>, name: &'static str, plan: LoadPlan) -> Result<Vec<Observation>> {
    const SERVICES: usize = 100;
    const INSTANCES: usize = 1000;
    let instance = |it| session.instance(&format!("{}-load-{}", session.tag, it % SERVICES), it);
    let pool: Vec<Instance> = (0..INSTANCES).map(instance).collect();
    let passes = [1, 2].into_iter().flat_map(|weight| pool.iter().map(move |it| (it, weight)));
    let calls = passes.map(|(it, weight)| session.api().register(it, weight)).collect::<Result<Vec<_>, _>>()?;
    let rows = run(session, name, plan, calls.into()).await;
    bulk::remove_all(session, Api::deregister, &pool, rows).await
}

/// The parameters of a load in one round.
#[derive(Debug, Clone, Copy)]
pub struct LoadPlan {
    /// Calls per second of the open loop.
    pub rate: u32,
    /// Duration of the open loop.
    pub open_loop: Duration,
    /// Maximum duration of the warm-up. It ends earlier when the rate is steady.
    pub warm_up: Duration,
    /// Duration of the saturation.
    pub saturation: Duration,
    /// Connections over all nodes, in both modes.
    pub connections: usize,
}

impl LoadPlan {
    /// Shortens the plan to fit into `left`. Also returns whether that was necessary.
    fn fitted(self, left: Duration) -> (Self, bool) {
        let wanted = self.open_loop + self.saturation;
        if wanted <= left {
            return (self, false);
        }
        let share = left.as_secs_f64() / wanted.as_secs_f64();
        let (open_loop, saturation) = (self.open_loop.mul_f64(share), self.saturation.mul_f64(share));
        (Self { open_loop, saturation, ..self }, true)
    }
}

/// Repeats `calls`, first on schedule, then as fast as possible. Returns the rows of `experiment`.
///
/// # Errors
/// When the connections cannot be opened, or less than a quarter of the time is left.
pub async fn run(
    session: &Session<'_>,
    experiment: &'static str,
    plan: LoadPlan,
    calls: Arc<[Call]>,
) -> Result<Vec<Observation>> {
    // Under a rate limit, saturation would measure the limit.
    let is_gentle = session.cluster.access().is_rate_limited();
    let plan = if is_gentle { LoadPlan { warm_up: Duration::ZERO, saturation: Duration::ZERO, ..plan } } else { plan };
    let has_workers = session.cluster.workers().is_some();
    let plan = if has_workers { LoadPlan { saturation: Duration::ZERO, ..plan } } else { plan };
    let mut rows = Vec::new();
    let mut sent = 0;
    let mut warm_up = None;
    if !plan.warm_up.is_zero() {
        let done = warm_up::run(session, plan, warm_up::LOAD_PERIOD, calls.clone()).await?;
        sent = done.calls;
        warm_up = Some(done);
    }
    // The warm-up does not shorten the measurement.
    let deadline = session.deadline + warm_up.as_ref().map_or(Duration::ZERO, |it| it.took);
    let session = &Session { deadline, tag: session.tag.clone(), ..*session };
    let left = session.deadline.saturating_duration_since(Instant::now());
    ensure!(left * 4 >= plan.open_loop + plan.saturation, NotMeasured::NoTime);
    let (plan, shortened) = plan.fitted(left);
    if !plan.open_loop.is_zero() && plan.rate > 0 {
        let done = match has_workers {
            true => workers::run(session, plan, &calls).await?,
            false => open_loop::run(session, plan, calls.clone()).await?,
        };
        sent += done.scheduled;
        let rate = plan.rate.to_string();
        let mut latency = Observation::new(experiment, "ms", done.latency).with("rate", &rate);
        latency.errors = done.errors + done.unsent;
        latency.generator_lag = Some(done.lag.clone());
        if let Some(error) = done.first_error {
            keep_first(&mut latency.notes, format!("round {}: {error}", session.round + 1));
        }
        if done.unsent > 0 {
            let note = format!("round {}: {} requests were never sent", session.round + 1, done.unsent);
            keep_first(&mut latency.notes, note);
        }
        latency.notes.extend(session.cluster.workers().map(|count| format!("workers that sent the load: {count}")));
        for (calls, what) in done.lost {
            latency.errors += calls;
            latency.notes.push(format!("round {}: {what}; its {calls} {LOST}", session.round + 1));
        }
        let lag = Observation::new(experiment, "ms", done.lag).with("rate", &rate).with(MEASURE, GENERATOR_LAG);
        rows.extend([latency, lag]);
    }
    if !plan.saturation.is_zero() && !session.is_over() {
        let cost = Cost::begin(session);
        let done = saturation::run(session, plan.saturation, plan.connections, calls, sent).await?;
        rows.extend(cost.end(session, experiment, done.answered));
        let mut row = Observation::new(experiment, "1/s", done.rates)
            .with("mode", "saturation")
            .with("connections", plan.connections.to_string());
        row.errors = done.errors;
        if let Some(error) = done.first_error {
            keep_first(&mut row.notes, format!("round {}: {error}", session.round + 1));
        }
        rows.push(row);
    }
    for row in &mut rows {
        match &warm_up {
            Some(done) => done.describe(row, session.round),
            None => row.is_cold = true,
        }
    }
    if shortened {
        let note = format!("round {}: shortened, because the time limit was reached", session.round + 1);
        rows.iter_mut().for_each(|it| it.notes.push(note.clone()));
    }
    Ok(rows)
}

/// Processor time of the servers and of the generator during the calls.
struct Cost {
    servers: f64,
    generator: f64,
}

impl Cost {
    fn begin(session: &Session<'_>) -> Self {
        let generator = procfs::cpu_seconds(std::process::id()).unwrap_or_default();
        Self { servers: session.cluster.cpu_seconds().iter().sum(), generator }
    }

    /// Rows with the processor time per 1,000 answered calls, a figure that other work on the machine hardly changes.
    /// The result is empty if the harness did not start the servers.
    fn end(self, session: &Session<'_>, experiment: &'static str, answered: u64) -> Vec<Observation> {
        let now = Self::begin(session);
        if answered == 0 || now.servers <= 0.0 {
            return Vec::new();
        }
        let row = |of: &str, seconds: f64| {
            let ms = seconds * 1000.0 / (answered as f64 / 1000.0);
            Observation::new(experiment, "ms", Round::of([ms])).with(PROCESSOR_TIME_OF, of)
        };
        vec![row(SERVERS, now.servers - self.servers), row("generator", now.generator - self.generator)]
    }
}
