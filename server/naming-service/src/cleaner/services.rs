//! Removes the services that have stayed without instances for several rounds ([`tandem_naming::expiry::empty_services`]).
//!
//! A service that an operator has created or configured is *declared*. The Raft group stores it, so it is removed through Raft.
//! Any other service is only removed from this node's registry.

use std::collections::HashSet;
use std::time::Duration;

use tandem_cluster::phase::Phase;
use tandem_common::telemetry::audit;
use tandem_naming::error::NamingError;
use tandem_naming::expiry::empty_services::{Cleaner, EMPTY_RUNS, Emptiness};
use tandem_naming::model::ServiceId;
use tandem_naming::write::services;
use tokio::time::sleep;

use super::CleanerContext;
use super::state_file::StoredServiceId;
use crate::permitted::resource_of;
use crate::services::ServiceError;
use crate::{NamingDependencies, audited};

/// How long a service stays empty beside members of Nacos 2.x or 3.x. They remove it after one to two minutes,
/// and its settings a minute later.
const LATER_EMPTY_MAX: Duration = Duration::from_secs(180);

impl CleanerContext<'_> {
    /// Runs until dropped.
    pub(super) async fn keep_removing_services(&self) {
        let settings = &self.naming.settings;
        let NamingDependencies { registry, members, .. } = &self.naming.parts;
        if !settings.empty_service_auto_clean {
            return;
        }
        let mut cleaner =
            Cleaner::knowing(self.state_file.state.lock().services.iter().map(StoredServiceId::id).collect());
        // Only the owner of a service removes it. A joining node may consider itself the owner before the other members do.
        let is_owner = |name: &str| members.phase() == Phase::Serving && self.naming.owns(name);
        sleep(settings.empty_service_initial_delay).await;
        loop {
            let mut has_leader = true;
            for (id, emptiness) in cleaner.look(registry, is_owner).clone() {
                if !self.service_has_expired(&emptiness) || (emptiness.is_declared && !has_leader) {
                    continue;
                }
                match self.remove_service(&id, &emptiness).await {
                    Ok(()) => {
                        tracing::info!(namespace = %id.namespace, service = %id.name, "removed a service that stayed empty");
                        cleaner.forget(&id);
                    }
                    Err(ServiceError::Failed(error)) => {
                        tracing::debug!(service = %id.name, %error, "an empty service is not removed yet");
                        // Without a leader, each removal would wait for its timeout.
                        if matches!(error, NamingError::Nacos(..)) {
                            has_leader = false;
                        }
                    }
                    // The service has changed, or is gone already.
                    Err(_) => {}
                }
            }
            let used: HashSet<_> = cleaner.used().iter().map(StoredServiceId::of).collect();
            if used != self.state_file.state.lock().services {
                self.state_file.change(|state| state.services = used);
            }
            sleep(settings.empty_service_period).await;
        }
    }

    fn service_has_expired(&self, emptiness: &Emptiness) -> bool {
        let period = self.naming.settings.empty_service_period;
        let needed = if self.naming.parts.members.owns_by_address() {
            LATER_EMPTY_MAX
        } else {
            period.saturating_mul(EMPTY_RUNS)
        };
        let absent = period.saturating_mul(emptiness.runs);
        absent >= needed
            && (emptiness.is_local || self.reachability.confirms_absence(absent, needed, emptiness.has_settings()))
    }

    async fn remove_service(&self, id: &ServiceId, emptiness: &Emptiness) -> Result<(), ServiceError> {
        if !emptiness.is_declared {
            let removed = self.naming.parts.registry.remove_if(id, |state| emptiness.holds_for(state));
            return removed.map(drop).ok_or(ServiceError::InUse);
        }
        // The write may wait for a leader, and is repeated on the group's state.
        let removal = self.naming.commit(id, |registry, consistency| {
            let is_unchanged = emptiness.holds_for(&registry.get(id).ok_or(ServiceError::Unknown)?.read());
            if !is_unchanged || !self.service_has_expired(emptiness) {
                return Err(ServiceError::InUse);
            }
            Ok(services::delete(registry, consistency, id)?)
        });
        removal.await?;
        audit::done(audited::SERVICE_DELETE, resource_of(id));
        Ok(())
    }
}
