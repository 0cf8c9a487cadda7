//! The normal client beside an attack. It sends heartbeats for a few instances, reads lists, and registers and
//! deregisters an instance, at a low fixed rate. Every call is sent when it is due, even if earlier calls are still
//! unanswered.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use parking_lot::Mutex;
use tandem_client::call::Expect;
use tandem_client::{Call, ClientError, Connection, Instance, Reply};
use tokio::sync::oneshot;

use super::judge::Call as Seen;

/// Address of the normal client. Tandem nodes reserve connections for their own host, so the client needs another
/// address.
const HOST: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 3));
/// Time between two calls.
const PERIOD: Duration = Duration::from_millis(20);
/// Timeout of a call, as in official clients.
pub(crate) const CALL_LIMIT: Duration = Duration::from_secs(3);
/// Time limit until the node shows all instances at the beginning.
const SETTLE_MAX: Duration = Duration::from_secs(20);
const SERVICES: usize = 5;
const INSTANCES_PER_SERVICE: usize = 4;

/// Names of the services with permanent instances.
pub(crate) fn services() -> impl Iterator<Item = String> {
    (0..SERVICES).map(|number| format!("normal-{number}"))
}

/// The results of the client so far.
#[derive(Debug, Clone, Default)]
pub(crate) struct Record {
    /// All completed calls, in the order of completion.
    pub calls: Vec<Seen>,
    /// Addresses of instances that were missing in a list although they sent heartbeats.
    pub lost: BTreeSet<String>,
}

/// The running client. It stops when dropped.
#[derive(Debug)]
pub(crate) struct Neighbour {
    begun: Instant,
    record: Arc<Mutex<Record>>,
    _stop: oneshot::Sender<()>,
}

struct Client {
    address: String,
    context: String,
    instances: Vec<Instance>,
    begun: Instant,
    idle: Mutex<Vec<Connection>>,
    record: Arc<Mutex<Record>>,
}

impl Neighbour {
    /// Registers the client's instances at a node, then starts its calls on a separate thread.
    ///
    /// # Errors
    /// When the node refuses the instances or does not show them.
    pub(crate) async fn start(address: &str, context: &str) -> Result<Self> {
        let instances = services().enumerate().flat_map(|(service, name)| {
            (0..INSTANCES_PER_SERVICE).map(move |number| Instance {
                service: name.clone(),
                ip: format!("10.66.{service}.{number}"),
                port: 80,
                metadata: String::new(),
            })
        });
        let (begun, record) = (Instant::now(), Arc::new(Mutex::new(Record::default())));
        let client = Arc::new(Client {
            address: address.to_owned(),
            context: context.to_owned(),
            instances: instances.collect(),
            begun,
            idle: Mutex::default(),
            record: Arc::clone(&record),
        });
        client.settle().await?;
        let (stop, stopped) = oneshot::channel();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let thread = std::thread::Builder::new().name("normal-client".to_owned());
        thread
            .spawn(move || {
                runtime.block_on(async {
                    tokio::select! {
                        _ = stopped => {}
                        () = client.work() => {}
                    }
                });
            })
            .context("the thread of the normal client")?;
        Ok(Neighbour { begun, record, _stop: stop })
    }

    /// Current time on the client's clock.
    pub(crate) fn now(&self) -> Duration {
        self.begun.elapsed()
    }

    /// The results so far.
    pub(crate) fn record(&self) -> Record {
        self.record.lock().clone()
    }
}

impl Client {
    /// Registers all instances, and waits until the lists show them.
    async fn settle(&self) -> Result<()> {
        loop {
            let mut problem = None;
            for instance in &self.instances {
                let register = Call::register(&self.context, instance, 1)?;
                problem = problem.or(self.send(&register).await.err().map(|error| error.to_string()));
            }
            for service in services() {
                match self.send(&Call::list(&self.context, &service, Expect::Any)?).await {
                    Ok(reply) => {
                        problem =
                            problem.or(self.missing(&service, &reply).next().map(|ip| format!("{ip} is not listed")));
                    }
                    Err(error) => problem = problem.or(Some(error.to_string())),
                }
            }
            match problem {
                None => return Ok(()),
                Some(problem) if self.begun.elapsed() > SETTLE_MAX => {
                    bail!("the normal client cannot begin: {problem}")
                }
                Some(_) => tokio::time::sleep(Duration::from_millis(200)).await,
            }
        }
    }

    async fn work(self: Arc<Self>) {
        let begun = tokio::time::Instant::now();
        for number in 0u32.. {
            let due = begun + PERIOD * number;
            tokio::time::sleep_until(due).await;
            let client = Arc::clone(&self);
            tokio::spawn(async move { client.call(number as usize, due.into_std()).await });
        }
    }

    async fn call(&self, number: usize, due: Instant) {
        let Some(instance) = self.instances.get(number % self.instances.len()) else { return };
        let passing = Instance {
            service: "normal-passing".to_owned(),
            ip: format!("10.66.100.{}", number / 10 % 250),
            port: 80,
            metadata: String::new(),
        };
        let context = &self.context;
        // Of ten calls, four are heartbeats, four read lists, one registers an instance, and one deregisters it.
        let call = match number / self.instances.len() % 5 {
            _ if number.is_multiple_of(10) => Call::register(context, &passing, 1),
            _ if number % 10 == 5 => Call::deregister(context, &passing),
            turn if (number + turn).is_multiple_of(2) => Call::beat_light(context, instance),
            _ => Call::list(context, &instance.service, Expect::Any),
        };
        let Ok(call) = call else { return };
        let answer = self.send(&call).await;
        let (from, took) = (due.saturating_duration_since(self.begun), due.elapsed());
        let mut record = self.record.lock();
        if let Ok(reply) = &answer
            && call.expect == Expect::Any
        {
            record.lost.extend(self.missing(&instance.service, reply));
        }
        record.calls.push(Seen { due: from, took, failed: answer.err().map(|error| error.to_string()) });
    }

    /// Permanent instances of a service that are missing in a list.
    fn missing(&self, service: &str, reply: &Reply) -> impl Iterator<Item = String> {
        let body = String::from_utf8_lossy(&reply.body).into_owned();
        let of_service = self.instances.iter().filter(move |instance| instance.service == service);
        let missing = of_service.filter(move |instance| !body.contains(&format!("\"ip\":\"{}\"", instance.ip)));
        missing.map(|instance| instance.ip.clone()).collect::<Vec<_>>().into_iter()
    }

    async fn send(&self, call: &Call) -> Result<Reply, ClientError> {
        let kept = self.idle.lock().pop();
        let mut connection = match kept {
            Some(connection) => connection,
            None => Connection::new(&self.address)?.coming_from(HOST),
        };
        let answer = connection.send(call, CALL_LIMIT).await;
        self.idle.lock().push(connection);
        answer
    }
}
