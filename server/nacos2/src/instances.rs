//! Services and instances as official members name them, in Distro and in Raft (compat/spec/members-2.md §4).

use std::sync::Arc;

use indexmap::IndexMap;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use smol_str::{SmolStr, format_smolstr};
use tandem_naming::model::{DEFAULT_CLUSTER, Instance, InstanceId, Origin, ServiceId, validate};

const ID: &str = "customInstanceId";
const WEIGHT: &str = "publishInstanceWeight";
const ENABLED: &str = "publishInstanceEnable";

/// The three names of a service.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
pub(crate) struct Names {
    pub(crate) namespace: SmolStr,
    pub(crate) group: SmolStr,
    pub(crate) name: SmolStr,
}

impl Names {
    pub(crate) fn of(id: &ServiceId) -> Self {
        let (group, name) = validate::split_group(&id.name).unwrap_or(("DEFAULT_GROUP", &id.name));
        Names { namespace: id.namespace.clone(), group: group.into(), name: name.into() }
    }

    pub(crate) fn id(&self) -> ServiceId {
        let namespace = if self.namespace.is_empty() { "public" } else { &self.namespace };
        ServiceId::new(namespace, [&self.group, validate::SPLITTER, &self.name].concat())
    }
}

/// The id of a client without a connection.
pub(crate) fn client_id(instance: &Instance) -> SmolStr {
    format_smolstr!("{}:{}#{}", instance.ip, instance.port, instance.ephemeral)
}

/// The official `InstancePublishInfo`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct PublishInfo {
    pub(crate) ip: SmolStr,
    pub(crate) port: i32,
    pub(crate) healthy: bool,
    pub(crate) cluster: Option<SmolStr>,
    /// The metadata, with id, weight and `enabled` among it.
    pub(crate) extend_datum: IndexMap<String, Value>,
}

/// The metadata of an instance. Official members cast the values of their own keys, and then fail to list the service.
pub(crate) fn plain_metadata(instance: &Instance) -> impl Iterator<Item = (&String, &String)> {
    instance.metadata.iter().flatten().filter(|(name, _)| ![ID, WEIGHT, ENABLED].contains(&name.as_str()))
}

impl PublishInfo {
    pub(crate) fn of(instance: &Instance) -> Self {
        let own = [
            (ID, instance.id().map(|id| id.as_str().into())),
            // JSON has no `NaN`.
            (WEIGHT, (instance.weight != 1.0 && instance.weight.is_finite()).then(|| instance.weight.into())),
            (ENABLED, (!instance.enabled).then(|| false.into())),
        ];
        let own = own.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?)));
        let metadata = plain_metadata(instance).map(|(name, value)| (name.clone(), value.as_str().into()));
        let Instance { ip, port, healthy, cluster_name, .. } = instance.clone();
        PublishInfo { ip, port, healthy, cluster: Some(cluster_name), extend_datum: metadata.chain(own).collect() }
    }

    /// The registration. `connection` is empty for a client without one.
    pub(crate) fn instance(self, id: &ServiceId, ephemeral: bool, connection: &str) -> Instance {
        let PublishInfo { ip, port, healthy, cluster, mut extend_datum } = self;
        let [instance_id, weight, enabled] =
            [ID, WEIGHT, ENABLED].map(|name| extend_datum.shift_remove(name).unwrap_or_default());
        let metadata = extend_datum.into_iter().filter_map(|(name, value)| match value {
            Value::Null => None,
            Value::String(text) => Some((name, text)),
            other => Some((name, other.to_string())),
        });
        let stays_unhealthy = !healthy && !connection.is_empty();
        let instance = Instance {
            ip,
            port,
            weight: weight.as_f64().or_else(|| weight.as_str()?.parse().ok()).unwrap_or(1.0),
            healthy,
            enabled: enabled.as_bool().unwrap_or(true),
            ephemeral,
            cluster_name: cluster.filter(|name| !name.is_empty()).unwrap_or(SmolStr::new_static(DEFAULT_CLUSTER)),
            service_name: Arc::clone(&id.name).into(),
            metadata: Some(metadata.collect()),
            app: Some("DEFAULT".into()),
            origin: Some(Arc::new(Origin { connection: connection.into(), stays_unhealthy, twins: Vec::new() })),
            ..Instance::default()
        };
        let instance_id = match instance_id.as_str() {
            None => InstanceId::None,
            Some(text) if instance.is_usual_id(text) => InstanceId::Usual,
            Some(text) => text.into(),
        };
        Instance { instance_id, ..instance }
    }
}
