//! Registers, deregisters and refreshes one instance, by the rules of Nacos 1.4.
//!
//! Each write goes to the member that owns the service. This node applies the write if it is the owner. Otherwise it forwards the
//! write, and waits for the response.

use bytes::Bytes;
use smol_str::SmolStr;
use tandem_common::clock::now_ms;
use tandem_common::telemetry::audit;
use tandem_distro::forward_writes::Kind;
use tandem_naming::error::NamingError;
use tandem_naming::model::{Instance, InstanceKey, ServiceId};
use tandem_naming::write::beat::BeatAnswer;

use crate::audited::{self, INSTANCE_DEREGISTER, INSTANCE_REGISTER};
use crate::forward::WriteEffect;
use crate::route::success_body;
pub use crate::validator::checked;
use crate::{NamingService, v1};

impl NamingService {
    /// Registers a [`checked`] instance.
    ///
    /// # Errors
    /// When this node still starts, or the owner refuses the write or does not respond.
    pub async fn register(&self, id: &ServiceId, instance: Instance) -> Result<(), NamingError> {
        match self.forward_to_owner(Kind::Register, id, &instance).await? {
            Some(_) => Ok(()),
            None => self.register_here(id, Instance { last_beat: now_ms(), ..instance }).await,
        }
    }

    /// Deregisters an instance.
    ///
    /// # Errors
    /// As [`Self::register`].
    pub async fn deregister(&self, id: &ServiceId, instance: &Instance) -> Result<(), NamingError> {
        match self.forward_to_owner(Kind::Deregister, id, instance).await? {
            Some(_) => Ok(()),
            None => self.deregister_here(id, &instance.key(), instance.ephemeral).await,
        }
    }

    /// Sends a heartbeat to the owner. Returns whether the owner knows the instance.
    ///
    /// # Errors
    /// As [`Self::register`].
    pub async fn beat(&self, id: &ServiceId, instance: &Instance) -> Result<bool, NamingError> {
        Ok(self.beat_at_owner(id, instance).await?.is_some())
    }

    /// As [`Self::beat`], but returns the owner's answer. `None` means that the owner does not know the instance.
    pub(crate) async fn beat_at_owner(
        &self,
        id: &ServiceId,
        instance: &Instance,
    ) -> Result<Option<BeatAnswer>, NamingError> {
        let forwarded = self.forward_to_owner(Kind::Beat, id, instance).await;
        match forwarded {
            Ok(Some(body)) => Ok(v1::beat_answer(&body)),
            Ok(None) => Ok(self.beat_here(id, &instance.key())),
            Err(error) => {
                self.note_undelivered_beat(id, &instance.key());
                Err(error)
            }
        }
    }

    /// Notes the heartbeat of a known instance, if this node owns the service or may respond in place of its owner.
    /// Returns false if the heartbeat needs [`Self::beat`].
    pub(crate) fn try_beat_locally(&self, id: &ServiceId, key: InstanceKey) -> bool {
        match self.other_owner(&id.name) {
            Some(owner) => self.parts.distro.answer_beat(&owner, id.clone(), key).is_some(),
            None => self.beat_here(id, &key).is_some(),
        }
    }

    /// Forwards a write if another member owns it, and returns the body of its response. `None` means that this node must
    /// apply the write.
    async fn forward_to_owner(
        &self,
        kind: Kind,
        id: &ServiceId,
        instance: &Instance,
    ) -> Result<Option<Bytes>, NamingError> {
        self.require_started().await?;
        let effect = || WriteEffect {
            service: (kind != Kind::Beat).then(|| id.clone()),
            is_persistent: !instance.ephemeral,
            removed: (kind == Kind::Deregister && instance.ephemeral).then(|| instance.key()),
        };
        let send = |owner: SmolStr| async move { self.send(&owner, kind, id, instance).await };
        let rules = self.rules();
        let route = || self.route(&rules, id, instance, instance.ephemeral);
        let body = success_body(self.search_owner(route, effect, send).await)?;
        // A write that this node applies is recorded where it is applied.
        if body.is_some() && !instance.ephemeral && kind != Kind::Beat {
            let action = if kind == Kind::Deregister { INSTANCE_DEREGISTER } else { INSTANCE_REGISTER };
            audit::done(action, audited::instance(id, &instance.key()));
        }
        Ok(body)
    }

    /// Waits briefly until this node has started, and fails if it has not.
    pub(crate) async fn require_started(&self) -> Result<(), NamingError> {
        if !self.wait_started().await {
            return Err(NamingError::Nacos(503, "this node is still starting".to_owned()));
        }
        Ok(())
    }
}
