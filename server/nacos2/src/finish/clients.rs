//! Carries the ephemeral instances across the restart, so that no list lacks a client that is still reconnecting.
//!
//! The first member lists them in the new cluster. Heartbeats keep the instances of HTTP clients. A gRPC connection
//! is marked as leaving: the next registration or deregistration at one of its addresses replaces its instance.

use std::fs;
use std::io::{ErrorKind, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use smol_str::SmolStr;
use tandem_common::clock::now_ms;
use tandem_naming::clients::{Clients, by_address};
use tandem_naming::model::{Instance, ServiceId};
use tandem_naming::registry::Registry;
use tandem_naming::write::instances::{new_service, written};

use crate::distro::data::{ClientData, Snapshot};
use crate::distro::http::address;

/// How long a gRPC client may take to register again, as after the death of its node.
const RETURN_MAX: Duration = Duration::from_secs(30);

fn path(home: &Path) -> PathBuf {
    home.join("data/protocol/finish-clients.json")
}

pub(super) fn save(home: &Path, snapshot: &[u8]) -> anyhow::Result<()> {
    let written = tandem_raft::private::create(&path(home)).and_then(|mut file| file.write_all(snapshot));
    written.with_context(|| format!("cannot write {}", path(home).display()))
}

/// The gRPC connections that were carried over from the former cluster.
#[derive(Debug)]
pub struct CarriedClients {
    table: Arc<Clients>,
    connections: Vec<SmolStr>,
}

impl CarriedClients {
    /// Lists the saved instances, once. Call it before the node opens its ports. Blocks.
    pub fn load(home: &Path, registry: &Registry, table: Arc<Clients>) -> Self {
        let mut carried = CarriedClients { table, connections: Vec::new() };
        let read = || match fs::read(path(home)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
            json => {
                fs::remove_file(path(home))?;
                anyhow::Ok(serde_json::from_slice::<Snapshot<ClientData>>(&json?)?.client_sync_data_list)
            }
        };
        let saved = super::Progress::former_version(home).map_or(Ok(Vec::new()), |_| read());
        let saved =
            saved.inspect_err(|error| tracing::warn!(%error, "instances are missing until they register again"));
        for client in saved.unwrap_or_default() {
            let id = client.client_id.clone();
            if address(&id).is_some() {
                client.services("").into_iter().for_each(|(service, instances)| list(registry, &service, instances));
            } else {
                client.services(&id).into_iter().for_each(|(service, instances)| carried.hold(&id, service, instances));
                carried.table.leave(&id);
                carried.connections.push(id);
            }
        }
        carried
    }

    fn hold(&self, connection: &SmolStr, service: ServiceId, mut instances: Vec<Instance>) {
        let service = self.table.share(service, &mut instances);
        self.table.publish(connection, &service, &by_address(instances), None);
    }

    /// Ends those that have not returned in time. Call it when the node serves.
    pub async fn expire(self) {
        tokio::time::sleep(RETURN_MAX).await;
        self.connections.iter().for_each(|connection| self.table.end(connection));
    }
}

fn list(registry: &Registry, service: &ServiceId, instances: Vec<Instance>) {
    registry.upsert(
        service,
        || new_service(service),
        |state| {
            for instance in instances {
                state.ensure_cluster(&instance.cluster_name);
                state.ephemeral.insert(Instance { last_beat: now_ms(), ..instance });
            }
            (state.had_later_client, state.has_datum) = (true, true);
            ((), written(true))
        },
    );
}
