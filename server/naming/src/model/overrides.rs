//! An operator's changes to instances. They are a layer over what clients register, so a new registration does not undo
//! them (compat/spec/http-v2-v3.md §3).
//!
//! Readers use an [`Override`]. Logs and snapshots hold its [`OverrideRecord`], which always has a weight and a flag. There, a field
//! that is left to the client has its value once more in the metadata, under a key that readers never see. An official member
//! serves that value, and ends the mark by changing it. Another such key marks an instance that [stays offline](Override::stays_offline).

use std::borrow::Cow;

use indexmap::IndexMap;
use serde::{Deserialize, Serialize};

use super::{Instance, InstanceKey, Metadata, ServiceState};

/// The changes to the instance at one address.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(from = "OverrideRecord", into = "OverrideRecord")]
pub struct Override {
    /// Replaces the registered weight. `None` leaves it to the client.
    weight: Option<f64>,
    /// Replaces the registered flag. `None` leaves it to the client.
    enabled: Option<bool>,
    /// Is added to the registered metadata, and wins for the same key.
    metadata: Metadata,
    /// Kept as it was read, because members compare hashes of it.
    record: OverrideRecord,
}

impl From<OverrideRecord> for Override {
    fn from(record: OverrideRecord) -> Self {
        let is_mark = |key: &str| key.starts_with(MARK_PREFIX);
        let has_marks = record.metadata.keys().any(|key| is_mark(key));
        Override {
            weight: (!record.is_left(Field::Weight)).then_some(record.weight),
            enabled: (!record.is_left(Field::Enabled)).then_some(record.enabled),
            metadata: if has_marks { record.entries(|key| !is_mark(key)) } else { record.metadata.clone() },
            record,
        }
    }
}

impl From<Override> for OverrideRecord {
    fn from(changes: Override) -> Self {
        changes.record
    }
}

impl Default for Override {
    fn default() -> Self {
        OverrideRecord::default().into()
    }
}

impl Override {
    /// The weight that replaces the registered one.
    pub fn weight(&self) -> Option<f64> {
        self.weight
    }

    /// The flag that replaces the registered one.
    pub fn enabled(&self) -> Option<bool> {
        self.enabled
    }

    /// The entries that are added to the registered metadata.
    pub fn metadata(&self) -> &Metadata {
        &self.metadata
    }

    /// Whether an operator has taken the instance offline until further notice. Such changes do not end with their instance.
    pub fn stays_offline(&self) -> bool {
        self.enabled == Some(false) && self.record.metadata.contains_key(STAYS_OFFLINE)
    }

    /// Whether readers can see anything other than the registration.
    pub fn has_effect(&self) -> bool {
        self.weight.is_some() || self.enabled.is_some() || !self.metadata.is_empty()
    }

    /// The stored form.
    pub fn record(&self) -> &OverrideRecord {
        &self.record
    }

    /// Changes the stored form, and with it what readers see.
    pub fn edit(&mut self, change: impl FnOnce(&mut OverrideRecord)) {
        let mut record = self.record.clone();
        change(&mut record);
        *self = record.into();
    }

    fn apply(&self, instance: &mut Instance) {
        instance.weight = self.weight.unwrap_or(instance.weight);
        instance.enabled = self.enabled.unwrap_or(instance.enabled);
        instance.metadata.get_or_insert_default().add(&self.metadata);
    }
}

/// An [`Override`] as it is stored, and sent to other members.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct OverrideRecord {
    /// Replaces the registered weight.
    pub weight: f64,
    /// Replaces the registered flag.
    pub enabled: bool,
    /// Is added to the registered metadata, and wins for the same key.
    pub metadata: Metadata,
}

/// The values of an instance that names none.
impl Default for OverrideRecord {
    fn default() -> Self {
        OverrideRecord { weight: 1.0, enabled: true, metadata: Metadata::default() }
    }
}

/// A field of an [`Override`] that can be left to the client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "the fields of `Override`")]
pub enum Field {
    Weight,
    Enabled,
}

const MARK_PREFIX: &str = "tandem.registered.";
/// It has the prefix of the other marks, so that every release hides it from readers.
const STAYS_OFFLINE: &str = "tandem.registered.stays-offline";

impl Field {
    fn mark(self) -> &'static str {
        match self {
            Field::Weight => "tandem.registered.weight",
            Field::Enabled => "tandem.registered.enabled",
        }
    }
}

impl OverrideRecord {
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

    /// Replaces the registered flag. An instance that stays offline does so until the flag is set to true.
    pub fn set_enabled(&mut self, enabled: bool) {
        self.enabled = enabled;
        self.metadata = self.entries(|key| key != Field::Enabled.mark());
        if enabled {
            self.metadata = self.entries(|key| key != STAYS_OFFLINE);
        }
    }

    /// Takes the instance offline until further notice.
    pub fn keep_offline(&mut self) {
        self.set_enabled(false);
        self.metadata.add(&[(STAYS_OFFLINE.to_owned(), "true".to_owned())].into());
    }

    /// Replaces the operator's metadata.
    pub fn set_metadata(&mut self, metadata: &Metadata) {
        let marks = self.entries(|key| key.starts_with(MARK_PREFIX));
        self.metadata = metadata.clone();
        self.metadata.add(&marks);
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

    /// The operator's changes at an address, if any of them has an effect.
    pub fn override_at(&self, key: &InstanceKey) -> Option<&Override> {
        self.overrides.as_ref()?.get(key).filter(|changes| changes.has_effect())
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_is_written_as_it_was_read_and_readers_see_no_marks() {
        // An official member has changed the weight, which ends its mark.
        let stored = r#"{"weight":3.0,"enabled":true,"metadata":{"tandem.registered.weight":"2","a":"b","tandem.registered.enabled":"true"}}"#;
        let mut changes: Override = serde_json::from_str(stored).unwrap();
        assert_eq!(serde_json::to_string(&changes).unwrap(), stored);
        assert_eq!((changes.weight, changes.enabled), (Some(3.0), None));
        assert_eq!(changes.metadata, [("a".to_owned(), "b".to_owned())].into());

        changes.edit(|record| record.set_enabled(false));
        changes.edit(|record| record.leave_to_client(&[Field::Weight]));
        assert_eq!((changes.weight, changes.enabled), (None, Some(false)));
        let stored = r#"{"weight":3.0,"enabled":false,"metadata":{"tandem.registered.weight":"3","a":"b"}}"#;
        assert_eq!(serde_json::to_string(&changes).unwrap(), stored);
    }
}
