//! The record with the overrides of a service in the log of persistent data. Only Tandem nodes have it.

use crate::model::{InstanceKey, Override, Overrides, ServiceId};

/// Start of the key. Its slash keeps the record out of the files that official members read from a snapshot.
const PREFIX: &str = "tandem/overrides";

/// The key of a service's record.
pub fn key(id: &ServiceId) -> String {
    format!("{PREFIX}{}", serde_json::json!([id.namespace, id.name]))
}

/// The service whose record has this key; `None` for other keys.
pub fn service(key: &[u8]) -> Option<ServiceId> {
    let (namespace, name): (String, String) = serde_json::from_slice(key.strip_prefix(PREFIX.as_bytes())?).ok()?;
    Some(ServiceId::new(namespace, name))
}

/// Writes the record.
pub fn write(overrides: &Overrides) -> String {
    serde_json::to_string(&overrides.iter().collect::<Vec<_>>()).unwrap_or_default()
}

/// Parses the record.
///
/// # Errors
/// The reason why it cannot be parsed.
pub fn read(value: &[u8]) -> Result<Overrides, serde_json::Error> {
    Ok(serde_json::from_slice::<Vec<(InstanceKey, Override)>>(value)?.into_iter().collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::datum::keys::{Key, SWITCH_KEY};

    #[test]
    fn a_record_reads_back_and_its_key_names_nothing_else() {
        let id = ServiceId::new("a\"##b", format!("G@@{SWITCH_KEY}"));
        assert_eq!((service(key(&id).as_bytes()), Key::of(key(&id).as_bytes())), (Some(id), Key::Other));
        let address = InstanceKey { ip: "::1".into(), port: 80, cluster: "east".into() };
        let changes = Override { weight: 0.001, enabled: false, metadata: [("k".to_owned(), "\n".to_owned())].into() };
        let overrides = Overrides::from([(address, changes)]);
        assert_eq!(read(write(&overrides).as_bytes()).unwrap(), overrides);
    }
}
