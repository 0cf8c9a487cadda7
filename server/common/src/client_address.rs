//! The address of a client, which may be behind a proxy.

use std::net::IpAddr;

use tandem_java as java;

/// The address of a client that connects from `peer` and is said to be `told`, which counts in private networks only.
pub fn client_address(peer: IpAddr, told: &str) -> String {
    /// Longest text of an address that the official tables hold.
    const ADDRESS_MAX: usize = 50;
    match is_private(peer) && (1..=ADDRESS_MAX).contains(&told.len()) {
        true => told.to_owned(),
        false => java::host_address(peer.to_canonical()),
    }
}

/// Whether an address belongs to a private network.
fn is_private(address: IpAddr) -> bool {
    match address.to_canonical() {
        IpAddr::V4(address) => address.is_loopback() || address.is_private() || address.is_link_local(),
        IpAddr::V6(address) => address.is_loopback() || address.is_unique_local(),
    }
}
