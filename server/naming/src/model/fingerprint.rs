//! Fingerprints of instances and lists, equal on two nodes if their records are equal.
//!
//! The checksum of official nodes covers only a part of a record (compat/spec/distro.md §3). The fingerprint covers
//! everything except the last beat, which other nodes do not receive while nothing else changes. Whole lists are hashed
//! for every message, and all lists after a partition, so the hash must be fast. A collision on purpose is no concern:
//! a caller that may register instances can do more harm directly.

use std::fmt;
use std::num::NonZeroU64;

use serde::de::{Deserialize, Deserializer, Error as _};
use twox_hash::XxHash3_64;

use super::{Instance, InstanceId, ServiceId, USUAL_ID};

/// Fingerprint of an instance. It is equal if all replicated fields are equal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Fingerprint(NonZeroU64);

impl Fingerprint {
    /// The fingerprint of this record.
    pub fn of(instance: &Instance) -> Self {
        let mut bytes = Vec::with_capacity(256);
        bytes.extend_from_slice(&instance.port.to_le_bytes());
        // All NaN values are equal after replication.
        let weight = if instance.weight.is_nan() { f64::NAN } else { instance.weight };
        bytes.extend_from_slice(&weight.to_bits().to_le_bytes());
        let id = match &instance.instance_id {
            InstanceId::None => None,
            // Its text consists of other fields.
            InstanceId::Usual => Some(USUAL_ID),
            InstanceId::Other(text) => Some(text.as_str()),
        };
        let texts = [id, instance.app.as_deref(), instance.tenant.as_deref()];
        let flags = [instance.healthy, instance.enabled, instance.ephemeral, instance.marked];
        bytes.extend(flags.into_iter().chain(texts.iter().map(Option::is_some)).map(u8::from));
        let mut part = |part: &str| append(&mut bytes, part.as_bytes());
        part(&instance.ip);
        part(&instance.cluster_name);
        part(&instance.service_name);
        texts.into_iter().flatten().for_each(&mut part);
        // Missing metadata is empty after replication.
        for (key, value) in instance.metadata.iter().flatten() {
            part(key);
            part(value);
        }
        if let Some(origin) = &instance.origin {
            part(&origin.connection);
            bytes.push(origin.stays_unhealthy.into());
            origin.twins.iter().for_each(|twin| bytes.extend(Self::of(twin).0.get().to_le_bytes()));
        }
        Self::new(XxHash3_64::oneshot(&bytes))
    }

    /// The fingerprint of a whole list with this digest.
    pub fn of_list(id: &ServiceId, list: Digest) -> Self {
        let mut bytes = Vec::with_capacity(128);
        append(&mut bytes, id.namespace.as_bytes());
        append(&mut bytes, id.name.as_bytes());
        bytes.extend_from_slice(&(list.count as u64).to_le_bytes());
        bytes.extend_from_slice(&list.sum.to_le_bytes());
        Self::new(XxHash3_64::oneshot(&bytes))
    }

    fn new(hash: u64) -> Self {
        Fingerprint(NonZeroU64::new(hash).unwrap_or(NonZeroU64::MAX))
    }
}

/// Appends a part with its length, so that different records never produce the same bytes.
fn append(bytes: &mut Vec<u8>, part: &[u8]) {
    let short = u8::try_from(part.len()).unwrap_or(u8::MAX);
    bytes.push(short);
    if short == u8::MAX {
        bytes.extend_from_slice(&(part.len() as u64).to_le_bytes());
    }
    bytes.extend_from_slice(part);
}

/// The form in messages, for this type and [`Digest`].
impl fmt::Display for Fingerprint {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:016x}", self.0)
    }
}

impl<'de> Deserialize<'de> for Fingerprint {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        // A borrowed text, because a message has one per instance, and digits need no escapes.
        let text = <&str>::deserialize(deserializer)?;
        u64::from_str_radix(text, 16).map(Self::new).map_err(D::Error::custom)
    }
}

/// Fingerprint of a list of instances, or of several such lists, whatever their order.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Digest {
    count: usize,
    sum: u64,
}

impl Digest {
    /// The digest after a record was added, removed or replaced.
    #[must_use]
    pub fn replace(self, before: Option<Fingerprint>, after: Option<Fingerprint>) -> Self {
        let value = |one: Option<Fingerprint>| one.map_or(0, |one| one.0.get());
        Digest {
            count: (self.count + usize::from(after.is_some())).saturating_sub(usize::from(before.is_some())),
            sum: self.sum.wrapping_sub(value(before)).wrapping_add(value(after)),
        }
    }
}

impl FromIterator<Fingerprint> for Digest {
    fn from_iter<T: IntoIterator<Item = Fingerprint>>(fingerprints: T) -> Self {
        fingerprints.into_iter().fold(Digest::default(), |digest, one| digest.replace(None, Some(one)))
    }
}

impl<'de> Deserialize<'de> for Digest {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let parts = <&str>::deserialize(deserializer)?.split_once('-');
        let read = |(count, sum): (&str, &str)| {
            Some(Digest { count: count.parse().ok()?, sum: u64::from_str_radix(sum, 16).ok()? })
        };
        parts.and_then(read).ok_or_else(|| D::Error::custom("not a digest"))
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}-{:016x}", self.count, self.sum)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn everything_but_the_last_beat_counts() {
        let one = Instance { ip: "10.0.0.1".into(), port: 80, ..Instance::default() };
        let same = [Instance { last_beat: 7, ..one.clone() }, Instance { metadata: None, ..one.clone() }];
        assert!(same.iter().all(|other| Fingerprint::of(other) == Fingerprint::of(&one)));
        let metadata = |pairs: &[(&str, &str)]| {
            Some(pairs.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect())
        };
        let others = [
            Instance { ip: "10.0.0.18".into(), port: 0, ..one.clone() },
            Instance { port: 81, ..one.clone() },
            Instance { cluster_name: "c".into(), ..one.clone() },
            Instance { service_name: "s".into(), ..one.clone() },
            Instance { weight: 1.5, ..one.clone() },
            Instance { healthy: false, ..one.clone() },
            Instance { enabled: false, ..one.clone() },
            Instance { ephemeral: false, ..one.clone() },
            Instance { marked: true, ..one.clone() },
            Instance { instance_id: "".into(), ..one.clone() },
            Instance { app: Some("".into()), ..one.clone() },
            Instance { tenant: Some("".into()), ..one.clone() },
            Instance { metadata: metadata(&[("a", "b"), ("c", "d")]), ..one.clone() },
            Instance { metadata: metadata(&[("c", "d"), ("a", "b")]), ..one.clone() },
            Instance { metadata: metadata(&[("ab", ""), ("c", "d")]), ..one.clone() },
        ];
        let mut all: Vec<_> = others.iter().chain([&one]).map(Fingerprint::of).collect();
        all.sort_unstable();
        all.dedup();
        assert_eq!(all.len(), others.len() + 1);
    }

    #[test]
    fn lists_differ_by_service_and_content() {
        let one: Digest = [Fingerprint::new(1)].into_iter().collect();
        let of = |namespace, name, list| Fingerprint::of_list(&ServiceId::new(namespace, name), list);
        let known = of("public", "g@@s", one);
        assert_eq!(known, of("public", "g@@s", one));
        for other in [of("publi", "cg@@s", one), of("public", "g@@t", one), of("public", "g@@s", Digest::default())] {
            assert_ne!(known, other);
        }
    }

    #[test]
    fn order_does_not_count_but_number_does() {
        let digest = |list: &[u64]| list.iter().copied().map(Fingerprint::new).collect::<Digest>();
        assert_eq!(digest(&[1, 2, 3]), digest(&[3, 1, 2]));
        assert_ne!(digest(&[1, 2]), digest(&[3]));
        assert_eq!(digest(&[u64::MAX, 2]).to_string(), "2-0000000000000001");
    }
}
