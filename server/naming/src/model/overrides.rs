//! An operator's changes to instances. They are a layer over what clients register, so a new registration does not undo
//! them (compat/spec/http-v2-v3.md §3).
//!
//! The stored record always has a weight and a flag. A field that is left to the client has its value once more in the metadata,
//! under a key that readers never see. A member that knows no such keys serves that value, and ends the mark by changing it.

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

/// A field of an [`Override`] that can be left to the client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
#[allow(missing_docs, reason = "the fields of `Override`")]
pub enum Field {
    Weight,
    Enabled,
}

const MARK_PREFIX: &str = "tandem.registered.";

impl Field {
    fn mark(self) -> &'static str {
        match self {
            Field::Weight => "tandem.registered.weight",
            Field::Enabled => "tandem.registered.enabled",
        }
    }
}

impl Override {
    fn text_of(&self, field: Field) -> String {
        if field == Field::Weight { self.weight.to_string() } else { self.enabled.to_string() }
    }

    fn is_left(&self, field: Field) -> bool {
        self.metadata.get(field.mark()).is_some_and(|marked| *marked == self.text_of(field))
    }

    fn entries(&self, is_kept: impl Fn(&str) -> bool) -> Metadata {
        self.metadata.iter().filter(|(key, _)| is_kept(key)).map(|(key, value)| (key.clone(), value.clone())).collect()
    }

    /// Lets the registered values of these fields count.
    pub fn leave_to_client(&mut self, fields: &[Field]) {
        self.metadata.add(&fields.iter().map(|field| (field.mark().to_owned(), self.text_of(*field))).collect());
    }

    /// Replaces the registered weight.
    pub fn set_weight(&mut self, weight: f64) {
        (self.weight, self.metadata) = (weight, self.entries(|key| key != Field::Weight.mark()));
    }

    /// Replaces the registered flag.
    pub fn set_enabled(&mut self, enabled: bool) {
        (self.enabled, self.metadata) = (enabled, self.entries(|key| key != Field::Enabled.mark()));
    }

    /// Replaces the operator's metadata.
    pub fn set_metadata(&mut self, metadata: &Metadata) {
        let marks = self.entries(|key| key.starts_with(MARK_PREFIX));
        self.metadata = metadata.clone();
        self.metadata.add(&marks);
    }

    fn apply(&self, instance: &mut Instance) {
        if !self.is_left(Field::Weight) {
            instance.weight = self.weight;
        }
        if !self.is_left(Field::Enabled) {
            instance.enabled = self.enabled;
        }
        let has_marks = self.metadata.keys().any(|key| key.starts_with(MARK_PREFIX));
        let added = if has_marks { &self.entries(|key| !key.starts_with(MARK_PREFIX)) } else { &self.metadata };
        instance.metadata.get_or_insert_default().add(added);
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
            if let Some(changes) = changes {
                changes.apply(shown.to_mut());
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
