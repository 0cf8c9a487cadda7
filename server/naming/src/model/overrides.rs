//! An operator's changes to instances. They are a layer over what clients register, so a new registration does not undo
//! them (compat/spec/http-v2-v3.md §3).

use std::borrow::Cow;

use indexmap::IndexMap;
use serde::{Deserialize, Serialize};

use super::{Instance, InstanceKey, Metadata, ServiceState};

/// The changes to the instance at one address.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Override {
    /// Replaces the registered weight.
    pub weight: f64,
    /// Replaces the registered flag.
    pub enabled: bool,
    /// Is added to the registered metadata, and wins for the same key.
    pub metadata: Metadata,
}

/// As in Nacos 2.x, a change of metadata alone also sets these values.
impl Default for Override {
    fn default() -> Self {
        Override { weight: 1.0, enabled: true, metadata: Metadata::default() }
    }
}

/// The overrides of one service.
pub type Overrides = IndexMap<InstanceKey, Override>;

impl ServiceState {
    /// The instances that readers see for a record: each of its registrations, with the operator's changes. Those that
    /// are then alike count once.
    pub fn shown<'a>(&'a self, record: &'a Instance) -> impl Iterator<Item = Cow<'a, Instance>> {
        let changes = self.overrides.as_ref().and_then(|overrides| overrides.get(&record.key()));
        let is_silent = !record.healthy && !record.stays_unhealthy();
        let show = move |registered| {
            let mut shown = Cow::<Instance>::Borrowed(registered);
            if is_silent && shown.healthy {
                shown.to_mut().healthy = false;
            }
            if let Some(Override { weight, enabled, metadata }) = changes {
                let shown = shown.to_mut();
                (shown.weight, shown.enabled) = (*weight, *enabled);
                shown.metadata.get_or_insert_default().add(metadata);
            }
            shown
        };
        record.registrations().map(show).enumerate().filter_map(move |(index, shown)| {
            (!record.registrations().take(index).any(|earlier| show(earlier).has_data_of(&shown))).then_some(shown)
        })
    }

    /// All instances that readers see.
    pub fn all_shown(&self) -> impl Iterator<Item = Cow<'_, Instance>> {
        self.all().flat_map(|record| self.shown(record))
    }

    /// The record at an address: a persistent one first, then that of a connected client.
    pub fn record(&self, key: &InstanceKey) -> Option<&Instance> {
        self.persistent.get(key).or_else(|| self.ephemeral.connected()?.get(key)).or_else(|| self.ephemeral.get(key))
    }
}
