//! Ends the services that [stay empty](tandem_naming::expiry::empty_services).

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
    pub(super) async fn end_services(&self) {
        let (settings, NamingDependencies { registry, members, .. }) = (&self.naming.settings, &self.naming.parts);
        if !settings.empty_service_auto_clean {
            return;
        }
        let mut cleaner =
            Cleaner::knowing(self.state_file.state.lock().services.iter().map(StoredServiceId::id).collect());
        // A node that joins may be in its own ring without being in those of the others.
        let is_judge = |name: &str| members.phase() == Phase::Serving && self.naming.owns(name);
        sleep(settings.empty_service_initial_delay).await;
        loop {
            let mut has_leader = true;
            for (id, found) in cleaner.look(registry, is_judge).clone() {
                if !self.has_ended(&found) || found.is_declared && !has_leader {
                    continue;
                }
                match self.end(&id, &found).await {
                    Ok(()) => {
                        tracing::info!(namespace = %id.namespace, service = %id.name, "removed a service that stayed empty");
                        cleaner.forget(&id);
                    }
                    Err(ServiceError::Failed(error)) => {
                        tracing::debug!(service = %id.name, %error, "an empty service is not removed yet");
                        // Without a leader, each removal would wait for its timeout.
                        has_leader &= !matches!(error, NamingError::Nacos(..));
                    }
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

    fn has_ended(&self, found: &Emptiness) -> bool {
        let period = self.naming.settings.empty_service_period;
        let needed = if self.naming.parts.members.owns_by_address() {
            LATER_EMPTY_MAX
        } else {
            period.saturating_mul(EMPTY_RUNS)
        };
        let absent = period.saturating_mul(found.runs);
        absent >= needed && (found.is_local || self.reachability.confirms_absence(absent, needed, found.has_settings()))
    }

    async fn end(&self, id: &ServiceId, found: &Emptiness) -> Result<(), ServiceError> {
        if !found.is_declared {
            let removed = self.naming.parts.registry.remove_if(id, |state| found.holds_for(state));
            return removed.map(drop).ok_or(ServiceError::InUse);
        }
        // The write may wait for a leader, and is repeated on the group's state.
        let removal = self.naming.commit(id, |registry, consistency| {
            let is_as_found = found.holds_for(&registry.get(id).ok_or(ServiceError::Unknown)?.read());
            match is_as_found && self.has_ended(found) {
                true => Ok(services::delete(registry, consistency, id)?),
                false => Err(ServiceError::InUse),
            }
        });
        removal.await.inspect(|()| audit::done(audited::SERVICE_DELETE, resource_of(id)))
    }
}
