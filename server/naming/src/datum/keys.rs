//! Keys of records: `PREFIX` `NAMESPACE##GROUP@@SERVICE`.

use crate::model::ServiceId;

/// Start of the key of a list of ephemeral instances.
const EPHEMERAL_PREFIX: &str = "com.alibaba.nacos.naming.iplist.ephemeral.";
/// Start of the key of a list of persistent instances, and of [`EPHEMERAL_PREFIX`].
const LIST_PREFIX: &str = "com.alibaba.nacos.naming.iplist.";
/// Start of the key of a service's own record.
const META_PREFIX: &str = "com.alibaba.nacos.naming.domains.meta.";
/// Key of all switches.
pub const SWITCH_KEY: &str = "com.alibaba.nacos.naming.domains.meta.00-00---000-NACOS_SWITCH_DOMAIN-000---00-00";
/// The last part of [`SWITCH_KEY`]. Official members compare only this part.
pub(crate) const SWITCHES: &str = "00-00---000-NACOS_SWITCH_DOMAIN-000---00-00";

/// Key of a service's ephemeral instances.
pub fn ephemeral_key(id: &ServiceId) -> String {
    format!("{EPHEMERAL_PREFIX}{}##{}", id.namespace, id.name)
}

/// Key of a service's persistent instances.
pub fn list_key(id: &ServiceId) -> String {
    format!("{LIST_PREFIX}{}##{}", id.namespace, id.name)
}

/// Key of a service's own record.
pub fn meta_key(id: &ServiceId) -> String {
    format!("{META_PREFIX}{}##{}", id.namespace, id.name)
}

/// The service whose ephemeral instances a key names; `None` for other keys.
pub fn ephemeral_service(key: &str) -> Option<ServiceId> {
    let (namespace, name) = service(key.strip_prefix(EPHEMERAL_PREFIX)?)?;
    Some(ServiceId::new(namespace, name))
}

/// The record that a key in the log of persistent data names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Key {
    /// A service's own record.
    Meta(ServiceId),
    /// A service's persistent instances.
    List(ServiceId),
    /// All switches.
    Switches,
    /// A record that naming does not use.
    Other,
}

impl Key {
    /// Parses a key.
    pub fn of(key: &[u8]) -> Self {
        let Ok(key) = std::str::from_utf8(key) else { return Key::Other };
        // Tandem's own records end with names that clients choose.
        if key.ends_with(SWITCHES) && !key.starts_with("tandem") {
            return Key::Switches;
        }
        let named = |prefix: &str| {
            let (namespace, name) = service(key.strip_prefix(prefix)?)?;
            (!namespace.is_empty() && !name.is_empty()).then(|| ServiceId::new(namespace, name))
        };
        if let Some(id) = named(META_PREFIX) {
            return Key::Meta(id);
        }
        named(LIST_PREFIX).filter(|_| !key.starts_with(EPHEMERAL_PREFIX)).map_or(Key::Other, Key::List)
    }
}

/// The namespace of a key in the log of persistent data; empty for the switches.
pub fn namespace(key: &str) -> &str {
    let Some((start, _)) = key.split_once("##") else { return "" };
    start.strip_prefix(META_PREFIX).or_else(|| start.strip_prefix(LIST_PREFIX)).unwrap_or_default()
}

/// Splits the rest of a key into namespace and name. The name ends at the second `##`.
fn service(rest: &str) -> Option<(&str, &str)> {
    let mut parts = rest.split("##");
    Some((parts.next()?, parts.next()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_both_ways() {
        let id = ServiceId::new("public", "DEFAULT_GROUP@@h1-a");
        let text = ephemeral_key(&id);
        assert_eq!(text, "com.alibaba.nacos.naming.iplist.ephemeral.public##DEFAULT_GROUP@@h1-a");
        assert_eq!(ephemeral_service(&text), Some(id));
        assert_eq!(ephemeral_service("com.alibaba.nacos.naming.iplist.public##DEFAULT_GROUP@@h1-a"), None);
        assert_eq!(ephemeral_service("com.alibaba.nacos.naming.iplist.ephemeral.public"), None);
        assert_eq!(ephemeral_service(&format!("{EPHEMERAL_PREFIX}a##g@@b##c")), Some(ServiceId::new("a", "g@@b")));
    }

    #[test]
    fn keys_of_the_log() {
        let id = ServiceId::new("public", "g@@s");
        assert_eq!(Key::of(meta_key(&id).as_bytes()), Key::Meta(id.clone()));
        assert_eq!(Key::of(list_key(&id).as_bytes()), Key::List(id.clone()));
        assert_eq!(Key::of(SWITCH_KEY.as_bytes()), Key::Switches);
        for other in [
            ephemeral_key(&id).as_str(),
            &format!("tandem.note.lock.{SWITCHES}"),
            "x",
            "com.alibaba.nacos.naming.iplist.##g@@s",
        ] {
            assert_eq!(Key::of(other.as_bytes()), Key::Other, "{other}");
        }
        let (meta, list) = (meta_key(&id), list_key(&id));
        assert_eq!([meta.as_str(), list.as_str(), SWITCH_KEY].map(namespace), ["public", "public", ""]);
    }
}
