//! Registers and deregisters instances by the rules of Nacos 2.x, for gRPC, `/v2` and `/v3`.
//!
//! A write is applied by the member that owns its service or its address. Tandem nodes forward it to each other as a *typed write*,
//! which keeps details that HTTP v1 cannot express, such as the gRPC connection of an instance. If the owner does not support that,
//! or the cluster has a Nacos 1.4 member, the write becomes a plain one of [`crate::write`].

use std::sync::Arc;

use bytes::Bytes;
use smol_str::SmolStr;
use tandem_common::peers::PeerError;
use tandem_common::telemetry::audit;
use tandem_distro::forward_writes::{Action, Kind, Typed, Write};
use tandem_naming::error::NamingError;
use tandem_naming::model::{Instance, InstanceKey, ServiceId};
use tandem_naming::registry::Registry;
use tandem_naming::write::beat::BeatAnswer;
use tandem_naming::write::consistency::Consistency;
use tandem_naming::write::{instances, registrations};

use crate::audited::{self, INSTANCE_REGISTER, INSTANCE_UPDATE};
use crate::forward::WriteEffect;
use crate::route::success_body;
use crate::rules::{Rejection, RequestRules};
use crate::v1::QUERY_BYTES_MAX;
use crate::validator::checked;
use crate::{NamingDependencies, NamingService};

/// A generous estimate of the encoded size of an instance without its metadata.
const FIELD_BYTES: usize = 256;

impl NamingService {
    /// Replaces what one client has at one address by instances that have passed [`Self::check_registration`].
    ///
    /// # Errors
    /// As [`Self::register`].
    pub async fn register_all(&self, id: &ServiceId, given: &[Instance]) -> Result<(), NamingError> {
        let Some(last) = given.last() else { return Ok(()) };
        self.require_started().await?;
        // The session of a gRPC connection has checked the memory limit already.
        if last.connection().is_none() {
            self.admit_record(id, given)?;
        }
        let rules = self.rules();
        let owner = self.route(&rules, id, last, last.ephemeral);
        if !self.accepts_typed_writes(&rules, owner.as_deref()) {
            return self.register(id, checked(id, last.clone(), last.ephemeral)?).await;
        }
        if owner.is_some() {
            return self.apply_at_owner(&rules, id, Action::Register(given.to_vec())).await;
        }
        if last.ephemeral {
            return self.register_ephemeral_here(&rules, id, given);
        }
        // This future is boxed, so that the future of an ephemeral registration stays small.
        Box::pin(self.register_persistent_here(&rules, id, last.key(), given)).await
    }

    async fn register_persistent_here(
        &self,
        rules: &RequestRules,
        id: &ServiceId,
        key: InstanceKey,
        given: &[Instance],
    ) -> Result<(), NamingError> {
        let register =
            |registry: &Registry, consistency: &Consistency| registrations::register(registry, consistency, id, given);
        let write = self.parts.consistency.write_instance(&self.parts.registry, id, &key, &register);
        audit::change(INSTANCE_REGISTER, audited::instance(id, &key), write).await?;
        // A registration in another cluster moves the instance.
        for previous in self.in_other_clusters(rules, id, &key, false) {
            self.remove_here(rules, id, &previous, false).await?;
        }
        Ok(())
    }

    fn register_ephemeral_here(
        &self,
        rules: &RequestRules,
        id: &ServiceId,
        given: &[Instance],
    ) -> Result<(), NamingError> {
        let NamingDependencies { registry, consistency, .. } = &self.parts;
        registrations::register(registry, consistency, id, given)?;
        // An HTTP client's registration in another cluster moves its instance.
        if let Some(first) = given.first()
            && first.connection().is_none()
        {
            for previous in self.in_other_clusters(rules, id, &first.key(), true) {
                instances::deregister(registry, consistency, id, &previous, true)?;
            }
        }
        Ok(())
    }

    /// Handles a heartbeat. A full heartbeat carries the whole instance, and registers it if it is unknown. Any other heartbeat of
    /// an unknown instance returns `None`.
    ///
    /// # Errors
    /// As [`Self::check_registration`] and [`Self::register`].
    pub async fn beat_or_register(
        &self,
        id: &ServiceId,
        given: Instance,
        is_full: bool,
    ) -> Result<Option<BeatAnswer>, Rejection> {
        let at_once = match self.route(&self.rules(), id, &given, true) {
            Some(owner) => self.parts.distro.answer_beat(&owner, id.clone(), given.key()),
            None => self.beat_here(id, &given.key()),
        };
        if at_once.is_some() {
            return Ok(at_once);
        }
        // This future is boxed, so that the future of an ordinary heartbeat stays small.
        Box::pin(async {
            match self.beat_at_owner(id, &Instance { ephemeral: true, ..given.clone() }).await? {
                None if is_full => {
                    let instance = self.check_heartbeat_registration(id, given)?;
                    let answer = BeatAnswer::of(&instance);
                    self.register_all(id, &[instance]).await?;
                    Ok(Some(answer))
                }
                known => Ok(known),
            }
        })
        .await
    }

    /// Removes the registrations that the gRPC connection of `given` has at its address. `is_asking` says that the client has
    /// requested this, and has not merely lost its connection.
    ///
    /// # Errors
    /// As [`Self::register`].
    pub(crate) async fn withdraw(&self, id: &ServiceId, given: &Instance, is_asking: bool) -> Result<(), NamingError> {
        self.require_started().await?;
        let rules = self.rules();
        let owner = self.other_owner(&id.name);
        let connection = match given.connection() {
            Some(connection) if self.accepts_typed_writes(&rules, owner.as_deref()) => connection,
            _ => return self.deregister(id, given).await,
        };
        let action = Action::Deregister { key: given.key(), connection: connection.clone(), is_asking };
        self.apply_at_owner(&rules, id, action).await
    }

    /// Sets the health of an instance whose cluster has no health check.
    ///
    /// # Errors
    /// As [`Self::register`], when the cluster has a check, and when the owner follows the rules of Nacos 1.4.
    pub async fn set_health(&self, id: &ServiceId, key: InstanceKey, healthy: bool) -> Result<(), Rejection> {
        self.require_started().await?;
        let rules = self.rules();
        let owner = self.other_owner(&id.name);
        if owner.as_ref().is_some_and(|owner| !self.parts.members.streams_with(owner)) {
            rules.require_2x("set the health through /v1/ns/health/instance")?;
        }
        self.apply_at_owner(&rules, id, Action::Health { key: key.clone(), healthy }).await?;
        Ok(audit::change(INSTANCE_UPDATE, audited::instance(id, &key), self.keep_health(id, &key, healthy)).await?)
    }

    /// Whether a heartbeat is enough for these registrations of a connection. Otherwise they must be repeated: the record
    /// lacks them or their origin, or other connections share the address.
    pub fn is_settled(&self, id: &ServiceId, given: &[Instance]) -> bool {
        let Some(first) = given.first() else { return true };
        let Some(service) = self.parts.registry.get(id) else { return true };
        let is_complete = |record: &Instance| {
            record.connection().is_some()
                && record.twins().iter().all(|twin| twin.connection() == record.connection())
                && given.iter().all(|one| record.registrations().any(|known| known.has_data_of(one)))
        };
        let is_complete = service.read().ephemeral.get(&first.key()).is_none_or(is_complete);
        is_complete || !self.follows_2x_rules()
    }

    /// Applies a write that another member has forwarded.
    ///
    /// # Errors
    /// When the write is invalid.
    pub fn apply(&self, typed: Typed) -> Result<(), NamingError> {
        self.apply_here(&self.rules(), &ServiceId::new(typed.namespace, typed.name), typed.action)
    }

    /// Whether a write can go to this owner as a typed write. `None` stands for this node.
    fn accepts_typed_writes(&self, rules: &RequestRules, owner: Option<&str>) -> bool {
        rules.is_2x() && owner.is_none_or(|owner| self.parts.members.is_known_to_have_later_rules(owner))
    }

    /// Forwards a typed write to its owner, or applies it if this node is the owner.
    async fn apply_at_owner(&self, rules: &RequestRules, id: &ServiceId, action: Action) -> Result<(), NamingError> {
        let effect = || {
            let removed = if let Action::Deregister { key, .. } = &action { Some(key.clone()) } else { None };
            WriteEffect { service: Some(id.clone()), is_persistent: false, removed }
        };
        let route = || match &action {
            Action::Register(given) => self.route(rules, id, given.last()?, true),
            Action::Deregister { .. } | Action::Health { .. } => self.other_owner(&id.name),
        };
        match success_body(self.search_owner(route, effect, |owner| self.send_typed(owner, id, &action)).await)? {
            Some(_) => Ok(()),
            None => self.apply_here(rules, id, action),
        }
    }

    fn apply_here(&self, rules: &RequestRules, id: &ServiceId, action: Action) -> Result<(), NamingError> {
        let registry = &self.parts.registry;
        match action {
            Action::Register(given) => self.register_ephemeral_here(rules, id, &given),
            Action::Deregister { key, connection, is_asking } => {
                registrations::deregister(registry, id, &key, &connection, is_asking)
            }
            Action::Health { key, healthy } => instances::set_health(registry, id, &key, healthy),
        }
    }

    async fn send_typed(&self, owner: SmolStr, id: &ServiceId, action: &Action) -> Result<(u16, Bytes), PeerError> {
        // The owner of an address may be an official node, and applies the rules of Nacos 2.x to `/v1`.
        if let Action::Register(given) = action
            && let Some(last) = given.last()
            && self.parts.members.owns_by_address()
        {
            return Box::pin(self.send(&owner, Kind::Register, id, last)).await;
        }
        let is_small = match action {
            Action::Register(given) => {
                given.iter().map(|one| FIELD_BYTES + one.metadata_bytes()).sum::<usize>() < QUERY_BYTES_MAX
            }
            Action::Deregister { .. } | Action::Health { .. } => true,
        };
        let typed = || Typed { namespace: id.namespace.clone(), name: Arc::clone(&id.name), action: action.clone() };
        let write = || Write { typed: Some(Box::new(typed())), ..Write::default() };
        let distro = &self.parts.distro;
        // Large writes are rare, and a full batch of them would be too large for the owner.
        let batched = if is_small { distro.forward_write(&owner, write()).await } else { None };
        let (status, body) = match batched {
            Some(response) => response?,
            None => Box::pin(distro.forward_alone(&owner, write())).await?,
        };
        Ok((status, body.into()))
    }
}
