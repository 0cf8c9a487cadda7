//! The origin of an instance that follows the rules of Nacos 2.x: one that came by gRPC, `/v2` or `/v3`.
//!
//! A list has one record per address. Nacos 2.x has one registration per client, and a batch may repeat an address with
//! other metadata. The record therefore carries the further registrations of its address as twins.

use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize};
use smol_str::SmolStr;
use tandem_java::jackson::Jackson;

use super::Instance;

/// Maximum number of different registrations at one address.
pub const REGISTRATIONS_MAX: usize = 100;

/// Who registered an instance. Only Tandem nodes understand it.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Origin {
    /// The id of the gRPC connection that holds the instance. Empty for HTTP and for persistent instances.
    #[serde(skip_serializing_if = "SmolStr::is_empty")]
    pub connection: SmolStr,
    /// Whether the connection registered the instance as unhealthy. Heartbeats do not change that.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub stays_unhealthy: bool,
    /// Further registrations at the same address. They have no twins themselves.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub twins: Vec<Instance>,
}

impl<'de> Jackson<'de> for Origin {
    fn read<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        Self::deserialize(json)
    }
}

impl Instance {
    /// The connection that holds this registration.
    pub fn connection(&self) -> Option<&SmolStr> {
        self.origin.as_ref().map(|origin| &origin.connection).filter(|connection| !connection.is_empty())
    }

    /// Whether its connection registered the instance as unhealthy.
    pub(crate) fn stays_unhealthy(&self) -> bool {
        self.origin.as_ref().is_some_and(|origin| origin.stays_unhealthy)
    }

    /// The further registrations at the address of this record.
    pub fn twins(&self) -> &[Instance] {
        self.origin.as_ref().map_or(&[], |origin| &origin.twins)
    }

    /// This record and its twins.
    pub fn registrations(&self) -> impl Iterator<Item = &Instance> + Clone {
        std::iter::once(self).chain(self.twins())
    }

    /// Whether two registrations at one address have the same data. Lists show such a pair once.
    pub fn has_data_of(&self, other: &Instance) -> bool {
        self.weight.to_bits() == other.weight.to_bits()
            && (self.enabled, self.stays_unhealthy()) == (other.enabled, other.stays_unhealthy())
            && self.instance_id == other.instance_id
            && self.metadata == other.metadata
    }

    /// Joins registrations of one address into a record. `None` without any.
    pub(crate) fn of_registrations(all: Vec<Instance>) -> Option<Instance> {
        let mut all = all.into_iter().take(REGISTRATIONS_MAX).map(|one| one.with_twins(Vec::new()));
        let first = all.next()?;
        // Only the record has heartbeats.
        let twins = all.map(|twin| Instance { last_beat: 0, healthy: !twin.stays_unhealthy(), ..twin });
        Some(first.with_twins(twins.collect()))
    }

    fn with_twins(mut self, twins: Vec<Instance>) -> Self {
        if let Some(origin) = self.origin.as_mut().filter(|origin| !origin.twins.is_empty() || !twins.is_empty()) {
            Arc::make_mut(origin).twins = twins;
        }
        self
    }
}
