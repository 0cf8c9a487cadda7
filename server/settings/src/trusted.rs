//! `tandem.peer.trusted`: callers that count as members although they are not in the member list.

use std::net::IpAddr;

use ipnet::IpNet;

/// Callers that are trusted like members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Trusted {
    /// All callers, as in official nodes.
    All,
    /// These networks.
    Networks(Vec<Network>),
}

impl Default for Trusted {
    fn default() -> Self {
        Trusted::Networks(Vec::new())
    }
}

impl Trusted {
    /// Parses `all`, or addresses and networks such as `10.1.2.3, 172.17.0.0/16`. Returns `None` for other texts.
    pub fn parse(text: &str) -> Option<Self> {
        if text.eq_ignore_ascii_case("all") {
            return Some(Trusted::All);
        }
        let networks = text.split(',').map(str::trim).filter(|part| !part.is_empty()).map(Network::parse);
        networks.collect::<Option<_>>().map(Trusted::Networks)
    }

    /// Whether the address is trusted.
    pub fn contains(&self, address: IpAddr) -> bool {
        match self {
            Trusted::All => true,
            Trusted::Networks(networks) => networks.iter().any(|network| network.range.contains(&address)),
        }
    }
}

/// An address and the number of its leading bits that are compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Network {
    range: IpNet,
}

impl Network {
    fn parse(text: &str) -> Option<Self> {
        let range = text.parse().ok().or_else(|| text.parse::<IpAddr>().ok().map(IpNet::from))?;
        Some(Network { range })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trusted_networks_are_read_or_refused() {
        assert_eq!(Trusted::parse("ALL"), Some(Trusted::All));
        assert_eq!(Trusted::parse(""), Some(Trusted::default()));
        assert!(Trusted::parse("0.0.0.0/0").unwrap().contains("192.0.2.1".parse().unwrap()));
        assert!(Trusted::parse("::/0").unwrap().contains("2001:db8::1".parse().unwrap()));
        for wrong in ["node1", "10.0.0.0/33", "10.0.0.0/", "10.0.0/8", "any", "10.0.0.1;10.0.0.2"] {
            assert_eq!(Trusted::parse(wrong), None, "{wrong}");
        }
    }
}
