//! An instance: the record that is registered, served, replicated and expired.

use std::sync::Arc;

use indexmap::IndexMap;
use serde::{Deserialize, Deserializer, Serialize};
use smol_str::{SmolStr, ToSmolStr, format_smolstr};
use tandem_java::double_text;
use tandem_java::jackson::{Jackson, bean};

use super::{Metadata, Origin};

/// Cluster of instances without a named cluster.
pub const DEFAULT_CLUSTER: &str = "DEFAULT";
/// Metadata key: time between two beats, ms. The answer to a beat repeats it to the client.
pub const HEART_BEAT_INTERVAL: &str = "preserved.heart.beat.interval";
/// Metadata key: time without a beat until the instance is unhealthy, ms.
pub(crate) const HEART_BEAT_TIMEOUT: &str = "preserved.heart.beat.timeout";
/// Metadata key: time without a beat until the instance is removed, ms.
pub(crate) const IP_DELETE_TIMEOUT: &str = "preserved.ip.delete.timeout";
/// Metadata key: generator of the instance id, `simple` or `snowflake`.
pub const INSTANCE_ID_GENERATOR: &str = "preserved.instance.id.generator";

/// The identity of an instance inside a service and kind (compat/spec/naming-api.md §2.2).
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct InstanceKey {
    /// Address as registered. Nacos hardly validates it, so it can be any text.
    pub ip: SmolStr,
    /// Port as registered: any 32-bit number.
    pub port: i32,
    /// Cluster inside the service.
    pub cluster: SmolStr,
}

impl InstanceKey {
    /// The official text of the identity: `ip:port:unknown:cluster`, without the port if that is not positive.
    pub fn datum_key(&self) -> String {
        datum_key(&self.ip, self.port, &self.cluster)
    }
}

fn datum_key(ip: &str, port: i32, cluster: &str) -> String {
    let mut text = String::with_capacity(64);
    text.push_str(ip);
    if port > 0 {
        text.push(':');
        text.push_str(&port.to_smolstr());
    }
    text.push_str(":unknown:");
    text.push_str(cluster);
    text
}

/// Stands for [`InstanceId::Usual`] between Tandem nodes. Nothing makes such an id.
pub const USUAL_ID: &str = "#";

/// The id of an instance (compat/spec/naming-api.md §2.2). [`Instance::id`] shows its text.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum InstanceId {
    /// Only records of other members can be without an id.
    #[default]
    None,
    /// `ip#port#cluster#group@@service`, which is not kept, because the record has all its parts.
    Usual,
    /// Any other text, such as a number of the snowflake generator.
    Other(SmolStr),
}

impl<T: Into<SmolStr>> From<T> for InstanceId {
    fn from(text: T) -> Self {
        InstanceId::Other(text.into())
    }
}

impl<'de> Deserialize<'de> for InstanceId {
    fn deserialize<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        let text = SmolStr::deserialize(json)?;
        Ok(if text == USUAL_ID { InstanceId::Usual } else { InstanceId::Other(text) })
    }
}

impl<'de> Jackson<'de> for InstanceId {
    fn read<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        Ok(Option::<SmolStr>::read(json)?.map_or(InstanceId::None, InstanceId::Other))
    }
}

/// An instance. In messages, the fields have Nacos' own names (compat/spec/distro.md §2.2). Serde reads those of Tandem
/// nodes ([`crate::datum::brief`]), [`Jackson`] all others.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Instance {
    /// The id.
    pub instance_id: InstanceId,
    /// Address.
    pub ip: SmolStr,
    /// Port.
    pub port: i32,
    /// Weight, 0 to 10000.
    #[serde(deserialize_with = "Jackson::read")]
    pub weight: f64,
    /// Whether the instance is alive, by its beats or by checks.
    pub healthy: bool,
    /// Whether the instance takes traffic.
    pub enabled: bool,
    /// Whether beats keep the instance (true) or consensus does (false).
    pub ephemeral: bool,
    /// Cluster inside the service.
    pub cluster_name: SmolStr,
    /// Grouped service name, `group@@service`.
    pub service_name: SmolStr,
    /// Metadata. `None` is written as `null`, which Nacos does for the metadata text `null`.
    #[serde(default = "left_out")]
    pub metadata: Option<Metadata>,
    /// Last beat, ms since the epoch, by the clock of the node that received it.
    pub last_beat: i64,
    /// Whether the instance is exempt from expiry and checks. The HTTP API never sets it.
    pub marked: bool,
    /// Application name.
    pub app: Option<SmolStr>,
    /// Tenant. 1.4.1 does not use it.
    pub tenant: Option<SmolStr>,
    /// `None` for an instance that follows the rules of Nacos 1.4.
    #[serde(rename = "tandem")]
    pub origin: Option<Arc<Origin>>,
}

impl Default for Instance {
    fn default() -> Self {
        Instance {
            instance_id: InstanceId::None,
            ip: SmolStr::default(),
            port: 0,
            weight: 1.0,
            healthy: true,
            enabled: true,
            ephemeral: true,
            cluster_name: SmolStr::new_static(DEFAULT_CLUSTER),
            service_name: SmolStr::default(),
            metadata: Some(Metadata::default()),
            last_beat: 0,
            marked: false,
            app: None,
            tenant: None,
            origin: None,
        }
    }
}

/// Empty metadata, which Tandem nodes leave out.
fn left_out() -> Option<Metadata> {
    Some(IndexMap::new().into())
}

bean!(Instance = Instance { last_beat: tandem_common::clock::now_ms(), ..Instance::default() };
    "instanceId" => instance_id, "ip" => ip, "port" => port, "weight" => weight, "healthy" => healthy,
    "enabled" => enabled, "ephemeral" => ephemeral, "clusterName" => cluster_name, "serviceName" => service_name,
    "metadata" => metadata, "lastBeat" => last_beat, "marked" => marked, "app" => app, "tenant" => tenant,
    "tandem" => origin);

impl Instance {
    /// The identity of this instance inside its service and kind.
    pub fn key(&self) -> InstanceKey {
        InstanceKey { ip: self.ip.clone(), port: self.port, cluster: self.cluster_name.clone() }
    }

    /// The official text of the identity, as [`InstanceKey::datum_key`].
    pub fn datum_key(&self) -> String {
        datum_key(&self.ip, self.port, &self.cluster_name)
    }

    /// The text of the id.
    pub fn id(&self) -> Option<SmolStr> {
        match &self.instance_id {
            InstanceId::None => None,
            InstanceId::Usual => {
                let Instance { ip, port, cluster_name, service_name, .. } = self;
                Some(format_smolstr!("{ip}#{port}#{cluster_name}#{service_name}"))
            }
            InstanceId::Other(text) => Some(text.clone()),
        }
    }

    /// Whether this text is the usual id of the instance.
    pub fn is_usual_id(&self, text: &str) -> bool {
        let rest = text.strip_prefix(&*self.ip).and_then(|rest| rest.strip_prefix('#'));
        let rest = rest.and_then(|rest| rest.strip_prefix(&*self.port.to_smolstr())?.strip_prefix('#'));
        let rest = rest.and_then(|rest| rest.strip_prefix(&*self.cluster_name)?.strip_prefix('#'));
        rest == Some(&*self.service_name)
    }

    /// The official `Instance.toString`, by which lists are sorted:
    /// `ip:port:unknown:cluster_weight_healthy_marked_cluster`.
    pub fn text(&self) -> String {
        let mut text = self.datum_key();
        let flag = |is_set| if is_set { "_true" } else { "_false" };
        for part in ["_", &double_text(self.weight), flag(self.healthy), flag(self.marked), "_", &self.cluster_name] {
            text.push_str(part);
        }
        text
    }

    /// The id generator, as official JSON shows it. The default is shown only for instances without metadata.
    pub fn id_generator(&self) -> Option<&str> {
        match &self.metadata {
            Some(metadata) if !metadata.is_empty() => self.meta(INSTANCE_ID_GENERATOR),
            _ => Some("simple"),
        }
    }

    /// Bytes of the names and values in its metadata.
    pub fn metadata_bytes(&self) -> usize {
        self.metadata.iter().flatten().map(|(name, value)| name.len() + value.len()).sum()
    }

    /// The metadata value of this key.
    pub fn meta(&self, key: &str) -> Option<&str> {
        self.metadata.as_ref()?.get(key).map(String::as_str)
    }

    /// The metadata value of this key as ms, if it consists of digits. Otherwise `default`.
    pub(crate) fn meta_millis(&self, key: &str, default: i64) -> i64 {
        self.meta(key)
            .filter(|text| !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit()))
            .and_then(|text| text.parse().ok())
            .unwrap_or(default)
    }
}
