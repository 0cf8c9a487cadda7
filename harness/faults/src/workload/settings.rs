//! An operator's settings, as registers: the metadata of every service of the load, and the weight of one of its instances.
//! Clients keep these instances to the end of the run, so a server has no reason to drop a setting.
//!
//! Each setting is made before the faults. Those of the last service change all the time.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use anyhow::{Result, ensure};
use http::Method;
use serde_json::Value;
use tandem_client::call::Expect;
use tandem_client::{Call, ClientError, NacosClient};
use tandem_results::history::{Action, Event, Outcome, Persistent, Recorder, SETTINGS};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::Population;
use super::ring::Server;

/// The first number of these registers and of their processes, above those of [`super::Registers`].
const FIRST_REGISTER: u32 = 10_000;
const FIRST_PROCESS: u32 = 1 << 30;
/// Values are weights. The registered weight is 1, and servers take up to 10,000.
const VALUES: std::ops::Range<u32> = 2..10_000;
/// Time between two changes.
const PAUSE: Duration = Duration::from_secs(5);
/// How long the first settings may take.
const SETUP_LIMIT: Duration = Duration::from_secs(30);

/// The settings of a run. Setting `2 * s` is the metadata of service `s`, and the next one the weight of its first instance.
pub(crate) struct Settings {
    servers: Vec<Server>,
    population: Population,
    recorder: Arc<Recorder>,
    /// Counts operations, each of which is a process of its own, and writes.
    operations: AtomicU32,
    writes: AtomicU32,
}

impl Settings {
    pub(crate) fn new(servers: Vec<Server>, population: Population, recorder: Arc<Recorder>) -> Self {
        Settings { servers, population, recorder, operations: FIRST_PROCESS.into(), writes: VALUES.start.into() }
    }

    fn count(&self) -> u32 {
        2 * self.population.services()
    }

    /// Makes every setting. Call it when the instances are registered.
    ///
    /// # Errors
    /// When no node takes one in time.
    pub(crate) async fn make_all(&self) -> Result<()> {
        let (began, mut servers) = (Instant::now(), self.servers.iter().cycle());
        for setting in 0..self.count() {
            while let Some(server) = servers.next()
                && self.change(server, setting).await != Outcome::Ok
            {
                ensure!(began.elapsed() < SETUP_LIMIT, "no node accepts an operator's changes through /v2");
                sleep(PAUSE / 10).await;
            }
        }
        Ok(())
    }

    /// Changes the settings of the last service at one node after the other, until `over` is cancelled.
    pub(crate) async fn run(self: Arc<Self>, over: CancellationToken) {
        for (turn, server) in (0..).zip(self.servers.iter().cycle()) {
            if over.run_until_cancelled(sleep(PAUSE)).await.is_none() {
                return;
            }
            self.change(server, self.count() - 1 - turn % 2).await;
        }
    }

    /// Reads every setting at every node.
    pub(crate) async fn read_all(&self) {
        for server in &self.servers {
            for setting in 0..self.count() {
                self.act(server, setting, Action::Read).await;
            }
        }
    }

    async fn change(&self, server: &Server, setting: u32) -> Outcome {
        match self.writes.fetch_add(1, Ordering::Relaxed) {
            value if VALUES.contains(&value) => self.act(server, setting, Action::Set(value.into())).await,
            _ => Outcome::Failed,
        }
    }

    async fn act(&self, (node, client): &Server, setting: u32, action: Action) -> Outcome {
        let (is_weight, sent) = (setting % 2 == 1, self.recorder.now());
        let answer = self.send(client, setting, action).await;
        let outcome = match (&answer, action) {
            (Ok(body), Action::Read) => value(body, is_weight).map_or(Outcome::Failed, Outcome::Value),
            (Ok(_), _) => Outcome::Ok,
            (Err(error), Action::Set(_)) if error.is_indefinite() => Outcome::Indefinite,
            (Err(_), _) => Outcome::Failed,
        };
        self.recorder.add(Event::Persistent(Persistent {
            process: self.operations.fetch_add(1, Ordering::Relaxed),
            register: FIRST_REGISTER + setting,
            on: SETTINGS[usize::from(is_weight)].to_owned(),
            action,
            sent,
            done: self.recorder.now(),
            node: *node,
            status: match answer {
                Ok(_) => Some(200),
                Err(ClientError::Refused { status, .. }) => Some(status),
                Err(_) => None,
            },
            outcome,
        }));
        outcome
    }

    /// Returns the field `data` of the response.
    async fn send(&self, client: &NacosClient, setting: u32, action: Action) -> Result<Value, ClientError> {
        let (instance, is_weight) = (self.population.instance(setting / 2), setting % 2 == 1);
        let (method, value) = if let Action::Set(value) = action { (Method::PUT, value) } else { (Method::GET, 0) };
        let (port, weight, metadata) =
            (instance.port.to_string(), value.to_string(), format!(r#"{{"value":"{value}"}}"#));
        let (path, more) = match is_weight {
            true => ("/v2/ns/instance", vec![("ip", &*instance.ip), ("port", &port), ("weight", &weight)]),
            false => ("/v2/ns/service", vec![("metadata", &*metadata)]),
        };
        let query = [&[("serviceName", &*instance.service)], &more[..]].concat();
        let call = Call { method, expect: Expect::Any, ..Call::get(client.context(), path, &query)? };
        let reply = client.send(&client.api().scoped(call)?).await?;
        Ok(serde_json::from_slice::<Value>(&reply.body).unwrap_or_default()["data"].take())
    }
}

/// The value in the description of an instance or a service. `None` if that is no such description.
fn value(data: &Value, is_weight: bool) -> Option<Option<u64>> {
    Some(match is_weight {
        true => Some(data["weight"].as_f64()? as u64).filter(|weight| *weight >= VALUES.start.into()),
        false => data["metadata"].as_object()?.get("value").and_then(|value| value.as_str()?.parse().ok()),
    })
}
