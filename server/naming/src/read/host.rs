//! Instances as `/v2` and `/v3` show them. Their JSON is written once per change of their service.

use serde::{Serialize, Serializer};
use serde_json::value::{RawValue, to_raw_value};
use smol_str::SmolStr;

use crate::expiry::{heart_beat_interval, heart_beat_timeout, ip_delete_timeout};
use crate::model::{Instance, Metadata};

/// The official `Instance`.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[allow(missing_docs, reason = "the official JSON keys")]
pub struct Host {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub instance_id: Option<SmolStr>,
    pub ip: SmolStr,
    pub port: i32,
    pub weight: f64,
    pub healthy: bool,
    pub enabled: bool,
    ephemeral: bool,
    pub cluster_name: SmolStr,
    pub service_name: SmolStr,
    pub metadata: Metadata,
    instance_heart_beat_interval: i64,
    instance_heart_beat_time_out: i64,
    ip_delete_timeout: i64,
    #[serde(skip_serializing_if = "Option::is_none")]
    instance_id_generator: Option<SmolStr>,
}

impl From<&Instance> for Host {
    fn from(instance: &Instance) -> Self {
        Host {
            instance_id: instance.id(),
            ip: instance.ip.clone(),
            port: instance.port,
            weight: instance.weight,
            healthy: instance.healthy,
            enabled: instance.enabled,
            ephemeral: instance.ephemeral,
            cluster_name: instance.cluster_name.clone(),
            service_name: instance.service_name.clone(),
            metadata: instance.metadata.clone().unwrap_or_default(),
            instance_heart_beat_interval: heart_beat_interval(instance),
            instance_heart_beat_time_out: heart_beat_timeout(instance),
            ip_delete_timeout: ip_delete_timeout(instance),
            instance_id_generator: instance.id_generator().map(SmolStr::from),
        }
    }
}

/// The JSON of a [`Host`], with what lists filter by.
#[derive(Debug)]
#[allow(missing_docs, reason = "as in a host")]
pub struct WrittenHost {
    pub cluster_name: SmolStr,
    pub healthy: bool,
    pub enabled: bool,
    json: Box<RawValue>,
    /// An unhealthy instance as clients get it at the protect threshold.
    as_healthy: Option<Box<RawValue>>,
}

impl WrittenHost {
    pub(crate) fn of(instance: &Instance) -> Self {
        // Texts and numbers always become JSON.
        let json = |healthy| to_raw_value(&Host { healthy, ..Host::from(instance) }).unwrap_or_default();
        WrittenHost {
            cluster_name: instance.cluster_name.clone(),
            healthy: instance.healthy,
            enabled: instance.enabled,
            json: json(instance.healthy),
            as_healthy: (!instance.healthy).then(|| json(true)),
        }
    }

    /// The JSON in a list that has reached the protect threshold, or has not.
    pub(super) fn served(&self, is_protected: bool) -> &RawValue {
        self.as_healthy.as_deref().filter(|_| is_protected).unwrap_or(&self.json)
    }
}

impl Serialize for WrittenHost {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.json.serialize(serializer)
    }
}

/// All instances of a service, disabled ones included. The default is that of an unknown service.
#[derive(Debug, Default)]
pub struct Hosts {
    /// The instances.
    pub all: Vec<WrittenHost>,
    pub(crate) is_enabled: bool,
    pub(crate) protection: Option<f32>,
}

impl Hosts {
    /// Those that clients get, and whether the protect threshold is reached.
    pub fn served(&self, query: &super::service_info::InfoQuery<'_>) -> (Vec<&RawValue>, bool) {
        let all = self.all.iter().filter(|_| self.is_enabled);
        let (shown, protected) = query.select(all, self.protection, |it| (&it.cluster_name, it.enabled, it.healthy));
        (shown.into_iter().map(|host| host.served(protected)).collect(), protected)
    }
}
