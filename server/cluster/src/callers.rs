//! Decides which callers count as members or operators: those that call from the address of a member or from a network
//! of `tandem.peer.trusted`, and those that send the identity of the cluster. This host counts unless the node demands logins or
//! certificates: a proxy on it would pass that right on to everybody. Among members from
//! DNS the address of a member counts for nothing, because platforms reuse addresses: they send a proof
//! ([`crate::secret`]).
//!
//! | call | from a stranger |
//! |---|---|
//! | of a client | served like any other |
//! | of an operator | 403 |
//! | of a member: instance lists, checksums, reports, changed configurations | answered as to a member, but not believed: this node asks the member concerned, or looks into the database |
//! | of a Tandem node | the answer for a path that does not exist |
//! | on the raft port | refused |
//!
//! The routes say whom they are meant for (`Caller` in the folder `http` of the server). Official nodes answer such calls to
//! everybody. An address identifies a host and not a process, so every process on the host of a member counts as that
//! member.

use std::collections::{HashMap, HashSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::future::join_all;
use parking_lot::RwLock;
use procfs::net::RouteEntry;
use tandem_common::clock;
use tandem_common::telemetry::logs::Seldom;
use tandem_settings::Settings;
use tandem_settings::auth::{Access, MEMBER, is_published};
use tandem_settings::trusted::Trusted;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;
use tracing::warn;

use super::members::Members;
use super::secret::PROOF;

/// Time between two lookups of members that are listed by name. A container has another address after each start.
const RESOLVE_PERIOD: Duration = Duration::from_secs(2);
/// Longest duration of a lookup. A slow name server must not delay the start.
const RESOLVE_MAX: Duration = Duration::from_secs(2);
/// Time between two log lines about refused callers.
const WARNING_PERIOD: Duration = Duration::from_secs(30);
/// Questions to members at a time that unknown callers can cause.
const QUESTIONS_MAX: usize = 8;
/// The property that admits further callers.
const PROPERTY: &str = "tandem.peer.trusted";
/// Headers that proxies add.
const OF_PROXIES: [&str; 7] =
    ["x-forwarded-for", "forwarded", "x-real-ip", "via", "x-forwarded-host", "x-forwarded-proto", "x-forwarded-port"];

/// Tells members and operators from strangers.
#[derive(Debug)]
pub struct Callers {
    members: Arc<Members>,
    trusted: Trusted,
    /// Whether this host counts. `None` while that depends on `has_logins`.
    trusts_own_host: Option<bool>,
    has_logins: AtomicBool,
    own_host: String,
    identities: RwLock<Vec<(String, String)>>,
    /// Whether anybody can make the header [`MEMBER`], which comes from the signing key.
    is_key_public: AtomicBool,
    /// The open connections that have shown the certificate of a member.
    certified: RwLock<HashSet<SocketAddr>>,
    /// Addresses of the host names in the member list.
    resolved: RwLock<HashMap<String, Vec<IpAddr>>>,
    /// The gateway of this host, see [`Self::is_translated`].
    gateway: RwLock<Option<IpAddr>>,
    is_in_pod: bool,
    warning: Seldom,
    questions: Arc<Semaphore>,
}

impl Callers {
    /// Recognises these members.
    pub fn new(members: Arc<Members>, settings: &Settings) -> Self {
        Callers {
            members,
            trusted: settings.members.trusted.clone(),
            trusts_own_host: settings.members.trusts_loopback.or(settings.demands_certificates().then_some(false)),
            has_logins: settings.auth.has_logins().into(),
            own_host: settings.ip.clone(),
            identities: secret(settings.identities()).into(),
            is_key_public: settings.auth.key.is_public().into(),
            certified: RwLock::default(),
            resolved: RwLock::default(),
            gateway: RwLock::default(),
            is_in_pod: settings.members.is_in_pod,
            warning: Seldom::every(WARNING_PERIOD),
            questions: Arc::new(Semaphore::new(QUESTIONS_MAX)),
        }
    }

    /// Applies changed settings of authentication.
    pub fn reconfigure(&self, access: &Access) {
        self.is_key_public.store(access.auth.key.is_public(), Ordering::Relaxed);
        self.has_logins.store(access.auth.has_logins(), Ordering::Relaxed);
        *self.identities.write() = secret(access.identities());
    }

    /// Notes that a connection has shown the certificate of a member, until the result is dropped.
    pub fn certify(&self, peer: SocketAddr) -> Certified<'_> {
        self.certified.write().insert(peer);
        Certified(self, peer)
    }

    /// Whether a connection is secure enough for the messages of members.
    pub fn may_be_member(&self, peer: SocketAddr) -> bool {
        self.members.tls().is_none_or(|tls| !tls.is_required()) || self.certified.read().contains(&peer)
    }

    /// Whether the operator trusts every caller.
    pub fn trusts_all(&self) -> bool {
        self.trusted == Trusted::All
    }

    /// Whether an address is a member's, this host's or a trusted one.
    pub fn is_known(&self, address: IpAddr) -> bool {
        let address = address.to_canonical();
        let trusts_own_host = self.trusts_own_host.unwrap_or_else(|| !self.has_logins.load(Ordering::Relaxed));
        // Every node lists itself.
        let is_of_peer = || {
            !self.is_host(&self.own_host, address)
                || self.members.peers().iter().any(|it| self.is_host(&it.ip, address))
        };
        let is_listed = || self.members.secret().is_none() && self.is_member(address);
        address.is_loopback() && trusts_own_host
            || self.trusted.contains(address)
            || is_listed() && (trusts_own_host || is_of_peer())
    }

    /// Whether the address belongs to a listed member.
    pub fn is_member(&self, address: IpAddr) -> bool {
        match self.members.secret() {
            Some(_) => self.members.places().iter().any(|place| place.ip() == address.to_canonical()),
            None => self.members.any_host(|host| self.is_host(host, address)),
        }
    }

    /// Whether the address is the gateway of this host. Members may arrive from there behind published ports of a
    /// container: those on the same host, or all of them when the container engine translates every address. In a pod,
    /// everybody arrives from there through a node port, and members never do.
    pub fn is_translated(&self, address: IpAddr) -> bool {
        !self.is_in_pod && *self.gateway.read() == Some(address.to_canonical())
    }

    /// Whether a host of the member list has this address.
    pub fn is_host(&self, host: &str, address: IpAddr) -> bool {
        let address = address.to_canonical();
        match literal(host) {
            // Linux sends from 127.0.0.1 to every address in 127.0.0.0/8, also for a member that listens on another one.
            Some(own) => own == address || own.is_ipv4() && own.is_loopback() && address == Ipv4Addr::LOCALHOST,
            None => self.resolved.read().get(host).is_some_and(|addresses| addresses.contains(&address)),
        }
    }

    fn sends_identity<'a>(&self, header: impl Fn(&str) -> Option<&'a [u8]>, is_from_member: bool) -> bool {
        let counts = |name: &str| is_from_member || name != MEMBER || !self.is_key_public.load(Ordering::Relaxed);
        let is_sent = |(name, value): &(String, String)| {
            counts(name) && header(name).is_some_and(|sent| is_equal(sent, value.as_bytes()))
        };
        self.identities.read().iter().any(is_sent)
    }

    /// Whether a request from this address carries an identity, or the proof of a member from DNS.
    pub fn has_secret<'a>(&self, address: IpAddr, header: impl Fn(&str) -> Option<&'a [u8]>) -> bool {
        let proof = self.members.secret().and_then(|secret| Some((secret, header(PROOF)?)));
        // Members forward writes with the header of their key alone, also when that is public.
        let is_from_member = self.is_key_public.load(Ordering::Relaxed)
            && !self.members.is_standalone()
            && !is_proxied(&header)
            && self.is_member(address);
        proof.is_some_and(|(secret, proof)| secret.accepts(proof, address))
            || self.sends_identity(header, is_from_member)
    }

    /// Logs that a caller was refused and which property would admit it, at most every 30 s.
    pub fn log_stranger(&self, address: IpAddr, what: &str) {
        if !self.warning.is_due() {
            return;
        }
        let advice = match self.members.secret() {
            Some(_) => {
                "members need the same secret and synchronised clocks; operators must send the identity header or \
                 log in"
                    .to_owned()
            }
            None if !self.resolved.read().is_empty() => format!(
                "a member that is listed by host name is recognised once DNS returns its new address; add other \
                 callers to {PROPERTY}"
            ),
            None => format!("if the caller is a member behind NAT, or an operator, add its address to {PROPERTY}"),
        };
        warn!(%address, what, "refused: the caller is not known as a member; {advice}");
    }

    /// A permit to ask a member about a claim of an unknown caller, held until dropped. `None` when too many questions
    /// are in progress. Members repeat important messages.
    pub fn permit_to_ask(&self) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.questions).try_acquire_owned().ok()
    }

    /// Looks up the addresses of members that are listed by name. When the lookup fails, a name keeps its addresses
    /// only while its member is not down: the name server may be away, or a stranger may inherit the address.
    pub async fn resolve(&self) {
        let mut names = Vec::new();
        self.members.any_host(|host| {
            if literal(host).is_none() && self.members.secret().is_none() {
                names.push(host.to_owned());
            }
            false
        });
        let found = join_all(names.into_iter().map(async |name| {
            let found = timeout(RESOLVE_MAX, tokio::net::lookup_host((name.as_str(), 0))).await;
            let addresses = found.ok().and_then(Result::ok);
            let addresses = addresses.map(|found| found.map(|address| address.ip().to_canonical()).collect());
            (name, addresses)
        }));
        let found: HashMap<String, Option<Vec<IpAddr>>> = found.await.into_iter().collect();
        // This file is in memory, so reading it takes less time than leaving it to another thread.
        let gateway = procfs::net::route().ok().and_then(|routes| gateway(&routes));
        *self.gateway.write() = gateway;
        let members = self.members.all();
        let mut resolved = self.resolved.write();
        resolved.retain(|name, _| members.iter().any(|member| member.ip == *name && member.state.is_healthy()));
        resolved.extend(found.into_iter().filter_map(|(name, addresses)| Some((name, addresses?))));
    }

    /// Looks up the addresses again and again, and at once when the member list changes.
    pub async fn keep_resolving(self: Arc<Self>) {
        let mut changes = self.members.subscribe();
        loop {
            tokio::select! {
                changed = changes.changed() => if changed.is_err() {
                    return;
                },
                () = clock::next_tick(RESOLVE_PERIOD) => {}
            }
            self.resolve().await;
        }
    }
}

/// A connection that has shown the certificate of a member.
#[derive(Debug)]
pub struct Certified<'a>(&'a Callers, SocketAddr);

impl Drop for Certified<'_> {
    fn drop(&mut self) {
        self.0.certified.write().remove(&self.1);
    }
}

/// Whether a proxy has passed a request on, so that its address is the proxy's. `header` finds a header of the request.
pub fn is_proxied<'a>(header: impl Fn(&str) -> Option<&'a [u8]>) -> bool {
    OF_PROXIES.iter().any(|name| header(name).is_some())
}

/// The identities that not everybody knows.
fn secret(identities: Vec<(String, String)>) -> Vec<(String, String)> {
    identities.into_iter().filter(|(_, value)| !is_published(value)).collect()
}

/// The address of a host in the member list, unless the host is a name.
fn literal(host: &str) -> Option<IpAddr> {
    let bare = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
    bare.parse().ok().map(|address: IpAddr| address.to_canonical())
}

/// The gateway of the default route in the kernel's table.
fn gateway(routes: &[RouteEntry]) -> Option<IpAddr> {
    let default = routes.iter().find(|route| route.destination.is_unspecified() && !route.gateway.is_unspecified());
    default.map(|route| route.gateway.into())
}

/// Compares in constant time, so that a secret cannot be guessed byte by byte.
fn is_equal(sent: &[u8], secret: &[u8]) -> bool {
    let different = sent.iter().zip(secret).fold(0, |different, (a, b)| different | (a ^ b));
    sent.len() == secret.len() && std::hint::black_box(different) == 0
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::conf_syntax::Entry;

    fn callers(hosts: &[&str], change: impl FnOnce(&mut Settings)) -> Callers {
        let mut settings = Settings { standalone: false, ..Settings::loopback("/nowhere", 9201) };
        change(&mut settings);
        let members = Members::new(&settings);
        let entries: Vec<Entry> = hosts.iter().map(|host| Entry { host: (*host).to_owned(), port: 8848 }).collect();
        members.replace(&entries);
        Callers::new(Arc::new(members), &settings)
    }

    fn ip(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    fn header<'a>(name: &str, value: &'a str) -> impl Fn(&str) -> Option<&'a [u8]> {
        move |wanted| wanted.eq_ignore_ascii_case(name).then_some(value.as_bytes())
    }

    #[test]
    fn members_this_host_and_trusted_networks_are_known() {
        let callers = callers(&["192.0.2.1", "[2001:db8::1]"], |settings| {
            settings.members.trusted = Trusted::parse("198.51.100.0/25, 203.0.113.9,2001:db8:1::/48").unwrap();
        });
        for (address, known) in [
            ("127.0.0.1", true),
            ("::1", true),
            ("192.0.2.1", true),
            ("::ffff:192.0.2.1", true),
            ("192.0.2.2", false),
            ("2001:db8::1", true),
            ("2001:db8::2", false),
            ("198.51.100.127", true),
            ("198.51.100.128", false),
            ("203.0.113.9", true),
            ("203.0.113.8", false),
            ("2001:db8:1:2::3", true),
        ] {
            assert_eq!(callers.is_known(ip(address)), known, "{address}");
        }
    }

    #[test]
    fn with_logins_the_own_host_is_a_stranger_unless_a_peer_runs_there() {
        for (hosts, own_port, is_known) in
            [(["192.0.2.1", "192.0.2.2"], 8848, false), (["192.0.2.1", "192.0.2.2"], 1, true)]
        {
            let callers = callers(&hosts, |settings| {
                (settings.ip, settings.port) = (hosts[0].to_owned(), own_port);
                (settings.members.trusts_loopback, settings.auth.is_enabled) = (None, true);
            });
            assert_eq!(callers.is_known(ip(hosts[0])), is_known);
            assert!(callers.is_known(ip(hosts[1])) && !callers.is_known(ip("127.0.0.1")));
        }
    }

    #[tokio::test]
    async fn a_member_that_left_the_list_is_a_stranger_again() {
        let callers = callers(&["192.0.2.1", "localhost"], |_| {});
        callers.resolve().await;
        assert!(callers.is_known(ip("192.0.2.1")));
        assert!(callers.resolved.read()["localhost"].iter().all(IpAddr::is_loopback));
        callers.members.leave(&["192.0.2.1:8848".to_owned(), "localhost:8848".to_owned()]);
        assert!(!callers.is_known(ip("192.0.2.1")));
        callers.resolve().await;
        assert!(callers.resolved.read().is_empty());
    }

    #[test]
    fn the_identity_speaks_for_a_member_from_anywhere() {
        let identity = Some(("Identity".to_owned(), "secret".to_owned()));
        let callers = callers(&[], |settings| settings.identity = identity);
        for (value, speaks) in [("secret", true), ("secreT", false), ("secret1", false), ("secre", false), ("", false)]
        {
            assert_eq!(callers.has_secret(ip("192.0.2.9"), header("identity", value)), speaks, "{value}");
        }
        assert!(!callers.has_secret(ip("192.0.2.9"), |_| None));
    }

    #[test]
    fn the_identity_of_the_official_image_is_no_secret() {
        for (name, value, speaks) in [
            ("serverIdentity", "security", false),
            ("ServerIdentity", "security", false),
            ("nil", "nil", false),
            ("example", "example", false),
            ("serverIdentity", "x", true),
        ] {
            let callers = callers(&[], |settings| settings.identity = Some((name.to_owned(), value.to_owned())));
            assert_eq!(callers.has_secret(ip("192.0.2.9"), header(name, value)), speaks, "{name}: {value}");
        }
    }

    #[test]
    fn the_header_of_a_public_key_counts_only_directly_from_a_member() {
        let (callers, member) = (callers(&["192.0.2.1"], |_| {}), ip("192.0.2.1"));
        *callers.identities.write() = vec![(MEMBER.to_owned(), "proof".to_owned())];
        callers.is_key_public.store(true, Ordering::Relaxed);
        assert!(callers.has_secret(member, header(MEMBER, "proof")));
        assert!(!callers.has_secret(ip("192.0.2.2"), header(MEMBER, "proof")));
        for of_proxy in OF_PROXIES {
            let headers = |name: &str| header(MEMBER, "proof")(name).or(header(of_proxy, "198.51.100.1")(name));
            assert!(!callers.has_secret(member, headers), "{of_proxy}");
        }
    }

    #[tokio::test]
    async fn the_address_of_a_member_that_is_down_and_has_no_name_is_a_strangers() {
        // No name server is asked for a name with a NUL.
        let (name, address) = ("gone\0", ip("192.0.2.7"));
        let callers = callers(&[name], |_| {});
        callers.resolved.write().insert(name.to_owned(), vec![address]);
        callers.resolve().await;
        assert!(callers.is_known(address), "the name server may be away");
        callers.members.judge(&format!("{name}:8848"), crate::member::Outcome::Refused);
        callers.resolve().await;
        assert!(!callers.is_known(address));
    }

    #[test]
    fn among_members_from_dns_only_a_proof_counts() {
        let (secret, address) = ("0123456789abcdef", ip("192.0.2.7"));
        let callers = callers(&[], |settings| {
            settings.identity = Some(("id".to_owned(), secret.to_owned()));
            let own = vec![ip("192.0.2.1")];
            settings.members.discovery =
                Some(tandem_settings::discovery::Discovery { names: Vec::new(), size: 3, own });
        });
        assert!(callers.members.join(crate::member::Member::own("192.0.2.7", 8848), (address, 8848).into()));
        assert!(!callers.is_known(address));
        let proof = crate::secret::Secret::new(secret, &[address]).proof();
        assert!(callers.has_secret(address, header(PROOF, &proof)));
        assert!(!callers.has_secret(ip("192.0.2.8"), header(PROOF, &proof)));
    }

    #[test]
    fn in_a_pod_the_gateway_is_a_stranger() {
        for is_in_pod in [false, true] {
            let callers = callers(&[], |settings| settings.members.is_in_pod = is_in_pod);
            *callers.gateway.write() = Some(ip("10.244.0.1"));
            assert_eq!(callers.is_translated(ip("10.244.0.1")), !is_in_pod);
        }
    }

    #[test]
    fn the_gateway_is_that_of_the_default_route() {
        let route = |destination: &str, gateway: &str| RouteEntry {
            iface: "eth0".to_owned(),
            destination: destination.parse().unwrap(),
            gateway: gateway.parse().unwrap(),
            flags: 1,
            refcnt: 0,
            in_use: 0,
            metrics: 0,
            mask: 0.into(),
            mtu: 0,
            window: 0,
            irtt: 0,
        };
        assert_eq!(gateway(&[route("172.17.0.0", "0.0.0.0"), route("0.0.0.0", "172.17.0.1")]), Some(ip("172.17.0.1")));
        assert_eq!(gateway(&[route("0.0.0.0", "0.0.0.0")]), None);
    }
}
