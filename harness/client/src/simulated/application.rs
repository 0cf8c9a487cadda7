//! An application that speaks gRPC, like the official Java client from 2.0 on (`compat/spec/grpc.md` §3).
//!
//! When it loses its connection, it goes to the next server of its list, and registers and subscribes there.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;

use super::{HEALTH_PERIOD, RESET};
use crate::grpc::{Message, Stream};
use crate::{Api, Call, ClientError, Connection, Instance, NacosClient, Protocol, Reply};

/// Number of failed health checks after which an application goes to another server.
const FAILED_CHECKS_MAX: u32 = 3;

/// Pause after a server that has not taken the application. It grows by itself with each further one.
const PAUSE: Duration = Duration::from_millis(100);

/// The longest of these pauses, as a multiple.
const PAUSES_MAX: u32 = 50;

/// An application, before it has connected.
#[derive(Debug)]
pub struct Application {
    /// The servers that it knows.
    pub servers: Arc<[Arc<NacosClient>]>,
    /// The position of the one that it tries first, modulo their number.
    pub first_server: usize,
    /// Its instance.
    pub instance: Instance,
    /// The services that it subscribes to.
    pub subscriptions: Vec<String>,
    /// It registers no sooner than this.
    pub registers_at: Instant,
    /// After a lost connection, it registers only at the next multiple of this period.
    pub redo_period: Option<Duration>,
    /// Whether it leaves a server that asks for that. Otherwise it stays until the connection ends.
    pub obeys_resets: bool,
    /// Time limit of a request.
    pub call_limit: Duration,
    /// Limits the connections that several applications open at a time.
    pub connecting: Option<Arc<Semaphore>>,
}

/// What an application asks of a server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Request<'a> {
    /// A connection. A witness hears of it only if it fails.
    Connect,
    /// The registration of its instance.
    Register,
    /// The subscription to this service.
    Subscribe(&'a str),
    /// A health check of the connection.
    HealthCheck,
    /// The deregistration of its instance.
    Deregister,
}

/// A request that has ended.
#[derive(Debug)]
pub struct Attempt<'a> {
    /// The request.
    pub request: Request<'a>,
    /// The position of the server in the application's list.
    pub server: usize,
    /// When it was sent.
    pub began: Instant,
    /// Its response.
    pub answer: Result<Reply, ClientError>,
}

/// Records what happens to an application.
pub trait Witness: Sync {
    /// A request has ended.
    fn attempted(&self, attempt: Attempt<'_>);

    /// The server at this position has sent a message.
    fn pushed(&self, server: usize, message: &Message);

    /// The server at this position no longer serves the application.
    fn lost(&self, server: usize);

    /// A server has the instance and all subscriptions.
    fn served(&self) {}

    /// When the application is to leave.
    fn leaves_at(&self) -> Option<Instant> {
        None
    }
}

/// The connection of an application that is due to leave. It ends with this value.
pub struct Served {
    server: usize,
    connection: Connection,
    _stream: Stream,
}

/// Why an application has done with a server.
enum Parting {
    /// The server has not taken it.
    Refused,
    Lost,
    DueToLeave,
}

impl Application {
    /// Keeps the instance and the subscriptions until the witness says that the application leaves.
    pub fn run<'a>(&'a self, witness: &'a dyn Witness) -> BoxFuture<'a, Served> {
        Box::pin(async move {
            let mut server = self.first_server;
            let mut refusals = 0;
            let mut was_served = false;
            loop {
                server %= self.servers.len().max(1);
                let mut parting = Parting::Refused;
                if let Some((mut connection, mut stream)) = self.connect(server, witness).await {
                    let closed = CancellationToken::new();
                    parting = tokio::select! {
                        parting = self.read(&mut stream, server, &closed, witness) => parting,
                        parting = self.stay(&mut connection, server, was_served, &closed, witness) => parting,
                    };
                    if matches!(parting, Parting::DueToLeave) {
                        return Served { server, connection, _stream: stream };
                    }
                }
                if matches!(parting, Parting::Lost) {
                    witness.lost(server);
                    was_served = true;
                    refusals = 0;
                } else {
                    refusals = (refusals + 1).min(PAUSES_MAX);
                    sleep(PAUSE * refusals).await;
                }
                server += 1;
            }
        })
    }

    /// Sends the last request of an application that leaves.
    pub fn leave<'a>(&'a self, served: &'a mut Served, request: Request<'a>) -> BoxFuture<'a, Attempt<'a>> {
        Box::pin(self.attempt(&mut served.connection, served.server, request))
    }

    async fn connect(&self, server: usize, witness: &dyn Witness) -> Option<(Connection, Stream)> {
        let _turn = match &self.connecting {
            Some(turns) => turns.acquire().await.ok(),
            None => None,
        };
        let began = Instant::now();
        match self.servers.get(server)?.connect().await {
            Ok(connected) => Some(connected),
            Err(error) => {
                witness.attempted(Attempt { request: Request::Connect, server, began, answer: Err(error) });
                None
            }
        }
    }

    /// Receives the messages of a server. Their end is left to [`Self::stay`], so that a request under way is recorded.
    async fn read(
        &self,
        stream: &mut Stream,
        server: usize,
        closed: &CancellationToken,
        witness: &dyn Witness,
    ) -> Parting {
        while let Some(message) = stream.next().await {
            if self.obeys_resets && message.kind == RESET {
                return Parting::Lost;
            }
            witness.pushed(server, &message);
        }
        closed.cancel();
        std::future::pending().await
    }

    /// Registers and subscribes, and then checks the connection.
    async fn stay(
        &self,
        connection: &mut Connection,
        server: usize,
        was_served: bool,
        closed: &CancellationToken,
        witness: &dyn Witness,
    ) -> Parting {
        let mut succeeds = async |request| {
            let attempt = self.attempt(connection, server, request).await;
            let is_done = attempt.answer.is_ok();
            witness.attempted(attempt);
            is_done
        };
        sleep_until(self.next_registration(was_served)).await;
        if !succeeds(Request::Register).await {
            return Parting::Refused;
        }
        for service in &self.subscriptions {
            if !succeeds(Request::Subscribe(service)).await {
                return Parting::Refused;
            }
        }
        witness.served();
        let mut failed_checks = 0;
        while failed_checks < FAILED_CHECKS_MAX {
            let next_check = Instant::now() + HEALTH_PERIOD;
            let wakes_at = witness.leaves_at().map_or(next_check, |end| end.min(next_check));
            if closed.run_until_cancelled(sleep_until(wakes_at)).await.is_none() || closed.is_cancelled() {
                break;
            }
            if witness.leaves_at().is_some_and(|end| end <= Instant::now()) {
                return Parting::DueToLeave;
            }
            match closed.run_until_cancelled(succeeds(Request::HealthCheck)).await {
                Some(true) => failed_checks = 0,
                Some(false) => failed_checks += 1,
                None => break,
            }
        }
        Parting::Lost
    }

    fn next_registration(&self, was_served: bool) -> Instant {
        let Some(period) = self.redo_period.filter(|_| was_served) else { return self.registers_at };
        let periods = self.registers_at.elapsed().div_duration_f64(period) as u32;
        self.registers_at + period * (periods + 1)
    }

    async fn attempt<'a>(&self, connection: &mut Connection, server: usize, request: Request<'a>) -> Attempt<'a> {
        let began = Instant::now();
        let answer = match self.call(request) {
            Ok(call) => connection.send(&call, self.call_limit).await,
            Err(error) => Err(error),
        };
        Attempt { request, server, began, answer }
    }

    fn call(&self, request: Request<'_>) -> Result<Call, ClientError> {
        // The other clients of the cluster may speak HTTP.
        let usual = self.servers.first().map(|server| server.api().clone()).unwrap_or_default();
        let api = Api { protocol: Protocol::Grpc, ..usual };
        match request {
            Request::Register => api.register(&self.instance, 1),
            Request::Subscribe(service) => Ok(api.subscribe(service)),
            Request::Connect | Request::HealthCheck => api.heartbeat(&self.instance),
            Request::Deregister => api.deregister(&self.instance),
        }
    }
}
