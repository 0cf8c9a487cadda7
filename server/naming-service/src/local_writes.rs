//! Applies writes at this node without a check of ownership. The Raft group commits persistent writes first.

use std::sync::Arc;

use tandem_common::clock::now_ms;
use tandem_common::telemetry::audit;
use tandem_naming::error::NamingError;
use tandem_naming::model::{Instance, InstanceKey, Service, ServiceId, validate};
use tandem_naming::registry::Registry;
use tandem_naming::write::beat::{self, BeatAnswer};
use tandem_naming::write::consistency::{Consistency, Subject};
use tandem_naming::write::instances;

use crate::audited::{self, INSTANCE_DEREGISTER, INSTANCE_REGISTER, INSTANCE_UPDATE};
use crate::rules::RequestRules;
use crate::{NamingDependencies, NamingService};

impl NamingService {
    /// Registers an instance or replaces its record.
    ///
    /// # Errors
    /// When the instance is invalid or finds no memory, or the group does not commit it.
    pub async fn register_here(&self, id: &ServiceId, instance: Instance) -> Result<(), NamingError> {
        self.admit_record(id, std::slice::from_ref(&instance))?;
        let NamingDependencies { registry, consistency, .. } = &self.parts;
        if instance.ephemeral {
            return instances::register(registry, consistency, id, instance);
        }
        let register = |registry: &Registry, consistency: &Consistency| {
            instances::register(registry, consistency, id, instance.clone())
        };
        let write = async {
            match instance.is_numbered() {
                true => consistency.write_persistent(registry, id, Subject::Instances, register).await,
                false => consistency.write_instance(registry, id, &instance.key(), &register).await,
            }
        };
        // Boxed, so that ephemeral registrations need no room for it.
        Box::pin(audit::change(INSTANCE_REGISTER, audited::instance(id, &instance.key()), write)).await
    }

    /// Replaces the record of an instance. The service must have an instance with that address.
    ///
    /// # Errors
    /// As [`Self::register_here`], and when the service or the address is unknown.
    pub(crate) async fn update_here(&self, id: &ServiceId, instance: Instance) -> Result<(), NamingError> {
        let service = self.parts.registry.get(id).ok_or_else(|| {
            NamingError::invalid(format!("service not found, namespace: {}, service: {}", id.namespace, id.name))
        })?;
        if !instances::exists_anywhere(&service.read(), &instance) {
            return Err(NamingError::invalid(format!("instance not exist: {}", instance.text())));
        }
        self.register_here(id, instance).await
    }

    /// Notes a heartbeat. Returns `None` for an unknown instance.
    pub fn beat_here(&self, id: &ServiceId, key: &InstanceKey) -> Option<BeatAnswer> {
        let refresh = |key: &InstanceKey| beat::refresh(&self.parts.registry, id, key, now_ms());
        let rules = self.rules();
        if rules.knows_clients_by_address() { refresh(&self.heartbeat_target(&rules, id, key)?) } else { refresh(key) }
    }

    /// Sets the health of an instance by hand.
    ///
    /// # Errors
    /// When its cluster is unknown or has a health check, or the group does not commit the health.
    pub async fn set_health_here(&self, id: &ServiceId, key: &InstanceKey, healthy: bool) -> Result<(), NamingError> {
        instances::set_health(&self.parts.registry, id, key, healthy)?;
        audit::change(INSTANCE_UPDATE, audited::instance(id, key), self.keep_health(id, key, healthy)).await
    }

    /// Deregisters an instance. An unknown instance is no error, and one that a connection holds stays.
    ///
    /// # Errors
    /// When the name of the cluster is invalid, or the group does not commit the write.
    pub async fn deregister_here(&self, id: &ServiceId, key: &InstanceKey, ephemeral: bool) -> Result<(), NamingError> {
        let rules = self.rules();
        let others = self.in_other_clusters(&rules, id, key, ephemeral);
        for other in &others {
            self.remove_here(&rules, id, other, ephemeral).await?;
        }
        // Nacos 1.4 creates the named cluster, and refuses an invalid name.
        let may_exist = || match others.is_empty() {
            true => validate::cluster_name_syntax(&key.cluster).is_ok(),
            false => self.is_registered(id, key),
        };
        if rules.knows_clients_by_address() && !may_exist() {
            Ok(())
        } else {
            self.remove_here(&rules, id, key, ephemeral).await
        }
    }

    /// Removes the instance with exactly this key.
    pub(crate) async fn remove_here(
        &self,
        rules: &RequestRules,
        id: &ServiceId,
        key: &InstanceKey,
        ephemeral: bool,
    ) -> Result<(), NamingError> {
        let NamingDependencies { registry, consistency, .. } = &self.parts;
        let deregister = |registry: &Registry, consistency: &Consistency| {
            instances::deregister(registry, consistency, id, key, ephemeral)
        };
        let is_held =
            |service: Arc<Service>| service.read().ephemeral.get(key).is_some_and(|it| it.connection().is_some());
        match ephemeral {
            true if registry.get(id).is_some_and(is_held) && rules.is_2x() => Ok(()),
            true => deregister(registry, consistency),
            false => {
                let write = consistency.write_instance(registry, id, key, &deregister);
                Box::pin(audit::change(INSTANCE_DEREGISTER, audited::instance(id, key), write)).await
            }
        }
    }
}
