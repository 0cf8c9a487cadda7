//! Records in the log of persistent data, as official members write them: a datum around a service, a list of
//! instances or the switches (compat/spec/jraft.md §7, compat/spec/raft-http.md §8, §9).

use indexmap::IndexMap;
use serde::de::Error as _;
use serde_json::value::RawValue;
use tandem_java::jackson::{self, Jackson, bean};

use super::instances::{read_one, received, write_instance, write_list};
use crate::json::JsonBuffer;
use crate::model::validate::group_of;
use crate::model::{Cluster, Instance, Instances, Metadata, Selector, ServiceId, ServiceState, selector};
use crate::read::catalog::catalog_cluster;
use crate::read::view::clusters_in_order;
use crate::switches::SwitchDomain;

/// The record of a service: everything except its instances.
#[derive(Debug, Clone, PartialEq)]
pub struct Meta {
    /// Share of healthy instances at or below which all are shown as healthy.
    pub protect_threshold: f32,
    /// Service metadata.
    pub metadata: Metadata,
    /// Selector.
    pub selector: Selector,
    /// A disabled service is not listed. Only its record can disable it.
    pub enabled: bool,
    /// Clusters.
    pub clusters: IndexMap<String, Cluster>,
    /// As [`ServiceState::declared_ephemeral`]. Official members ignore it.
    pub declared_ephemeral: Option<bool>,
}

bean!(Meta = Meta {
        protect_threshold: 0.0, metadata: Metadata::default(), selector: Selector::None, enabled: true,
        clusters: IndexMap::new(), declared_ephemeral: None,
    };
    "protectThreshold" => protect_threshold, "metadata" => metadata, "selector" => selector, "enabled" => enabled,
    "clusterMap" => clusters, "tandemEphemeral" => declared_ephemeral);

bean!(Cluster = Cluster::default();
    "healthChecker" => health_checker, "useIPPort4Check" => use_instance_port, "metadata" => metadata,
    "defCkport" => check_port, "defIPPort" => default_port);

/// The value of a datum.
#[derive(Default)]
struct Datum {
    value: Option<Box<RawValue>>,
}

bean!(Datum = Datum::default(); "value" => value);

fn value_of<T: for<'de> Jackson<'de>>(datum: &[u8]) -> Result<T, serde_json::Error> {
    let value = jackson::read_bytes::<Datum>(datum)?.value;
    jackson::read(value.as_ref().map_or("null", |value| value.get()))
}

/// Parses the record of a service.
///
/// # Errors
/// The reason why it cannot be parsed.
pub fn meta(value: &[u8]) -> Result<Meta, serde_json::Error> {
    value_of(value)
}

/// Parses a list of persistent instances.
///
/// # Errors
/// The reason why it cannot be parsed.
pub fn list(value: &[u8]) -> Result<Instances, serde_json::Error> {
    let instances = read_one(value)?.instances.ok_or_else(|| serde_json::Error::custom("it has no instance list"))?;
    // The key decides that the instances are persistent, not their own field.
    let persistent = instances.into_iter().map(|instance| Instance { ephemeral: false, ..instance });
    Ok(persistent.collect())
}

#[derive(Default)]
struct Texts {
    instances: Vec<Box<RawValue>>,
}

bean!(Texts = Texts::default(); "instanceList" => instances);

/// Splits a list of persistent instances into their texts.
///
/// # Errors
/// The reason why it cannot be parsed.
pub fn split_list(value: &[u8]) -> Result<Vec<Box<str>>, serde_json::Error> {
    Ok(value_of::<Texts>(value)?.instances.into_iter().map(Into::into).collect())
}

/// Makes the list with this key of such texts.
pub fn join_list<'a>(key: &str, texts: impl Iterator<Item = &'a str>) -> Vec<u8> {
    let mut json = JsonBuffer::new();
    json.raw("{\"instanceList\":").array(texts, |json, text| _ = json.raw(text)).raw("}");
    wrap(key, &json.into_bytes())
}

/// Parses the text of one persistent instance.
///
/// # Errors
/// The reason why it cannot be parsed.
pub fn instance(text: &str) -> Result<Instance, serde_json::Error> {
    Ok(Instance { ephemeral: false, ..received(jackson::read(text)?) })
}

/// The text of one persistent instance.
pub fn instance_text(instance: &Instance) -> String {
    let mut json = JsonBuffer::for_members();
    write_instance(&mut json, instance);
    String::from_utf8_lossy(&json.into_bytes()).into_owned()
}

/// Parses the switches.
///
/// # Errors
/// The reason why they cannot be parsed.
pub fn switches(value: &[u8]) -> Result<SwitchDomain, serde_json::Error> {
    value_of(value)
}

/// Writes the record of a service.
pub fn write_meta(id: &ServiceId, state: &ServiceState, checksum: &str) -> Vec<u8> {
    let mut json = JsonBuffer::with_capacity(768);
    json.raw("{\"name\":").string(&id.name).raw(",\"protectThreshold\":").float(state.protect_threshold);
    json.raw(",\"groupName\":").string(group_of(&id.name)).raw(",\"metadata\":").metadata(&state.metadata);
    json.raw(",\"finalizeCount\":0,\"owners\":[],\"resetWeight\":false,\"enabled\":").bool(state.enabled);
    json.raw(",\"selector\":");
    selector::write(&mut json, &state.selector);
    json.raw(",\"namespaceId\":").string(&id.namespace).raw(",\"ipDeleteTimeout\":30000,\"lastModifiedMillis\":");
    json.int(state.last_modified).raw(",\"checksum\":").string(checksum).raw(",\"clusterMap\":{");
    let used = state.used_clusters();
    for (at, (name, cluster)) in clusters_in_order(state).into_iter().enumerate() {
        json.raw(if at > 0 { "," } else { "" }).string(name).raw(":");
        catalog_cluster(&mut json, &id.name, name, cluster, !used.contains(name));
    }
    json.raw("},\"empty\":").bool(state.all().next().is_none());
    if let Some(is_ephemeral) = state.declared_ephemeral {
        json.raw(",\"tandemEphemeral\":").bool(is_ephemeral);
    }
    json.raw("}");
    json.into_bytes()
}

/// Writes a list of persistent instances.
pub fn write_instances<'a>(instances: impl Iterator<Item = &'a Instance>) -> Vec<u8> {
    let mut json = JsonBuffer::for_members();
    write_list(&mut json, instances);
    json.into_bytes()
}

/// Puts a value under its key: a datum, whose timestamp is always 0 in this protocol.
pub fn wrap(key: &str, value: &[u8]) -> Vec<u8> {
    let mut json = JsonBuffer::with_capacity(value.len() + 160);
    json.raw("{\"key\":").string(key).raw(",\"value\":").raw_bytes(value).raw(",\"timestamp\":0}");
    json.into_bytes()
}
