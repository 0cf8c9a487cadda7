//! Registers of persistent data. Processes set, remove and read them, one operation at a time each, as a check for
//! linearizability needs it. Every value is set only once in a run.
//!
//! Half of the registers are persistent instances, which are registered with the value in their metadata, and
//! deregistered. The other half are services with or without the value in their metadata. Each register has its own
//! service. Official members write the instances of a service as one record, and may lose one of two concurrent writes,
//! which is not tested here.
//!
//! gRPC has no request for the metadata of a service. Over gRPC, all registers are instances, and are read from lists.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Result, bail};
use http::Method;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde::Deserialize;
use tandem_client::call::Expect;
use tandem_client::{Api, Call, ClientError, Instance, Protocol};
use tandem_results::history::{Action, Event, Outcome, Persistent, Recorder};
use tandem_results::stats::derived_seed;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::Population;
use super::ring::Server;

/// Address of the instances. The harness does not listen on this port, and their health does not matter.
const IP: &str = "127.0.0.1";
const PORT: &str = "9";

/// How long the preparation of the registers may take.
const SETUP_LIMIT: Duration = Duration::from_secs(60);

/// Number of tasks that remove the registers after a run, and their time limit.
const CLEARERS: u32 = 8;
const CLEAR_LIMIT: Duration = Duration::from_secs(20);

/// Percentages of set and remove operations; the other operations are reads.
const SETS: u32 = 50;
const REMOVES: u32 = 15;

/// The size of the workload.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RegisterPlan {
    /// Number of registers.
    pub(crate) count: u32,
    /// Processes per node.
    pub(crate) processes: u32,
    /// Operations of a process on a register before it takes the next one.
    pub(crate) turns: u32,
    /// Pause of a process between two operations.
    pub(crate) pause: Duration,
}

/// The registers of a run, with the processes that work on them.
pub(crate) struct Registers {
    pub(crate) plan: RegisterPlan,
    pub(crate) servers: Vec<Server>,
    /// Whether gRPC clients write over HTTP.
    pub(crate) writes_over_http: bool,
    /// The services of the registers, one for each.
    pub(crate) population: Population,
    pub(crate) recorder: Arc<Recorder>,
    pub(crate) seed: u64,
    /// How often a process has taken a register so far, the next value, and the next process.
    pub(crate) taken: AtomicU32,
    pub(crate) values: AtomicU64,
    pub(crate) processes: AtomicU32,
}

/// An answer about an instance or a service, with the register's value in its metadata.
#[derive(Deserialize)]
struct Held {
    #[serde(default)]
    metadata: Option<Metadata>,
}

/// A `QueryServiceResponse`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Listed {
    service_info: Hosts,
}

#[derive(Deserialize)]
struct Hosts {
    hosts: Vec<Held>,
}

#[derive(Deserialize)]
struct Metadata {
    #[serde(default)]
    value: Option<String>,
}

impl Registers {
    /// Creates the services behind half of the registers. Each gets an instance that never changes, because servers
    /// remove an empty service after two minutes (`compat/spec/naming-api.md` §16).
    ///
    /// # Errors
    /// When no server creates them in time.
    pub(crate) async fn prepare(&self) -> Result<()> {
        let began = Instant::now();
        for register in (0..self.plan.count).filter(|it| !self.is_instance(*it)) {
            let name = self.population.service_name(register);
            let occupant = [("serviceName", name), ("ip", IP), ("port", PORT), ("ephemeral", "false")];
            for (path, query) in [("/v1/ns/service", &occupant[..1]), ("/v1/ns/instance", &occupant)] {
                while let Err(said) = self.try_each(Method::POST, path, query).await {
                    if began.elapsed() > SETUP_LIMIT {
                        bail!("no node accepts persistent writes: {said}");
                    }
                    sleep(Duration::from_millis(500)).await;
                }
            }
        }
        Ok(())
    }

    /// Sends a request to one server after the other, until a server executes it or reports that it is already done.
    async fn try_each(&self, method: Method, path: &str, query: &[(&str, &str)]) -> Result<(), String> {
        let mut said = String::from("there is no server");
        for (_, client) in &self.servers {
            let call =
                call(method.clone(), client.context(), path, query, Expect::Any).map_err(|error| error.to_string())?;
            match client.send(&call).await {
                Ok(_) => return Ok(()),
                Err(ClientError::Refused { body, .. }) if says_done(&method, &body) => return Ok(()),
                Err(error) => said = error.to_string(),
            }
        }
        Err(said)
    }

    /// Runs the processes until `over` is cancelled.
    pub(crate) async fn run(self: Arc<Self>, over: CancellationToken) {
        let mut workers = JoinSet::new();
        for at in 0..self.servers.len() {
            for worker in 0..self.plan.processes {
                let (this, over) = (self.clone(), over.clone());
                workers.spawn(async move { this.work(at, worker, over).await });
            }
        }
        while workers.join_next().await.is_some() {}
    }

    async fn work(&self, at: usize, worker: u32, over: CancellationToken) {
        let parts = ["register worker", &at.to_string(), &worker.to_string()];
        let mut random = StdRng::seed_from_u64(derived_seed(self.seed, &parts));
        let mut process = self.new_process();
        let (mut taken, mut used) = (0, 0);
        loop {
            tokio::select! {
                () = sleep(self.plan.pause) => {}
                () = over.cancelled() => return,
            }
            if used == 0 {
                taken = self.taken.fetch_add(1, Ordering::Relaxed);
            }
            let register = taken % self.plan.count.max(1);
            let action = match random.random_range(0..100) {
                // Set every register once before any other operation. So each has a value whose loss is noticed, even
                // if the register is never written again.
                _ if used == 0 && taken < self.plan.count => Action::Set(self.values.fetch_add(1, Ordering::Relaxed)),
                it if it < SETS => Action::Set(self.values.fetch_add(1, Ordering::Relaxed)),
                it if it < SETS + REMOVES => Action::Remove,
                _ => Action::Read,
            };
            used = (used + 1) % self.plan.turns.max(1);
            // The operation may still take effect later. So this process ends here, and a new one continues with
            // another register.
            if self.act(process, at, register, action).await == Outcome::Indefinite {
                process = self.new_process();
                used = 0;
            }
        }
    }

    /// Reads every register at every node, one after the other.
    pub(crate) async fn read_all(&self) {
        for at in 0..self.servers.len() {
            let process = self.new_process();
            for register in 0..self.plan.count {
                self.act(process, at, register, Action::Read).await;
            }
        }
    }

    /// Removes all registers, as far as the nodes do so in time. Otherwise a cluster would start more slowly after each
    /// run, and official nodes that start slowly hang (`cluster::hang`).
    pub(crate) async fn clear(self: Arc<Self>) {
        let mut workers = JoinSet::new();
        for worker in 0..CLEARERS {
            let this = self.clone();
            workers.spawn(async move {
                for register in (worker..this.plan.count).step_by(CLEARERS as usize) {
                    // A register that remains does no harm by itself.
                    let _ = this.remove(register).await;
                }
            });
        }
        // Dropping the set cancels tasks that are not done in time.
        let _ = timeout(CLEAR_LIMIT, async { while workers.join_next().await.is_some() {} }).await;
    }

    async fn remove(&self, register: u32) -> Result<(), String> {
        let name = self.population.service_name(register);
        let instance = [("serviceName", name), ("ip", IP), ("port", PORT), ("ephemeral", "false")];
        self.try_each(Method::DELETE, "/v1/ns/instance", &instance).await?;
        self.try_each(Method::DELETE, "/v1/ns/service", &instance[..1]).await
    }

    /// Whether the register belongs to an instance; otherwise it belongs to a service.
    fn is_instance(&self, register: u32) -> bool {
        register.is_multiple_of(2) || self.servers.iter().all(|it| it.1.api().protocol == Protocol::Grpc)
    }

    fn new_process(&self) -> u32 {
        self.processes.fetch_add(1, Ordering::Relaxed)
    }

    async fn act(&self, process: u32, at: usize, register: u32, action: Action) -> Outcome {
        let Some((node, client)) = self.servers.get(at) else { return Outcome::Failed };
        let name = self.population.service_name(register);
        let is_grpc = client.api().protocol == Protocol::Grpc && (action == Action::Read || !self.writes_over_http);
        let call = rendered(client.api(), is_grpc, name, self.is_instance(register), action);
        let Ok(call) = call else { return Outcome::Failed };
        let sent = self.recorder.now();
        let answer = client.send(&call).await;
        let done = self.recorder.now();
        let status = match &answer {
            Ok(reply) => Some(reply.status),
            Err(ClientError::Refused { status, .. }) => Some(*status),
            Err(_) => None,
        };
        let outcome = match (answer, action) {
            (Ok(reply), Action::Read) => value(client.api(), &reply.body).map_or(Outcome::Failed, Outcome::Value),
            // Nodes report an absent instance as an error (`compat/spec/naming-api.md` §6).
            (Err(ClientError::Refused { body, .. }), Action::Read) if says_absent(&body) => Outcome::Value(None),
            // A read changes nothing, so a lost answer is no uncertainty.
            (Err(_), Action::Read) => Outcome::Failed,
            (Ok(_), _) => Outcome::Ok,
            (Err(error), _) if error.is_indefinite() => Outcome::Indefinite,
            (Err(_), _) => Outcome::Failed,
        };
        let on = if self.is_instance(register) { "instance" } else { "service" }.to_owned();
        let node = *node;
        self.recorder.add(Event::Persistent(Persistent {
            process,
            register,
            on,
            action,
            sent,
            done,
            node,
            status,
            outcome,
        }));
        outcome
    }
}

/// The value of a register in the response to a read.
fn value(api: &Api, body: &[u8]) -> serde_json::Result<Option<u64>> {
    let held = match api.protocol {
        Protocol::Grpc => serde_json::from_slice::<Listed>(body)?.service_info.hosts.pop(),
        _ => Some(serde_json::from_slice::<Held>(body)?),
    };
    Ok(held.and_then(|it| it.metadata?.value?.parse().ok()))
}

/// Whether the answer says that the object to create already exists, or that the object to remove does not.
fn says_done(method: &Method, body: &str) -> bool {
    let words: &[&str] = if *method == Method::POST { &["already exists"] } else { &["not exist", "not found"] };
    words.iter().any(|it| body.contains(it))
}

fn says_absent(body: &str) -> bool {
    ["no service", "no ips found", "no matched ip"].iter().any(|it| body.contains(it))
}

fn rendered(api: &Api, is_grpc: bool, service: &str, is_instance: bool, action: Action) -> Result<Call, ClientError> {
    let value = match action {
        Action::Set(value) => format!(r#"{{"value":"{value}"}}"#),
        Action::Remove | Action::Read => String::new(),
    };
    if is_grpc {
        let port = PORT.parse().unwrap_or_default();
        let instance = Instance { service: service.to_owned(), ip: IP.to_owned(), port, metadata: value };
        return match action {
            Action::Read => api.list(service, Expect::Any),
            // Official 2.x members write the whole instance when its health changes, which can undo a concurrent write.
            _ => Ok(api.persistent_with_health(&instance, action == Action::Remove, false)),
        };
    }
    let (context, mut query) = (api.context.as_str(), vec![("serviceName", service)]);
    if is_instance {
        query.extend([("ip", IP), ("port", PORT)]);
        let method = match action {
            Action::Set(_) => Method::POST,
            Action::Remove => Method::DELETE,
            Action::Read => return call(Method::GET, context, "/v1/ns/instance", &query, Expect::Any),
        };
        query.extend([("ephemeral", "false"), ("metadata", &value)]);
        query.extend((api.protocol == Protocol::Grpc).then_some(("healthy", "false")));
        return call(method, context, "/v1/ns/instance", &query, Expect::Ok);
    }
    if action == Action::Read {
        return call(Method::GET, context, "/v1/ns/service", &query, Expect::Any);
    }
    query.extend([("protectThreshold", "0"), ("metadata", &value)]);
    call(Method::PUT, context, "/v1/ns/service", &query, Expect::Ok)
}

fn call(
    method: Method,
    context: &str,
    path: &str,
    query: &[(&str, &str)],
    expect: Expect,
) -> Result<Call, ClientError> {
    Ok(Call { method, expect, ..Call::get(context, path, query)? })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_operation_is_one_call() {
        let api = Api { context: "/nacos".to_owned(), ..Api::default() };
        let text = |is_instance, action| {
            let call = rendered(&api, false, "s", is_instance, action).unwrap();
            format!("{} {}", call.method, call.target)
        };
        assert_eq!(
            text(true, Action::Set(7)),
            "POST /nacos/v1/ns/instance?serviceName=s&ip=127.0.0.1&port=9&ephemeral=false&metadata=%7B%22value%22%3A%227%22%7D"
        );
        assert_eq!(text(true, Action::Read), "GET /nacos/v1/ns/instance?serviceName=s&ip=127.0.0.1&port=9");
        assert_eq!(text(false, Action::Remove), "PUT /nacos/v1/ns/service?serviceName=s&protectThreshold=0&metadata=");
        assert_eq!(value(&api, br#"{"service":"s","metadata":{"value":"7"}}"#).unwrap(), Some(7));
    }

    #[test]
    fn over_grpc_a_register_is_read_from_the_list() {
        let api = Api { protocol: Protocol::Grpc, ..Api::default() };
        let names = [Action::Set(7), Action::Remove, Action::Read]
            .map(|it| rendered(&api, true, "s", true, it).unwrap().name());
        assert_eq!(names, ["PersistentInstanceRequest", "PersistentInstanceRequest", "ServiceQueryRequest"]);
        assert_eq!(value(&api, br#"{"serviceInfo":{"hosts":[{"metadata":{"value":"7"}}]}}"#).unwrap(), Some(7));
        assert_eq!(value(&api, br#"{"serviceInfo":{"hosts":[]}}"#).unwrap(), None);
        assert!(value(&api, br#"{"resultCode":200}"#).is_err(), "a response without a list is no absent value");
    }
}
