//! Exchanges health flags with official nodes (compat/spec/membership.md §6.1, compat/spec/distro.md §7.6).
//!
//! An official node never takes health from an instance list, so flags have a channel of their own: each node reports
//! the checksums of the services that it owns, and a node with another checksum asks for the flags. Tandem nodes take
//! flags from lists; among them this channel serves persistent instances only (`persistent_health`).

pub(super) mod persistent_health;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use indexmap::IndexMap;
use parking_lot::Mutex;
use serde::Serialize;
use serde_json::value::RawValue;
use tandem_common::peers::PeerError;
use tandem_java::jackson::{self, bean};
use tandem_naming::changes::Change;
use tandem_naming::model::ServiceId;
use tokio::sync::Semaphore;

use super::Distro;
use super::one_call_per_peer::OneCallPerPeer;
use super::receive::PullError;

/// Time between two reports. Official nodes send the first one only 60 s after their start, which has no advantage.
const PERIOD: Duration = Duration::from_secs(5);
/// Number of services for which flags are fetched at the same time.
const PULLS_MAX: usize = 8;
/// Services that wait until their flags are fetched. Further services are left to the next report.
const WAITING_MAX: usize = 10_000;

/// The report of one namespace; sent as a JSON document inside a JSON string.
#[derive(Debug, Default, Serialize)]
struct Checksums {
    #[serde(rename = "namespaceId")]
    namespace: String,
    #[serde(rename = "serviceName2Checksum")]
    by_service: IndexMap<String, String>,
}

/// The report of one namespace, as it is received.
#[derive(Default)]
struct Received {
    namespace: String,
    by_service: Option<Box<RawValue>>,
}

bean!(Received = Received::default(); "namespaceId" => namespace, "serviceName2Checksum" => by_service);

#[derive(Debug, Serialize)]
struct Report<'a> {
    #[serde(rename = "clientIP")]
    client_ip: &'a str,
    statuses: String,
}

#[derive(Debug, Default)]
struct Statuses {
    ips: Vec<String>,
}

bean!(Statuses = Statuses::default(); "ips" => ips);

/// The services for which flags are being fetched.
#[derive(Debug)]
pub(super) struct Pulls {
    waiting: Mutex<HashSet<ServiceId>>,
    slots: Semaphore,
}

impl Default for Pulls {
    fn default() -> Self {
        Pulls { waiting: Mutex::default(), slots: Semaphore::new(PULLS_MAX) }
    }
}

/// Reports until dropped.
pub(super) async fn run(distro: Arc<Distro>) {
    let mut calls = OneCallPerPeer::default();
    loop {
        tokio::time::sleep(PERIOD).await;
        tandem_common::tasks::apart(async { report(&distro, &mut calls) }).await;
    }
}

/// Reports to all official peers, whatever their state.
fn report(distro: &Arc<Distro>, calls: &mut OneCallPerPeer) {
    let mut peers = distro.members.peers();
    peers.retain(|peer| !peer.is_tandem());
    if peers.is_empty() {
        return;
    }
    let report = |checksums| {
        let statuses = serde_json::to_string(&checksums).ok()?;
        serde_json::to_string(&Report { client_ip: distro.members.self_address(), statuses }).ok()
    };
    let reports: Arc<[String]> = checksums(distro).into_iter().filter_map(report).collect();
    for peer in peers {
        let (distro, reports, address) = (Arc::clone(distro), Arc::clone(&reports), peer.address.clone());
        calls.start(&peer.address, async move {
            for report in reports.iter() {
                if let Err(error) = distro.client.status(&address, report.clone()).await {
                    tracing::debug!(peer = address, %error, "health report not delivered");
                    // The remaining requests would fail as well. The next report repeats them.
                    return;
                }
            }
        });
    }
}

/// Checksums of the services that this node owns and that have instances, by namespace.
fn checksums(distro: &Distro) -> Vec<Checksums> {
    let mut namespaces: BTreeMap<_, BTreeMap<String, String>> = BTreeMap::new();
    for service in distro.registry.services() {
        let id = service.id();
        if distro.responsible(&id.name) && service.read().all().next().is_some() {
            let checksum = service.view().checksum.clone();
            namespaces.entry(id.namespace.clone()).or_default().insert(id.name.to_string(), checksum);
        }
    }
    namespaces
        .into_iter()
        .map(|(namespace, services)| Checksums {
            namespace: namespace.to_string(),
            by_service: services.into_iter().collect(),
        })
        .collect()
}

impl Distro {
    /// Takes the report of a member (`statuses` of `POST /service/status`) and asks, in the background, for the flags
    /// of every service that differs. False when the official answer is `fail`: the text is `null`.
    pub fn receive_status(self: &Arc<Self>, source: &str, statuses: &str) -> bool {
        let cannot_be_read = |error| tracing::debug!(source, %error, "health report cannot be parsed");
        let report = match jackson::read::<Option<Received>>(statuses) {
            Ok(Some(report)) => report,
            Ok(None) => return false,
            Err(error) => {
                cannot_be_read(error);
                return true;
            }
        };
        // Official nodes accept any part of a member's address here, and then call it.
        let Some(checksums) = report.by_service.filter(|_| self.members.is_member(source)) else { return true };
        let read = jackson::each_entry(checksums.get().as_bytes(), |name, checksum: Option<String>| {
            self.compare_status(source, ServiceId::new(report.namespace.as_str(), name), checksum.as_deref());
        });
        read.unwrap_or_else(cannot_be_read);
        true
    }

    fn compare_status(self: &Arc<Self>, source: &str, id: ServiceId, checksum: Option<&str>) {
        let Some(service) = self.registry.get(&id) else { return };
        service.refresh_checksum();
        // The local flags of an owned service are always right. The peer has another view of the cluster.
        if self.responsible(&id.name) || checksum.is_none_or(|checksum| service.view().checksum == checksum) {
            return;
        }
        let mut waiting = self.pulls.waiting.lock();
        if waiting.len() < WAITING_MAX && waiting.insert(id.clone()) {
            tandem_common::tasks::spawn(pull(Arc::clone(self), source.to_owned(), id));
        }
    }

    /// The health of all instances of a service at another node, by address. `None` if that node does not know the
    /// service.
    pub(super) async fn served(
        &self,
        source: &str,
        id: &ServiceId,
    ) -> Result<Option<HashMap<String, bool>>, PullError> {
        match self.client.statuses(source, &id.namespace, &id.name).await {
            Ok(body) => Ok(Some(flags(&jackson::read_bytes::<Statuses>(&body)?.ips))),
            // The status is 500 or 404, depending on the order of the class path there
            // (compat/spec/config-auth-console.md §0).
            Err(PeerError::Status(_, text)) if text.starts_with("caused: service: ") => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Sets the flags of a service to those of another node. Instances that are missing there become unhealthy. The
    /// cluster of an instance does not matter.
    fn apply_statuses(&self, id: &ServiceId, flags: &HashMap<String, bool>) {
        let Some(service) = self.registry.get(id) else { return };
        self.registry.update(&service, |state| {
            service.keep_checksum(state);
            let mut changed = false;
            for ephemeral in [false, true] {
                state.instances_mut(ephemeral).change_all(|instance| {
                    let healthy = flags.get(&format!("{}:{}", instance.ip, instance.port)).copied().unwrap_or(false);
                    changed |= instance.healthy != healthy;
                    instance.healthy = healthy;
                });
            }
            ((), Change { health: changed, ..Change::default() })
        });
    }
}

async fn pull(distro: Arc<Distro>, source: String, id: ServiceId) {
    let Ok(_slot) = distro.pulls.slots.acquire().await else { return };
    distro.pulls.waiting.lock().remove(&id);
    match distro.served(&source, &id).await {
        Ok(Some(flags)) => distro.apply_statuses(&id, &flags),
        Ok(None) => {}
        Err(error) => tracing::debug!(source, service = %id.name, %error, "health flags could not be fetched"),
    }
}

/// `ip:port_true` becomes `ip:port` and true.
fn flags(ips: &[String]) -> HashMap<String, bool> {
    ips.iter()
        .filter_map(|text| text.rsplit_once('_'))
        .map(|(address, healthy)| (address.to_owned(), healthy == "true"))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn report_as_captured() {
        // compat/spec/membership.md §6.1
        let checksums = Checksums {
            namespace: "test2".to_owned(),
            by_service: [("DEFAULT_GROUP@@a".to_owned(), "b3c6".to_owned())].into(),
        };
        let statuses = serde_json::to_string(&checksums).unwrap();
        let report = serde_json::to_string(&Report { client_ip: "127.0.0.1:8848", statuses }).unwrap();
        assert_eq!(
            report,
            r#"{"clientIP":"127.0.0.1:8848","statuses":"{\"namespaceId\":\"test2\",\"serviceName2Checksum\":{\"DEFAULT_GROUP@@a\":\"b3c6\"}}"}"#
        );
    }

    #[test]
    fn flags_of_an_answer() {
        let flags = flags(&["10.0.0.1:80_true".to_owned(), "a_b:81_false".to_owned(), "odd".to_owned()]);
        assert_eq!((flags.get("10.0.0.1:80"), flags.get("a_b:81"), flags.len()), (Some(&true), Some(&false), 2));
    }
}
