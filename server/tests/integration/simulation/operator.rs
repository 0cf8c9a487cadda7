//! An operator who changes instances and services at any node, through the Raft group. The operator removes nothing.
//!
//! - No committed setting ends while its instance lives: no node has listed the instance for [`STEADY_MS`] within the time
//!   that settings outlast it.
//! - In the end, every node has the committed settings.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tandem_common::simulation::elapsed_ms;
use tandem_naming::model::{DEFAULT_CLUSTER, InstanceKey, Selector, ServiceId};
use tandem_naming::registry::Registry;
use tandem_naming::write::services::Settings;
use tandem_naming_service::overrides::OverridePatch;
use tandem_naming_service::services::ServiceRules;
use tokio::time::sleep;

use super::checks::{CLIENT_IP, FIRST_CLIENT, service};
use super::connection_checks::{port, service_of};
use super::network::{Host, Network};
use super::plan::Plan;
use super::raft::Raft;

/// How long settings outlast their instances.
pub(super) const OUTLAST: Duration = Duration::from_secs(20);
/// An instance that a node lists for less than this may come and go before a slow network has told the others, ms.
const STEADY_MS: u64 = 10_000;

/// A service, or the instance at one of its ports.
type Subject = (ServiceId, Option<i32>);

#[derive(Default)]
struct Life {
    /// Since when each node has listed it without a break.
    listed: BTreeMap<usize, u64>,
    /// When a node last had listed it for [`STEADY_MS`].
    steady_ms: Option<u64>,
    has_setting: bool,
}

pub(super) struct Operator {
    pub(super) raft: Arc<Raft>,
    network: Arc<Network>,
    nodes: usize,
    lives: Mutex<BTreeMap<Subject, Life>>,
    /// The numbers of settings that were made, and of those that have ended.
    pub(super) counts: Mutex<(u64, u64)>,
}

pub(super) fn key(port: i32) -> InstanceKey {
    InstanceKey { ip: CLIENT_IP.into(), port, cluster: DEFAULT_CLUSTER.into() }
}

/// What the operator has set, as a text.
fn setting(registry: &Registry, (id, port): &Subject) -> Option<String> {
    match port {
        Some(port) => Some(format!("{:?}", registry.overrides(id)?.get(&key(*port))?)),
        None => registry.get(id)?.read().metadata.get("set").cloned(),
    }
}

impl Operator {
    pub(super) fn new(network: &Arc<Network>, plan: &Plan) -> Arc<Self> {
        let connected = (0..plan.connected).map(|client| (service_of(client), port(client)));
        let beating = (0..plan.clients).map(|client| (service(client % plan.services), FIRST_CLIENT + client as i32));
        let subjects = connected.chain(beating).flat_map(|(id, port)| [(id.clone(), None), (id, Some(port))]);
        let (raft, lives) = (Raft::new(network, plan.nodes), subjects.map(|it| (it, Life::default())).collect());
        let (network, counts) = (Arc::clone(network), Mutex::default());
        Arc::new(Operator { raft, network, nodes: plan.nodes, lives: Mutex::new(lives), counts })
    }

    /// Makes changes until the faults end.
    pub(super) async fn run(self: Arc<Self>) {
        let subjects = Vec::from_iter(self.lives.lock().keys().cloned());
        while !self.network.is_calm() {
            let ((id, port), value) =
                (subjects[self.network.random(0..subjects.len())].clone(), self.network.random(2..1000));
            if let Some(Host { process, node, .. }) = self.network.host(self.network.random(0..self.nodes)) {
                // A change that fails may be committed or not. The log tells.
                self.network.spawn(process.run(async move {
                    let Some(port) = port else {
                        let metadata = [("set".to_owned(), value.to_string())].into();
                        let settings = Settings { protect_threshold: 0.0, metadata, selector: Selector::None };
                        return drop(node.naming.update_service(ServiceRules::Later, &id, &settings.into()).await);
                    };
                    let enabled = Some(port >= FIRST_CLIENT || value % 2 == 0);
                    let _ = node
                        .naming
                        .patch(&id, &key(port), OverridePatch { weight: Some(value.into()), enabled, metadata: None })
                        .await;
                }));
            }
            sleep(Duration::from_millis(self.network.random(500..4_000))).await;
        }
    }

    /// Notes which instances live, and checks the settings that have ended since the last look.
    pub(super) fn look(&self, hosts: &[(usize, Host)]) -> Result<(), String> {
        let now = elapsed_ms();
        for (subject @ (id, port), life) in self.lives.lock().iter_mut() {
            let lists = |host: &Host| {
                let service = host.node.registry.get(id).filter(|_| !host.process.is_paused());
                service.is_some_and(|it| {
                    it.read().all().any(|one| one.healthy && port.is_none_or(|port| port == one.port))
                })
            };
            let listing = hosts.iter().filter(|(_, host)| lists(host));
            life.listed = listing.map(|(at, _)| (*at, life.listed.get(at).copied().unwrap_or(now))).collect();
            if life.listed.values().any(|since| since + STEADY_MS <= now) {
                life.steady_ms = Some(now);
            }
            let has_setting = setting(&self.raft.committed, subject).is_some();
            match (std::mem::replace(&mut life.has_setting, has_setting), has_setting) {
                (false, true) => self.counts.lock().0 += 1,
                (true, false) if life.steady_ms.is_some_and(|at| at + OUTLAST.as_millis() as u64 > now + STEADY_MS) => {
                    return Err(format!("the setting of {} {port:?} has ended, although its instance lives", id.name));
                }
                (true, false) => self.counts.lock().1 += 1,
                _ => {}
            }
        }
        Ok(())
    }

    pub(super) fn final_state(&self, hosts: &[(usize, Host)]) -> Result<(), String> {
        for (at, host) in hosts.iter().filter(|(at, _)| self.raft.is_current(*at)) {
            let differs = |it: &&Subject| setting(&host.node.registry, it) != setting(&self.raft.committed, it);
            if let Some((id, port)) = self.lives.lock().keys().find(differs) {
                return Err(format!("node {at} lacks the committed setting of {} {port:?}", id.name));
            }
        }
        Ok(())
    }
}
