//! A service as a `ServiceEntry`, in the form of Nacos 2.3.2. The table in docs/istio.md has the rules.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::IpAddr;

use tandem_naming::model::Instance;

use crate::messages::{ServiceEntry, ServicePort, WorkloadEntry};
use crate::names;

/// Values of `ServiceEntry.Location` and `ServiceEntry.Resolution`.
const MESH_INTERNAL: i32 = 1;
const STATIC: i32 = 1;
const DNS: i32 = 2;
/// The protocols that Istio knows. It takes any other as plain TCP.
const PROTOCOLS: [&str; 10] = ["http", "http2", "https", "grpc", "grpc-web", "tcp", "tls", "mongo", "redis", "mysql"];
/// The factor for all weights of a service, if one of them has a fraction.
const SCALE: f64 = 100.0;

fn metadata<'a>(instance: &'a Instance, key: &str) -> Option<&'a str> {
    instance.metadata.as_ref()?.get(key).map(String::as_str).filter(|value| !value.is_empty())
}

/// The most frequent value, and the lowest of equally frequent ones. So all nodes choose the same.
fn usual<T: Ord + Copy>(values: impl Iterator<Item = T>) -> Option<T> {
    let mut counts = BTreeMap::<T, usize>::new();
    values.for_each(|value| *counts.entry(value).or_default() += 1);
    counts.into_iter().min_by_key(|(_, count)| Reverse(*count)).map(|(value, _)| value)
}

fn port(number: u32, protocol: Option<&str>) -> ServicePort {
    let name = protocol.unwrap_or("http").to_ascii_lowercase();
    let name = match &*name {
        "tri" | "triple" => "grpc".to_owned(),
        other => names::part(&other.replace('.', "-")).into_owned(),
    };
    let protocol = if PROTOCOLS.contains(&&*name) { name.to_ascii_uppercase() } else { "TCP".to_owned() };
    ServicePort { number, protocol, name }
}

fn is_address(text: &str) -> bool {
    text.parse::<IpAddr>().is_ok()
}

/// Whether Istio can send requests to the address and port of an instance.
fn is_reachable(instance: &Instance) -> bool {
    let ends_in_word = || instance.ip.rsplit('.').next().is_some_and(|end| end.contains(|c: char| !c.is_ascii_digit()));
    (1..=65_535).contains(&instance.port)
        && (is_address(&instance.ip) || names::is_host(&instance.ip) && ends_in_word())
}

/// The entry of the service with this [name](names::of_service) and these instances. `None` without any that is reachable.
pub(crate) fn of<'a>(name: &str, suffix: &str, instances: impl Iterator<Item = &'a Instance>) -> Option<ServiceEntry> {
    let mut all: Vec<_> = instances.filter(|instance| is_reachable(instance)).collect();
    all.sort_unstable_by(|a, b| (&a.ip, a.port, &a.cluster_name).cmp(&(&b.ip, b.port, &b.cluster_name)));
    let said = |key| usual(all.iter().filter_map(|instance| metadata(instance, key)));
    // Also by the unhealthy ones, so that a change of health moves no listener.
    let port = port(usual(all.iter().map(|it| it.port.unsigned_abs()))?, said("protocol"));
    let chosen = said("istio.hostname").map(|host| format!("{host}.{suffix}")).filter(|host| names::is_host(host));
    let host = chosen.unwrap_or_else(|| format!("{name}.{suffix}"));
    let resolution = if all.iter().all(|it| is_address(&it.ip)) { STATIC } else { DNS };
    // Istio takes the weight 0 for 1.
    all.retain(|it| it.healthy && it.enabled && it.weight > 0.0);
    let scale = if all.iter().all(|it| it.weight.fract() == 0.0) { 1.0 } else { SCALE };
    let endpoint = |instance: &&Instance| {
        let given = instance.metadata.iter().flatten().map(|(key, value)| (key.as_str(), value.as_str()));
        let labels = [("cluster", instance.cluster_name.as_str())].into_iter().chain(given);
        let labels = labels.filter(|(key, value)| names::is_label(key, value));
        WorkloadEntry {
            address: instance.ip.to_string(),
            ports: [(port.name.clone(), instance.port.unsigned_abs())].into(),
            labels: labels.map(|(key, value)| (key.to_owned(), value.to_owned())).collect(),
            weight: ((instance.weight * scale).round() as u32).max(1),
        }
    };
    let endpoints = all.iter().map(endpoint).collect();
    Some(ServiceEntry { hosts: vec![host], ports: vec![port], location: MESH_INTERNAL, resolution, endpoints })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn instance(ip: &str, weight: f64, metadata: &[(&str, &str)]) -> Instance {
        let metadata = Some(metadata.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect());
        Instance { ip: ip.into(), port: 80, weight, metadata, cluster_name: "C".into(), ..Instance::default() }
    }

    fn entry(instances: &[Instance]) -> ServiceEntry {
        of("web", "nacos", instances.iter()).unwrap()
    }

    #[test]
    fn weights_keep_their_ratio_and_zero_gets_no_traffic() {
        let weights = |given: [f64; 3]| {
            let endpoints =
                entry(&given.map(|weight| instance(&format!("10.0.0.{}", weight as u8), weight, &[]))).endpoints;
            Vec::from_iter(endpoints.iter().map(|it| it.weight))
        };
        assert_eq!([weights([0.0, 1.0, 3.0]), weights([0.001, 1.5, 2.0])], [vec![1, 3], vec![1, 150, 200]]);
    }

    #[test]
    fn every_endpoint_has_the_one_port_of_its_entry() {
        for (given, name, protocol) in [("tri", "grpc", "GRPC"), ("HTTP2", "http2", "HTTP2"), ("dubbo", "dubbo", "TCP")]
        {
            let entry = entry(&[instance("10.0.0.1", 1.0, &[]), instance("10.0.0.2", 1.0, &[("protocol", given)])]);
            assert_eq!(entry.ports, [ServicePort { number: 80, protocol: protocol.into(), name: name.into() }]);
            assert!(entry.endpoints.iter().all(|it| it.ports == [(name.to_owned(), 80)].into()));
        }
    }

    #[test]
    fn what_istio_would_reject_is_left_out_alone() {
        let odd = [("istio.hostname", "a b"), ("path", "/x"), ("version", "1")];
        let found =
            entry(&[instance("::1", 1.0, &odd), instance("no host", 1.0, &[]), instance("1.2.3.400", 1.0, &[])]);
        assert_eq!((&*found.hosts[0], found.resolution, found.endpoints.len()), ("web.nacos", STATIC, 1));
        assert_eq!(Vec::from_iter(found.endpoints[0].labels.keys()), ["cluster", "version"]);
        let named = entry(&[instance("db.example.org", 1.0, &[("istio.hostname", "db")])]);
        assert_eq!((&*named.hosts[0], named.resolution), ("db.nacos", DNS));
        assert_eq!(of("web", "nacos", [Instance { port: 0, ..instance("::1", 1.0, &[]) }].iter()), None);
    }
}
