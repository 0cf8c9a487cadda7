//! The checksum of an instance list, by which two nodes check whether their lists are equal (compat/spec/distro.md §3).

use std::fmt::{self, Write};

use md5::{Digest, Md5};
use tandem_java::{self as java, double_text};

use super::{Instance, Metadata};

/// MD5 of a list, shown as 32 lower-case hex digits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Checksum([u8; 16]);

impl fmt::Display for Checksum {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(formatter, "{byte:02x}"))
    }
}

/// The checksum of these instances. Their order does not matter.
pub fn of<'a>(instances: impl IntoIterator<Item = &'a Instance>) -> Checksum {
    let mut sorted: Vec<(String, &Instance)> =
        instances.into_iter().map(|instance| (instance.text(), instance)).collect();
    sorted.sort_by(|(one, _), (other, _)| java::compare(one, other));
    let mut digest = Md5::new();
    let mut text = String::with_capacity(128);
    for (_, instance) in &sorted {
        text.clear();
        append_entry(&mut text, instance);
        digest.update(text.as_bytes());
    }
    Checksum(digest.finalize().into())
}

/// `ip:port_weight_healthy_enabled_cluster_META,`
fn append_entry(text: &mut String, instance: &Instance) {
    let weight = double_text(instance.weight);
    let _ = write!(
        text,
        "{}:{}_{weight}_{}_{}_{}_",
        instance.ip, instance.port, instance.healthy, instance.enabled, instance.cluster_name
    );
    if let Some(metadata) = &instance.metadata {
        append_metadata(text, metadata);
    }
    text.push(',');
}

fn append_metadata(text: &mut String, metadata: &Metadata) {
    let mut sorted: Vec<(&String, &String)> = metadata.iter().collect();
    sorted.sort_by(|(one, _), (other, _)| java::compare(one, other));
    for (key, value) in sorted {
        let _ = write!(text, "{key}:{value},");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checksum<'a>(instances: impl IntoIterator<Item = &'a Instance>) -> String {
        of(instances).to_string()
    }

    fn instance(ip: &str, port: i32, weight: f64, cluster: &str, metadata: &[(&str, &str)]) -> Instance {
        Instance {
            ip: ip.into(),
            port,
            weight,
            cluster_name: cluster.into(),
            metadata: Some(metadata.iter().map(|(k, v)| (k.to_string(), v.to_string())).collect()),
            ..Instance::default()
        }
    }

    // compat/spec/distro.md §3: each vector was seen on the wire.

    #[test]
    fn v0_empty_list() {
        assert_eq!(checksum([]), "d41d8cd98f00b204e9800998ecf8427e");
    }

    #[test]
    fn v1_one_instance_and_its_health() {
        let mut one = instance("10.0.0.1", 80, 1.0, "DEFAULT", &[]);
        assert_eq!(checksum([&one]), "029d5e8032f5253195569b221bd0ebdc");
        one.metadata = None;
        assert_eq!(checksum([&one]), "029d5e8032f5253195569b221bd0ebdc");
        one.healthy = false;
        assert_eq!(checksum([&one]), "7f7db6b88ce58859712c6c5c2e9db2f2");
    }

    #[test]
    fn v2_order_of_addresses_ports_and_metadata_keys() {
        let mut disabled = instance("10.0.0.2", 80, 100.25, "c2", &[("｡", "y"), ("😀", "x"), ("b", "")]);
        disabled.enabled = false;
        let list = [
            instance("10.0.0.2", 80, 2.0, "DEFAULT", &[("k2", "v2"), ("k1", "v1")]),
            disabled,
            instance("10.0.0.2", 8080, 1.0, "DEFAULT", &[("zone", "z1"), ("a", "中")]),
            instance("10.0.0.10", 80, 0.5, "c1", &[]),
        ];
        assert_eq!(checksum(&list), "660c069820c4b3f914d94e6230f424b2");
        assert_eq!(checksum(list.iter().rev()), "660c069820c4b3f914d94e6230f424b2");
    }

    #[test]
    fn v3_host_name_without_port_and_preserved_metadata() {
        let one = instance(
            "host.example",
            0,
            0.01,
            "DEFAULT",
            &[
                ("preserved.ip.delete.timeout", "90000"),
                ("preserved.heart.beat.timeout", "60000"),
                ("preserved.heart.beat.interval", "1000"),
                ("preserved.instance.id.generator", "snowflake"),
            ],
        );
        assert_eq!(checksum([&one]), "1ca0482b4301b2ec63184da7ac6b9f2a");
        assert_eq!(one.text(), "host.example:unknown:DEFAULT_0.01_true_false_DEFAULT");
    }

    #[test]
    fn v4_heaviest() {
        let one = instance("10.0.0.2", 80, 10000.0, "DEFAULT", &[]);
        assert_eq!(checksum([&one]), "771bca490bb895370dc08bcbac45c768");
    }
}
