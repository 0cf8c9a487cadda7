//! Reserves the ports of a cluster's nodes: P for HTTP, and those that Nacos nodes derive from it. P − 1000 is the raft
//! port (`compat/spec/reference-targets.md` §4.1). From 2.0 on, P + 1000 is for clients and P + 1001 for members
//! (`compat/spec/grpc.md` §1). The harness puts the console of 3.x at P + 1002.
//!
//! An abstract Unix socket holds each reserved port. Such sockets belong to the network namespace like the ports, leave no
//! file behind, and the kernel releases them however the process ends.

use std::net::TcpListener;
use std::ops::RangeInclusive;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixListener};

use anyhow::{Context, bail};
use rand::seq::SliceRandom;
use tandem_client::raft::PORT_OFFSET;

/// HTTP port of a node that has an address of its own.
const OFFICIAL_PORT: u16 = 8848;

/// Lowest HTTP port taken by default: with five digits throughout, addresses sort like their numbers.
const PORT_MIN: u16 = 11_000;

/// Distance from a node's HTTP port to the port of its console.
pub(super) const CONSOLE_OFFSET: u16 = PORT_OFFSET + 2;

/// Ports from P − 1000 to P + 1002.
const DERIVED: [i32; 5] = [0, -(PORT_OFFSET as i32), PORT_OFFSET as i32, PORT_OFFSET as i32 + 1, CONSOLE_OFFSET as i32];

/// Begin of the ephemeral range where the kernel does not say (its own default).
const EPHEMERAL_MIN: u16 = 32_768;

/// The ports of a cluster in ascending order, and the sockets that reserve them.
#[derive(Debug)]
pub(crate) struct Ports {
    pub(crate) http: Vec<u16>,
    _held: Vec<UnixListener>,
}

impl Ports {
    /// The official port for every node, where each has an address of its own.
    pub(crate) fn official(count: usize) -> Self {
        Self { http: vec![OFFICIAL_PORT; count], _held: Vec::new() }
    }

    /// Reserves the ports of `count` nodes at random within `range` (HTTP ports), by default below the ephemeral range.
    pub(crate) fn reserve(count: usize, range: Option<&RangeInclusive<u16>>) -> anyhow::Result<Self> {
        let (low, high) = match range {
            Some(range) => (*range.start(), *range.end()),
            None => (PORT_MIN, ephemeral_min().saturating_sub(CONSOLE_OFFSET + 1)),
        };
        if low <= PORT_OFFSET || low > high {
            bail!("no usable ports between {low} and {high}: each node also needs its port minus {PORT_OFFSET}");
        }
        let mut candidates: Vec<u16> = (low..=high).collect();
        candidates.shuffle(&mut rand::rng());

        let mut http = Vec::with_capacity(count);
        let mut held = Vec::with_capacity(DERIVED.len() * count);
        for port in candidates {
            if http.len() == count {
                break;
            }
            if let Some(ports) = hold_all(port) {
                http.push(port);
                held.extend(ports);
            }
        }
        if http.len() < count {
            bail!("only {} of {count} free groups of ports found between {low} and {high}", http.len());
        }
        http.sort_unstable();
        Ok(Self { http, _held: held })
    }

    /// Adds the ports of another reservation.
    pub(crate) fn append(&mut self, more: &mut Self) {
        self.http.append(&mut more.http);
        self._held.append(&mut more._held);
    }
}

/// The address of the console of the node at this `host:port`.
pub fn console_of(address: &str) -> String {
    let (host, port) = address.rsplit_once(':').unwrap_or_default();
    format!("{host}:{}", port.parse().unwrap_or(0_u16).saturating_add(CONSOLE_OFFSET))
}

/// Claims all ports of a node, or none.
fn hold_all(http: u16) -> Option<Vec<UnixListener>> {
    let ports = DERIVED.iter().map(|offset| u16::try_from(i32::from(http) + offset).ok());
    let ports: Vec<u16> = ports.collect::<Option<_>>()?;
    let held = ports.iter().map(|port| hold(*port).ok()).collect::<Option<_>>()?;
    ports.iter().all(|port| is_free(*port)).then_some(held)
}

fn hold(port: u16) -> anyhow::Result<UnixListener> {
    let name = SocketAddr::from_abstract_name(format!("tandem-port-{port}"))?;
    UnixListener::bind_addr(&name).with_context(|| format!("port {port} is reserved by another run"))
}

/// Whether no process listens on the port, on any address.
fn is_free(port: u16) -> bool {
    TcpListener::bind(("0.0.0.0", port)).is_ok()
}

fn ephemeral_min() -> u16 {
    std::fs::read_to_string("/proc/sys/net/ipv4/ip_local_port_range")
        .ok()
        .and_then(|text| text.split_whitespace().next()?.parse().ok())
        .filter(|low| *low > PORT_MIN)
        .unwrap_or(EPHEMERAL_MIN)
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    #[test]
    fn pairs_are_ascending_and_distinct() {
        let ports = Ports::reserve(5, Some(&(14_000..=14_900))).unwrap();
        assert!(ports.http.is_sorted());
        let all: HashSet<u16> = ports.http.iter().flat_map(|port| [*port, port - PORT_OFFSET]).collect();
        assert_eq!(all.len(), 10);
    }

    #[test]
    fn a_pair_is_not_given_twice_and_comes_back() {
        let first = Ports::reserve(1, None).unwrap();
        let port = first.http[0];
        let again = Ports::reserve(1, Some(&(port..=port)));
        assert!(again.is_err(), "{again:?}");
        drop(first);
        // A child that another test has just forked holds the sockets until it executes its program.
        let back = (0..500).find_map(|_| {
            std::thread::sleep(std::time::Duration::from_millis(10));
            Ports::reserve(1, Some(&(port..=port))).ok()
        });
        assert_eq!(back.unwrap().http, [port]);
    }

    #[test]
    fn a_port_in_use_is_passed_over_also_as_raft_port() {
        let busy = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = busy.local_addr().unwrap().port();
        assert!(Ports::reserve(1, Some(&(port..=port))).is_err());
        if let Some(above) = port.checked_add(PORT_OFFSET) {
            assert!(Ports::reserve(1, Some(&(above..=above))).is_err());
        }
    }

    #[test]
    fn a_range_without_room_for_the_raft_port_is_refused() {
        assert!(Ports::reserve(1, Some(&(900..=1000))).is_err());
    }
}
