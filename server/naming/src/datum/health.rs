//! The log entry for a health that an operator sets: a write of `true` or `false` to a key that is never stored. The entry
//! changes the instance in its list, so the health ends with the instance.

use indexmap::IndexMap;
use serde_json::value::{RawValue, to_raw_value};

use super::instance_key;
use crate::model::{InstanceKey, ServiceId};

const PREFIX: &str = "tandem/health/";

/// The key for an instance.
pub fn key(id: &ServiceId, address: &InstanceKey) -> String {
    instance_key::write(PREFIX, id, address)
}

/// The instance that a key names; `None` for other keys.
pub fn address(key: &[u8]) -> Option<(ServiceId, InstanceKey)> {
    instance_key::read(PREFIX, key)
}

/// The text of an instance with another health. All other fields keep their bytes, so every release writes the same.
pub fn with(text: &str, healthy: bool) -> Option<String> {
    let mut fields: IndexMap<String, Box<RawValue>> = serde_json::from_str(text).ok()?;
    fields.insert("healthy".to_owned(), to_raw_value(&healthy).ok()?);
    serde_json::to_string(&fields).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::datum::record;
    use crate::model::Instance;

    #[test]
    fn only_the_health_of_a_text_changes() {
        let metadata = Some([("healthy".to_owned(), "\"healthy\":true".to_owned())].into());
        for weight in [1e-7, f64::NAN] {
            let one = Instance { ip: "a".into(), weight, metadata: metadata.clone(), ..Instance::default() };
            let expected = record::instance_text(&Instance { healthy: false, ..one.clone() });
            assert_eq!(with(&record::instance_text(&one), false), Some(expected));
        }
    }
}
