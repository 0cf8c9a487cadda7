//! Instance lists as members exchange them (compat/spec/distro.md §2).
//!
//! The list is written directly from the state of the service to bytes, because every change writes a whole list of up
//! to thousands of instances. The reader accepts everything that Jackson accepts, because an official node repeats a
//! refused message for ever.

use super::brief::write_origin;
use super::keys::ephemeral_key;
use crate::expiry::{heart_beat_interval, heart_beat_timeout, ip_delete_timeout};
use crate::json::JsonBuffer;
use crate::model::{Instance, ServiceId, ServiceState};

mod read;

pub use read::{Datum, Unread, read_checksums, read_keys, read_map, read_one, received, split_map};

/// Writes a datum map piece by piece.
#[derive(Debug)]
pub struct MapWriter {
    json: JsonBuffer,
    keys: usize,
    instances: usize,
}

impl Default for MapWriter {
    fn default() -> Self {
        Self::new()
    }
}

impl MapWriter {
    /// An empty map.
    pub fn new() -> Self {
        let mut json = JsonBuffer::for_members();
        json.raw("{");
        MapWriter { json, keys: 0, instances: 0 }
    }

    /// Adds the list of ephemeral instances of a service.
    pub fn add(&mut self, id: &ServiceId, state: &ServiceState) {
        let key = ephemeral_key(id);
        self.json.raw(if self.keys > 0 { "," } else { "" }).string(&key).raw(":{\"key\":").string(&key);
        self.json.raw(",\"value\":");
        write_list(&mut self.json, state.ephemeral.values());
        // The timestamp is always 1, and no node compares it.
        self.json.raw(",\"timestamp\":1}");
        self.keys += 1;
        self.instances += state.ephemeral.len();
    }

    /// Number of services in the map.
    pub fn keys(&self) -> usize {
        self.keys
    }

    /// Number of instances in the map.
    pub fn instances(&self) -> usize {
        self.instances
    }

    /// Number of bytes so far.
    pub fn bytes(&self) -> usize {
        self.json.len()
    }

    /// The finished JSON object.
    pub fn finish(mut self) -> Vec<u8> {
        self.json.raw("}");
        self.json.into_bytes()
    }
}

/// Writes the value of a datum: a list of instances.
pub fn write_list<'a>(json: &mut JsonBuffer, instances: impl Iterator<Item = &'a Instance>) {
    json.raw("{\"instanceList\":").array(instances, write_instance).raw("}");
}

/// Writes an instance with its computed fields. Fields that are `null` are left out.
pub fn write_instance(json: &mut JsonBuffer, instance: &Instance) {
    json.raw("{");
    if let Some(id) = instance.id() {
        json.raw("\"instanceId\":").string(&id).raw(",");
    }
    json.raw("\"ip\":").string(&instance.ip).raw(",\"port\":").int(i64::from(instance.port));
    json.raw(",\"weight\":").double(instance.weight).raw(",\"healthy\":").bool(instance.healthy);
    json.raw(",\"enabled\":").bool(instance.enabled).raw(",\"ephemeral\":").bool(instance.ephemeral);
    json.raw(",\"clusterName\":").string(&instance.cluster_name);
    json.raw(",\"serviceName\":").string(&instance.service_name);
    if let Some(metadata) = &instance.metadata {
        json.raw(",\"metadata\":").metadata(metadata);
    }
    json.raw(",\"lastBeat\":").int(instance.last_beat).raw(",\"marked\":").bool(instance.marked);
    for (name, text) in [(",\"tenant\":", &instance.tenant), (",\"app\":", &instance.app)] {
        if let Some(text) = text {
            json.raw(name).string(text);
        }
    }
    write_origin(json, instance);
    // Official nodes compute the remaining fields from the metadata, and ignore them when they read.
    json.raw(",\"instanceHeartBeatInterval\":").int(heart_beat_interval(instance));
    json.raw(",\"instanceHeartBeatTimeOut\":").int(heart_beat_timeout(instance));
    json.raw(",\"ipDeleteTimeout\":").int(ip_delete_timeout(instance));
    if let Some(generator) = instance.id_generator() {
        json.raw(",\"instanceIdGenerator\":").string(generator);
    }
    json.raw("}");
}

#[cfg(test)]
mod tests;
