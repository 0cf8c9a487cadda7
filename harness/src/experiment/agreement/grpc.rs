//! What gRPC adds to the experiment: connections that come and go at every node, as a scenario without faults.

use anyhow::Result;
use futures::future::LocalBoxFuture;

use super::{ABOUT, AGREEMENT_LIMIT, AgreementPlan};
use crate::experiment::about::About;
use crate::experiment::{Done, Experiment, Session, calm};
use crate::results::Fault;

/// How long a client stays, s. An official node needs up to two to show it.
const LIFETIME: u32 = 4;

/// The plan, without its need for HTTP v1.
#[derive(Debug)]
pub(crate) struct OverGrpc(pub(crate) AgreementPlan);

impl Experiment for OverGrpc {
    fn about(&self) -> &'static About {
        &ABOUT
    }

    fn run<'a>(&'a self, session: &'a Session<'_>) -> LocalBoxFuture<'a, Result<Done>> {
        self.0.run(session)
    }
}

/// Runs the connections for as long as the operations take, and judges their history.
pub(super) async fn churn(session: &Session<'_>, plan: AgreementPlan) -> Result<Fault> {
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
    Ok(calm::run(session, "agreement", &tables, false).await?.1)
}
