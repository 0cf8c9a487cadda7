//! The records with an operator's changes in the log of persistent data. Only Tandem nodes have them.
//!
//! Each address has a record of its own. Data format 3 has one record for all addresses of a service instead, which counts
//! where an address has none.

use super::instance_key;
use crate::model::{InstanceKey, Override, Overrides, ServiceId};

/// Start of the key. Its slash keeps the record out of the files that official members read from a snapshot.
const PREFIX: &str = "tandem/overrides";
/// Start of the key of an address. The namespace, the name and the address follow as a JSON array.
const ADDRESS_PREFIX: &str = "tandem/override/";

/// The key of an address's record, whose value is an [`Override`] as JSON.
pub fn address_key(id: &ServiceId, address: &InstanceKey) -> String {
    instance_key::write(ADDRESS_PREFIX, id, address)
}

/// How the keys of all addresses of a service begin.
pub fn address_keys(id: &ServiceId) -> String {
    format!("{ADDRESS_PREFIX}[{},{},", serde_json::json!(id.namespace), serde_json::json!(id.name))
}

/// The service and the address whose record has this key; `None` for other keys.
pub fn address(key: &[u8]) -> Option<(ServiceId, InstanceKey)> {
    instance_key::read(ADDRESS_PREFIX, key)
}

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
        assert_eq!((service(key(&id).as_bytes()), Key::of(key(&id).as_bytes())), (Some(id.clone()), Key::Other));
        let address = InstanceKey { ip: "::1".into(), port: 80, cluster: "east".into() };
        let own = address_key(&id, &address);
        assert!(own.starts_with(&address_keys(&id)) && service(own.as_bytes()).is_none());
        assert_eq!(
            (super::address(own.as_bytes()), Key::of(own.as_bytes())),
            (Some((id, address.clone())), Key::Other)
        );
        let changes = crate::model::OverrideRecord {
            weight: 0.001,
            enabled: false,
            metadata: [("k".to_owned(), "\n".to_owned())].into(),
        };
        let overrides = Overrides::from([(address, changes.into())]);
        assert_eq!(read(write(&overrides).as_bytes()).unwrap(), overrides);
    }
}
