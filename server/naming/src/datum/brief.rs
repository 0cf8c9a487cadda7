//! Instances as Tandem nodes exchange them: without computed fields, and without those that have the value of
//! [`Instance::default`]. Serde reads this form in less than half the instructions.

use serde::ser::{Error as _, Serialize, Serializer};
use serde_json::value::RawValue;

use crate::json::JsonBuffer;
use crate::model::{DEFAULT_CLUSTER, Instance, InstanceId, USUAL_ID};

/// Writes an instance.
pub fn write(json: &mut JsonBuffer, instance: &Instance) {
    json.raw("{\"ip\":").string(&instance.ip).raw(",\"port\":").int(i64::from(instance.port));
    json.raw(",\"serviceName\":").string(&instance.service_name).raw(",\"lastBeat\":").int(instance.last_beat);
    match &instance.instance_id {
        InstanceId::None => {}
        InstanceId::Usual => _ = json.raw(",\"instanceId\":").string(USUAL_ID),
        InstanceId::Other(id) => _ = json.raw(",\"instanceId\":").string(id),
    }
    if instance.weight != 1.0 {
        json.raw(",\"weight\":").double(instance.weight);
    }
    for (field, is_set, assumed) in [
        (",\"healthy\":", instance.healthy, true),
        (",\"enabled\":", instance.enabled, true),
        (",\"ephemeral\":", instance.ephemeral, true),
        (",\"marked\":", instance.marked, false),
    ] {
        if is_set != assumed {
            json.raw(field).bool(is_set);
        }
    }
    if instance.cluster_name != DEFAULT_CLUSTER {
        json.raw(",\"clusterName\":").string(&instance.cluster_name);
    }
    if let Some(metadata) = instance.metadata.as_ref().filter(|metadata| !metadata.is_empty()) {
        json.raw(",\"metadata\":").metadata(metadata);
    }
    for (name, text) in [(",\"tenant\":", &instance.tenant), (",\"app\":", &instance.app)] {
        if let Some(text) = text {
            json.raw(name).string(text);
        }
    }
    write_origin(json, instance);
    json.raw("}");
}

/// Writes the field with the origin, if the instance has one. Official nodes ignore it.
pub(super) fn write_origin(json: &mut JsonBuffer, instance: &Instance) {
    if let Some(origin) = &instance.origin {
        json.raw(",\"tandem\":").value(origin);
    }
}

/// The same form inside other messages.
impl Serialize for Instance {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut json = JsonBuffer::for_members();
        write(&mut json, self);
        serde_json::from_slice::<&RawValue>(&json.into_bytes()).map_err(S::Error::custom)?.serialize(serializer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_written_is_read() {
        let usual = Instance { ip: "10.0.0.1".into(), port: 80, last_beat: 7, ..Instance::default() };
        let metadata = Some([("zone".to_owned(), "z\"1".to_owned())].into());
        for instance in [
            Instance { weight: 0.5, healthy: false, ..usual.clone() },
            Instance { weight: 1e300, instance_id: InstanceId::Usual, ..usual.clone() },
            Instance { weight: f64::INFINITY, instance_id: "".into(), ..usual.clone() },
            Instance { enabled: false, marked: true, ephemeral: false, ..usual.clone() },
            Instance { cluster_name: "c".into(), service_name: "g@@s".into(), metadata, ..usual.clone() },
            Instance { app: Some("a".into()), tenant: Some("".into()), instance_id: "id".into(), ..usual.clone() },
            usual,
        ] {
            let mut json = JsonBuffer::for_members();
            write(&mut json, &instance);
            assert_eq!(serde_json::from_slice::<Instance>(&json.into_bytes()).unwrap(), instance);
        }
    }
}
