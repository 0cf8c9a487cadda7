//! Expiry of gRPC clients: two scenarios without faults, in which clients die. An instance ends with its connection, and is
//! never unhealthy before (`compat/spec/grpc.md` §3).

use std::collections::HashMap;
use std::time::Duration;

use anyhow::Result;
use futures::future::{LocalBoxFuture, try_join_all};

use super::{ABOUT, NAME};
use crate::experiment::about::About;
use crate::experiment::{Done, Experiment, Observation, Session, calm};
use crate::history::{Event, Look, Op};
use crate::results::stats::Round;

const SERVICES: u32 = 3;
/// How long a client lives, and the period in which all die, s.
const LIFETIME: u32 = 5;
const SPREAD: u32 = 10;

/// A way in which a client dies.
struct Death {
    name: &'static str,
    change: &'static str,
    hangs: bool,
    /// Time until no node shows the instance, s. Official members need 2 s to tell each other.
    within: u32,
}

const DEATHS: [Death; 2] = [
    Death { name: "closed", change: "connection closed → gone", hangs: false, within: 5 },
    // Official nodes close the connection after at most 33 s.
    Death { name: "silent", change: "connection silent → gone", hangs: true, within: 38 },
];

/// About this many clients die in each way.
#[derive(Debug)]
pub(crate) struct OverGrpc(pub(crate) u32);

impl Experiment for OverGrpc {
    fn about(&self) -> &'static About {
        &ABOUT
    }

    fn needs_expiry(&self) -> bool {
        true
    }

    fn run<'a>(&'a self, session: &'a Session<'_>) -> LocalBoxFuture<'a, Result<Done>> {
        Box::pin(async move { Ok(try_join_all(DEATHS.iter().map(|death| row(session, death, self.0))).await?.into()) })
    }
}

async fn row(session: &Session<'_>, death: &Death, clients: u32) -> Result<Observation> {
    let Death { name, change, hangs, within } = death;
    let tables = format!(
        "[load]
         services = {SERVICES}
         instances = {SERVICES}
         rate = {}
         lifetime = {LIFETIME}
         dies = 1
         subscribers = 0
         sweeps = 20
         [times]
         before = {}
         after = 0
         final = 0
         [hold]
         checks = ['no-zombie', 'no-lost-instance']
         agree-within = {within}
         gone-within = {within}",
        clients.div_ceil(SPREAD),
        LIFETIME + SPREAD - 1
    );
    let (events, judged) = calm::run(session, &format!("expiry-{name}"), &tables, *hangs).await?;
    let mut row = Observation::new(NAME, "ms", Round::new()).with("change", *change);
    let (mut looks, mut deaths) = (HashMap::<_, Vec<&Look>>::new(), Vec::<&Op>::new());
    for event in &events {
        match event {
            Event::Look(look) => looks.entry((look.node, look.service)).or_default().push(look),
            Event::Op(op) if op.last => deaths.push(op),
            _ => {}
        }
    }
    for (last, node) in deaths.iter().flat_map(|op| (0..session.clients.len()).map(move |node| (op, node))) {
        let lacks = |look: &Look| look.present.as_ref().is_some_and(|it| !it.contains(&(last.instance / SERVICES)));
        let mut later = looks.get(&(node, last.instance % SERVICES)).into_iter().flatten();
        row.record(
            later.find(|it| it.sent >= last.done && lacks(it)).map(|it| Duration::from_micros(it.done - last.done)),
        );
    }
    row.notes = judged.violations;
    row.errors = row.errors.max(row.notes.len() as u64);
    Ok(row)
}
