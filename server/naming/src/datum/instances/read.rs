//! Reads instance lists as leniently as Jackson does.

use std::borrow::Cow;

use indexmap::{IndexMap, IndexSet};
use serde::de::IgnoredAny;
use serde_json::value::RawValue;
use tandem_java::jackson::{self, bean};

use crate::datum::keys::{ephemeral_key, ephemeral_service};
use crate::model::validate::stored_weight;
use crate::model::{DEFAULT_CLUSTER, Instance};

/// A received instance list.
#[derive(Debug, Clone)]
pub struct Datum {
    /// The key inside the datum. Official nodes store a pushed list under this key and not under the key of the map.
    pub key: Option<String>,
    /// The instances. `None` if the list is missing or contains `null`, which makes the whole list unusable.
    pub instances: Option<Vec<Instance>>,
}

#[derive(Default)]
struct RawDatum {
    key: Option<String>,
    value: Option<RawInstances>,
}

bean!(RawDatum = RawDatum::default(); "key" => key, "value" => value);

#[derive(Default)]
struct RawInstances {
    list: Option<Vec<Option<Instance>>>,
}

bean!(RawInstances = RawInstances::default(); "instanceList" => list);

/// Reads a datum map.
///
/// # Errors
/// What is wrong with the JSON.
pub fn read_map(body: &[u8]) -> Result<Vec<(String, Datum)>, serde_json::Error> {
    let map: IndexMap<String, Option<RawDatum>> = jackson::read_bytes(body)?;
    Ok(map.into_iter().map(|(key, raw)| (key, datum(raw.unwrap_or_default()))).collect())
}

/// The key of a list, and the text for [`read_one`].
pub type Unread<'a> = (Cow<'a, str>, &'a [u8]);

/// Splits a datum map without reading the lists.
///
/// # Errors
/// What is wrong with the JSON.
pub fn split_map(body: &[u8]) -> Result<Vec<Unread<'_>>, serde_json::Error> {
    let mut parts = Vec::new();
    jackson::each_entry(body, |key, datum: Option<&RawValue>| {
        parts.extend(datum.map(|datum| (key, datum.get().as_bytes())));
    })?;
    Ok(parts)
}

/// Reads the checksums of a member, by the keys of its lists.
///
/// # Errors
/// What is wrong with the JSON.
pub fn read_checksums(body: &[u8]) -> Result<IndexMap<String, String>, serde_json::Error> {
    let mut checksums = IndexMap::new();
    jackson::each_entry(body, |name, checksum| {
        if let (Some(id), Some(checksum)) = (ephemeral_service(&name), checksum) {
            checksums.insert(ephemeral_key(&id), checksum);
        }
    })?;
    Ok(checksums)
}

/// Reads only the keys of a datum map. Returns `None` for an empty map.
///
/// # Errors
/// What is wrong with the JSON.
pub fn read_keys(body: &[u8]) -> Result<Option<IndexSet<String>>, serde_json::Error> {
    let (mut keys, mut is_empty) = (IndexSet::new(), true);
    jackson::each_entry(body, |name, _: Option<IgnoredAny>| {
        is_empty = false;
        keys.extend(ephemeral_service(&name).map(|id| ephemeral_key(&id)));
    })?;
    Ok((!is_empty).then_some(keys))
}

/// Reads one datum.
///
/// # Errors
/// What is wrong with the JSON.
pub fn read_one(body: &[u8]) -> Result<Datum, serde_json::Error> {
    jackson::read_bytes(body).map(datum)
}

fn datum(raw: RawDatum) -> Datum {
    let list = raw.value.and_then(|value| value.list);
    Datum { key: raw.key, instances: list.and_then(|list| list.into_iter().map(|one| one.map(received)).collect()) }
}

/// Converts an instance that another member sent to the form in which it is stored.
pub fn received(instance: Instance) -> Instance {
    let cluster_name = match instance.cluster_name.as_str() {
        "" => DEFAULT_CLUSTER.into(),
        _ => instance.cluster_name,
    };
    let weight = if instance.origin.is_some() { instance.weight } else { stored_weight(instance.weight) };
    Instance { weight, cluster_name, ..instance }
}
