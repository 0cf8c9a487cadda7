//! Validation of names, addresses and weights (compat/spec/naming-api.md §1.2, §2).
//!
//! | value | valid | otherwise |
//! |---|---|---|
//! | service and group | letters, digits and `. : _ -` | refused, 400 |
//! | cluster | letters, digits and `-` | refused, 400 |
//! | address | any text, but one of digits and dots must be an IPv4 address | refused, 400 |
//! | weight | 0 to 10,000, or `NaN` | refused, 400 |
//! | … between 0 and 0.01 | | raised to 0.01 ([`stored_weight`]) |

use std::net::Ipv4Addr;

use super::{Instance, InstanceKey, ServiceId};
use crate::datum::keys::SWITCHES;
use crate::error::NamingError;

/// Separates group and service.
pub const SPLITTER: &str = "@@";
/// The longest name of a file or folder, bytes.
const FILE_NAME_BYTES_MAX: usize = 255;
/// Maximum length of a namespace, grouped name, cluster and address, bytes. Official Nacos has no limit, but every
/// instance repeats them in memory and in lists.
const NAME_BYTES_MAX: usize = 1024;
/// Maximum number of metadata entries of an instance. An entry takes about 150 bytes besides its texts.
const METADATA_ENTRIES_MAX: usize = 10_000;
/// The largest weight.
pub const WEIGHT_MAX: f64 = 10_000.0;
/// The smallest weight except zero. Smaller weights are raised to it.
pub(crate) const WEIGHT_MIN: f64 = 0.01;

/// The group and the name, if the text has both.
pub fn split_group(grouped: &str) -> Option<(&str, &str)> {
    // The searcher of `split_once` takes longer to set up than a name takes to read.
    let at = grouped.as_bytes().windows(SPLITTER.len()).position(|it| it == SPLITTER.as_bytes())?;
    Some((grouped.get(..at)?, grouped.get(at + SPLITTER.len()..)?))
}

/// The group of a grouped name. Empty if there is none.
pub fn group_of(grouped: &str) -> &str {
    grouped.split(SPLITTER).next().unwrap_or_default()
}

/// The name without its group. Official Nacos fails for names that end with the separator (`x@@`). Here their name is
/// empty (compat/DIFFERENCES.md).
pub fn name_of(grouped: &str) -> &str {
    grouped.split(SPLITTER).nth(1).unwrap_or(grouped)
}

/// The official `checkServiceNameFormat`.
pub fn service_name_format(grouped: &str) -> Result<(), NamingError> {
    let has_name =
        |name: &str| name.starts_with(|first| first != '@') || name.split(SPLITTER).any(|part| !part.is_empty());
    if !split_group(grouped).is_some_and(|(_, name)| has_name(name)) {
        return Err(NamingError::illegal(
            "Param 'serviceName' is illegal, it should be format as 'groupName@@serviceName'",
        ));
    }
    Ok(())
}

/// Validates a service that is created.
pub fn service(id: &ServiceId) -> Result<(), NamingError> {
    length("namespaceId", &id.namespace)?;
    length("serviceName", &id.name)?;
    service_name_syntax(&id.name)
}

/// Validates a service that Nacos 2.x would accept. Its name may have any character, but none of the texts that would
/// change the meaning of its keys ([`crate::datum::keys`]).
pub fn later_service(id: &ServiceId) -> Result<(), NamingError> {
    length("namespaceId", &id.namespace)?;
    length("serviceName", &id.name)?;
    let (group, name) = split_group(&id.name).unwrap_or_default();
    let is_ambiguous = |part: &str| part.is_empty() || part.contains("##") || part.ends_with(SWITCHES);
    let parameter = match () {
        () if is_ambiguous(&id.namespace) || id.namespace.ends_with('#') => "namespaceId/tenant",
        () if is_ambiguous(group) || group.starts_with('#') => "group",
        () if is_ambiguous(name) || name.starts_with('@') || name.contains(SPLITTER) => "serviceName",
        () => return Ok(()),
    };
    Err(NamingError::illegal(illegal_characters(parameter)))
}

/// The message of Nacos 2.x for a parameter outside its alphabet.
pub fn illegal_characters(parameter: &str) -> String {
    format!("Param '{parameter}' is illegal, illegal characters should not appear in the param.")
}

fn length(parameter: &str, name: &str) -> Result<(), NamingError> {
    if name.len() <= NAME_BYTES_MAX {
        return Ok(());
    }
    Err(NamingError::illegal(format!("Param '{parameter}' has more than {NAME_BYTES_MAX} bytes")))
}

/// Validates the size of an instance that is stored, wherever it comes from.
pub fn size(instance: &Instance) -> Result<(), NamingError> {
    length("ip", &instance.ip)?;
    let entries = instance.metadata.as_ref().map_or(0, |metadata| metadata.len());
    if entries > METADATA_ENTRIES_MAX {
        let message = format!("metadata has {entries} entries, {METADATA_ENTRIES_MAX} are allowed");
        return Err(NamingError::illegal(message));
    }
    Ok(())
}

/// Whether an instance with this identity can exist.
pub fn can_exist(id: &ServiceId, key: &InstanceKey) -> bool {
    [&*id.namespace, &*id.name, &key.ip, &key.cluster].iter().all(|name| name.len() <= NAME_BYTES_MAX)
}

fn service_name_syntax(grouped: &str) -> Result<(), NamingError> {
    let legal = |byte: u8| byte.is_ascii_alphanumeric() || b"@.:_-".contains(&byte);
    if grouped.is_empty() || !grouped.bytes().all(legal) {
        return Err(NamingError::illegal(format!(
            "dom name can only have these characters: 0-9a-zA-Z-._:, current: {grouped}"
        )));
    }
    Ok(())
}

/// Validates the namespace of a service that a registration creates: official Nacos keeps a folder for each namespace.
pub fn storable_namespace(id: &ServiceId) -> Result<(), NamingError> {
    let fits = |part: &str| part.len() <= FILE_NAME_BYTES_MAX && !part.contains('\0');
    if id.namespace.split('/').all(fits) {
        return Ok(());
    }
    let (namespace, name) = (&id.namespace, &id.name);
    Err(NamingError::internal(format!("Get data failed, key: com.alibaba.nacos.naming.iplist.{namespace}##{name}")))
}

/// Validates the name of a cluster that is created.
pub fn cluster_name_syntax(name: &str) -> Result<(), NamingError> {
    length("clusterName", name)?;
    if name.is_empty() || !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-') {
        return Err(NamingError::illegal(format!(
            "cluster name can only have these characters: 0-9a-zA-Z-, current: {name}"
        )));
    }
    Ok(())
}

/// The official `Instance.validate`.
pub fn instance(instance: &Instance) -> Result<(), NamingError> {
    let numeric = !instance.ip.is_empty() && instance.ip.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
    if numeric && ipv4(&instance.ip).is_none() {
        return Err(NamingError::illegal(format!("The IPv4 address(\"{}\") is incorrect.", instance.ip)));
    }
    weight(instance.weight)
}

/// Validates a weight. `NaN` is valid.
pub fn weight(weight: f64) -> Result<(), NamingError> {
    if weight.is_nan() || (0.0..=WEIGHT_MAX).contains(&weight) {
        return Ok(());
    }
    Err(NamingError::invalid("instance format invalid: The weights range from 0.0 to 10000.0"))
}

/// The weight that is stored for a given one. Members may send more than [`WEIGHT_MAX`], clients may not ([`weight`]).
pub fn stored_weight(weight: f64) -> f64 {
    if weight > WEIGHT_MAX {
        WEIGHT_MAX
    } else if weight > 0.0 && weight < WEIGHT_MIN {
        WEIGHT_MIN
    } else {
        weight
    }
}

/// Parses an IPv4 address as Java's resolver does: one to four numbers, of which the last fills the remaining bytes.
pub(crate) fn ipv4(text: &str) -> Option<Ipv4Addr> {
    let parts: Vec<&str> = text.split('.').collect();
    let (last, first) = parts.split_last().filter(|(_, first)| text.len() <= 15 && first.len() <= 3)?;
    let number = |part: &str, max: u32| {
        let is_number = part.bytes().all(|byte| byte.is_ascii_digit());
        part.parse::<u32>().ok().filter(|value| is_number && *value <= max)
    };
    let mut bits = number(last, u32::MAX >> (8 * first.len()))?;
    for (part, shift) in first.iter().zip([24, 16, 8]) {
        bits |= number(part, 255)? << shift;
    }
    Some(Ipv4Addr::from_bits(bits))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses() {
        // compat/spec/naming-api.md §2
        for good in ["1.2.3", "0", "1", "256", "127.0.0.1", "4294967295"] {
            assert!(ipv4(good).is_some(), "{good}");
        }
        for bad in ["4294967296", ".", "...", "1.2.3.4.5", "999.1.1.1", "1..2"] {
            assert!(ipv4(bad).is_none(), "{bad}");
        }
    }

    #[test]
    fn names() {
        assert!(service_name_format("@@x").is_ok());
        for bad in ["g@@", "@@", "@@@@", ""] {
            assert!(service_name_format(bad).is_err(), "{bad}");
        }
        assert_eq!((group_of("a@@b@@c"), name_of("a@@b@@c")), ("a", "b"));
        assert_eq!((group_of("x@@"), name_of("x@@")), ("x", ""));
        assert!(service_name_syntax("g_8-:.@@@a-g8").is_ok());
        assert!(service_name_syntax("DEFAULT_GROUP@@a b").is_err());
    }
}
