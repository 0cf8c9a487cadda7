//! Changes single fields of registered instances, for HTTP v1 and the console.
//!
//! If an instance was registered by the rules of Nacos 2.x, the change is stored apart from the registration, as an *override*
//! ([`crate::overrides`]). For any other instance, the member that owns the service changes the registration itself.

use std::time::Duration;

use smol_str::SmolStr;
use tandem_common::telemetry::audit;
use tandem_naming::model::{Instance, InstanceKey, Metadata, ServiceId};
use tandem_naming::registry::Registry;
use tandem_naming::write::consistency::{Consistency, Subject};
use tandem_naming::write::instances;
use tandem_naming::write::metadata_batch::{self, Action, Targets};
use tokio::time::Instant;

use crate::audited::{self, INSTANCE_UPDATE};
use crate::forward::WriteEffect;
use crate::overrides::OverridePatch;
use crate::permitted::resource_of;
use crate::route::success_body;
use crate::rules::Rejection;
use crate::{NamingDependencies, NamingService};

/// How long a change waits for the registration that it is meant for.
const REPLICATION_MAX: Duration = Duration::from_millis(300);

/// The fields of an instance that a request changes. `None` leaves a field as it is. An override ignores `app` and `healthy`.
#[derive(Debug, Clone, Default)]
#[allow(missing_docs, reason = "the fields of `Instance`")]
pub struct InstanceEdit {
    /// `Some(None)` sets the metadata to JSON `null`, which only HTTP v1 requests.
    pub metadata: Option<Option<Metadata>>,
    pub app: Option<SmolStr>,
    pub weight: Option<f64>,
    pub healthy: Option<bool>,
    pub enabled: Option<bool>,
}

/// Why the metadata of an instance was not replaced.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReplaceMetadataError {
    /// The new metadata lacks this key.
    #[error("the client has registered the key {0:?}: an operator can change it, but not remove it")]
    RegisteredKey(String),
    /// As for any edit.
    #[error(transparent)]
    Rejected(#[from] Rejection),
}

impl InstanceEdit {
    fn apply(&self, instance: &mut Instance) {
        if let Some(metadata) = &self.metadata {
            instance.metadata.clone_from(metadata);
        }
        if self.app.is_some() {
            instance.app.clone_from(&self.app);
        }
        instance.weight = self.weight.unwrap_or(instance.weight);
        instance.healthy = self.healthy.unwrap_or(instance.healthy);
        instance.enabled = self.enabled.unwrap_or(instance.enabled);
    }
}

impl From<InstanceEdit> for OverridePatch {
    fn from(InstanceEdit { weight, enabled, metadata, .. }: InstanceEdit) -> Self {
        OverridePatch { weight, enabled, metadata: metadata.flatten() }
    }
}

impl NamingService {
    /// Whether the service has an instance at this address.
    pub fn is_registered(&self, id: &ServiceId, key: &InstanceKey) -> bool {
        self.is_ephemeral(id, key).is_some()
    }

    /// Returns whether the instance at this address is ephemeral, or `None` if there is no instance.
    pub fn is_ephemeral(&self, id: &ServiceId, key: &InstanceKey) -> Option<bool> {
        self.parts.registry.get(id)?.read().record(key).map(|record| record.ephemeral)
    }

    /// Whether the service exists, with an instance at `key` if that is given. Waits a moment for a registration that the
    /// owner has acknowledged and that is still on its way here.
    pub async fn wait_until_known(&self, id: &ServiceId, key: Option<&InstanceKey>) -> bool {
        let is_known = || key.map_or_else(|| self.read().get(id).is_some(), |key| self.is_registered(id, key));
        let end = Instant::now() + REPLICATION_MAX;
        while !is_known() && !self.is_standalone && Instant::now() < end {
            tokio::time::sleep(REPLICATION_MAX / 30).await;
        }
        is_known()
    }

    /// Replaces the metadata of an instance, at whichever member must do it. An override gets only the entries
    /// that differ from the registration, so that its client can still change the others.
    ///
    /// # Errors
    /// See [`ReplaceMetadataError`].
    pub async fn describe(
        &self,
        id: &ServiceId,
        key: &InstanceKey,
        mut metadata: Metadata,
    ) -> Result<(), ReplaceMetadataError> {
        self.check_metadata(Some(&metadata))?;
        let registered = self.parts.registry.get(id).and_then(|it| it.read().record(key)?.metadata.clone());
        if let Some(registered) = registered
            && self.uses_override(id, key)
        {
            if let Some(name) = registered.keys().find(|name| !metadata.contains_key(*name)) {
                return Err(ReplaceMetadataError::RegisteredKey(name.clone()));
            }
            let changed = metadata.iter().filter(|(name, value)| registered.get(*name) != Some(value));
            metadata = changed.map(|(name, value)| (name.clone(), value.clone())).collect();
        }
        Ok(self.edit(id, key, InstanceEdit { metadata: Some(Some(metadata)), ..InstanceEdit::default() }).await?)
    }

    /// Changes only the fields that an edit names, at whichever member must do it.
    ///
    /// # Errors
    /// As [`Self::edit_here`], and when the owner does not respond.
    pub async fn edit(&self, id: &ServiceId, key: &InstanceKey, edit: InstanceEdit) -> Result<(), Rejection> {
        self.require_started().await?;
        if self.uses_override(id, key) && self.is_registered(id, key) {
            return self.patch_registered(id, key, edit.into()).await;
        }
        let effect = || WriteEffect { service: Some(id.clone()), ..WriteEffect::default() };
        let send = |owner| self.send_patch(owner, id, key, &edit);
        let response = self.search_owner(|| self.other_owner(&id.name), effect, send).await;
        let was_forwarded = success_body(response)?.is_some();
        if was_forwarded {
            audit::done(INSTANCE_UPDATE, audited::instance(id, key));
            return Ok(());
        }
        self.edit_here(id, key, edit).await
    }

    /// Changes some fields of an instance.
    ///
    /// # Errors
    /// When it is not registered, the result is invalid, or the Raft group does not commit it.
    pub async fn edit_here(&self, id: &ServiceId, key: &InstanceKey, edit: InstanceEdit) -> Result<(), Rejection> {
        if self.uses_override(id, key) && self.is_registered(id, key) {
            return self.patch(id, key, edit.into()).await;
        }
        let patch = |registry: &Registry, consistency: &Consistency| {
            instances::patch(registry, consistency, id, key, |instance| {
                let former_bytes = instance.memory_bytes();
                edit.apply(instance);
                self.admit_growth(instance.memory_bytes().saturating_sub(former_bytes))
            })
        };
        let NamingDependencies { registry, consistency, .. } = &self.parts;
        let write = consistency.write(registry, id, Subject::Instances, patch);
        audit::change(INSTANCE_UPDATE, audited::instance(id, key), write).await?;
        if let Some(healthy) = edit.healthy {
            self.keep_health(id, key, healthy).await?;
        }
        Ok(())
    }

    /// Changes the fields that an edit names, except the health. Unless it `must_exist`, an unknown instance is registered.
    ///
    /// # Errors
    /// As [`Self::patch`] and `Self::update_here`.
    pub async fn edit_or_register_here(
        &self,
        id: &ServiceId,
        edit: InstanceEdit,
        instance: Instance,
        must_exist: bool,
    ) -> Result<(), Rejection> {
        let key = instance.key();
        if self.uses_override(id, &key) {
            return self.patch(id, &key, edit.into()).await;
        }
        if self.is_ephemeral(id, &key) == Some(instance.ephemeral) {
            return self.edit_here(id, &key, InstanceEdit { healthy: None, ..edit }).await;
        }
        let write = async {
            if must_exist { self.update_here(id, instance).await } else { self.register_here(id, instance).await }
        };
        Ok(audit::change(INSTANCE_UPDATE, audited::instance(id, &key), write).await?)
    }

    /// Adds metadata to several instances, or removes its keys from them. Returns the names that Nacos gives the changed instances.
    ///
    /// `targets` selects the instances as Nacos 1.4 does: by a list, or all ephemeral or all persistent ones. Instances that use
    /// overrides are selected as in Nacos 2.x instead: the `named` addresses count even beside a kind, and no targets mean all.
    ///
    /// # Errors
    /// As [`Self::edit_metadata`].
    pub async fn edit_all_here(
        &self,
        id: &ServiceId,
        targets: Option<Targets>,
        named: &[InstanceKey],
        given: &Metadata,
        action: Action,
    ) -> Result<Vec<String>, Rejection> {
        let uses_override = |(key, _): &(InstanceKey, bool)| self.uses_override(id, key);
        let selected = match &targets {
            Some(Targets::Instances(selected)) => selected.clone(),
            Some(Targets::Kind { ephemeral }) => {
                self.registered(id, &[]).into_iter().filter(|(_, kind)| kind == ephemeral).collect()
            }
            None => self.registered(id, &[]).into_iter().filter(uses_override).collect(),
        };
        if action == Action::Update {
            self.admit_added_metadata(given, selected.len())?;
        }
        let (mut with_override, others): (Vec<_>, Vec<_>) = selected.into_iter().partition(uses_override);
        let targets = match targets {
            Some(targets) if with_override.is_empty() => targets,
            _ => Targets::Instances(others),
        };
        if !with_override.is_empty() && !named.is_empty() {
            with_override = self.registered(id, named).into_iter().filter(uses_override).collect();
        }
        let mut updated = self.edit_metadata(id, &with_override, given, action).await?;
        let batch = |registry: &Registry, consistency: &Consistency| {
            metadata_batch::apply(registry, consistency, id, &targets, given, action, self.growth_max)
        };
        let NamingDependencies { registry, consistency, .. } = &self.parts;
        let written = consistency.write(registry, id, Subject::Instances, batch).await?;
        if !written.is_empty() {
            audit::done(INSTANCE_UPDATE, format_args!("{} {}", resource_of(id), written.join(" ")));
        }
        updated.extend(written);
        Ok(updated)
    }
}
