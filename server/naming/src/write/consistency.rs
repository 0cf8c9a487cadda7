//! Decides which writes the consensus group must commit: those to persistent instances, services, clusters and
//! switches. Writes to ephemeral instances are applied at once.
//!
//! The [`Group`] of all members plans the write, commits it and applies it here. A standalone node is a group of one.
//! Until the node has joined its group, such writes are refused.

use std::pin::Pin;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;

use crate::error::NamingError;
use crate::model::{InstanceKey, Override, OverrideRecord, ServiceId};
use crate::registry::Registry;

/// The outcome of a write to the group.
pub type Answer<'a> = Pin<Box<dyn Future<Output = Result<(), NamingError>> + Send + 'a>>;

/// A write, as a closure that can run several times: first on a copy of the service to plan the log entries, then on
/// the real registry. It calls [`Consistency::admit`] before it changes persistent data.
pub type Write<'a> = dyn Fn(&Registry, &Consistency) -> Result<(), NamingError> + Send + Sync + 'a;

/// The target of a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Subject {
    /// Instances of a service. The service is created if it is unknown.
    Instances,
    /// The service itself: its settings, its clusters or its existence.
    Service,
}

/// The consensus group of all members, which keeps persistent data.
pub trait Group: std::fmt::Debug + Send + Sync {
    /// Commits a write. The group may run it several times on registries of its own, and runs it on the registry of
    /// this node once it is committed.
    fn write<'a>(&'a self, id: &'a ServiceId, subject: Subject, write: &'a Write<'a>) -> Answer<'a>;

    /// As [`Group::write`], for a write that reads and changes no persistent instance but this one.
    fn write_instance<'a>(&'a self, id: &'a ServiceId, _key: &'a InstanceKey, write: &'a Write<'a>) -> Answer<'a> {
        self.write(id, Subject::Instances, write)
    }

    /// Sets a switch on all members.
    fn switch<'a>(&'a self, entry: &'a str, value: &'a str) -> Answer<'a>;
}

/// This node's replica of a [`Group`] that other members write to as well.
pub trait LocalReplica: std::fmt::Debug + Send + Sync {
    /// Whether the group has a record of the service.
    fn holds(&self, id: &ServiceId) -> bool;

    /// Waits until all entries that are committed now are applied here, or gives up after a moment.
    fn wait_until_applied(&self) -> Pin<Box<dyn Future<Output = ()> + Send + '_>>;
}

/// The part of a [`Group`] that keeps an operator's changes to instances.
pub trait Overriding: std::fmt::Debug + Send + Sync {
    /// Changes the overrides at these addresses.
    fn edit<'a>(
        &'a self,
        id: &'a ServiceId,
        addresses: &'a [InstanceKey],
        change: &'a (dyn Fn(&InstanceKey, &mut OverrideRecord) + Sync),
    ) -> Answer<'a>;

    /// Removes the overrides for which a condition holds.
    fn remove<'a>(
        &'a self,
        id: &'a ServiceId,
        is_over: &'a (dyn Fn(&InstanceKey, &Override) -> bool + Sync),
    ) -> Answer<'a>;

    /// Stores the health of a persistent instance.
    fn keep_health<'a>(&'a self, id: &'a ServiceId, address: &'a InstanceKey, healthy: bool) -> Answer<'a>;
}

/// Passes writes to persistent data to the consensus group.
#[derive(Debug, Default)]
pub struct Consistency {
    /// Whether writes pass: they are committed already, or only planned.
    permits: bool,
    group: OnceLock<Arc<dyn Group>>,
}

impl Consistency {
    /// Lets every write pass. For writes that are committed already or only planned.
    pub fn permitting() -> Self {
        Consistency { permits: true, group: OnceLock::new() }
    }

    /// Passes such writes to this group from now on. Only the first call counts.
    pub fn join(&self, group: Arc<dyn Group>) {
        if self.group.set(group).is_err() {
            tracing::error!("this node has already joined a group");
        }
    }

    /// Lets a write pass, or returns [`NamingError::NeedsConsensus`]: persistent data must never exist on one member
    /// only. `what` names the write in messages, for example "a persistent instance".
    pub fn admit(&self, what: &'static str) -> Result<(), NamingError> {
        if self.permits { Ok(()) } else { Err(NamingError::NeedsConsensus(what)) }
    }

    /// Runs a write to persistent data. With a group, the result depends on the state of the group and not on that of
    /// this node.
    ///
    /// # Errors
    /// As [`Consistency::write`].
    pub async fn write_persistent<R: Send>(
        &self,
        registry: &Registry,
        id: &ServiceId,
        subject: Subject,
        write: impl Fn(&Registry, &Consistency) -> Result<R, NamingError> + Send + Sync,
    ) -> Result<R, NamingError> {
        match self.group.get() {
            Some(group) => commit(group, id, subject, write).await,
            None => write(registry, self),
        }
    }

    /// As [`Consistency::write_persistent`], for a write that reads and changes no persistent instance but this one.
    ///
    /// # Errors
    /// As [`Consistency::write`].
    pub async fn write_instance(
        &self,
        registry: &Registry,
        id: &ServiceId,
        key: &InstanceKey,
        write: &Write<'_>,
    ) -> Result<(), NamingError> {
        match self.group.get() {
            Some(group) => group.write_instance(id, key, write).await,
            None => write(registry, self),
        }
    }

    /// Runs a write on this node. If the write needs consensus, the group commits it instead. A refused write changes
    /// nothing.
    ///
    /// # Errors
    /// The error of the write, [`NamingError::NeedsConsensus`] without a group, or the reason why the group could not
    /// commit it.
    pub async fn write<R: Send>(
        &self,
        registry: &Registry,
        id: &ServiceId,
        subject: Subject,
        write: impl Fn(&Registry, &Consistency) -> Result<R, NamingError> + Send + Sync,
    ) -> Result<R, NamingError> {
        let asked = match write(registry, self) {
            Err(asked @ NamingError::NeedsConsensus(_)) => asked,
            done => return done,
        };
        match self.group.get() {
            Some(group) => commit(group, id, subject, write).await,
            None => Err(asked),
        }
    }

    /// Sets a switch on all members.
    ///
    /// # Errors
    /// As [`Consistency::write`].
    pub async fn switch(&self, entry: &str, value: &str) -> Result<(), NamingError> {
        let group = self.group.get().ok_or(NamingError::NeedsConsensus("a switch"))?;
        group.switch(entry, value).await
    }
}

async fn commit<R: Send>(
    group: &Arc<dyn Group>,
    id: &ServiceId,
    subject: Subject,
    write: impl Fn(&Registry, &Consistency) -> Result<R, NamingError> + Send + Sync,
) -> Result<R, NamingError> {
    let result = Mutex::new(None);
    let kept = |registry: &Registry, consistency: &Consistency| {
        *result.lock() = Some(write(registry, consistency)?);
        Ok(())
    };
    group.write(id, subject, &kept).await?;
    result.into_inner().ok_or_else(|| NamingError::internal("the group did not run the write"))
}
