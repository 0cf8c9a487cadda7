//! Writes that find the owner of their service: this node applies them, or forwards them and waits for the response.

use std::sync::Arc;

use bytes::Bytes;
use smol_str::SmolStr;
use tandem_common::clock::now_ms;
use tandem_common::java;
use tandem_common::peers::PeerError;
use tandem_common::telemetry::audit;
use tandem_distro::forward_writes::Kind;
use tandem_naming::error::NamingError;
use tandem_naming::model::{DEFAULT_CLUSTER, Instance, InstanceKey, ServiceId, validate};
use tandem_naming::write::beat::BeatAnswer;

use crate::audited::{self, INSTANCE_DEREGISTER, INSTANCE_REGISTER};
use crate::forward::{Effect, Forwarded, MISDIRECTED_STATUS, Search};
use crate::{NamingService, v1};

/// Validates an instance as its owner will, and returns the record to register. The fields that a server assigns, such as
/// the id, are not taken from the client.
///
/// # Errors
/// When the owner would refuse the service or the instance.
pub fn checked(id: &ServiceId, given: Instance, ephemeral: bool) -> Result<Instance, NamingError> {
    let Instance { ip, port, weight, healthy, enabled, cluster_name, metadata, .. } = given;
    let instance = Instance {
        ip: java::trim(&ip).into(),
        port,
        weight,
        healthy,
        enabled,
        ephemeral,
        cluster_name: if java::is_blank(&cluster_name) { DEFAULT_CLUSTER.into() } else { cluster_name },
        service_name: Arc::clone(&id.name).into(),
        metadata: Some(metadata.filter(|metadata| !metadata.is_empty()).unwrap_or_default()),
        app: Some("DEFAULT".into()),
        ..Instance::default()
    };
    if instance.ip.is_empty() {
        return Err(NamingError::illegal("Param 'ip' is required."));
    }
    validate::service(id)?;
    validate::storable_namespace(id)?;
    validate::cluster_name_syntax(&instance.cluster_name)?;
    validate::instance(&instance)?;
    validate::size(&instance)?;
    Ok(instance)
}

impl NamingService {
    /// Registers a [`checked`] instance.
    ///
    /// # Errors
    /// When this node still starts, or the owner refuses the write or does not respond.
    pub async fn register(&self, id: &ServiceId, instance: Instance) -> Result<(), NamingError> {
        match self.at_owner(Kind::Register, id, &instance).await? {
            Some(_) => Ok(()),
            None => self.register_here(id, Instance { last_beat: now_ms(), ..instance }).await,
        }
    }

    /// Deregisters an instance.
    ///
    /// # Errors
    /// As [`Self::register`].
    pub async fn deregister(&self, id: &ServiceId, instance: &Instance) -> Result<(), NamingError> {
        match self.at_owner(Kind::Deregister, id, instance).await? {
            Some(_) => Ok(()),
            None => self.deregister_here(id, &instance.key(), instance.ephemeral).await,
        }
    }

    /// Takes a heartbeat to the owner. Returns whether the owner knows the instance.
    ///
    /// # Errors
    /// As [`Self::register`].
    pub async fn beat(&self, id: &ServiceId, instance: &Instance) -> Result<bool, NamingError> {
        Ok(self.beat_at_owner(id, instance).await?.is_some())
    }

    pub(crate) async fn beat_at_owner(
        &self,
        id: &ServiceId,
        instance: &Instance,
    ) -> Result<Option<BeatAnswer>, NamingError> {
        let forwarded = self.at_owner(Kind::Beat, id, instance).await;
        Ok(match forwarded.inspect_err(|_| self.note_undelivered_beat(id, &instance.key()))? {
            Some(body) => v1::beat_answer(&body),
            None => self.beat_here(id, &instance.key()),
        })
    }

    /// Notes the heartbeat of a known instance, if this node owns the service or may respond in place of its owner.
    /// Returns false if the heartbeat needs [`Self::beat`].
    pub fn beat_at_once(&self, id: &ServiceId, key: InstanceKey) -> bool {
        match self.other_owner(id) {
            Some(owner) => self.parts.distro.answer_beat(&owner, id.clone(), key).is_some(),
            None => self.beat_here(id, &key).is_some(),
        }
    }

    pub(crate) fn other_owner(&self, id: &ServiceId) -> Option<SmolStr> {
        if self.owns(&id.name) { None } else { self.owner(&id.name) }
    }

    /// Forwards a write if another member owns the service, and returns the body of its response. `None` means that this
    /// node must apply the write.
    async fn at_owner(&self, kind: Kind, id: &ServiceId, instance: &Instance) -> Result<Option<Bytes>, NamingError> {
        self.started().await?;
        if instance.ephemeral
            && let Some(body) = self.at_owner_of_address(kind, id, instance).await?
        {
            return Ok(Some(body));
        }
        let effect = || Effect {
            service: (kind != Kind::Beat).then(|| id.clone()),
            is_persistent: !instance.ephemeral,
            removed: (kind == Kind::Deregister && instance.ephemeral).then(|| instance.key()),
        };
        let body = self
            .send_to_owner(
                || self.other_owner(id),
                effect,
                |owner| async move { self.send(&owner, kind, id, instance).await },
            )
            .await?;
        if body.is_some() && !instance.ephemeral && kind != Kind::Beat {
            let action = if kind == Kind::Deregister { INSTANCE_DEREGISTER } else { INSTANCE_REGISTER };
            audit::done(action, audited::instance(id, &instance.key()));
        }
        Ok(body)
    }

    /// As [`Self::at_owner`], for the owner of the address of an ephemeral instance.
    pub(crate) async fn at_owner_of_address(
        &self,
        kind: Kind,
        id: &ServiceId,
        instance: &Instance,
    ) -> Result<Option<Bytes>, NamingError> {
        let owner = || self.other_owner_of_address(&instance.ip, instance.port);
        self.send_to_owner(owner, Effect::default, |owner| async move { self.send(&owner, kind, id, instance).await })
            .await
    }

    /// Waits a moment for the start of this node.
    pub(crate) async fn started(&self) -> Result<(), NamingError> {
        match self.wait_started().await {
            true => Ok(()),
            false => Err(NamingError::Nacos(503, "this node still starts".to_owned())),
        }
    }

    /// As [`Self::forward`], until the owner is found. Returns the body of a success, or `None` if this node must apply
    /// the write.
    pub(crate) async fn send_to_owner<F: Future<Output = Result<(u16, Bytes), PeerError>>>(
        &self,
        other_owner: impl Fn() -> Option<SmolStr>,
        effect: impl Fn() -> Effect,
        send: impl Fn(SmolStr) -> F,
    ) -> Result<Option<Bytes>, NamingError> {
        let mut search = Search::default();
        while let Some(owner) = other_owner() {
            // Boxed, because this future is large and many clients wait for one.
            match Box::pin(self.forward(&owner, effect(), &mut search, send(owner.clone()))).await {
                Forwarded::Again => {}
                Forwarded::AlsoHere => break,
                Forwarded::Answered(200, body) => return Ok(Some(body)),
                Forwarded::Answered(status, body) => {
                    let status = if status == MISDIRECTED_STATUS { 503 } else { status };
                    return Err(NamingError::Nacos(status, String::from_utf8_lossy(&body).into()));
                }
            }
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_cannot_set_the_fields_of_the_server() {
        let id = ServiceId::new("public", "g@@web");
        let given = Instance { ip: " 10.0.0.1 ".into(), port: 80, cluster_name: "".into(), ..Instance::default() };
        let forged =
            Instance { instance_id: "mine".into(), marked: true, service_name: "other".into(), ..given.clone() };
        let record = checked(&id, forged, false).unwrap();
        assert_eq!(record, checked(&id, given, false).unwrap());
        assert_eq!((&*record.ip, &*record.cluster_name, &*record.service_name), ("10.0.0.1", "DEFAULT", "g@@web"));
        assert!(!record.ephemeral && !record.marked);
    }

    #[test]
    fn what_the_owner_would_refuse_is_refused_at_once() {
        let valid = Instance { ip: "10.0.0.1".into(), ..Instance::default() };
        for (name, instance) in [
            ("g@@web", Instance { ip: " ".into(), ..valid.clone() }),
            ("g@@web", Instance { weight: -1.0, ..valid.clone() }),
            ("g@@web", Instance { cluster_name: "a b".into(), ..valid.clone() }),
            ("g@@w b", valid),
        ] {
            assert!(checked(&ServiceId::new("public", name), instance.clone(), true).is_err(), "{name}: {instance:?}");
        }
    }
}
