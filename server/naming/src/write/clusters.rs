//! Writes to the settings of a cluster (compat/spec/naming-api.md §10.1).

use tandem_common::clock::now_ms;

use super::consistency::Consistency;
use crate::changes::Change;
use crate::error::NamingError;
use crate::json;
use crate::model::{Cluster, ServiceId, validate};
use crate::registry::Registry;

/// Creates or replaces the settings of a cluster in a known service. A check port of 0 is refused before anything
/// changes: official Nacos stores such a record but can never read it again, and in a cluster that stops its consensus
/// for good (compat/DIFFERENCES.md).
pub fn update(
    registry: &Registry,
    consistency: &Consistency,
    id: &ServiceId,
    name: &str,
    mut cluster: Cluster,
) -> Result<(), NamingError> {
    let service = registry.get(id).ok_or_else(|| NamingError::invalid(format!("service not found:{}", id.name)))?;
    if cluster.check_port == 0 {
        return Err(NamingError::internal(json::UNREADABLE));
    }
    validate::cluster_name_syntax(name)?;
    consistency.admit("a cluster's settings")?;
    registry.update(&service, |state| {
        if let Some((at, _, known)) = state.clusters.get_full(name)
            && at < state.recorded_clusters
        {
            cluster.default_port = known.default_port;
        }
        state.clusters.get(name).inspect(|known| cluster.health_checker.unmask(known.health_checker.clone()));
        state.clusters.insert(name.to_owned(), cluster);
        state.recorded_clusters = state.clusters.len();
        state.last_modified = now_ms();
        ((), Change { persistent: true, ..Change::default() })
    });
    Ok(())
}
