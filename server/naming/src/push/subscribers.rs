//! The clients that get pushes: those that recently asked for a service and named a UDP port
//! (compat/spec/health-and-push.md §5.1), and those that subscribed over a connection.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use indexmap::IndexMap;
use parking_lot::Mutex;
use tandem_common::budget::{Asker, Budget, Share};
use tandem_common::limits::{Limits, SUBSCRIPTIONS_KEY, truncated};
use tandem_java as java;

use super::connected::Connection;
use crate::model::{ServiceId, validate};

/// Memory of a subscriber besides its texts, in bytes: its places in the tables, with their overhead.
const BYTES_BESIDE_TEXTS: usize = 512;
/// Further memory of a subscriber with a connection, in bytes: its places in the tables of that connection.
const BYTES_AT_CONNECTION: usize = 256;

/// A subscriber of a service.
#[derive(Debug, Clone)]
pub struct Subscriber {
    /// The service that it subscribed to.
    pub service: ServiceId,
    /// Clusters that the client asked for, separated by commas. The pushed list contains only these.
    pub clusters: String,
    /// Address for the pushes, or the client's end of its connection.
    pub address: SocketAddr,
    /// The connection that brings the pushes instead of UDP. It also ends the subscription.
    pub connection: Option<Arc<dyn Connection>>,
    /// Whether the client called its host `localhost` ([`is_name`]) and not by a number.
    pub by_name: bool,
    /// The host that sent the request.
    pub asked_from: IpAddr,
    /// The beginning of the `User-Agent`.
    pub agent: String,
    /// The beginning of the application's name.
    pub app: String,
    /// Time of the last request, ms since the epoch. [`FOR_EVER`] with a connection.
    pub last_asked: i64,
}

/// The time of a request that never becomes old.
pub const FOR_EVER: i64 = i64::MAX;

type Key = (String, SocketAddr, bool, String);

/// A subscriber with its share of the memory.
#[derive(Debug)]
struct Kept {
    subscriber: Arc<Subscriber>,
    _share: Share,
}

/// The subscribers of this node.
#[derive(Debug)]
pub struct Subscribers {
    by_service: Mutex<HashMap<ServiceId, IndexMap<Key, Kept>>>,
    bytes: Arc<Budget>,
    label_bytes: usize,
    reaches_ipv6: AtomicBool,
}

impl Default for Subscribers {
    fn default() -> Self {
        Subscribers::new(&Limits::default())
    }
}

impl Subscribers {
    /// Starts without subscribers.
    pub fn new(limits: &Limits) -> Self {
        Subscribers {
            by_service: Mutex::default(),
            bytes: Budget::warning(limits.subscriber_bytes, "subscriptions", SUBSCRIPTIONS_KEY),
            label_bytes: limits.label_bytes,
            reaches_ipv6: AtomicBool::new(true),
        }
    }

    /// Tells whether packets can be sent to IPv6 addresses.
    pub(crate) fn reach_ipv6(&self, reached: bool) {
        self.reaches_ipv6.store(reached, Ordering::Relaxed);
    }

    /// Adds or refreshes a subscriber. Returns false if there is no memory left or its address cannot be reached. Such
    /// a client must be answered like one without pushes, so that it asks often enough. Each requesting host has a
    /// limited share of the memory.
    pub fn subscribe(&self, mut subscriber: Subscriber) -> bool {
        if subscriber.connection.is_none() && subscriber.address.is_ipv6() && !self.reaches_ipv6.load(Ordering::Relaxed)
        {
            return false;
        }
        for label in [&mut subscriber.agent, &mut subscriber.app] {
            *label = self.label(label).to_owned();
        }
        let key = (subscriber.clusters.clone(), subscriber.address, subscriber.by_name, subscriber.agent.clone());
        let mut by_service = self.by_service.lock();
        let known = by_service.get_mut(&subscriber.service).and_then(|known| known.get_mut(&key));
        if let Some(known) = known
            && known.subscriber.bytes() == subscriber.bytes()
        {
            known.subscriber = Arc::new(subscriber);
            return true;
        }
        let asker = Asker { address: subscriber.asked_from, is_member: false };
        let Some(share) = self.bytes.take(asker, subscriber.bytes()) else { return false };
        let service = subscriber.service.clone();
        let subscriber = Arc::new(subscriber);
        // Many services have a single subscriber.
        by_service
            .entry(service)
            .or_insert_with(|| IndexMap::with_capacity(1))
            .insert(key, Kept { subscriber, _share: share });
        true
    }

    /// Ends the subscription of a client with a connection.
    pub fn unsubscribe(&self, service: &ServiceId, clusters: &str, address: SocketAddr, agent: &str) {
        let key = (clusters.to_owned(), address, false, self.label(agent).to_owned());
        let mut by_service = self.by_service.lock();
        if let Some(known) = by_service.get_mut(service) {
            known.swap_remove(&key);
            if known.is_empty() {
                by_service.remove(service);
            }
        }
    }

    /// The beginning of a text that is kept for operators.
    fn label<'a>(&self, text: &'a str) -> &'a str {
        truncated(text, self.label_bytes)
    }

    /// Whether the service may have subscribers. The answer may be true without any.
    pub fn any(&self, service: &ServiceId) -> bool {
        self.by_service.lock().contains_key(service)
    }

    /// Subscribers of a service that asked within `max_age` ms; the others are removed.
    pub fn of(&self, service: &ServiceId, now: i64, max_age: i64) -> Vec<Arc<Subscriber>> {
        let mut by_service = self.by_service.lock();
        let Some(known) = by_service.get_mut(service) else { return Vec::new() };
        retain(known, now, max_age);
        let live: Vec<_> = known.values().map(|kept| Arc::clone(&kept.subscriber)).collect();
        if live.is_empty() {
            by_service.remove(service);
        }
        live
    }

    /// All subscribers of this node.
    pub fn all(&self) -> Vec<Arc<Subscriber>> {
        self.by_service.lock().values().flat_map(IndexMap::values).map(|kept| Arc::clone(&kept.subscriber)).collect()
    }

    /// Removes subscribers that did not ask within `max_age` ms.
    pub fn forget_silent(&self, now: i64, max_age: i64) {
        let mut by_service = self.by_service.lock();
        by_service.retain(|_, known| {
            retain(known, now, max_age);
            !known.is_empty()
        });
    }

    /// Finds subscribers by parts of the service's name and group in `grouped`, and by the beginning of the namespace
    /// (compat/spec/naming-api.md §9.8). Those of one service are in the order of the official hash table.
    pub fn search(&self, grouped: &str, namespace: &str) -> Vec<Arc<Subscriber>> {
        let (group, name) = (validate::group_of(grouped), validate::name_of(grouped));
        let is_meant = |id: &ServiceId| {
            id.namespace.starts_with(namespace)
                && validate::group_of(&id.name).contains(group)
                && validate::name_of(&id.name).contains(name)
        };
        // Sorted after the lock is released, because clients that subscribe wait for it.
        let mut services: Vec<(ServiceId, Vec<Arc<Subscriber>>)> = {
            let by_service = self.by_service.lock();
            let found = by_service.iter().filter(|(id, _)| is_meant(id));
            let of = |known: &IndexMap<Key, Kept>| known.values().map(|kept| Arc::clone(&kept.subscriber)).collect();
            found.map(|(id, known)| (id.clone(), of(known))).collect()
        };
        services.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));
        for (_, known) in &mut services {
            // The official table is created for 1024 entries, which gives this capacity.
            java::sized_hash_order(known, 2048, |subscriber| subscriber.identity());
        }
        services.into_iter().flat_map(|(_, known)| known).collect()
    }
}

fn retain(known: &mut IndexMap<Key, Kept>, now: i64, max_age: i64) {
    known.retain(|_, kept| now - kept.subscriber.last_asked <= max_age);
}

impl Subscriber {
    /// Memory of the subscriber, bytes. Its key repeats most of its texts.
    fn bytes(&self) -> usize {
        let texts: [&str; 5] = [&self.service.namespace, &self.service.name, &self.clusters, &self.agent, &self.app];
        let at_connection = if self.connection.is_some() { BYTES_AT_CONNECTION } else { 0 };
        BYTES_BESIDE_TEXTS + at_connection + 2 * texts.iter().map(|text| text.len()).sum::<usize>()
    }

    /// The text by which official Nacos distinguishes subscribers.
    fn identity(&self) -> String {
        let (host, port) = (java::host_address(self.address.ip()), self.address.port());
        let host = if self.address.is_ipv6() { format!("[{host}]") } else { host };
        let name = if self.by_name { "localhost" } else { "" };
        format!(
            "serviceName: {}, clusters: {}, address: {name}/{host}:{port}, agent: {}",
            self.service.name, self.clusters, self.agent
        )
    }
}

/// Whether `clientIP` is a name for this host. Java's resolver takes an empty text for one, and keeps the name beside the
/// address, so official nodes tell `localhost` from `127.0.0.1`.
pub fn is_name(client_ip: &str) -> bool {
    matches!(client_ip, "" | "localhost")
}

/// The address for pushes, from the parameters `clientIP` and `udpPort`. Other host names than
/// `localhost` are not looked up.
pub fn address(client_ip: &str, udp_port: i32) -> Option<SocketAddr> {
    let port = u16::try_from(udp_port).ok().filter(|port| *port > 0)?;
    let ip = match client_ip {
        name if is_name(name) => IpAddr::V4(Ipv4Addr::LOCALHOST),
        text => match validate::ipv4(text) {
            Some(ip) => IpAddr::V4(ip),
            None => text.trim_start_matches('[').trim_end_matches(']').parse::<IpAddr>().ok()?.to_canonical(),
        },
    };
    Some(SocketAddr::new(ip, port))
}

#[cfg(test)]
mod tests {
    use tandem_common::budget::Shares;

    use super::*;

    #[test]
    fn unusable_addresses_are_refused() {
        let text = |ip, port| address(ip, port).map(|address| address.to_string());
        assert_eq!(text("10.0.0.1", 5000).as_deref(), Some("10.0.0.1:5000"));
        assert_eq!(text("127.1", 5000).as_deref(), Some("127.0.0.1:5000"));
        assert_eq!(text("[::1]", 5000).as_deref(), Some("[::1]:5000"));
        assert_eq!(text("::ffff:10.0.0.1", 5000), text("10.0.0.1", 5000));
        assert_eq!(text("", 5000), text("localhost", 5000), "this host, as Java's resolver has it");
        for (ip, port) in [("no.such.host", 5000), ("10.0.0.256", 5000), ("10.0.0.1", 0), ("10.0.0.1", 65_536)] {
            assert_eq!(text(ip, port), None, "{ip}:{port}");
        }
    }

    #[test]
    fn listed_in_the_order_of_the_official_table() {
        let subscribers = Subscribers::default();
        // The order in which a real 1.4.1 node on Java 17 lists them.
        let listed = [
            "[2001:db8::a]:45317",
            "[::1]:45317",
            "[::1]:5555",
            "127.0.0.1:5555",
            "127.0.0.1:45317",
            "[2001:db8::a]:5555",
        ];
        let mut addresses: Vec<SocketAddr> = listed.iter().map(|text| text.parse().unwrap()).collect();
        addresses.sort();
        for address in addresses {
            let subscriber = Subscriber {
                service: ServiceId::new("public", "DEFAULT_GROUP@@v6"),
                clusters: String::new(),
                address,
                connection: None,
                by_name: false,
                asked_from: address.ip(),
                agent: "Nacos-Java-Client:v1.4.1".to_owned(),
                app: String::new(),
                last_asked: 0,
            };
            assert!(subscribers.subscribe(subscriber));
        }
        let found = subscribers.search("DEFAULT_GROUP@@v6", "public");
        assert_eq!(found.iter().map(|one| one.address.to_string()).collect::<Vec<_>>(), listed);
    }

    #[test]
    fn this_host_by_name_and_by_number_are_two_places() {
        let subscribers = Subscribers::default();
        let subscribe = |client_ip: &str, agent: &str| {
            let address = address(client_ip, 9497).unwrap();
            subscribers.subscribe(Subscriber {
                service: ServiceId::new("public", "DEFAULT_GROUP@@s1"),
                clusters: String::new(),
                address,
                connection: None,
                by_name: is_name(client_ip),
                asked_from: address.ip(),
                agent: agent.to_owned(),
                app: String::new(),
                last_asked: 0,
            })
        };
        let agents = ["Nacos-Java-Client:v1.4.1", "Nacos-Go-Client:v1.0.1"];
        assert!(agents.iter().all(|agent| subscribe("", agent) && subscribe("localhost", agent)));
        let listed = || {
            let found = subscribers.search("DEFAULT_GROUP@@s1", "public");
            found.iter().map(|one| (one.by_name, one.agent.clone())).collect::<Vec<_>>()
        };
        // The order of a real 1.4.1 node.
        assert_eq!(listed(), [(true, agents[1].to_owned()), (true, agents[0].to_owned())]);
        assert!(agents.iter().all(|agent| subscribe("127.0.0.1", agent)));
        assert_eq!(listed().len(), 4);
    }

    #[test]
    fn clients_that_cannot_be_reached_are_refused() {
        let subscribers = Subscribers::default();
        let subscribe = |ip: &str| {
            let address = address(ip, 1).unwrap();
            let subscriber = Subscriber {
                service: ServiceId::new("public", "s"),
                clusters: String::new(),
                address,
                connection: None,
                by_name: false,
                asked_from: address.ip(),
                agent: String::new(),
                app: String::new(),
                last_asked: 0,
            };
            subscribers.subscribe(subscriber)
        };
        assert!(subscribe("::1"));
        subscribers.reach_ipv6(false);
        assert_eq!((subscribe("::1"), subscribe("::ffff:10.0.0.1"), subscribe("10.0.0.1")), (false, true, true));
    }

    #[test]
    fn subscribers_are_bounded_by_the_memory_they_take_and_hosts_share_it() {
        let subscriber_bytes = Shares { all: 100_000, reserved: 0 };
        let limits = Limits { subscriber_bytes, label_bytes: 10, ..Limits::default() };
        let subscribers = Subscribers::new(&limits);
        let subscriber = |port: u16, service: &str, asked_from| Subscriber {
            service: ServiceId::new("public", service),
            clusters: String::new(),
            address: SocketAddr::from(([10, 0, 0, 1], port)),
            connection: None,
            by_name: false,
            asked_from,
            agent: "ä".repeat(4000),
            app: "x".repeat(4000),
            last_asked: 0,
        };
        let [greedy, other] = [1, 2].map(|host| IpAddr::from([10, 0, 0, host]));
        let subscribe = |port, service: &str, from| subscribers.subscribe(subscriber(port, service, from));
        assert!(subscribe(1, "s", greedy) && subscribe(1, "s", greedy));
        let kept = subscribers.of(&ServiceId::new("public", "s"), 0, 0);
        assert_eq!((kept.len(), kept[0].agent.as_str(), kept[0].app.len()), (1, "äääää", 10));
        let room = (2..1000).take_while(|port| subscribe(*port, "s", greedy)).count();
        assert!((100..150).contains(&room), "{room}");
        assert!(subscribe(1, "s", greedy), "one that is known is refreshed");
        let rest = (2000..3000).take_while(|port| subscribe(*port, "s", other)).count();
        assert!((30..60).contains(&rest), "{rest}");
        assert!(!subscribe(1, &"s".repeat(8000), other));
        subscribers.forget_silent(1, 0);
        assert!(subscribers.by_service.lock().is_empty());
        assert!(subscribe(1, "s", greedy), "the memory was given back");
    }
}
