//! Subscribers of pushes that behave like the official Java client: they query a server for their service, name their
//! UDP port, repeat the query at the interval that the answer sets, and acknowledge pushes
//! (`compat/spec/health-and-push.md` §6.1).

use std::sync::Arc;
use std::time::Duration;

use rand::SeedableRng as _;
use rand::rngs::StdRng;
use serde::Deserialize;
use tandem_client::Call;
use tandem_client::simulated::PushSocket;
use tandem_results::history::{Ended, Event, Op, OpKind, Push, Recorder};
use tandem_results::stats::derived_seed;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use super::Population;
use super::ring::{self, Server};

/// Pause before the first repeated query, and after an answer without instances or a failed query. It doubles with each
/// failure.
const POLL_FIRST: Duration = Duration::from_secs(1);

/// Maximum number of doublings.
const DOUBLED_MAX: u32 = 6;

/// Longest pause between two queries, whatever an answer says.
const POLL_MAX: Duration = Duration::from_secs(60);

/// Timeout of a single wait for a packet. Waiting continues afterwards, so the value does not affect the results.
const LISTEN: Duration = Duration::from_secs(1);

/// The subscribers of a run. Subscriber `i` uses service `i % services` and server list `i % lists`.
pub(crate) struct Subscribers {
    pub(crate) count: u32,
    pub(crate) lists: Vec<Arc<[Server]>>,
    pub(crate) population: Population,
    pub(crate) recorder: Arc<Recorder>,
    pub(crate) seed: u64,
}

/// The fields of a list answer that determine the interval of queries.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Answer {
    #[serde(default)]
    cache_millis: u64,
    #[serde(default)]
    hosts: Vec<serde::de::IgnoredAny>,
}

impl Subscribers {
    /// Subscribes and receives pushes until `over` is cancelled.
    pub(crate) async fn run(self: Arc<Self>, over: CancellationToken) {
        let mut all = JoinSet::new();
        for number in 0..self.count {
            let list = (number as usize).checked_rem(self.lists.len()).and_then(|at| self.lists.get(at));
            let Some(servers) = list.filter(|it| !it.is_empty()).cloned() else { continue };
            let (this, over) = (self.clone(), over.clone());
            all.spawn(async move {
                let Some(address) = servers.first().map(|it| it.1.address().to_owned()) else { return };
                // Without a port there are no pushes, which the history shows.
                let Ok(socket) = PushSocket::open(&address).await else { return };
                tokio::select! {
                    () = this.ask(number, &servers, &socket) => {}
                    () = this.listen(number, &servers, &socket) => {}
                    () = over.cancelled() => {}
                }
            });
        }
        while all.join_next().await.is_some() {}
    }

    async fn ask(&self, number: u32, servers: &[Server], socket: &PushSocket) {
        let mut random = StdRng::seed_from_u64(derived_seed(self.seed, &["subscriber", &number.to_string()]));
        let name = self.population.service_name(number % self.population.services().max(1));
        let (mut due, mut doubled) = (Instant::now(), 0);
        loop {
            sleep_until(due).await;
            let context = servers.first().map_or("", |it| it.1.context());
            let to = socket.address();
            let Ok(call) = Call::subscribe(context, name, &to.ip().to_string(), to.port()) else { return };
            let sent = self.recorder.now();
            let round = ring::round(servers, &mut random, &self.recorder, &call).await;
            let answer = round.reply.and_then(|it| serde_json::from_slice::<Answer>(&it.body).ok());
            self.recorder.add(Event::Op(Op {
                kind: OpKind::Query,
                instance: number,
                due: self.recorder.at(due),
                sent,
                done: self.recorder.now(),
                tries: round.tries,
                ended: if answer.is_some() { Ended::Acknowledged } else { Ended::Failed },
                indefinite: false,
                last: false,
            }));
            let pause = match answer.filter(|it| !it.hosts.is_empty()) {
                Some(answer) => {
                    doubled = 0;
                    Duration::from_millis(answer.cache_millis).clamp(POLL_FIRST, POLL_MAX)
                }
                None => {
                    let pause = POLL_FIRST * 2u32.pow(doubled);
                    doubled = (doubled + 1).min(DOUBLED_MAX);
                    pause.min(POLL_MAX)
                }
            };
            due = Instant::now() + pause;
        }
    }

    async fn listen(&self, number: u32, servers: &[Server], socket: &PushSocket) {
        let service = number % self.population.services().max(1);
        loop {
            let Some(pushed) = socket.next(LISTEN).await else { continue };
            let present = self.population.read_hosts(&pushed.listing.hosts);
            let from = pushed.from.to_string();
            // If several nodes share an address, the sender is unknown.
            let mut of_address = servers.iter().filter(|it| it.1.address().starts_with(&format!("{from}:")));
            let node = of_address.next().map(|it| it.0).filter(|_| of_address.next().is_none());
            let at = self.recorder.at(pushed.at);
            let last_ref_time = u64::try_from(pushed.last_ref_time).unwrap_or_default();
            self.recorder.add(Event::Push(Push { at, node, subscriber: number, service, last_ref_time, present }));
        }
    }
}
