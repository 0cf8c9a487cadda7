//! Creates, updates and deletes services, and updates their clusters.
//!
//! The Raft group commits these writes. A condition, such as "the service does not exist yet", is checked against the state of the
//! Raft leader. The *kind* of a service says whether its instances are ephemeral or persistent.
//!
//! | | [`ServiceRules::V1`] | [`ServiceRules::Later`] |
//! |---|---|---|
//! | name of a new service | that of Nacos 1.4 | [that of Nacos 2.x](crate::rules) |
//! | an update | keeps the kind open | fixes the kind that the service has |
//! | a service with instances | is deleted with them | is not deleted |

use parking_lot::Mutex;
use tandem_common::compat::Behaviour;
use tandem_common::telemetry::audit;
use tandem_naming::error::NamingError;
use tandem_naming::health_check::unsafe_http_check;
use tandem_naming::model::{Cluster, HealthChecker, Metadata, Selector, ServiceId, validate};
use tandem_naming::registry::Registry;
use tandem_naming::write::clusters;
use tandem_naming::write::consistency::{Consistency, Subject};
use tandem_naming::write::services::{self, Settings};

use crate::audited::{SERVICE_CREATE, SERVICE_DELETE, SERVICE_UPDATE};
use crate::permitted::resource_of;
use crate::{NamingDependencies, NamingService};

/// The Nacos generation that sets the rules for a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ServiceRules {
    /// Nacos 1.4.
    V1,
    /// Nacos 2.x and 3.x.
    Later,
}

/// The settings of a service that an update names.
#[derive(Debug, Clone, Default)]
#[allow(missing_docs, reason = "the fields of `Settings`")]
pub struct SettingsEdit {
    pub protect_threshold: Option<f32>,
    pub metadata: Option<Metadata>,
    pub selector: Option<Selector>,
}

impl From<Settings> for SettingsEdit {
    fn from(Settings { protect_threshold, metadata, selector }: Settings) -> Self {
        SettingsEdit { protect_threshold: Some(protect_threshold), metadata: Some(metadata), selector: Some(selector) }
    }
}

/// Why a service was not written. Each protocol renders the kinds in its own way.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ServiceError {
    /// A service of this name exists.
    #[error("the service exists")]
    Exists,
    /// No service has this name.
    #[error("the service does not exist")]
    Unknown,
    /// The service has instances.
    #[error("the service has instances")]
    InUse,
    /// The write is invalid, or was not committed.
    #[error(transparent)]
    Failed(#[from] NamingError),
}

impl From<ServiceError> for NamingError {
    fn from(error: ServiceError) -> Self {
        match error {
            ServiceError::Failed(error) => error,
            condition => NamingError::illegal(condition.to_string()),
        }
    }
}

/// Replaces the check port 0, which cannot be stored, by the default. From Nacos 2.0 on, scripts send 0 when no check uses the port.
///
/// # Errors
/// When a check would use the port 0.
pub fn with_storable_port(cluster: Cluster) -> Result<Cluster, &'static str> {
    let Cluster { check_port, default_port, .. } = Cluster::default();
    match cluster.check_port {
        0 if cluster.use_instance_port || cluster.health_checker == HealthChecker::None => {
            Ok(Cluster { check_port, default_port, ..cluster })
        }
        0 => Err("Param 'checkPort' must not be 0 unless 'useInstancePort4Check' is true"),
        _ => Ok(cluster),
    }
}

impl NamingService {
    /// Returns the rules for a write from the console. They are those of the emulated version, unless only the rules of Nacos 2.x
    /// allow this service.
    pub fn rules_for(&self, id: &ServiceId) -> ServiceRules {
        let has_kind = self.parts.registry.get(id).is_some_and(|it| it.read().declared_ephemeral.is_some());
        let is_later = self.compat.has(Behaviour::LaterV1) || has_kind || validate::service(id).is_err();
        if is_later && self.follows_2x_rules() { ServiceRules::Later } else { ServiceRules::V1 }
    }

    /// Creates a service. `is_ephemeral` fixes the kind of its instances.
    ///
    /// # Errors
    /// [`ServiceError::Exists`] and [`ServiceError::Failed`].
    pub async fn create_service(
        &self,
        rules: ServiceRules,
        id: &ServiceId,
        settings: &Settings,
        is_ephemeral: Option<bool>,
    ) -> Result<(), ServiceError> {
        self.commit_audited(SERVICE_CREATE, resource_of(id), id, |registry, consistency| {
            if registry.get(id).is_some() {
                return Err(ServiceError::Exists);
            }
            if rules == ServiceRules::V1 || is_ephemeral.is_none() {
                services::create(registry, consistency, id, settings.clone())?;
            }
            if let Some(is_ephemeral) = is_ephemeral {
                services::declare(registry, consistency, id, settings.clone(), is_ephemeral)?;
            }
            Ok(())
        })
        .await
    }

    /// Changes the named settings of a service.
    ///
    /// # Errors
    /// [`ServiceError::Unknown`] and [`ServiceError::Failed`].
    pub async fn update_service(
        &self,
        rules: ServiceRules,
        id: &ServiceId,
        edit: &SettingsEdit,
    ) -> Result<(), ServiceError> {
        self.commit_audited(SERVICE_UPDATE, resource_of(id), id, |registry, consistency| {
            let service = registry.get(id).ok_or(ServiceError::Unknown)?;
            let state = service.read();
            let settings = Settings {
                protect_threshold: edit.protect_threshold.unwrap_or(state.protect_threshold),
                metadata: edit.metadata.as_ref().unwrap_or(&state.metadata).clone(),
                selector: edit.selector.as_ref().unwrap_or(&state.selector).clone(),
            };
            let is_ephemeral = state.is_ephemeral();
            drop(state);
            Ok(match rules {
                ServiceRules::V1 => services::update(registry, consistency, id, settings),
                ServiceRules::Later => services::declare(registry, consistency, id, settings, is_ephemeral),
            }?)
        })
        .await
    }

    /// Deletes a service.
    ///
    /// # Errors
    /// [`ServiceError::Unknown`], [`ServiceError::InUse`] and [`ServiceError::Failed`].
    pub async fn delete_service(&self, rules: ServiceRules, id: &ServiceId) -> Result<(), ServiceError> {
        self.commit_audited(SERVICE_DELETE, resource_of(id), id, |registry, consistency| {
            let has_instances = registry.get(id).ok_or(ServiceError::Unknown)?.read().all().next().is_some();
            if has_instances && rules == ServiceRules::Later {
                return Err(ServiceError::InUse);
            }
            Ok(services::delete(registry, consistency, id)?)
        })
        .await
    }

    /// Creates a cluster of a service, or replaces its settings. Its metadata stays if it `keeps_metadata`.
    ///
    /// # Errors
    /// When the service is unknown, the settings are invalid, or the Raft group does not commit them.
    pub async fn update_cluster(
        &self,
        id: &ServiceId,
        name: &str,
        cluster: &Cluster,
        keeps_metadata: bool,
    ) -> Result<(), NamingError> {
        if let HealthChecker::Http { path, headers, .. } = &cluster.health_checker
            && let Some(why) = unsafe_http_check(path, headers)
        {
            return Err(NamingError::Illegal(why.to_owned()));
        }
        let subject = format!("{} (cluster {name})", resource_of(id));
        let write = |registry: &Registry, consistency: &Consistency| {
            let mut updated = cluster.clone();
            if keeps_metadata
                && let Some(service) = registry.get(id)
                && let Some(present) = service.read().clusters.get(name)
            {
                updated.metadata.clone_from(&present.metadata);
            }
            Ok(clusters::update(registry, consistency, id, name, updated)?)
        };
        Ok(self.commit_audited(SERVICE_UPDATE, subject, id, write).await?)
    }

    async fn commit_audited(
        &self,
        action: &'static str,
        subject: String,
        id: &ServiceId,
        write: impl Fn(&Registry, &Consistency) -> Result<(), ServiceError> + Send + Sync,
    ) -> Result<(), ServiceError> {
        audit::change(action, subject, self.commit(id, write)).await
    }

    /// Runs a write on the state of the Raft group, and commits its changes.
    pub(crate) async fn commit(
        &self,
        id: &ServiceId,
        write: impl Fn(&Registry, &Consistency) -> Result<(), ServiceError> + Send + Sync,
    ) -> Result<(), ServiceError> {
        // The Raft group passes on only a `NamingError`, and may run the write several times. So the error of the last run is kept
        // here, and is returned if it is the one that the group reports.
        let last = Mutex::new(None);
        let noted = |registry: &Registry, consistency: &Consistency| {
            let result = write(registry, consistency);
            *last.lock() = result.clone().err();
            Ok(result?)
        };
        let NamingDependencies { registry, consistency, .. } = &self.parts;
        let committed = consistency.write_persistent(registry, id, Subject::Service, noted).await;
        committed.map_err(|error| match last.into_inner() {
            Some(last) if NamingError::from(last.clone()) == error => last,
            _ => error.into(),
        })
    }
}
