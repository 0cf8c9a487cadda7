//! Writes that find the owner of their service: this node applies them, or forwards them and waits for the response.

use bytes::Bytes;
use smol_str::SmolStr;
use tandem_common::clock::now_ms;
use tandem_common::telemetry::audit;
use tandem_distro::forward_writes::Kind;
use tandem_naming::error::NamingError;
use tandem_naming::model::{Instance, InstanceKey, ServiceId, validate};
use tandem_naming::write::beat::BeatAnswer;

use crate::audited::{self, INSTANCE_DEREGISTER, INSTANCE_REGISTER};
use crate::forward::Effect;
use crate::route::accepted;
use crate::rules::{record, with_usual_address};
use crate::{NamingService, v1};

/// Validates an instance as its owner will, and returns the record to register. The fields that a server assigns, such as
/// the id, are not taken from the client.
///
/// # Errors
/// When the owner would refuse the service or the instance.
pub fn checked(id: &ServiceId, given: Instance, ephemeral: bool) -> Result<Instance, NamingError> {
    let instance = Instance { ephemeral, ..record(id, with_usual_address(given)) };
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
        match self.other_owner(&id.name) {
            Some(owner) => self.parts.distro.answer_beat(&owner, id.clone(), key).is_some(),
            None => self.beat_here(id, &key).is_some(),
        }
    }

    /// Forwards a write if another member owns it, and returns the body of its response. `None` means that this node must
    /// apply the write.
    async fn at_owner(&self, kind: Kind, id: &ServiceId, instance: &Instance) -> Result<Option<Bytes>, NamingError> {
        self.started().await?;
        let effect = || Effect {
            service: (kind != Kind::Beat).then(|| id.clone()),
            is_persistent: !instance.ephemeral,
            removed: (kind == Kind::Deregister && instance.ephemeral).then(|| instance.key()),
        };
        let send = |owner: SmolStr| async move { self.send(&owner, kind, id, instance).await };
        let body = accepted(self.search_owner(|| self.route(id, instance, instance.ephemeral), effect, send).await)?;
        if body.is_some() && !instance.ephemeral && kind != Kind::Beat {
            let action = if kind == Kind::Deregister { INSTANCE_DEREGISTER } else { INSTANCE_REGISTER };
            audit::done(action, audited::instance(id, &instance.key()));
        }
        Ok(body)
    }

    /// Waits a moment for the start of this node.
    pub(crate) async fn started(&self) -> Result<(), NamingError> {
        match self.wait_started().await {
            true => Ok(()),
            false => Err(NamingError::Nacos(503, "this node still starts".to_owned())),
        }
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
