//! Applies writes to instances on this node. The caller has already decided that no other member owns them.
//!
//! An ephemeral write changes the registry at once. A persistent write is committed by the Raft group first, and is recorded in
//! the audit log.

use tandem_common::clock::now_ms;
use tandem_common::telemetry::audit;
use tandem_naming::error::NamingError;
use tandem_naming::model::{Instance, InstanceKey, ServiceId, validate};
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
            // An instance whose id is the next free number depends on all instances of the service.
            if instance.is_numbered() {
                consistency.write_persistent(registry, id, Subject::Instances, register).await
            } else {
                consistency.write_instance(registry, id, &instance.key(), &register).await
            }
        };
        // This future is boxed, so that the future of an ephemeral registration stays small.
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
        let rules = self.rules();
        if rules.knows_clients_by_address() {
            let target = self.heartbeat_target(&rules, id, key)?;
            return beat::refresh(&self.parts.registry, id, &target, now_ms());
        }
        beat::refresh(&self.parts.registry, id, key, now_ms())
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
        // By the rules of Nacos 1.4, a deregistration creates the cluster that it names, and fails for an invalid name. By those of
        // 2.x, the cluster does not matter, so neither must happen.
        if rules.knows_clients_by_address() {
            let may_exist = if others.is_empty() {
                validate::cluster_name_syntax(&key.cluster).is_ok()
            } else {
                self.is_registered(id, key)
            };
            if !may_exist {
                return Ok(());
            }
        }
        self.remove_here(&rules, id, key, ephemeral).await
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
        if !ephemeral {
            let write = consistency.write_instance(registry, id, key, &deregister);
            return Box::pin(audit::change(INSTANCE_DEREGISTER, audited::instance(id, key), write)).await;
        }
        // By the rules of Nacos 2.x, only the gRPC connection that has registered an instance can remove it.
        if self.belongs_to_connection(id, key) && rules.is_2x() {
            return Ok(());
        }
        deregister(registry, consistency)
    }

    fn belongs_to_connection(&self, id: &ServiceId, key: &InstanceKey) -> bool {
        let Some(service) = self.parts.registry.get(id) else { return false };
        service.read().ephemeral.get(key).is_some_and(|record| record.connection().is_some())
    }
}
