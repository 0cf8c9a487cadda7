//! `tandem.cluster.*`: members that find each other by DNS and know each other by a secret.

use std::net::{IpAddr, ToSocketAddrs as _};

use tandem_common::SettingsError;

use super::auth;
use super::layers::Layers;
use super::read::number;

/// The key that switches discovery on.
pub const NAMES: &str = "tandem.cluster.dns";
/// The key with the number of members that found a cluster.
pub const SIZE: &str = "tandem.cluster.size";
/// Maximum number of members, and of names.
pub const MEMBERS_MAX: usize = 64;
/// Minimum length of the secret. Whoever gets a proof can try secrets on it without asking a node.
const SECRET_BYTES_MIN: usize = 16;

/// How a node finds its members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Discovery {
    /// `tandem.cluster.dns`: host names or addresses, each with the HTTP port of the members behind it.
    pub names: Vec<(String, u16)>,
    /// `tandem.cluster.size`: a new cluster begins when this many nodes have met.
    pub size: usize,
    /// The addresses that this node calls from.
    pub own: Vec<IpAddr>,
}

/// Reads the settings of a cluster node with this host and HTTP port. `None` without [`NAMES`].
pub(crate) fn read(layers: &Layers, host: &str, port: u16) -> Result<Option<Discovery>, SettingsError> {
    let right = format!("1 to {MEMBERS_MAX} host names or addresses, comma-separated, each with an optional :PORT");
    let names = layers.parsed(NAMES, None, &right, |text| {
        let names: Option<Vec<_>> = text.split(',').map(|name| name_and_port(name.trim(), port)).collect();
        names.filter(|names| names.len() <= MEMBERS_MAX).map(Some)
    })?;
    let Some(names) = names else { return Ok(None) };
    if secret(auth::identity(layers)?.as_ref()).is_none() {
        return Err(SettingsError(format!(
            "{NAMES} needs a secret that all members share: set nacos.core.auth.server.identity.key, and \
             nacos.core.auth.server.identity.value to at least {SECRET_BYTES_MIN} random characters"
        )));
    }
    let found = (host.trim_matches(['[', ']']), 0).to_socket_addrs().map_err(|error| {
        SettingsError(format!("{NAMES} needs the address of this node, but {host} does not resolve: {error}"))
    })?;
    let size = number(layers, SIZE, 3, 1, MEMBERS_MAX as u64)? as usize;
    Ok(Some(Discovery { names, size, own: found.map(|address| address.ip().to_canonical()).collect() }))
}

/// The cluster's secret, if the identity is good enough to be one.
pub fn secret(identity: Option<&(String, String)>) -> Option<&str> {
    identity.map(|(_, value)| value.as_str()).filter(|value| value.len() >= SECRET_BYTES_MIN)
}

fn name_and_port(text: &str, default: u16) -> Option<(String, u16)> {
    let (host, port) = match text.rsplit_once(':').filter(|_| !text.ends_with(']')) {
        Some((host, port)) => (host, port.parse().ok().filter(|port| *port != 0)?),
        None => (text, default),
    };
    let ipv6 = host.strip_prefix('[').and_then(|it| it.strip_suffix(']')).filter(|it| it.parse::<IpAddr>().is_ok());
    let is_name = !host.is_empty() && host.bytes().all(|it| it.is_ascii_alphanumeric() || b"-._".contains(&it));
    ipv6.or(is_name.then_some(host)).map(|host| (host.to_owned(), port))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_may_have_a_port() {
        for (text, read) in [
            ("nacos-hs.default.svc.cluster.local.", Some(("nacos-hs.default.svc.cluster.local.", 8848))),
            ("10.0.0.1:9000", Some(("10.0.0.1", 9000))),
            ("[::1]", Some(("::1", 8848))),
            ("[::1]:9000", Some(("::1", 9000))),
            ("http://nacos", None),
            ("nacos:0", None),
            ("a b", None),
            ("", None),
        ] {
            assert_eq!(name_and_port(text, 8848), read.map(|(host, port)| (host.to_owned(), port)), "{text}");
        }
    }
}
