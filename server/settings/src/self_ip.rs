//! Finds the address that peers use for this node (compat/spec/membership.md §2.3). The first of these counts:
//! 1. `nacos.server.ip`, then `nacos.inetutils.ip-address`
//! 2. the host name, if `nacos.inetutils.prefer-hostname-over-ip` is set
//! 3. the first IPv4 address that is not loopback and passes the filters, from the interface with the lowest index
//! 4. the IPv4 address of the host name
//! 5. for a node without members, loopback

use std::net::{IpAddr, Ipv4Addr, ToSocketAddrs};

use if_addrs::IfAddr;
use regex::Regex;
use tandem_common::SettingsError;

use super::Settings;
use super::layers::Layers;
use crate::layers::wrong_value;

/// Chooses the address.
///
/// # Errors
/// If an explicit value is neither an IP address nor a resolvable name, or if there is no address.
pub(crate) fn choose(layers: &Layers, is_standalone: bool) -> Result<String, SettingsError> {
    for key in ["nacos.server.ip", "nacos.inetutils.ip-address"] {
        if let Some(found) = layers.get(key)? {
            return match resolvable(&found.value) {
                true => Ok(found.value),
                false => Err(wrong_value(key, &found, "an IP address or a host name that resolves")),
            };
        }
    }
    let prefer_name = layers.switch("nacos.preferHostnameOverIp", false)?
        || layers.switch("nacos.inetutils.prefer-hostname-over-ip", false)?;
    let name = host_name();
    if prefer_name {
        let hosts = std::fs::read_to_string("/etc/hosts").unwrap_or_default();
        return name
            .map(|name| canonical(&hosts, &name).to_owned())
            .ok_or_else(|| SettingsError("this host has no host name; set nacos.server.ip".to_owned()));
    }
    let filter = Filter::read(layers)?;
    let interfaces = if_addrs::get_if_addrs().unwrap_or_default();
    let candidates = interfaces.iter().filter_map(|interface| match &interface.addr {
        IfAddr::V4(v4) => Some((interface.index.unwrap_or(u32::MAX), interface.name.as_str(), v4.ip)),
        IfAddr::V6(_) => None,
    });
    filter
        .first(candidates)
        .map(|ip| ip.to_string())
        .or_else(|| name.as_deref().and_then(resolve_v4).map(|ip| ip.to_string()))
        .or_else(|| is_standalone.then(|| Ipv4Addr::LOCALHOST.to_string()))
        .ok_or_else(|| SettingsError("this host has no address that peers can reach; set nacos.server.ip".to_owned()))
}

impl Settings {
    /// Whether calls to this node's port at `host` reach this node. Blocks while names resolve.
    pub fn is_own_host(&self, host: &str) -> bool {
        let listens_on = |address: &IpAddr| match self.listen.filter(|it| !it.is_unspecified()) {
            Some(only) => only == *address,
            None => if_addrs::get_if_addrs().is_ok_and(|all| all.iter().any(|it| it.ip() == *address)),
        };
        let own = addresses(&self.ip);
        // Debian resolves the name of a host to a loopback address that no interface has.
        let is_own_name = self.listen.is_none() && host_name().is_some_and(|name| name.eq_ignore_ascii_case(host));
        is_own_name || addresses(host).iter().any(|address| own.contains(address) || listens_on(address))
    }
}

fn addresses(host: &str) -> Vec<IpAddr> {
    let found = (host.trim_start_matches('[').trim_end_matches(']'), 0).to_socket_addrs();
    found.into_iter().flatten().map(|it| it.ip()).collect()
}

struct Filter {
    site_local_only: bool,
    networks: Vec<(String, Option<Regex>)>,
    ignored: Vec<Regex>,
}

impl Filter {
    fn read(layers: &Layers) -> Result<Self, SettingsError> {
        let ignored_key = "nacos.inetutils.ignored-interfaces";
        let ignored = layers.list(ignored_key)?.into_iter().map(|text| {
            whole(&text).ok_or_else(|| {
                SettingsError(format!("{ignored_key} contains \"{text}\", which is not a regular expression"))
            })
        });
        let networks = layers.list("nacos.inetutils.preferred-networks")?;
        Ok(Filter {
            site_local_only: layers.switch("nacos.inetutils.use-only-site-local-interfaces", false)?,
            networks: networks.into_iter().map(|text| (text.clone(), whole(&text))).collect(),
            ignored: ignored.collect::<Result<_, _>>()?,
        })
    }

    /// Chooses the address of the interface with the lowest index, and there the first one in the kernel's order.
    fn first<'a>(&self, candidates: impl Iterator<Item = (u32, &'a str, Ipv4Addr)>) -> Option<Ipv4Addr> {
        candidates
            .filter(|(_, name, ip)| {
                !ip.is_loopback() && !self.ignored.iter().any(|regex| regex.is_match(name)) && self.preferred(*ip)
            })
            .min_by_key(|(index, ..)| *index)
            .map(|(.., ip)| ip)
    }

    fn preferred(&self, ip: Ipv4Addr) -> bool {
        if self.site_local_only {
            return ip.is_private();
        }
        let text = ip.to_string();
        self.networks.is_empty()
            || self.networks.iter().any(|(prefix, regex)| {
                text.starts_with(prefix.as_str()) || regex.as_ref().is_some_and(|regex| regex.is_match(&text))
            })
    }
}

/// Compiles an expression that must match the whole text, as Java's `String.matches` does.
fn whole(expression: &str) -> Option<Regex> {
    Regex::new(&format!("^(?:{expression})$")).ok()
}

fn resolvable(host: &str) -> bool {
    let bare = host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(host);
    bare.parse::<IpAddr>().is_ok() || (bare, 0).to_socket_addrs().is_ok_and(|mut found| found.next().is_some())
}

fn resolve_v4(host: &str) -> Option<Ipv4Addr> {
    (host, 0).to_socket_addrs().ok()?.find_map(|address| match address.ip() {
        IpAddr::V4(ip) => Some(ip),
        IpAddr::V6(_) => None,
    })
}

pub(crate) fn host_name() -> Option<String> {
    let name = rustix::system::uname().nodename().to_string_lossy().into_owned();
    (!name.is_empty()).then_some(name)
}

/// The full name of a host in the hosts file. On Kubernetes this is the name of the pod, which is in the member list.
fn canonical<'a>(hosts: &'a str, name: &'a str) -> &'a str {
    let names = hosts.lines().map(|line| line.split('#').next().unwrap_or_default().split_whitespace().skip(1));
    names
        .into_iter()
        .find(|names| names.clone().any(|known| known == name))
        .and_then(|mut names| names.next())
        .unwrap_or(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filter(values: &[(&str, &str)]) -> Filter {
        let mut layers = Layers::default();
        for (key, value) in values {
            layers.set(key, *value, super::super::layers::Origin::Default);
        }
        Filter::read(&layers).unwrap()
    }

    #[test]
    fn chooses_like_the_official_node() {
        let hosts =
            [(1, "lo", "127.0.0.1"), (7, "docker0", "172.17.0.1"), (2, "eth0", "10.0.0.5"), (2, "eth0", "8.8.8.8")];
        let pick = |values: &[(&str, &str)]| {
            let hosts = hosts.iter().map(|(index, name, ip)| (*index, *name, ip.parse().unwrap()));
            filter(values).first(hosts).map(|ip: Ipv4Addr| ip.to_string())
        };
        let networks = "nacos.inetutils.preferred-networks";
        for (values, chosen) in [
            (vec![], Some("10.0.0.5")),
            (vec![(networks, "172.17")], Some("172.17.0.1")),
            (vec![(networks, r"8\..*")], Some("8.8.8.8")),
            (
                vec![("nacos.inetutils.preferred-networks[0]", "9."), ("nacos.inetutils.preferred-networks[1]", "172")],
                Some("172.17.0.1"),
            ),
            (vec![("nacos.inetutils.ignored-interfaces", "eth.*")], Some("172.17.0.1")),
            (vec![("nacos.inetutils.ignored-interfaces", "eth")], Some("10.0.0.5")),
            (vec![(networks, "8.8"), ("nacos.inetutils.use-only-site-local-interfaces", "true")], Some("10.0.0.5")),
            (vec![(networks, "192.168")], None),
        ] {
            assert_eq!(pick(&values).as_deref(), chosen, "{values:?}");
        }
    }

    #[test]
    fn an_explicit_value_must_resolve() {
        let mut layers = Layers::default();
        layers.set("nacos.inetutils.ip-address", "127.0.0.9", super::super::layers::Origin::Default);
        assert_eq!(choose(&layers, true).unwrap(), "127.0.0.9");
        layers.set("nacos.server.ip", "no such host", super::super::layers::Origin::Flag("--ip".to_owned()));
        let error = choose(&layers, true).unwrap_err().to_string();
        assert_eq!(
            error,
            "nacos.server.ip is \"no such host\" (from the flag --ip), but it must be an IP address or a host name that resolves"
        );
    }

    #[test]
    fn a_pod_goes_by_its_full_name() {
        let hosts = "127.0.0.1 localhost\n10.0.0.7\tnacos-0.nacos-headless.default.svc.cluster.local nacos-0 # pod\n# x nacos-1";
        for (name, full) in [
            ("nacos-0", "nacos-0.nacos-headless.default.svc.cluster.local"),
            ("localhost", "localhost"),
            ("nacos-1", "nacos-1"),
        ] {
            assert_eq!(canonical(hosts, name), full);
        }
    }
}
