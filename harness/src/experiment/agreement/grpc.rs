//! Agreement of gRPC clients: a scenario without faults, in which clients come and go at every node.

use std::time::Duration;

use anyhow::{Result, ensure};
use futures::future::LocalBoxFuture;

use super::{ABOUT, AGREEMENT_LIMIT, AgreementPlan, NAME, pairs};
use crate::check::{Visible, visible};
use crate::experiment::about::About;
use crate::experiment::{Done, Experiment, NotMeasured, Observation, Session, calm};
use crate::history::{Ended, Event, OpKind};
use crate::results::stats::Round;
use crate::results::{Agreement, Outcome};

/// How long a client stays, s. An official node needs up to two to show it.
const LIFETIME: u32 = 4;

/// The plan over gRPC.
#[derive(Debug)]
pub(crate) struct OverGrpc(pub(crate) AgreementPlan);

impl Experiment for OverGrpc {
    fn about(&self) -> &'static About {
        &ABOUT
    }

    fn run<'a>(&'a self, session: &'a Session<'_>) -> LocalBoxFuture<'a, Result<Done>> {
        Box::pin(run(session, self.0))
    }
}

async fn run(session: &Session<'_>, plan: AgreementPlan) -> Result<Done> {
    ensure!(session.clients.len() > 1, NotMeasured::SingleNode);
    // A client registers and deregisters.
    let (services, clients) = ((plan.operations / 100).clamp(2, 20), plan.rate.div_ceil(2));
    let tables = format!(
        "load = {{ services = {services}, instances = {}, rate = {clients}, lifetime = {LIFETIME}, subscribers = 0, sweeps = 10 }}
         times = {{ before = {}, after = 0, final = {} }}
         hold.checks = ['agreement', 'no-lost-instance', 'no-resurrection', 'no-emptied-service']
         hold.agree-within = {}",
        services * session.clients.len(),
        (plan.operations as u32 / plan.rate).max(2 * LIFETIME),
        plan.watch.as_secs_f64(),
        AGREEMENT_LIMIT.as_secs()
    );
    let (events, judged) = calm::run(session, "agreement", &tables, false).await?;
    let all = events.iter().filter_map(|event| if let Event::Op(op) = event { Some(op) } else { None });
    let writes: Vec<_> = all.filter(|it| matches!(it.kind, OpKind::Register | OpKind::Deregister)).collect();
    let acknowledged = || writes.iter().filter(|it| it.ended == Ended::Acknowledged);
    let of_kind = |kind| acknowledged().filter(|it| it.kind == kind).count() as u64;

    let changes = visible(&events);
    let shown = changes.iter().filter_map(|it| Some(it.at + it.after?)).max().unwrap_or_default();
    let after = Duration::from_micros(shown.saturating_sub(acknowledged().map(|it| it.done).max().unwrap_or_default()));
    let agreed_after = Some(after).filter(|_| judged.outcome == Outcome::Pass);
    let mut latency = Observation::new(NAME, "ms", Round::new());
    latency.record(agreed_after);
    let agreement = Agreement {
        target: session.cluster.target.clone(),
        outcome: judged.outcome,
        seed: session.seed,
        planned: writes.len() as u64,
        acknowledged: acknowledged().count() as u64,
        retried: writes.iter().map(|it| it.tries.len().saturating_sub(1) as u64).sum(),
        refused: (writes.len() - acknowledged().count()) as u64,
        services: services as u64,
        instances: of_kind(OpKind::Register).saturating_sub(of_kind(OpKind::Deregister)),
        agreed_after_ms: agreed_after.map(|it| it.as_secs_f64() * 1000.0),
        limit_ms: AGREEMENT_LIMIT.as_secs_f64() * 1000.0,
        watched_ms: plan.watch.as_secs_f64() * 1000.0,
        differing: judged.checks.iter().filter(|it| it.is_demanded).map(|it| it.count).sum(),
        differences: judged.violations,
        ..Agreement::default()
    };
    let rows = [(true, "registered"), (false, "deregistered")].into_iter().filter(|_| plan.pairs);
    let rows = rows.map(|(is_registration, change)| row(&changes, is_registration).with("change", change));
    Ok(Done { agreement: Some(agreement), ..[latency].into_iter().chain(rows).collect::<Vec<_>>().into() })
}

/// The time until another node shows a kind of change.
fn row(changes: &[Visible], is_registration: bool) -> Observation {
    let mut row = Observation::new(pairs::NAME, "ms", Round::new());
    for change in changes.iter().filter(|it| it.is_registration == is_registration) {
        row.record(change.after.map(Duration::from_micros));
    }
    row
}
