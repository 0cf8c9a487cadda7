//! Services and instances of a run, and their wire format.

use std::sync::Arc;
use std::time::Duration;

use tandem_client::Instance;
use tandem_client::nacos::ListedHost;
use tandem_results::history::addresses::{PORT, loopback};
use tandem_targets::ring::service_of;

/// The official timeouts until an instance is unhealthy, and until it is removed, as multiples of the heartbeat
/// interval.
const UNHEALTHY_AFTER: u32 = 3;
const REMOVED_AFTER: u32 = 6;

/// Services and instances of a run. Instance `i` belongs to service `i % services`.
#[derive(Debug, Clone)]
pub(crate) struct Population {
    services: Arc<[String]>,
    metadata: String,
}

impl Population {
    /// Creates a population with the given service names.
    pub(crate) fn new(services: Vec<String>) -> Self {
        Self { services: services.into(), metadata: String::new() }
    }

    /// Creates `count` services whose names begin with `prefix`. Without faults, the member at place `i % members` of
    /// the sorted addresses is responsible for service `i`.
    pub(crate) fn spread(prefix: &str, count: u32, addresses: &[&str]) -> Self {
        let mut sorted = addresses.to_vec();
        sorted.sort_unstable();
        let name = |service: u32| {
            let owner = sorted.get(service as usize % sorted.len().max(1)).copied().unwrap_or_default();
            service_of(owner, &format!("{prefix}-{service}"), &sorted)
        };
        Self::new((0..count).map(name).collect())
    }

    /// Sets the heartbeat interval. The instances' metadata tells it to the servers, and both timeouts are scaled
    /// alike.
    pub(crate) fn beating_every(mut self, interval: Duration) -> Self {
        let ms = interval.as_millis();
        self.metadata = format!(
            r#"{{"preserved.heart.beat.interval":"{ms}","preserved.heart.beat.timeout":"{}","preserved.ip.delete.timeout":"{}"}}"#,
            ms * u128::from(UNHEALTHY_AFTER),
            ms * u128::from(REMOVED_AFTER),
        );
        self
    }

    pub(crate) fn services(&self) -> u32 {
        self.services.len() as u32
    }

    pub(crate) fn names(&self) -> &[String] {
        &self.services
    }

    pub(crate) fn service_name(&self, service: u32) -> &str {
        self.services.get(service as usize).map_or("", String::as_str)
    }

    /// Creates instance number `index`, which only its heartbeats keep alive.
    pub(crate) fn instance(&self, index: u32) -> Instance {
        Instance {
            service: self.service_name(index % self.services().max(1)).to_owned(),
            ip: loopback(index as usize),
            port: PORT,
            metadata: self.metadata.clone(),
        }
    }

    /// Parses `ip:port_healthy` of a statuses answer. Returns the number within the service, and the health.
    pub(crate) fn read_status(&self, text: &str) -> Option<(u32, bool)> {
        let (address, healthy) = text.rsplit_once('_')?;
        let (ip, port) = address.rsplit_once(':')?;
        Some((self.read_address(ip, port.parse().ok()?)?, healthy == "true"))
    }

    /// The numbers within their service of the instances in a list, ascending.
    pub(crate) fn read_hosts(&self, hosts: &[ListedHost]) -> Vec<u32> {
        let mut present: Vec<u32> = hosts.iter().filter_map(|it| self.read_address(&it.ip, it.port)).collect();
        present.sort_unstable();
        present.dedup();
        present
    }

    /// The number within its service of the instance at this address.
    pub(crate) fn read_address(&self, ip: &str, port: u16) -> Option<u32> {
        (port == PORT).then_some(())?;
        Some(index_of(ip)? / self.services().max(1))
    }
}

/// The number of the instance in an address of [`loopback`].
fn index_of(ip: &str) -> Option<u32> {
    let mut parts = ip.split('.').map(|it| it.parse::<u32>().ok());
    let (first, high, middle, low) = (parts.next()??, parts.next()??, parts.next()??, parts.next()??);
    (first == 127).then_some(())?;
    Some((high.checked_sub(16)? * 250 + middle) * 250 + low.checked_sub(1)?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use tandem_targets::ring::responsible;

    #[test]
    fn a_number_survives_the_wire() {
        let population = Population::new((0..20).map(|it| format!("t-{it}")).collect());
        for index in [0, 1, 19, 20, 249, 250, 62_499, 62_500, 1_000_000] {
            let instance = population.instance(index);
            assert_eq!(index_of(&instance.ip), Some(index));
            let status = format!("{}:{}_false", instance.ip, instance.port);
            assert_eq!(population.read_status(&status), Some((index / 20, false)));
        }
        assert_eq!(population.read_status("10.0.0.1:8080_true"), None);
        assert_eq!(population.read_status("127.16.0.1:80_true"), None);
    }

    #[test]
    fn every_member_gets_its_share_of_the_services() {
        let members = ["10.0.0.3:1", "10.0.0.1:1", "10.0.0.2:1"];
        let population = Population::spread("t", 6, &members);
        let owners: Vec<_> = population
            .names()
            .iter()
            .map(|it| responsible(&format!("DEFAULT_GROUP@@{it}"), &members).unwrap())
            .collect();
        assert_eq!(owners, ["10.0.0.1:1", "10.0.0.2:1", "10.0.0.3:1"].repeat(2));
    }

    #[test]
    fn the_windows_grow_with_the_interval() {
        let population = Population::new(vec!["t".to_owned()]).beating_every(Duration::from_secs(10));
        let metadata: serde_json::Value = serde_json::from_str(&population.instance(0).metadata).unwrap();
        assert_eq!(metadata["preserved.heart.beat.timeout"], "30000");
        assert_eq!(metadata["preserved.ip.delete.timeout"], "60000");
    }
}
