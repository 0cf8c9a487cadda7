//! The replicated keys and values. An entry may change one instance of a list, without the cost of the others.
//!
//! Such a list stays split into the texts of its instances, and is joined whenever its value is read. Joining and
//! splitting change no text, so all members have the same bytes, whenever each of them did either.

use std::collections::BTreeMap;

use bytes::Bytes;
use indexmap::IndexMap;
use tandem_naming::datum::keys::{Key, list_key};
use tandem_naming::datum::{health, record};
use tandem_naming::model::InstanceKey;

use super::KeyValues;
use super::command::InstanceChange;

type Split = IndexMap<InstanceKey, Box<str>>;

/// Keys and values.
#[derive(Debug, Default)]
pub(crate) struct Table {
    /// The value of a split list is empty here.
    pub(super) held: KeyValues,
    split: BTreeMap<Bytes, Split>,
}

impl From<KeyValues> for Table {
    fn from(held: KeyValues) -> Self {
        Table { held, split: BTreeMap::new() }
    }
}

fn joined(key: &[u8], list: &Split) -> Bytes {
    record::join_list(&String::from_utf8_lossy(key), list.values().map(|text| &**text)).into()
}

fn split(value: &[u8]) -> Option<Split> {
    record::split_list(value).ok()?.into_iter().map(|text| Some((record::instance(&text).ok()?.key(), text))).collect()
}

impl Table {
    pub(crate) fn get(&self, key: &[u8]) -> Option<Bytes> {
        self.split.get(key).map(|list| joined(key, list)).or_else(|| self.held.get(key).cloned())
    }

    /// All keys and values. It shares the values, except those of split lists.
    pub(crate) fn all(&self) -> KeyValues {
        let mut all = self.held.clone();
        all.extend(self.split.iter().map(|(key, list)| (key.clone(), joined(key, list))));
        all
    }

    /// Stores a value, or removes the key. Afterwards, `held` has the values of both records of its service.
    pub(crate) fn set(&mut self, key: &Bytes, value: Option<Bytes>) {
        self.split.remove(key);
        if let Key::Meta(id) = Key::of(key)
            && let Some((key, list)) = self.split.remove_entry(list_key(&id).as_bytes())
        {
            self.held.insert(key.clone(), joined(&key, &list));
        }
        match value {
            Some(value) => self.held.insert(key.clone(), value),
            None => self.held.remove(key),
        };
    }

    /// Changes one instance, and returns the new length of its list. `None` if there is no list that can be read.
    pub(crate) fn change(&mut self, change: &InstanceChange) -> Option<usize> {
        let list = self.split(&change.list)?;
        match &change.text {
            Some(text) => list.insert(change.key.clone(), text.as_str().into()),
            None => list.shift_remove(&change.key),
        };
        Some(list.len())
    }

    /// Sets the health of an instance, if the list has it.
    pub(super) fn set_health(&mut self, list: Bytes, key: &InstanceKey, healthy: bool) {
        if let Some(text) = self.split(&list).and_then(|list| list.get_mut(key))
            && let Some(changed) = health::with(text, healthy)
        {
            *text = changed.into();
        }
    }

    fn split(&mut self, list: &Bytes) -> Option<&mut Split> {
        if !self.split.contains_key(list) {
            let value = self.held.get_mut(list)?;
            self.split.insert(list.clone(), split(value)?);
            *value = Bytes::new();
        }
        self.split.get_mut(list)
    }
}

#[cfg(test)]
mod tests {
    use tandem_naming::model::{Instance, ServiceId};

    use super::*;

    #[test]
    fn changes_make_the_bytes_of_the_whole_list_whenever_it_is_joined() {
        let name = list_key(&ServiceId::new("public", "G@@web"));
        let key = Bytes::from(name.clone());
        let instance = |port, weight| Instance {
            ip: "10.0.0.1".into(),
            port,
            weight,
            cluster_name: "c".into(),
            ephemeral: false,
            ..Instance::default()
        };
        let whole = |all: &[Instance]| Bytes::from(record::wrap(&name, &record::write_instances(all.iter())));
        let change = |one: Instance, stays: bool| InstanceChange {
            list: key.clone(),
            key: one.key(),
            text: stays.then(|| record::instance_text(&one)),
        };
        let changes = [change(instance(3, 1.0), true), change(instance(1, 5.0), true), change(instance(2, 1.0), false)];
        assert_eq!(Table::default().change(&changes[0]), None);
        for restarted_after in 0..=changes.len() {
            let mut table = Table::default();
            table.set(&key, Some(whole(&[instance(1, 1.0), instance(2, 1.0)])));
            for (at, change) in changes.iter().enumerate() {
                if at == restarted_after {
                    table = table.all().into();
                }
                assert!(table.change(change).is_some());
            }
            assert_eq!(table.get(&key), Some(whole(&[instance(1, 5.0), instance(3, 1.0)])));
        }
    }
}
