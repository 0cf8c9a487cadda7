//! `requests`: the CPU time of every kind of request, through each interface that serves it.
//!
//! | stage | the cluster holds | requests |
//! |---|---|---|
//! | 1 | a tenth of the entries | single instances, services and configurations; pages and searches |
//! | 2 | all entries | pages and searches |
//! | 3 | large configurations too | those, and the writes that reach the disk |
//!
//! Writes to the disk come last, because their history would change what later requests cost. A request is measured only
//! where its response has the expected [`entries`]. Nothing is removed afterwards, so each round needs a new cluster.
//!
//! - `data`: the services and configurations; `naming`, `config`: the requests about them

mod config;
mod data;
mod entries;
mod naming;

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use futures::future::LocalBoxFuture;
use tandem_client::nacos::CALL_LIMIT;
use tandem_client::{Api, Call, Protocol};
use tandem_results::experiments::About;
use tandem_results::experiments::requests::{ABOUT, INTERFACE, REQUEST, UNIT};
use tandem_results::stats::Round;
use tandem_targets::{Cluster, NodeKind, procfs};
use tokio::time::{Instant, sleep};

use self::data::Data;
use self::entries::Entries;
use crate::load::{LoadPlan, saturation, warm_up};
use crate::{Done, Experiment, NotMeasured, Observation, Session};

/// The statuses of a server that lacks a request.
const NOT_SERVED: [u16; 4] = [404, 405, 410, 501];

/// Responses to a request whose entries are checked, at each node.
const CHECKED: usize = 10;

/// After writes, the servers are at rest when they take less CPU time than this share of a step.
const REST_SHARE: f64 = 0.15;
const REST_STEP: Duration = Duration::from_millis(100);
const REST_LIMIT: Duration = Duration::from_secs(3);

/// The period of a warm-up. It is short, because a round has about 90 warm-ups.
const WARM_UP_PERIOD: Duration = Duration::from_millis(500);

/// The sizes of the benchmark.
#[derive(Debug, Clone)]
pub struct Requests {
    /// The number of services, and of configurations, from the second stage on.
    pub entries: usize,
    /// Only requests whose name or interface has one of these texts; all if there is none.
    pub only: Vec<String>,
    /// Each request is sent for `saturation`, after its own warm-up.
    pub load: LoadPlan,
    /// Whether it is an error when a target lacks a request, or its response lacks entries. Otherwise the row is left out.
    pub is_strict: bool,
}

/// One kind of request through one interface.
struct Request {
    name: String,
    interface: Protocol,
    /// They are sent in turn.
    calls: Vec<(Call, Entries)>,
    /// Whether a server goes on working after its response, to replicate or to store.
    is_write: bool,
}

impl Request {
    fn read(name: &str, interface: Protocol, calls: Vec<(Call, Entries)>) -> Self {
        Self { name: name.to_owned(), interface, calls, is_write: false }
    }

    fn write(name: &str, interface: Protocol, calls: Vec<Call>) -> Self {
        let calls = calls.into_iter().map(|call| (call, Entries::default())).collect();
        Self { is_write: true, ..Self::read(name, interface, calls) }
    }

    fn title(&self) -> String {
        format!("{} by {}", self.name, self.interface.name())
    }

    fn row(&self, values: Round) -> Observation {
        Observation::new(ABOUT.name, UNIT, values).with(REQUEST, &self.name).with(INTERFACE, self.interface.name())
    }
}

/// The requests of a cluster in each interface.
fn interfaces(api: &Api) -> [Api; 4] {
    [Protocol::Grpc, Protocol::V1, Protocol::V2, Protocol::V3].map(|protocol| Api { protocol, ..api.clone() })
}

impl Experiment for Requests {
    fn about(&self) -> &'static About {
        &ABOUT
    }

    fn length(&self, _has_timers: bool) -> Duration {
        let requests = 80;
        let placing = Duration::from_secs(20);
        let usual_warm_up = self.load.warm_up.min(WARM_UP_PERIOD * 4);
        (usual_warm_up + self.load.saturation) * requests + placing
    }

    fn run<'a>(&'a self, session: &'a Session<'_>) -> LocalBoxFuture<'a, Result<Done>> {
        Box::pin(async move { Ok(Done { observations: self.stages(session).await?, left_behind: None }) })
    }
}

impl Requests {
    async fn stages(&self, session: &Session<'_>) -> Result<Vec<Observation>> {
        let (api, mut data, mut rows) = (session.api(), Data::default(), Vec::new());

        data.grow(session, self.entries / 10).await?;
        data.place_beating(session).await?;
        let first = [naming::single(api, &data)?, config::single(api, &data)?, Self::pages(session, &data)?];
        rows.extend(self.stage(session, self.chosen(first)).await?);

        let has_pages = !self.chosen([Self::pages(session, &data)?]).is_empty();
        if has_pages {
            data.grow(session, self.entries).await?;
            rows.extend(self.stage(session, self.chosen([Self::pages(session, &data)?])).await?);
        }

        data::place_large(session).await?;
        let last = [config::large_reads(api)?, naming::stored(api, &data)?, config::writes(api, &data)?];
        rows.extend(self.stage(session, self.chosen(last)).await?);
        ensure!(!rows.is_empty(), "the server supports no request whose name contains {}", self.only.join(" or "));
        Ok(rows)
    }

    fn pages(session: &Session<'_>, data: &Data) -> Result<Vec<Request>> {
        // r-nacos looks for a text anywhere in a data id, and takes a star for itself.
        let is_rnacos = session.cluster.nodes.iter().all(|node| node.kind == NodeKind::Rnacos);
        let wildcard = if is_rnacos { "" } else { "*" };
        Ok(naming::pages(session.api(), data)?
            .into_iter()
            .chain(config::pages(session.api(), data, wildcard)?)
            .collect())
    }

    fn chosen<const N: usize>(&self, requests: [Vec<Request>; N]) -> Vec<Request> {
        let is_chosen = |it: &Request| self.only.is_empty() || self.only.iter().any(|text| it.title().contains(text));
        requests.into_iter().flatten().filter(is_chosen).collect()
    }

    async fn stage(&self, session: &Session<'_>, requests: Vec<Request>) -> Result<Vec<Observation>> {
        let (mut rows, mut served) = (Vec::new(), Vec::new());
        for request in requests {
            let problem = match examine(session, &request).await? {
                Responses::Right => {
                    served.push(request);
                    continue;
                }
                Responses::NotServed if !self.is_strict => continue,
                Responses::NotServed => "the server does not support this request".to_owned(),
                Responses::Wrong(note) => note,
            };
            let errors = u64::from(self.is_strict);
            rows.push(Observation { errors, notes: vec![problem], ..request.row(Round::default()) });
        }
        rest(session.cluster).await;
        for request in served.iter().take_while(|_| !session.stop.is_cancelled()) {
            ensure!(!session.is_over(), NotMeasured::NoTime);
            session.progress.status(&format!("{} on {}", request.title(), session.cluster.target));
            rows.push(self.measure(session, request).await?);
        }
        Ok(rows)
    }

    async fn measure(&self, session: &Session<'_>, request: &Request) -> Result<Observation> {
        let calls: Arc<[Call]> = request.calls.iter().map(|(call, _)| call.clone()).collect();
        let warm_up = match warm_up::run(session, self.load, WARM_UP_PERIOD, calls.clone()).await {
            Ok(warm_up) => warm_up,
            // The other requests of the round can still be measured.
            Err(error) => {
                return Ok(Observation {
                    errors: 1,
                    notes: vec![format!("{error:#}")],
                    ..request.row(Round::default())
                });
            }
        };
        if request.is_write {
            // What the warm-up has left to do must not count for the measured requests.
            rest(session.cluster).await;
        }
        let before = cpu_seconds(session.cluster);
        let done = saturation::run(session, self.load.saturation, self.load.connections, calls, warm_up.calls).await?;
        if request.is_write {
            rest(session.cluster).await;
        }
        let micros = (cpu_seconds(session.cluster) - before) * 1e6;
        let each = (done.answered > 0).then(|| micros / done.answered as f64);
        let mut row = Observation { errors: done.errors, ..request.row(Round::of(each)) };
        row.notes.extend(done.first_error);
        warm_up.describe(&mut row, session.round);
        Ok(row)
    }
}

/// What the nodes respond to a request.
enum Responses {
    Right,
    NotServed,
    Wrong(String),
}

async fn examine(session: &Session<'_>, request: &Request) -> Result<Responses> {
    for client in session.clients {
        for (call, entries) in request.calls.iter().take(CHECKED) {
            let reply = client.send_within(&call.clone().with_any_status(), CALL_LIMIT).await?;
            if NOT_SERVED.contains(&reply.status) {
                return Ok(Responses::NotServed);
            }
            if !call.expect.holds(reply.status, &reply.body) {
                return Ok(Responses::Wrong(format!("the request is refused with status {}", reply.status)));
            }
            if let Err(difference) = entries.check(&reply.body) {
                return Ok(Responses::Wrong(difference));
            }
        }
    }
    Ok(Responses::Right)
}

/// The CPU time of all nodes, and of their database server.
fn cpu_seconds(cluster: &Cluster) -> f64 {
    let of_database = cluster.database_pid().and_then(procfs::cpu_seconds);
    cluster.cpu_seconds().into_iter().chain(of_database).sum()
}

/// Waits until the servers have done what writes have left to do.
async fn rest(cluster: &Cluster) {
    let give_up = Instant::now() + REST_LIMIT;
    while Instant::now() < give_up {
        let before = cpu_seconds(cluster);
        sleep(REST_STEP).await;
        if cpu_seconds(cluster) - before < REST_STEP.as_secs_f64() * REST_SHARE {
            return;
        }
    }
}
