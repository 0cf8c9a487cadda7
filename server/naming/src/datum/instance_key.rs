//! Keys of log entries about one address: a prefix, then namespace, service and address as a JSON array.

use crate::model::{InstanceKey, ServiceId};

pub(super) fn write(prefix: &str, id: &ServiceId, address: &InstanceKey) -> String {
    format!("{prefix}{}", serde_json::json!([id.namespace, id.name, address]))
}

/// `None` for a key of another kind.
pub(super) fn read(prefix: &str, key: &[u8]) -> Option<(ServiceId, InstanceKey)> {
    let (namespace, name, address): (String, String, _) =
        serde_json::from_slice(key.strip_prefix(prefix.as_bytes())?).ok()?;
    Some((ServiceId::new(namespace, name), address))
}
