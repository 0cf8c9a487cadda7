//! Follows the services, and keeps their entries encoded. A change encodes one entry again.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use prost::Message as _;
use tandem_common::clock::now_ms;
use tandem_naming::model::ServiceId;
use tandem_naming::push::Pause;
use tandem_naming::read::Reader;
use tandem_settings::istio::IstioSettings;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use twox_hash::XxHash3_64;

use crate::messages::{Any, Metadata, Resource, Timestamp};
use crate::{entry, names};

/// Time between two looks at whether the node serves.
const LOOK: Duration = Duration::from_millis(200);

/// All entries at one moment.
#[derive(Debug)]
pub(crate) struct Snapshot {
    /// Equal for equal entries, also at other nodes.
    pub(crate) version: u64,
    pub(crate) resources: Vec<Bytes>,
}

/// The latest snapshot. `None` while the node does not serve.
pub(crate) type Latest = Option<Arc<Snapshot>>;

struct Entries<'a> {
    services: Reader<'a>,
    settings: &'a IstioSettings,
    created: Timestamp,
    /// The version and the resource of each service, by the name of that resource. Services may share a name.
    encoded: BTreeMap<String, BTreeMap<ServiceId, (u64, Bytes)>>,
}

/// Publishes a snapshot after every change, until dropped. Changes during the pause that follows share the next one.
pub(crate) async fn follow(
    services: Reader<'_>,
    settings: &IstioSettings,
    is_serving: &(dyn Fn() -> bool + Sync),
    latest: watch::Sender<Latest>,
) {
    // Istio pushes everything to its proxies when this time changes.
    let created = Timestamp { seconds: now_ms() / 1000 };
    loop {
        latest.send_replace(None);
        while !is_serving() {
            sleep(LOOK).await;
        }
        let (mut changes, mut entries) =
            (services.changes(), Entries { services, settings, created, encoded: BTreeMap::new() });
        services.services().iter().for_each(|service| _ = entries.renew(service.id()));
        let (mut has_changed, mut pause) = (true, Pause::new(settings.longest_pause));
        while is_serving() {
            if has_changed {
                let (began, snapshot) = (Instant::now(), entries.snapshot());
                // The port has one receiver, and each client one for its connection and one for its stream.
                let clients = latest.receiver_count().saturating_sub(1).div_ceil(2);
                let bytes = snapshot.resources.iter().map(Bytes::len).sum::<usize>() * clients.max(1);
                latest.send_replace(Some(Arc::new(snapshot)));
                sleep_until(pause.after_round(began, bytes)).await;
            }
            let changed = timeout(LOOK, changes.next()).await.unwrap_or_default();
            has_changed = changed.iter().filter(|(id, _)| entries.renew(id)).count() > 0;
        }
    }
}

impl Entries<'_> {
    /// Encodes a service again. Returns whether its entry has changed.
    fn renew(&mut self, id: &ServiceId) -> bool {
        let IstioSettings { namespaces, suffix, .. } = self.settings;
        if !namespaces.is_empty() && !namespaces.iter().any(|namespace| **namespace == *id.namespace) {
            return false;
        }
        let host = names::of_service(id, suffix);
        let name = format!("{}/{host}", names::part(&id.namespace));
        let entry = self.services.get(id).and_then(|service| {
            let state = service.read();
            let shown: Vec<_> = state.all_shown().filter(|_| state.enabled).collect();
            entry::of(&host, suffix, shown.iter().map(Cow::as_ref))
        });
        let Some(entry) = entry else {
            let removed = self.encoded.get_mut(&name).and_then(|sharing| sharing.remove(id));
            if self.encoded.get(&name).is_some_and(BTreeMap::is_empty) {
                self.encoded.remove(&name);
            }
            return removed.is_some();
        };
        let body = Any::of("istio.networking.v1alpha3.ServiceEntry", &entry);
        let version = XxHash3_64::oneshot_with_seed(XxHash3_64::oneshot(name.as_bytes()), &body.value);
        let metadata = Metadata {
            name: name.clone(),
            create_time: Some(self.created),
            version: format!("{version:016x}"),
            labels: [("registryType".to_owned(), "nacos".to_owned())].into(),
            annotations: [("virtual".to_owned(), "1".to_owned())].into(),
        };
        let resource = Any::of("istio.mcp.v1alpha1.Resource", &Resource { metadata: Some(metadata), body: Some(body) });
        let sharing = self.encoded.entry(name).or_default();
        let former = sharing.insert(id.clone(), (version, resource.encode_to_vec().into()));
        if former.is_none() && sharing.len() > 1 {
            let services = Vec::from_iter(sharing.keys().map(|id| &id.name));
            tracing::warn!(
                host,
                ?services,
                "several services have the same host name in Istio, so only the first service is sent"
            );
        }
        former.is_none_or(|(former, _)| former != version)
    }

    fn snapshot(&self) -> Snapshot {
        let served = || self.encoded.values().filter_map(|sharing| sharing.values().next());
        let version = served().fold(0, |sum: u64, (version, _)| sum.wrapping_add(*version));
        Snapshot { version, resources: served().map(|(_, resource)| resource.clone()).collect() }
    }
}
