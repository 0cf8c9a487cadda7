//! Reports changes of the health of persistent instances at once.
//!
//! Distro lists do not contain persistent instances, so Tandem nodes need this channel as well. Without it, peers would
//! learn of a change only in the next round.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use tandem_common::tasks::on_this_node;
use tandem_naming::changes::Changes;
use tandem_naming::model::ServiceId;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval_at};

use super::{Checksums, PERIOD, Report};
use crate::Distro;

/// Changes within this time are reported together.
const GRAIN: Duration = Duration::from_millis(20);

/// Pending reports to a peer, and whether one is under way.
#[derive(Debug, Default)]
struct Unsent {
    services: HashSet<ServiceId>,
    busy: bool,
}

/// Reports every change of health from now on, until dropped.
pub(crate) fn run(distro: Arc<Distro>) -> impl Future<Output = ()> {
    let changes = distro.registry.subscribe_to(|_, change| change.health || change.persistent);
    report_all(distro, changes)
}

async fn report_all(distro: Arc<Distro>, mut changes: Changes) {
    // Every service that may have persistent instances. Each round removes those without.
    let mut persistent: HashSet<ServiceId> =
        distro.registry.services().iter().map(|service| service.id().clone()).collect();
    let mut rounds = interval_at(Instant::now() + PERIOD, PERIOD);
    rounds.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut unsent: HashMap<String, Unsent> = HashMap::new();
    let mut sending: JoinSet<String> = JoinSet::new();
    loop {
        tokio::select! {
            changed = changes.next() => {
                let changed = changed.into_iter().filter(|(id, _)| has_persistent(&distro, id));
                let mut of_health = Vec::new();
                for (id, change) in changed {
                    persistent.insert(id.clone());
                    if change.health && distro.responsible(&id.name) {
                        of_health.push(id);
                    }
                }
                if of_health.is_empty() {
                    continue;
                }
                for peer in distro.members.peers() {
                    unsent.entry(peer.address).or_default().services.extend(of_health.iter().cloned());
                }
                tokio::time::sleep(GRAIN).await;
            }
            _ = rounds.tick() => {
                let peers = distro.members.peers();
                unsent.retain(|address, unsent| unsent.busy || peers.iter().any(|peer| peer.address == *address));
                persistent.retain(|id| has_persistent(&distro, id));
                let ours = persistent.iter().filter(|id| distro.responsible(&id.name));
                let ours: Vec<ServiceId> = ours.cloned().collect();
                // Official peers get a round of all services anyway.
                for peer in peers.into_iter().filter(|peer| peer.is_tandem() && !ours.is_empty()) {
                    unsent.entry(peer.address).or_default().services.extend(ours.iter().cloned());
                }
            }
            Some(reported) = sending.join_next() => {
                if let Some(unsent) = reported.ok().and_then(|address| unsent.get_mut(&address)) {
                    unsent.busy = false;
                }
            }
        }
        for (address, unsent) in unsent.iter_mut().filter(|(_, unsent)| !unsent.busy && !unsent.services.is_empty()) {
            unsent.busy = true;
            let services = std::mem::take(&mut unsent.services);
            sending.spawn(on_this_node(report(Arc::clone(&distro), address.clone(), services)));
        }
    }
}

fn has_persistent(distro: &Distro, id: &ServiceId) -> bool {
    distro.registry.get(id).is_some_and(|service| !service.read().persistent.is_empty())
}

/// Reports the services to a peer and returns its address. A lost report is repeated in the next round.
async fn report(distro: Arc<Distro>, address: String, services: HashSet<ServiceId>) -> String {
    let mut namespaces: BTreeMap<_, BTreeMap<String, String>> = BTreeMap::new();
    for id in services {
        if let Some(service) = distro.registry.get(&id) {
            let checksum = service.view().checksum.clone();
            namespaces.entry(id.namespace.clone()).or_default().insert(id.name.to_string(), checksum);
        }
    }
    for (namespace, services) in namespaces {
        let checksums = Checksums { namespace: namespace.to_string(), by_service: services.into_iter().collect() };
        let Ok(statuses) = serde_json::to_string(&checksums) else { continue };
        let report = Report { client_ip: distro.members.self_address(), statuses };
        let Ok(body) = serde_json::to_string(&report) else { continue };
        if let Err(error) = distro.client.status(&address, body).await {
            tracing::debug!(peer = address, %error, "health report not delivered");
            break;
        }
    }
    address
}
